//! Concurrent transactions, which run without the write lock until they commit.
//!
//! 1. The transaction runs *privately*: SQLite changes pages of its snapshot, and the VFS lets none of them
//!    commit.
//! 2. The `log` keeps each statement with its inputs, and a digest of what the client saw.
//! 3. COMMIT asks for the write lock, as any write does. So does a statement that cannot be logged.
//! 4. With the lock, the caller rolls the private run back and starts the `replay`. If every digest is the
//!    same, the transaction goes on as an ordinary one. Otherwise it is lost with `SQLITE_BUSY_SNAPSHOT`.
//!
//! Only the replay commits, and that is a serial execution under the write lock. So triggers, foreign keys
//! and the change feed need no rules of their own. A transaction that has only read commits on its snapshot.
//!
//! INVARIANT: the committed transactions, run one after another in the order of their commits, give the same
//! results and tables. Tested by `stock_sqlite_agrees_with_the_committed_transactions`.

mod begin;
mod log;
mod replay;

pub(super) use begin::default_statement;
pub use replay::Replay;

use super::connection::Connection;
use super::dialect::tokens;
use super::facts::TransactionControl;
use super::prepare::For;
use super::savepoints::Name;
use super::statement::{Source, Wanted};
use super::{Budget, Error, StatementResult};
use crate::vfs::{self, Mark, Registration};
use log::{Entry, Log};
use orion_core::clock::thread_time;
use orion_lexer::names::WRITE_LOCK;
use rusqlite::{MAIN_DB, Row, Statement, TransactionState};
use std::cell::{Cell, RefCell};
use std::time::Instant;

/// LIMIT: how far the changed pages of a private run may grow the connection's page cache.
const PAGE_BYTES_MAX: u64 = 2 << 20;

/// What a connection knows about concurrent transactions.
#[derive(Default)]
pub(super) struct Concurrent {
    /// Whether the caller replays them. On any other connection they are ordinary deferred transactions.
    is_allowed: bool,
    /// Whether the schema with this cookie makes them the default.
    default: Cell<Option<(u32, bool)>>,
    private: RefCell<Option<Box<Private>>>,
    /// The digest of the running statement's rows, if it needs one.
    rows: Cell<Option<u64>>,
    is_replaying: Cell<bool>,
}

/// An open transaction that runs privately.
struct Private {
    log: Log,
    start: Start,
    /// The private pages have changes that the log lacks, so nothing more may run on them.
    is_ahead_of_log: bool,
    /// Whether it was COMMIT that last asked for the write lock.
    is_committing: bool,
}

/// The state of the connection at the BEGIN.
struct Start {
    counters: Mark,
    defers_foreign_keys: bool,
    registration: Registration,
}

impl Concurrent {
    /// Makes the next BEGIN read the database's default again.
    pub(super) fn forget(&self) {
        self.default.set(None);
    }

    pub(super) fn is_replaying(&self) -> bool {
        self.is_replaying.get()
    }

    /// Starts the digest of a statement's rows again. A script's client sees no rows.
    pub(super) fn begin_rows(&self, wanted: Wanted) {
        let needs_digest = self.rows.get().is_some() && wanted != Wanted::Nothing;
        self.rows.set(needs_digest.then_some(0));
    }

    pub(super) fn note_row(&self, row: &Row<'_>) -> rusqlite::Result<()> {
        if let Some(digest) = self.rows.get() {
            self.rows.set(Some(log::with_row(digest, row)?));
        }
        Ok(())
    }

    /// Runs a statement, and also returns the digest of its outcome.
    fn digesting(
        &self,
        sql: &str,
        run: impl FnOnce() -> Result<StatementResult, Error>,
    ) -> (Result<StatementResult, Error>, Option<u64>) {
        self.rows.set(Some(0));
        let result = run();
        let digest = log::digest(sql, &result, self.rows.take().unwrap_or(0));
        (result, digest)
    }
}

impl Connection {
    /// Lets transactions be concurrent. Whenever this connection gets the write lock, its caller must then
    /// call [`Connection::end_private_run`] and [`Connection::replay`] before anything else runs.
    pub fn allow_concurrent_transactions(&mut self) {
        self.concurrent.is_allowed = true;
    }

    /// Runs a statement of a transaction that is private.
    pub(super) fn run_privately(
        &self,
        statement: &mut Statement<'_>,
        source: Source<'_>,
        wanted: Wanted,
        budget: &mut Budget,
        began: Instant,
    ) -> Result<StatementResult, Error> {
        use TransactionControl::{Begin, Commit, Rollback, Savepoint};
        let facts = source.facts;
        let is_explained = statement.is_explain() != 0;
        let control = facts.transaction.filter(|_| !is_explained);
        let is_about_rows =
            !facts.is_command && !facts.may_drop_table() && (facts.writes_rows || !facts.is_pragma);
        let defines = source.change.is_some() || (facts.may_write(!statement.readonly()) && !is_about_rows);
        let is_ahead_of_log = self.with_private(|private| {
            private.is_committing = control == Some(Commit);
            private.is_ahead_of_log
        });
        let is_logged = match control {
            Some(Begin | Rollback) => false,
            _ if is_ahead_of_log == Some(true) => return Err(self.needs_write_lock()),
            Some(Commit) if self.has_changed_pages() => return Err(self.needs_write_lock()),
            Some(Commit) => false,
            Some(Savepoint) if facts.savepoint == Name::of(WRITE_LOCK) => return Err(self.needs_write_lock()),
            None if defines && !is_explained => return Err(self.needs_write_lock()),
            // The system views would have other rows in the replay.
            None if self.has_registered_views() => self.stop_logging().map(|()| false)?,
            _ => true,
        };
        let result = match is_logged {
            true => self.run_logged(statement, source, wanted, budget, began),
            false => self.run_in_scope(statement, source, wanted, budget, began),
        };
        if self.is_autocommit() {
            self.end_private();
        }
        result
    }

    /// Runs a statement and logs it. One that does not fit into the log runs a second time, with the write
    /// lock.
    fn run_logged(
        &self,
        statement: &mut Statement<'_>,
        source: Source<'_>,
        wanted: Wanted,
        budget: &mut Budget,
        began: Instant,
    ) -> Result<StatementResult, Error> {
        let taken = budget.taken();
        let cpu_before = thread_time();
        let run = || self.run_in_scope(statement, source, wanted, budget, began);
        let ((result, digest), tape) = self
            .link
            .inputs()
            .recording(|| self.concurrent.digesting(source.sql, run));
        let Some(digest) = digest.filter(|_| !self.is_autocommit()) else {
            return result;
        };
        let cpu = thread_time().saturating_sub(cpu_before);
        let has_few_pages =
            vfs::cached_bytes(&self.inner) <= self.options.limits.cache_bytes + PAGE_BYTES_MAX;
        let is_logged = tape.filter(|_| has_few_pages).and_then(|tape| {
            let entry = Entry::new(source, wanted, self.rights.clone(), tape, digest);
            self.with_private(|private| private.log.push(entry, cpu))
        });
        if is_logged == Some(true) {
            return result;
        }
        // The heap may have refused the entry.
        self.link.take_fault();
        self.with_private(|private| private.is_ahead_of_log = true);
        if let Err(needs_write_lock) = self.stop_logging() {
            budget.give_back(budget.taken().saturating_sub(taken));
            budget.postpone(began.elapsed());
            return Err(needs_write_lock);
        }
        result
    }

    /// Called before a statement is prepared. A pragma that changes the connection acts when it is prepared,
    /// and a rollback does not undo it. The replay of the statements before it would run with its setting.
    pub(super) fn check_private_pragma(&self, sql: &str) -> Result<(), Error> {
        let words = || tokens::of_statement(sql);
        if !self.link.is_private() || !words().next().is_some_and(|verb| verb.is("PRAGMA")) {
            return Ok(());
        }
        let ends_with_transaction = words().take(4).any(|word| word.is("defer_foreign_keys"));
        let pragma = self.prepare(&sql[..tokens::statement_length(sql)], For::Looking)?;
        match pragma.facts.touches_connection && !ends_with_transaction {
            true => self.stop_logging(),
            false => Ok(()),
        }
    }

    /// Called before work that the log cannot hold. A private transaction that has written asks for the write
    /// lock. One that has only read goes on as a deferred transaction, so that a report blocks no writer.
    pub(super) fn stop_logging(&self) -> Result<(), Error> {
        if self.link.is_private() && self.has_changed_pages() {
            return Err(self.needs_write_lock());
        }
        self.end_private();
        Ok(())
    }

    /// Ends the private run. Its pages must have been rolled back.
    pub(super) fn end_private(&self) {
        if self.link.is_private() {
            self.link.set_private(false);
            self.concurrent.private.take();
        }
    }

    fn has_changed_pages(&self) -> bool {
        matches!(
            self.inner.transaction_state(Some(MAIN_DB)),
            Ok(TransactionState::Write)
        )
    }

    fn with_private<T>(&self, work: impl FnOnce(&mut Private) -> T) -> Option<T> {
        self.concurrent.private.borrow_mut().as_deref_mut().map(work)
    }
}
