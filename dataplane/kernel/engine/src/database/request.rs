//! A queued write request: a unit of work, its reply channel, and its cancellation state.
//!
//! The queue sees a [`Request`] only as [`Erased`]. The client holds a [`Wait`]. Both share a [`Ticket`],
//! which decides whether the request is kept or cancelled.
//!
//! A request whose client disconnects is interrupted and undone, unless it is already in a log entry, and its
//! idempotency key stays unused. While it runs, the statement time limit applies and not the commit deadline,
//! which would forbid a long `CREATE INDEX`.

use super::answer::Answer;
use super::interrupt::Running;
use super::queue::Queue;
use super::{Error, Finished, Position, Progress, Recorded, Work};
use bytes::Bytes;
use orion_sqlite::sql::Connection;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::time::Duration;
use tokio::sync::oneshot;

const QUEUED: u8 = 0;
const RUNNING: u8 = 1;
const GIVEN_UP: u8 = 2;
const KEPT: u8 = 3;

/// The result of trying to start a queued request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Started {
    /// The request is now running.
    Running,
    /// The request was cancelled, and its client was told that nothing was done.
    Abandoned,
}

/// The result of cancelling a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GivenUp {
    /// The request has not started and never will.
    NotBegun,
    /// The request was running. It is interrupted, and its commits are undone.
    Undone,
    /// The request can no longer be cancelled.
    TooLate,
}

/// The progress of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// The request waits for the write lock.
    Queued,
    /// The request holds the write lock.
    Running,
    /// The request has run and waits for its entry, or it was cancelled.
    Over,
}

/// Decides atomically whether a request is kept or cancelled.
///
/// INVARIANT: a request is cancelled only while it is in no entry. The driver proposes between requests, and
/// first undoes a cancelled one. Tested by `a_request_whose_client_left_is_interrupted_and_rolled_back`.
#[derive(Clone, Default)]
pub(super) struct Ticket(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: AtomicU8,
    was_long: AtomicBool,
    running: Running,
    lodging: Mutex<Lodging>,
}

/// Holds a finished request until its entry completes.
#[derive(Default)]
struct Lodging {
    request: Option<Box<dyn Erased>>,
    /// The client has left.
    is_closed: bool,
}

/// The queue's handle to a [`Lodging`]. Dropping it unused tells the client that no reply will come.
struct Claim(Option<Ticket>);

impl Claim {
    fn take(&mut self) -> Option<Box<dyn Erased>> {
        self.0.take()?.0.lodging.lock().request.take()
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        drop(self.take());
    }
}

/// Stores `request` in its ticket for as long as the client waits. Returns a small callback that passes the
/// request to `reply`.
///
/// INVARIANT: SQL texts, arguments and results are freed when their client leaves. Only the client accounts
/// for that memory, and an entry may take minutes to complete. Tested by
/// `finished_work_of_a_client_that_left_is_discarded`.
pub(super) fn lodge(
    request: Box<dyn Erased>,
    reply: impl FnOnce(Box<dyn Erased>, Result<Position, Error>) + Send + 'static,
) -> Answer {
    let ticket = request.ticket();
    let mut lodging = ticket.0.lodging.lock();
    if !lodging.is_closed {
        lodging.request = Some(request);
    }
    drop(lodging);
    let mut claim = Claim(Some(ticket));
    Box::new(move |at| {
        if let Some(request) = claim.take() {
            reply(request, at);
        }
    })
}

impl Ticket {
    fn transition(&self, from: u8, to: u8) -> bool {
        self.0
            .state
            .compare_exchange(from, to, Ordering::AcqRel, Ordering::Acquire)
            .is_ok()
    }

    fn start(&self) -> Started {
        match self.transition(QUEUED, RUNNING) {
            true => Started::Running,
            false => Started::Abandoned,
        }
    }

    /// The request's current phase.
    pub(super) fn phase(&self) -> Phase {
        match self.0.state.load(Ordering::Acquire) {
            QUEUED => Phase::Queued,
            RUNNING => Phase::Running,
            _ => Phase::Over,
        }
    }

    /// Whether an inline attempt had to restart on an SQL thread.
    pub(super) fn was_long(&self) -> bool {
        self.0.was_long.load(Ordering::Relaxed)
    }

    fn close(&self) {
        let closed = Lodging {
            request: None,
            is_closed: true,
        };
        // Drop the request outside the lock, because Raft may be waiting for the lock.
        let lodged = std::mem::replace(&mut *self.0.lodging.lock(), closed);
        drop(lodged);
    }

    fn give_up(&self) -> GivenUp {
        if self.transition(QUEUED, GIVEN_UP) {
            return GivenUp::NotBegun;
        }
        if self.transition(RUNNING, GIVEN_UP) {
            self.0.running.interrupt();
            return GivenUp::Undone;
        }
        GivenUp::TooLate
    }
}

/// Held by the waiting client. Dropping it cancels the request.
pub(super) struct Wait<'a> {
    pub(super) ticket: Ticket,
    pub(super) queue: &'a Queue,
    /// The request's place in the wait queue.
    pub(super) place: u64,
}

impl Wait<'_> {
    /// Cancels the request. If it has not started, it is removed from the wait queue and freed.
    pub(super) fn give_up(&self) -> GivenUp {
        let given_up = self.ticket.give_up();
        if given_up == GivenUp::NotBegun {
            self.queue.leave(self.place);
        }
        given_up
    }
}

impl Drop for Wait<'_> {
    fn drop(&mut self) {
        self.give_up();
        self.ticket.close();
    }
}

/// The type-erased interface of a request, as the queue uses it.
pub(super) trait Erased: Send {
    /// The state that the request shares with its client.
    fn ticket(&self) -> Ticket;
    /// Must be called before the request runs.
    fn start(&self) -> Started;
    /// See [`Work::time`].
    fn time(&self) -> Option<Duration>;
    /// See [`Work::resume`].
    fn resume(&mut self, connection: &mut Connection) -> Progress;
    /// Must be called after the request has run. Returns false if it was cancelled, and must be undone.
    fn keep(&self) -> bool;
    /// Resets the request after an inline attempt was undone, so that it can restart on an SQL thread.
    fn begin_anew(&mut self);
    /// See [`Work::record`].
    fn record(&self) -> Option<Bytes>;
    /// See [`Work::prepares`].
    fn prepares(&self) -> Option<uuid::Uuid>;
    /// Returns the request to its client without running it, to wait for capacity in the overlay.
    fn hand_back(self: Box<Self>);
    /// Sends the final result: the position at which the effects are visible, or the error.
    fn reply(self: Box<Self>, result: Result<Position, Error>, recorded: Option<Recorded>);
}

/// A unit of work and the channel for its result.
pub(super) struct Request<W: Work> {
    pub(super) work: W,
    pub(super) ticket: Ticket,
    pub(super) reply: oneshot::Sender<Result<Reply<W>, Error>>,
}

/// The queue's reply to a request.
pub(super) enum Reply<W> {
    Finished(Finished<W>),
    /// The overlay filled up while the request was queued. The request has not run.
    OverlayFull(W),
}

impl<W: Work> Erased for Request<W> {
    fn ticket(&self) -> Ticket {
        self.ticket.clone()
    }

    fn start(&self) -> Started {
        self.ticket.start()
    }

    fn time(&self) -> Option<Duration> {
        self.work.time()
    }

    fn prepares(&self) -> Option<uuid::Uuid> {
        self.work.prepares()
    }

    fn resume(&mut self, connection: &mut Connection) -> Progress {
        let Request { work, ticket, .. } = self;
        let is_awaited = || ticket.phase() == Phase::Running;
        let progress = ticket
            .0
            .running
            .run(connection, is_awaited, |connection| work.resume(connection));
        progress.unwrap_or(Progress::Done)
    }

    fn keep(&self) -> bool {
        self.ticket.transition(RUNNING, KEPT)
    }

    fn begin_anew(&mut self) {
        self.ticket.0.was_long.store(true, Ordering::Relaxed);
        self.work.restart();
        // A request that was cancelled meanwhile stays cancelled.
        self.ticket.transition(RUNNING, QUEUED);
    }

    fn record(&self) -> Option<Bytes> {
        self.work.record()
    }

    fn hand_back(self: Box<Self>) {
        drop(self.reply.send(Ok(Reply::OverlayFull(self.work))));
    }

    fn reply(self: Box<Self>, result: Result<Position, Error>, recorded: Option<Recorded>) {
        let Request { work, reply, .. } = *self;
        let finished = result.map(|seen| Finished {
            work,
            seen,
            staleness: Duration::ZERO,
            idempotency: recorded,
        });
        // If the receiver is gone, the client has left or has already received a timeout error.
        drop(reply.send(finished.map(Reply::Finished)));
    }
}
