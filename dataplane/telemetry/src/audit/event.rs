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
