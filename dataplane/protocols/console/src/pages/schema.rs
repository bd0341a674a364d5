//! The schema browser: the tables and views of a database, and the details of one of them.

use crate::catalog::Catalog;
use crate::error::Error;
use crate::extract::{Database, Form};
use crate::layout::Page;
use crate::widgets::{Tone, badge, card, database_url, optional, query, table};
use maud::{Markup, html};
use orion_api::DatabaseName;
use serde::Deserialize;

const OBJECTS: &str = concat!(
    "SELECT type AS kind, name, tbl_name, sql FROM sqlite_schema \
    WHERE sql IS NOT NULL AND name NOT GLOB 'sqlite_*' ORDER BY ",
    orion_lexer::is_internal!("name"),
    ", name COLLATE NOCASE"
);

const COLUMNS: &str = r#"SELECT name, type AS kind, "notnull", dflt_value, pk, hidden,
    (SELECT group_concat("table" || coalesce('(' || "to" || ')', ''), ', ')
     FROM pragma_foreign_key_list(?1) WHERE "from" = c.name) AS parents
    FROM pragma_table_xinfo(?1) AS c WHERE hidden <> 1"#;

const INDEXES: &str = r#"SELECT name, "unique", partial,
    (SELECT group_concat(coalesce(name, '(expression)'), ', ') FROM pragma_index_info(i.name)) AS columns
    FROM pragma_index_list(?1) AS i ORDER BY name"#;

#[derive(Deserialize)]
pub(crate) struct Selection {
    pub table: Option<String>,
}

#[derive(Deserialize)]
struct Object {
    kind: String,
    name: String,
    tbl_name: String,
    sql: String,
}

#[derive(Deserialize)]
struct Column {
    name: String,
    kind: String,
    notnull: u8,
    dflt_value: Option<String>,
    pk: u32,
    hidden: u8,
    parents: Option<String>,
}

#[derive(Deserialize)]
struct Index {
    name: String,
    unique: u8,
    partial: u8,
    columns: Option<String>,
}

pub(crate) async fn show(database: Database, Form(selection): Form<Selection>) -> Result<Page, Error> {
    let catalog = Catalog::of_database(&database.client);
    let objects: Vec<Object> = catalog.rows(OBJECTS, &[]).await?;
    let (tables, attached): (Vec<_>, Vec<_>) = objects
        .into_iter()
        .partition(|it| matches!(it.kind.as_str(), "table" | "view"));
    let chosen = match &selection.table {
        None => tables.first(),
        Some(name) => {
            let missing = || Error::NotFound(format!("The database has no table or view \"{name}\"."));
            Some(
                tables
                    .iter()
                    .find(|table| table.name == *name)
                    .ok_or_else(missing)?,
            )
        }
    };
    let Some(chosen) = chosen else {
        let content =
            html! { p.card.empty { "This database has no tables yet. Create one in the SQL tab." } };
        return Ok(Page::of_database(&database.name, "Schema", content));
    };
    let details = details(&catalog, &database.name, chosen, &attached).await;
    let content = html! {
        .browser {
            (crate::table::links(tables.iter().map(|it| (it.name.as_str(), it.kind.as_str())), &chosen.name))
            .stack { (details) }
        }
    };
    Ok(Page::of_database(&database.name, "Schema", content))
}

/// The definition is shown even if SQLite cannot list the columns, as for a view of a dropped table.
async fn details(catalog: &Catalog, database: &DatabaseName, table: &Object, attached: &[Object]) -> Markup {
    let columns = catalog.rows(COLUMNS, &[&table.name]).await.map(column_table);
    let indexes = catalog.rows(INDEXES, &[&table.name]).await.map(index_table);
    let [columns, indexes] = [columns, indexes].map(|part| part.unwrap_or_else(|error| html! { (error) }));
    let attached = attached
        .iter()
        .filter(|it| it.tbl_name.eq_ignore_ascii_case(&table.name));
    html! {
        section.card {
            header {
                h2 { (table.name) }
                a.button href={ (database_url(database, "/sql")) (query(&[("table", &table.name)])) } {
                    "Query rows"
                }
            }
            (columns)
        }
        @if table.kind == "table" { (card("Indexes", indexes)) }
        (card("Definition", html! {
            pre { (table.sql) ";" @for object in attached { "\n\n" (object.sql) ";" } }
        }))
    }
}

fn column_table(columns: Vec<Column>) -> Markup {
    let rows = html! {
        @for column in columns {
            tr {
                td { code { (column.name) } }
                td { code { (column.kind) } }
                td {
                    @if column.pk > 0 { (badge(Tone::Info, "primary key")) " " }
                    @if column.notnull > 0 { span.badge { "not null" } " " }
                    @if column.hidden > 0 { span.badge { "generated" } }
                }
                td { code { (optional(column.dflt_value)) } }
                td { code { (optional(column.parents)) } }
            }
        }
    };
    table(
        &["Column", "Type", "Constraints", "Default", "References"],
        rows,
        "No columns.",
    )
}

fn index_table(indexes: Vec<Index>) -> Markup {
    let rows = html! {
        @for index in indexes {
            tr {
                td {
                    code { (index.name) }
                    @if index.unique > 0 { " " span.badge { "unique" } }
                    @if index.partial > 0 { " " span.badge { "partial" } }
                }
                td { code { (optional(index.columns)) } }
            }
        }
    };
    table(&["Index", "Columns"], rows, "This table has no indexes.")
}
