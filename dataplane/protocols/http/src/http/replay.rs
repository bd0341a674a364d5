//! Records a request body as it is read ([`Replay`]), so that the request can be retried or forwarded.

use axum::body::{Body, BodyDataStream, Bytes};
use bytes::BytesMut;
use futures::stream::Fuse;
use futures::{StreamExt, future, stream};
use orion_core::memory_pool::{MemoryPool, Reservation};
use parking_lot::Mutex;
use std::sync::Arc;
use std::task::Poll;

/// The most bytes of a body that are recorded. This exceeds the size of any body that is accepted.
const KEPT_BYTES_MAX: u64 = 40 << 20;

/// Smaller chunks are merged, because each separate chunk has a memory overhead.
const SMALL_BYTES: usize = 4 << 10;

/// The part of a body that has been read, and the unread rest.
struct Recording {
    read: Vec<Bytes>,
    /// The most recent small chunks, merged.
    small: BytesMut,
    rest: Fuse<BodyDataStream>,
    /// The number of readers that were started. Only the latest may read from the client.
    readings: u64,
    /// LIMIT: the recording is reserved in the memory pool for bodies, and is discarded if the pool is full.
    reservation: Reservation,
    kept: u64,
    is_forgotten: bool,
    is_reserved: bool,
}

impl Recording {
    fn keep(&mut self, piece: &Bytes) {
        if self.is_forgotten {
            return;
        }
        let bytes = piece.len() as u64;
        self.kept = self.kept.saturating_add(bytes);
        if self.kept > KEPT_BYTES_MAX || !self.reservation.try_take(bytes) {
            self.forget();
        } else if piece.len() < SMALL_BYTES {
            self.small.extend_from_slice(piece);
        } else {
            self.join_small();
            // Copied: it may be a small part of the buffer that it was read into.
            self.read.push(Bytes::copy_from_slice(piece));
        }
    }

    fn forget(&mut self) {
        (self.read, self.small) = (Vec::new(), BytesMut::new());
        (self.reservation, self.is_forgotten) = (self.reservation.another(), true);
    }

    fn join_small(&mut self) {
        if !self.small.is_empty() {
            self.read.push(self.small.split().freeze());
        }
    }
}

/// A request body that can be read more than once.
#[derive(Clone)]
pub(super) struct Replay(Arc<Mutex<Recording>>);

impl Replay {
    pub(super) fn new(pool: &Arc<MemoryPool>, body: Body) -> Replay {
        Replay(Arc::new(Mutex::new(Recording {
            read: Vec::new(),
            small: BytesMut::new(),
            rest: body.into_data_stream().fuse(),
            readings: 0,
            reservation: Reservation::of(pool),
            kept: 0,
            is_forgotten: false,
            is_reserved: false,
        })))
    }

    /// Wraps a complete body with its reservation, which also covers the parsed request.
    ///
    /// INVARIANT: the body does not reserve memory again. It would wait behind other requests, or for itself
    /// if it already holds the pool's reserve. Tested by `a_body_keeps_its_reservation` and
    /// `a_request_that_is_retried_locally_needs_no_more_memory`.
    ///
    /// LIMIT: if the pools of two nodes are full of bodies for groups that the other node leads, the nodes
    /// wait for each other until those requests are rejected.
    pub(super) fn of_whole(pool: &Arc<MemoryPool>, bytes: Bytes, reservation: Reservation) -> Replay {
        let replay = Replay::new(pool, Body::empty());
        replay.set_whole(bytes, reservation);
        replay
    }

    /// Discards the recording. The current reader reserves the memory itself, and then [hands the body
    /// back](Replay::set_whole).
    ///
    /// INVARIANT: a body is not counted twice, which could make it wait for its own reservation. Tested by
    /// `a_body_that_its_reader_accounts_for_is_not_kept` and
    /// `a_request_that_is_retried_locally_needs_no_more_memory`.
    pub(super) fn leave_to_reader(&self) {
        self.0.lock().forget();
    }

    /// Stores the complete body and its reservation, like [`Replay::of_whole`].
    pub(super) fn set_whole(&self, bytes: Bytes, reservation: Reservation) {
        let recording = &mut *self.0.lock();
        (recording.kept, recording.reservation) = (bytes.len() as u64, reservation);
        (recording.read, recording.small) = (vec![bytes], BytesMut::new());
        (recording.is_reserved, recording.is_forgotten) = (true, false);
    }

    /// The same for a body that is too small to need a reservation.
    pub(super) fn set_small(&self, bytes: Bytes) {
        let none = self.0.lock().reservation.another();
        self.set_whole(bytes, none);
    }

    /// Whether the body is [complete and reserved](Replay::of_whole).
    pub(super) fn is_reserved(&self) -> bool {
        self.0.lock().is_reserved
    }

    /// Whether the recording was discarded.
    pub(super) fn is_forgotten(&self) -> bool {
        self.0.lock().is_forgotten
    }

    /// Returns the body from its start, or `None` if the recording was discarded. Earlier readers get no more
    /// data from the client.
    pub(super) fn body(&self) -> Option<Body> {
        let recording = &mut *self.0.lock();
        if recording.is_forgotten {
            return None;
        }
        recording.join_small();
        recording.readings += 1;
        let (shared, reading) = (Arc::clone(&self.0), recording.readings);
        let rest = stream::poll_fn(move |context| {
            let recording = &mut *shared.lock();
            if recording.readings != reading {
                return Poll::Ready(None);
            }
            let polled = recording.rest.poll_next_unpin(context);
            if let Poll::Ready(Some(Ok(piece))) = &polled {
                recording.keep(piece);
            }
            polled
        });
        let read = stream::iter(recording.read.clone()).map(Ok);
        Some(Body::from_stream(read.chain(rest)))
    }

    /// Like [`Replay::body`], but the body ends early if the recording is discarded.
    ///
    /// INVARIANT: bytes that another node receives before it has reserved memory for them are counted on this
    /// node. Tested by `a_body_without_a_reservation_is_not_forwarded`.
    pub(super) fn while_kept(&self) -> Option<Body> {
        // A body of a known size can be forwarded in a batch.
        if let Recording {
            is_reserved: true,
            read,
            ..
        } = &*self.0.lock()
            && let [whole] = &read[..]
        {
            return Some(Body::from(whole.clone()));
        }
        let (pieces, replay) = (self.body()?.into_data_stream(), self.clone());
        Some(Body::from_stream(
            pieces.take_while(move |_| future::ready(!replay.is_forgotten())),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::convert::Infallible;
    use std::time::Duration;

    #[tokio::test]
    async fn a_body_that_exceeds_the_pool_is_dropped_and_reports_it() {
        let pool = MemoryPool::new(SMALL_BYTES as u64 * 20, 0, Duration::ZERO);
        let pieces = (0..100).map(|_| Ok::<_, Infallible>(Bytes::from(vec![7; SMALL_BYTES])));
        let replay = Replay::new(&pool, Body::from_stream(stream::iter(pieces)));
        let whole = axum::body::to_bytes(replay.body().expect("not read yet"), usize::MAX)
            .await
            .expect("it is read all the same");
        assert_eq!(whole.len(), 100 * SMALL_BYTES);
        assert!(replay.body().is_none());
    }

    #[tokio::test]
    async fn a_body_without_a_reservation_is_not_forwarded() {
        let pool = MemoryPool::new(1 << 20, 0, Duration::ZERO);
        for (sent, passed) in [(1 << 10, 1 << 10), (2 << 20, 0)] {
            let replay = Replay::new(&pool, Body::from(vec![7; sent]));
            let body = axum::body::to_bytes(replay.while_kept().expect("not read yet"), usize::MAX).await;
            assert_eq!(body.expect("it ends").len(), passed);
        }
    }

    #[tokio::test]
    async fn a_kept_body_holds_no_buffer_of_its_connection() {
        let buffer = Bytes::from(vec![7; 16 * SMALL_BYTES]);
        let replay = Replay::new(&MemoryPool::unlimited(), Body::from(buffer.slice(..SMALL_BYTES)));
        let pieces = replay.body().expect("not read yet").into_data_stream();
        assert_eq!(pieces.count().await, 1);
        assert!(buffer.is_unique() && !replay.is_forgotten());
    }

    #[tokio::test]
    async fn a_body_that_its_reader_accounts_for_is_not_kept() {
        let pool = MemoryPool::new(1 << 20, 0, Duration::ZERO);
        let replay = Replay::new(&pool, Body::from(vec![7; 900 << 10]));
        let body = replay.body().expect("not read yet");
        replay.leave_to_reader();
        let read = axum::body::to_bytes(body, usize::MAX).await.expect("it ends");
        assert_eq!(pool.used(), 0);
        replay.set_whole(read.clone(), Reservation::of(&pool));
        let again = axum::body::to_bytes(replay.while_kept().expect("kept"), usize::MAX).await;
        assert_eq!(again.expect("it ends"), read);
    }

    #[tokio::test]
    async fn a_body_keeps_its_reservation() {
        let (pool, bytes) = (MemoryPool::new(1 << 20, 0, Duration::ZERO), 900 << 10);
        let mut reservation = Reservation::of(&pool);
        assert!(reservation.try_take(bytes));
        let replay = Replay::of_whole(&pool, vec![7; bytes as usize].into(), reservation);
        for _ in 0..2 {
            assert!(!Reservation::of(&pool).try_take(bytes));
            let body = axum::body::to_bytes(replay.while_kept().expect("kept"), usize::MAX).await;
            assert_eq!(body.expect("it ends").len() as u64, bytes);
        }
    }

    #[tokio::test]
    async fn a_body_comes_again_from_its_beginning_however_far_it_was_read() {
        let chunks = ["one ", "two ", "three"];
        for read in 0..=chunks.len() {
            let body =
                Body::from_stream(stream::iter(chunks).map(|chunk| Ok::<_, Infallible>(Bytes::from(chunk))));
            let replay = Replay::new(&MemoryPool::unlimited(), body);
            let mut recorded = replay.body().expect("not read yet").into_data_stream();
            for chunk in &chunks[..read] {
                assert_eq!(recorded.next().await.expect("a chunk").expect("read"), *chunk);
            }
            drop(replay.body().expect("kept"));
            assert!(
                recorded.next().await.is_none(),
                "who read it before gets nothing more"
            );
            let whole = axum::body::to_bytes(replay.body().expect("kept"), 100)
                .await
                .expect("read");
            assert_eq!(whole, "one two three");
        }
    }
}
