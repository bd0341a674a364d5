//! The webhooks, schedules, procedures and sagas of a database, with their states and last errors.

use crate::error::Error;
use crate::extract::{Database, Form};
use crate::format;
use crate::layout::Page;
use crate::widgets::{card, database_url, optional, state, table};
use axum::response::Redirect;
use http::Method;
use maud::{Markup, html};
use orion_api::DatabaseName;
use orion_api::actions::{Action, ActionKind, Saga};
use serde::Deserialize;

pub(crate) async fn show(Database { name, client }: Database) -> Result<Page, Error> {
    let (webhooks, schedules, ttls, procedures, sagas) = futures::try_join!(
        client.list_actions(ActionKind::Webhooks),
        client.list_actions(ActionKind::Schedules),
        client.list_actions(ActionKind::Ttl),
        client.list_actions(ActionKind::Procedures),
        client.list_sagas()
    )?;
    let backlog = |action: &Action| action.number("backlog").map(format::count);
    let due = |action: &Action| action.number("due_ms").map(format::time);
    let content = html! {
        div #outcome .stack {}
        (card("Webhooks", running(&name, ActionKind::Webhooks, &webhooks, "#Backlog", backlog)))
        (card("Schedules", running(&name, ActionKind::Schedules, &schedules, "#Next run", due)))
        @if !ttls.is_empty() { (card("Expiring rows", running(&name, ActionKind::Ttl, &ttls, "#Next run", due))) }
        (card("Procedures", procedure_table(&procedures)))
        (card("Unfinished sagas", saga_table(&sagas)))
    };
    Ok(Page::of_database(&name, "Actions", content))
}

/// The definitions that have a state. `figure` fills the column `heading`.
fn running(
    database: &DatabaseName,
    kind: ActionKind,
    all: &[Action],
    heading: &str,
    figure: fn(&Action) -> Option<String>,
) -> Markup {
    let rows = html! {
        @for action in all {
            @let now = action.state.as_deref().unwrap_or_default();
            @let (label, verb) = if now == "active" { ("Pause", "pause") } else { ("Resume", "resume") };
            tr {
                td.wrap { (action.name) p.hint { (action.summary(kind)) } }
                td { (state(now)) }
                td.wrap { (optional(action.error.as_deref().or(action.details.get("warning").and_then(|it| it.as_str())))) }
                td.number { (optional(figure(action))) }
                td.number {
                    @if now != "done" {
                        form method="post" action=(database_url(database, "/actions")) data-errors="#outcome" {
                            input type="hidden" name="kind" value=(kind.as_str());
                            input type="hidden" name="name" value=(action.name);
                            button name="verb" value=(verb) aria-label={ (label) " " (action.name) } { (label) }
                        }
                    }
                }
            }
        }
    };
    table(
        &["Name", "State", "Last error", heading, "#Action"],
        rows,
        "There are none.",
    )
}

fn procedure_table(all: &[Action]) -> Markup {
    let rows = html! {
        @for action in all {
            @let statements = action.definition["statements"].as_array().into_iter().flatten();
            tr {
                td.wrap { (action.name) p.hint { (action.definition["description"].as_str().unwrap_or_default()) } }
                td.wrap {
                    details {
                        summary { (action.summary(ActionKind::Procedures)) }
                        pre { @for statement in statements { (statement.as_str().or(statement["sql"].as_str()).unwrap_or_default()) ";\n" } }
                    }
                }
            }
        }
    };
    table(&["Name", "Definition"], rows, "There are none.")
}

fn saga_table(all: &[Saga]) -> Markup {
    let rows = html! {
        @for saga in all {
            tr {
                td.wrap { (saga.id) }
                td { (state(&saga.state)) }
                td.wrap { (optional(saga.error.as_ref().or(saga.cause.as_ref()))) }
                td.number { (saga.applied_steps) }
                td.number { (format::time(saga.started_ms)) }
            }
        }
    };
    table(
        &["Id", "State", "Last error", "#Applied steps", "#Started"],
        rows,
        "There are none.",
    )
}

#[derive(Deserialize)]
pub(crate) struct Switch {
    kind: ActionKind,
    name: String,
    verb: String,
}

pub(crate) async fn switch(
    Database { name, client }: Database,
    Form(fields): Form<Switch>,
) -> Result<Redirect, Error> {
    let route = if fields.verb == "resume" {
        "/resume"
    } else {
        "/pause"
    };
    client
        .action(Method::POST, fields.kind, &fields.name, route, None)
        .await?;
    Ok(Redirect::to(&database_url(&name, "/actions")))
}
