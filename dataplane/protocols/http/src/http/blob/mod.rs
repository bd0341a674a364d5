//! The blob API: reads and writes parts of a value, on a stream.
//!
//! `json` has the routes with JSON bodies, and `raw` those whose body is the bytes themselves.
//!
//! Every reply that leaves the stream open has the next baton in `x-orion-baton`. That includes the reply to
//! an operation that failed, for example because of its range. An error without that header has ended the
//! stream, or has not reached it.

mod json;
mod raw;

use super::state::{Admitted, Http};
use super::status::HttpError;
use crate::hrana::{BlobRequest, BlobResult, BlobStream, Databases};
use axum::Router;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use http::{HeaderName, HeaderValue};
use orion_api::hrana::{self, Envelope};
use orion_engine::database;
use std::sync::Arc;

const BATON: HeaderName = HeaderName::from_static("x-orion-baton");

pub(super) fn routes<D: Databases>(prefix: &str) -> Router<Arc<Http<D>>> {
    let routes = [
        ("open", post(json::run::<D, json::Open>)),
        ("read", post(json::run::<D, json::Read>)),
        ("write", post(json::run::<D, json::Write>)),
        ("reopen", post(json::run::<D, json::Reopen>)),
        ("close", post(json::run::<D, json::Close>)),
        ("read-bytes", get(raw::read_bytes::<D>)),
        ("write-bytes", post(raw::write_bytes::<D>)),
        ("read-stream", get(raw::read_stream::<D>)),
        ("write-stream", post(raw::write_stream::<D>)),
    ];
    let add = |router: Router<_>, (name, route)| router.route(&format!("{prefix}/{name}"), route);
    routes.into_iter().fold(Router::new(), add)
}

/// Why a request failed.
enum Failure {
    /// The stream has ended, or was not reached.
    Request(HttpError),
    /// An operation failed, and the stream goes on with this baton.
    Operation(HttpError, String),
}

impl From<HttpError> for Failure {
    fn from(error: HttpError) -> Failure {
        Failure::Request(error)
    }
}

impl From<database::Error> for Failure {
    fn from(error: database::Error) -> Failure {
        Failure::Request(error.into())
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        match self {
            Failure::Request(error) => error.into_response(),
            Failure::Operation(error, baton) => with_baton(error.into_response(), &baton),
        }
    }
}

fn with_baton(mut response: Response, baton: &str) -> Response {
    // A baton is base64, so it is a valid header value.
    response
        .headers_mut()
        .extend(HeaderValue::try_from(baton).map(|value| (BATON, value)));
    response
}

/// The state of a stream after a request.
struct Released {
    baton: String,
    envelope: Option<Envelope>,
}

fn release<D: Databases>(
    http: &Http<D>,
    admitted: &Admitted<D::Database>,
    stream: BlobStream<D::Database>,
) -> Released {
    let (baton, answer) = http.service.release(stream);
    let envelope = answer.map(|answer| http.envelope(&answer, admitted));
    Released { baton, envelope }
}

/// Returns the stream after a failed operation. A stream that the request would have opened is dropped.
fn failed<D: Databases>(http: &Http<D>, stream: BlobStream<D::Database>, error: hrana::Error) -> Failure {
    match stream.next_baton() {
        Some(_) => Failure::Operation(error.into(), http.service.release(stream).0),
        None => Failure::Request(error.into()),
    }
}

/// Runs one operation on the stream of `baton`.
async fn operate<D: Databases>(
    http: &Http<D>,
    admitted: &Admitted<D::Database>,
    baton: Option<&str>,
    request: BlobRequest,
) -> Result<(BlobResult, Released), Failure> {
    let (database, options) = (&admitted.database, &admitted.asked.options);
    let _permit = http.permit(database, baton)?;
    let mut stream = http.service.blob_stream(database, baton, options).await?;
    match http.service.blob(&mut stream, request, options).await? {
        Ok(result) => Ok((result, release(http, admitted, stream))),
        Err(error) => Err(failed(http, stream, error)),
    }
}
