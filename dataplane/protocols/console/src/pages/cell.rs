//! Edits one value in place, in the grid of a table.
//!
//! INVARIANT: the update is refused unless the cell still has the value that the page showed.

use super::results::{TEXT_BYTES_MAX, cell};
use super::row::{parsed, shown, usual_kind};
use crate::error::Error;
use crate::extract::{Database, Form};
use crate::layout::Page;
use crate::table::{self, Column, Link, Table, quoted};
use crate::widgets::query;
use maud::{Markup, html};
use orion_api::Value;
use serde::Deserialize;

/// One value of a row.
pub(super) struct Cell<'a> {
    pub table: &'a Table,
    pub column: &'a Column,
    pub value: &'a Value,
    /// The size of the whole value, of which `value` may be the start.
    pub bytes: usize,
}

impl Cell<'_> {
    /// The text that its editor starts with, unless a browser could not send it back unchanged.
    fn text(&self) -> Option<String> {
        let (_, text) = shown(self.value);
        let is_exact = match self.value {
            Value::Text(exact) => *exact == text && !text.contains(char::REPLACEMENT_CHARACTER),
            Value::Blob(_) => false,
            _ => true,
        };
        (is_exact && self.bytes <= TEXT_BYTES_MAX && self.column.hidden == 0 && !self.table.key.is_empty())
            .then_some(text)
    }

    pub(super) fn render(&self, links: &[Link]) -> Markup {
        let text = self.text();
        let was = text.as_ref().and_then(|_| serde_json::to_string(self.value).ok());
        let link = links.iter().find(|link| link.column == self.column.name);
        let is_key = !matches!(self.value, Value::Null | Value::Blob(_)) && self.bytes <= TEXT_BYTES_MAX;
        html! {
            td data-column=[text.is_some().then_some(&self.column.name)] data-text=[&text] data-was=[was] {
                @match link.filter(|_| is_key) {
                    Some(Link { parent, parent_column, .. }) => {
                        @let filter = [("table", parent.as_str()), ("column", parent_column), ("is", "="), ("value", &shown(self.value).1)];
                        a href=(query(&filter)) title={ "Show the row in " (parent) } { (cell(self.value, self.bytes)) }
                    }
                    None => (cell(self.value, self.bytes)),
                }
            }
        }
    }
}

#[derive(Deserialize)]
pub(crate) struct Fields {
    table: String,
    /// The row's key, as JSON.
    key: String,
    column: String,
    /// The value that the page showed, as JSON.
    was: String,
    text: String,
}

/// Replies with the row's new key and the new cell.
pub(crate) async fn save(database: Database, Form(fields): Form<Fields>) -> Result<Page, Error> {
    let table = Table::open(
        &database.client,
        &table::list(&database.client).await?,
        &fields.table,
    )
    .await?;
    let column = table
        .columns
        .iter()
        .find(|column| column.name == fields.column)
        .filter(|_| !table.key.is_empty());
    let column = column.ok_or_else(|| Error::invalid("That column cannot be edited."))?;
    let key: Vec<Value> = serde_json::from_str(&fields.key).map_err(Error::invalid)?;
    let was: Value = serde_json::from_str(&fields.was).map_err(Error::invalid)?;
    // The value keeps its type.
    let kind = match (&was, shown(&was).0) {
        (Value::Null, _) => usual_kind(column),
        (_, "integer") if fields.text.contains('.') && usual_kind(column) != "integer" => "real",
        (_, kind) => kind,
    };
    let kind = if fields.text.is_empty() && kind != "text" {
        "null"
    } else {
        kind
    };
    let value = parsed(kind, &fields.text)
        .map_err(|why| Error::Invalid(format!("The value {why}. Nothing was saved.")))?;
    let (name, target) = (quoted(&table.name), quoted(&column.name));
    let sql = format!(
        "UPDATE {name} SET {target} = ? WHERE {target} IS ? COLLATE BINARY AND {} RETURNING {target}, {}",
        table.is_row(),
        table.key.join(", ")
    );
    let saved = table
        .run(sql, [value, was].into_iter().chain(key).collect())
        .await?
        .rows
        .pop();
    let changed = || {
        Error::invalid(
            "The value has changed since this page was loaded, so nothing was saved. Load it again.",
        )
    };
    let (value, key) = saved
        .as_deref()
        .and_then(<[_]>::split_first)
        .ok_or_else(changed)?;
    let bytes = if let Value::Text(text) = value {
        text.len()
    } else {
        0
    };
    let cell = Cell {
        table: &table,
        column,
        value,
        bytes,
    }
    .render(&table.links().await?);
    let key = serde_json::to_string(key).map_err(Error::internal)?;
    Ok(Page::new(
        "Saved",
        html! { table { tr #saved data-key=(key) { (cell) } } },
    ))
}
