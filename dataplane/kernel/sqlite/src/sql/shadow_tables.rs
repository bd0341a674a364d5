//! Lets a dump fill the shadow tables of a virtual table that it has just created.
//!
//! Some full-text indexes cannot be rebuilt from their rows: one without content has none, and one with
//! external content may cover only some. A dump must carry the tables in which the module keeps the index.
//! SQLite's defensive mode makes those read-only.
//!
//! INVARIANT: a client can write a shadow table only in the transaction that created its virtual table, and
//! only in the statements that directly follow the CREATE. So no mistake damages an existing index. Tested by
//! `shadow_tables_are_writable_only_directly_after_their_creation`.

use super::connection::Connection;
use super::targets::Targets;
use rusqlite::config::DbConfig::SQLITE_DBCONFIG_DEFENSIVE as DEFENSIVE;

impl Connection {
    /// Whether the next statement is prepared without the defensive mode.
    pub(super) fn restores_shadow_tables(&self) -> bool {
        self.restored_table.borrow().is_some()
    }

    /// Runs a statement by `step`, in the defensive mode unless it only fills new shadow tables.
    pub(super) fn guarding_shadow_tables<T>(
        &self,
        targets: &Targets,
        step: impl FnOnce() -> rusqlite::Result<T>,
    ) -> rusqlite::Result<T> {
        let only_fills = |table: &String| {
            let written = &targets.written;
            !self.is_autocommit() && !written.is_empty() && written.iter().all(|it| is_shadow_of(table, it))
        };
        let ended = self
            .restored_table
            .borrow_mut()
            .take_if(|table| !only_fills(table));
        if ended.is_some() {
            // The change expires the statement, so SQLite prepares it again and applies its own checks.
            self.inner.set_db_config(DEFENSIVE, true)?;
        }
        if self.restores_shadow_tables() {
            // The module has cached settings of the empty table, which no later client must meet.
            self.marked.set(true);
        }
        let stepped = step()?;
        if targets.created_virtual.is_some() && !self.is_autocommit() {
            self.restored_table.replace(targets.created_virtual.clone());
            self.inner.set_db_config(DEFENSIVE, false)?;
        }
        Ok(stepped)
    }
}

/// SQLite splits the name of a shadow table at its last underscore.
fn is_shadow_of(virtual_table: &str, table: &str) -> bool {
    let owner = table.rsplit_once('_').map(|(owner, _)| owner);
    owner.is_some_and(|owner| owner.eq_ignore_ascii_case(virtual_table))
}
