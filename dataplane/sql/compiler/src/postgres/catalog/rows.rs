//! The rows of the relations in `relations.txt`, as JSON arrays of values in the working form.
//!
//! This file has what all objects share: schemas, dependencies and comments. pg_dump orders a dump by the
//! dependencies.

use super::expressions::Expression;
use super::{
    CATALOG, CLASS, ENTRIES, EXTENSION, INFORMATION, NAMESPACE, PROC, RELATIONS, TYPE, built_in, oid_of,
};
use crate::postgres::extensions::{EXTENSIONS, Extension};
use crate::schema::definitions::{Definition, OIDS};
use crate::schema::{Clause, PUBLIC, Schema, Table};
use orion_sql_types::Type;
use orion_sql_types::functions::quote_identifier;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

pub(super) const CATALOG_OID: u32 = 11;
const SCHEMAS: [(&str, u32); 3] = [(CATALOG, CATALOG_OID), (PUBLIC, 2200), (INFORMATION, 13_000)];

/// pg_dump leaves out what has a lower oid, because every server has that.
const FIRST_DUMPED_OID: u32 = 16_384;
const PLPGSQL_OID: u32 = 13_001;
const DATABASE_OID: u32 = 1;

pub(super) struct Rows<'a> {
    pub schema: &'a Schema,
    relations: BTreeMap<&'static str, Vec<Value>>,
    dependencies: BTreeSet<(Address, Address, char)>,
    /// The rows of `_classes` without their oids.
    pub classes: Vec<Value>,
    /// The names of the extensions whose objects the definitions use.
    pub extensions: BTreeSet<&'static str>,
    /// The defaults that were read, by their sources and types. Many columns have the same.
    pub defaults: HashMap<(String, Type), Expression>,
    /// The names in lower case of the tables that foreign keys refer to.
    pub parents: BTreeSet<String>,
}

/// How `pg_depend` and `pg_description` name an object.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Address {
    /// The oid of the relation that lists it.
    pub class: u32,
    pub oid: u32,
    /// The number of a column, or 0.
    pub column: usize,
}

impl Address {
    pub fn new(class: u32, oid: u32) -> Address {
        Address {
            class,
            oid,
            column: 0,
        }
    }

    pub fn of_column(relation: u32, column: usize) -> Address {
        Address {
            column,
            ..Address::new(CLASS, relation)
        }
    }
}

/// What the drop of an object means for one that depends on it.
#[derive(Clone, Copy)]
#[repr(u8)]
pub(super) enum Dependency {
    /// The drop needs CASCADE.
    Normal = b'n',
    /// The other one is dropped too.
    Automatic = b'a',
    /// The other one is a part of it.
    Internal = b'i',
    /// The other one belongs to this extension.
    Member = b'e',
}

/// The rows of each of the [`RELATIONS`].
pub(crate) fn rows(schema: &Schema) -> Vec<Arc<str>> {
    let references = schema
        .tables
        .values()
        .flat_map(Table::clauses)
        .filter_map(Clause::reference);
    let mut rows = Rows {
        defaults: HashMap::new(),
        parents: references
            .map(|reference| reference.table.to_ascii_lowercase())
            .collect(),
        schema,
        relations: BTreeMap::new(),
        dependencies: BTreeSet::new(),
        classes: Vec::new(),
        extensions: BTreeSet::new(),
    };
    rows.schemas();
    rows.own_relations();
    for table in schema.tables.values().filter(|table| !schema.is_shadow(table)) {
        rows.table(table);
    }
    for definition in schema.definitions.values() {
        match definition {
            Definition::Enum(found) => rows.enumeration(found),
            Definition::Domain(domain) => rows.domain(domain),
            Definition::Routine(routine) => rows.routine(routine),
            Definition::Comments(_) | Definition::Extension(_) => {}
        }
    }
    rows.built_in_types();
    EXTENSIONS.iter().for_each(|extension| rows.extension(extension));
    for (from, to, kind) in std::mem::take(&mut rows.dependencies) {
        let row = json!([
            from.class,
            from.oid,
            from.column,
            to.class,
            to.oid,
            to.column,
            kind
        ]);
        rows.add("pg_depend", row);
    }
    let text = |(name, _): &(String, String)| {
        let own = rows.relations.remove(name.as_str()).unwrap_or_default();
        built_in::rows(name).unwrap_or_else(|| Value::from(own).to_string().into())
    };
    RELATIONS.iter().map(text).collect()
}

/// The values of two arrays.
pub(super) fn joined(mut first: Value, mut second: Value) -> Value {
    if let (Value::Array(first), Value::Array(second)) = (&mut first, &mut second) {
        first.append(second);
    }
    first
}

impl Rows<'_> {
    pub fn add(&mut self, relation: &'static str, row: Value) {
        let width = || {
            Some(
                RELATIONS
                    .iter()
                    .find(|(name, _)| name == relation)?
                    .1
                    .split(", ")
                    .count(),
            )
        };
        debug_assert!(
            self.relations.contains_key(relation) || row.as_array().map(Vec::len) == width(),
            "{relation}"
        );
        self.relations.entry(relation).or_default().push(row);
    }

    pub fn namespace(&self, name: &str) -> u32 {
        let known = SCHEMAS
            .iter()
            .find(|(known, _)| *known == name)
            .map(|(_, oid)| *oid);
        known
            .or_else(|| self.schema.namespaces.get(name).copied())
            .unwrap_or(0)
    }

    /// The first columns of a relation, a type or a routine, from its name in SQLite.
    pub fn head(&mut self, object: Address, name: &str) -> Value {
        let (schema, own) = self.schema.split(name);
        let namespace = self.namespace(schema);
        let path = self.schema.shown_path(name);
        self.depend(object, Address::new(NAMESPACE, namespace), Dependency::Normal);
        json!([object.oid, own, namespace, path, path == quote_identifier(own)])
    }

    pub fn depend(&mut self, object: Address, on: Address, kind: Dependency) {
        self.dependencies.insert((object, on, char::from(kind as u8)));
    }

    /// Lets an object depend on the relations, types and routines with these oids.
    pub fn depend_on_all(&mut self, object: Address, oids: impl IntoIterator<Item = u32>) {
        for oid in oids.into_iter().filter(|oid| *oid >= OIDS.start) {
            let class = match oid {
                _ if !OIDS.contains(&oid) => CLASS,
                _ if self.schema.routine(oid).is_ok() => PROC,
                _ => TYPE,
            };
            self.depend(object, Address::new(class, oid), Dependency::Normal);
        }
    }

    pub fn describe(&mut self, object: Address, text: Option<&str>) {
        if let Some(text) = text.filter(|text| !text.is_empty()) {
            self.add(
                "pg_description",
                json!([object.oid, object.class, object.column, text]),
            );
        }
    }

    /// The text of a COMMENT ON.
    pub fn comment<'s>(schema: &'s Schema, owner: &str, key: &str) -> Option<&'s str> {
        schema.comment(owner, key).map(String::as_str)
    }

    fn schemas(&mut self) {
        let schema = self.schema;
        let created = schema.namespaces.iter().map(|(name, oid)| (name.as_str(), *oid));
        for (name, oid) in SCHEMAS.into_iter().chain(created) {
            self.add("_schemas", json!([oid, name]));
            let usual = (name == PUBLIC).then_some("standard public schema");
            self.describe(
                Address::new(NAMESPACE, oid),
                Rows::comment(schema, "", &format!("schema {name}")).or(usual),
            );
        }
        if let Some(text) = schema.comment("", "database") {
            self.add(
                "pg_shdescription",
                json!([DATABASE_OID, oid_of("pg_database"), text]),
            );
        }
    }

    fn own_relations(&mut self) {
        for name in ENTRIES.keys().filter(|name| !name.starts_with('_')) {
            let (schema, own) = name.split_once('.').unwrap_or((CATALOG, name));
            let head = json!([oid_of(name), own, self.namespace(schema), name, schema == CATALOG]);
            self.add(
                "_relations",
                joined(head, json!(["v", "p", 0, 0, 0, null, null, 0, false, false, "n"])),
            );
        }
    }

    /// The schema of an extension that was created, or whose objects a definition uses without that.
    pub fn installed_in(&self, extension: &Extension) -> Option<u32> {
        let used = self.extensions.contains(extension.name).then_some(PUBLIC);
        let schema = self.schema.created_extension(extension.name).or(used);
        let built_in = extension.is_built_in().then_some(CATALOG);
        built_in.or(schema).map(|schema| self.namespace(schema))
    }

    pub fn extension_address(extension: &Extension) -> Address {
        let place = EXTENSIONS
            .iter()
            .take_while(|other| other.name != extension.name)
            .count();
        let oid = if extension.is_built_in() {
            PLPGSQL_OID
        } else {
            FIRST_DUMPED_OID + place as u32
        };
        Address::new(EXTENSION, oid)
    }

    fn extension(&mut self, extension: &Extension) {
        let Extension {
            name,
            version,
            comment,
            ..
        } = extension;
        let address = Rows::extension_address(extension);
        let namespace = self.installed_in(extension);
        self.add(
            "_extensions",
            json!([address.oid, name, version, comment, namespace]),
        );
        if let Some(namespace) = namespace {
            self.depend(address, Address::new(NAMESPACE, namespace), Dependency::Normal);
            self.describe(
                address,
                Rows::comment(self.schema, "", &format!("extension {name}")).or(Some(comment)),
            );
        }
    }
}
