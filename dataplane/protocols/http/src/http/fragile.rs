//! [`Fragile`] requests, whose clients do not recover from a temporary error status. They get such an error
//! in a reply with status 200.

use axum::body::Body;
use axum::response::Response;
use http::{HeaderValue, Method, Request, StatusCode, header};
use serde_json::{Map, Value};

/// How long an EventSource waits before it connects again. This is the `Retry-After` of other replies.
const RETRY_MS: u32 = 1000;

/// An error's body is much shorter.
const ERROR_BYTES_MAX: usize = 64 << 10;

/// A request that must not get a temporary error status.
pub(super) enum Fragile {
    /// `GET /info`. After an error, an embedded replica tries gRPC, which creates files that it cannot open
    /// later.
    ReplicaInfo,
    /// A subscriber that resumes the change feed after this id. An EventSource stops for good at any status
    /// but 200.
    Reconnect(String),
}

/// An extension of an error reply to `GET /info`: the generation to offer if no leader answers.
#[derive(Clone, Copy)]
pub(super) struct Generation(pub u32);

impl Fragile {
    pub(super) fn of<B>(request: &Request<B>) -> Option<Fragile> {
        if request.method() != Method::GET || request.headers().contains_key(header::UPGRADE) {
            return None;
        }
        let mut segments = request.uri().path().split('/').filter(|it| !it.is_empty());
        match [segments.next(), segments.next(), segments.next()] {
            [Some("info"), None, _] | [_, Some("info"), None] => Some(Fragile::ReplicaInfo),
            [_, Some("changes"), None] => {
                let id = request.headers().get("last-event-id")?.to_str().ok()?;
                (!id.is_empty()).then(|| Fragile::Reconnect(id.to_owned()))
            }
            _ => None,
        }
    }

    /// Converts a temporary error, and returns any other response as it is.
    pub(super) async fn adapt(self, response: Response) -> Response {
        let status = response.status();
        if !status.is_server_error()
            && ![StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_MANY_REQUESTS].contains(&status)
        {
            return response;
        }
        let (mut head, body) = response.into_parts();
        let body = axum::body::to_bytes(body, ERROR_BYTES_MAX)
            .await
            .unwrap_or_default();
        let mut error: Map<String, Value> = serde_json::from_slice(&body).unwrap_or_default();
        let (content_type, text) = match self {
            // A replica that has its files opens with generation 0. A new one fails before it creates any.
            Fragile::ReplicaInfo => {
                let generation = head.extensions.get::<Generation>().map_or(0, |it| it.0);
                error.insert("current_generation".to_owned(), generation.into());
                ("application/json", Value::from(error).to_string())
            }
            // An event without an id may make the client forget its position.
            Fragile::Reconnect(id) => (
                "text/event-stream",
                format!(
                    "retry: {RETRY_MS}\nevent: error\nid: {id}\ndata: {}\n\n",
                    Value::from(error)
                ),
            ),
        };
        head.status = StatusCode::OK;
        head.headers.remove(header::CONTENT_LENGTH);
        for (name, value) in [
            (header::CONTENT_TYPE, content_type),
            (header::CACHE_CONTROL, "no-store"),
        ] {
            head.headers.insert(name, HeaderValue::from_static(value));
        }
        Response::from_parts(head, Body::from(text))
    }
}
