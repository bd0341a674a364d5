//! Observes requests for traces and the audit log.
//!
//! An [`Observer`] exists only if one of them is enabled. It runs each request with an `Observation` in a
//! task-local variable, and the handlers add what they learn through the functions in [`current`]. When the
//! request ends or is dropped, `span` and `audit` turn the observation into records.
//!
//! A request through the [`Loopback`](super::Loopback) runs inside the request that caused it. So it inherits
//! the client's address and the trace, and the routes that send it need not know about either.
//!
//! INVARIANT: only the node that the client is connected to audits a request, so a forwarded action is logged
//! once. Tested by `a_forwarded_request_is_one_trace_and_one_audit_line`.

mod audit;
pub(super) mod current;
mod observation;
mod span;

use super::pipeline;
use super::status::CODE;
use axum::Router;
use axum::extract::{FromRequestParts, MatchedPath, RawPathParams, Request};
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use http::request::Parts;
use observation::{Observation, Reply, Source};
use orion_api::{Code, hrana};
use orion_raft::peer::Forwarded;
use orion_telemetry::Telemetry;
use std::net::IpAddr;
use std::sync::Arc;

/// Records the requests of one node.
#[derive(Debug)]
pub struct Observer {
    telemetry: Arc<Telemetry>,
    node: String,
}

impl Observer {
    /// Returns `None` if `telemetry` records nothing.
    pub fn new(telemetry: &Arc<Telemetry>, node: String) -> Option<Arc<Observer>> {
        let telemetry = Arc::clone(telemetry);
        telemetry
            .is_enabled()
            .then(|| Arc::new(Observer { telemetry, node }))
    }

    /// Makes `router` report the route that matched, and observe the requests that other nodes forward. Those
    /// do not pass through the dispatcher.
    pub fn instrument(self: &Arc<Self>, router: Router) -> Router {
        let observer = Arc::clone(self);
        router.layer(from_fn(move |request: Request, next: Next| {
            let observer = Arc::clone(&observer);
            async move {
                let (head, body) = request.into_parts();
                let Some(&Forwarded(from)) = head.extensions.get() else {
                    return routed(Request::from_parts(head, body), next).await;
                };
                let observation = Observation::begin(&observer, Source::Peer(from), &head, None);
                observation
                    .run(routed(Request::from_parts(head, body), next), reply_of)
                    .await
            }
        }))
    }

    /// Observes an HTTP request while `handle` answers it.
    pub(super) async fn request<F: Future<Output = Response>>(
        self: &Arc<Self>,
        request: Request,
        client: Option<IpAddr>,
        handle: impl FnOnce(Request) -> F,
    ) -> Response {
        let (head, body) = request.into_parts();
        let source = current::observation().map_or(Source::Client, Source::Loopback);
        let observation = Observation::begin(self, source, &head, client);
        // Pipelines bypass the router.
        if let Some(name) = pipeline::path_of(&head.method, head.uri.path()) {
            let (path, mut facts) = (head.uri.path(), observation.facts.lock());
            facts.route =
                Some(name.map_or_else(|| path.to_owned(), |name| path.replacen(name, "{database}", 1)));
        }
        observation
            .run(handle(Request::from_parts(head, body)), reply_of)
            .await
    }

    /// Observes the `work` for one kind of `message` on a socket. `head` has the socket's current token.
    pub(super) async fn message<T>(
        self: &Arc<Self>,
        message: &'static str,
        protocol: &'static str,
        head: &Parts,
        client: Option<IpAddr>,
        work: impl Future<Output = Result<T, hrana::Error>>,
    ) -> Result<T, hrana::Error> {
        let code_of = |error: &hrana::Error| Code::from_name(&error.code).unwrap_or(Code::Internal);
        let reply_of = |result: &Result<T, hrana::Error>| Reply {
            status: None,
            code: result.as_ref().err().map(code_of),
        };
        Observation::begin(self, Source::Socket(message, protocol), head, client)
            .run(work, reply_of)
            .await
    }
}

/// Notes the route of a request and the name in its path, and runs the handler.
async fn routed(request: Request, next: Next) -> Response {
    let (mut head, body) = request.into_parts();
    let parameters = RawPathParams::from_request_parts(&mut head, &()).await;
    current::note(|facts| {
        facts.route = head
            .extensions
            .get()
            .map(|route: &MatchedPath| route.as_str().to_owned());
        let name = parameters
            .iter()
            .flatten()
            .find(|(key, _)| matches!(*key, "name" | "database"));
        facts.target = name.map(|(_, name)| name.to_owned());
    });
    next.run(Request::from_parts(head, body)).await
}

fn reply_of(response: &Response) -> Reply {
    let code = response.headers().get(CODE);
    Reply {
        status: Some(response.status()),
        code: code.and_then(|code| Code::from_name(code.to_str().ok()?)),
    }
}
