//! The standbys that this node's groups hold, with those that need attention first.

use crate::error::Error;
use crate::extract::{Admin, Form};
use crate::format;
use crate::layout::Page;
use crate::widgets::{Paged, Pager, card, optional, state, table};
use maud::{Markup, html};
use orion_api::admin::{Standby, StandbyState};

pub(crate) async fn show(Admin(user): Admin, Form(Paged { page }): Form<Paged>) -> Result<Page, Error> {
    let mut standbys = user.client.all_standbys().await?.standbys;
    standbys.sort_by_key(|standby| standby.state == StandbyState::Fresh);
    let unfit = standbys.partition_point(|standby| standby.state != StandbyState::Fresh);
    let pager = Pager::new(page, standbys.len());
    let title = format!("{} fresh · {unfit} not fresh", standbys.len() - unfit);
    let content = html! { (card(&title, list(&standbys[pager.range()]))) (pager.links(&[])) };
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
    table(&headings, rows, "No standbys are held on these servers.")
}
