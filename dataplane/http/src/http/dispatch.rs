//! What connections are served with: pipelines by the shortest way, everything else by the router, and what web pages ask with the
//! headers that browsers need.
//!
//! Nearly all requests are pipelines. The router would match the path, keep what it matched, and box handler and bodies, which
//! is a good part of what a point query costs (DESIGN.md has the figures).

use super::body::Arrival;
use super::connections::Routes;
use super::cors;
use super::forward::{self, Here, Leaders};
use super::state::Http;
use super::{dry_runs, pipeline, resolve};
use crate::hrana::Databases;
use axum::Router;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use http::{HeaderValue, Method, Request, header};
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Answers the requests of connections.
pub struct Dispatcher<D: Databases> {
    http: Arc<Http<D>>,
    /// All routes, pipelines too.
    here: Here,
    /// The other nodes, for what only they can do.
    leaders: Option<Arc<dyn Leaders>>,
}

impl<D: Databases> Dispatcher<D> {
    /// `router` are all routes of `http`.
    pub fn new(http: Arc<Http<D>>, router: Router, leaders: Option<Arc<dyn Leaders>>) -> Arc<Dispatcher<D>> {
        let shared = Arc::clone(&http);
        let here = Here {
            relays: Default::default(),
            placement_changed: Box::new(move || shared.databases.placement_changed()),
            routes: router,
            dry_runs: dry_runs(Arc::clone(&http)),
            bodies: Arc::clone(&http.bodies),
            unauthenticated: Semaphore::new(forward::UNAUTHENTICATED_MAX),
        };
        Arc::new(Dispatcher { http, here, leaders })
    }

    /// What is not answered here, and is known not to be done here, goes on as any other request would.
    async fn pipeline(&self, request: Request<Body>) -> Result<Response, Request<Body>> {
        if request.headers().contains_key(header::ORIGIN) {
            return Err(request);
        }
        let Some(name) = pipeline::path_of(request.method(), request.uri().path()) else {
            return Err(request);
        };
        // The name lies in what `into_parts` moves.
        let name = name.map(str::to_owned);
        let (parts, body) = request.into_parts();
        let mut body = Arrival::anywhere(body);
        let answer = pipeline::answer(&self.http, name.as_deref(), &parts, &mut body).await;
        let response = answer.unwrap_or_else(IntoResponse::into_response);
        let leaders = self.leaders.as_ref();
        if !forward::is_wanted(&response, leaders) {
            return Ok(response);
        }
        Ok(match body.whole(&self.here.bodies) {
            // Rare, and large: every connection has room for what is not boxed here.
            Some(replay) => Box::pin(forward::go_on(&self.here, leaders, &parts, &replay, response)).await,
            None => response,
        })
    }

    /// By the router, here or on another node.
    async fn route(&self, request: Request<Body>) -> Response {
        Box::pin(forward::answer(&self.here, self.leaders.as_ref(), request)).await
    }

    /// What is no plain pipeline.
    async fn other(&self, request: Request<Body>) -> Response {
        let origin = match cors::is_for_pages(request.uri().path()) {
            true => request.headers().get(header::ORIGIN).cloned(),
            false => None,
        };
        match origin {
            Some(origin) => Box::pin(self.page(request, origin)).await,
            None => self.route(request).await,
        }
    }

    /// What a web page of this origin asked.
    async fn page(&self, request: Request<Body>, origin: HeaderValue) -> Response {
        let (parts, body) = request.into_parts();
        if let Err(error) = self.http.check_page(&parts) {
            return error.into_response();
        }
        let mut response = match parts.method == Method::OPTIONS {
            true => cors::preflight(&parts.headers),
            false => self.route(Request::from_parts(parts, body)).await,
        };
        cors::show(&mut response, origin);
        response
    }
}

impl<D: Databases> Routes for Arc<Dispatcher<D>> {
    async fn answer(&self, mut request: Request<Body>) -> Response {
        // A DELETE with an empty segment has lost an argument, and must not match another route.
        if let Some(uri) = resolve::without_stray_slashes(request.uri())
            && request.method() != Method::DELETE
        {
            *request.uri_mut() = uri;
        }
        let response = match self.pipeline(request).await {
            Ok(response) => response,
            Err(request) => self.other(request).await,
        };
        self.http.errors.count(&response);
        response
    }
}
