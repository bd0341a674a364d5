//! A request's body that can be had again, for another try here or on another node.

use axum::body::{Body, BodyDataStream, Bytes};
use bytes::BytesMut;
use futures::stream::Fuse;
use futures::{StreamExt, future, stream};
use orion_core::memory_pool::{MemoryPool, Reservation};
use parking_lot::Mutex;
use std::sync::Arc;
use std::task::Poll;

/// Bytes of a body that are kept to be sent again: more than one that is taken has.
const KEPT_BYTES_MAX: u64 = 40 << 20;

/// Pieces below this are kept together: each by itself is larger than it looks.
const SMALL_BYTES: usize = 4 << 10;

/// A body as far as it was read, and the rest of it.
struct Recording {
    read: Vec<Bytes>,
    /// The small pieces that came last.
    small: BytesMut,
    rest: Fuse<BodyDataStream>,
    /// How often it was begun to be read.
    readings: u64,
    /// LIMIT: what is kept has its part of the room for bodies, and is forgotten where there is none.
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

/// The same body once more.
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

    /// Of a body that was read whole, with the share that it has waited for, also for what is made of it.
    ///
    /// INVARIANT: it does not ask for room again: it would wait behind others, or for itself where it is the room's elder. Tested by
    /// `a_body_that_had_room_keeps_it` and `a_request_that_is_tried_here_again_needs_no_more_room`.
    ///
    /// LIMIT: two nodes whose rooms are full of bodies for groups that the other one leads wait for each other, until those are refused.
    pub(super) fn of_whole(pool: &Arc<MemoryPool>, bytes: Bytes, reservation: Reservation) -> Replay {
        let replay = Replay::new(pool, Body::empty());
        replay.set_whole(bytes, reservation);
        replay
    }

    /// Who reads it now counts it, and [gives it back](Replay::set_whole): until then it is forgotten.
    ///
    /// INVARIANT: a body is not counted twice, which would wait for its own room. Tested by `what_its_reader_counts_is_not_kept`
    /// and `a_request_that_is_tried_here_again_needs_no_more_room`.
    pub(super) fn leave_to_reader(&self) {
        self.0.lock().forget();
    }

    /// It becomes [one that was read whole](Replay::of_whole).
    pub(super) fn set_whole(&self, bytes: Bytes, reservation: Reservation) {
        let recording = &mut *self.0.lock();
        (recording.kept, recording.reservation) = (bytes.len() as u64, reservation);
        (recording.read, recording.small) = (vec![bytes], BytesMut::new());
        (recording.is_reserved, recording.is_forgotten) = (true, false);
    }

    /// Whether it is [one that was read whole](Replay::of_whole).
    pub(super) fn is_reserved(&self) -> bool {
        self.0.lock().is_reserved
    }

    /// Whether there was no room to keep it.
    pub(super) fn is_forgotten(&self) -> bool {
        self.0.lock().is_forgotten
    }

    /// From its beginning. Whoever read it before gets nothing more of the client's. None: it is forgotten.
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

    /// The same, which breaks off where there is no room to keep it.
    ///
    /// INVARIANT: what another node has of a body before it has room for it is counted here. Tested by
    /// `what_is_not_counted_is_not_passed_on`.
    pub(super) fn while_kept(&self) -> Option<Body> {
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
    async fn a_body_without_room_is_forgotten_and_says_so() {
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
    async fn what_is_not_counted_is_not_passed_on() {
        let pool = MemoryPool::new(1 << 20, 0, Duration::ZERO);
        for (sent, passed) in [(1 << 10, 1 << 10), (2 << 20, 0)] {
            let replay = Replay::new(&pool, Body::from(vec![7; sent]));
            let body = axum::body::to_bytes(replay.while_kept().expect("not read yet"), usize::MAX).await;
            assert_eq!(body.expect("it ends").len(), passed);
        }
    }

    #[tokio::test]
    async fn what_is_kept_holds_no_buffer_of_its_connection() {
        let buffer = Bytes::from(vec![7; 16 * SMALL_BYTES]);
        let replay = Replay::new(&MemoryPool::unlimited(), Body::from(buffer.slice(..SMALL_BYTES)));
        let pieces = replay.body().expect("not read yet").into_data_stream();
        assert_eq!(pieces.count().await, 1);
        assert!(buffer.is_unique() && !replay.is_forgotten());
    }

    #[tokio::test]
    async fn what_its_reader_counts_is_not_kept() {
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
    async fn a_body_that_had_room_keeps_it() {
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
