//! Routes whose handlers run [procedures](orion_session::Procedure): those of buckets, and those on which the
//! front ends of other protocols call each other between nodes.
//!
//! If a handler returns an error unchanged, the dispatcher forwards the request where that can help.

use super::body::Arrival;
use super::headers::{self, Asked, SESSION_TOKEN};
use super::{Http, HttpError, pipeline};
use axum::body::Body;
use axum::extract::Path;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Extension, Router};
use bytes::Bytes;
use http::StatusCode;
use http::request::Parts;
use orion_engine::database::IdempotencyKey;
use orion_raft::peer::Forwarded;
use orion_session::{
    Admitted, Authorized, Called, Endpoints, Gateway, NodeDatabases, Output, Session, cancel,
};
use sha2::{Digest, Sha256};
use std::net::IpAddr;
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
    };
    let (sessions, caller) = (Arc::clone(&http.sessions), headers::caller(parts, database));
    let bytes = pipeline::held(bytes, received.body_reservation);
    Ok((Authorized::new(sessions, caller, admitted, key), bytes))
}

/// The name of the database in a request's path.
pub async fn database(parts: &mut Parts) -> Result<String, HttpError> {
    use axum::extract::FromRequestParts;
    Ok(super::path::NamePath::from_request_parts(parts, &()).await?.0)
}

/// Opens a session with the database, the token and the preferences in a request's headers.
pub fn session(gateway: &Gateway, protocol: &'static str, parts: &Parts, client: Option<IpAddr>) -> Session {
    let (caller, trace) = (
        headers::caller(parts, None),
        headers::trace_context(&parts.headers),
    );
    gateway.open(protocol, caller, client, parts.uri.path(), trace)
}

/// The token of a request.
pub fn token(parts: &Parts) -> Option<&str> {
    headers::bearer(&parts.headers)
}

/// Builds a 200 reply that holds its memory reservation until it is sent. Its `x-orion-session-token` header
/// lets a later request see at least what this one saw.
pub fn reply(
    request: &Authorized,
    called: Called<impl Into<Vec<u8>>>,
    content_type: &'static str,
) -> Response {
    let mut response = pipeline::reply_of(called.output.into(), called.reservation, content_type);
    if let Ok(token) = request.session_token(called.seen).try_into() {
        response.headers_mut().insert(SESSION_TOKEN, token);
    }
    response
}

/// The routes of a protocol's `endpoints`.
pub fn router(http: &Arc<Http<NodeDatabases>>, endpoints: &Arc<dyn Endpoints>) -> Router {
    endpoints.routes().iter().fold(Router::new(), |router, route| {
        let (http, endpoints) = (Arc::clone(http), Arc::clone(endpoints));
        let answer = async move |parts: Parts, body: Body| {
            let (mut request, body) = receive(&http, None, &parts, body).await?;
            Ok::<_, HttpError>(match endpoints.answer(route, &mut request, body).await? {
                Output::Called(called) => reply(&request, called, "application/octet-stream"),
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
