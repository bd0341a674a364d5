//! Forwards a client's HTTP request to the node that can serve it.
//!
//! [`forward_request`] sends a small request in a batch (`batch`), and any other as a call on the bulk
//! connection. The receiver runs it through its normal routes. There is at most one hop: a forwarded request
//! is never forwarded again.

use super::Link;
use super::wire::{BodyTicket, Chunk, Header, Part, ReplyHead, RequestHead, part};
use axum::Router;
use axum::body::{Body, Bytes};
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, TryStreamExt, future, stream};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Request, Response, StatusCode, header};
use orion_api::client::cause;
use orion_api::{DatabaseId, GroupName, NodeId};
use std::convert::Infallible;
use std::sync::Arc;
use tonic::{Code, Status, Streaming};
use tower::ServiceExt;

/// Request extension: the request was forwarded by this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Forwarded(pub NodeId);

/// Response extension: nothing was applied here, and the request should go to this destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ForwardTo {
    /// The leader of this group.
    Leader(GroupName),
    /// Any group leader that knows the database, which this node does not.
    AnyLeader,
    /// The node that holds the request's stream.
    Node(NodeId),
    /// The next owner of the database, once its move has ended.
    Moving,
    /// The group of other servers that the database has moved to.
    Moved(Arc<Redirect>),
}

/// Where requests for a database go after it has moved to other servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Redirect {
    /// The id of the database.
    pub id: DatabaseId,
    /// The name of the database.
    pub name: String,
    /// The group that it has moved to.
    pub group: GroupName,
    /// The client URL of that group.
    pub url: String,
    /// Additional CA certificates to trust (PEM).
    pub ca: Option<String>,
}

/// Response extension: the node that received the forwarded request did not apply it either.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NotDone;

/// Why a forwarded request has no reply.
#[derive(Debug, thiserror::Error)]
pub enum ForwardError {
    /// The request did not arrive, so it was not applied.
    #[error("{0} cannot be reached: {1}")]
    NotSent(String, String),
    /// The request may have been applied.
    #[error("{0} did not answer: {1}")]
    Broken(String, String),
}

/// Hop-by-hop headers, which are not forwarded.
///
/// INVARIANT: a reply keeps its `Content-Length`. Without it, an HTTP/1.0 proxy would treat a truncated reply
/// as complete. Tested by `a_forwarded_reply_states_its_length`.
pub const OF_CONNECTION: &[HeaderName] = &[
    header::CONNECTION,
    header::TRANSFER_ENCODING,
    header::UPGRADE,
    header::TE,
    header::EXPECT,
];

fn headers(map: &HeaderMap) -> Vec<Header> {
    let kept = map.iter().filter(|(name, _)| !OF_CONNECTION.contains(name));
    kept.map(|(name, value)| Header {
        name: name.as_str().to_owned(),
        value: Bytes::copy_from_slice(value.as_bytes()),
    })
    .collect()
}

fn header_map(headers: Vec<Header>) -> Option<HeaderMap> {
    let mut map = HeaderMap::new();
    for Header { name, value } in headers {
        let name = HeaderName::from_bytes(name.as_bytes()).ok()?;
        map.append(name, HeaderValue::from_maybe_shared(value).ok()?);
    }
    Some(map)
}

fn chunk(bytes: Bytes) -> Part {
    Part {
        kind: Some(part::Kind::Chunk(Chunk { bytes })),
    }
}

/// LIMIT: body bytes per message. The receiver buffers each message completely.
const CHUNK_BYTES: usize = 64 << 10;

/// INVARIANT: a reply that its client does not read stays on this node, where its memory is accounted for.
/// Tested by `a_forwarded_reply_stays_with_the_leader_until_it_is_read`.
fn slices(mut bytes: Bytes) -> impl Iterator<Item = Bytes> {
    std::iter::from_fn(move || {
        let slice = bytes.split_to(bytes.len().min(CHUNK_BYTES));
        (!slice.is_empty()).then_some(slice)
    })
}

fn malformed() -> Status {
    Status::invalid_argument("malformed forwarded request or reply")
}

/// Forwards a request over `link` and returns the reply.
pub async fn forward_request(link: &Link, request: Request<Body>) -> Result<Response<Body>, ForwardError> {
    let (mut parts, mut body) = request.into_parts();
    parts.headers.remove(header::CONTENT_LENGTH);
    // INVARIANT: read-only routes take no body. If a body were sent to a route whose large reply is not read,
    // both directions would block on flow control and hold their memory forever. Tested by
    // `the_body_of_a_read_only_request_is_not_forwarded`.
    if parts.method.is_safe() {
        body = Body::empty();
    }
    if let Some(reply) = link.batches.forward(link, &parts, &mut body).await {
        return reply;
    }
    let reply = Box::pin(call(link, request_head(&parts), body)).await?;
    link.batches.prepare(link);
    Ok(reply)
}

pub(super) fn request_head(parts: &Parts) -> RequestHead {
    RequestHead {
        method: parts.method.to_string(),
        // With its authority, if it has one: that may name the database.
        uri: parts.uri.to_string(),
        headers: headers(&parts.headers),
    }
}

/// Forwards a request as a call of its own.
async fn call(link: &Link, head: RequestHead, body: Body) -> Result<Response<Body>, ForwardError> {
    let broken = |detail: &str| ForwardError::Broken(link.address.clone(), detail.to_owned());
    let failed = |status: Status| match never_sent(&status) {
        true => ForwardError::NotSent(link.address.clone(), status.message().to_owned()),
        false => broken(status.message()),
    };
    let head = Part {
        kind: Some(part::Kind::Request(head)),
    };
    // A body error ends the stream. The receiver then sees a truncated body and rejects it.
    let body = body
        .into_data_stream()
        .scan((), |(), bytes| future::ready(bytes.ok()))
        .flat_map(|bytes| stream::iter(slices(bytes).map(chunk)));
    let outgoing = stream::iter([head]).chain(body);
    let mut bulk = link.bulk.clone();
    let answer = bulk.forward(link.request(None, outgoing)).await;
    let mut reply = answer.map_err(failed)?.into_inner();
    let first = reply.message().await.map_err(|status| broken(status.message()))?;
    let Some(part::Kind::Reply(head)) = first.and_then(|part| part.kind) else {
        return Err(broken("the reply has no headers"));
    };
    let response = response_of(head, Body::from_stream(chunks(reply)));
    response.ok_or_else(|| broken("the reply has a malformed status or headers"))
}

/// Returns `None` if the head is malformed.
pub(super) fn response_of(head: ReplyHead, body: Body) -> Option<Response<Body>> {
    let mut response = Response::new(body);
    *response.status_mut() = StatusCode::from_u16(head.status.try_into().ok()?).ok()?;
    *response.headers_mut() = header_map(head.headers)?;
    if head.not_done {
        response.extensions_mut().insert(NotDone);
    }
    Some(response)
}

/// Fetches the body of a reply that was too large for a batch.
pub(super) async fn fetch_body(link: &Link, ticket: u64) -> Result<Body, Status> {
    let mut bulk = link.bulk.clone();
    let parts = Box::pin(bulk.fetch_body(link.request(None, BodyTicket { ticket }))).await?;
    Ok(Body::from_stream(chunks(parts.into_inner())))
}

/// The peer refused the call before it took any of it, or there was no connection to send it over.
fn never_sent(status: &Status) -> bool {
    cause::<tonic::ConnectError>(status).is_some()
        || matches!(status.code(), Code::FailedPrecondition | Code::NotFound)
}

/// The body's pieces.
fn chunks(parts: Streaming<Part>) -> impl Stream<Item = Result<Bytes, Status>> + Send {
    parts.map(|part| match part?.kind {
        Some(part::Kind::Chunk(chunk)) => Ok(chunk.bytes),
        _ => Err(malformed()),
    })
}

/// Serves a request that node `from` forwarded.
pub(super) async fn answer(
    router: Router,
    from: NodeId,
    mut parts: Streaming<Part>,
) -> Result<BoxStream<'static, Result<Part, Status>>, Status> {
    let Some(part::Kind::Request(head)) = parts.message().await?.and_then(|part| part.kind) else {
        return Err(malformed());
    };
    let (head, body) = run(router, from, head, Body::from_stream(chunks(parts))).await?;
    let head = Part {
        kind: Some(part::Kind::Reply(head)),
    };
    Ok(stream::iter([Ok(head)]).chain(body_parts(body)).boxed())
}

/// Runs a forwarded request through the routes.
pub(super) async fn run(
    router: Router,
    from: NodeId,
    head: RequestHead,
    body: Body,
) -> Result<(ReplyHead, Body), Status> {
    let request = Request::builder()
        .method(head.method.as_str())
        .uri(head.uri.as_str());
    let mut request = request.body(body).map_err(|_| malformed())?;
    *request.headers_mut() = header_map(head.headers).ok_or_else(malformed)?;
    request.extensions_mut().insert(Forwarded(from));
    let Ok::<_, Infallible>(response) = router.oneshot(request).await;
    let (head, body) = response.into_parts();
    let head = ReplyHead {
        status: head.status.as_u16().into(),
        headers: headers(&head.headers),
        not_done: head.extensions.get::<ForwardTo>().is_some(),
    };
    Ok((head, body))
}

/// Splits the body of a reply into messages.
pub(super) fn body_parts(body: Body) -> impl Stream<Item = Result<Part, Status>> + Send {
    body.into_data_stream()
        .map_ok(|bytes| stream::iter(slices(bytes)).map(|slice| Ok(chunk(slice))))
        .try_flatten()
        .map_err(|error: axum::Error| Status::aborted(error.to_string()))
}
