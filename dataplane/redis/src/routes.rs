//! The HTTP routes between nodes. A request carries its client's token, and gets no more access than that.
//!
//! Nodes of different releases call each other, so an incompatible body needs a new version in the path.

use crate::Server;
use crate::batch::Batch;
use crate::error::Error;
use crate::pubsub::{self, Message};
use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::http::request::Parts;
use axum::http::{Request, Uri};
use axum::response::Response;
use axum::routing::post;
use orion_api::Code;
use orion_core::contention::block_in_place_if;
use orion_http::http::HttpError;
use std::sync::Arc;

/// Runs a batch.
pub(crate) const BATCH: &str = "/_orion/redis/v1/batch";

/// Sends a message to the subscribers on all members, and returns their number.
pub(crate) const PUBLISH: &str = "/_orion/redis/v1/publish";

/// Does the same for the subscribers on this node only.
pub(crate) const DELIVER: &str = "/_orion/redis/v1/deliver";

/// Parsing a larger body would delay the other tasks of its thread.
const LARGE_BYTES: usize = 256 << 10;

pub(crate) fn router() -> Router<Arc<Server>> {
    Router::new()
        .route(BATCH, post(batch))
        .route(PUBLISH, post(publish))
        .route(DELIVER, post(deliver))
}

async fn batch(State(server): State<Arc<Server>>, parts: Parts, body: Body) -> Result<Response, HttpError> {
    let (mut authorized, body) = server.gateway.receive(None, &parts, body).await?;
    let batch = block_in_place_if(body.len() > LARGE_BYTES, || Batch::decode(&body)).map_err(invalid)?;
    let called = authorized.call(batch).await;
    server.sweeper.note_use(authorized.database().name());
    Ok(authorized.reply(called?, "application/octet-stream"))
}

async fn publish(
    State(server): State<Arc<Server>>,
    mut parts: Parts,
    body: Body,
) -> Result<String, HttpError> {
    let (mut authorized, body) = server.gateway.receive(None, &parts, body).await?;
    let message = Message::decode(&body).map_err(invalid)?;
    parts.uri = Uri::from_static(DELIVER);
    let request = || Request::from_parts(parts.clone(), body.clone().into());
    Ok(pubsub::publish(&server, &mut authorized, &message, request)
        .await?
        .to_string())
}

async fn deliver(State(server): State<Arc<Server>>, parts: Parts, body: Body) -> Result<String, HttpError> {
    let (mut authorized, body) = server.gateway.receive(None, &parts, body).await?;
    let message = Message::decode(&body).map_err(invalid)?;
    Ok(pubsub::deliver(&server, &mut authorized, &message)?.to_string())
}

fn invalid(error: Error) -> HttpError {
    HttpError::new(Code::InvalidRequest, error.to_string())
}
