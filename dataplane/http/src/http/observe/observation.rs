//! What is known about one request while it runs.

use super::span::Statements;
use super::{Observer, audit, current, span};
use crate::http::state::bearer;
use http::request::Parts;
use http::{Method, StatusCode, Uri};
use orion_api::{Code, NodeId};
use orion_telemetry::traces::Span;
use parking_lot::Mutex;
use std::net::IpAddr;
use std::sync::Arc;

/// One request. It has no `Debug`, because it holds the token.
pub(super) struct Observation {
    pub observer: Arc<Observer>,
    pub source: Source,
    pub client: Option<IpAddr>,
    pub method: Method,
    pub uri: Uri,
    pub token: Option<String>,
    pub span: Option<Span>,
    pub facts: Mutex<Facts>,
}

/// How a request arrived.
pub(super) enum Source {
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
pub(super) struct Reply {
    /// `None` on a WebSocket.
    pub status: Option<StatusCode>,
    pub code: Option<Code>,
}

impl Observation {
    pub(super) fn begin(
        observer: &Arc<Observer>,
        source: Source,
        head: &Parts,
        client: Option<IpAddr>,
    ) -> Arc<Observation> {
        let telemetry = &observer.telemetry;
        Arc::new(Observation {
            observer: Arc::clone(observer),
            client: match &source {
                Source::Loopback(outer) => outer.client,
                _ => client,
            },
            method: head.method.clone(),
            uri: head.uri.clone(),
            token: telemetry
                .audit
                .as_ref()
                .and(bearer(&head.headers))
                .map(str::to_owned),
            span: telemetry
                .tracer
                .as_ref()
                .and_then(|tracer| span::begin(tracer, &source, head)),
            source,
            facts: Mutex::default(),
        })
    }

    /// Runs `work` with this observation as the current one, and then records it.
    pub(super) async fn run<T>(
        self: Arc<Self>,
        work: impl Future<Output = T>,
        reply_of: impl FnOnce(&T) -> Reply,
    ) -> T {
        let _recorder = RecordOnDrop(&self);
        let result = current::OBSERVATION.scope(Arc::clone(&self), work).await;
        self.facts.lock().reply = Some(reply_of(&result));
        result
    }

    /// The method, or `_OTHER` for one that a client has made up.
    pub(super) fn method_name(&self) -> &'static str {
        let known = ["POST", "GET", "PUT", "PATCH", "DELETE", "HEAD", "OPTIONS"];
        known
            .into_iter()
            .find(|name| self.method == *name)
            .unwrap_or("_OTHER")
    }

    /// Names the kind of request. The name has no text that the client has chosen.
    pub(super) fn name(&self, facts: &Facts) -> String {
        match (&self.source, &facts.route) {
            (Source::Socket(message, protocol), _) => format!("{protocol} {message}"),
            (_, Some(route)) => format!("{} {route}", self.method_name()),
            (_, None) => self.method_name().to_owned(),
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
