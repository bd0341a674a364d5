//! The summary of one database: its size and placement and, for an administrator, its moves and standbys.

use super::{moves, standbys};
use crate::catalog::{Catalog, NOT_DROPPED};
use crate::error::Error;
use crate::extract::Database;
use crate::format;
use crate::layout::Page;
use crate::session::Scope;
use crate::user::User;
use crate::widgets::{Tone, card, database_url, figure, labels, notice, state, table};
use maud::{Markup, html};
use orion_api::Kind;
use orion_api::admin::{self, BlockScope, OperationStatus, Topology};
use serde::Deserialize;

const RECENT_MOVES: usize = 10;

/// A row of `database_catalog`.
#[derive(Deserialize)]
struct Entry {
    database_id: String,
    state: String,
    group: String,
    size_bytes: u64,
    created_at_ms: u64,
    error: Option<String>,
}

/// A row of `database_placement`.
#[derive(Deserialize)]
struct Replica {
    member_node_id: String,
    member_role: String,
    #[serde(flatten)]
    topology: Topology,
}

pub(crate) async fn show(user: User, database: Database) -> Result<Page, Error> {
    let Database { name, client } = &database;
    // The moves are read first, so that the last refresh of a live page shows the new placement.
    let operations = match user.scope {
        Scope::Admin => client.list_operations(name).await?.operations,
        _ => Vec::new(),
    };
    // The summary is read through the database, and so meets its block and the limits of the token.
    let summary = match summary(&user, &database).await {
        Err(error) if error.kind() == Kind::Forbidden => {
            notice(Tone::Info, format!("The summary is not available: {error}"))
        }
        summary => summary?,
    };
    let summary = match user.scope.manages() {
        true => with_controls(&client.get_database(name).await?, summary),
        false => summary,
    };
    if user.scope != Scope::Admin {
        return Ok(Page::of_database(name, "Summary", summary));
    }
    let recent = Vec::from_iter(operations.into_iter().rev().take(RECENT_MOVES));
    let standbys = client.list_standbys(name).await?.standbys;
    let explanation = match user.sees_fleet() {
        true => Some(client.explain(name).await?),
        false => None,
    };
    let content = html! {
        (summary)
        @if let Some(explanation) = explanation {
            p.hint { (explanation.reason) @if explanation.pinned { " It is pinned to its group." } }
        }
        (card("Recent moves", moves::list(&recent)))
        (card("Standbys", standbys::list(&standbys)))
    };
    let page = Page::of_database(name, "Summary", content);
    let is_moving = recent.iter().any(|it| it.status == OperationStatus::Running);
    Ok(if is_moving { page.live() } else { page })
}

fn with_controls(database: &admin::Database, summary: Markup) -> Markup {
    let controls = &database.controls;
    html! {
        @if let Some(block) = &controls.block {
            @let what = if block.scope == BlockScope::All { "All requests" } else { "Writes" };
            (notice(Tone::Warn, format!("{what} are blocked. {}", block.reason)))
        }
        @if let Some(at_ms) = database.expires_at_ms {
            (notice(Tone::Info, format!("The database will be dropped at {}.", format::time(at_ms))))
        }
        @if !controls.labels.is_empty() || database.parent.is_some() {
            p {
                (labels(&controls.labels))
                @if let Some(parent) = &database.parent {
                    a href=(database_url(&database.name, "/branch")) {
                        @if parent.is_template { "Created from " } @else { "A branch of " }
                        (parent.name.as_ref().map_or("another database", |name| name.as_str()))
                    }
                }
            }
        }
        (summary)
    }
}

async fn summary(user: &User, Database { name, client }: &Database) -> Result<Markup, Error> {
    // In a fleet, only the database's own servers have it in their views.
    let has_all_views = matches!(user.scope, Scope::Admin | Scope::AllDatabases) && !user.is_in_fleet();
    let catalog = Catalog::of_views(if has_all_views { &user.views } else { client });
    let [entries, placement] = ["database_catalog", "database_placement"].map(|name| catalog.view(name));
    let sql =
        format!("SELECT * FROM {entries} WHERE name = ? AND {NOT_DROPPED} ORDER BY created_at_ms, epoch");
    let entry = catalog.rows::<Entry>(&sql, &[name.as_str()]).await?.pop();
    let entry = entry.ok_or_else(|| Error::NotFound(format!("The database \"{name}\" was dropped.")))?;
    let sql = format!("SELECT * FROM {placement} WHERE database_id = ?");
    let replicas: Vec<Replica> = catalog.rows(&sql, &[&entry.database_id]).await?;
    let rows = html! {
        @for replica in &replicas {
            tr {
                td { code { (replica.member_node_id) } }
                td { (replica.member_role.replace('_', " ")) }
                td { (format::location(&replica.topology)) }
            }
        }
    };
    Ok(html! {
        @if let Some(error) = &entry.error { (notice(Tone::Bad, error)) }
        dl.figures {
            (figure("State", state(&entry.state)))
            (figure("Size", format::size(entry.size_bytes)))
            (figure("Group", &entry.group))
            (figure("Replicas", replicas.len()))
        }
        p.hint { "Created " (format::time(entry.created_at_ms)) " · id " code { (entry.database_id) } }
        (card("Placement", table(&["Node", "Role", "Location"], rows, "The database is on other servers.")))
    })
}
