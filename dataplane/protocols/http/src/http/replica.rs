//! The routes that libSQL's embedded replicas pull from: `info`, `export` and `sync`.
//!
//! A client reads each reply completely before it applies it. A reply to `sync` is one whole transaction,
//! whatever range of frames the client has asked for, so that no state is needed between two requests.

use super::fair_queue;
use super::fragile::Generation;
use super::pipeline::reply_of;
use super::state::{Admitted, Http};
use super::status::HttpError;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Extension, Json, Router};
use futures::{TryStreamExt, stream};
use http::request::Parts;
use http::{Method, Request, StatusCode, Uri, header};
use orion_api::Code;
use orion_core::replica::Position;
use orion_engine::database::{Database, Databases, Pull, Transfer};
use serde::Deserialize;
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// Stands in a path for a request that names no database there. See [`with_database_segment`].
const UNNAMED: &str = "_";

/// LIMIT: the replies that are streamed at once. Each holds a few MiB, and the overlay of its version.
const STREAMS_MAX: usize = 16;

/// How long a long reply waits for one of the others to end.
const STREAM_WAIT: Duration = Duration::from_secs(10);

const OCTETS: &str = "application/octet-stream";

pub(super) struct Replicas {
    pub(super) http: Arc<Http<Arc<Databases>>>,
    streams: Arc<Semaphore>,
}

pub(super) type Server = State<Arc<Replicas>>;

/// The parameters of all routes. They are parsed by hand, so that an error has a code.
#[derive(Deserialize)]
pub(super) struct Segments {
    database: String,
    generation: Option<String>,
    start: Option<String>,
}

impl Segments {
    pub(super) fn name(&self) -> Option<&str> {
        Some(self.database.as_str()).filter(|name| *name != UNNAMED)
    }
}

pub(super) type InPath = Result<Path<Segments>, axum::extract::rejection::PathRejection>;

pub(super) fn segments(path: InPath) -> Result<Segments, HttpError> {
    let Path(segments) = path.map_err(|why| HttpError::new(Code::InvalidRequest, why.body_text()))?;
    Ok(segments)
}

/// Returns the routes of embedded replicas. They check the database's tokens themselves.
pub fn router(http: Arc<Http<Arc<Databases>>>) -> Router {
    let streams = Arc::new(Semaphore::new(STREAMS_MAX));
    Router::new()
        .route("/{database}/info", get(info))
        .route("/{database}/export/{generation}", get(export))
        .route(
            "/{database}/sync/{generation}/{start}/{end}",
            get(sync).post(push),
        )
        .route("/{database}/sync/{generation}/{start}/{end}/{baton}", post(push))
        .route("/{database}/pull-updates", post(super::sync::pull))
        .with_state(Arc::new(Replicas { http, streams }))
}

/// Inserts [`UNNAMED`] into the path of a replica's request that has no database segment. Routes for those
/// paths would hide the routes of databases that are named `info`, `export` or `sync`.
pub(super) fn with_database_segment(request: &Request<Body>) -> Option<Uri> {
    let path = request.uri().path();
    let has_numbers = |prefix: &str, count: usize| {
        let is_number = |text: &&str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        let rest = path.strip_prefix(prefix);
        rest.is_some_and(|rest| rest.split('/').take_while(is_number).count() >= count)
    };
    let is_info = path == "/info"
        && request.method() == Method::GET
        && !request.headers().contains_key(header::UPGRADE);
    // A database of this name takes its legacy batches as JSON.
    let is_protobuf = |value: &http::HeaderValue| value == "application/protobuf";
    let is_pull = path == "/pull-updates"
        && request
            .headers()
            .get(header::CONTENT_TYPE)
            .is_some_and(is_protobuf);
    if !is_info && !is_pull && !has_numbers("/export/", 1) && !has_numbers("/sync/", 3) {
        return None;
    }
    let mut parts = request.uri().clone().into_parts();
    parts.path_and_query = Some(format!("/{UNNAMED}{path}").parse().ok()?);
    Uri::from_parts(parts).ok()
}

impl Replicas {
    async fn admit(
        &self,
        parts: &Parts,
        path: InPath,
    ) -> Result<(Admitted<Arc<Database>>, Segments), HttpError> {
        let segments = segments(path)?;
        let admitted = self.http.admit(parts, segments.name()).await?;
        fair_queue::line_up(&admitted.database).await;
        Ok((admitted, segments))
    }

    pub(super) async fn reply(
        &self,
        database: &Arc<Database>,
        mut transfer: Transfer,
    ) -> Result<Response, HttpError> {
        if transfer.is_read() {
            let body = transfer.next_chunk().await?.unwrap_or_default();
            return Ok(reply_of(
                body,
                self.http.service.new_reservation(database),
                OCTETS,
            ));
        }
        let permit = tokio::time::timeout(STREAM_WAIT, Arc::clone(&self.streams).acquire_owned());
        let Ok(Ok(permit)) = permit.await else {
            let message = format!(
                "this node is already sending {STREAMS_MAX} large replies to embedded replicas; try again"
            );
            return Err(HttpError::new(Code::Overloaded, message));
        };
        let chunks = stream::try_unfold((transfer, permit), async |(mut transfer, permit)| {
            let chunk = transfer.next_chunk().await?;
            Ok::<_, orion_engine::database::Error>(chunk.map(|chunk| (chunk, (transfer, permit))))
        });
        // The reply has started, so the client sees only a truncated body.
        let name = database.name().to_owned();
        let chunks = chunks.inspect_err(move |error| {
            tracing::warn!(database = name, %error, "a reply to an embedded replica failed before it was complete");
        });
        Ok(([(header::CONTENT_TYPE, OCTETS)], Body::from_stream(chunks)).into_response())
    }
}

fn counted_from_one(what: &str, text: Option<&str>) -> Result<u32, HttpError> {
    let number = text.and_then(|text| text.parse::<i32>().ok());
    let number = number.filter(|number| *number > 0).map(i32::unsigned_abs);
    number.ok_or_else(|| {
        let message = format!("the {what} must be a number from 1 to {}", i32::MAX);
        HttpError::new(Code::InvalidRequest, message)
    })
}

async fn info(State(server): Server, path: InPath, parts: Parts) -> Result<Response, HttpError> {
    let (admitted, _) = server.admit(&parts, path).await?;
    let database = admitted.database;
    let generation = match database.new_generation() {
        Ok(generation) => generation,
        Err(error) if error.code != Code::NotLeader => return Err(error.into()),
        Err(_) if !database.knows_leader() => database.generation_without_leader(),
        // The leader offers each range to one client at a time, so ask it first.
        Err(error) => {
            let fallback = Extension(Generation(database.generation_without_leader()));
            return Ok((fallback, HttpError::from(error)).into_response());
        }
    };
    Ok(Json(json!({"current_generation": generation})).into_response())
}

async fn export(State(server): Server, path: InPath, parts: Parts) -> Result<Response, HttpError> {
    let (Admitted { database, asked, .. }, segments) = server.admit(&parts, path).await?;
    let generation = counted_from_one("generation", segments.generation.as_deref())?;
    let _permit = server.http.permit(&database, None)?;
    let transfer = database.export_to_replica(generation, &asked.options).await?;
    server.reply(&database, transfer).await
}

async fn sync(State(server): Server, path: InPath, parts: Parts) -> Result<Response, HttpError> {
    let (Admitted { database, asked, .. }, segments) = server.admit(&parts, path).await?;
    let at = Position {
        generation: counted_from_one("generation", segments.generation.as_deref())?,
        frames: counted_from_one("first frame", segments.start.as_deref())? - 1,
    };
    let _permit = server.http.permit(&database, None)?;
    match database.pull(at, &asked.options).await? {
        Pull::Frames(transfer) => server.reply(&database, transfer).await,
        // The protocol reports the end of the log with this status.
        Pull::End(newest) => {
            Ok((StatusCode::BAD_REQUEST, Json(json!({"generation": newest}))).into_response())
        }
    }
}

async fn push(State(server): Server, path: InPath, parts: Parts) -> Result<Response, HttpError> {
    server.admit(&parts, path).await?;
    let message = "offline writes are not supported: open the embedded replica without the offline option, so that it sends its writes to the server, or use Turso Sync";
    Err(HttpError::new(Code::InvalidRequest, message))
}

/// Answers a client that has fallen back to libsql-server's replication over gRPC, with the status
/// UNIMPLEMENTED.
pub(super) fn refuse_grpc() -> Response {
    let message = "replication over gRPC is not supported; the client tries it when GET /info fails, so check the database name and the token";
    let headers = [
        ("content-type", "application/grpc-web+proto"),
        ("grpc-status", "12"),
        ("grpc-message", message),
    ];
    headers.into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_paths_of_replicas_get_a_database_segment() {
        let rewritten = |method: &str, path: &str| {
            let request = Request::builder().method(method).uri(path).body(Body::empty());
            with_database_segment(&request.expect("a request")).map(|uri| uri.to_string())
        };
        for (method, path) in [
            ("GET", "/info"),
            ("GET", "/export/7"),
            ("GET", "/sync/7/1/129"),
            ("POST", "/sync/7/1/2/b"),
        ] {
            assert_eq!(rewritten(method, path), Some(format!("/_{path}")));
        }
        for (method, path) in [
            ("POST", "/info"),
            ("GET", "/info/info"),
            ("GET", "/export/dump"),
            ("GET", "/export/v2"),
            ("GET", "/export/export/7"),
            ("POST", "/sync/v2/blob/open"),
            ("GET", "/sync/sync/7/1/129"),
        ] {
            assert_eq!(rewritten(method, path), None, "{method} {path}");
        }
    }
}
