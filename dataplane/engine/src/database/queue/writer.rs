//! The connection that all requests of a commit queue share, and one request's run on it. Called by the driver only.
//!
//! INVARIANT: a request is kept or undone as a whole, and a connection that saw what was undone is not used again.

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
    /// Those that it was opened with.
    limits: Limits,
    used: Instant,
    /// It is one of those that the node keeps.
    is_kept: bool,
    _counted: Counted,
}

impl Writer {
    /// Runs what is left of a request, and leaves no transaction behind.
    fn resume(&mut self, request: &mut dyn Erased, pace: Pace) -> Progress {
        let progress = match pace {
            Pace::Blocking(_) => self.backend.spend(|| request.resume(&mut self.connection)),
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

/// What came of running a request.
enum Ran {
    /// It ran.
    Done,
    /// It was not brief, and did nothing yet.
    Unfinished(Box<dyn Erased>),
    /// What it committed was undone: the writer's connection must not be used again. If it was not brief, it is to
    /// begin anew.
    Undone(Option<Box<dyn Erased>>),
}

impl Queue {
    /// Runs one request. Answers what is left of it if it is not brief, which `pace` may demand.
    pub(super) fn run(
        self: &Arc<Self>,
        request: Box<dyn Erased>,
        key: Option<Box<Key>>,
        generation: u64,
        pace: Pace,
    ) -> Option<Begun> {
        if self.is_overlay_full() || self.database.is_leaving() {
            request.hand_back();
            return None;
        }
        let mut slot = self.writer.lock();
        let limits = **self.database.limits.load();
        let is_outdated = |writer: &Writer| writer.generation != generation || writer.limits != limits;
        // Opening a connection, and looking for a key, may wait for the object store.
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
            // This may be a thread that serves connections.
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
                // One with a key begins patiently, and so never comes back.
                key: None,
                generation,
            }),
        }
    }

    /// LIMIT: the node keeps `writers_node_max` writers that nobody waits for. Those that it has stay, and not the newest: written in turn,
    /// each database would else find its own closed. Tested by `writers_beyond_the_nodes_limit_are_not_kept`.
    fn is_surplus(&self, writer: &mut Writer) -> bool {
        writer.is_kept |= self.counters.writers.load(Ordering::Relaxed) <= self.options.writers_node_max;
        !writer.is_kept && self.state.lock().jobs.is_empty()
    }

    /// The shared writer's connection, opened if need be, with nothing in its cache that was discarded.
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

    /// Runs one request, as long as `pace` allows.
    ///
    /// INVARIANT: what was not brief is undone before it begins anew, so that nothing runs twice. Tested by
    /// `a_write_that_is_not_brief_runs_exactly_once`.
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
            // INVARIANT: not before the record that it conflicts with is durable. Tested by `a_conflict_waits_for_the_first_request`.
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
        debug_assert_ne!(progress, Progress::NeedsTurn, "the shared writer has the turn");
        if progress == Progress::NeedsPatience {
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
        // As a whole, so that it can be sent again: under a key its error would else be kept as its reply.
        if was_overloaded {
            self.undo(before);
            let message = format!("nothing was done: {OVERLOADED}");
            request.reply(Err(Error::new(Code::Overloaded, message)), None);
            return Ran::Undone(None);
        }
        if !request.keep() {
            // Its client left. What it committed is in no entry: nobody saw it but this connection.
            self.counters.given_up.fetch_add(1, Ordering::Relaxed);
            self.undo(before);
            return Ran::Undone(None);
        }
        if key.is_some() && writer.connection.has_written() {
            self.add_commit_for_record(before.commit_count);
        }
        // INVARIANT: what was committed under a key stands on the state in which the key was looked for: another leader may have
        // committed the same since. Tested by `a_key_that_another_leader_used_meanwhile_is_not_used_again`.
        let has_old_key = key.is_some() && {
            let head = &self.state.lock().head;
            head.generation != looked_at && head.commit_count != before.commit_count
        };
        // INVARIANT: a request that had no transaction open is never told SQLITE_BUSY_SNAPSHOT: it did not choose what it began on. Tested by
        // `a_request_that_another_leader_overtakes_is_not_told_that_it_is_busy`.
        if writer.backend.take_overtaken() || has_old_key {
            self.undo(before);
            let message = "this node lost the lead of the group while this ran; nothing was applied";
            request.reply(Err(Error::not_leader(&self.group, message)), None);
            return Ran::Undone(None);
        }
        let recorded = key.map(|key| self.record(&key, before.commit_count, &*request));
        drop(before);
        self.reply_when_visible(request, |request, at| request.reply(at, recorded));
        self.state.lock().head.pending_requests += 1;
        self.counters.units.fetch_add(1, Ordering::Relaxed);
        Ran::Done
    }

    /// Calls `reply` when all that the request saw is applied, if its client still waits then.
    fn reply_when_visible(
        &self,
        request: Box<dyn Erased>,
        reply: impl FnOnce(Box<dyn Erased>, Result<Position, Error>) + Send + 'static,
    ) {
        self.answer_when_visible(Holder::Request, lodge(request, reply));
    }

    /// Closes the shared writer's connection if no request ran on it for `time`.
    pub(in crate::database) fn close_writer(&self, time: Duration) {
        if let Some(mut writer) = self.writer.try_lock() {
            writer.take_if(|writer| writer.used.elapsed() >= time);
        }
    }
}
