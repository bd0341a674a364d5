//! The HTTP transport: routes of libSQL's clients, of people with curl, and of probes.
//!
//! Life of a request: database (`resolve` knows its name, `state` finds it) → token, which its keys check → what that allows there →
//! headers (`headers`) → body, within its limits → `hrana::Service`, with the others that are ready (`cohort`) → one buffer of JSON. No middleware, and
//! pipelines do not go through the router (`front`), unless a web page sent them (`browsers`): at 60,000 requests a second each layer would be seen.
//!
//! The admin API (`admin`) and the metrics are routers of their own; [`router`] takes them. A route of this file also
//! exists under `/{database}`, where the table of the surface says so. Some clients join `base_url` and
//! path with two slashes: those are routes too.

pub mod admin;
mod body;
mod cohort;
pub mod connections;
mod cors;
mod cursor;
mod dispatch;
mod dump;
mod fair_queue;
mod forward;
mod headers;
mod health;
mod https;
mod legacy;
mod moved;
mod pace;
mod path;
mod pipeline;
mod replay;
mod resolve;
mod state;
mod status;
#[cfg(test)]
mod tests;

pub use dispatch::Dispatcher;
pub use forward::{Leader, Leaders};
pub use health::Readiness;
pub use https::Encrypted;
pub use https::{Certificate, CertificateError};
pub use pace::Pace;
pub use state::{Http, HttpSettings};
pub use status::{HttpError, status};

use crate::hrana::Databases;
use axum::routing::{any, get, post};
use axum::{Extension, Router};
use orion_api::Code;
use orion_engine::database::Purpose;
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
}

/// The same paths for the question whether a request could change anything: 200 if not. Nothing is run, and no other
/// path is found.
fn dry_runs<D: Databases>(http: Arc<Http<D>>) -> Router {
    statements().layer(Extension(Purpose::Look)).with_state(http)
}

/// Everything that is served. `others` are routes beside these: `admin::router`, behind
/// [`Http::guard_admin`], and the metrics.
pub fn router<D: Databases>(http: Arc<Http<D>>, others: Router) -> Router {
    statements()
        .route("/v1", get(health::alive))
        .route("/v2", get(health::alive))
        .route("/v3", get(health::alive))
        // Named, so that it is not taken for a database: clients that ask get a 404 and use JSON.
        .route("/v3-protobuf", any(no_such_path))
        .route("/{database}/v1", get(health::alive))
        .route("/{database}/v2", get(health::alive))
        .route("/{database}/v3", get(health::alive))
        .route("/dump", get(dump::run::<D>))
        .route("/{database}/dump", get(dump::run::<D>))
        .route("/health", get(health::alive))
        .route("/livez", get(health::live::<D>))
        .route("/readyz", get(health::ready::<D>))
        .route("/version", get(health::version::<D>))
        // For who has a database's URL only. They are about the node, and do not tell whether the name is there.
        .route("/{database}/health", get(health::alive))
        .route("/{database}/livez", get(health::live::<D>))
        .route("/{database}/readyz", get(health::ready::<D>))
        .route("/{database}/version", get(health::version::<D>))
        .with_state(http)
        .merge(others)
        .fallback(no_such_path)
        .method_not_allowed_fallback(async || {
            HttpError::new(Code::MethodNotAllowed, "this path does not take this method")
        })
}

async fn no_such_path() -> HttpError {
    HttpError::new(Code::NotFound, "there is no such path")
}
