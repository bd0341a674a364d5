//! The rollouts and rehearsals, with their progress and their findings.

use crate::error::Error;
use crate::extract::{Admin, Form};
use crate::layout::Page;
use crate::widgets::{Tone, badge, card, database_link, figure, notice, some_of, state, table};
use crate::{ROOT, format};
use axum::extract::Path;
use axum::response::Redirect;
use maud::{Markup, html};
use orion_api::RolloutName;
use orion_api::admin::{
    ChangeRollout, FindingGroup, FindingKind, Rollout, RolloutAction, RolloutCounts, RolloutState,
};
use serde::Deserialize;

fn url(name: &RolloutName) -> String {
    format!("{ROOT}/rollouts/{name}")
}

fn kind(rollout: &Rollout) -> &'static str {
    if rollout.plan.rehearse {
        "Rehearsal"
    } else {
        "Rollout"
    }
}

fn progress(counts: &RolloutCounts) -> Markup {
    html! {
        progress value=(counts.done()) max=(counts.selected().max(1)) aria-label="Progress" {}
        p.hint { (format::count(counts.done())) " of " (format::count(counts.selected())) }
    }
}

pub(crate) async fn show_list(Admin(user): Admin) -> Result<Page, Error> {
    let all = user.client.list_rollouts().await?.rollouts;
    let rows = html! {
        @for rollout in &all {
            tr {
                td { a href=(url(&rollout.name)) { (rollout.name) } }
                td { (kind(rollout)) }
                td {
                    (state(rollout.state.as_str()))
                    @if rollout.total.failed > 0 { " " (badge(Tone::Bad, &format!("{} failed", format::count(rollout.total.failed)))) }
                    @if rollout.findings.iter().any(|group| group.finding.kind.is_loss()) { " " (badge(Tone::Warn, "loses data")) }
                }
                td { span.short title=(rollout.last_file) { (rollout.last_file) } }
                td { (progress(&rollout.total)) }
                td.number { (format::time(rollout.created_at_ms)) }
            }
        }
    };
    let headings = ["Name", "Kind", "State", "Last file", "Databases", "#Started"];
    let empty = "There are none. Start one with `orion db migrate --rehearse` or `--rollout`.";
    let page = Page::new(
        "Rollouts",
        card("Rollouts and rehearsals", table(&headings, rows, empty)),
    );
    Ok(if all.iter().any(|rollout| rollout.ended_at_ms.is_none()) {
        page.live()
    } else {
        page
    })
}

pub(crate) async fn show(Admin(user): Admin, Path(name): Path<String>) -> Result<Page, Error> {
    let rollout = user
        .client
        .get_rollout(&name.parse().map_err(Error::invalid)?)
        .await?;
    let (plan, total) = (&rollout.plan, rollout.total);
    let migrated = if plan.rehearse {
        "Would be migrated"
    } else {
        "Migrated"
    };
    let tone = if rollout.state == RolloutState::Stopped {
        Tone::Warn
    } else {
        Tone::Info
    };
    let content = html! {
        dl.figures {
            (figure("State", state(rollout.state.as_str())))
            (figure(migrated, format::count(total.migrated)))
            (figure("Failed", format::count(total.failed)))
            (figure("Pending", format::count(total.pending)))
        }
        p.hint {
            (kind(&rollout)) " up to " (rollout.last_file) ", started at " (format::time(rollout.created_at_ms)) "."
            @if let Some(rate) = plan.rate { " At most " (rate) " a second." }
            @if let Some(lock) = &rollout.longest_lock {
                " The longest time under a write lock was " (format::milliseconds(lock.time_us as f64 / 1e3))
                ", in " (database_link(&lock.database)) "."
            }
        }
        .stack { @if let Some(message) = &rollout.message { (notice(tone, message)) } }
        (controls(&rollout))
        (card("Waves", waves(&rollout)))
        (card("Findings", findings(&rollout.findings)))
        p.hint { code { "orion rollout report " (rollout.name) } " lists each database." }
    };
    let page = Page::new(rollout.name.as_str(), content);
    Ok(if rollout.ended_at_ms.is_none() {
        page.live()
    } else {
        page
    })
}

fn controls(rollout: &Rollout) -> Markup {
    let is_open = !matches!(rollout.state, RolloutState::Completed | RolloutState::Cancelled);
    let may_retry =
        rollout.state == RolloutState::Completed && rollout.total.failed > 0 && !rollout.plan.rehearse;
    html! {
        form.toolbar method="post" action=(url(&rollout.name)) {
            @if rollout.state == RolloutState::Running {
                button name="change" value="pause" { "Pause" }
            } @else if is_open || may_retry {
                button.primary name="change" value="resume" { @if is_open { "Resume" } @else { "Retry the failed databases" } }
                @if !rollout.plan.rehearse {
                    label.check {
                        "Failures allowed"
                        input.narrow type="number" name="max_failures" min="0" value=(rollout.plan.max_failures) required;
                    }
                }
            }
            @if is_open { button.danger name="change" value="cancel" data-confirm="End it for good?" { "Cancel" } }
        }
    }
}

fn waves(rollout: &Rollout) -> Markup {
    let rows = html! {
        @for (index, counts) in rollout.waves.iter().enumerate() {
            tr {
                td.wrap { (index + 1) ". " (rollout.plan.wave_title(index)) }
                td { (progress(counts)) }
                @for number in [counts.migrated, counts.up_to_date, counts.failed, counts.skipped] {
                    td.number { (format::count(number)) }
                }
            }
        }
    };
    table(
        &[
            "Wave",
            "Databases",
            "#Migrated",
            "#Up to date",
            "#Failed",
            "#Not in the sample",
        ],
        rows,
        "",
    )
}

fn findings(groups: &[FindingGroup]) -> Markup {
    let rows = html! {
        @for FindingGroup { finding, databases, examples } in groups {
            tr {
                td {
                    @match finding.kind {
                        FindingKind::Failure => (badge(Tone::Bad, "failure")),
                        FindingKind::ForeignKey => (badge(Tone::Bad, "violation")),
                        _ => (badge(Tone::Warn, "loss")),
                    }
                }
                td.wrap { (finding.cause) }
                td.number { @if finding.rows > 0 { (format::count(finding.rows)) } }
                td.wrap { (some_of(examples, *databases)) }
            }
        }
    };
    table(
        &["Kind", "Cause", "#Rows", "Databases"],
        rows,
        "There are no failures and no losses.",
    )
}

#[derive(Deserialize)]
pub(crate) struct Fields {
    change: RolloutAction,
    max_failures: Option<u64>,
}

pub(crate) async fn change(
    Admin(user): Admin,
    Path(name): Path<String>,
    Form(fields): Form<Fields>,
) -> Result<Redirect, Error> {
    let name = name.parse().map_err(Error::invalid)?;
    let change = ChangeRollout {
        action: Some(fields.change),
        max_failures: fields.max_failures,
        ..ChangeRollout::default()
    };
    user.client.change_rollout(&name, &change).await?;
    Ok(Redirect::to(&url(&name)))
}
