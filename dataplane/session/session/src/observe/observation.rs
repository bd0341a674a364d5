//! What is known about one request while it runs.

use super::span::Statements;
use super::{Observer, audit, current, span};
use crate::TraceContext;
use orion_api::{Code, NodeId};
use orion_telemetry::traces::Span;
use parking_lot::Mutex;
use std::net::IpAddr;
use std::sync::Arc;

/// What is known of a request when it arrives.
pub struct Request<'a> {
    /// Its HTTP method. Other protocols leave it empty.
    pub method: &'a str,
    /// The path of the request, or of the handshake that opened its connection.
    pub path: &'a str,
    /// Its token.
    pub token: Option<&'a str>,
    /// The trace that it belongs to, or that has opened its connection.
    pub trace: &'a TraceContext,
    /// The client's address.
    pub client: Option<IpAddr>,
}

impl Request<'_> {
    pub(super) fn is_safe(&self) -> bool {
        matches!(self.method, "GET" | "HEAD" | "OPTIONS" | "TRACE")
    }
}

/// One request while it runs. It has no `Debug`, because it holds the token.
pub struct Observation {
    pub(super) observer: Arc<Observer>,
    pub(super) source: Source,
    pub(super) client: Option<IpAddr>,
    /// The method, or `_OTHER` for one that a client has made up.
    pub(super) method: &'static str,
    pub(super) is_safe: bool,
    pub(super) path: String,
    pub(super) token: Option<String>,
    pub(super) span: Option<Span>,
    pub(super) facts: Mutex<Facts>,
}

/// How a request arrived.
pub enum Source {
    /// Over HTTP, from a client.
    Client,
    /// From a route of this server, which is handling the given request.
    Loopback(Arc<Observation>),
    /// Forwarded by another member.
    Peer(NodeId),
    /// As this kind of message of this protocol, on a long-lived connection.
    Socket(&'static str, &'static str),
}

/// What the handlers have found out.
#[derive(Default)]
pub(super) struct Facts {
    /// The pattern of the route, such as `/{database}/dump`.
    pub route: Option<String>,
    /// The name that the request asked for. It may not exist.
    pub target: Option<String>,
    /// The database that the request was authorized for.
    pub database: Option<String>,
    pub statements: Option<Statements>,
    /// Set if the request is an authorized admin action.
    pub action: Option<audit::Action>,
    /// The last refusal of a request that this one has sent through the loopback.
    pub inner_refusal: Option<orion_telemetry::audit::Request>,
    /// `None` until the request is answered, and so also if the client has disconnected.
    pub reply: Option<Reply>,
}

/// How a request was answered.
#[derive(Clone, Copy)]
pub struct Reply {
    /// The HTTP status. `None` on a long-lived connection.
    pub status: Option<u16>,
    /// The code of its error.
    pub code: Option<Code>,
}

impl Observation {
    /// Starts to observe a request.
    pub fn begin(observer: &Arc<Observer>, source: Source, request: &Request<'_>) -> Arc<Observation> {
        let telemetry = &observer.telemetry;
        let mut known = ["POST", "GET", "PUT", "PATCH", "DELETE", "HEAD", "OPTIONS"].into_iter();
        Arc::new(Observation {
            observer: Arc::clone(observer),
            client: match &source {
                Source::Loopback(outer) => outer.client,
                _ => request.client,
            },
            method: known.find(|name| request.method == *name).unwrap_or("_OTHER"),
            is_safe: request.is_safe(),
            path: request.path.to_owned(),
            token: telemetry.audit.as_ref().and(request.token).map(str::to_owned),
            span: (telemetry.tracer.as_ref()).and_then(|tracer| span::begin(tracer, &source, request)),
            source,
            facts: Mutex::default(),
        })
    }

    /// Notes the pattern of the request's route, and the name in its path.
    pub fn note_route(&self, route: Option<String>, name: Option<&str>) {
        let mut facts = self.facts.lock();
        (facts.route, facts.target) = (route, name.map(str::to_owned));
    }

    /// Runs `work` with this observation as the current one, and then records it.
    pub async fn run<T>(
        self: Arc<Self>,
        work: impl Future<Output = T>,
        reply_of: impl FnOnce(&T) -> Reply,
    ) -> T {
        let _recorder = RecordOnDrop(&self);
        let result = current::OBSERVATION.scope(Arc::clone(&self), work).await;
        self.facts.lock().reply = Some(reply_of(&result));
        result
    }

    /// Names the kind of request. The name has no text that the client has chosen.
    pub(super) fn name(&self, facts: &Facts) -> String {
        match (&self.source, &facts.route) {
            (Source::Socket(message, protocol), _) => format!("{protocol} {message}"),
            (_, Some(route)) => format!("{} {route}", self.method),
            (_, None) => self.method.to_owned(),
        }
    }
}

/// A client that disconnects drops its request, which may have been applied and must still be recorded.
struct RecordOnDrop<'a>(&'a Observation);

impl Drop for RecordOnDrop<'_> {
    fn drop(&mut self) {
        let facts = std::mem::take(&mut *self.0.facts.lock());
        span::end(self.0, &facts);
        audit::record(self.0, facts);
    }
}
