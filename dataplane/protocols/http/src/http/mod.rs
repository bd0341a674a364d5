//! The HTTP transport: the routes for libSQL's clients, for curl users and for probes.
//!
//! A request passes through these steps:
//!
//! 1. `resolve` and `headers` of `orion-web` read the database name, the token and the options.
//! 2. `state` has the session layer admit the request.
//! 3. `body` reads the body within its limits.
//! 4. The session layer runs the request, together with the others that are ready.
//! 5. The reply is written into one buffer.
//!
//! There is no middleware, because every layer adds a measurable cost to a short request. For the same
//! reason, pipelines bypass the router (`dispatch`) unless a web page sent them (`cors`).
//!
//! A WebSocket (`socket`) has a session, like a connection of any other protocol.
//!
//! The admin API (`admin`) and the metrics are separate routers, which [`router`] merges. Most routes of this
//! file also exist under `/{database}`. Some clients join `base_url` and the path with two slashes, so those
//! paths are routes too.

mod add_on;
pub mod admin;
mod blob;
mod body;
mod cors;
mod cursor;
mod dispatch;
mod dump;
mod entries;
mod forward;
mod fragile;
mod health;
pub mod insights;
mod legacy;
mod loopback;
mod mount;
mod observe;
mod path;
mod pipeline;
pub mod procedures;
mod push;
mod replay;
pub mod replica;
mod server;
mod socket;
mod state;
mod sync;
#[cfg(test)]
mod tests;
mod usage;
mod v1;

pub use add_on::{client_of, read_small_body};
pub use dispatch::Dispatcher;
pub use loopback::Loopback;
pub use mount::mount;
pub use observe::Observer;
pub use orion_web::{HttpError, Readiness, status};
pub use server::Server;
pub use state::{Http, HttpSettings};
pub use sync::is_pull;

use crate::hrana::Databases;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Extension, Router};
use http::{HeaderMap, header};
use orion_api::Code;
use orion_engine::database::Purpose;
use orion_listener::{Pace, connections};
use orion_session::{cohort, fair_queue};
use orion_web::{headers, resolve};
use std::sync::Arc;

/// Everything that runs SQL, except a dump.
fn statements<D: Databases>() -> Router<Arc<Http<D>>> {
    Router::new()
        .route("/", post(legacy::batch::<D>))
        .route("/{database}", post(legacy::batch::<D>))
        .route("/{database}/", post(legacy::batch::<D>))
        .route("/v2/pipeline", post(pipeline::run::<D>))
        .route("/v3/pipeline", post(pipeline::run::<D>))
        .route("/{database}/v2/pipeline", post(pipeline::run::<D>))
        .route("/{database}/v3/pipeline", post(pipeline::run::<D>))
        .route("/{database}//v2/pipeline", post(pipeline::run::<D>))
        .route("/{database}//v3/pipeline", post(pipeline::run::<D>))
        .route("/v3/cursor", post(cursor::run::<D>))
        .route("/{database}/v3/cursor", post(cursor::run::<D>))
        .route("/{database}//v3/cursor", post(cursor::run::<D>))
        .route("/v1/execute", post(v1::execute::<D>))
        .route("/v1/batch", post(v1::batch::<D>))
        .route("/{database}/v1/execute", post(v1::execute::<D>))
        .route("/{database}/v1/batch", post(v1::batch::<D>))
        .route("/v3-protobuf/pipeline", post(pipeline::run_protobuf::<D>))
        .route("/v3-protobuf/cursor", post(cursor::run_protobuf::<D>))
        .route(
            "/{database}/v3-protobuf/pipeline",
            post(pipeline::run_protobuf::<D>),
        )
        .route("/{database}/v3-protobuf/cursor", post(cursor::run_protobuf::<D>))
}

/// The SQL routes as dry runs, which return 200 if a request cannot change anything. No statement runs, and
/// no other path matches.
fn dry_runs<D: Databases>(http: Arc<Http<D>>) -> Router {
    statements().layer(Extension(Purpose::Look)).with_state(http)
}

/// Returns all routes. `others` has the additional ones: `admin::router`, behind [`Http::guard_admin`], and
/// the metrics.
pub fn router<D: Databases>(http: Arc<Http<D>>, others: Router) -> Router {
    statements()
        .merge(blob::routes("/v2/blob"))
        .merge(blob::routes("/{database}/v2/blob"))
        .route("/v1", get(health::alive))
        .route("/v2", get(health::alive))
        .route("/v3", get(health::alive))
        .route("/v3-protobuf", get(health::alive))
        .route("/{database}/v1", get(health::alive))
        .route("/{database}/v2", get(health::alive))
        .route("/{database}/v3", get(health::alive))
        .route("/{database}/v3-protobuf", get(health::alive))
        .route("/dump", get(dump::run::<D>))
        .route("/{database}/dump", get(dump::run::<D>))
        .route("/health", get(health::alive))
        .route("/livez", get(health::live::<D>))
        .route("/readyz", get(health::ready::<D>))
        .route("/version", get(health::version::<D>))
        // For clients that only have a database's URL. These routes describe the node, and do not reveal
        // whether the database exists.
        .route("/{database}/health", get(health::alive))
        .route("/{database}/livez", get(health::live::<D>))
        .route("/{database}/readyz", get(health::ready::<D>))
        .route("/{database}/version", get(health::version::<D>))
        .with_state(http)
        .merge(others)
        .fallback(no_such_path)
        .method_not_allowed_fallback(async || {
            HttpError::new(Code::MethodNotAllowed, "this method is not allowed on this path")
        })
}

async fn no_such_path(headers: HeaderMap) -> Response {
    let content_type = headers.get(header::CONTENT_TYPE);
    match content_type.is_some_and(|it| it.as_bytes().starts_with(b"application/grpc")) {
        true => replica::refuse_grpc(),
        false => HttpError::new(Code::NotFound, "there is no such path").into_response(),
    }
}
