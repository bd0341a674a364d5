//! The rows of a table, filtered, sorted and in pages.

use super::cell::Cell;
use super::results::TEXT_BYTES_MAX;
use crate::error::Error;
use crate::extract::{Database, Form};
use crate::layout::Page;
use crate::table::{self, Table, quoted, with_sizes};
use crate::widgets::{Pager, database_url, options, query};
use maud::{Markup, html};
use orion_api::{DatabaseName, Value};
use serde::Deserialize;

/// The label of each comparison, and its SQL with `@` for the column and `?1` for the value.
const COMPARISONS: [(&str, &str); 9] = [
    ("contains", "instr(lower(@), lower(?1)) > 0"),
    ("=", "@ IN (?1, ?2)"),
    ("≠", "(@ NOT IN (?1, ?2) OR @ IS NULL)"),
    ("<", "@ < iif(typeof(@) = 'text', ?1, ?2)"),
    ("≤", "@ <= iif(typeof(@) = 'text', ?1, ?2)"),
    (">", "@ > iif(typeof(@) = 'text', ?1, ?2)"),
    ("≥", "@ >= iif(typeof(@) = 'text', ?1, ?2)"),
    ("is NULL", "@ IS NULL"),
    ("is not NULL", "@ IS NOT NULL"),
];

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct View {
    table: Option<String>,
    column: String,
    is: String,
    value: String,
    sort: String,
    /// Not empty for a descending order.
    down: String,
    page: usize,
}

impl View {
    fn url(&self, table: &Table) -> String {
        let page = if self.page > 0 {
            self.page.to_string()
        } else {
            String::new()
        };
        let mut fields = vec![
            ("table", table.name.as_str()),
            ("column", &self.column),
            ("is", &self.is),
            ("value", &self.value),
            ("sort", &self.sort),
            ("down", &self.down),
            ("page", &page),
        ];
        fields.retain(|(name, value)| *name == "table" || !value.is_empty());
        query(&fields)
    }

    /// The WHERE clause and its arguments: the value as text, and as a number if it is one.
    fn filter(&self, table: &Table) -> Result<(String, Vec<Value>), Error> {
        let comparison = COMPARISONS.iter().find(|(label, _)| *label == self.is);
        let Some((_, sql)) = comparison.filter(|_| !self.column.is_empty()) else {
            return Ok(Default::default());
        };
        let (text, trimmed) = (Value::Text(self.value.clone()), self.value.trim());
        let real = trimmed
            .parse()
            .ok()
            .filter(|it: &f64| it.is_finite())
            .map(Value::Real);
        let number = trimmed
            .parse()
            .ok()
            .map(Value::Integer)
            .or(real)
            .unwrap_or_else(|| text.clone());
        let args = [("?1", text), ("?2", number)]
            .into_iter()
            .filter(|(name, _)| sql.contains(name));
        let sql = sql.replace('@', &column(table, &self.column)?);
        Ok((format!("WHERE {sql}"), args.map(|(_, value)| value).collect()))
    }
}

fn column(table: &Table, name: &str) -> Result<String, Error> {
    match table.columns.iter().any(|column| column.name == name) {
        true => Ok(quoted(name)),
        false => Err(Error::NotFound(format!("The table has no column \"{name}\"."))),
    }
}

pub(crate) async fn show(database: Database, Form(view): Form<View>) -> Result<Page, Error> {
    let all = table::list(&database.client).await?;
    let Some(name) = view.table.as_ref().or(all.first().map(|table| &table.name)) else {
        let content =
            html! { p.card.empty { "This database has no tables yet. Create one in the SQL tab." } };
        return Ok(Page::of_database(&database.name, "Data", content));
    };
    let rows = async {
        rows(
            &database.name,
            &Table::open(&database.client, &all, name).await?,
            &view,
        )
        .await
    };
    let rows = rows.await.unwrap_or_else(|error| html! { (error) });
    let content = html! {
        .browser {
            (table::links(all.iter().map(|it| (it.name.as_str(), it.kind.as_str())), name))
            .stack { (rows) }
        }
    };
    Ok(Page::of_database(&database.name, "Data", content))
}

async fn rows(database: &DatabaseName, table: &Table, view: &View) -> Result<Markup, Error> {
    let (filter, args) = view.filter(table)?;
    let sort = (!view.sort.is_empty())
        .then(|| column(table, &view.sort))
        .transpose()?;
    let direction = if view.down.is_empty() { "" } else { " DESC" };
    // The key keeps equal rows in one order from page to page.
    let order = Vec::from_iter(sort.iter().chain(&table.key).map(|it| format!("{it}{direction}")));
    let order = if order.is_empty() {
        String::new()
    } else {
        format!("ORDER BY {}", order.join(", "))
    };
    let key = String::from_iter(table.key.iter().map(|part| format!("{part}, ")));
    let (values, name) = (table.values_and_sizes(TEXT_BYTES_MAX), quoted(&table.name));
    let skipped = view.page.min(u32::MAX as usize) * Pager::ROWS;
    // One more row shows whether there is a next page. A count would read the whole table.
    let sql = format!(
        "SELECT {key}{values} FROM {name} {filter} {order} LIMIT {} OFFSET {skipped}",
        Pager::ROWS + 1
    );
    let mut rows = table.run(sql, args).await?.rows;
    let links = table.links().await?;
    let has_more = rows.len() > Pager::ROWS;
    rows.truncate(Pager::ROWS);
    let edit = |key: Option<&[Value]>| {
        let (key, back) = (
            key.and_then(|key| serde_json::to_string(key).ok()),
            view.url(table),
        );
        let fields = [
            ("table", table.name.as_str()),
            ("key", &key.unwrap_or_default()),
            ("back", &back),
        ];
        database_url(database, "/row") + &query(&fields)
    };
    let page = |page| View { page, ..view.clone() }.url(table);
    Ok(html! {
        (filter_form(database, table, view))
        section.card {
            header {
                h2 { (table.name) }
                @if !table.key.is_empty() { p.hint { "Double-click a value to change it." } a.button href=(edit(None)) { "New row" } }
            }
            .scroll.grid tabindex="0" role="region" aria-label="Rows" {
                table data-table=(table.name) data-url=(database_url(database, "/cell")) {
                    thead { tr {
                        @if !table.key.is_empty() { td {} }
                        @for column in &table.columns { (heading(table, view, &column.name)) }
                    } }
                    tbody {
                        @for (key, values) in rows.iter().map(|row| row.split_at(table.key.len())) {
                            tr data-key=[serde_json::to_string(key).ok()] {
                                @if !key.is_empty() { td.action { a href=(edit(Some(key))) { "Edit" } } }
                                @for (column, (value, bytes)) in table.columns.iter().zip(with_sizes(values)) {
                                    (Cell { table, column, value, bytes }.render(&links))
                                }
                            }
                        }
                    }
                }
            }
            @if rows.is_empty() { p.empty { "No rows." } }
        }
        @if has_more || view.page > 0 {
            nav.pager aria-label="Pages" {
                span { "Rows " (skipped + 1) "–" (skipped + rows.len()) }
                @if view.page > 0 { a.button href=(page(view.page - 1)) { "Previous" } }
                @if has_more { a.button href=(page(view.page + 1)) { "Next" } }
            }
        }
    })
}

/// A click sorts by the column, and another reverses the order.
fn heading(table: &Table, view: &View, name: &str) -> Markup {
    let order = (view.sort == name).then_some(if view.down.is_empty() {
        "ascending"
    } else {
        "descending"
    });
    let down = if order == Some("ascending") { "1" } else { "" };
    let sorted = View {
        sort: name.to_owned(),
        down: down.to_owned(),
        page: 0,
        ..view.clone()
    };
    html! { th scope="col" aria-sort=[order] { a href=(sorted.url(table)) { (name) } } }
}

fn filter_form(database: &DatabaseName, table: &Table, view: &View) -> Markup {
    let columns = Vec::from_iter(table.columns.iter().map(|column| column.name.clone()));
    html! {
        form.toolbar role="search" action=(database_url(database, "/data")) {
            @for (name, value) in [("table", &table.name), ("sort", &view.sort), ("down", &view.down)] {
                input type="hidden" name=(name) value=(value);
            }
            select name="column" aria-label="Column" { (options(&columns, &view.column)) }
            select name="is" aria-label="Comparison" { (options(&COMPARISONS.map(|it| it.0.to_owned()), &view.is)) }
            input type="search" name="value" value=(view.value) aria-label="Value" placeholder="Value";
            button { "Filter" }
            @if !view.column.is_empty() { a.button href=(query(&[("table", &table.name)])) { "Clear" } }
        }
    }
}
