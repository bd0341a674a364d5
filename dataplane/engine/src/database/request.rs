//! A unit of work with the way back to its client, without its type.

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

/// Whether a queued request was begun, or given up before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Started {
    /// It runs now.
    Running,
    /// Its client was told that nothing was done.
    Abandoned,
}

/// What giving up came to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GivenUp {
    /// It was not begun and never will be.
    NotBegun,
    /// It ran; it is being ended, and nothing of it stays.
    Undone,
    /// What it did stays, whatever its client does.
    TooLate,
}

/// Where a request is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// It waits for its turn.
    Queued,
    /// It has the turn.
    Running,
    /// It ran; its answer waits for its entry. Or it was given up.
    Over,
}

/// Decides once between "what it did stays" and "nothing was done".
///
/// INVARIANT: a request is given up only while it is in no entry: the driver proposes between requests, and
/// undoes what was given up before it does (`what_runs_for_a_client_that_left_is_ended_and_undone`).
#[derive(Clone, Default)]
pub(super) struct Ticket(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: AtomicU8,
    was_long: AtomicBool,
    running: Running,
    lodging: Mutex<Lodging>,
}

/// Where a request is that has run, until its entry lands.
#[derive(Default)]
struct Lodging {
    request: Option<Box<dyn Erased>>,
    /// Its client has left.
    is_closed: bool,
}

/// The queue's way to a request that is lodged. Dropped unused, it tells the client that no answer will come.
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

/// Keeps `request`, with all that it holds, for as long as its client waits. The answer, which calls `reply` with it then, is small.
///
/// INVARIANT: texts, arguments and results go with their client, who alone counts them: an entry may not land for minutes. Tested by
/// `what_has_run_for_a_client_that_left_is_not_kept`.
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

    /// Where it is.
    pub(super) fn phase(&self) -> Phase {
        match self.0.state.load(Ordering::Acquire) {
            QUEUED => Phase::Queued,
            RUNNING => Phase::Running,
            _ => Phase::Over,
        }
    }

    /// It was tried where its request is, and was not brief.
    pub(super) fn was_long(&self) -> bool {
        self.0.was_long.load(Ordering::Relaxed)
    }

    fn close(&self) {
        let closed = Lodging {
            request: None,
            is_closed: true,
        };
        // What it holds is let go outside of the lock, for which Raft may wait.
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

/// Kept by the one who waits; dropped, it gives up.
pub(super) struct Wait<'a> {
    pub(super) ticket: Ticket,
    pub(super) queue: &'a Queue,
    /// Its place in the line.
    pub(super) place: u64,
}

impl Wait<'_> {
    /// Nobody waits any more. What was not begun leaves the line, with all that it holds.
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

/// What the queue needs of a request.
pub(super) trait Erased: Send {
    /// What it shares with its client.
    fn ticket(&self) -> Ticket;
    /// To be called before anything of it runs.
    fn start(&self) -> Started;
    /// See [`Work::resume`].
    fn resume(&mut self, connection: &mut Connection) -> Progress;
    /// To be called when all of it ran. False if it was given up: then what it did must be undone.
    fn keep(&self) -> bool;
    /// It was not brief: what it did was undone, and it waits to be begun again, with more time.
    fn begin_anew(&mut self);
    /// See [`Work::record`].
    fn record(&self) -> Option<Bytes>;
    /// Nothing of it has run, and it is to wait for room in the overlay.
    fn hand_back(self: Box<Self>);
    /// The end: where its effects are visible, or why it failed.
    fn reply(self: Box<Self>, result: Result<Position, Error>, recorded: Option<Recorded>);
}

/// A unit and where its result goes.
pub(super) struct Request<W: Work> {
    pub(super) work: W,
    pub(super) ticket: Ticket,
    pub(super) reply: oneshot::Sender<Result<Reply<W>, Error>>,
}

/// How a unit comes back from the queue.
pub(super) enum Reply<W> {
    Finished(Finished<W>),
    /// The overlay became full while it waited.
    OverlayFull(W),
}

impl<W: Work> Erased for Request<W> {
    fn ticket(&self) -> Ticket {
        self.ticket.clone()
    }

    fn start(&self) -> Started {
        self.ticket.start()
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
        // If it was given up meanwhile, it stays so.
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
        // Whoever does not wait any more was told what it needs to know by its deadline.
        drop(reply.send(finished.map(Reply::Finished)));
    }
}
