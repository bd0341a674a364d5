//! Runs a [`SchemaChange`]: one statement of the client that takes several statements of SQLite.
//!
//! SQLite prepares a placeholder, so that the change is described, classified, admitted and accounted for
//! like any other write. The change then runs in place of the placeholder's step, inside a savepoint.
//!
//! INVARIANT: a change that fails has no effect, and an open transaction continues unless SQLite has rolled
//! it back. Tested by `a_failed_alter_column_changes_nothing` and
//! `an_alter_column_that_runs_out_of_time_changes_nothing`.

use super::alter_column::AlterColumn;
use super::change_feed::Switch;
use super::connection::Connection;
use super::error::refusal;
use super::facts::Facts;
use super::keyed_index::KeyedIndex;
use super::spatial;
use super::vector::VectorIndex;

/// A change of the schema that stock SQLite has no statement for.
#[derive(Debug)]
pub(super) enum SchemaChange {
    AlterColumn(AlterColumn),
    CreateVectorIndex(VectorIndex),
    /// The index, and its statement.
    CreateSpatialIndex(KeyedIndex, String),
    SwitchFeed(Switch),
}

impl SchemaChange {
    /// A write without parameters, columns or effect. No table can have this name.
    pub(super) const PLACEHOLDER: &str = "DROP TABLE IF EXISTS main.sqlite_absent";

    /// A change needs the write lock before it starts, and never runs inline.
    pub(super) fn facts() -> Facts {
        Facts {
            is_command: true,
            writes_rows: true,
            may_hold: true,
            writes_by_module: Some(false),
            ..Facts::default()
        }
    }

    /// The table whose definition it changes.
    pub(super) fn table(&self) -> Option<&str> {
        match self {
            SchemaChange::AlterColumn(alter) => Some(alter.table()),
            SchemaChange::CreateVectorIndex(index) => Some(index.table()),
            SchemaChange::CreateSpatialIndex(index, _) => Some(&index.table),
            SchemaChange::SwitchFeed(_) => None,
        }
    }

    pub(super) fn adds_shadow_index(&self) -> bool {
        match self {
            SchemaChange::CreateVectorIndex(index) => index.is_approximate,
            SchemaChange::CreateSpatialIndex(..) => true,
            SchemaChange::AlterColumn(_) | SchemaChange::SwitchFeed(_) => false,
        }
    }

    /// Makes the change. The caller rolls back after an error.
    pub(super) fn apply(&self, sqlite: &rusqlite::Connection) -> rusqlite::Result<()> {
        // A query takes the snapshot and reloads an outdated schema. The pragmas that follow would not.
        sqlite.execute_batch("SELECT 1 FROM main.sqlite_schema LIMIT 1")?;
        match self {
            SchemaChange::AlterColumn(alter) => alter.apply(sqlite),
            SchemaChange::CreateVectorIndex(index) => index.create(sqlite),
            SchemaChange::CreateSpatialIndex(index, statement) => spatial::create(sqlite, index, statement),
            SchemaChange::SwitchFeed(switch) => switch.apply(sqlite),
        }
    }
}

impl Connection {
    pub(super) fn change_schema(&self, change: &SchemaChange) -> rusqlite::Result<()> {
        if let SchemaChange::SwitchFeed(switch) = change {
            if *switch == Switch::On && !self.link.backend().allows_change_feed() {
                return Err(refusal(
                    "the change feed needs format level 5; upgrade all members of the group and finalize the upgrade",
                ));
            }
            self.feed.switch();
            self.policy.protect_change_log(false);
        }
        let was_open = !self.is_autocommit();
        let changed = self.internally(|sqlite| {
            // The savepoint also makes full-text indexes flush their terms, before the schema is reloaded.
            sqlite.execute_batch("SAVEPOINT orion_schema_change")?;
            let changed = self.counters.hiding(sqlite, || change.apply(sqlite));
            let released = changed.and_then(|()| sqlite.execute_batch("RELEASE orion_schema_change"));
            released.or_else(|error| {
                self.undo_savepoint("orion_schema_change", was_open)
                    .and(Err(error))
            })
        });
        changed.map_err(|error| match error {
            // The position is in an internal statement, and would mislead the client.
            rusqlite::Error::SqlInputError { msg, .. } => refusal(msg),
            other => other,
        })
    }

    /// Undoes a savepoint of the service. If the savepoint alone cannot be undone, this rolls back the
    /// client's transaction and returns the reason.
    pub(super) fn undo_savepoint(&self, name: &str, keeps_transaction: bool) -> rusqlite::Result<()> {
        self.internally(|sqlite| self.watch.suspended(|| undo(sqlite, name, keeps_transaction)))
    }
}

fn undo(sqlite: &rusqlite::Connection, name: &str, keeps_transaction: bool) -> rusqlite::Result<()> {
    if sqlite.is_autocommit() {
        return Ok(());
    }
    if !keeps_transaction {
        return sqlite.execute_batch("ROLLBACK");
    }
    let undone = sqlite.execute_batch(&format!("ROLLBACK TO {name}; RELEASE {name}"));
    if undone.is_err() && !sqlite.is_autocommit() {
        sqlite.execute_batch("ROLLBACK")?;
    }
    undone
}
