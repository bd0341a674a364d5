//! The opening handshake (RFC 6455, section 4.2), on `/` and `/{database}`.
//!
//! The handshake does not look at the database. Browsers cannot send a token in it, so the token arrives with
//! `hello`, and a client without a token must not learn which databases exist.

use super::session;
use crate::hrana::Databases;
use crate::http::connections::Upgrade;
use crate::http::headers::{self, IDEMPOTENCY_KEY};
use crate::http::{Dispatcher, HttpError};
use axum::body::Body;
use axum::response::Response;
use http::request::Parts;
use http::{HeaderMap, HeaderName, Method, Request, StatusCode, header};
use orion_api::Code;
use orion_session::observe::current;
use orion_wire::Encoding;
use std::sync::Arc;
use tungstenite::handshake::derive_accept_key;

/// A subprotocol of Hrana. Every version is served with all requests of the newest one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Subprotocol {
    name: &'static str,
    pub version: u8,
    pub encoding: Encoding,
}

/// The preferred one is first.
const SUBPROTOCOLS: [Subprotocol; 4] = [
    Subprotocol::new("hrana3-protobuf", 3, Encoding::Protobuf),
    Subprotocol::new("hrana3", 3, Encoding::Json),
    Subprotocol::new("hrana2", 2, Encoding::Json),
    Subprotocol::FIRST,
];

impl Subprotocol {
    /// This version also applies if the client names none.
    const FIRST: Subprotocol = Subprotocol::new("hrana1", 1, Encoding::Json);

    const fn new(name: &'static str, version: u8, encoding: Encoding) -> Subprotocol {
        Subprotocol {
            name,
            version,
            encoding,
        }
    }
}

/// Whether the request asks for a WebSocket on a path that has one.
pub(in crate::http) fn is_handshake(request: &Request<Body>) -> bool {
    request.method() == Method::GET
        && lists(request.headers(), header::UPGRADE, "websocket")
        && request.uri().path().matches('/').count() == 1
}

/// Returns the 101 reply, which carries the code that serves the socket.
pub(in crate::http) fn accept<D: Databases>(
    dispatcher: &Arc<Dispatcher<D>>,
    mut parts: Parts,
) -> Result<Response, HttpError> {
    let headers = &parts.headers;
    let key = headers.get(header::SEC_WEBSOCKET_KEY);
    let key = key.ok_or_else(|| refused("the header Sec-WebSocket-Key is missing"))?;
    if !lists(headers, header::SEC_WEBSOCKET_VERSION, "13") {
        return Err(refused("the header Sec-WebSocket-Version must be 13"));
    }
    if headers.contains_key(IDEMPOTENCY_KEY) {
        return Err(refused("an idempotency key is supported only for pipelines"));
    }
    let mut response = Response::builder()
        .status(StatusCode::SWITCHING_PROTOCOLS)
        .header(header::CONNECTION, "upgrade")
        .header(header::UPGRADE, "websocket")
        .header(header::SEC_WEBSOCKET_ACCEPT, derive_accept_key(key.as_bytes()));
    let mut subprotocol = Subprotocol::FIRST;
    if headers.contains_key(header::SEC_WEBSOCKET_PROTOCOL) {
        let mut known = SUBPROTOCOLS.into_iter();
        subprotocol = known
            .find(|known| lists(headers, header::SEC_WEBSOCKET_PROTOCOL, known.name))
            .ok_or_else(|| refused("the subprotocol must be hrana3-protobuf, hrana3, hrana2 or hrana1"))?;
        response = response.header(header::SEC_WEBSOCKET_PROTOCOL, subprotocol.name);
    }
    // Clients encode the `@` and the colons in the name of a view of the past.
    let name = percent_encoding::percent_decode_str(parts.uri.path().trim_matches('/')).decode_utf8_lossy();
    let mut caller = headers::caller(&parts, Some(&*name).filter(|name| !name.is_empty()));
    // The messages are no navigation of a browser, whatever the method of the handshake suggests.
    parts.method = Method::POST;
    if let Err(error) = dispatcher.http().check_page(&parts) {
        caller.name = Err(error.into());
    }
    let path = format!("{}/", parts.uri.path().trim_end_matches('/'));
    let trace = headers::trace_context(&parts.headers);
    let client = (dispatcher.gateway()).open("WebSocket", caller, current::client(), &path, trace);
    let http = Arc::clone(dispatcher.http());
    let upgrade = Upgrade::new(move |upgraded| {
        Box::pin(session::serve(
            upgraded,
            Arc::clone(&http),
            client.clone(),
            subprotocol,
        ))
    });
    let response = response.extension(upgrade).body(Body::empty());
    response.map_err(|error| HttpError::new(Code::Internal, error.to_string()))
}

/// Whether a header's comma-separated list contains `token`.
fn lists(headers: &HeaderMap, name: HeaderName, token: &str) -> bool {
    let values = headers.get_all(name).into_iter();
    let mut tokens = values
        .filter_map(|value| value.to_str().ok())
        .flat_map(|list| list.split(','));
    tokens.any(|listed| listed.trim().eq_ignore_ascii_case(token))
}

fn refused(why: &str) -> HttpError {
    HttpError::new(Code::InvalidRequest, format!("cannot open a WebSocket: {why}"))
}
