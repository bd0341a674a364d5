//! The standbys of the server or the fleet, with those that need attention first.

use crate::error::Error;
use crate::extract::{Admin, Form};
use crate::format;
use crate::layout::Page;
use crate::widgets::{Paged, Pager, card, optional, state, table};
use maud::{Markup, html};
use orion_api::admin::{Standby, StandbyState, Status};

pub(crate) async fn show(Admin(user): Admin, Form(Paged { page }): Form<Paged>) -> Result<Page, Error> {
    let Status {
        mut standbys,
        standbys_total,
        missing_groups,
        ..
    } = user.client.status().await?;
    standbys.sort_by_key(|standby| standby.state == StandbyState::Fresh);
    let unfit = standbys.partition_point(|standby| standby.state != StandbyState::Fresh);
    let pager = Pager::new(page, standbys.len());
    let title = format!("{} fresh · {unfit} not fresh", standbys_total as usize - unfit);
    let content = html! { (super::groups::missing(&missing_groups)) (card(&title, list(&standbys[pager.range()]))) (pager.links(&[])) };
    Ok(Page::new("Standbys", content).live())
}

pub(super) fn list(standbys: &[Standby]) -> Markup {
    let rows = html! {
        @for standby in standbys {
            tr {
                td { (standby.database) }
                td { (standby.source_group) " → " (standby.target_group) }
                td.wrap[standby.error.is_some()] {
                    (state(standby.state.as_str()))
                    @if let Some(error) = &standby.error { p.hint { (error) } }
                }
                td { (if standby.read_service { "yes" } else { "no" }) }
                td.number { (optional(standby.lag_ms.map(|ms| format::milliseconds(ms as f64)))) }
                td.number { (optional(standby.checked_at_ms.map(format::time))) }
            }
        }
    };
    let headings = [
        "Database",
        "Groups",
        "State",
        "Serves reads",
        "#Lag",
        "#Last verified",
    ];
    table(&headings, rows, "There are no standbys.")
}
