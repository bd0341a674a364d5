//! Migration tools change a table by rebuilding it: make a new one, copy, DROP the old one, RENAME (sqlite.org/lang_altertable.html).
//!
//! They were written for files, where foreign keys are off to begin with. Here they are on, and the DROP would delete the rows that refer to the old
//! table (sqlite.org/foreignkeys.html, section 5). So two things are not as in SQLite:
//!
//! 1. `PRAGMA foreign_keys=OFF` within a transaction, which SQLite ignores, counts for DROP TABLE, until the transaction ends or sets it again.
//! 2. A transaction whose DROP has changed other tables is rolled back when it renames a table into the place of one that is missing. Only
//!    that shows that the DROP was not meant. Tested by `a_rebuild_that_has_cost_rows_is_rolled_back`.
//!
//! INVARIANT: the pragma counts for nothing else: SQLite only counts violations of deferred keys, and writes that it did not see would make the count wrong. Tested by
//! `a_table_is_rebuilt_within_a_transaction_and_no_row_goes` and `foreign_keys_hold_for_all_else`.
//! LIMIT: such a DROP is missing from that count too. A transaction that also violates a deferred key may fail though the DROP has mended that,
//! or commit though nothing has.
//! LIMIT: it is not known which DROP it was, or that a savepoint has undone it: a harmless rebuild later in that transaction is refused too.
//! So is one whose DROP comes right after a write to a full-text index: that is flushed within the DROP, and counts as rows of other tables.

use super::connection::Connection;
use super::facts::Facts;
use super::{Code, Error, Kind};
use rusqlite::config::DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY as FOREIGN_KEYS;

/// Foreign keys with an action ON DELETE.
#[derive(Clone, Copy)]
pub(super) struct Actions {
    all: i64,
    /// Those that refer to no table.
    dangling: i64,
}

const ACTIONS: &str = "SELECT count(*), count(*) FILTER (WHERE lower(k.\"table\") NOT IN (SELECT lower(name) FROM main.sqlite_schema WHERE type = 'table')) \
    FROM main.sqlite_schema s, pragma_foreign_key_list(s.name, 'main') k \
    WHERE s.type = 'table' AND k.on_delete NOT IN ('NO ACTION', 'RESTRICT')";

impl Connection {
    /// Runs a statement by `step`; without foreign keys where it drops a table and its transaction has asked for that.
    pub(super) fn sparing_references<T>(
        &self,
        facts: Facts,
        step: impl FnOnce() -> rusqlite::Result<T>,
    ) -> rusqlite::Result<T> {
        if !(self.wants_no_foreign_keys.get()
            && facts.may_drop_table()
            && self.inner.db_config(FOREIGN_KEYS)?)
        {
            return step();
        }
        // Each change makes SQLite prepare its statements anew, this one too.
        self.inner.set_db_config(FOREIGN_KEYS, false)?;
        let stepped = step();
        self.inner.set_db_config(FOREIGN_KEYS, true)?;
        stepped
    }

    /// After a statement that has `written` so many rows in all. Of a DROP, `changes()` counts those of its own table.
    pub(super) fn note_cascade(&self, facts: Facts, written: u64) {
        if facts.may_drop_table() && !self.wants_no_foreign_keys.get() && written > self.inner.changes() {
            self.has_cascaded.set(true);
        }
    }

    /// Before a statement; None unless it may complete a rebuild that has cost rows.
    pub(super) fn actions_before(&self, facts: Facts) -> Result<Option<Actions>, Error> {
        let is_suspect = facts.alters_table && self.has_cascaded.get() && !self.is_autocommit();
        is_suspect.then(|| self.actions()).transpose()
    }

    /// After that statement. An error has ended the transaction.
    pub(super) fn check_rebuild(&self, before: Option<Actions>) -> Result<(), Error> {
        let Some(before) = before else { return Ok(()) };
        let error = match self.actions() {
            // With fewer keys in all, a column was dropped.
            Ok(now) if now.dangling < before.dangling && now.all == before.all => refusal(),
            Ok(_) => return Ok(()),
            Err(error) => error,
        };
        self.undo_transaction();
        Err(error)
    }

    fn actions(&self) -> Result<Actions, Error> {
        let counted =
            self.internally(|sqlite| sqlite.query_row(ACTIONS, [], |row| Ok((row.get(0)?, row.get(1)?))));
        let (all, dangling) = counted.map_err(|error| self.failed(error))?;
        Ok(Actions { all, dangling })
    }
}

fn refusal() -> Error {
    Error::new(
        Code::Sqlite(rusqlite::ffi::SQLITE_AUTH),
        Kind::Denied,
        "this rebuilds a table whose DROP has deleted or changed the rows that referred to it. To keep them, send PRAGMA foreign_keys=OFF \
         before the DROP; if they are to go, DELETE them first",
    )
}
