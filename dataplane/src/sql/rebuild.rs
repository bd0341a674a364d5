//! Migration tools change a table by rebuilding it: make a new one, copy, DROP the old one, RENAME (sqlite.org/lang_altertable.html).
//!
//! They were written for files, where foreign keys are off to begin with. Here they are on, and the DROP would delete the rows that refer to the old
//! table (sqlite.org/foreignkeys.html, section 5). So two things are not as in SQLite:
//!
//! 1. `PRAGMA foreign_keys=OFF` within a transaction, which SQLite ignores, counts for DROP TABLE, until the transaction ends or sets it again.
//! 2. A transaction that renames a table, and whose DROP changes rows of other tables, is rolled back at the later of the two. Only the RENAME shows
//!    that the DROP was not meant. Tested by `a_rebuild_that_has_cost_rows_is_rolled_back`.
//!
//! INVARIANT: the pragma counts for nothing else: SQLite only counts violations of deferred keys, and writes that it did not see would make the count wrong. Tested by
//! `a_table_is_rebuilt_within_a_transaction_and_no_row_goes` and `foreign_keys_hold_for_all_else`.
//! LIMIT: such a DROP is missing from that count too. A transaction that also violates a deferred key may fail though the DROP has mended that,
//! or commit though nothing has.
//! LIMIT: it is not asked which tables they are, or whether a savepoint has undone one: a DROP that is meant is refused beside any RENAME. So is that of a
//! table which others may refer to, right after a write to a full-text index: that is flushed within the DROP, and counts as their rows.

use super::connection::Connection;
use super::facts::Facts;
use super::{Code, Error, Kind};
use rusqlite::config::DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY as FOREIGN_KEYS;
use std::cell::Cell;

/// What the open transaction has done of one.
#[derive(Default)]
pub(super) struct Rebuild {
    /// It has sent `PRAGMA foreign_keys=OFF`.
    spares_references: Cell<bool>,
    /// A DROP TABLE has changed rows of other tables.
    has_cascaded: Cell<bool>,
    has_renamed: Cell<bool>,
}

impl Rebuild {
    /// Before a statement outside of a transaction.
    pub(super) fn reset(&self) {
        self.spares_references.set(false);
        self.has_cascaded.set(false);
        self.has_renamed.set(false);
    }
}

/// Whether a foreign key with an action ON DELETE refers to no table.
const DANGLES: &str = "SELECT EXISTS (SELECT 1 FROM main.sqlite_schema s, pragma_foreign_key_list(s.name, 'main') k \
    WHERE s.type = 'table' AND k.on_delete NOT IN ('NO ACTION', 'RESTRICT') \
    AND lower(k.\"table\") NOT IN (SELECT lower(name) FROM main.sqlite_schema WHERE type = 'table'))";

impl Connection {
    /// Runs a statement by `step`; without foreign keys where it drops a table and its transaction has asked for that.
    pub(super) fn sparing_references<T>(
        &self,
        facts: Facts,
        step: impl FnOnce() -> rusqlite::Result<T>,
    ) -> rusqlite::Result<T> {
        if !(self.rebuild.spares_references.get() && self.drops_with_actions(facts)?) {
            return step();
        }
        // Each change makes SQLite prepare its statements anew, this one too.
        self.inner.set_db_config(FOREIGN_KEYS, false)?;
        let stepped = step();
        self.inner.set_db_config(FOREIGN_KEYS, true)?;
        stepped
    }

    /// After a statement that succeeded, and has `written` so many rows in all. An error has ended the transaction.
    pub(super) fn follow_rebuild(&self, facts: Facts, written: u64) -> Result<(), Error> {
        if self.is_autocommit() {
            return Ok(());
        }
        let rebuild = &self.rebuild;
        if let Some(are_on) = facts.sets_foreign_keys {
            rebuild.spares_references.set(!are_on);
        }
        rebuild.has_renamed.update(|has| has || facts.renames_table);
        let cascaded = self.has_cascaded(facts, written);
        rebuild.has_cascaded.update(|has| has || cascaded == Ok(true));
        let error = match cascaded {
            Err(error) => self.failed(error),
            Ok(_) if rebuild.has_cascaded.get() && rebuild.has_renamed.get() => refusal(),
            Ok(_) => return Ok(()),
        };
        self.undo_transaction();
        Err(error)
    }

    fn drops_with_actions(&self, facts: Facts) -> rusqlite::Result<bool> {
        Ok(facts.may_drop_table() && self.inner.db_config(FOREIGN_KEYS)?)
    }

    /// Of a DROP, `changes()` counts the rows of its own table. More are written also by a key to that table itself, and by modules.
    fn has_cascaded(&self, facts: Facts, written: u64) -> rusqlite::Result<bool> {
        Ok(!self.rebuild.spares_references.get()
            && self.drops_with_actions(facts)?
            && written > self.inner.changes()
            && self.internally(|sqlite| sqlite.query_row(DANGLES, [], |row| row.get(0)))?)
    }
}

fn refusal() -> Error {
    Error::new(
        Code::Sqlite(rusqlite::ffi::SQLITE_AUTH),
        Kind::Denied,
        "this looks like the rebuild of a table, and its DROP has deleted or changed the rows that referred to it. To keep them, send \
         PRAGMA foreign_keys=OFF before the DROP; if they are to go, DELETE them first",
    )
}
