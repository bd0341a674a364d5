//! Builds successful replies.

use crate::headers::SESSION_TOKEN;
use crate::{Body, Response};
use bytes::Bytes;
use http::{HeaderValue, header};
use orion_core::memory_pool::Reservation;
use orion_session::{Authorized, Called};

/// A reply body that holds its reservation until hyper has written all of it.
struct Held<B> {
    bytes: B,
    _reservation: Reservation,
}

impl<B: AsRef<[u8]>> AsRef<[u8]> for Held<B> {
    fn as_ref(&self) -> &[u8] {
        self.bytes.as_ref()
    }
}

/// Returns bytes that hold `reservation` for as long as they live.
pub fn held(bytes: impl AsRef<[u8]> + Send + 'static, reservation: Reservation) -> Bytes {
    Bytes::from_owner(Held {
        bytes,
        _reservation: reservation,
    })
}

/// Builds a 200 reply with this body.
///
/// LIMIT: the text is counted only after it is built. It can be twice as large as the reservation for its
/// values.
pub fn reply_of(buffer: Vec<u8>, mut reservation: Reservation, content_type: &'static str) -> Response {
    reservation.cover(buffer.len() as u64);
    let body = match reservation.is_free() {
        true => Body::from(buffer),
        false => Body::from(held(buffer, reservation)),
    };
    let mut response = Response::new(body);
    let content_type = HeaderValue::from_static(content_type);
    response.headers_mut().insert(header::CONTENT_TYPE, content_type);
    response
}

/// Builds a 200 reply that holds its memory reservation until it is sent. Its `x-orion-session-token` header
/// lets a later request see at least what this one saw.
pub fn of_call(
    request: &Authorized,
    called: Called<impl Into<Vec<u8>>>,
    content_type: &'static str,
) -> Response {
    let mut response = reply_of(called.output.into(), called.reservation, content_type);
    if let Ok(token) = request.session_token(called.seen).try_into() {
        response.headers_mut().insert(SESSION_TOKEN, token);
    }
    response
}

/// Builds a 200 reply with a short JSON text.
pub fn json(value: &impl serde::Serialize) -> Response {
    axum::response::IntoResponse::into_response(axum::Json(value))
}
