//! Keeps child rows when a migration rebuilds their parent table.
//!
//! Migration tools change a table in four steps: create a new one, copy, DROP the old one, RENAME
//! (sqlite.org/lang_altertable.html). They were written for files, where foreign keys are off by default.
//! Here they are on, so the DROP would delete the rows that refer to the old table
//! (sqlite.org/foreignkeys.html, section 5). Three rules therefore differ from SQLite's:
//!
//! 1. A DROP TABLE runs without foreign keys if there is [`Evidence`] of a rebuild. A transaction then commits
//!    only if the children have their parents back. A DROP on its own cannot be taken back, so it needs the
//!    strongest evidence, and is refused if there is some but less. Tested by
//!    `a_copy_that_may_be_a_backup_leaves_no_orphans`.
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
use super::table_copy::{self, Evidence};
use super::{Code, Error, Kind};
use rusqlite::config::DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY as FOREIGN_KEYS;
use rusqlite::ffi;
use std::cell::{Cell, RefCell};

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
    /// The tables that were dropped under rule 1, and that must be back at the commit.
    spared: RefCell<Vec<Spared>>,
}

struct Spared {
    table: String,
    /// The child rows that had no parent before the DROP.
    orphans: i64,
}

impl Rebuild {
    /// Before a statement outside of a transaction.
    pub(super) fn reset(&self) {
        self.spares_references.set(false);
        self.has_cascaded.set(false);
        self.has_renamed.set(false);
        self.spared.borrow_mut().clear();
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
        if !self.is_autocommit() && self.savepoints.borrow().are_committed_by(facts) {
            self.check_spared_children()?;
        }
        let is_rebuilt = |table| self.internally(|sqlite| self.is_rebuilt(sqlite, table));
        let spares = self.drops_with_actions(facts)?
            && (self.rebuild.spares_references.get() || dropped.map_or(Ok(false), is_rebuilt)?);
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

    /// Applies rule 1 to a table that is about to be dropped.
    fn is_rebuilt(&self, sqlite: &rusqlite::Connection, table: &str) -> rusqlite::Result<bool> {
        let Some((evidence, copy)) = table_copy::evidence(sqlite, table)? else {
            return Ok(false);
        };
        // Some tools give each statement a transaction of its own.
        if evidence == Evidence::Replacement && !self.is_to_write.get() {
            return Ok(true);
        }
        if !self.is_autocommit() && evidence == Evidence::Unfit {
            return Ok(false);
        }
        let children = table_copy::children(sqlite, table)?;
        if !self.is_autocommit() {
            self.rebuild.spared.borrow_mut().push(Spared {
                table: table.to_owned(),
                orphans: children.orphans,
            });
            return Ok(true);
        }
        if children.all == children.orphans {
            return Ok(false);
        }
        Err(violation(format!(
            "rows refer to {table}, and it is unclear whether {copy} is to replace it. To rebuild the table, send \
             PRAGMA foreign_keys=OFF on the same stream before the DROP; to remove it, DELETE its rows first"
        )))
    }

    /// Fails a commit as a deferred foreign key does, and so leaves the transaction open.
    fn check_spared_children(&self) -> rusqlite::Result<()> {
        for Spared { table, orphans } in self.rebuild.spared.borrow().iter() {
            if self
                .internally(|sqlite| table_copy::children(sqlite, table))?
                .orphans
                > *orphans
            {
                return Err(violation(format!(
                    "{table} had a copy, so its DROP kept the rows that refer to it, and they have no parent. To \
                     rebuild the table, give the copy its name before the commit; to remove it, DELETE its rows first"
                )));
            }
        }
        Ok(())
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

fn violation(cause: String) -> rusqlite::Error {
    let code = ffi::Error::new(ffi::SQLITE_CONSTRAINT_FOREIGNKEY);
    rusqlite::Error::SqliteFailure(code, Some(format!("FOREIGN KEY constraint failed: {cause}")))
}

fn refusal() -> Error {
    Error::new(
        Code::Sqlite(ffi::SQLITE_AUTH),
        Kind::Denied,
        "this looks like a table rebuild, and its DROP has deleted or changed the rows that referred to the table. To keep them, send \
         PRAGMA foreign_keys=OFF before the DROP; to remove them, DELETE them first",
    )
}
