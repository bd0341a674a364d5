//! The driver of a commit queue: the loop that grants the write lock to one job at a time, and proposes
//! pending commits between jobs.
//!
//! INVARIANT: the write lock has at most one holder, so a database has at most one writer at a time. Tested
//! by `transactions_of_many_clients_are_as_if_one_ran_after_the_other`.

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

/// How long a driver keeps an SQL thread before it queues for one again.
const TIME_SLICE: Duration = Duration::from_millis(5);

/// A job that has been granted the write lock.
pub(super) enum Begun {
    Request {
        request: Box<dyn Erased>,
        key: Option<Box<Key>>,
        generation: u64,
    },
    WriteLock(oneshot::Sender<WriteLockGuard>),
}

/// Where a driver runs, and until when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pace {
    /// On an SQL thread. Each request runs to completion, but none starts after this instant: other databases
    /// are waiting, and the watchdog would mistake a long run for a heavy query.
    Blocking(Instant),
    /// On an event loop. The driver must not block, and stops at this instant.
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
    /// Starts a driver on an SQL thread if there is work and no driver runs.
    pub(in crate::database) fn wake(self: &Arc<Self>) {
        if self.begin_driving() {
            Arc::clone(self).hand_over(None);
        }
    }

    /// Like [`Self::wake`], but drives the queue on the current thread for a short time first.
    pub(super) fn drive_inline(self: &Arc<Self>) {
        if !self.begin_driving() {
            return;
        }
        match self.inline_until() {
            Some(until) => Arc::clone(self).drive(None, Pace::Inline(until)),
            None => Arc::clone(self).hand_over(None),
        }
    }

    /// Returns until when the database may run inline on this event loop, or `None` if it may not.
    ///
    /// INVARIANT: a database that keeps stalling event loops is kept off them. Tested by
    /// `a_database_that_stalls_a_loop_is_kept_off_it`.
    pub(in crate::database) fn inline_until(&self) -> Option<Instant> {
        let now = Instant::now();
        if !self.stalls.are_tolerated(now) {
            self.counters.kept_off.fetch_add(1, Relaxed);
            return None;
        }
        Some(now + INLINE_TIME_MAX)
    }

    /// Returns true if there is work and no driver. The caller must then drive the queue or hand it over.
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

    /// Drives the queue until no work is left. If `pace` ends first, an SQL thread continues.
    ///
    /// INVARIANT: `is_driven` is true from before this call until this driver or a successor finds no work.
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
                    // If the stream has stopped waiting, `send` returns the guard, which releases the lock.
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
                        // The unfinished request keeps the write lock.
                        Ok(Some(unfinished)) => return self.hand_over(Some(unfinished)),
                        Ok(None) => {}
                        Err(_) => self.panicked(),
                    }
                    self.state.lock().is_write_locked = false;
                    // The watchdog may have lowered this thread's priority, and the commit has a deadline.
                    if matches!(pace, Pace::Blocking(_)) && pace.is_over() {
                        return self.hand_over(None);
                    }
                }
            }
        }
    }

    /// Continues driving on an SQL thread.
    fn hand_over(self: Arc<Self>, begun: Option<Begun>) {
        let queue = Arc::clone(&self);
        // This cannot fail. The lane is unbounded, and it is blocked only while its single driver runs a
        // request. Tested by `a_stuck_write_is_undone_and_its_queue_goes_on`.
        let _ = self.threads.submit(&self.lane, move || {
            let until = Instant::now() + TIME_SLICE;
            queue.drive(begun, Pace::Blocking(until));
        });
    }

    /// Takes the next job and grants it the write lock, if a job may start now.
    fn next_work(&self, state: &mut State) -> Option<Begun> {
        if state.is_write_locked || state.head.failed.is_some() {
            return None;
        }
        if self.is_full(&state.head) || (!state.jobs.is_empty() && self.awaits_decision(&state.head)) {
            return None;
        }
        let job = state.jobs.pop()?;
        state.is_write_locked = true;
        state.runs_on = None;
        state.commits = None;
        state.write = None;
        Some(match job {
            Job::WriteLock(grant) => Begun::WriteLock(grant),
            Job::Request { request, key } => Begun::Request {
                request,
                key,
                generation: state.head.generation,
            },
        })
    }

    /// Cleans up after a request panicked. Its partial work must not be committed, and the write lock must
    /// not be lost. Its client is told that the outcome is unknown.
    fn panicked(&self) {
        tracing::error!(database = %self.database.id, "a request panicked on the writer");
        *self.writer.lock() = None;
        let head = &mut self.state.lock().head;
        head.failed
            .get_or_insert_with(|| Error::new(Code::Internal, "another request failed; nothing was applied"));
        head.pending_answers.send(&Err(not_applied(&self.group)));
    }
}
