//! The rows for tables, views and sequences, and for their columns and constraints.

use super::expressions::{Expression, Subject};
use super::rows::{Address, Dependency, Rows, joined};
use super::text::{Node, Style, forms};
use super::types::{collation, row_type, storage};
use super::{ATTRDEF, CLASS, CONSTRAINT, REWRITE};
use crate::analyze::{Analyzer, Destination, qualified, table_columns};
use crate::postgres::define::views::with_names;
use crate::reader;
use crate::schema::definitions::Sequence;
use crate::schema::{Clause, Column, Constraint, Numbering, OIDS_PER_OBJECT, Rule, Table};
use crate::schema::{Index, Schema};
use crate::sql::{list, string};
use orion_sql_types::functions::quote_identifier;
use orion_sql_types::{Base, Type, Zone};
use serde_json::{Value, json};

const HEAP: u32 = 2;

/// The collations that a column can name, with their oids.
const COLLATIONS: [(&str, u32); 2] = [("C", 950), ("POSIX", 951)];

pub(super) struct Check {
    pub node: Node,
    pub is_valid: bool,
}

/// The numbers of columns. An expression has the number 0.
pub(super) fn numbers(table: &Table, names: &[String]) -> Vec<usize> {
    let position = |name: &String| {
        table
            .columns
            .iter()
            .position(|column| column.name.eq_ignore_ascii_case(name))
    };
    names
        .iter()
        .map(|name| position(name).map_or(0, |position| position + 1))
        .collect()
}

pub(super) fn listed(names: &[String]) -> String {
    list(names.iter().map(|name| quote_identifier(name)))
}

pub(super) fn persistence(table: &Table) -> char {
    match (table.is_temporary, table.extras.is_unlogged) {
        (true, _) => 't',
        (false, true) => 'u',
        (false, false) => 'p',
    }
}

/// The parameters of storage, as in `fillfactor=70`.
pub(super) fn options(text: &str) -> Option<Vec<&str>> {
    Some(Vec::from_iter(
        text.split(',').filter(|option| !option.is_empty()),
    ))
    .filter(|all| !all.is_empty())
}

/// The oid of the collation that a definition names, or else that of the type.
pub(super) fn named_collation(name: &str, ty: Type) -> u32 {
    let named = COLLATIONS.iter().find(|(known, _)| *known == name);
    named.map_or(collation(ty), |(_, oid)| *oid)
}

pub(super) fn column_collation(schema: &Schema, column: &Column) -> u32 {
    let domain = schema
        .domain(column.extras.domain)
        .filter(|_| column.extras.collation.is_empty());
    named_collation(
        domain.map_or(&column.extras.collation, |domain| &domain.collation),
        column.ty,
    )
}

/// The columns of `_columns` up to `storage`.
pub(super) fn column_head(schema: &Schema, address: Address, column: &Column) -> Value {
    let (ty, extras) = (column.ty, &column.extras);
    let modifier = if ty.base == Base::Enum || extras.domain.is_some() {
        -1
    } else {
        ty.modifier
    };
    let storage = extras.storage.unwrap_or(storage(ty));
    json!([
        address.oid,
        address.column,
        column.name,
        extras.domain.unwrap_or(ty.oid()),
        modifier,
        column_collation(schema, column),
        storage
    ])
}

/// The expression of a clause as the client wrote it, in whichever dialect.
fn source(clause: &Clause) -> &str {
    clause.source.as_ref().unwrap_or(&clause.expression)
}

/// The default of a column. A number that another dialect stores for a boolean must not stay a number.
fn default_source(column: &Column, clause: &Clause) -> String {
    match source(clause).trim_matches(['(', ')']) {
        digit @ ("0" | "1") if column.ty.is(Base::Bool) => string(digit),
        _ => source(clause).to_owned(),
    }
}

impl Rows<'_> {
    /// Reads an expression of an object, which depends on what that names.
    pub fn expression(&mut self, object: Address, source: &str, subject: Subject<'_>) -> Expression {
        let read = || Expression::new(source, subject, self.schema);
        let expression = match subject {
            Subject::Default(ty) => self
                .defaults
                .entry((source.to_owned(), ty))
                .or_insert_with(read)
                .clone(),
            _ => read(),
        };
        self.depend_on_all(object, expression.used.iter().copied());
        self.extensions.extend(&expression.extensions);
        expression
    }

    pub fn table(&mut self, table: &Table) {
        let schema = self.schema;
        let address = Address::new(CLASS, table.oid);
        let comment = Rows::comment(schema, &table.name, "");
        if let Some(options) = table.extras.sequence {
            let owner = schema.owner_of(&table.name).map_or(table, |(owner, _)| owner);
            return self.sequence(address, &table.name, options, owner, comment);
        }
        let keys = schema.keys(table);
        let constraints = schema.constraints(table);
        let checks = constraints
            .iter()
            .filter(|constraint| constraint.clause.rule == Rule::Check)
            .count();
        // PostgreSQL has triggers for foreign keys, and psql only looks for those keys in a table with triggers.
        let has_triggers = !schema.triggers_of(&table.name).is_empty()
            || table.clauses().any(|clause| clause.reference().is_some())
            || self.parents.contains(&table.name.to_ascii_lowercase());
        let definition = self.view_definition(table);
        let (kind, method) = if definition.is_some() {
            ('v', 0)
        } else {
            ('r', HEAP)
        };
        let facts = json!([
            kind,
            persistence(table),
            table.columns.len(),
            row_type(table),
            method,
            options(schema.parameters(table)),
            definition,
            checks,
            !keys.is_empty(),
            has_triggers,
            replica_identity(schema, table, &keys)
        ]);
        let head = self.head(address, &table.name);
        self.add("_relations", joined(head, facts));
        self.describe(address, comment.or(Some(&table.extras.comment)));
        self.table_type(table);
        let primary = schema
            .primary_key(table)
            .map(|(_, columns)| numbers(table, &columns))
            .unwrap_or_default();
        for (column, number) in table_columns(schema, table).iter().zip(1..) {
            self.column(table, column, Address::of_column(table.oid, number), &primary);
        }
        keys.iter().for_each(|key| self.index(table, key));
        constraints
            .iter()
            .for_each(|constraint| self.constraint(table, constraint));
        schema
            .triggers_of(&table.name)
            .into_iter()
            .for_each(|trigger| self.trigger(table, trigger));
    }

    /// Returns the query of a view. Its rule, which has the view's oid, depends on what the query names.
    fn view_definition(&mut self, table: &Table) -> Option<String> {
        let view = table.view.as_ref()?;
        let source = view.source.as_ref().unwrap_or(&view.query);
        let stored = self.schema.without_path();
        let zone = Zone::default();
        let mut analyzer = Analyzer::new(stored, &zone, Destination::Schema, Vec::new());
        // A query in another dialect has at least those names that were found.
        let rows = reader::read(source, |reader| analyzer.query(&*reader.query()?));
        let names = Vec::from_iter(table.columns.iter().map(|column| column.name.clone()));
        let has_other_names = rows.is_ok_and(|rows| rows.items.iter().map(|item| &item.name).ne(&names));
        let named = has_other_names.then(|| with_names(stored, source, &names));
        let source = named.as_ref().unwrap_or(source);
        let rule = Address::new(REWRITE, table.oid);
        self.depend(rule, Address::new(CLASS, table.oid), Dependency::Internal);
        self.depend_on_all(rule, analyzer.used_oids());
        // A query that groups by a primary key may show the other columns, so a dump needs that key first.
        let used = analyzer.used_oids();
        let groups = crate::schema::tokens::words(&view.query)
            .windows(2)
            .any(|pair| pair == ["group", "by"]);
        let tables = stored
            .tables
            .values()
            .filter(|table| groups && used.contains(&table.oid));
        for key in tables
            .flat_map(|table| stored.keys(table))
            .filter(|key| key.role == crate::schema::Role::Primary)
        {
            self.depend(rule, Address::new(CONSTRAINT, key.oid), Dependency::Normal);
        }
        self.extensions.extend(analyzer.used_extensions());
        Some(format!(
            " {};",
            qualified(source, None, stored, self.schema, &|_| {})
        ))
    }

    /// `table` is the owner of the sequence, or else the sequence itself.
    fn sequence(
        &mut self,
        address: Address,
        name: &str,
        options: Sequence,
        table: &Table,
        comment: Option<&str>,
    ) {
        let head = self.head(address, name);
        self.add(
            "_relations",
            joined(
                head,
                json!(["S", persistence(table), 3, 0, 0, null, null, 0, false, false, "n"]),
            ),
        );
        let Sequence {
            ty,
            start,
            increment,
            min,
            max,
            cache,
            cycles,
        } = options;
        self.add(
            "pg_sequence",
            json!([address.oid, ty.oid(), start, increment, max, min, cache, cycles]),
        );
        self.describe(address, comment);
    }

    /// Returns the oid of the first sequence that a column owns.
    fn owned_sequences(&mut self, table: &Table, column: &Column, address: Address) -> Option<u32> {
        let schema = self.schema;
        let rowids = schema.sequence_name(table).filter(|_| column.numbering.is_some());
        let mut oids = Vec::new();
        if let Some(name) = rowids {
            let options = Sequence::plain(column.ty, column.start);
            self.sequence(
                Address::new(CLASS, table.oid + 1),
                &name,
                options,
                table,
                Rows::comment(schema, &table.name, "sequence"),
            );
            oids.push(table.oid + 1);
        }
        oids.extend(
            column
                .extras
                .sequences
                .iter()
                .filter_map(|name| Some(schema.get(name)?.oid)),
        );
        for (place, oid) in oids.iter().enumerate() {
            let is_identity = place == 0 && identity(column).is_some();
            let kind = if is_identity {
                Dependency::Internal
            } else {
                Dependency::Automatic
            };
            self.depend(Address::new(CLASS, *oid), address, kind);
        }
        oids.first().copied()
    }

    /// `primary` has the numbers of the columns in the primary key.
    fn column(&mut self, table: &Table, column: &Column, address: Address, primary: &[usize]) {
        let sequence = self.owned_sequences(table, column, address);
        let default = Address::new(ATTRDEF, table.oid + OIDS_PER_OBJECT - 1 - address.column as u32);
        let generated = column.clause(&Rule::Generated);
        let source = match column.numbering {
            _ if identity(column).is_some() => None,
            Some(_) => self
                .schema
                .sequence_name(table)
                .map(|name| format!("nextval({})", string(&self.schema.full_path(&name)))),
            None => column
                .clause(&Rule::Default)
                .map(|clause| default_source(column, clause)),
        };
        let expression = match generated {
            Some(clause) => Some(self.expression(address, self::source(clause), Subject::Columns(table))),
            None => source.map(|source| self.expression(default, &source, Subject::Default(column.ty))),
        };
        if expression.is_some() {
            self.depend(default, address, Dependency::Automatic);
        }
        let facts = json!([
            column.is_required() || primary.contains(&address.column),
            column.extras.statistics.unwrap_or(-1),
            expression.map(|expression| expression.stored_forms(column.ty)),
            String::from_iter(identity(column)),
            generated.map_or("", |_| if column.extras.is_virtual { "v" } else { "s" }),
            sequence
        ]);
        self.add(
            "_columns",
            joined(column_head(self.schema, address, column), facts),
        );
        self.use_type(address, column.ty, column.extras.domain);
        let comment = Rows::comment(self.schema, &table.name, &format!("column {}", column.name));
        self.describe(address, comment.or(Some(&column.extras.comment)));
    }

    /// `head` has the columns of `_constraints` up to `keys`.
    pub fn check(&mut self, head: Value, Check { node, is_valid }: Check) {
        let definition = forms(|style| format!("CHECK ({}){}", node.text(style), validity(is_valid)));
        let expression = forms(|style| node.text(style));
        self.add(
            "_constraints",
            joined(
                head,
                json!([
                    definition, expression, is_valid, 0, 0, null, " ", " ", false, false
                ]),
            ),
        );
    }

    /// Returns the columns of `_constraints` up to `keys`, and adds the constraint's comment and its dependencies.
    pub fn constraint_head(
        &mut self,
        table: &Table,
        oid: u32,
        name: &str,
        kind: char,
        keys: &[usize],
    ) -> Value {
        let address = Address::new(CONSTRAINT, oid);
        for key in keys.iter().chain(keys.is_empty().then_some(&0)) {
            self.depend(
                address,
                Address::of_column(table.oid, *key),
                Dependency::Automatic,
            );
        }
        self.describe(
            address,
            Rows::comment(self.schema, &table.name, &format!("constraint {name}")),
        );
        json!([
            oid,
            name,
            self.namespace(self.schema.split(&table.name).0),
            kind,
            table.oid,
            0,
            keys
        ])
    }

    fn constraint(&mut self, table: &Table, Constraint { name, oid, clause }: &Constraint<'_>) {
        let schema = self.schema;
        let address = Address::new(CONSTRAINT, *oid);
        let is_valid = schema
            .comment(&table.name, &format!("unvalidated {name}"))
            .is_none();
        if clause.rule == Rule::Check {
            let used = table
                .columns
                .iter()
                .zip(1..)
                .filter(|(column, _)| clause.mentions(&column.name));
            let head = self.constraint_head(
                table,
                *oid,
                name,
                'c',
                &Vec::from_iter(used.map(|(_, number)| number)),
            );
            let node = self
                .expression(address, source(clause), Subject::Columns(table))
                .node;
            self.check(head, Check { node, is_valid });
        }
        let Some((reference, parent)) = clause
            .reference()
            .and_then(|own| Some((own, schema.get(&own.table)?)))
        else {
            return;
        };
        let referenced = schema.referenced_columns(clause);
        let index = schema
            .keys(parent)
            .iter()
            .find(|key| key.is_key_of(&referenced))
            .map_or(0, |key| key.oid);
        let mut definition = format!(
            "FOREIGN KEY ({}) REFERENCES {}({})",
            listed(&clause.columns),
            schema.shown_path(&parent.name),
            listed(&referenced)
        );
        for (event, (action, letter)) in [("UPDATE", reference.on_update), ("DELETE", reference.on_delete)] {
            definition.extend((letter != 'a').then(|| format!(" ON {event} {action}")));
        }
        definition.extend(reference.is_deferrable.then_some(" DEFERRABLE"));
        definition.extend(reference.is_deferred.then_some(" INITIALLY DEFERRED"));
        let head = self.constraint_head(table, *oid, name, 'f', &numbers(table, &clause.columns));
        let facts = json!([
            forms(|_: Style| format!("{definition}{}", validity(is_valid))),
            null,
            is_valid,
            index,
            parent.oid,
            numbers(parent, &referenced),
            reference.on_update.1,
            reference.on_delete.1,
            reference.is_deferrable,
            reference.is_deferred
        ]);
        self.add("_constraints", joined(head, facts));
        self.depend_on_all(address, [parent.oid, index]);
    }
}

/// The catalog's letter for a table's REPLICA IDENTITY.
fn replica_identity<'s>(schema: &'s Schema, table: &Table, keys: &[Index]) -> &'s str {
    let usual = match () {
        () if table.view.is_some() => "n",
        () if keys.iter().any(|key| schema.is_marked(key, "replica")) => "i",
        () => "d",
    };
    Rows::comment(schema, &table.name, "identity").unwrap_or(usual)
}

fn identity(column: &Column) -> Option<char> {
    column
        .numbering
        .and_then(Numbering::letter)
        .or(column.extras.identity)
}

fn validity(is_valid: bool) -> &'static str {
    if is_valid { "" } else { " NOT VALID" }
}
