//! The private relations of the catalog, as JSON arrays of rows in the working form.

use super::{CATALOG, ENTRIES, INFORMATION};
use crate::analyze::table_columns;
use crate::schema::{Clause, Column, Index, Numbering, PUBLIC, Part, Role, Rule, Schema, Table};
use crate::sql::{list, string};
use orion_sql_types::functions::quote_identifier;
use orion_sql_types::{Base, Shape, Type};
use serde_json::{Value, json};
use std::sync::Arc;

pub(crate) const RELATIONS: [(&str, &str); 6] = [
    ("_schemas", "oid oid, name name"),
    (
        "_relations",
        "oid oid, name name, namespace oid, kind \"char\", path text, definition text, has_index bool, checks int2, \
         width int2, is_temporary bool, owner oid, owner_column int2",
    ),
    (
        "_columns",
        "relation oid, number int2, name name, type oid, modifier int4, is_required bool, expression text, \
         identity \"char\", generated \"char\", sequence text, start int8",
    ),
    (
        "_indexes",
        "oid oid, relation oid, is_unique bool, is_primary bool, keys int2vector, options int2vector, parts text[], \
         expressions text, predicate text, definition text",
    ),
    (
        "_constraints",
        "oid oid, name name, namespace oid, kind \"char\", relation oid, index oid, parent oid, keys int2[], \
         parent_keys int2[], on_update \"char\", on_delete \"char\", is_deferrable bool, is_deferred bool, \
         expression text, definition text",
    ),
    (
        "_types",
        "oid oid, name name, size int2, category \"char\", is_preferred bool, element oid, array_type oid, is_text bool",
    ),
];

const SCHEMAS: [(&str, u32); 3] = [(CATALOG, 11), (PUBLIC, 2200), (INFORMATION, 13_000)];

/// The oids of the catalog's own relations start here, but for those that tools know by heart.
const FIRST_CATALOG_OID: u32 = 12_000;
const KNOWN_OIDS: [(&str, u32); 5] = [
    ("pg_type", 1247),
    ("pg_attribute", 1249),
    ("pg_proc", 1255),
    ("pg_class", 1259),
    ("pg_constraint", 2606),
];

/// The oid of one of the catalog's own relations.
pub(crate) fn oid_of(name: &str) -> u32 {
    let known = KNOWN_OIDS.iter().find(|it| it.0 == name);
    let numbered = || FIRST_CATALOG_OID + ENTRIES.keys().take_while(|own| **own != name).count() as u32;
    known.map_or_else(numbered, |it| it.1)
}

/// The rows of each of the [`RELATIONS`].
pub(crate) fn rows(schema: &Schema) -> Vec<Arc<str>> {
    let mut rows = Rows {
        schema,
        relations: Vec::new(),
        columns: Vec::new(),
        indexes: Vec::new(),
        constraints: Vec::new(),
    };
    for (name, number) in ENTRIES
        .keys()
        .filter(|name| !name.starts_with('_'))
        .zip(FIRST_CATALOG_OID..)
    {
        let (namespace, short) = name.split_once('.').unwrap_or((CATALOG, name));
        let oid = KNOWN_OIDS
            .iter()
            .find(|it| it.0 == *name)
            .map_or(number, |it| it.1);
        rows.relations.push(json!([
            oid,
            short,
            rows.namespace(namespace),
            "v",
            name,
            null,
            0,
            0,
            0,
            0,
            0,
            0
        ]));
    }
    schema
        .tables
        .values()
        .filter(|table| !schema.is_shadow(table))
        .for_each(|table| rows.table(table));
    let named = SCHEMAS
        .into_iter()
        .chain(schema.namespaces.iter().map(|(name, oid)| (name.as_str(), *oid)));
    let schemas = named.map(|(name, oid)| json!([oid, name])).collect();
    let all = [
        schemas,
        rows.relations,
        rows.columns,
        rows.indexes,
        rows.constraints,
        Type::all().map(type_row).collect(),
    ];
    all.into_iter()
        .map(|rows| Value::Array(rows).to_string().into())
        .collect()
}

fn type_row(ty: Type) -> Value {
    let element = if ty.is_array() { ty.element().oid() } else { 0 };
    let array = ty
        .array()
        .filter(|_| ty.shape == Shape::Scalar)
        .map_or(0, Type::oid);
    let is_text = ty.base.is_string() && ty.base != Base::Char;
    let category = char::from(ty.category() as u8);
    json!([
        ty.oid(),
        ty.catalog_name(),
        ty.size(),
        category,
        u8::from(ty.is_preferred()),
        element,
        array,
        u8::from(is_text)
    ])
}

struct Rows<'a> {
    schema: &'a Schema,
    relations: Vec<Value>,
    columns: Vec<Value>,
    indexes: Vec<Value>,
    constraints: Vec<Value>,
}

/// The numbers of columns, as the working form of an array. An expression has the number 0.
fn numbers(table: &Table, names: &[String]) -> String {
    let position = |name: &String| {
        table
            .columns
            .iter()
            .position(|column| column.name.eq_ignore_ascii_case(name))
    };
    Value::from_iter(
        names
            .iter()
            .map(|name| position(name).map_or(0, |position| position + 1)),
    )
    .to_string()
}

fn listed(names: &[String]) -> String {
    list(names.iter().map(|name| quote_identifier(name)))
}

/// The expression of a clause as the client wrote it, in whichever dialect.
fn source(clause: &Clause) -> &String {
    clause.source.as_ref().unwrap_or(&clause.expression)
}

fn part_text(part: &Part) -> String {
    let expression = || part.source.clone().unwrap_or_else(|| part.sql.clone());
    part.column()
        .map_or_else(expression, |name| quote_identifier(&name).into_owned())
}

impl Rows<'_> {
    fn namespace(&self, name: &str) -> u32 {
        let known = SCHEMAS.iter().find(|it| it.0 == name).map(|it| it.1);
        known
            .or_else(|| self.schema.namespaces.get(name).copied())
            .unwrap_or(0)
    }

    /// A name in SQLite as `regclass` shows it.
    fn path(&self, name: &str) -> String {
        match self.schema.split(name) {
            (PUBLIC, name) => quote_identifier(name).into_owned(),
            _ => self.full_path(name),
        }
    }

    fn full_path(&self, name: &str) -> String {
        let (schema, name) = self.schema.split(name);
        format!("{}.{}", quote_identifier(schema), quote_identifier(name))
    }

    /// Adds a table, an index or a sequence. `facts` has the columns from `definition` on.
    fn relation(&mut self, oid: u32, name: &str, kind: &str, facts: Value) {
        let (namespace, short) = self.schema.split(name);
        let start = [
            json!(oid),
            json!(short),
            json!(self.namespace(namespace)),
            json!(kind),
            json!(self.path(name)),
        ];
        self.relations.push(
            start
                .into_iter()
                .chain(facts.as_array().cloned().unwrap_or_default())
                .collect(),
        );
    }

    fn table(&mut self, table: &Table) {
        let (keys, constraints) = (self.schema.keys(table), self.schema.constraints(table));
        let definition = table
            .view
            .as_ref()
            .map(|view| format!(" {};", view.source.as_ref().unwrap_or(&view.query)));
        let checks = constraints
            .iter()
            .filter(|it| it.clause.rule == Rule::Check)
            .count();
        let (has_index, is_temporary) = (u8::from(!keys.is_empty()), u8::from(table.is_temporary));
        let facts = json!([
            definition,
            has_index,
            checks,
            table.columns.len(),
            is_temporary,
            0,
            0
        ]);
        self.relation(
            table.oid,
            &table.name,
            if table.view.is_some() { "v" } else { "r" },
            facts,
        );
        let primary = self
            .schema
            .primary_key(table)
            .map(|(_, columns)| columns)
            .unwrap_or_default();
        for (column, number) in table_columns(self.schema, table).iter().zip(1_usize..) {
            self.column(table, column, number, primary.contains(&column.name));
        }
        keys.iter().for_each(|key| self.index(table, key));
        for constraint in constraints {
            let (clause, name, oid) = (constraint.clause, constraint.name, constraint.oid);
            let namespace = self.namespace(self.schema.split(&table.name).0);
            if clause.rule == Rule::Check {
                let used: Vec<String> = table
                    .columns
                    .iter()
                    .map(|it| it.name.clone())
                    .filter(|it| clause.mentions(it))
                    .collect();
                let (keys, text) = (numbers(table, &used), source(clause));
                let row = json!([
                    oid,
                    name,
                    namespace,
                    "c",
                    table.oid,
                    0,
                    0,
                    keys,
                    null,
                    " ",
                    " ",
                    0,
                    0,
                    format!("({text})"),
                    format!("CHECK (({text}))")
                ]);
                self.constraints.push(row);
            }
            let Some((reference, parent)) = clause
                .reference()
                .and_then(|it| Some((it, self.schema.get(&it.table)?)))
            else {
                continue;
            };
            let referenced = self.schema.referenced_columns(clause);
            let index = self
                .schema
                .keys(parent)
                .iter()
                .find(|key| key.is_key_of(&referenced))
                .map_or(0, |key| key.oid);
            let mut definition = format!(
                "FOREIGN KEY ({}) REFERENCES {}({})",
                listed(&clause.columns),
                self.path(&parent.name),
                listed(&referenced)
            );
            for (event, (action, letter)) in
                [("UPDATE", reference.on_update), ("DELETE", reference.on_delete)]
            {
                definition.extend((letter != 'a').then(|| format!(" ON {event} {action}")));
            }
            definition.extend(reference.is_deferrable.then_some(" DEFERRABLE"));
            definition.extend(reference.is_deferred.then_some(" INITIALLY DEFERRED"));
            self.constraints.push(json!([
                oid,
                name,
                namespace,
                "f",
                table.oid,
                index,
                parent.oid,
                numbers(table, &clause.columns),
                numbers(parent, &referenced),
                reference.on_update.1,
                reference.on_delete.1,
                u8::from(reference.is_deferrable),
                u8::from(reference.is_deferred),
                null,
                definition
            ]));
        }
    }

    fn column(&mut self, table: &Table, column: &Column, number: usize, is_in_key: bool) {
        let sequence = self
            .schema
            .sequence_name(table)
            .filter(|_| column.numbering.is_some());
        if let Some(name) = &sequence {
            self.relation(
                table.oid + 1,
                name,
                "S",
                json!([null, 0, 0, 3, u8::from(table.is_temporary), table.oid, number]),
            );
        }
        let generated = column.clause(&Rule::Generated);
        let (identity, expression) = match column.numbering {
            Some(Numbering::Serial) => (
                "",
                sequence
                    .as_ref()
                    .map(|name| format!("nextval({}::regclass)", string(&self.path(name)))),
            ),
            Some(Numbering::ByDefault) => ("d", None),
            Some(Numbering::Always) => ("a", None),
            None => (
                "",
                generated.or(column.clause(&Rule::Default)).map(source).cloned(),
            ),
        };
        let is_required = u8::from(column.is_required() || is_in_key);
        self.columns.push(json!([
            table.oid,
            number,
            column.name,
            column.ty.oid(),
            column.ty.modifier,
            is_required,
            expression,
            identity,
            if generated.is_some() { "s" } else { "" },
            sequence.map(|name| self.full_path(&name)),
            column.start
        ]));
    }

    fn index(&mut self, table: &Table, index: &Index) {
        let (namespace, name) = self.schema.split(&index.name);
        self.relation(
            index.oid,
            &index.name,
            "i",
            json!([
                null,
                0,
                0,
                index.parts.len(),
                u8::from(table.is_temporary),
                table.oid,
                0
            ]),
        );
        let columns: Vec<String> = index
            .parts
            .iter()
            .map(|part| part.column().unwrap_or_default())
            .collect();
        // The bits say DESC and NULLS FIRST.
        let options = Value::from_iter(
            index
                .parts
                .iter()
                .map(|part| if part.is_descending { 3 } else { 0 }),
        )
        .to_string();
        let expressions: Vec<String> = index
            .parts
            .iter()
            .filter(|part| part.column().is_none())
            .map(part_text)
            .collect();
        let predicate = index
            .predicate
            .as_ref()
            .map(|part| format!("({})", part_text(part)));
        let definition = format!(
            "CREATE {}INDEX {} ON {} USING btree ({}){}",
            if index.is_unique { "UNIQUE " } else { "" },
            quote_identifier(name),
            self.full_path(&table.name),
            list(
                index
                    .parts
                    .iter()
                    .map(|part| part_text(part) + if part.is_descending { " DESC" } else { "" })
            ),
            predicate
                .as_ref()
                .map(|predicate| format!(" WHERE {predicate}"))
                .unwrap_or_default(),
        );
        self.indexes.push(json!([
            index.oid,
            table.oid,
            u8::from(index.is_unique),
            u8::from(index.role == Role::Primary),
            numbers(table, &columns),
            options,
            Value::from_iter(index.parts.iter().map(part_text)).to_string(),
            (!expressions.is_empty()).then(|| list(expressions)),
            predicate,
            definition
        ]));
        let (kind, words) = match index.role {
            Role::Primary => ("p", "PRIMARY KEY"),
            Role::Unique => ("u", "UNIQUE"),
            Role::Index => return,
        };
        self.constraints.push(json!([
            index.oid,
            name,
            self.namespace(namespace),
            kind,
            table.oid,
            index.oid,
            0,
            numbers(table, &columns),
            null,
            " ",
            " ",
            0,
            0,
            null,
            format!("{words} ({})", listed(&columns))
        ]));
    }
}
