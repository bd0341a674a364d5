//! Routes whose handlers run [procedures](orion_session::Procedure): those of buckets, and those on which the
//! front ends of other protocols call each other between nodes.
//!
//! If a handler returns an error unchanged, the dispatcher forwards the request where that can help.

use super::body::Arrival;
use super::headers::{self, Asked};
use super::{Http, HttpError, pipeline};
use axum::body::Body;
use axum::extract::Path;
use axum::response::IntoResponse;
use axum::routing::post;
use axum::{Extension, Router};
use bytes::Bytes;
use http::StatusCode;
use http::request::Parts;
use orion_engine::database::IdempotencyKey;
use orion_raft::peer::Forwarded;
use orion_session::{Admitted, Authorized, Endpoints, NodeDatabases, Output, cancel};
use sha2::{Digest, Sha256};
use std::sync::Arc;

/// Authorizes a request, and then reads its body. `database` is the name in its path.
pub async fn receive(
    http: &Http<NodeDatabases>,
    database: Option<&str>,
    parts: &Parts,
    body: Body,
) -> Result<(Authorized, Bytes), HttpError> {
    let copy = |_: &mut Asked, bytes: &[u8]| Ok(Bytes::copy_from_slice(bytes));
    let mut body = Arrival::of(parts, body);
    let (received, bytes) = http.receive(database, parts, &mut body, copy, |_| 1).await?;
    let key = received.asked.idempotency_key.map(|key| {
        let hash = Sha256::new_with_prefix(format!("{} {}\n", parts.method, parts.uri.path()));
        let request_hash = hash.chain_update(&bytes).finalize().into();
        pipeline::bound_to_rights(IdempotencyKey { key, request_hash }, &received.asked.options)
    });
    let admitted = Admitted {
        database: received.database,
        name: received.name,
        options: received.asked.options,
        default_version: received.default_version,
        calls: received.calls,
    };
    let (sessions, caller) = (Arc::clone(&http.sessions), headers::caller(parts, database));
    let bytes = pipeline::held(bytes, received.body_reservation);
    Ok((Authorized::new(sessions, caller, admitted, key), bytes))
}

/// The routes of a protocol's `endpoints`.
pub fn router(http: &Arc<Http<NodeDatabases>>, endpoints: &Arc<dyn Endpoints>) -> Router {
    endpoints.routes().iter().fold(Router::new(), |router, route| {
        let (http, endpoints) = (Arc::clone(http), Arc::clone(endpoints));
        let answer = async move |mut parts: Parts, body: Body| {
            parts.extensions.insert(endpoints.entrance());
            let (mut request, body) = receive(&http, None, &parts, body).await?;
            Ok::<_, HttpError>(match endpoints.answer(route, &mut request, body).await? {
                Output::Called(called) => {
                    orion_web::reply::of_call(&request, called, "application/octet-stream")
                }
                Output::Bytes(bytes) => bytes.into_response(),
            })
        };
        router.route(route, post(answer))
    })
}

/// The route on which other members, and other servers of a fleet, pass on cancel requests. The key is the proof
/// of the right, as on the PostgreSQL port.
pub fn cancel_router(registry: Arc<cancel::Registry>, is_in_fleet: bool) -> Router {
    let cancel = async move |peer: Option<Extension<Forwarded>>, Path(key): Path<cancel::Key>| {
        let is_found = match peer {
            Some(_) => registry.cancel_here(key),
            None => is_in_fleet && registry.cancel_in_groups(key).await,
        };
        if is_found {
            StatusCode::OK
        } else {
            StatusCode::NOT_FOUND
        }
    };
    Router::new().route(&format!("{}/{{pid}}/{{secret}}", cancel::ROUTE), post(cancel))
}
