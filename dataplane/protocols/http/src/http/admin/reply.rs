//! Bodies and queries of the admin routes. Every error is returned as JSON with an error code.

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::{HeaderMap, Method, Uri, header};
use orion_api::Code;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::BODY_BYTES_MAX;
use crate::http::body::Reading;
use crate::http::{HttpError, Pace};
use orion_core::memory_pool::MemoryPool;
pub(super) use orion_web::admin::query;

/// A request that cannot be understood.
pub(super) fn invalid(reason: impl ToString) -> HttpError {
    HttpError::new(Code::InvalidRequest, reason.to_string())
}

/// A JSON reply. It replaces axum's `Json`, which reports a serialization failure as plain text.
pub(super) struct Json<T>(pub(super) T);

impl<T: Serialize> IntoResponse for Json<T> {
    fn into_response(self) -> Response {
        match serde_json::to_vec(&self.0) {
            Ok(bytes) => ([(header::CONTENT_TYPE, "application/json")], bytes).into_response(),
            Err(error) => HttpError::new(
                Code::Internal,
                format!("cannot serialize the response as JSON: {error}"),
            )
            .into_response(),
        }
    }
}

/// Parses the body as JSON regardless of its content type, which curl users often do not set.
pub(super) async fn body<T: DeserializeOwned>(headers: &HeaderMap, body: Body) -> Result<T, HttpError> {
    body_within(headers, body, BODY_BYTES_MAX).await
}

/// Parses a body that may be empty.
pub(super) async fn optional_body<T: DeserializeOwned + Default>(
    headers: &HeaderMap,
    body: Body,
) -> Result<T, HttpError> {
    match bytes(headers, body, BODY_BYTES_MAX).await?.trim_ascii() {
        [] => Ok(T::default()),
        json => {
            serde_json::from_slice(json).map_err(|error| invalid(format!("invalid request body: {error}")))
        }
    }
}

/// Like [`body`], with another limit.
pub(super) async fn body_within<T: DeserializeOwned>(
    headers: &HeaderMap,
    body: Body,
    bytes_max: u64,
) -> Result<T, HttpError> {
    let bytes = bytes(headers, body, bytes_max).await?;
    serde_json::from_slice(&bytes).map_err(|error| invalid(format!("invalid request body: {error}")))
}

/// Reads the whole body, up to `bytes_max`.
pub(super) async fn bytes(headers: &HeaderMap, body: Body, bytes_max: u64) -> Result<Bytes, HttpError> {
    // The connection limit bounds the memory of these bodies well enough.
    let pool = MemoryPool::unlimited();
    let reading = Reading {
        database: None,
        bytes_max,
        pace: Pace::default(),
        pool: &pool,
    };
    Ok(reading.read(headers, body).await?.0)
}

pub(super) async fn no_such_path(uri: Uri) -> HttpError {
    let message = format!(
        "the admin API has no route {:?}; see {}/openapi.json",
        uri.path(),
        orion_api::admin::ROOT
    );
    HttpError::new(Code::NotFound, message)
}

pub(super) async fn no_such_method(method: Method, uri: Uri) -> HttpError {
    HttpError::new(
        Code::MethodNotAllowed,
        format!("method {method} is not allowed on {:?}", uri.path()),
    )
}
