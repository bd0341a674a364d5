//! Answers a request of the HTTP API in a transaction. An error rolls all of it back.

mod collections;
mod documents;
mod graphs;
mod imports;
mod queries;

use crate::call::{Call, Reply};
use crate::cursors::Cursor;
use crate::error::{BAD_PARAMETER, fail, unsupported};
use crate::query::Parsed;
use crate::value::{entries, truth};
use orion_graph::{Context, Result, Value};
use std::time::Duration;

pub(crate) enum Answer {
    Reply(Reply),
    Cursor(Cursor),
}

/// What is known of a request before its transaction begins.
#[derive(Default)]
pub(crate) struct Needs {
    pub writes: bool,
    pub changes_schema: bool,
    /// The time that its client allows.
    pub time: Option<Duration>,
    query: Option<Parsed>,
}

impl Needs {
    pub fn of(call: &Call) -> Result<Needs> {
        let writes = !matches!(&*call.method, "GET" | "HEAD")
            && !(call.method == "PUT"
                && call.flag("onlyget")
                && matches!(call.path()[..], [_, "document", _]));
        let changes_schema = match (&*call.method, &call.path()[..]) {
            ("POST", ["_api", "cursor"]) => return queries::needs(call),
            (_, ["_api", "document" | "import", ..] | ["_api", "collection", _, "truncate"]) => false,
            ("POST", ["_api", "gharial", _, _, _]) | (_, ["_api", "gharial", _, _, _, _]) => false,
            _ => writes,
        };
        Ok(Needs {
            writes,
            changes_schema,
            ..Needs::default()
        })
    }
}

pub(crate) fn answer(call: &Call, needs: &Needs, context: &mut Context<'_>) -> Result<Answer> {
    let reply = match (&call.path()[..], &needs.query) {
        (_, Some(query)) => return queries::run(call, query, context).map(Answer::Cursor),
        (["_api", "document", rest @ ..], _) => documents::answer(call, rest, context)?,
        (["_api", "edges", collection], _) if call.method == "GET" => {
            documents::edges(call, collection, context)?
        }
        (["_api", "import"], _) if call.method == "POST" => imports::answer(call, context)?,
        (["_api", "collection", rest @ ..], _) => collections::answer(call, rest, context)?,
        (["_api", "index", rest @ ..], _) => collections::indexes(call, rest, context)?,
        (["_api", "gharial", rest @ ..], _) => graphs::answer(call, rest, context)?,
        _ => return unknown(call),
    };
    context.emit(reply.body.len()).map(|()| Answer::Reply(reply))
}

pub(crate) fn unknown<T>(call: &Call) -> Result<T> {
    unsupported(&format!("{} /{}", call.method, call.path.join("/")))
}

/// Fails if an object asks for one of these.
fn refuse(body: &Value, names: &[&str]) -> Result<()> {
    let is_asked = |value: &Value| {
        truth(value) && (value.weight() > 1 || !matches!(value, Value::List(_) | Value::Map(_)))
    };
    entries(body)
        .iter()
        .find(|(name, value)| names.contains(&&***name) && is_asked(value))
        .map_or(Ok(()), |(name, _)| unsupported(name))
}

/// A value as one of the store's definitions.
fn typed<T: serde::de::DeserializeOwned>(value: &Value) -> Result<T> {
    serde_json::from_str(&crate::json::write(value)).or_else(|cause| fail(BAD_PARAMETER, cause.to_string()))
}
