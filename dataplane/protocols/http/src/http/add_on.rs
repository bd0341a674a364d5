//! Helpers for routes in other crates, which serve a request by sending requests to their own server.

use super::Pace;
use super::body::Reading;
use super::path::NamePath;
use super::status::HttpError;
use axum::body::Body;
use axum::extract::FromRequestParts;
use bytes::Bytes;
use http::HeaderMap;
use http::request::Parts;
use orion_api::client::Client;
use orion_core::memory_pool::MemoryPool;

/// Returns a client for the database in the request's path, with the request's token.
pub async fn client_of(server: &Client, parts: &mut Parts) -> Result<Client, HttpError> {
    let NamePath(name) = NamePath::from_request_parts(parts, &()).await?;
    orion_web::client_for(server, name, &parts.headers)
}

/// Reads a body that is too small to need a reservation in the memory pool.
pub async fn read_small_body(
    headers: &HeaderMap,
    body: Body,
    bytes_max: u64,
    pace: Pace,
) -> Result<Bytes, HttpError> {
    let reading = Reading {
        bytes_max,
        pace,
        pool: &MemoryPool::unlimited(),
        database: None,
    };
    Ok(reading.read(headers, body).await?.0)
}
