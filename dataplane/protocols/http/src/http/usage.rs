//! The routes on which members exchange the readings of their meters. See [`orion_session::usage`].

use super::{HttpError, Pace, read_small_body};
use axum::Router;
use axum::extract::{Request, State};
use axum::routing::get;
use bytes::Bytes;
use http::Method;
use orion_api::Code;
use orion_engine::node::Node;
use orion_raft::peer::Forwarded;
use orion_session::usage::{self, READINGS_BYTES_MAX, ROUTE};
use std::sync::Arc;

pub(super) fn router(node: Arc<Node>) -> Router {
    Router::new()
        .route(&format!("{ROUTE}/{{*subject}}"), get(serve).post(serve))
        .with_state(node)
}

/// INVARIANT: no error of this route is forwarded, or a client's request would reach the leader as a
/// member's.
async fn serve(State(node): State<Arc<Node>>, request: Request) -> Result<Bytes, HttpError> {
    let (parts, body) = request.into_parts();
    let mut subject = parts.uri.path()[ROUTE.len() + 1..].split('/');
    let group = subject
        .next()
        .and_then(|name| node.groups.get(&name.parse().ok()?));
    let group = group.filter(|_| parts.extensions.get::<Forwarded>().is_some());
    let group = group.ok_or_else(|| HttpError::new(Code::NotFound, "there is no such path"))?;
    if parts.method != Method::POST {
        let only = subject.next().and_then(|id| id.parse().ok());
        usage::await_last_reads(&group, only).await;
        return Ok(usage::readings(&group, only));
    }
    let readings = read_small_body(&parts.headers, body, READINGS_BYTES_MAX as u64, Pace::default()).await?;
    let accepted = usage::accept(&group, readings).await;
    accepted
        .map(|()| Bytes::new())
        .map_err(|error| HttpError::new(Code::Unavailable, error.to_string()))
}
