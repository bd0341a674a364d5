//! Reports HTTP requests to the session layer's [observer](orion_session::observe).

use super::admin::BODY_BYTES_MAX;
use super::headers::{bearer, trace_context};
use super::pipeline;
use super::status::code_of;
use crate::auth::SharedAuth;
use axum::Router;
use axum::body::Body;
use axum::extract::{FromRequestParts, MatchedPath, RawPathParams, Request};
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use futures::TryStreamExt;
use http::request::Parts;
use orion_raft::peer::Forwarded;
use orion_session::observe::{self, Observation, Reply, Source, current};
use orion_telemetry::Telemetry;
use std::net::IpAddr;
use std::sync::Arc;

/// Records the HTTP requests of one node.
#[derive(Debug)]
pub struct Observer(pub Arc<observe::Observer>);

impl Observer {
    /// Returns `None` if `telemetry` records nothing.
    pub fn new(telemetry: &Arc<Telemetry>, node: String) -> Option<Arc<Observer>> {
        observe::Observer::new(telemetry, node).map(|it| Arc::new(Observer(it)))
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
                let observation = observer.begin(Source::Peer(from), &head, None);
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
        let observation = self.begin(source, &head, client);
        // Pipelines bypass the router.
        if let Some(name) = pipeline::path_of(&head.method, head.uri.path()) {
            let path = head.uri.path();
            let route = name.map_or_else(|| path.to_owned(), |name| path.replacen(name, "{database}", 1));
            observation.note_route(Some(route), None);
        }
        observation
            .run(handle(Request::from_parts(head, body)), reply_of)
            .await
    }

    fn begin(&self, source: Source, head: &Parts, client: Option<IpAddr>) -> Arc<Observation> {
        let request = observe::Request {
            method: head.method.as_str(),
            path: head.uri.path(),
            token: bearer(&head.headers),
            trace: &trace_context(&head.headers),
            client,
        };
        Observation::begin(&self.0, source, &request)
    }
}

/// Notes the route of a request and the name in its path, and runs the handler.
async fn routed(request: Request, next: Next) -> Response {
    let (mut head, body) = request.into_parts();
    let parameters = RawPathParams::from_request_parts(&mut head, &()).await;
    if let Some(observation) = current::observation() {
        let route = head.extensions.get::<MatchedPath>();
        let mut parameters = parameters.iter().flatten();
        let name = parameters.find(|(key, _)| matches!(*key, "name" | "database"));
        observation.note_route(route.map(|it| it.as_str().to_owned()), name.map(|(_, name)| name));
    }
    next.run(Request::from_parts(head, body)).await
}

fn reply_of(response: &Response) -> Reply {
    Reply {
        status: Some(response.status().as_u16()),
        code: code_of(response),
    }
}

/// Notes that `auth` has admitted the request to the admin API. Returns the body for its handler.
pub(super) fn note_admin(auth: &SharedAuth, body: Body) -> Body {
    let Some(copy) = current::note_admin(auth) else {
        return body;
    };
    let append = move |chunk: &bytes::Bytes| copy.append(chunk, BODY_BYTES_MAX as usize);
    Body::from_stream(body.into_data_stream().inspect_ok(append))
}
