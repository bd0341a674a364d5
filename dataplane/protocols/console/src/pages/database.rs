//! The summary of one database: its size and placement and, for an administrator, its moves and standbys.

use super::databases::Entry;
use super::{moves, standbys};
use crate::catalog::{Catalog, NOT_DROPPED};
use crate::error::Error;
use crate::extract::Database;
use crate::format;
use crate::layout::Page;
use crate::session::Scope;
use crate::user::User;
use crate::widgets::{Tone, card, figure, notice, state, table};
use maud::{Markup, html};
use orion_api::Kind;
use orion_api::admin::{BlockScope, OperationStatus, Topology};
use serde::Deserialize;

const RECENT_MOVES: usize = 10;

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
    if user.scope != Scope::Admin {
        return Ok(Page::of_database(
            name,
            "Summary",
            summary(&user, &database).await?,
        ));
    }
    // The moves are read first, so that the last refresh of a live page shows the new placement.
    let operations = client.list_operations(name).await?.operations;
    let recent = Vec::from_iter(operations.into_iter().rev().take(RECENT_MOVES));
    let standbys = client.list_standbys(name).await?.standbys;
    let block = client.get_database(name).await?.controls.block;
    // In a fleet, the summary is read through the database, and so meets its block.
    let summary = match summary(&user, &database).await {
        Err(error) if error.kind() == Kind::Forbidden => html! { (error) },
        summary => summary?,
    };
    let explanation = match user.sees_fleet() {
        true => Some(client.explain(name).await?),
        false => None,
    };
    let content = html! {
        @if let Some(block) = block {
            @let what = if block.scope == BlockScope::All { "All requests" } else { "Writes" };
            (notice(Tone::Warn, format!("{what} are blocked. {}", block.reason)))
        }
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

async fn summary(user: &User, Database { name, client }: &Database) -> Result<Markup, Error> {
    let catalog = match user.scope {
        Scope::Databases(_) => Catalog::of_views(client),
        // Only the database's own servers have it in their views.
        _ if user.sees_fleet() => Catalog::of_views(client),
        Scope::Admin | Scope::AllDatabases => Catalog::of_views(&user.views),
    };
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
