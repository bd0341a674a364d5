//! The form that checks and starts a move.

use super::groups;
use crate::error::Error;
use crate::extract::{Admin, Database, Form};
use crate::format;
use crate::layout::Page;
use crate::widgets::{Tone, database_url, notice, options};
use axum::response::{IntoResponse, Redirect, Response};
use maud::{Markup, html};
use orion_api::Kind;
use orion_api::admin::{CopyOptions, MovePlan, OperationId, Refusal, StartMove};
use orion_api::client::{Client, Started, Trust};
use serde::Deserialize;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Fields {
    step: Step,
    group: String,
    target_url: String,
    target_token: String,
    source_url: String,
    certificates: String,
}

#[derive(Default, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Step {
    #[default]
    Check,
    Start,
}

pub(crate) async fn show(Admin(user): Admin, Database { name, client }: Database) -> Result<Page, Error> {
    let current = client.get_database(&name).await?.group;
    let mut others = groups::names(&user).await?;
    others.retain(|group| group != current.as_str());
    let content = html! {
        form.card.fields method="post" action=(database_url(&name, "/move")) data-target="#outcome" {
            h2 { "Move to another group" }
            p.hint {
                "The database is in the group " b { (current) } ". During a move, requests pause briefly and "
                "then continue with the same URL and token."
            }
            label {
                "Target group" input name="group" list="groups" value=[others.first()] required autocomplete="off";
            }
            datalist #groups { (options(&others, "")) }
            details open[others.is_empty()] {
                summary { "The group runs on other servers" }
                .stack {
                    label { "Target URL, as these servers reach it" input type="url" name="target_url"; }
                    label {
                        "Admin token of the target" input type="password" name="target_token" autocomplete="off";
                    }
                    label {
                        "URL of these servers, if the target must copy the data" input type="url" name="source_url";
                    }
                    label {
                        "Additional CA certificates for both URLs (PEM)" textarea name="certificates" rows="3" {}
                    }
                    p.hint {
                        "If the Kubernetes operator manages this database, create a PlacementMove instead."
                    }
                }
            }
            div #outcome .stack {}
            .toolbar {
                button name="step" value="check" { "Check" }
                button.primary name="step" value="start" { "Start move" }
            }
        }
    };
    Ok(Page::of_database(&name, "Move", content))
}

pub(crate) async fn submit(
    _: Admin,
    database: Database,
    Form(fields): Form<Fields>,
) -> Result<Response, Error> {
    perform(&database, &fields)
        .await
        .map_err(|error| match error.kind() {
            // This server has just accepted the user's token, so the session goes on.
            Kind::Unauthenticated => Error::Invalid(format!("The target needs its own admin token: {error}")),
            _ => error,
        })
}

/// The client asks this server for a plan before it contacts the target. So only a token that may start a
/// move can make the server connect to a URL.
async fn perform(Database { name, client }: &Database, fields: &Fields) -> Result<Response, Error> {
    let own_url = client.list_nodes().await?.nodes.pop().map(|node| node.url);
    let request = StartMove {
        target_url: filled(&fields.target_url),
        target_ca: filled(&fields.certificates),
        copy: CopyOptions {
            source_url: filled(&fields.source_url).or(own_url),
            source_ca: filled(&fields.certificates),
            bandwidth: None,
        },
        ..StartMove::to(fields.group.trim().parse().map_err(Error::invalid)?)
    };
    let target = target_client(fields)?;
    if fields.step == Step::Check {
        let plan = client.plan_move(target.as_ref(), name, &request).await?;
        return match plan.refusals.is_empty() {
            true => Ok(Page::of_database(name, "Move", describe(&plan)).into_response()),
            false => Err(refused(&plan.refusals)),
        };
    }
    match client
        .start_move(target.as_ref(), name, OperationId::new_v4(), &request)
        .await?
    {
        Started::Recorded(_) => Ok(Redirect::to(&database_url(name, "")).into_response()),
        Started::Refused(refusals) => Err(refused(&refusals)),
    }
}

/// The user's own token is never sent to the target.
fn target_client(fields: &Fields) -> Result<Option<Client>, Error> {
    let Some(url) = filled(&fields.target_url) else {
        return Ok(None);
    };
    let trust = filled(&fields.certificates).map(|pem| Trust::with_pem(pem.as_bytes()));
    let trust = trust.transpose().map_err(Error::invalid)?.unwrap_or_default();
    Ok(Some(
        Client::trusting(&url, filled(&fields.target_token).as_deref(), &trust)?.of_server(),
    ))
}

fn filled(field: &str) -> Option<String> {
    Some(field.trim().to_owned()).filter(|text| !text.is_empty())
}

fn refused(refusals: &[Refusal]) -> Error {
    Error::Invalid(format!("The move cannot start: {}", Refusal::join(refusals)))
}

fn describe(plan: &MovePlan) -> Markup {
    let copied = if plan.copies {
        format::size(plan.size_bytes)
    } else {
        "no pages".to_owned()
    };
    html! {
        div #outcome .stack {
            (notice(Tone::Good, html! {
                "The database can move to " (plan.target_group) ". The move copies " (copied) "."
            }))
            @for note in &plan.notes { (notice(Tone::Info, note)) }
        }
    }
}
