//! The rows for indexes, and for the keys that they stand for.

use super::expressions::Subject;
use super::rows::{Address, Dependency, Rows, joined};
use super::tables::{column_collation, column_head, listed, numbers, options, persistence};
use super::text::{Node, Style, forms};
use super::{CLASS, CONSTRAINT};
use crate::postgres::extensions;
use crate::schema::{Column, Index, Options, Part, Role, Table};
use crate::sql::{list, string};
use orion_sql_types::functions::quote_identifier;
use orion_sql_types::{Base, Type};
use serde_json::json;

const METHODS: [(&str, u32); 8] = [
    ("btree", 403),
    ("hash", 405),
    ("gist", 783),
    ("gin", 2742),
    ("brin", 3580),
    ("spgist", 4000),
    // pg_dump would take an oid from 16,384 on for a method that a user has created.
    ("ivfflat", 9008),
    ("hnsw", 9009),
];

const FIRST_CLASS_OID: u32 = 10_000;

// The bits of `indoption`.
const DESCENDING: u8 = 1;
const NULLS_FIRST: u8 = 2;

/// A column or an expression of an index.
struct Key {
    /// The number of the table's column, or 0.
    number: usize,
    /// The column that the index has for it.
    column: Column,
    expression: Option<Node>,
}

impl Key {
    fn text(&self, style: Style) -> String {
        let name = || quote_identifier(&self.column.name).into_owned();
        self.expression
            .as_ref()
            .map_or_else(name, |node| node.index_text(style))
    }
}

/// The operator class that PostgreSQL would choose.
fn default_class(method: &str, ty: Type) -> String {
    let name = match ty.scalar() {
        None => "array".to_owned(),
        Some(Base::Varchar) => "text".to_owned(),
        Some(Base::Cidr) => "inet".to_owned(),
        Some(Base::Enum) => "enum".to_owned(),
        Some(Base::Vector) if method == "ivfflat" => "vector_l2".to_owned(),
        Some(_) => ty.catalog_name(),
    };
    format!("{name}{}_ops", if method == "brin" { "_minmax" } else { "" })
}

impl Rows<'_> {
    fn key(&mut self, table: &Table, address: Address, part: &Part) -> Key {
        if let Some(number @ 1..) = part.column().map(|name| numbers(table, &[name])[0]) {
            return Key {
                number,
                column: table.columns[number - 1].clone(),
                expression: None,
            };
        }
        let expression = self.expression(address, source(part), Subject::Columns(table));
        let name = match &expression.node {
            Node::Call(start, _, ")") => start
                .trim_end_matches('(')
                .rsplit('.')
                .next()
                .unwrap_or_default()
                .to_ascii_lowercase(),
            _ => "expr".to_owned(),
        };
        Key {
            number: 0,
            column: Column::own(&name, expression.ty),
            expression: Some(expression.node),
        }
    }

    /// Returns the oid of an operator class. The catalog lists those that indexes use.
    fn class(&mut self, (method, method_oid): (&str, u32), name: &str, ty: Type) -> u32 {
        let class = json!([method_oid, name, ty.oid(), name == default_class(method, ty)]);
        let known = self
            .classes
            .iter()
            .position(|known| known[0] == class[0] && known[1] == class[1]);
        let oid = FIRST_CLASS_OID + known.unwrap_or(self.classes.len()) as u32;
        if known.is_none() {
            self.add("_classes", joined(json!([oid]), class.clone()));
            self.classes.push(class);
        }
        oid
    }

    pub fn index(&mut self, table: &Table, index: &Index) {
        let schema = self.schema;
        let address = Address::new(CLASS, index.oid);
        let search = index
            .search_key()
            .and_then(|key| Some((table.position(&key.column)?, key)));
        let declared = &match &search {
            Some((position, key)) if !key.is_spatial() => key.vector_options(table.columns[*position].ty),
            Some(_) if index.options.method.is_empty() => Options {
                method: "gist".to_owned(),
                ..index.options.clone()
            },
            // MySQL's dialect keeps other things there.
            _ if table.is_mysql() => Options::default(),
            _ => index.options.clone(),
        };
        let method = METHODS.into_iter().find(|(name, _)| *name == declared.method);
        let method = method.unwrap_or(METHODS[0]);
        let searched = search.map(|(_, key)| vec![Part::of_column(&key.column)]);
        let parts = (searched.unwrap_or_else(|| index.parts.clone()).into_iter())
            .chain(declared.included.iter().map(|name| Part::of_column(name)));
        let keys = Vec::from_iter(parts.map(|part| self.key(table, address, &part)));
        let (mut bits, mut classes, mut suffixes) = (Vec::new(), Vec::new(), Vec::new());
        for (position, (part, key)) in index.parts.iter().zip(&keys).enumerate() {
            let usual = default_class(method.0, key.column.ty);
            let class = declared.classes.get(&position).unwrap_or(&usual);
            classes.push(self.class(method, class, key.column.ty));
            let mut suffix = String::from_iter(
                declared
                    .collations
                    .get(&position)
                    .map(|name| format!(" COLLATE {}", quote_identifier(name))),
            );
            if *class != usual {
                let extension = extensions::of_class(class);
                self.extensions.extend(extension.map(|extension| extension.name));
                suffix += &format!(
                    " {}",
                    extension.map_or(class.clone(), |extension| schema.extension_path(extension, class))
                );
            }
            let (words, own) = match (part.is_descending, declared.reversed_nulls.contains(&position)) {
                (false, false) => ("", 0),
                (false, true) => (" NULLS FIRST", NULLS_FIRST),
                (true, false) => (" DESC", DESCENDING | NULLS_FIRST),
                (true, true) => (" DESC NULLS LAST", DESCENDING),
            };
            suffixes.push(suffix + words);
            bits.push(own);
        }
        let predicate = index.predicate.as_ref().map(|part| {
            self.expression(address, source(part), Subject::Columns(table))
                .node
        });
        let name = schema.split(&index.name).1;
        let parameters = options(&declared.remark);
        let definition = forms(|style| {
            let mut text = format!(
                "CREATE {}INDEX {} ON {} USING {} ({})",
                if index.is_unique { "UNIQUE " } else { "" },
                quote_identifier(name),
                if style == Style::Plain {
                    schema.full_path(&table.name)
                } else {
                    schema.shown_path(&table.name)
                },
                method.0,
                list(
                    keys.iter()
                        .zip(&suffixes)
                        .map(|(key, suffix)| key.text(style) + suffix)
                )
            );
            text += &included(declared);
            text.extend(
                parameters
                    .as_ref()
                    .map(|all| format!(" WITH ({})", list(all.iter().map(|own| parameter(own))))),
            );
            text.extend(
                predicate
                    .as_ref()
                    .map(|node| format!(" WHERE {}", node.text(style))),
            );
            text
        });
        let head = self.head(address, &index.name);
        self.add(
            "_relations",
            joined(
                head,
                json!([
                    "i",
                    persistence(table),
                    keys.len(),
                    0,
                    method.1,
                    parameters,
                    null,
                    0,
                    false,
                    false,
                    "n"
                ]),
            ),
        );
        let numbers = Vec::from_iter(keys.iter().map(|key| key.number));
        let expressions = || keys.iter().filter_map(|key| key.expression.as_ref());
        let row = json!([
            index.oid,
            table.oid,
            index.is_unique,
            index.role == Role::Primary,
            numbers,
            bits,
            classes,
            Vec::from_iter(
                keys.iter()
                    .take(bits.len())
                    .map(|key| column_collation(schema, &key.column))
            ),
            Vec::from_iter(keys.iter().map(|key| forms(|style| key.text(style)))),
            expressions()
                .next()
                .map(|_| forms(|style| list(expressions().map(|node| node.text(style))))),
            predicate.map(|node| forms(|style| node.text(style))),
            definition,
            schema.is_marked(index, "cluster"),
            schema.is_marked(index, "replica")
        ]);
        self.add("_indexes", row);
        for (key, number) in keys.iter().zip(1..) {
            let head = column_head(schema, Address::of_column(index.oid, number), &key.column);
            self.add("_columns", joined(head, json!([false, -1, null, "", "", null])));
        }
        self.describe(
            address,
            Rows::comment(schema, &table.name, &format!("index {name}")),
        );
        self.key_constraint(table, index, &numbers[..bits.len()]);
    }

    /// Adds the primary key or the unique constraint that an index stands for, and what the index belongs to.
    fn key_constraint(&mut self, table: &Table, index: &Index, keys: &[usize]) {
        let address = Address::new(CLASS, index.oid);
        let (kind, words) = match index.role {
            Role::Primary => ('p', "PRIMARY KEY"),
            Role::Unique => ('u', "UNIQUE"),
            Role::Index => {
                let columns = keys.iter().map(|key| Address::of_column(table.oid, *key));
                return columns.for_each(|column| self.depend(address, column, Dependency::Automatic));
            }
        };
        let names = Vec::from_iter(
            keys.iter()
                .filter_map(|key| Some(table.columns.get(key.checked_sub(1)?)?.name.clone())),
        );
        let definition = forms(|_| format!("{words} ({}){}", listed(&names), included(&index.options)));
        let head = self.constraint_head(table, index.oid, self.schema.split(&index.name).1, kind, keys);
        self.add(
            "_constraints",
            joined(
                head,
                json!([definition, null, true, index.oid, 0, null, " ", " ", false, false]),
            ),
        );
        self.depend(address, Address::new(CONSTRAINT, index.oid), Dependency::Internal);
    }
}

fn source(part: &Part) -> &str {
    part.source.as_ref().unwrap_or(&part.sql)
}

fn included(options: &Options) -> String {
    match options.included.is_empty() {
        true => String::new(),
        false => format!(" INCLUDE ({})", listed(&options.included)),
    }
}

/// A parameter of storage as a definition has it.
fn parameter(stored: &str) -> String {
    match stored.split_once('=') {
        Some((name, value)) if quote_identifier(value) != value => format!("{name}={}", string(value)),
        _ => stored.to_owned(),
    }
}
