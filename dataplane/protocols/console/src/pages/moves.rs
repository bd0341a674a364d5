//! The moves of all databases, with the running ones first.

use super::groups::missing;
use crate::error::Error;
use crate::extract::{Admin, Form};
use crate::format;
use crate::layout::Page;
use crate::widgets::{Paged, Pager, card, database_link, optional, state, table};
use maud::{Markup, html};
use orion_api::admin::{Operation, OperationStatus, Status};
use std::cmp::Reverse;

pub(crate) async fn show(Admin(user): Admin, Form(Paged { page }): Form<Paged>) -> Result<Page, Error> {
    let Status {
        mut moves,
        missing_groups,
        ..
    } = user.client.status().await?;
    moves.sort_by_key(|it| (it.status != OperationStatus::Running, Reverse(it.created_at_ms)));
    let running = moves.partition_point(|it| it.status == OperationStatus::Running);
    let pager = Pager::new(page, moves.len());
    let title = format!("{running} running · {} ended", moves.len() - running);
    let content =
        html! { (missing(&missing_groups)) (card(&title, list(&moves[pager.range()]))) (pager.links(&[])) };
    Ok(Page::new("Moves", content).live())
}

pub(super) fn list(moves: &[Operation]) -> Markup {
    let headings = [
        "Database",
        "Groups",
        "Status",
        "Phases",
        "#Writes paused",
        "#Started",
    ];
    let rows = html! { @for operation in moves { (row(operation)) } };
    table(
        &headings,
        rows,
        "No moves are recorded. Start one in a database's Move tab.",
    )
}

fn row(operation: &Operation) -> Markup {
    let phases = operation
        .history
        .iter()
        .map(|change| change.phase.as_str().replace('_', " "));
    html! {
        tr {
            td { (database_link(&operation.database)) }
            td {
                (operation.source_group) " → " (operation.target_group)
                @if operation.promotion.is_some() { " (promotion)" }
            }
            td { (state(operation.status.as_str())) }
            td.wrap {
                (Vec::from_iter(phases).join(" › "))
                @if let Some(copy) = &operation.progress {
                    progress value=(copy.copied_bytes) max=(copy.total_bytes) aria-label="Copied" {}
                    p.hint { (format::size(copy.copied_bytes)) " of " (format::size(copy.total_bytes)) }
                }
                @if let Some(reason) = &operation.reason { p.hint { (reason) } }
                // `orion db cancel` needs the id.
                @if operation.status == OperationStatus::Running { p.hint { code { (operation.id) } } }
            }
            td.number { (optional(operation.pause_ms.map(|ms| format::milliseconds(ms as f64)))) }
            td.number { (format::time(operation.created_at_ms)) }
        }
    }
}
