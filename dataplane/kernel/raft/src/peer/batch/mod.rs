//! Forwards small requests in batches, over one standing stream to each peer.
//!
//! A gRPC call of its own costs a forwarded write several times as much as its SQL. The [`Batcher`] instead
//! sends each request as one message with an id. The peer runs the requests concurrently (`receiver.rs`), and
//! replies in any order. All messages that are ready together share one HTTP/2 frame and one system call, so
//! batches grow with the load and no request waits for a timer.
//!
//! The stream is only an optimization. A request gets a call of its own (`forward.rs`) if its body is large,
//! or while there is no stream, as with a peer of an earlier release.
//!
//! INVARIANT: a client that does not read its reply delays no other. A large reply stays on the peer, where
//! its memory is accounted for, and is fetched by a separate call. Tested by
//! `a_large_reply_stays_with_the_peer_and_delays_no_other`.
//!
//! INVARIANT: a request that may have reached the peer is never reported as not sent. Tested by
//! `a_broken_stream_leaves_the_outcome_unknown_and_is_opened_again`.

mod receiver;
mod sender;
#[cfg(test)]
mod tests;

pub(super) use receiver::{Parked, serve};
pub(super) use sender::Batcher;

use axum::body::{Body, Bytes, HttpBody};
use futures::{FutureExt, StreamExt, stream};

/// LIMIT: the largest body that travels on the stream.
const BODY_BYTES_MAX: u64 = 16 << 10;

/// Takes the content of a body that is small and already in memory. Any other body keeps its content.
pub fn take_if_small(body: &mut Body) -> Option<Bytes> {
    let len = body.size_hint().exact().filter(|len| *len <= BODY_BYTES_MAX)?;
    let mut chunks = std::mem::take(body).into_data_stream();
    match chunks.next().now_or_never() {
        Some(None) => Some(Bytes::new()),
        Some(Some(Ok(bytes))) if bytes.len() as u64 == len => Some(bytes),
        first => {
            *body = Body::from_stream(stream::iter(first.flatten()).chain(chunks));
            None
        }
    }
}
