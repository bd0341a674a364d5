//! A [`Stream`] gives a client its own connection, for transactions that span several requests.
//!
//! # Write lock
//! A stream reads published versions. Before a statement that writes, it waits for the write lock. Outside a
//! transaction it releases the lock immediately. Inside one it keeps the lock until the end. A transaction
//! that has already read may write only if its version is still the newest. Otherwise SQLite returns
//! `SQLITE_BUSY_SNAPSHOT`, which is the only BUSY error that occurs.
//!
//! A concurrent transaction asks for the lock only at its COMMIT, and the stream then has its connection
//! replay it.
//!
//! # Timeouts
//! A watchdog rolls back a transaction that is idle or open for too long, or that keeps too much memory
//! (`pins`). This releases the write lock. The stream's next request gets the error.
//!
//! INVARIANT: a unit that ran with the write lock gets its reply only after everything that it could see is
//! applied.

use super::backend::Sees;
use super::deadline::{self, OfCommit, PARTS};
use super::handle::{Database, deadline_passed, stopped};
use super::interrupt::interruptible;
use super::lane::Lane;
use super::queue::{Holder, WriteLockGuard};
use super::session::Session;
use super::view_scope::Scoped;
use super::{Access, Error, Finished, Position, Progress, RequestOptions, Work, WorkResult};
use futures::future::{BoxFuture, FutureExt};
use orion_api::Code;
use orion_sqlite::sql::{Connection, Loss};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

/// A client's own connection.
pub struct Stream {
    database: Arc<Database>,
    slot: Arc<Mutex<Slot>>,
    watchdog: Mutex<Option<AbortOnDropHandle<()>>>,
    /// Held while the watchdog has the session.
    rolling_back: Arc<tokio::sync::Mutex<()>>,
}

impl std::fmt::Debug for Stream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Stream")
            .field("database", &self.database.id())
            .finish_non_exhaustive()
    }
}

/// Holds the session between units.
#[derive(Default)]
struct Slot {
    session: Option<Box<Session>>,
    is_running: bool,
    /// The watchdog has taken the session. If the rollback could not be queued, the session does not return.
    is_taken_away: bool,
    closed: bool,
    /// The stream committed and kept the write lock. Its next unit must wait for capacity like any new
    /// writer.
    needs_capacity: bool,
    /// Units run so far: a watchdog acts only if none came since it was set.
    units: u64,
    /// The units that got a reply. After any other unit, the connection may hold pages that are never
    /// applied.
    answered: u64,
}

impl Slot {
    /// The session, unless a unit came after so many.
    fn take_away(&mut self, units: u64) -> Option<Box<Session>> {
        let is_idle = self.units == units && !self.is_running;
        let session = self.session.take_if(|_| is_idle)?;
        self.is_taken_away = true;
        Some(session)
    }

    /// Gives it to the caller if it is of no more use.
    fn bring_back(&mut self, session: Box<Session>) -> Option<Box<Session>> {
        if self.closed || !session.connection.is_autocommit() {
            return Some(session);
        }
        self.is_taken_away = false;
        self.session.replace(session)
    }
}

impl Stream {
    /// INVARIANT: read-only tokens cannot use up the streams that writers need. Tested by
    /// `readers_leave_streams_to_writers`.
    pub(super) fn open(database: &Arc<Database>, access: Access) -> Result<Stream, Error> {
        let max = match database.entry.limits.load().streams {
            0 => database.options.streams_max,
            streams => streams as usize,
        };
        let (max, whose) = match access {
            Access::Read => (
                max - max / 4,
                " (the rest are reserved for tokens that may write)",
            ),
            Access::Write => (max, ""),
        };
        if database.streams.fetch_add(1, Ordering::AcqRel) >= max {
            database.streams.fetch_sub(1, Ordering::AcqRel);
            let message = format!("this database already has {max} open streams{whose}; close some");
            return Err(Error::new(Code::Quota, message));
        }
        Ok(Stream {
            database: Arc::clone(database),
            slot: Arc::default(),
            watchdog: Mutex::default(),
            rolling_back: Arc::default(),
        })
    }

    /// True outside of a transaction.
    pub fn is_autocommit(&self) -> bool {
        let slot = self.slot.lock();
        slot.session
            .as_ref()
            .is_none_or(|session| session.connection.is_autocommit())
    }

    /// True while the database's other writes wait for it.
    pub fn holds_write_lock(&self) -> bool {
        let slot = self.slot.lock();
        slot.session.as_deref().is_some_and(Session::holds_write_lock)
    }

    /// Whether only SQLite's counters set the connection apart from a new one. A transaction that was rolled
    /// back counts as state until its client has ended it.
    pub fn holds_only_counters(&self) -> bool {
        let slot = self.slot.lock();
        let connection = slot.session.as_ref().map(|session| &session.connection);
        connection.is_some_and(|it| it.is_autocommit() && !it.has_lost_transaction() && it.is_shareable())
    }

    /// Whether the connection can no longer write, because the leadership or the database has left it.
    pub fn is_stranded(&self) -> bool {
        self.database.check_leads().is_err()
    }

    /// Ends the stream; an open transaction is rolled back.
    pub fn close(self) {
        drop(self);
    }

    /// Runs a unit on the stream's connection.
    ///
    /// INVARIANT: a transaction that has read keeps its version until it ends, whatever happens to the group.
    /// A later transaction of the same unit is as fresh as requested, or fails. Tested by
    /// `a_stream_of_a_replaced_leader_begins_no_stale_read`.
    pub async fn run<W: Work>(&self, work: W, options: &RequestOptions) -> WorkResult<W> {
        self.run_erased(Box::new(work), options)
            .await
            .map(Scoped::into_inner)
    }

    fn run_erased<'a>(
        &'a self,
        work: Box<dyn Work>,
        options: &'a RequestOptions,
    ) -> BoxFuture<'a, WorkResult<Scoped>> {
        (self.database.queue.throttle).note_activity(Instant::now());
        let work = self.database.scoped(work, options);
        let count = |result: &WorkResult<Scoped>| match result {
            Ok(_) => self.slot.lock().answered += 1,
            Err(error) => self.database.counters.count_error(error),
        };
        self.run_uncounted(work, options).inspect(count).boxed()
    }

    async fn run_uncounted<W: Work>(&self, work: W, options: &RequestOptions) -> WorkResult<W> {
        let needs_capacity = {
            let slot = &mut *self.slot.lock();
            // Before any wait: it came in time for the watchdog.
            slot.units += 1;
            slot.needs_capacity
        };
        drop(self.rolling_back.lock().await);
        if needs_capacity {
            self.database.wait_for_capacity().await?;
        }
        let (staleness, unconfirmed) = match self.wait_until_fresh(options).await {
            Ok(staleness) => (staleness, None),
            Err(error) => (Duration::MAX, Some(error)),
        };
        // A transaction that has read goes on without a confirmation, but never without this.
        self.database
            .check_admission(options)
            .map_err(|error| self.bound(error))?;
        let was_open = !self.is_autocommit();
        if !work.is_idle() {
            self.check_controls(options, was_open)
                .map_err(|error| self.bound(error))?;
        }
        let session = self.take()?;
        // INVARIANT: a transaction that must be told of its rollback needs no confirmation either, because
        // failing the whole request would end the stream (see `watch`). Tested by
        // `a_transaction_loses_the_write_lock_when_leadership_is_lost`.
        let goes_on =
            |connection: &Connection| connection.has_begun_to_read() || connection.has_lost_transaction();
        let goes_on = session
            .as_ref()
            .is_some_and(|session| goes_on(&session.connection));
        // A client takes a failed close for a failure of its COMMIT, so a move does not refuse a unit without
        // SQL.
        let is_harmless = unconfirmed
            .as_ref()
            .is_some_and(|error| error.code == Code::Fenced)
            && !has_statements(&work);
        if let Some(error) = unconfirmed.as_ref().filter(|_| !goes_on && !is_harmless) {
            self.put_back(session);
            return Err(self.bound(error.clone()));
        }
        if let Some(session) = &session {
            session
                .backend
                .set_unconfirmed(unconfirmed.map(|error| error.message));
        }
        let (mut session, mut work, mut progress) = self.step(session, work, Sees::of(options)).await?;
        while progress == Progress::NeedsWriteLock {
            let write_lock = self.acquire_write_lock(options).await;
            match write_lock {
                Ok(write_lock) => session.take_write_lock(write_lock),
                Err(error) if is_of_statement(&error, was_open) && work.lose_turn(&error) => {}
                Err(error) => {
                    self.put_back(Some(session));
                    return Err(error);
                }
            }
            (session, work, progress) = self.step(Some(session), work, Sees::of(options)).await?;
        }
        let has_written = session.holds_write_lock();
        let read = session.backend.read_version();
        let finished = self.finish(session, work, staleness).await?;
        if has_written {
            self.database
                .acknowledge_write(options, finished.seen.version)
                .await?;
        } else if let Some(version) = read.filter(|_| self.database.entry.awaits_level()) {
            let shown = self.database.wait_to_show(version, options).await;
            shown.map_err(|error| self.bound(error))?;
        }
        Ok(finished)
    }

    fn check_controls(&self, options: &RequestOptions, is_in_transaction: bool) -> Result<(), Error> {
        match self.holds_write_lock() {
            true => self.database.check_open_write(options)?,
            false => self.database.check_reads(options)?,
        }
        // The first unit has begun on a shared connection, and was counted there.
        let is_first = self.slot.lock().units == 1;
        match is_first {
            true => Ok(()),
            false => self.database.check_rate(options, is_in_transaction),
        }
    }

    /// INVARIANT: a read timeout never holds the write lock or an old version for longer than the
    /// transaction's idle timeout. Tested by `a_wait_for_an_index_keeps_no_other_writer_out` and
    /// `a_wait_for_an_index_keeps_no_old_version_for_long`.
    async fn wait_until_fresh(&self, options: &RequestOptions) -> Result<Duration, Error> {
        if self.is_autocommit() && !self.holds_write_lock() {
            return self.database.wait_for_policy(options).await;
        }
        let options = RequestOptions {
            read_timeout: options.read_timeout.min(self.database.options.transaction_idle),
            ..options.clone()
        };
        if self.holds_write_lock() {
            // Later statements of this unit will not ask for the write lock again.
            self.database.wait_to_write(&options).await?;
        }
        self.database.wait_for_policy(&options).await
    }

    /// Adapts an error to this stream. Only a stream's first unit can be forwarded, because another node
    /// lacks the state of earlier ones. Tested by `a_hand_over_fails_no_write_that_opens_its_stream`.
    fn bound(&self, error: Error) -> Error {
        let is_first = self.slot.lock().units == 1;
        if !is_first && error.code == Code::Fenced {
            let message =
                "the database is moving or has moved, which ends this stream; begin again without a baton";
            return Error::new(Code::StreamExpired, message);
        }
        Error {
            elsewhere: error.elsewhere.filter(|_| is_first),
            ..error
        }
    }

    fn take(&self) -> Result<Option<Box<Session>>, Error> {
        let mut slot = self.slot.lock();
        if slot.is_taken_away {
            let message = "the transaction was idle (transactions.idle_timeout_ms) or open (transactions.total_timeout_ms) for too long and was rolled back; begin it again";
            return Err(Error::new(Code::TransactionTimeout, message));
        }
        if std::mem::replace(&mut slot.is_running, true) {
            return Err(Error::new(
                Code::HranaProtoError,
                "a request of this stream is still running",
            ));
        }
        let session = slot.session.take();
        if let Some(session) = &session
            && session.connection.is_autocommit()
        {
            session.backend.begin_unit();
        }
        Ok(session)
    }

    fn put_back(&self, session: Option<Box<Session>>) {
        let mut slot = self.slot.lock();
        slot.is_running = false;
        slot.session = session.filter(|_| !slot.closed);
    }

    /// Runs one stage of a unit on an SQL thread. After a failure, the stream has lost its connection and
    /// opens a new one.
    async fn step<W: Work>(
        &self,
        session: Option<Box<Session>>,
        mut work: W,
        sees: Sees,
    ) -> Result<(Box<Session>, W, Progress), Error> {
        let (reply, receiver) = oneshot::channel();
        let database = Arc::clone(&self.database);
        let (_waiter, interruptible) = interruptible();
        let lane = lane_of(&self.database, session.as_deref());
        let way = SessionInTransit {
            session,
            database: Arc::clone(&self.database),
        };
        let submitted = self.database.threads.submit_awaited(lane, move || {
            let session = way.arrive().map_or_else(|| Session::open(&database), Ok);
            let result = session.and_then(|mut session| {
                session.backend.set_sees(sees);
                let replay = match session.holds_write_lock() {
                    true => session.connection.end_private_run(),
                    false => None,
                };
                session.prepare(database.queue.generation())?;
                let limits = database.options.sql_limits(&database.entry.limits.load());
                session.connection.set_limits(&limits);
                let is_awaited = || !reply.is_closed();
                session.extra_time = session.extra_time.max(work.time().unwrap_or_default());
                let time = work.time();
                let resume = |connection: &mut Connection| {
                    if let Some(replay) = replay {
                        connection.replay(replay);
                    }
                    work.resume(connection)
                };
                let run = |connection: &mut Connection| session.backend.run(connection, time, resume);
                let progress = interruptible.run(&mut session.connection, is_awaited, run);
                let progress = progress.ok_or_else(stopped)?;
                if let Some(error) = session.connection.in_doubt() {
                    return Err(Error::in_doubt(&error));
                }
                session.connection.take_needs_write_lock();
                if session.connection.is_autocommit() {
                    session
                        .connection
                        .release_cached_pages_beyond(database.counters.idle_heap_bytes());
                }
                Ok((session, work, progress))
            });
            drop(reply.send(result));
        });
        let result = match submitted {
            Ok(awaited) => awaited.answer(receiver).await,
            Err(why) => Err(why),
        };
        let result = result.map_err(Error::from);
        let result = result.and_then(|answer| answer.unwrap_or_else(|| Err(stopped())));
        result.inspect_err(|_| self.slot.lock().is_running = false)
    }

    /// Waits for the write lock.
    async fn acquire_write_lock(&self, options: &RequestOptions) -> Result<WriteLockGuard, Error> {
        if options.access == Access::Read {
            return Err(self.database.read_only());
        }
        let confirmed = self.database.wait_to_write(options).await;
        confirmed.map_err(|error| self.bound(error))?;
        self.database.check_writes(options)?;
        self.database.wait_for_capacity().await?;
        let granted = self.database.queue.acquire_write_lock();
        match deadline::within(self.database.options.commit_deadline, granted).await {
            Some(_) if self.database.entry.is_leaving() => Err(self.bound(Error::moving())),
            Some(write_lock) => {
                // Earlier writers may have used up the capacity.
                self.database.wait_for_capacity().await?;
                write_lock
            }
            None => Err(self.database.queue.busy()),
        }
    }

    /// Waits for the outcome of a commit.
    async fn visible(
        &self,
        mut outcome: oneshot::Receiver<Result<Position, Error>>,
    ) -> Result<Position, Error> {
        let queue = &self.database.queue;
        let part = self.database.options.commit_deadline / PARTS;
        let (mut commit, awaits) = (OfCommit::new(queue.parts_arrived()), queue.awaits_commit());
        loop {
            if let Ok(at) = tokio::time::timeout(part, &mut outcome).await {
                awaits.end();
                return at
                    .unwrap_or_else(|_| Err(stopped()))
                    .map_err(|error| self.bound(error));
            }
            if commit.has_passed(queue.parts_arrived()) {
                return Err(deadline_passed());
            }
        }
    }

    /// Makes the session idle, and returns when everything that it saw is applied.
    async fn finish<W: Work>(
        &self,
        mut session: Box<Session>,
        work: W,
        staleness: Duration,
    ) -> WorkResult<W> {
        let is_autocommit = session.connection.is_autocommit();
        let had_write_lock = session.holds_write_lock();
        let counters = &self.database.counters;
        let units = if had_write_lock {
            &counters.units
        } else {
            &counters.reads
        };
        units.fetch_add(1, Ordering::Relaxed);
        let read = session.backend.read_version();
        let needs_capacity = had_write_lock && !is_autocommit && self.database.queue.has_commits();
        self.slot.lock().needs_capacity = needs_capacity;
        let (sender, visible) = oneshot::channel();
        if had_write_lock {
            self.database
                .queue
                .answer_when_visible(Holder::Stream, Box::new(move |at| drop(sender.send(at))));
        }
        if is_autocommit {
            session.end_transaction();
        } else {
            session.keep_transaction(&self.database);
        }
        let watched = Watched::of(&session);
        self.put_back(Some(session));
        if had_write_lock && !is_autocommit {
            // The stream keeps the write lock, but its earlier commits must still be proposed.
            self.database.queue.wake();
        }
        let seen = if had_write_lock {
            let seen = self.visible(visible).await;
            // Only now its client can go on. One that leaves before ends the stream.
            self.watch(watched);
            seen?
        } else {
            self.watch(watched);
            let position = self.database.position();
            Position {
                version: read.unwrap_or(position.version),
                ..position
            }
        };
        Ok(Finished {
            work,
            seen,
            staleness,
            idempotency: None,
        })
    }

    /// Starts the watchdog for an open transaction. It rolls back if the next request is late, the pin is
    /// revoked, or the write lock's Raft term has ended.
    ///
    /// INVARIANT: the connection survives with its pragmas and temporary tables. If foreign keys were
    /// switched on again, the usual table rebuild would delete referring rows. Failing the whole request
    /// would also make clients continue without their stream, and autocommit the rest of the transaction.
    /// Tested by `a_stream_keeps_its_pragmas_when_its_transaction_is_over`.
    /// INVARIANT: writes do not wait behind a transaction that can no longer commit, because they belong to
    /// the next leader. Tested by `a_transaction_loses_the_write_lock_when_leadership_is_lost`.
    fn watch(&self, transaction: Option<Watched>) {
        let Some(transaction) = transaction else {
            return;
        };
        let options = &self.database.options;
        let end = transaction.began + options.transaction_total + transaction.extra_time;
        let deadline = (Instant::now() + options.transaction_idle).min(end);
        let (slot, units) = (Arc::clone(&self.slot), self.slot.lock().units);
        let (database, rolling_back) = (Arc::clone(&self.database), Arc::clone(&self.rolling_back));
        let watchdog = self.database.tasks.spawn(async move {
            let why = transaction.end(&database, deadline).await;
            let rolling_back = rolling_back.lock_owned().await;
            let Some(mut session) = slot.lock().take_away(units) else {
                return;
            };
            let lane = lane_of(&database, Some(&session));
            // If the lane is full, the task and with it the session are dropped here and now.
            let _ = database.threads.submit(lane, move || {
                session.lose_transaction(why);
                let refused = slot.lock().bring_back(session);
                drop((refused, rolling_back));
            });
        });
        *self.watchdog.lock() = Some(AbortOnDropHandle::new(watchdog));
    }
}

/// A transaction between two of its requests.
struct Watched {
    began: Instant,
    extra_time: Duration,
    revoked: CancellationToken,
    /// The Raft term in which it got the write lock.
    term: Option<u64>,
}

impl Watched {
    fn of(session: &Session) -> Option<Watched> {
        Some(Watched {
            began: session.began?,
            extra_time: session.extra_time,
            revoked: session
                .pin
                .as_ref()
                .map(|pin| pin.revoked.clone())
                .unwrap_or_default(),
            term: session.write_lock.as_ref().map(|write_lock| write_lock.term),
        })
    }

    async fn end(&self, database: &Database, deadline: Instant) -> Loss {
        let is_over = database.group.wait_until_term_is_over(self.term.unwrap_or(0));
        tokio::select! {
            () = is_over, if self.term.is_some() => Loss::LeadsNoMore,
            () = database.queue.evicted(), if self.term.is_some() => Loss::Moved,
            () = database.queue.restored_since(self.began) => Loss::Moved,
            () = self.revoked.cancelled() => Loss::TimedOut,
            () = tokio::time::sleep_until(deadline.into()) => Loss::TimedOut,
        }
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.database.streams.fetch_sub(1, Ordering::AcqRel);
        let (session, is_answered) = {
            let mut slot = self.slot.lock();
            slot.closed = true;
            let is_answered = slot.answered == slot.units;
            match slot.session.take() {
                Some(session) if is_answered => (session.park(&self.database), true),
                other => (other, is_answered),
            }
        };
        match session {
            Some(session) => roll_back(&self.database, session),
            // INVARIANT: a unit's commits do not wait for a later statement that is stuck. They would appear
            // days after the client had checked for them. Tested by
            // `a_streams_commit_does_not_wait_for_its_stuck_statement`.
            None if !is_answered => self.database.queue.wake(),
            None => {}
        }
    }
}

fn has_statements(work: &impl Work) -> bool {
    let mut has_any = false;
    work.statements(&mut |_| has_any = true);
    has_any
}

/// Whether a failure to get the write lock fails only the statement, so that the stream continues. A client
/// retries inside the transaction that it assumes is open, but would restart a transaction that the same unit
/// began. Tested by `a_transaction_stays_open_when_the_overlay_is_full`.
fn is_of_statement(error: &Error, was_open: bool) -> bool {
    matches!(error.code, Code::TransactionBusy | Code::Blocked)
        || (error.code == Code::Overloaded && was_open)
}

/// A session being passed to an SQL thread. It is closed there even if its client leaves first.
struct SessionInTransit {
    session: Option<Box<Session>>,
    database: Arc<Database>,
}

impl SessionInTransit {
    fn arrive(mut self) -> Option<Box<Session>> {
        self.session.take()
    }
}

impl Drop for SessionInTransit {
    fn drop(&mut self) {
        if let Some(session) = self.session.take() {
            roll_back(&self.database, session);
        }
    }
}

/// Closes a connection and releases its write lock, on an SQL thread if possible.
fn roll_back(database: &Arc<Database>, session: Box<Session>) {
    let lane = lane_of(database, Some(&session));
    // If the lane is full, the task and with it the session are dropped here and now.
    let _ = database.threads.submit(lane, move || drop(session));
}

/// INVARIANT: the holder of the write lock does not queue behind other streams' reads, which may be slow or
/// throttled. Tested by `a_transaction_that_writes_is_not_behind_streams_that_read`.
fn lane_of<'a>(database: &'a Database, session: Option<&Session>) -> &'a Arc<Lane> {
    match session.is_some_and(Session::holds_write_lock) {
        true => &database.write_lock_lane,
        false => &database.stream_lane,
    }
}
