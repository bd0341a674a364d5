//! The SQL editor.

use super::results;
use super::schema::Selection;
use crate::catalog::Catalog;
use crate::error::Error;
use crate::extract::{Database, Form};
use crate::layout::Page;
use crate::widgets::database_url;
use crate::{Shared, csv, script};
use axum::Json;
use axum::body::Body;
use axum::response::{Html, IntoResponse, Response};
use bytes::Bytes;
use futures::{StreamExt, stream};
use http::header;
use maud::html;
use orion_api::Moment;
use orion_api::client::Client;
use serde::Deserialize;
use std::io;
use std::sync::Arc;
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::spawn_blocking;

/// LIMIT: the results of a script take several times their size in memory, outside the server's pools.
pub(crate) const CONCURRENT_SCRIPTS: usize = 4;

#[derive(Deserialize)]
pub(crate) struct Fields {
    sql: String,
    /// A time or a version, or empty for the present.
    #[serde(default)]
    at: String,
}

/// A client for the database's past at `at`, or for its present.
fn client_at(database: &Database, at: &str) -> Result<(Client, Option<Moment>), Error> {
    let at = (!at.trim().is_empty()).then(|| Moment::parse_relative(at));
    let at = at.transpose().map_err(Error::invalid)?;
    let past = |at| database.client.with_database(&format!("{}@{at}", database.name));
    Ok((at.map_or_else(|| database.client.clone(), past), at))
}

pub(crate) async fn show(database: Database, Form(selection): Form<Selection>) -> Page {
    let sql = selection
        .table
        .map(|name| format!("SELECT * FROM {} LIMIT 100;", crate::table::quoted(&name)));
    let content = html! {
        form.card.editor method="post" action=(database_url(&database.name, "/sql")) data-target="#results" {
            pre #colours aria-hidden="true" {}
            textarea #sql name="sql" rows="8" aria-label="SQL" placeholder="SELECT * FROM sqlite_schema;"
                autofocus spellcheck="false" autocapitalize="off" data-names=(database_url(&database.name, "/names")) {
                (sql.unwrap_or_default())
            }
            div #completions role="group" aria-label="Completions" hidden {}
            footer {
                button.primary { "Run" }
                input #at name="at" aria-label="As of" placeholder="As of: now" autocomplete="off"
                    title="Read the past: -10m, 2027-01-31T09:30:00Z or v12";
                select #history aria-label="History" {}
                p.hint {
                    kbd { "Ctrl" } " or " kbd { "⌘" } " + " kbd { "Enter" }
                    " runs all statements, up to the first error."
                }
            }
        }
        div #results .stack {}
    };
    Page::of_database(&database.name, "SQL", content)
}

/// Views and virtual tables are not asked for their columns, because that can fail.
const NAMES: &str = concat!(
    "SELECT t.name AS \"table\", c.name AS \"column\" FROM sqlite_schema AS t \
    LEFT JOIN pragma_table_info(iif(t.rootpage > 0, t.name, '')) AS c \
    WHERE t.type IN ('table', 'view') AND NOT ",
    orion_lexer::is_internal!("t.name")
);

/// The tables and their columns, for completion.
pub(crate) async fn names(database: Database) -> Result<Json<Vec<serde_json::Value>>, Error> {
    Ok(Json(
        Catalog::of_database(&database.client).rows(NAMES, &[]).await?,
    ))
}

/// Returns only the results, so that the browser keeps the editor with its cursor and undo history.
pub(crate) async fn run(
    console: Shared,
    database: Database,
    Form(fields): Form<Fields>,
) -> Result<Html<Bytes>, Error> {
    let permit = Arc::clone(&console.scripts)
        .try_acquire_owned()
        .map_err(|_| Error::Busy)?;
    let (client, at) = client_at(&database, &fields.at)?;
    let report = script::run(&client, console.host.split(&fields.sql)).await?;
    // A large result would stall the other connections of this thread.
    let render = move || {
        let html = html! {
            @if let Some(at) = at { p.hint { "This is the database as of " (at) ". It is read-only." } }
            (results::render(&database.name, at, &report)?)
        };
        let html = html.into_string();
        Ok(Html(Bytes::from_owner(Reply {
            html,
            _permit: permit,
        })))
    };
    spawn_blocking(render).await.map_err(Error::internal)?
}

#[derive(Deserialize)]
pub(crate) struct Rest {
    baton: String,
    #[serde(default)]
    at: String,
}

/// Sends the rest of a large result as CSV. A failure cuts the reply off, which the browser reports.
pub(crate) async fn rest(
    database: Database,
    Form(Rest { baton, at }): Form<Rest>,
) -> Result<Response, Error> {
    let (client, _) = client_at(&database, &at)?;
    let first = client.fetch_rows(baton).await?;
    let start = csv::encode_rows(&first.rows)?;
    let others = stream::try_unfold((client, first.more_rows), |(client, baton)| async move {
        let Some(baton) = baton else { return Ok(None) };
        let part = client.fetch_rows(baton).await.map_err(io::Error::other)?;
        let lines = csv::encode_rows(&part.rows).map_err(|_| io::ErrorKind::InvalidData)?;
        Ok::<_, io::Error>(Some((lines, (client, part.more_rows))))
    });
    let body = Body::from_stream(stream::iter([Ok(start)]).chain(others));
    Ok(([(header::CONTENT_TYPE, "text/csv")], body).into_response())
}

/// Holds the script's permit until the reply has been sent.
struct Reply {
    html: String,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Reply {
    fn as_ref(&self) -> &[u8] {
        self.html.as_bytes()
    }
}
