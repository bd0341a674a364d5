//! The HTTP routes.
//!
//! Every path starts with the database. Without it, `/kv/dump` would be both a key and the dump of a database
//! named `kv`.

mod buckets;
mod keys;
mod merge;
mod request;
mod settings;

use crate::Server;
use crate::store::BUILT_IN;
use axum::response::Response;
use axum::routing::{get, post};
use axum::{Extension, Router};
use orion_api::Code;
use orion_http::http::HttpError;
use request::BuiltIn;
use serde::Serialize;
use std::sync::Arc;

type Reply = Result<Response, HttpError>;

/// The reply to a DELETE. A missing target is no error, because the delete can still affect a key's peers.
///
/// A second PUT or DELETE could undo another client's write. So a node that loses the reply to a forwarded
/// one repeats it only if it has an idempotency key, and otherwise returns `ORION_COMMIT_UNKNOWN`.
#[derive(Serialize)]
struct Deleted {
    deleted: bool,
}

pub(crate) fn router() -> Router<Arc<Server>> {
    let bucket = get(buckets::get).patch(buckets::update).delete(buckets::delete);
    let router = key_routes("bucket/{bucket}")
        .route("/{database}/buckets", get(buckets::list).post(buckets::create))
        .route("/{database}/buckets/{bucket}", bucket)
        .route("/{database}/buckets/{bucket}/merge", post(merge::merge));
    let built_in = BUILT_IN.map(|(name, _)| key_routes(name).route_layer(Extension(BuiltIn(name))));
    built_in.into_iter().fold(router, Router::merge)
}

fn key_routes(bucket: &str) -> Router<Arc<Server>> {
    let path = |suffix| format!("/{{database}}/{bucket}/{{key}}{suffix}");
    Router::new()
        .route(&path(""), get(keys::get).put(keys::put).delete(keys::delete))
        .route(&path("/add"), post(keys::add))
        .route(&path("/remove"), post(keys::remove))
        .route(&path("/increment"), post(keys::increment))
        .route(&path("/decrement"), post(keys::decrement))
}

fn invalid(message: impl ToString) -> HttpError {
    HttpError::new(Code::InvalidRequest, message.to_string())
}
