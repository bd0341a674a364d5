//! What the pages for rows know of a table: its columns, and what identifies a row.
//!
//! INVARIANT: a name in a statement comes from the schema and is quoted, and a value is an argument. Tested
//! by `tests/console`, with a table whose names are markup.

use crate::catalog::Catalog;
use crate::error::Error;
use maud::{Markup, html};
use orion_api::Value;
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::{Statement, StatementResult};
pub(crate) use orion_lexer::names::quoted;
use serde::Deserialize;

const TABLES: &str = concat!(
    "SELECT name, type AS kind, wr AS without_rowid FROM pragma_table_list WHERE schema = 'main' \
    AND type <> 'shadow' AND name NOT GLOB 'sqlite_*' ORDER BY ",
    orion_lexer::is_internal!("name"),
    ", name COLLATE NOCASE"
);

const COLUMNS: &str =
    "SELECT name, upper(type) AS kind, pk, hidden FROM pragma_table_xinfo(?1) WHERE hidden <> 1";

/// The foreign keys of one column. The names are spelled as their own tables spell them.
const LINKS: &str = "SELECT own.name AS \"column\", t.name AS parent, c.name AS parent_column \
    FROM pragma_foreign_key_list(?1) AS k JOIN pragma_table_xinfo(?1) AS own ON own.name = k.\"from\" COLLATE NOCASE \
    JOIN sqlite_schema AS t ON t.type = 'table' AND t.rootpage > 0 AND t.name = k.\"table\" COLLATE NOCASE \
    JOIN pragma_table_xinfo(k.\"table\") AS c ON iif(k.\"to\" IS NULL, c.pk = 1, c.name = k.\"to\" COLLATE NOCASE) \
    WHERE k.id NOT IN (SELECT id FROM pragma_foreign_key_list(?1) WHERE seq > 0)";

/// A column whose values name rows of another table.
#[derive(Deserialize)]
pub(crate) struct Link {
    pub column: String,
    pub parent: String,
    pub parent_column: String,
}

/// A table or a view in the list of a database.
#[derive(Deserialize)]
pub(crate) struct Listed {
    pub name: String,
    pub kind: String,
    without_rowid: u8,
}

#[derive(Deserialize)]
pub(crate) struct Column {
    pub name: String,
    /// The declared type, in upper case.
    pub kind: String,
    pk: u32,
    /// Not zero for a generated column.
    pub hidden: u8,
}

pub(crate) struct Table {
    pub name: String,
    pub columns: Vec<Column>,
    /// The expressions that identify a row. Without any, the rows cannot be edited.
    pub key: Vec<String>,
    client: Client,
}

pub(crate) async fn list(client: &Client) -> Result<Vec<Listed>, Error> {
    Catalog::of_database(client).rows(TABLES, &[]).await
}

/// The links to the tables of a database, for a `.browser`.
pub(crate) fn links<'a>(tables: impl Iterator<Item = (&'a str, &'a str)>, chosen: &str) -> Markup {
    html! {
        nav.card aria-label="Tables and views" {
            @for (name, kind) in tables {
                a href=(crate::widgets::query(&[("table", name)])) aria-current=[(name == chosen).then_some("true")] {
                    (name) @if kind == "view" { " " span.badge { "view" } }
                }
            }
        }
    }
}

impl Table {
    pub(crate) async fn open(client: &Client, all: &[Listed], name: &str) -> Result<Table, Error> {
        let listed = all.iter().find(|table| table.name == name);
        let listed = listed
            .ok_or_else(|| Error::NotFound(format!("The database has no table or view \"{name}\".")))?;
        let columns: Vec<Column> = Catalog::of_database(client).rows(COLUMNS, &[name]).await?;
        let is_free = |alias: &&str| {
            columns
                .iter()
                .all(|column| !column.name.eq_ignore_ascii_case(alias))
        };
        let key = match (listed.kind.as_str(), listed.without_rowid) {
            ("view", _) => Vec::new(),
            (_, 0) => Vec::from_iter(
                ["rowid", "_rowid_", "oid"]
                    .into_iter()
                    .find(is_free)
                    .map(str::to_owned),
            ),
            _ => columns
                .iter()
                .filter(|it| it.pk > 0)
                .map(|it| quoted(&it.name))
                .collect(),
        };
        Ok(Table {
            name: name.to_owned(),
            columns,
            key,
            client: client.clone(),
        })
    }

    pub(crate) async fn links(&self) -> Result<Vec<Link>, Error> {
        Catalog::of_database(&self.client)
            .rows(LINKS, &[&self.name])
            .await
    }

    /// Two results for each column: at most `length` characters or bytes of its value, and the size of all of
    /// it.
    pub(crate) fn values_and_sizes(&self, length: usize) -> String {
        let select = |column: &Column| {
            let name = quoted(&column.name);
            format!(
                "iif(octet_length({name}) > {length}, substr({name}, 1, {length}), {name}), octet_length({name})"
            )
        };
        Vec::from_iter(self.columns.iter().map(select)).join(", ")
    }

    /// The condition for the row whose key is the last arguments.
    pub(crate) fn is_row(&self) -> String {
        Vec::from_iter(self.key.iter().map(|part| format!("{part} = ?"))).join(" AND ")
    }

    pub(crate) async fn run(&self, sql: String, args: Vec<Value>) -> Result<StatementResult, Error> {
        Ok(self
            .client
            .execute(Statement::new(sql).with_args(args), &SqlOptions::default())
            .await?)
    }
}

/// Splits a row of [`Table::values_and_sizes`].
pub(crate) fn with_sizes(row: &[Value]) -> impl Iterator<Item = (&Value, usize)> {
    row.as_chunks::<2>().0.iter().map(|pair| match pair[1] {
        Value::Integer(bytes) => (&pair[0], bytes as usize),
        _ => (&pair[0], 0),
    })
}
