//! Decides which requests go into the audit log, and describes them.

use super::observation::{Facts, Observation, Reply, Source};
use crate::auth::{SharedAuth, subject_of, token_id};
use orion_api::Code;
use orion_telemetry::audit::{AuditLog, Event, Outcome, Request};
use parking_lot::Mutex;
use serde_json::{Map, Value};
use std::sync::Arc;

/// LIMIT: the bytes that are logged of a text that the client has chosen.
const TEXT_BYTES_MAX: usize = 256;

/// The fields of a body that are logged. Others may hold a secret, such as a grant's token or a SQL script.
const DETAILS: [&str; 17] = [
    "/group",
    "/target_group",
    "/source/name",
    "/source/id",
    "/source/dropped",
    "/time_ms",
    "/limits",
    "/read_policy",
    "/token_keys",
    "/drain",
    "/template",
    "/quotas",
    "/block",
    "/delete_protection",
    "/read_only",
    "/history",
    "/ttl_ms",
];

/// An authorized admin action.
pub(super) struct Action {
    subject: Option<String>,
    body: BodyCopy,
}

/// A copy of an admin request's body, as far as its handler has read it.
#[derive(Clone, Default)]
pub struct BodyCopy(Arc<Mutex<Vec<u8>>>);

impl BodyCopy {
    /// Appends as much of `chunk` as fits into `bytes_max` in total.
    pub fn append(&self, chunk: &[u8], bytes_max: usize) {
        let mut copy = self.0.lock();
        let free = bytes_max.saturating_sub(copy.len());
        copy.extend_from_slice(&chunk[..chunk.len().min(free)]);
    }
}

impl Action {
    /// Marks an admitted admin request as an action, if it is one.
    pub(super) fn begin(observation: &Observation, auth: &SharedAuth) -> Option<BodyCopy> {
        let mut facts = observation.facts.lock();
        let is_action = facts
            .route
            .as_ref()
            .is_some_and(|route| is_action(observation, route));
        if !is_action || log_of(observation).is_none() {
            return None;
        }
        let verified = observation.token.as_deref().filter(|_| auth.needs_tokens());
        let action = facts.action.insert(Action {
            subject: verified.and_then(subject_of),
            body: BodyCopy::default(),
        });
        Some(action.body.clone())
    }

    /// Adds what the token and the body say.
    fn complete(&self, request: Request) -> Request {
        let body: Value = serde_json::from_slice(&self.body.0.lock()).unwrap_or_default();
        let created = body["name"].as_str().or(body["database"]["name"].as_str());
        Request {
            subject: self.subject.as_deref().map(shortened),
            target: request.target.or(created.map(shortened)),
            // A rejected body may have anything in these fields, such as a private key instead of a public
            // one.
            details: match request.outcome {
                Outcome::Success => details(&body),
                Outcome::Failure | Outcome::Unknown => Map::new(),
            },
            ..request
        }
    }
}

/// Every change is an action, and so is the download of a database. Dry runs and the parts of an upload are
/// not.
fn is_action(observation: &Observation, route: &str) -> bool {
    match route.rsplit('/').next() {
        Some("file") => true,
        Some("plan" | "check" | "parts") => false,
        _ => !observation.is_safe,
    }
}

fn log_of(observation: &Observation) -> Option<&AuditLog> {
    let log = observation.observer.telemetry.audit.as_ref();
    log.filter(|_| !matches!(observation.source, Source::Peer(_)))
}

pub(super) fn record(observation: &Observation, facts: Facts) {
    let Some(log) = log_of(observation) else { return };
    if let Some(action) = &facts.action {
        let request = action.complete(describe(observation, &facts));
        return log.record(&Event::AdminAction(request));
    }
    match (refusal(observation, facts), &observation.source) {
        // The outer request logs it, so that one request of a client causes at most one refusal.
        (Some(refusal), Source::Loopback(outer)) => outer.facts.lock().inner_refusal = Some(refusal),
        (Some(refusal), _) => log.record(&Event::TokenRefused(refusal)),
        (None, _) => {}
    }
}

fn refusal(observation: &Observation, facts: Facts) -> Option<Request> {
    let code = facts.reply.and_then(|reply| reply.code);
    if let Some(Code::AuthMissing | Code::AuthInvalid | Code::AuthForbidden) = code {
        return Some(describe(observation, &facts));
    }
    // A route that succeeds in spite of a refusal has only probed what its client may do.
    let status = facts.reply.and_then(|reply| reply.status);
    let has_succeeded = status.is_some_and(|status| (200..400).contains(&status));
    facts
        .inner_refusal
        .filter(|inner| !has_succeeded || inner.code == Some(Code::AuthInvalid.as_str()))
}

fn describe(observation: &Observation, facts: &Facts) -> Request {
    Request {
        node: observation.observer.node.clone(),
        client: observation.client,
        token_id: observation.token.as_deref().map(token_id),
        action: observation.name(facts),
        target: facts.target.as_deref().map(shortened),
        path: shortened(&observation.path),
        outcome: facts.reply.map_or(Outcome::Unknown, outcome),
        status: facts.reply.and_then(|reply| reply.status),
        code: facts.reply.and_then(|reply| reply.code).map(|code| code.as_str()),
        ..Request::default()
    }
}

fn outcome(reply: Reply) -> Outcome {
    match reply.code {
        Some(Code::CommitUnknown) => Outcome::Unknown,
        None if reply.status.is_none_or(|status| (200..300).contains(&status)) => Outcome::Success,
        _ => Outcome::Failure,
    }
}

fn details(body: &Value) -> Map<String, Value> {
    let is_set = |value: &&Value| !value.is_null() && !value.as_object().is_some_and(Map::is_empty);
    let field = |pointer: &str| {
        let value = body.pointer(pointer).filter(is_set)?;
        Some((pointer[1..].replace('/', "_"), value.clone()))
    };
    DETAILS.into_iter().filter_map(field).collect()
}

fn shortened(text: &str) -> String {
    text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned()
}
