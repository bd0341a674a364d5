//! `pg_catalog` and `information_schema`, as far as drivers, ORMs, psql and pg_dump read them.
//!
//! `rows` turns a [`Schema`](crate::Schema) into the relations of `relations.txt`. The SQL files define the other
//! relations over those, in PostgreSQL's dialect. Nothing is created in the database: the rows are an argument
//! of the statement, and each relation that it uses becomes one of its common table expressions.

mod built_in;
mod expressions;
mod indexes;
mod routines;
mod rows;
mod tables;
mod text;
mod types;

pub(crate) use rows::rows;

use orion_sql_types::mysql::Class;
use orion_sql_types::{Base, Type};
use std::collections::BTreeMap;
use std::sync::LazyLock;

const CATALOG: &str = "pg_catalog";
const INFORMATION: &str = "information_schema";

const TYPE: u32 = 1247;
const PROC: u32 = 1255;
const CLASS: u32 = 1259;
const ATTRDEF: u32 = 2604;
const CONSTRAINT: u32 = 2606;
const NAMESPACE: u32 = 2615;
const REWRITE: u32 = 2618;
const TRIGGER: u32 = 2620;
const EXTENSION: u32 = 3079;

/// The relations whose oids tools know by heart.
const KNOWN_OIDS: [(&str, u32); 16] = [
    ("pg_type", TYPE),
    ("pg_attribute", 1249),
    ("pg_proc", PROC),
    ("pg_class", CLASS),
    ("pg_database", 1262),
    ("pg_attrdef", ATTRDEF),
    ("pg_constraint", CONSTRAINT),
    ("pg_namespace", NAMESPACE),
    ("pg_rewrite", REWRITE),
    ("pg_trigger", TRIGGER),
    ("pg_extension", EXTENSION),
    ("pg_am", 2601),
    ("pg_cast", 2605),
    ("pg_language", 2612),
    ("pg_opclass", 2616),
    ("pg_collation", 3456),
];

/// The oids of the catalog's other relations start here.
const FIRST_OID: u32 = 12_000;

#[derive(Clone, Copy)]
pub(crate) struct Entry {
    /// With its schema, unless that is `pg_catalog`.
    pub name: &'static str,
    pub content: Content,
}

#[derive(Clone, Copy)]
pub(crate) enum Content {
    Query(&'static str),
    /// Its place among the [`rows`], and its [`columns`].
    Rows(usize, &'static str),
}

/// The name and the columns of each relation in `relations.txt`.
static RELATIONS: LazyLock<Vec<(String, String)>> = LazyLock::new(|| {
    let text = include_str!("relations.txt").replace("\n  ", " ");
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let pairs = lines.filter_map(|line| line.split_once(": "));
    pairs
        .map(|(name, columns)| (name.to_owned(), columns.to_owned()))
        .collect()
});

pub(crate) static ENTRIES: LazyLock<BTreeMap<&str, Entry>> = LazyLock::new(|| {
    let files = [
        include_str!("pg_catalog.sql"),
        include_str!("information_schema.sql"),
        include_str!("postgis.sql"),
    ];
    let views = files
        .into_iter()
        .flat_map(|file| file.split("CREATE VIEW ").skip(1))
        .map(|definition| {
            let (name, rest) = definition.split_once(" AS\n").expect("a view has a query");
            Entry {
                name,
                content: Content::Query(rest.split(";\n").next().unwrap_or(rest)),
            }
        });
    let listed = RELATIONS
        .iter()
        .enumerate()
        .map(|(index, (name, columns))| Entry {
            name,
            content: Content::Rows(index, columns),
        });
    views.chain(listed).map(|entry| (entry.name, entry)).collect()
});

/// The relation of the catalog that a name refers to. Only the catalog itself sees the private ones.
pub(crate) fn find(path: &[String], sees_private: bool) -> Option<Entry> {
    let entry = match path {
        [name] if name.starts_with("pg_") || sees_private => ENTRIES.get(name.as_str()),
        [schema, name] if schema == CATALOG && name.starts_with("pg_") => ENTRIES.get(name.as_str()),
        [.., schema, name] if schema == INFORMATION => ENTRIES.get(format!("{INFORMATION}.{name}").as_str()),
        _ => None,
    };
    entry.copied()
}

/// The relation of PostGIS that a name refers to.
pub(crate) fn of_postgis(path: &[String]) -> Option<Entry> {
    let is_known = |name: &&String| {
        matches!(
            name.as_str(),
            "geometry_columns" | "geography_columns" | "spatial_ref_sys"
        )
    };
    ENTRIES.get(path.last().filter(is_known)?.as_str()).copied()
}

/// Whether `pg_catalog` or `information_schema` has a relation of this name.
pub fn is_catalog_relation(schema: &str, name: &str) -> bool {
    find(&[schema.to_owned(), name.to_owned()], false).is_some()
}

/// The oid of one of the catalog's own relations.
pub(crate) fn oid_of(name: &str) -> u32 {
    let known = KNOWN_OIDS.iter().find(|(known, _)| *known == name);
    let numbered = || FIRST_OID + ENTRIES.keys().take_while(|own| **own != name).count() as u32;
    known.map_or_else(numbered, |(_, oid)| *oid)
}

/// The names and types in a list such as `oid oid, name name`. A column without a type is a text of MySQL.
pub(crate) fn columns(list: &'static str) -> impl Iterator<Item = (&'static str, Type)> {
    let column = |column: &'static str| match column.split_once(' ') {
        Some((name, ty)) => (name, Type::parse(ty).unwrap_or(Base::Text.ty())),
        None => (column, Class::Text.ty()),
    };
    list.split(", ").map(column)
}
