//! The entry point for requests. [`Dispatcher`] sends pipelines directly to their handler and everything else
//! to the router. It also adds the CORS headers for web pages.
//!
//! Nearly all requests are pipelines. The router would match the path, store the match, and box the handler
//! and the bodies, which is a significant part of the cost of a point query.

use super::body::Arrival;
use super::connections::{Answered, RelayStreams, SharedRoutes};
use super::cors;
use super::forward::{Attempted, Here, Recorded, verdict_of};
use super::fragile::Fragile;
use super::observe::Observer;
use super::pipeline::JsonReply;
use super::push;
use super::replay::Replay;
use super::state::Http;
use super::status::{HttpError, code_of};
use super::{dry_runs, pipeline, resolve, socket};
use crate::hrana::Databases;
use axum::Router;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::request::Parts;
use http::{HeaderValue, Method, Request, header};
use orion_core::traffic;
use orion_session::Gateway;
use orion_session::fair_queue::Scheduler;
use orion_session::forward::{Attempts, Leaders, Relays};
use orion_session::observe::current;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use tower::{ServiceExt, service_fn};

/// Dispatches the requests of all connections.
pub struct Dispatcher<D: Databases> {
    http: Arc<Http<D>>,
    /// All routes, pipelines too.
    here: Here,
    gateway: Gateway<D>,
    /// `None` unless traces or the audit log are enabled.
    observer: Option<Arc<Observer>>,
    relay_streams: RelayStreams,
}

impl<D: Databases> Dispatcher<D> {
    /// Creates a dispatcher. `router` must have all routes of `http`.
    pub fn new(http: Arc<Http<D>>, router: Router, leaders: Option<Arc<dyn Leaders>>) -> Arc<Dispatcher<D>> {
        Dispatcher::observed(http, router, leaders, None)
    }

    /// Like [`Dispatcher::new`], and reports requests to `observer`, which must have instrumented `router`.
    pub fn observed(
        http: Arc<Http<D>>,
        router: Router,
        leaders: Option<Arc<dyn Leaders>>,
        observer: Option<Arc<Observer>>,
    ) -> Arc<Dispatcher<D>> {
        let of_sessions = observer.as_ref().map(|it| Arc::clone(&it.0));
        let gateway = Gateway::new(Arc::clone(&http.sessions), leaders, of_sessions);
        Dispatcher::with_gateway(http, router, gateway)
    }

    /// Creates a dispatcher that shares `gateway` with other protocols.
    pub fn with_gateway(http: Arc<Http<D>>, router: Router, gateway: Gateway<D>) -> Arc<Dispatcher<D>> {
        let here = Here {
            routes: router,
            dry_runs: dry_runs(Arc::clone(&http)),
            relays: Relays::new(http.directory.clone()),
        };
        let observer = gateway.observer().cloned().map(|it| Arc::new(Observer(it)));
        Arc::new(Dispatcher {
            http,
            here,
            gateway,
            observer,
            relay_streams: RelayStreams::default(),
        })
    }

    /// The state of the handlers.
    pub fn http(&self) -> &Arc<Http<D>> {
        &self.http
    }

    /// The session layer.
    pub fn gateway(&self) -> &Gateway<D> {
        &self.gateway
    }

    /// Whether a request must be forwarded or retried after its local attempt.
    fn must_forward(&self, attempted: &Attempted) -> bool {
        self.gateway.forwarder().is_needed(&Recorded::verdict(attempted))
    }

    /// Forwards or retries such a request, and returns the final response.
    async fn forward(&self, parts: &Parts, replay: &Replay, attempted: Attempted) -> Response {
        let here = &self.here;
        let request = Recorded { here, parts, replay };
        // Box this large future, which would otherwise enlarge the state of every connection.
        let forwarded = Box::pin(self.gateway.forwarder().forward(&request, attempted)).await;
        forwarded.unwrap_or_else(IntoResponse::into_response)
    }

    /// Returns the final response to a pipeline that has failed on this node.
    async fn after_failure(&self, parts: &Parts, body: Arrival, error: HttpError) -> Response {
        let must_forward = self.gateway.forwarder().is_needed(&verdict_of(&error));
        match must_forward.then(|| body.whole(&self.http.bodies)).flatten() {
            Some(replay) => self.forward(parts, &replay, Err(error)).await,
            None => error.into_response(),
        }
    }

    fn count_error(&self, response: &Response) {
        if !response.status().is_success()
            && let Some(code) = code_of(response)
        {
            self.http.errors.count(code);
            traffic::HTTP.error();
        }
    }

    /// Handles a plain pipeline without the router, and forwards it if necessary. Any other request is handed
    /// back as `Err`.
    #[expect(
        clippy::result_large_err,
        reason = "a box would cost every other request an allocation"
    )]
    async fn pipeline(&self, request: Request<Body>) -> Result<Response, Request<Body>> {
        if request.headers().contains_key(header::ORIGIN) {
            return Err(request);
        }
        let Some(name) = pipeline::path_of(request.method(), request.uri().path()) else {
            return Err(request);
        };
        // The name borrows from the request, which `into_parts` moves.
        let name = name.map(str::to_owned);
        let (parts, body) = request.into_parts();
        let body = match push::may_be_large(&parts) {
            false => body,
            true => match Box::pin(push::answer(self, name.as_deref(), &parts, body)).await {
                Ok(response) => return Ok(response),
                Err(body) => body,
            },
        };
        let mut body = Arrival::anywhere(body);
        Ok(
            match pipeline::answer(&self.http, name.as_deref(), &parts, &mut body).await {
                Ok(reply) => reply.into_response(),
                Err(error) => self.after_failure(&parts, body, error).await,
            },
        )
    }

    /// The routes for the requests that other nodes forward. Those are never forwarded again, and wait in a
    /// fair queue of their own.
    pub(super) fn for_peers(self: &Arc<Self>) -> Router {
        let (dispatcher, scheduler) = (Arc::clone(self), Scheduler::default());
        Router::new().fallback_service(service_fn(move |request| {
            let (dispatcher, scheduler) = (Arc::clone(&dispatcher), scheduler.clone());
            async move { Ok(scheduler.serve(pin!(dispatcher.forwarded(request))).await) }
        }))
    }

    async fn forwarded(&self, request: Request<Body>) -> Response {
        let (parts, body) = request.into_parts();
        let Some(name) =
            pipeline::path_of(&parts.method, parts.uri.path()).filter(|_| self.observer.is_none())
        else {
            let Ok(response) = self
                .here
                .routes
                .clone()
                .oneshot(Request::from_parts(parts, body))
                .await;
            return response;
        };
        let answer = pipeline::answer(&self.http, name, &parts, &mut Arrival::of(&parts, body)).await;
        answer.map_or_else(IntoResponse::into_response, JsonReply::into_response)
    }

    /// Opens a WebSocket or a relay stream, or handles a request through the router and forwards it if
    /// necessary.
    async fn route(self: &Arc<Self>, request: Request<Body>) -> Response {
        if socket::is_handshake(&request) {
            return socket::accept(self, request.into_parts().0).unwrap_or_else(IntoResponse::into_response);
        }
        if RelayStreams::is_handshake(&request) {
            return self.relay_streams.accept(Arc::clone(self), current::client());
        }
        Box::pin(self.through_router(request)).await
    }

    async fn through_router(&self, request: Request<Body>) -> Response {
        let (parts, body) = request.into_parts();
        let (here, parts, replay) = (&self.here, &parts, &Replay::new(&self.http.bodies, body));
        let attempted = Recorded { here, parts, replay }.run_here().await;
        match self.must_forward(&attempted) {
            true => self.forward(parts, replay, attempted).await,
            false => attempted.unwrap_or_else(IntoResponse::into_response),
        }
    }

    /// Handles any request that is not a plain pipeline.
    async fn other(self: &Arc<Self>, request: Request<Body>) -> Response {
        let origin = match cors::is_for_pages(request.uri().path()) {
            true => request.headers().get(header::ORIGIN).cloned(),
            false => None,
        };
        match origin {
            Some(origin) => Box::pin(self.page(request, origin)).await,
            None => self.route(request).await,
        }
    }

    /// Handles a request from a web page of `origin`.
    async fn page(self: &Arc<Self>, request: Request<Body>, origin: HeaderValue) -> Response {
        let (parts, body) = request.into_parts();
        if let Err(error) = self.http.check_page(&parts) {
            return error.into_response();
        }
        let mut response = match parts.method == Method::OPTIONS {
            true => cors::preflight(&parts.headers),
            false => match pipeline::path_of(&parts.method, parts.uri.path())
                .filter(|_| push::may_be_large(&parts))
            {
                Some(name) => match Box::pin(push::answer(self, name, &parts, body)).await {
                    Ok(response) => response,
                    Err(body) => self.route(Request::from_parts(parts, body)).await,
                },
                None => self.route(Request::from_parts(parts, body)).await,
            },
        };
        cors::show(&mut response, origin);
        response
    }

    async fn dispatch(self: &Arc<Self>, request: Request<Body>) -> Response {
        traffic::HTTP.request();
        let fragile = Fragile::of(&request);
        let response = match self.pipeline(request).await {
            Ok(response) => response,
            Err(mut request) => {
                if let Some(uri) = super::replica::with_database_segment(&request) {
                    *request.uri_mut() = uri;
                }
                self.other(request).await
            }
        };
        self.count_error(&response);
        match fragile {
            Some(fragile) => Box::pin(fragile.adapt(response)).await,
            None => response,
        }
    }
}

impl<D: Databases> SharedRoutes for Dispatcher<D> {
    fn takes_simple(&self, head: &Parts) -> bool {
        self.observer.is_none()
            && pipeline::path_of(&head.method, head.uri.path()).is_some()
            && !head.headers.contains_key(header::ORIGIN)
    }

    async fn handle_simple(&self, head: &Parts, body: Bytes) -> Answered {
        traffic::HTTP.request();
        let name = pipeline::path_of(&head.method, head.uri.path()).flatten();
        let mut body = Arrival::simple(body);
        match pipeline::answer(&self.http, name, head, &mut body).await {
            Ok(reply) => reply.into_answered(),
            Err(error) => {
                let response = self.after_failure(head, body, error).await;
                self.count_error(&response);
                Answered::Other(response)
            }
        }
    }

    fn reject(&self, request: &Request<()>, refusal: Response) -> BoxFuture<'static, Response> {
        match Fragile::of(request) {
            Some(fragile) => fragile.adapt(refusal).boxed(),
            None => std::future::ready(refusal).boxed(),
        }
    }

    fn handle(
        self: &Arc<Self>,
        mut request: Request<Body>,
        client: Option<IpAddr>,
    ) -> impl Future<Output = Response> + Send {
        // A DELETE with an empty segment has lost an argument, and must not match another route.
        if let Some(uri) = resolve::without_stray_slashes(request.uri())
            && request.method() != Method::DELETE
        {
            *request.uri_mut() = uri;
        }
        let dispatch = |request| self.dispatch(request);
        match &self.observer {
            None => dispatch(request).left_future(),
            // Boxed, so that it does not enlarge the state of connections that are not observed.
            Some(observer) => observer.request(request, client, dispatch).boxed().right_future(),
        }
    }
}
