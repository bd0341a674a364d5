//! The SQL editor.

use super::results;
use super::schema::Selection;
use crate::error::Error;
use crate::extract::{Database, Form};
use crate::layout::Page;
use crate::widgets::database_url;
use crate::{Shared, script};
use axum::response::Html;
use bytes::Bytes;
use maud::html;
use serde::Deserialize;
use std::sync::Arc;
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::spawn_blocking;

/// LIMIT: the results of a script take several times their size in memory, outside the server's pools.
pub(crate) const CONCURRENT_SCRIPTS: usize = 4;

#[derive(Deserialize)]
pub(crate) struct Fields {
    sql: String,
}

pub(crate) async fn show(database: Database, Form(selection): Form<Selection>) -> Page {
    let sql = selection
        .table
        .map(|name| format!("SELECT * FROM \"{}\" LIMIT 100;", name.replace('"', "\"\"")));
    let content = html! {
        form.card.editor method="post" action=(database_url(&database.name, "/sql")) data-target="#results" {
            textarea #sql name="sql" rows="8" aria-label="SQL" placeholder="SELECT * FROM sqlite_schema;"
                autofocus spellcheck="false" autocapitalize="off" { (sql.unwrap_or_default()) }
            footer {
                button.primary { "Run" }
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

/// Returns only the results, so that the browser keeps the editor with its cursor and undo history.
pub(crate) async fn run(
    console: Shared,
    database: Database,
    Form(fields): Form<Fields>,
) -> Result<Html<Bytes>, Error> {
    let permit = Arc::clone(&console.scripts)
        .try_acquire_owned()
        .map_err(|_| Error::Busy)?;
    let report = script::run(&database.client, console.host.split(&fields.sql)).await?;
    // A large result would stall the other connections of this thread.
    let render = move || {
        let html = results::render(&database.name, &report)?.into_string();
        Ok(Html(Bytes::from_owner(Reply {
            html,
            _permit: permit,
        })))
    };
    spawn_blocking(render).await.map_err(Error::internal)?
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
