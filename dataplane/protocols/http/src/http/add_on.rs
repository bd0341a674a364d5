//! Helpers for routes in other crates, which serve a request by sending requests to their own server.

use super::Pace;
use super::body::Reading;
use super::path::NamePath;
use super::status::HttpError;
use axum::body::Body;
use axum::extract::FromRequestParts;
use bytes::Bytes;
use http::request::Parts;
use http::{HeaderMap, header};
use orion_api::client::{self, Client};
use orion_api::{Code, DatabaseName, Moment};
use orion_core::memory_pool::MemoryPool;

/// Returns a client for the database in the request's path, with the request's token.
pub async fn client_of(server: &Client, parts: &mut Parts) -> Result<Client, HttpError> {
    let NamePath(name) = NamePath::from_request_parts(parts, &()).await?;
    // The name becomes a part of other paths.
    let invalid = |why: String| HttpError::new(Code::InvalidRequest, why);
    let (database, moment) = Moment::split(&name);
    (database.parse::<DatabaseName>()).map_err(|error| invalid(error.to_string()))?;
    let name = match moment.map(str::parse::<Moment>) {
        Some(moment) => format!(
            "{database}@{}",
            moment.map_err(|error| invalid(error.to_string()))?
        ),
        None => name,
    };
    let authorization = parts.headers.get(header::AUTHORIZATION).cloned();
    Ok(server.with_database(&name).with_authorization(authorization))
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

impl From<client::Error> for HttpError {
    fn from(error: client::Error) -> HttpError {
        let code = error.code().unwrap_or(Code::Unavailable);
        match error {
            client::Error::Refused { message, .. } => HttpError::new(code, message),
            client::Error::Statement(error) => error.into(),
            other => HttpError::new(code, other.to_string()),
        }
    }
}
