//! The list of databases. The system view does the searching, sorting and paging. It knows only this server's
//! groups, so a fleet's list comes from the admin API, by name and by prefix.

use crate::catalog::{Catalog, NOT_DROPPED};
use crate::error::Error;
use crate::extract::Form;
use crate::layout::Page;
use crate::session::Scope;
use crate::user::User;
use crate::widgets::{Pager, Tone, card, database_link, database_url, notice, options, query, state, table};
use crate::{ROOT, format};
use maud::{Markup, html};
use orion_api::DatabaseName;
use orion_api::admin::ListDatabases;
use serde::Deserialize;

/// The sort orders: the value in the query, the label, and the SQL.
const ORDERS: [(&str, &str, &str); 3] = [
    ("name", "By name", "name"),
    ("size", "Largest first", "size_bytes DESC, name"),
    ("created", "Newest first", "created_at_ms DESC, name"),
];

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Filter {
    search: String,
    group: String,
    order: String,
    page: Option<usize>,
    /// Where a page of a fleet's list begins.
    after: Option<String>,
}

/// A row of `database_catalog`.
#[derive(Deserialize)]
pub(super) struct Entry {
    pub database_id: String,
    pub name: DatabaseName,
    pub state: String,
    pub group: String,
    pub size_bytes: u64,
    pub created_at_ms: u64,
    pub error: Option<String>,
    pub block: Option<String>,
}

/// The databases of one group that match the filter.
#[derive(Deserialize)]
struct Matches {
    group: String,
    databases: u64,
    bytes: u64,
}

pub(crate) async fn show(user: User, Form(filter): Form<Filter>) -> Result<Page, Error> {
    let content = match &user.scope {
        Scope::Databases(names) => {
            let rows = html! { @for name in names { tr { td { (database_link(name)) } (shortcuts(name)) } } };
            card(
                "Named in your token",
                table(&["Name", "#Open"], rows, "Your token names no database."),
            )
        }
        _ if user.sees_fleet() && filter.group.is_empty() => list_fleet(&user, &filter).await?,
        Scope::Admin | Scope::AllDatabases => {
            let place = if user.is_in_fleet() {
                " · this server's groups only"
            } else {
                ""
            };
            search(&Catalog::of_views(&user.views), &filter, place).await?
        }
    };
    let actions = html! {
        .toolbar {
            a.button.primary href={ (ROOT) "/new" } { "New database" }
            a.button href={ (ROOT) "/dropped" } { "Dropped databases" }
        }
    };
    Ok(Page::new(
        "Databases",
        html! { @if user.scope == Scope::Admin { (actions) } (content) },
    ))
}

async fn list_fleet(user: &User, filter: &Filter) -> Result<Markup, Error> {
    let prefix = filter.search.trim().to_lowercase();
    let request = ListDatabases {
        prefix: Some(prefix.clone()).filter(|prefix| !prefix.is_empty()),
        after: filter.after.clone(),
        limit: Some(Pager::ROWS as u32),
        partial: true,
        ..ListDatabases::default()
    };
    let list = user.client.list_databases(&request).await?;
    let entries = Vec::from_iter(list.databases.into_iter().map(|database| {
        Entry {
            database_id: database.id.to_string(),
            state: serde_json::to_value(database.state)
                .unwrap_or_default()
                .as_str()
                .unwrap_or_default()
                .to_owned(),
            group: database.group.into(),
            name: database.name,
            size_bytes: database.size_bytes,
            created_at_ms: database.created_at_ms,
            error: None,
            block: database.controls.block.map(|block| block.label().to_owned()),
        }
    }));
    Ok(html! {
        form.toolbar role="search" action={ (ROOT) "/databases" } {
            input type="search" name="search" value=(filter.search) placeholder="Start of the name" aria-label="Name";
            button { "Search" }
        }
        @for group in &list.missing_groups {
            (notice(Tone::Warn, format!("The list lacks the databases of the group {group}.")))
        }
        (card("Databases of the fleet", entry_table(&entries)))
        @if let Some(after) = &list.next {
            nav.pager aria-label="Pages" { a.button href=(query(&[("search", &prefix), ("after", after)])) { "Next" } }
        }
    })
}

async fn search(catalog: &Catalog, filter: &Filter, place: &str) -> Result<Markup, Error> {
    let view = catalog.view("database_catalog");
    let is_match = r#"(instr(name, lower(?1)) > 0 AND ?2 IN ('', "group"))"#;
    let args = [filter.search.trim(), &filter.group];
    let sql = format!(
        r#"SELECT "group", sum({is_match}) AS databases, sum({is_match} * size_bytes) AS bytes
           FROM {view} WHERE {NOT_DROPPED} GROUP BY 1"#
    );
    let groups: Vec<Matches> = catalog.rows(&sql, &args).await?;
    let total: u64 = groups.iter().map(|group| group.databases).sum();
    let bytes = groups.iter().map(|group| group.bytes).sum();

    let pager = Pager::new(filter.page, total as usize);
    let (.., order) = ORDERS
        .into_iter()
        .find(|order| order.0 == filter.order)
        .unwrap_or(ORDERS[0]);
    let sql = format!(
        "SELECT * FROM {view} WHERE {NOT_DROPPED} AND {is_match} ORDER BY {order} LIMIT {} OFFSET {}",
        Pager::ROWS,
        pager.range().start
    );
    let entries: Vec<Entry> = catalog.rows(&sql, &args).await?;
    let title = format!(
        "{} · {}{place}",
        format::counted(total, "database"),
        format::size(bytes)
    );
    Ok(html! {
        (filter_form(filter, groups.into_iter().map(|matches| matches.group).collect()))
        (card(&title, entry_table(&entries)))
        (pager.links(&[("search", &filter.search), ("group", &filter.group), ("order", &filter.order)]))
    })
}

fn filter_form(filter: &Filter, mut groups: Vec<String>) -> Markup {
    if !filter.group.is_empty() && !groups.contains(&filter.group) {
        groups.push(filter.group.clone());
    }
    html! {
        form.toolbar role="search" action={ (ROOT) "/databases" } {
            input type="search" name="search"
                value=(filter.search) placeholder="Search by name" aria-label="Name";
            select name="group" aria-label="Group" {
                option value="" { "All groups" }
                (options(&groups, &filter.group))
            }
            select name="order" aria-label="Order" {
                @for (value, label, _) in ORDERS {
                    option value=(value) selected[value == filter.order] { (label) }
                }
            }
            button { "Search" }
        }
    }
}

fn entry_table(entries: &[Entry]) -> Markup {
    let rows = html! {
        @for entry in entries {
            tr {
                td { (database_link(&entry.name)) }
                td { (state(&entry.state)) @if let Some(block) = &entry.block { " " (state(block)) } }
                td { (entry.group) }
                td.number { (format::size(entry.size_bytes)) }
                td.number { (format::time(entry.created_at_ms)) }
                (shortcuts(&entry.name))
            }
        }
    };
    table(
        &["Name", "State", "Group", "#Size", "#Created", "#Open"],
        rows,
        "No database matches.",
    )
}

fn shortcuts(name: &DatabaseName) -> Markup {
    html! {
        td.number {
            a href=(database_url(name, "/data")) { "Data" } " · "
            a href=(database_url(name, "/schema")) { "Schema" } " · "
            a href=(database_url(name, "/sql")) { "SQL" }
        }
    }
}
