//! Runs queued requests on the [`Writer`], the connection that they share. Only the driver calls this module.
//!
//! INVARIANT: a request is kept or undone as a whole. A connection that saw undone commits is not reused.

use super::driver::{Begun, Pace};
use super::{Holder, Key, Queue};
use crate::database::backend::ConnectionBackend;
use crate::database::counters::Counted;
use crate::database::inline::run_inline;
use crate::database::request::{Erased, Started, lodge};
use crate::database::{Error, Position, Progress};
use orion_api::Code;
use orion_core::entry::Limits;
use orion_sqlite::sql::{Connection, OVERLOADED, Role};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

pub(super) struct Writer {
    connection: Connection,
    backend: Arc<ConnectionBackend>,
    generation: u64,
    /// The limits that the connection was opened with.
    limits: Limits,
    used: Instant,
    /// The connection is within the node's limit on idle writers, so it stays open.
    is_kept: bool,
    _counted: Counted,
}

impl Writer {
    /// Runs the rest of a request, and rolls back any transaction that it leaves open.
    fn resume(&mut self, request: &mut dyn Erased, pace: Pace) -> Progress {
        let progress = match pace {
            Pace::Blocking(_) => {
                (self.backend).run(&mut self.connection, request.time(), |it| request.resume(it))
            }
            Pace::Inline(until) => run_inline(&mut self.connection, &self.backend, until, |connection| {
                request.resume(connection)
            }),
        };
        if !self.connection.is_autocommit() {
            self.connection.rollback();
        }
        progress
    }
}

/// The result of running a request.
enum Ran {
    /// The request has finished.
    Done,
    /// The request must restart on an SQL thread. It has committed nothing.
    Unfinished(Box<dyn Erased>),
    /// The request's commits were undone, so the connection must not be reused. Holds the request if it must
    /// restart on an SQL thread.
    Undone(Option<Box<dyn Erased>>),
}

impl Queue {
    /// Runs one request. Returns the job if `pace` is inline and the request needs an SQL thread.
    pub(super) fn run(
        self: &Arc<Self>,
        request: Box<dyn Erased>,
        key: Option<Box<Key>>,
        generation: u64,
        pace: Pace,
    ) -> Option<Begun> {
        if self.is_overlay_full() || self.database.is_leaving() || self.group.awaits_adoption(&self.database)
        {
            request.hand_back();
            return None;
        }
        let mut slot = self.writer.lock();
        let limits = **self.database.limits.load();
        let is_outdated = |writer: &Writer| writer.generation != generation || writer.limits != limits;
        // Opening a connection and looking up a key may both wait for the object store.
        let needs_blocking = key.is_some() || slot.as_ref().is_none_or(is_outdated);
        if needs_blocking && matches!(pace, Pace::Inline(_)) {
            return Some(Begun::Request {
                request,
                key,
                generation,
            });
        }
        if request.start() == Started::Abandoned {
            return None;
        }
        let writer = match self.writer(&mut slot, generation, limits) {
            Ok(writer) => writer,
            Err(error) => {
                request.reply(Err(error), None);
                return None;
            }
        };
        writer.backend.set_write_lock(true);
        let ran = self.run_on(writer, request, key, pace);
        writer.backend.set_write_lock(false);
        writer.used = Instant::now();
        let is_shareable = writer.connection.is_shareable();
        if !is_shareable || matches!(ran, Ran::Undone(_)) || self.is_surplus(writer) {
            // This thread may be an event loop.
            orion_core::contention::block_in_place_if(writer.connection.is_slow_to_close(), || *slot = None);
        } else {
            writer
                .connection
                .release_cached_pages_beyond(self.counters.idle_heap_bytes());
        }
        match ran {
            Ran::Done | Ran::Undone(None) => None,
            Ran::Unfinished(request) | Ran::Undone(Some(request)) => Some(Begun::Request {
                request,
                // A request with a key never runs inline, so it never restarts.
                key: None,
                generation,
            }),
        }
    }

    /// LIMIT: the node keeps at most `writers_node_max` idle writers. It keeps the oldest ones: if it kept
    /// the newest, round-robin writes would always find their connection closed. Tested by
    /// `writers_beyond_the_nodes_limit_are_not_kept`.
    fn is_surplus(&self, writer: &mut Writer) -> bool {
        writer.is_kept |= self.counters.writers.load(Ordering::Relaxed) <= self.options.writers_node_max;
        !writer.is_kept && self.state.lock().jobs.is_empty()
    }

    /// Returns the shared writer, and opens it if necessary. Its cache holds no discarded pages.
    fn writer<'a>(
        self: &Arc<Self>,
        slot: &'a mut Option<Writer>,
        generation: u64,
        limits: Limits,
    ) -> Result<&'a mut Writer, Error> {
        if slot.as_ref().is_some_and(|writer| writer.limits != limits) {
            *slot = None;
        }
        if let Some(writer) = slot.as_mut().filter(|writer| writer.generation != generation) {
            match writer.connection.forget_cached_pages() {
                Ok(()) => writer.generation = generation,
                Err(_) => *slot = None,
            }
        }
        if slot.is_none() {
            let backend = ConnectionBackend::new(Arc::clone(self));
            backend.set_write_lock(true);
            let connection = backend.open(self.options.connection(Role::Writer, &limits, &self.quotas))?;
            *slot = Some(Writer {
                connection,
                backend,
                generation,
                limits,
                used: Instant::now(),
                is_kept: false,
                _counted: Counted::new(&self.counters.writers),
            });
        }
        slot.as_mut()
            .ok_or_else(|| Error::new(Code::Internal, "no writer"))
    }

    /// Runs one request for as long as `pace` allows.
    ///
    /// INVARIANT: an inline attempt is undone before the request restarts, so nothing is applied twice.
    /// Tested by `a_write_that_cannot_run_inline_runs_exactly_once`.
    fn run_on(
        self: &Arc<Self>,
        writer: &mut Writer,
        mut request: Box<dyn Erased>,
        key: Option<Box<Key>>,
        pace: Pace,
    ) -> Ran {
        let looked_at = self.generation();
        match key.as_ref().map_or(Ok(None), |key| self.admit_key(key)) {
            Ok(None) => {}
            Ok(Some(recorded)) => {
                request.keep();
                self.reply_when_visible(request, |request, at| request.reply(at, Some(recorded)));
                return Ran::Done;
            }
            // INVARIANT: a conflict is reported only after the conflicting record is durable. Tested by
            // `a_conflict_waits_for_the_first_request`.
            Err(error) if error.code == Code::IdempotencyConflict => {
                request.keep();
                self.reply_when_visible(request, |request, at| request.reply(at.and(Err(error)), None));
                return Ran::Done;
            }
            Err(error) => {
                request.reply(Err(error), None);
                return Ran::Done;
            }
        }
        let before = {
            let state = &mut *self.state.lock();
            state.runs_on = matches!(pace, Pace::Blocking(_)).then_some(state.head.commit_count);
            state.head.mark()
        };
        writer.connection.begin_unit();
        writer.backend.take_overtaken();
        let progress = writer.resume(&mut *request, pace);
        let was_overloaded = writer.backend.take_overloaded();
        debug_assert_ne!(
            progress,
            Progress::NeedsWriteLock,
            "the shared writer has the turn"
        );
        if progress == Progress::MustBlock {
            request.begin_anew();
            return if self.state.lock().head.commit_count == before.commit_count {
                Ran::Unfinished(request)
            } else {
                self.undo(before);
                Ran::Undone(Some(request))
            };
        }
        if let Some(error) = writer.connection.in_doubt() {
            self.undo(before);
            request.reply(Err(Error::undone(&error)), None);
            return Ran::Undone(None);
        }
        // Fail the whole request so that it can be retried. Otherwise the statement's error would be recorded
        // as the reply for its idempotency key.
        if was_overloaded {
            self.undo(before);
            let message = format!("nothing was done: {OVERLOADED}");
            request.reply(Err(Error::new(Code::Overloaded, message)), None);
            return Ran::Undone(None);
        }
        if !request.keep() {
            // The client has left. The commits are in no entry yet, and only this connection has seen them.
            self.counters.given_up.fetch_add(1, Ordering::Relaxed);
            self.undo(before);
            return Ran::Undone(None);
        }
        if key.is_some() && writer.connection.has_written() {
            self.add_commit_for_record(before.commit_count);
        }
        // INVARIANT: a commit with a key builds on the state in which the key was looked up, because another
        // leader may have used the same key since. Tested by
        // `a_key_that_another_leader_used_meanwhile_is_not_used_again`.
        let has_old_key = key.is_some() && {
            let head = &self.state.lock().head;
            head.generation != looked_at && head.commit_count != before.commit_count
        };
        // INVARIANT: a request without an open transaction never gets SQLITE_BUSY_SNAPSHOT, because it did
        // not choose its snapshot. Tested by
        // `a_request_that_another_leader_overtakes_is_not_told_that_it_is_busy`.
        if writer.backend.take_overtaken() || has_old_key {
            self.undo(before);
            let message = "this node lost leadership while the request ran; nothing was applied";
            request.reply(Err(Error::not_leader(&self.group, message)), None);
            return Ran::Undone(None);
        }
        if let Some(transaction) = request.prepares() {
            match self.prepare(transaction, before, looked_at) {
                Ok(()) => self.reply_when_visible(request, |request, at| request.reply(at, None)),
                Err(error) => request.reply(Err(error), None),
            }
            return Ran::Undone(None);
        }
        let recorded = key.map(|key| self.record(&key, before.commit_count, &*request));
        drop(before);
        self.reply_when_visible(request, |request, at| request.reply(at, recorded));
        self.state.lock().head.pending_requests += 1;
        self.counters.units.fetch_add(1, Ordering::Relaxed);
        Ran::Done
    }

    /// Calls `reply` once everything that the request saw is applied, if its client is still waiting.
    fn reply_when_visible(
        &self,
        request: Box<dyn Erased>,
        reply: impl FnOnce(Box<dyn Erased>, Result<Position, Error>) + Send + 'static,
    ) {
        self.answer_when_visible(Holder::Request, lodge(request, reply));
    }

    /// Closes the shared writer if it has been idle for `time`.
    pub(in crate::database) fn close_writer(&self, time: Duration) {
        if let Some(mut writer) = self.writer.try_lock() {
            writer.take_if(|writer| writer.used.elapsed() >= time);
        }
    }
}
