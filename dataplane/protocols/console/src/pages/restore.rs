//! The forms for a branch and a restore. Both create a new database, and a restore also names a time.
//!
//! The API polls such a job by repeating its request. So while the job runs, the reply asks the script to
//! send the same fields again. The form's idempotency key keeps that from creating a second database.

use super::groups;
use crate::error::Error;
use crate::extract::{Database, Form, Manager};
use crate::format;
use crate::layout::Page;
use crate::user::User;
use crate::widgets::{Tone, database_url, notice, options};
use axum::response::{IntoResponse, Redirect, Response};
use chrono::NaiveDateTime;
use maud::{Markup, html};
use orion_api::admin::{CreateDatabase, Job, JobPhase, OperationId, RestoreSource, StartRestore};
use orion_api::client::Client;
use serde::Deserialize;
use std::time::Duration;

#[derive(Deserialize)]
pub(crate) struct Fields {
    name: String,
    group: String,
    key: String,
    time: Option<String>,
    #[serde(default)]
    ttl: String,
    schema_only: Option<String>,
}

pub(super) async fn branch_form(user: &User, database: &Database) -> Result<Markup, Error> {
    let introduction = html! {
        h2 { "Branch this database" }
        p.hint { "A branch is a new database that starts with the present state. The two are independent." }
        label { "Time to live" input name="ttl" placeholder="None, or a time such as 12h or 7d"; }
        label.check { input type="checkbox" name="schema_only"; "Only the schema, without the rows" }
    };
    form(user, database, "branch", introduction).await
}

pub(crate) async fn show_restore(Manager(user): Manager, database: Database) -> Result<Page, Error> {
    let history = database.client.history(&database.name, Duration::ZERO).await?;
    let Some(earliest_ms) = history.earliest_ms else {
        let text = "No earlier state can be restored. Either the database is new, or the log archive is off.";
        return Ok(Page::of_database(
            &database.name,
            "Restore",
            notice(Tone::Warn, text),
        ));
    };
    let latest = format::utc(history.latest_ms.unwrap_or_else(format::now_ms));
    let introduction = html! {
        h2 { "Restore to a point in time" }
        p.hint {
            "A restore creates a new database with an earlier state, and leaves this one as it is. "
            "The earliest possible time is " b { (format::time(earliest_ms)) } "."
        }
        label {
            "Time (UTC)"
            input type="datetime-local" name="time" step="1"
                value={ (latest.date()) "T" (latest.time()) } required;
        }
    };
    Ok(Page::of_database(
        &database.name,
        "Restore",
        form(&user, &database, "restore", introduction).await?,
    ))
}

async fn form(
    user: &User,
    Database { name, .. }: &Database,
    action: &str,
    introduction: Markup,
) -> Result<Markup, Error> {
    let groups = groups::names(user).await?;
    Ok(html! {
        form.card.fields method="post" action={ (database_url(name, "/")) (action) } data-target="#outcome" {
            (introduction)
            input type="hidden" name="key" value=(OperationId::new_v4());
            label { "Name of the new database" input name="name" value={ (name) "-" (action) } required; }
            label {
                "Group"
                select name="group" { option value="" { "Same as this database" } (options(&groups, "")) }
            }
            div #outcome .stack {}
            .toolbar { button.primary { "Start " (action) } }
        }
    })
}

pub(crate) async fn submit(
    _: Manager,
    source: Database,
    Form(fields): Form<Fields>,
) -> Result<Response, Error> {
    let time_ms = fields.time.as_deref().map(parse_time).transpose()?;
    let group = (!fields.group.is_empty()).then(|| fields.group.parse());
    let request = StartRestore {
        database: CreateDatabase {
            // A second attempt with other settings must not be answered with the job of the first.
            idempotency_key: Some(format!(
                "{}/{}/{}/{}",
                fields.key,
                fields.group,
                time_ms.unwrap_or(0),
                fields.schema_only.is_some()
            )),
            group: group.transpose().map_err(Error::invalid)?,
            ..CreateDatabase::named(fields.name.trim().parse().map_err(Error::invalid)?)
        },
        source: RestoreSource::Name(source.name.clone()),
        time_ms,
        version: None,
        copy: false,
        ttl_ms: parse_ttl(&fields.ttl)?,
        schema_only: fields.schema_only.is_some(),
        durability: None,
    };
    advance(&source.client, &request).await
}

/// Starts or polls a job, and leads to its database once that exists.
pub(super) async fn advance(client: &Client, request: &StartRestore) -> Result<Response, Error> {
    let job = client.restore(request).await?;
    match (&job.error, job.phase) {
        (Some(error), _) => Err(Error::Invalid(format!("{} ({})", error.error, error.code))),
        (None, JobPhase::Completed) => {
            Ok(Redirect::to(&database_url(&request.database.name, "")).into_response())
        }
        (None, _) => Ok(Page::new("Copying", progress(&job, "outcome")).into_response()),
    }
}

/// An empty field means no time to live.
pub(super) fn parse_ttl(text: &str) -> Result<Option<u64>, Error> {
    let text = Some(text.trim()).filter(|text| !text.is_empty());
    text.map(orion_api::parse_duration_ms)
        .transpose()
        .map_err(Error::invalid)
}

pub(super) fn progress(job: &Job, id: &str) -> Markup {
    let is_measured = matches!(job.phase, JobPhase::Reading | JobPhase::Storing) && job.total_bytes > 0;
    html! {
        div id=(id) .stack data-repeat {
            (notice(Tone::Info, html! {
                "Copying (" (job.phase.as_str()) "). Keep this page open until the copy is complete."
            }))
            @if is_measured { progress value=(job.done_bytes) max=(job.total_bytes) aria-label="Progress" {} }
        }
    }
}

/// Reads the value of a `datetime-local` field as UTC. Browsers omit the seconds if they are zero.
fn parse_time(text: &str) -> Result<u64, Error> {
    let time = text
        .parse()
        .or_else(|_| NaiveDateTime::parse_from_str(text, "%Y-%m-%dT%H:%M"));
    let unix_ms = time
        .ok()
        .and_then(|time| u64::try_from(time.and_utc().timestamp_millis()).ok());
    unix_ms.ok_or_else(|| {
        Error::Invalid(format!(
            "\"{text}\" is not a time since 1970, such as 2027-01-04T09:30:00."
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::parse_time;

    #[test]
    fn times_are_utc_with_or_without_seconds() {
        assert_eq!(parse_time("1970-01-01T00:01").unwrap(), 60_000);
        assert_eq!(parse_time("1970-01-01T00:01:02").unwrap(), 62_000);
        for invalid in ["", "yesterday", "1969-12-31T23:59", "2027-02-30T00:00"] {
            assert!(parse_time(invalid).is_err(), "{invalid}");
        }
    }
}
