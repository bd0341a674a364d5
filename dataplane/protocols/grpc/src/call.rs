//! What all methods of the service share. A method maps a stream of encoded requests to one of encoded replies.
//!
//! Dropping a reply stream interrupts its statement, so a deadline or a cancellation needs no more than that.

use crate::{Server, changes, sql, status};
use bytes::{Buf, BufMut, Bytes};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};
use http::{Request, Response};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use orion_api::Code;
use orion_core::memory_pool::Reservation;
use orion_session::Session;
use orion_web::headers;
use parking_lot::Mutex;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};
use tonic::body::Body;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::server::Grpc;
use tonic::{Status, Streaming};

pub(crate) type Replies = BoxStream<'static, Result<Vec<u8>, Status>>;

/// An authenticated call.
pub(crate) struct Call {
    pub session: Session,
    messages: Streaming<Bytes>,
    /// The memory of the message that is arriving, if one is.
    arriving: Arc<Mutex<Option<Reservation>>>,
    /// The memory of the last message.
    last: Option<Reservation>,
    stall: Duration,
}

impl Call {
    /// `None` after the client's last message.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        self.last = None;
        let message = self.messages.message().await;
        self.last = self.arriving.lock().take();
        message
    }

    /// The message of a method that takes one.
    pub async fn only(&mut self) -> Result<Bytes, Status> {
        let message = timeout(self.stall * 15, self.next())
            .await
            .map_err(|_| too_slow())??;
        message.ok_or_else(|| status::of(Code::InvalidRequest, "the call has no message"))
    }
}

fn too_slow() -> Status {
    status::of(Code::RequestTimeout, "a message did not arrive in time")
}

pub(crate) async fn answer(
    server: Arc<Server>,
    request: Request<Incoming>,
    client: Option<IpAddr>,
) -> Result<Response<Body>, Status> {
    orion_core::traffic::GRPC.request();
    let (parts, body) = request.into_parts();
    let method: fn(Call, Arc<Server>) -> Replies = match parts.uri.path().rsplit('/').next() {
        Some("Execute") => |call, _| stream::once(sql::execute(call)).boxed(),
        Some("Batch") => |call, _| stream::once(sql::batch(call)).boxed(),
        Some("Query") => |call, _| stream::once(sql::query(call)).try_flatten().boxed(),
        Some("Transaction") => |call, _| sql::transaction(call),
        Some("Changes") => |call, server| {
            stream::once(changes::subscribe(call, server))
                .try_flatten()
                .boxed()
        },
        _ => return Err(Status::unimplemented("the service has no such method")),
    };
    if parts.headers.contains_key("x-orion-idempotency-key") {
        return Err(status::of(
            Code::InvalidRequest,
            "idempotency keys work only over HTTP",
        ));
    }
    let deadline = parts
        .headers
        .get("grpc-timeout")
        .and_then(|it| Instant::now().checked_add(duration(it.to_str().ok()?)?));
    let session = headers::session(&server.parts.gateway, "gRPC", &parts, client);
    let session = session.authenticate(None).await.map_err(status::of_error)?;
    let (limits, arriving) = (&server.parts.messages, Arc::default());
    let empty = Reservation::for_database(&limits.pool, session.database());
    let body = StreamBody::new(reserving(body, Arc::clone(&arriving), empty, limits.pace.stall));
    let mut grpc = Grpc::new(Encoded).max_decoding_message_size(limits.bytes_max);
    let service = tower::service_fn(|request: tonic::Request<Streaming<Bytes>>| {
        let call = Call {
            session: session.clone(),
            messages: request.into_inner(),
            arriving: Arc::clone(&arriving),
            last: None,
            stall: limits.pace.stall,
        };
        let replies = until(method(call, Arc::clone(&server)), deadline);
        std::future::ready(Ok(tonic::Response::new(replies)))
    });
    // On the wire, every kind of method is a stream in both directions.
    Ok(grpc.streaming(service, Request::from_parts(parts, body)).await)
}

/// Parses a `grpc-timeout`, such as `250m`.
fn duration(text: &str) -> Option<Duration> {
    let (number, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let unit = match unit {
        "H" => Duration::from_secs(3600),
        "M" => Duration::from_secs(60),
        "S" => Duration::from_secs(1),
        "m" => Duration::from_millis(1),
        "u" => Duration::from_micros(1),
        "n" => Duration::from_nanos(1),
        _ => return None,
    };
    unit.checked_mul(number.parse().ok()?)
}

fn until(replies: Replies, deadline: Option<Instant>) -> Replies {
    let Some(deadline) = deadline else {
        return replies;
    };
    let next = move |mut replies: Replies| async move {
        let late = |_| {
            Status::deadline_exceeded(
                "the deadline has passed; a write was undone unless it was already committing",
            )
        };
        let reply = timeout_at(deadline, replies.try_next()).await.map_err(late)??;
        Ok(reply.map(|reply| (reply, replies)))
    };
    stream::try_unfold(replies, next).boxed()
}

/// Passes on a body's data once the node's pool has memory for it. A message that has begun must not stall.
fn reserving(
    body: Incoming,
    arriving: Arc<Mutex<Option<Reservation>>>,
    empty: Reservation,
    stall: Duration,
) -> BoxStream<'static, Result<Frame<Bytes>, Status>> {
    let frames = stream::try_unfold(
        (body, arriving, empty),
        move |(mut body, arriving, empty)| async move {
            let has_begun = arriving.lock().is_some();
            let frame = match has_begun {
                true => timeout(stall, body.frame()).await.map_err(|_| too_slow())?,
                false => body.frame().await,
            };
            let Some(frame) = frame
                .transpose()
                .map_err(|error| Status::cancelled(error.to_string()))?
            else {
                return Ok(None);
            };
            let mut reservation = arriving.lock().take().unwrap_or_else(|| empty.another());
            let taken = reservation
                .take(frame.data_ref().map_or(0, Bytes::len) as u64)
                .await;
            taken.map_err(|_| status::of(Code::Overloaded, orion_listener::Ended::NoMemory.to_string()))?;
            *arriving.lock() = Some(reservation);
            Ok(Some((frame, (body, arriving, empty))))
        },
    );
    frames.boxed()
}

/// The codec of messages that are already encoded.
struct Encoded;

impl Codec for Encoded {
    type Encode = Vec<u8>;
    type Decode = Bytes;
    type Encoder = Encoded;
    type Decoder = Encoded;

    fn encoder(&mut self) -> Encoded {
        Encoded
    }

    fn decoder(&mut self) -> Encoded {
        Encoded
    }
}

impl Encoder for Encoded {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, message: Vec<u8>, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        out.put_slice(&message);
        Ok(())
    }
}

impl Decoder for Encoded {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, input: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(input.copy_to_bytes(input.remaining())))
    }
}
