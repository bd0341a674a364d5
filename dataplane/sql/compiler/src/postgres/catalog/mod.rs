//! `pg_catalog` and `information_schema`, as far as drivers and tools read them.
//!
//! `rows` turns a [`Schema`](crate::Schema) into a few private relations. The SQL files define PostgreSQL's
//! relations over those, in PostgreSQL's dialect. Nothing is created in the database: the rows are an
//! argument of the statement, and each relation that it uses becomes one of its common table expressions.

mod rows;

pub(crate) use rows::{oid_of, rows};

use orion_sql_types::mysql::Class;
use orion_sql_types::{Base, Type};
use std::collections::BTreeMap;
use std::sync::LazyLock;

const CATALOG: &str = "pg_catalog";
const INFORMATION: &str = "information_schema";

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

pub(crate) static ENTRIES: LazyLock<BTreeMap<&str, Entry>> = LazyLock::new(|| {
    let files = [
        include_str!("pg_catalog.sql"),
        include_str!("empty.sql"),
        include_str!("information_schema.sql"),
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
    let private = rows::RELATIONS
        .iter()
        .enumerate()
        .map(|(index, (name, columns))| Entry {
            name,
            content: Content::Rows(index, columns),
        });
    views.chain(private).map(|entry| (entry.name, entry)).collect()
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

/// The names and types in a list such as `oid oid, name name`. A column without a type is a text of MySQL.
pub(crate) fn columns(list: &'static str) -> impl Iterator<Item = (&'static str, Type)> {
    let column = |column: &'static str| match column.split_once(' ') {
        Some((name, ty)) => (name, Type::parse(ty).unwrap_or(Base::Text.ty())),
        None => (column, Class::Text.ty()),
    };
    list.split(", ").map(column)
}
