//! The driver of a commit queue: the loop that gives the turn to one job after the other, and proposes between them.
//!
//! INVARIANT: at most one holder of the turn, so at most one writer of a database at a time. Tested by
//! `transactions_of_many_clients_are_as_if_one_ran_after_the_other`.

use super::completion::not_applied;
use super::{Job, Key, Queue, State, WriteLockGuard};
use crate::database::Error;
use crate::database::inline::INLINE_TIME_MAX;
use crate::database::request::Erased;
use orion_api::Code;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// How long a driver stays on an SQL thread before it queues up again.
const TIME_SLICE: Duration = Duration::from_millis(5);

/// What a driver does next for the one who has the turn.
pub(super) enum Begun {
    Request {
        request: Box<dyn Erased>,
        key: Option<Box<Key>>,
        generation: u64,
    },
    WriteLock(oneshot::Sender<WriteLockGuard>),
}

/// How a driver may spend its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pace {
    /// On an SQL thread: each request as long as it takes, but none begins after this: other databases wait, and a
    /// thread that is busy for long is taken for one with a heavy query.
    Blocking(Instant),
    /// On a thread that serves connections: until then, and without waiting.
    Inline(Instant),
}

impl Pace {
    fn is_over(self) -> bool {
        match self {
            Pace::Blocking(until) | Pace::Inline(until) => Instant::now() >= until,
        }
    }
}

impl Queue {
    /// Sees to it that somebody drives the queue, if there is something to do.
    pub(in crate::database) fn wake(self: &Arc<Self>) {
        if self.begin_driving() {
            Arc::clone(self).hand_over(None);
        }
    }

    /// The same, on this thread as long as that is brief.
    pub(super) fn drive_inline(self: &Arc<Self>) {
        if !self.begin_driving() {
            return;
        }
        match self.inline_until() {
            Some(until) => Arc::clone(self).drive(None, Pace::Inline(until)),
            None => Arc::clone(self).hand_over(None),
        }
    }

    /// Until when the database may have this thread, which serves connections, if at all.
    ///
    /// INVARIANT: a database that keeps stalling such threads is kept off them. Tested by `a_database_that_stalls_a_loop_is_kept_off_it`.
    pub(in crate::database) fn inline_until(&self) -> Option<Instant> {
        let now = Instant::now();
        if !self.stalls.are_tolerated(now) {
            self.counters.kept_off.fetch_add(1, Relaxed);
            return None;
        }
        Some(now + INLINE_TIME_MAX)
    }

    /// True if there is something to do and nobody is at it: then the caller is to see to it.
    pub(super) fn begin_driving(&self) -> bool {
        let state = &mut *self.state.lock();
        let has_work = (state.head.pending.is_some() && !state.is_held())
            || state.head.failed.is_some()
            || (!state.is_write_locked && !state.jobs.is_empty());
        if state.is_driven || !has_work {
            return false;
        }
        state.is_driven = true;
        true
    }

    /// Drives the queue until nothing is left to do, or `pace` ends: then an SQL thread goes on.
    ///
    /// INVARIANT: `is_driven` is true from before this is called until it, or the one it hands over to, finds
    /// nothing to do.
    pub(super) fn drive(self: Arc<Self>, mut begun: Option<Begun>, pace: Pace) {
        loop {
            let is_begun = begun.is_some();
            let (proposal_draft, work) = if is_begun {
                (None, begun.take())
            } else {
                let state = &mut *self.state.lock();
                let proposal_draft = self.prepare_proposal(state);
                let work = if proposal_draft.is_none() {
                    self.next_work(state)
                } else {
                    None
                };
                if proposal_draft.is_none() && work.is_none() {
                    state.is_driven = false;
                    return;
                }
                (proposal_draft, work)
            };
            if let Some(proposal_draft) = proposal_draft {
                self.propose_pending(proposal_draft);
            }
            match work {
                None => {}
                Some(work) if !is_begun && pace.is_over() => return self.hand_over(Some(work)),
                Some(Begun::WriteLock(grant)) => {
                    // If the stream does not wait any more, the turn comes back and is dropped here.
                    drop(grant.send(WriteLockGuard {
                        queue: Arc::clone(&self),
                        term: self.group.serving_term().unwrap_or(0),
                    }));
                }
                Some(Begun::Request {
                    request,
                    key,
                    generation,
                }) => {
                    let run = || self.run(request, key, generation, pace);
                    match catch_unwind(AssertUnwindSafe(run)) {
                        // It keeps the turn.
                        Ok(Some(unfinished)) => return self.hand_over(Some(unfinished)),
                        Ok(None) => {}
                        Err(_) => self.panicked(),
                    }
                    self.state.lock().is_write_locked = false;
                    // This thread may give way to all others by now, and the commit's deadline runs.
                    if matches!(pace, Pace::Blocking(_)) && pace.is_over() {
                        return self.hand_over(None);
                    }
                }
            }
        }
    }

    /// An SQL thread goes on.
    fn hand_over(self: Arc<Self>, begun: Option<Begun>) {
        let queue = Arc::clone(&self);
        // The lane takes any number, and is blocked only within a request's run: there is at most one driver.
        // Tested by `a_stuck_write_is_undone_and_its_queue_goes_on`.
        let _ = self.threads.submit(&self.lane, move || {
            let until = Instant::now() + TIME_SLICE;
            queue.drive(begun, Pace::Blocking(until));
        });
    }

    /// What the next one does who gets the turn, which is then taken.
    fn next_work(&self, state: &mut State) -> Option<Begun> {
        if state.is_write_locked || state.head.failed.is_some() {
            return None;
        }
        if self.is_full(&state.head) {
            return None;
        }
        let job = state.jobs.pop()?;
        state.is_write_locked = true;
        state.runs_on = None;
        state.commits = None;
        Some(match job {
            Job::WriteLock(grant) => Begun::WriteLock(grant),
            Job::Request { request, key } => Begun::Request {
                request,
                key,
                generation: state.head.generation,
            },
        })
    }

    /// A request panicked in the middle: what it did so far must not be committed without the rest, and the
    /// turn must not be lost with it. Its client hears that the outcome is not known.
    fn panicked(&self) {
        tracing::error!(database = %self.database.id, "a request panicked on the writer");
        *self.writer.lock() = None;
        let head = &mut self.state.lock().head;
        head.failed
            .get_or_insert_with(|| Error::new(Code::Internal, "another request failed; nothing was applied"));
        head.pending_answers.send(&Err(not_applied(&self.group)));
    }
}
