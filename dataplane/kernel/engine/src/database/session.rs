//! A [`Session`] is the connection of a stream. Clients open a stream for each transaction, so sessions are
//! reused. A new connection would read the schema and prepare its statements while holding the write lock.

use super::Error;
use super::backend::ConnectionBackend;
use super::counters::Counted;
use super::handle::{Database, connect};
use super::pins::Pin;
use super::queue::WriteLockGuard;
use orion_core::entry::Limits;
use orion_sqlite::sql::{Connection, Loss};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// LIMIT: idle sessions of a database.
const IDLE_MAX: usize = 4;

/// The sessions of a database that no stream is using.
#[derive(Default)]
pub(super) struct IdleSessions(Mutex<Vec<Session>>);

impl IdleSessions {
    pub(super) fn close(&self) {
        self.0.lock().clear();
    }
}

/// A connection and its state. The connection is dropped first, so it rolls back before the write lock is
/// released.
pub(super) struct Session {
    pub(super) connection: Connection,
    pub(super) backend: Arc<ConnectionBackend>,
    pub(super) write_lock: Option<WriteLockGuard>,
    /// The head's generation that the connection's cache is valid for.
    generation: u64,
    /// When the open transaction began.
    pub(super) began: Option<Instant>,
    /// The longest time that a request of that transaction was granted. Its limit grows by as much.
    pub(super) extra_time: Duration,
    /// Of the version that it reads.
    pub(super) pin: Option<Pin>,
    /// The limits that the connection was opened with.
    limits: Limits,
    _counted: Counted,
}

impl Session {
    /// One that an earlier stream left, or a new one.
    pub(super) fn open(database: &Arc<Database>) -> Result<Box<Session>, Error> {
        let limits = **database.entry.limits.load();
        let idle = database.sessions.0.lock().pop();
        if let Some(mut session) = idle.filter(|session| session.limits == limits) {
            session.connection.begin_unit();
            session.backend.begin_unit();
            session.backend.set_unconfirmed(None);
            return Ok(Box::new(session));
        }
        let backend = ConnectionBackend::new(Arc::clone(&database.queue));
        let mut connection = connect(&backend, &database.options, &limits, database.tables())?;
        connection.allow_concurrent_transactions();
        // Opening has read the schema, which is no read of the first unit.
        backend.begin_unit();
        let generation = database.queue.generation();
        Ok(Box::new(Session {
            connection,
            backend,
            write_lock: None,
            generation,
            began: None,
            extra_time: Duration::ZERO,
            pin: None,
            limits,
            _counted: Counted::new(&database.counters.writers),
        }))
    }

    /// The database's other writes wait for it.
    pub(super) fn holds_write_lock(&self) -> bool {
        self.write_lock.is_some()
    }

    /// Keeps the session for the next stream, or returns it to be closed. Everything that it has seen must be
    /// applied.
    ///
    /// INVARIANT: a stream sees no state of the previous one. Tested by
    /// `a_stream_takes_over_a_connection_and_nothing_that_was_on_it`.
    pub(super) fn park(self: Box<Self>, database: &Database) -> Option<Box<Session>> {
        let connection = &self.connection;
        let is_over = connection.is_autocommit() && self.write_lock.is_none();
        let is_shareable = is_over && connection.is_shareable();
        let mut idle = database.sessions.0.lock();
        if !is_shareable || idle.len() >= IDLE_MAX || database.counters.has_many_connections() {
            return Some(self);
        }
        idle.push(*self);
        None
    }

    pub(super) fn take_write_lock(&mut self, write_lock: WriteLockGuard) {
        self.backend.set_write_lock(true);
        self.write_lock = Some(write_lock);
    }

    /// Clears discarded pages from the cache. A later commit can have the same change counter, so SQLite
    /// would treat them as current. Nothing is discarded while the write lock is held, so the generation does
    /// not change inside a transaction that saw pending pages.
    pub(super) fn prepare(&mut self, generation: u64) -> Result<(), Error> {
        if generation != self.generation && self.connection.is_autocommit() {
            // No client sees what this reads.
            let unconfirmed = self.backend.set_unconfirmed(None);
            let forgotten = self.connection.forget_cached_pages();
            self.backend.set_unconfirmed(unconfirmed);
            forgotten.map_err(|error| Error::sql(&error))?;
            self.generation = generation;
        }
        Ok(())
    }

    pub(super) fn end_transaction(&mut self) {
        self.backend.set_write_lock(false);
        self.write_lock = None;
        (self.began, self.extra_time) = (None, Duration::ZERO);
        self.pin = None;
    }

    /// Rolls back its transaction, unasked. Only on an SQL thread.
    pub(super) fn lose_transaction(&mut self, why: Loss) {
        self.connection.take_away(why);
        self.connection.release_cached_pages();
        self.end_transaction();
    }

    /// Called before the session becomes idle inside a transaction, which may differ from the previous one.
    pub(super) fn keep_transaction(&mut self, database: &Database) {
        self.began.get_or_insert_with(Instant::now);
        let version = self
            .backend
            .footprint()
            .filter(|_| self.connection.has_begun_to_read());
        let kept = self
            .pin
            .take()
            .filter(|pin| version.is_some_and(|version| pin.is_of(version)));
        let most = database.options.overlay_node_bytes;
        self.pin = kept.or_else(|| Some(database.counters.pins.pin(&database.entry, version?, most)));
    }
}
