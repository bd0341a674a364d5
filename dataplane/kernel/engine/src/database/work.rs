//! [`Work`], the interface between the transports and the database layer: an opaque unit of statements.
//!
//! A unit is one pipeline, or the requests of one pipeline on a stream. It runs on an SQL thread, or inline
//! on an event loop for a short time. It never waits: if it cannot continue, it returns a [`Progress`] and is
//! resumed on a suitable thread and connection.

use super::Error;
use bytes::Bytes;
use orion_api::{DatabaseId, Epoch, Version};
use orion_sqlite::sql::Connection;
use std::any::Any;
use std::time::Duration;
use uuid::Uuid;

/// A unit of statements, resumable between two of them.
pub trait Work: Any + Send {
    /// Shows all SQL texts of the unit, so that the database can remember which texts write.
    fn statements(&self, visit: &mut dyn FnMut(&str));

    /// How long the unit may take, if not as long as one statement.
    fn time(&self) -> Option<Duration> {
        None
    }

    /// Whether the unit reads and writes no data, like one that only closes a stream. It is then no request
    /// for usage and quotas.
    fn is_idle(&self) -> bool {
        false
    }

    /// Goes on from where it stopped.
    fn resume(&mut self, connection: &mut Connection) -> Progress;

    /// Forgets all results and starts from the first statement. Only called if nothing was committed.
    fn restart(&mut self);

    /// Reports that the current and later statements cannot get the write lock, so that they fail with this
    /// error. Returns false if the unit has no per-statement results, in which case the whole unit fails.
    fn lose_turn(&mut self, _why: &Error) -> bool {
        false
    }

    /// The reply to store under an idempotency key. Called once, after [`Progress::Done`].
    fn record(&self) -> Option<Bytes> {
        None
    }

    /// The transaction across databases for which the unit's commit is only prepared. Called after
    /// [`Progress::Done`].
    fn prepares(&self) -> Option<Uuid> {
        None
    }
}

/// Large units are boxed, because a unit is passed by value through every future of a request.
#[deny(clippy::missing_trait_methods)]
impl<W: Work> Work for Box<W> {
    fn statements(&self, visit: &mut dyn FnMut(&str)) {
        W::statements(self, visit);
    }

    fn time(&self) -> Option<Duration> {
        W::time(self)
    }

    fn is_idle(&self) -> bool {
        W::is_idle(self)
    }

    fn resume(&mut self, connection: &mut Connection) -> Progress {
        W::resume(self, connection)
    }

    fn restart(&mut self) {
        W::restart(self);
    }

    fn lose_turn(&mut self, why: &Error) -> bool {
        W::lose_turn(self, why)
    }

    fn record(&self) -> Option<Bytes> {
        W::record(self)
    }

    fn prepares(&self) -> Option<Uuid> {
        W::prepares(self)
    }
}

/// Why [`Work::resume`] returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// All of it ran.
    Done,
    /// The current statement writes, and the connection lacks the write lock. The statement had no effect.
    NeedsWriteLock,
    /// The current statement is too slow to run inline. It had no effect.
    MustBlock,
    /// The next statement must not run on a shared connection. It has not run, and no transaction is open.
    /// `Database::run` returns the unit, which continues on a stream.
    NeedsOwnConnection,
}

/// A unit that came back.
#[derive(Debug)]
pub struct Finished<W> {
    /// The unit, with its results (none of this run's, if `idempotency` holds a stored reply).
    pub work: W,
    /// The newest state that it saw or made; visible by now.
    pub seen: Position,
    /// Bound on the age of what was read, by this node's clock. Zero under the strong policies.
    pub staleness: Duration,
    /// What became of the key, if one was given.
    pub idempotency: Option<Recorded>,
}

/// A point in a database's history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Position {
    /// The database.
    pub database: DatabaseId,
    /// Its ownership counter.
    pub epoch: Epoch,
    /// Entries applied.
    pub version: Version,
}

/// What became of an idempotency key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Recorded {
    /// Nothing was committed: the key is free.
    Nothing,
    /// It ran now and is kept.
    Stored,
    /// It ran now and is kept, without its reply, which was too large.
    StoredWithoutReply,
    /// It had run before: this was the reply.
    Replayed(Bytes),
    /// It had run before, and its reply was too large to be kept.
    ReplayedWithoutReply,
}

/// Result of running a unit.
pub type WorkResult<W> = Result<Finished<W>, Error>;
