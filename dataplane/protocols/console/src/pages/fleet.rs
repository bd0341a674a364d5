//! The groups of the fleet with their load, and the rebalancer's plan.

use crate::error::Error;
use crate::extract::Admin;
use crate::format;
use crate::layout::Page;
use crate::widgets::{Tone, card, database_link, figure, notice, optional, table};
use maud::{Markup, html};
use orion_api::admin::{FleetGroup, PlannedMove};

pub(crate) async fn show(Admin(user): Admin) -> Result<Page, Error> {
    if !user.sees_fleet() {
        let text = "This server is in no fleet. Give servers the same object store and the same fleet.name to \
                    serve all their databases at one address.";
        return Ok(Page::new("Fleet", notice(Tone::Info, text)));
    }
    let fleet = user.client.fleet().await?;
    let sum = |of: fn(&FleetGroup) -> u64| fleet.groups.iter().map(of).sum::<u64>();
    let days = fleet
        .full_in_days
        .map(|days| format!("{} days", format::decimal(days)));
    let content = html! {
        dl.figures {
            (figure("Databases", format::count(sum(|it| it.databases))))
            (figure("Limit", format::count(sum(|it| it.databases_max))))
            (figure("Size", format::size(sum(|it| it.size_bytes))))
            (figure("Full in", days.as_deref().unwrap_or("no growth")))
        }
        (card(&format!("Groups of {}", fleet.name), groups(&fleet.groups)))
        @if let Some(why) = &fleet.waiting { (notice(Tone::Info, format!("The plan waits, because {why}."))) }
        (card("The rebalancer's plan", plan(&fleet.plan)))
    };
    Ok(Page::new("Fleet", content).live())
}

fn groups(all: &[FleetGroup]) -> Markup {
    let rows = html! {
        @for group in all {
            tr {
                td { (group.name) }
                td { (optional(group.region.as_ref())) }
                td.number { (format::count(group.databases)) " of " (format::count(group.databases_max)) }
                td.number { (format::size(group.size_bytes)) }
                td.number { (format::decimal(group.requests_per_second)) }
                td.number { (format::decimal(group.load)) " of " (format::decimal(group.cores)) }
                td.number { (format::time(group.reported_at_ms)) }
                td.wrap { (optional(group.refusal().or_else(|| group.unsettled.clone()))) }
            }
        }
    };
    let headings = [
        "Group",
        "Region",
        "#Databases",
        "#Size",
        "#Requests a second",
        "#Busy cores",
        "#Reported",
        "Note",
    ];
    table(&headings, rows, "No group has reported yet.")
}

fn plan(moves: &[PlannedMove]) -> Markup {
    let rows = html! {
        @for planned in moves {
            tr {
                td { (database_link(&planned.database)) }
                td { (planned.source_group) " → " (planned.target_group) }
                td.wrap { (planned.reason) }
            }
        }
    };
    table(
        &["Database", "Groups", "Reason"],
        rows,
        "No move would even out the groups.",
    )
}
