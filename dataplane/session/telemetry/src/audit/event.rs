//! The lines of the audit log. Programs read them, so a field is never removed or renamed.

use chrono::{DateTime, SecondsFormat, Utc};
use serde::Serialize;
use serde_json::{Map, Value};
use std::net::IpAddr;
use std::time::SystemTime;

/// One line of the log.
#[derive(Debug, Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Event {
    /// An authorized request changed something through the admin API, or tried to.
    AdminAction(Request),
    /// A request had no token, an invalid one, or one without the necessary access.
    TokenRefused(Request),
    /// A statement wrote or tried to, or ended a transaction that had written.
    Write(Write),
    /// Events were left out since the last line of this kind.
    EventsOmitted {
        /// Refusals beyond the rate limit.
        suppressed: u64,
        /// Events that could not be written.
        lost: u64,
    },
}

/// The request that an event is about.
#[derive(Debug, Default, Serialize)]
pub struct Request {
    /// The id of the node that the client was connected to.
    pub node: String,
    /// The address that the connection came from.
    pub client: Option<IpAddr>,
    /// The beginning of the token's SHA-256 hash, in hexadecimal.
    pub token_id: Option<String>,
    /// The `sub` claim of a verified token.
    pub subject: Option<String>,
    /// The method and the route.
    pub action: String,
    /// The name of the database, group or object.
    pub target: Option<String>,
    /// The path, without the query.
    pub path: String,
    /// Selected fields of the body.
    #[serde(skip_serializing_if = "Map::is_empty")]
    pub details: Map<String, Value>,
    /// How the request ended.
    pub outcome: Outcome,
    /// The HTTP status of the reply.
    pub status: Option<u16>,
    /// The error code of the reply.
    pub code: Option<&'static str>,
}

/// A statement that an event is about. It has no value and no SQL.
#[derive(Debug, Serialize)]
pub struct Write {
    /// The id of the node that ran it.
    pub node: String,
    /// The client's address, if it was connected to that node.
    pub client: Option<IpAddr>,
    /// The beginning of the token's SHA-256 hash, in hexadecimal.
    pub token_id: Option<String>,
    /// The token's `sub` claim.
    pub subject: Option<String>,
    /// The name of the database.
    pub database: String,
    /// `write`, `commit`, `rollback`, `release` or `rollback_to`.
    pub statement: &'static str,
    /// A hash of the statement without its values.
    pub fingerprint: String,
    /// The tables that it writes.
    pub tables: Vec<String>,
    /// Whether the list is incomplete.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub more_tables: bool,
    /// Whether its transaction is still open, and so may be rolled back.
    pub in_transaction: bool,
    /// A number that the lines of one explicit transaction share, on one node until it restarts.
    pub transaction: Option<u64>,
    /// The rows that it changed.
    pub rows: Option<u64>,
    /// How it ended.
    pub outcome: Outcome,
    /// The error code.
    pub code: Option<String>,
}

/// How a request ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The server carried the request out, or started to.
    Success,
    /// The server replied with an error.
    Failure,
    /// The request may or may not have been applied.
    #[default]
    Unknown,
}

impl Event {
    /// The event as JSON, with the current time and a line break.
    pub(super) fn line(&self) -> String {
        #[derive(Serialize)]
        struct Line<'a> {
            time: String,
            #[serde(flatten)]
            event: &'a Event,
        }
        let time = DateTime::<Utc>::from(SystemTime::now()).to_rfc3339_opts(SecondsFormat::Millis, true);
        // Serialization cannot fail, because all keys are strings.
        serde_json::to_string(&Line { time, event: self }).unwrap_or_default() + "\n"
    }
}
