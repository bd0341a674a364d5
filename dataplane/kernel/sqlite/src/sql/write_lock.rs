//! Hides the wait for the write lock from the client.
//!
//! A write without the lock fails, and runs again once the connection holds it. The client sent the statement
//! once, so it must not see any effect of the first attempt.
//!
//! The lock is therefore requested before the statement starts, if the authorizer has shown that it writes. A
//! refusal by the VFS alone is safe, but SQLite treats it as a failed statement and resets state that the
//! client can see.

use super::connection::Connection;
use super::facts::Facts;
use super::{Error, TransactionControl};
use rusqlite::{Statement, TransactionState, ffi};

/// LIMIT: bytes of an [`Opening`]. A transaction with a longer one is not begun again.
const OPENING_BYTES: usize = 1 << 10;

/// The BEGIN and the savepoints of a transaction that has not read yet. Empty if it cannot be begun again.
#[derive(Default)]
pub(super) struct Opening(Vec<String>);

impl Connection {
    /// INVARIANT: a statement that is known to need the write lock does not start without it, because a
    /// failed statement resets `changes()` and `defer_foreign_keys`. Tested by
    /// `waiting_for_the_write_lock_leaves_no_trace`.
    pub(super) fn admit_write(&self, statement: &Statement<'_>, facts: Facts) -> Result<(), Error> {
        let locks = facts.writes_rows || facts.transaction == Some(TransactionControl::Begin);
        match locks && !statement.readonly() && statement.is_explain() == 0 && self.must_lock_to_write() {
            true => Err(self.needs_write_lock()),
            false => Ok(()),
        }
    }

    /// Whether a write that began now would ask for the write lock before it has changed anything.
    pub(super) fn must_lock_to_write(&self) -> bool {
        self.link.lacks_write_lock() && !self.link.is_private()
    }

    /// Asks for the write lock, and returns the error with which the statement waits for it.
    pub(super) fn needs_write_lock(&self) -> Error {
        self.link.request_write_lock();
        self.failed_with(ffi::SQLITE_BUSY_SNAPSHOT)
    }

    /// A statement ran that begins or ends a transaction or a savepoint.
    pub(super) fn note_opening(&self, statement: &Statement<'_>, was_open: bool) {
        let Opening(texts) = &mut *self.opening.borrow_mut();
        if !was_open {
            texts.clear();
        }
        let is_whole = !was_open || !texts.is_empty();
        let text = (is_whole && self.may_wait_to_read()).then(|| statement.expanded_sql());
        let bytes: usize = texts.iter().map(String::len).sum();
        match text.flatten() {
            Some(text) if bytes + text.len() <= OPENING_BYTES => texts.push(text),
            _ => texts.clear(),
        }
    }

    /// A transaction is open that has no snapshot yet, and others may commit before its first write.
    pub(super) fn may_wait_to_read(&self) -> bool {
        !self.is_autocommit() && !self.link.is_pinned() && self.link.lacks_write_lock()
    }

    /// Restarts the transaction to release a snapshot that only preparing took. FTS5 and R-trees read their
    /// tables when a connection first uses them.
    ///
    /// INVARIANT: a transaction whose first statement writes never fails on a stale snapshot. Tested by
    /// `a_first_write_to_a_virtual_table_is_not_overtaken`.
    pub(super) fn begin_again(&self) {
        let Opening(texts) = &*self.opening.borrow();
        // A restart would lose writes to TEMP tables.
        let state = self.inner.transaction_state(None::<&str>);
        if texts.is_empty() || !matches!(state, Ok(TransactionState::Read)) {
            return;
        }
        let begun = self.internally(|sqlite| {
            let defers: bool = sqlite.query_row("PRAGMA defer_foreign_keys", [], |row| row.get(0))?;
            let texts = ["ROLLBACK"].into_iter().chain(texts.iter().map(String::as_str));
            let mut texts = texts.chain(defers.then_some("PRAGMA defer_foreign_keys = ON"));
            texts.try_for_each(|text| sqlite.prepare(text)?.raw_execute().map(drop))
        });
        if begun.is_err() {
            // It fails where none is open.
            let _ = self.internally(|sqlite| sqlite.execute_batch("ROLLBACK"));
            self.lost_transaction.replace(Some(Error::transaction_lost()));
        }
    }
}
