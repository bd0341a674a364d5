//! Keeps child rows when a migration rebuilds their parent table.
//!
//! Migration tools change a table in four steps: create a new one, copy, DROP the old one, RENAME
//! (sqlite.org/lang_altertable.html). They were written for files, where foreign keys are off by default.
//! Here they are on, so the DROP would delete the rows that refer to the old table
//! (sqlite.org/foreignkeys.html, section 5). Three rules therefore differ from SQLite's:
//!
//! 1. A DROP TABLE runs without foreign keys if the table has a copy ([`table_copy`]).
//! 2. `PRAGMA foreign_keys=OFF` within a transaction, which SQLite ignores, applies to DROP TABLE until the
//!    transaction ends or sets the pragma again.
//! 3. A transaction is rolled back if it renames a table and one of its DROPs changes rows of other tables.
//!    Tested by `a_rebuild_that_has_cost_rows_is_rolled_back`.
//!
//! Rule 2 exists because Knex sends the pragma inside a transaction, and refusing the DROP would fail all
//! such migrations. Rule 3 applies to any RENAME, because following the keys would miss a child that is also
//! rebuilt and a parent that is renamed first.
//!
//! INVARIANT: foreign keys stay on for all other statements. SQLite only counts violations of deferred keys,
//! and writes that it did not see would make the count wrong. Tested by `foreign_keys_hold_for_all_else`.
//! LIMIT: a DROP under rule 1 or 2 is missing from that count too. A transaction that also violates a
//! deferred key may fail although the DROP has mended that, or commit although nothing has.
//! LIMIT: rule 3 does not check which tables are involved, or whether a savepoint has undone a step. It also
//! takes the flush of a full-text index within the DROP for changed rows.

use super::connection::Connection;
use super::facts::Facts;
use super::{Code, Error, Kind, table_copy};
use rusqlite::config::DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY as FOREIGN_KEYS;
use std::cell::Cell;

/// The steps of a table rebuild that the open transaction has taken.
#[derive(Default)]
pub(super) struct Rebuild {
    /// It has sent `PRAGMA foreign_keys=OFF`.
    spares_references: Cell<bool>,
    /// The last statement was a DROP TABLE that ran without foreign keys.
    has_spared: Cell<bool>,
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
    /// Runs a statement by `step`, without foreign keys if it is the DROP of a rebuild. `dropped` is the
    /// table that the statement drops.
    pub(super) fn sparing_references<T>(
        &self,
        facts: Facts,
        dropped: Option<&str>,
        step: impl FnOnce() -> rusqlite::Result<T>,
    ) -> rusqlite::Result<T> {
        let has_copy = |table| self.internally(|sqlite| table_copy::exists(sqlite, table));
        let spares = self.drops_with_actions(facts)?
            && (self.rebuild.spares_references.get() || dropped.map_or(Ok(false), has_copy)?);
        self.rebuild.has_spared.set(spares);
        if !spares {
            return step();
        }
        // Each change makes SQLite prepare its statements anew, this one too.
        self.inner.set_db_config(FOREIGN_KEYS, false)?;
        let stepped = step();
        self.inner.set_db_config(FOREIGN_KEYS, true)?;
        stepped
    }

    /// Tracks a successful statement, which has `written` rows in total. On error the transaction is rolled
    /// back.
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

    /// Whether a DROP changed rows of other tables. `changes()` counts only the dropped table's rows.
    /// Self-references and modules also write more than that, so a dangling key must confirm it.
    fn has_cascaded(&self, facts: Facts, written: u64) -> rusqlite::Result<bool> {
        Ok(!self.rebuild.has_spared.get()
            && self.drops_with_actions(facts)?
            && written > self.counters.changes(&self.inner)
            && self.internally(|sqlite| sqlite.query_row(DANGLES, [], |row| row.get(0)))?)
    }
}

fn refusal() -> Error {
    Error::new(
        Code::Sqlite(rusqlite::ffi::SQLITE_AUTH),
        Kind::Denied,
        "this looks like a table rebuild, and its DROP has deleted or changed the rows that referred to the table. To keep them, send \
         PRAGMA foreign_keys=OFF before the DROP; to remove them, DELETE them first",
    )
}
