//! The list of databases. An admin or a provisioner gets it from the admin API's search. Other tokens get
//! what they name, or what the system views show them.

use super::groups;
use crate::catalog::Catalog;
use crate::error::Error;
use crate::extract::Form;
use crate::layout::Page;
use crate::session::Scope;
use crate::user::User;
use crate::widgets::{
    Pager, Tone, badge, card, database_link, database_url, labels, list_url, notice, options, state, table,
};
use crate::{ROOT, format};
use axum::response::Redirect;
use maud::{Markup, html};
use orion_api::DatabaseName;
use orion_api::admin::{DatabaseOrder, DatabaseState, FoundDatabase, SearchDatabases};
use serde::Deserialize;

/// The value in the query, the label, the order of a search, and the SQL for the view `database_usage`.
const ORDERS: [(&str, &str, DatabaseOrder, Option<&str>); 6] = [
    ("name", "By name", DatabaseOrder::Name, Some("name")),
    (
        "size",
        "Largest first",
        DatabaseOrder::Size,
        Some("stored_bytes DESC"),
    ),
    ("created", "Newest first", DatabaseOrder::Created, None),
    (
        "requests",
        "Most requests",
        DatabaseOrder::Requests,
        Some("requests DESC"),
    ),
    (
        "read",
        "Most rows read",
        DatabaseOrder::RowsRead,
        Some("rows_read DESC"),
    ),
    (
        "written",
        "Most rows written",
        DatabaseOrder::RowsWritten,
        Some("rows_written DESC"),
    ),
];

const KINDS: [&str; 4] = ["Blocked", "Not blocked", "Branches", "No branches"];

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Filter {
    search: String,
    labels: String,
    kind: String,
    parent: String,
    schema: String,
    group: String,
    order: String,
    page: Option<usize>,
}

impl Filter {
    fn pairs(&self) -> Vec<(&str, &str)> {
        let Filter {
            search,
            labels,
            kind,
            parent,
            schema,
            group,
            order,
            page: _,
        } = self;
        let all = [
            ("search", search),
            ("labels", labels),
            ("kind", kind),
            ("parent", parent),
            ("schema", schema),
            ("group", group),
            ("order", order),
        ];
        all.into_iter()
            .filter(|(_, value)| !value.is_empty())
            .map(|(name, value)| (name, value.as_str()))
            .collect()
    }

    fn order(&self) -> (DatabaseOrder, Option<&'static str>) {
        let (.., order, sql) = ORDERS
            .into_iter()
            .find(|order| order.0 == self.order)
            .unwrap_or(ORDERS[0]);
        (order, sql)
    }
}

pub(crate) async fn show(user: User, Form(filter): Form<Filter>) -> Result<Page, Error> {
    let content = match &user.scope {
        Scope::Admin | Scope::Provisioner(_) => return search(&user, &filter).await,
        Scope::AllDatabases => from_views(&Catalog::of_views(&user.views), &filter).await?,
        Scope::Databases(names) => {
            let rows = html! { @for name in names { tr { td { (database_link(name)) } (shortcuts(name)) } } };
            card(
                "Named in your token",
                table(&["Name", "#Open"], rows, "Your token names no database."),
            )
        }
        Scope::Unlisted(prefix) => html! {
            form.card.fields action={ (ROOT) "/open" } {
                p.hint {
                    "Your token cannot list databases. "
                    @if !prefix.is_empty() { "It opens those whose names start with " code { (prefix) } "." }
                }
                label { "Name of a database" input name="search" value=(prefix) required autofocus autocapitalize="off"; }
                .toolbar { button.primary { "Open" } }
            }
        },
    };
    Ok(Page::new("Databases", content))
}

pub(crate) async fn open(Form(filter): Form<Filter>) -> Result<Redirect, Error> {
    Ok(Redirect::to(&database_url(
        &filter.search.trim().parse().map_err(Error::invalid)?,
        "",
    )))
}

async fn request(user: &User, filter: &Filter) -> Result<SearchDatabases, Error> {
    let given = |text: &str| Some(text.trim().to_owned()).filter(|text| !text.is_empty());
    let either = |yes: &str, no: &str| {
        [yes, no]
            .contains(&filter.kind.as_str())
            .then_some(filter.kind == yes)
    };
    let parent = match given(&filter.parent) {
        Some(name) => Some(
            user.client
                .get_database(&name.parse().map_err(Error::invalid)?)
                .await?
                .id,
        ),
        None => None,
    };
    let last_page = SearchDatabases::DEPTH_MAX as usize / Pager::ROWS;
    Ok(SearchDatabases {
        text: given(&filter.search.to_lowercase()),
        labels: given(&Vec::from_iter(filter.labels.split(',').map(str::trim)).join(",")),
        group: given(&filter.group)
            .map(|name| name.parse())
            .transpose()
            .map_err(Error::invalid)?,
        blocked: either(KINDS[0], KINDS[1]),
        branches: either(KINDS[2], KINDS[3]),
        parents: parent.map(|id| id.to_string()),
        schema: given(&filter.schema),
        order: filter.order().0,
        offset: ((filter.page.unwrap_or(1).clamp(1, last_page) - 1) * Pager::ROWS) as u32,
        limit: Some(Pager::ROWS as u32),
        ..SearchDatabases::default()
    })
}

async fn search(user: &User, filter: &Filter) -> Result<Page, Error> {
    let found = async {
        Ok::<_, Error>(
            user.client
                .search_databases(&request(user, filter).await?)
                .await?,
        )
    };
    let (found, refusal) = match found.await {
        Ok(found) => (found, None),
        // The form stays, so that the user can correct it.
        Err(error) if error.status().as_u16() == 400 || error.status().as_u16() == 404 => {
            (Default::default(), Some(error))
        }
        Err(error) => return Err(error),
    };
    let pager = Pager::new(
        filter.page,
        found.total.min(SearchDatabases::DEPTH_MAX.into()) as usize,
    );
    let title = format!(
        "{} · {}",
        format::counted(found.total, "database"),
        format::size(found.size_bytes)
    );
    let headings = [
        "Name",
        "State",
        "Labels",
        "Schema",
        "Group",
        "#Size",
        "#Requests",
        "#Rows read",
        "#Open",
    ];
    let rows = html! { @for found in &found.databases { (row(found)) } };
    let content = html! {
        .toolbar {
            a.button.primary href={ (ROOT) "/new" } { "New database" }
            a.button href={ (ROOT) "/dropped" } { "Dropped databases" }
        }
        (filter_form(filter, found.groups.iter().map(ToString::to_string).collect()))
        .stack {
            @if let Some(error) = &refusal { (error) }
            (groups::missing(&found.missing_groups))
            @if found.unread > 0 {
                (notice(Tone::Info, format!("The schemas of {} are still being read.", format::counted(found.unread, "database"))))
            }
        }
        (card(&title, table(&headings, rows, "No database matches.")))
        p.hint { "Requests and rows are those of this month." }
        (pager.links(&filter.pairs()))
    };
    let page = Page::new("Databases", content);
    let is_incomplete = found.unread > 0 || found.databases.iter().any(|found| found.schema.is_none());
    Ok(if is_incomplete { page.live() } else { page })
}

fn filter_form(filter: &Filter, mut groups: Vec<String>) -> Markup {
    if !filter.group.is_empty() && !groups.contains(&filter.group) {
        groups.push(filter.group.clone());
    }
    html! {
        form.toolbar role="search" action={ (ROOT) "/databases" } {
            input type="search" name="search" value=(filter.search) placeholder="Search by name" aria-label="Name";
            input name="labels" value=(filter.labels) placeholder="Labels: plan=pro" aria-label="Labels";
            input name="parent" value=(filter.parent) placeholder="Parent" aria-label="Parent";
            input name="schema" value=(filter.schema) placeholder="Schema version" aria-label="Schema version";
            select name="kind" aria-label="Kind" {
                option value="" { "All kinds" }
                (options(&KINDS.map(str::to_owned), &filter.kind))
            }
            select name="group" aria-label="Group" { option value="" { "All groups" } (options(&groups, &filter.group)) }
            (orders(filter, |_| true))
            button { "Search" }
        }
    }
}

fn orders(filter: &Filter, is_offered: fn(Option<&str>) -> bool) -> Markup {
    html! {
        select name="order" aria-label="Order" {
            @for (value, label, ..) in ORDERS.into_iter().filter(|order| is_offered(order.3)) {
                option value=(value) selected[value == filter.order] { (label) }
            }
        }
    }
}

fn row(
    FoundDatabase {
        database,
        schema,
        requests,
        rows_read,
        ..
    }: &FoundDatabase,
) -> Markup {
    let controls = &database.controls;
    html! {
        tr {
            td {
                (database_link(&database.name))
                @if let Some(parent) = &database.parent {
                    p.hint {
                        "from "
                        @match &parent.name {
                            Some(name) => a href=(list_url(&[("parent", name.as_str())])) { (name) },
                            None => "another database",
                        }
                    }
                }
            }
            td {
                @match &controls.block {
                    Some(block) if database.state == DatabaseState::Active => span title=(block.reason) { (state(block.label())) },
                    _ => (state(database.state.as_str())),
                }
                @if controls.delete_protection { " " (badge(Tone::Info, "protected")) }
                @if let Some(at_ms) = database.expires_at_ms {
                    " " span title=(format::time(at_ms)) { (badge(Tone::Warn, "expires")) }
                }
            }
            td.labels { (labels(&controls.labels)) }
            td {
                @match schema {
                    Some(schema) => {
                        @let name = schema.version.as_ref().unwrap_or(&schema.fingerprint);
                        a.short href=(list_url(&[("schema", name)])) title=(name) { (name) }
                    }
                    None => "…",
                }
            }
            td { (database.group) }
            td.number { (format::size(database.size_bytes)) }
            td.number { (format::count(*requests)) }
            td.number { (format::count(*rows_read)) }
            (shortcuts(&database.name))
        }
    }
}

/// The view covers the whole fleet.
async fn from_views(catalog: &Catalog, filter: &Filter) -> Result<Markup, Error> {
    #[derive(Deserialize)]
    struct Row {
        name: DatabaseName,
        stored_bytes: u64,
        requests: u64,
        total: u64,
    }
    let sql = format!(
        "SELECT database_name AS name, stored_bytes, requests, count(*) OVER () AS total FROM {} \
         WHERE instr(database_name, lower(?1)) > 0 ORDER BY {}, name LIMIT {} OFFSET {}",
        catalog.view("database_usage"),
        filter.order().1.unwrap_or("name"),
        Pager::ROWS,
        (filter.page.unwrap_or(1).clamp(1, u32::MAX as usize) - 1) * Pager::ROWS
    );
    let found: Vec<Row> = catalog.rows(&sql, &[filter.search.trim()]).await?;
    let total = found.first().map_or(0, |row| row.total);
    let rows = html! {
        @for row in &found {
            tr {
                td { (database_link(&row.name)) }
                td.number { (format::size(row.stored_bytes)) }
                td.number { (format::count(row.requests)) }
                (shortcuts(&row.name))
            }
        }
    };
    let headings = ["Name", "#Size", "#Requests this month", "#Open"];
    Ok(html! {
        form.toolbar role="search" action={ (ROOT) "/databases" } {
            input type="search" name="search" value=(filter.search) placeholder="Search by name" aria-label="Name";
            (orders(filter, |sql| sql.is_some()))
            button { "Search" }
        }
        (card(&format::counted(total, "database"), table(&headings, rows, "No database matches.")))
        (Pager::new(filter.page, total as usize).links(&filter.pairs()))
    })
}

fn shortcuts(name: &DatabaseName) -> Markup {
    html! { td.number { a href=(database_url(name, "/data")) { "Data" } " · " a href=(database_url(name, "/sql")) { "SQL" } } }
}
