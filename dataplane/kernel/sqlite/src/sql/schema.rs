//! Keeps a connection's cached schema current.
//!
//! SQLite prepares against the schema that it last read. It notices another connection's change only when the
//! statement runs or a name is missing. That misses statements that the old schema rejects (`INSERT … VALUES`
//! after `ADD COLUMN`, an upsert after `CREATE UNIQUE INDEX`), and statements that only report the schema.
//! Clients do not choose their connection, so the result must not depend on it.
//!
//! INVARIANT: no statement is rejected or described by an outdated schema. Tested by
//! `every_connection_knows_of_a_migration`.

use super::connection::Connection;
use rusqlite::ErrorCode;
use rusqlite::config::DbConfig::SQLITE_DBCONFIG_DEFENSIVE;
use rusqlite::ffi::SQLITE_ERROR;

/// LIMIT: after this many consecutive retries for schema changes, a statement fails with `SQLITE_SCHEMA`.
const OVERTAKEN_MAX: u32 = 16;

impl Connection {
    /// Retries `attempt` while concurrent schema changes make it fail.
    ///
    /// A virtual table's module reads its own tables when a connection first uses it. That happens in a later
    /// transaction than the one that read the schema, and fails if the schema has changed in between. SQLite
    /// itself retries only once. Tested by `migrations_fail_no_query_of_a_virtual_table`.
    pub(super) fn despite_migrations<T>(
        &self,
        mut attempt: impl FnMut() -> rusqlite::Result<T>,
    ) -> rusqlite::Result<T> {
        for _ in 0..OVERTAKEN_MAX {
            match attempt() {
                Err(error)
                    if error.sqlite_error_code() == Some(ErrorCode::SchemaChanged)
                        && !self.has_ended_unnoticed()
                        && !self.watch.is_late() => {}
                ended => return ended,
            }
        }
        attempt()
    }

    /// Reads the schema again if it has changed. Unlike a query this leaves no snapshot behind in an open
    /// transaction.
    pub(super) fn check_schema(&self) {
        // No table can have this name, and before SQLite says so it compares its schema's cookie.
        let _ = self.internally(|sqlite| sqlite.prepare("SELECT 1 FROM main.sqlite_absent"));
    }

    /// Refreshes the state of virtual tables before an integrity check. FTS5 checks an index against what it
    /// cached when a cursor was last opened, and reports corruption if another connection has written since.
    /// Tested by `a_full_text_index_that_others_wrote_is_not_called_corrupt`.
    ///
    /// LIMIT: SQLite does not tell the authorizer about a pragma's table if its only column is named by
    /// `USING` or a natural join.
    pub(super) fn refresh_modules(&self) {
        // The integrity check will hit the same error and report it.
        let _ = self.internally(|sqlite| match sqlite.is_autocommit() {
            // A cursor would see an earlier version than the check.
            true => forget(sqlite),
            false => open_each_virtual_table(sqlite),
        });
    }

    /// Increments the schema version after new statistics were committed, because connections load statistics
    /// with the schema. Called after each statement. Tested by
    /// `every_connection_plans_by_the_newest_statistics`.
    ///
    /// INVARIANT: this never happens inside a transaction. This connection reloads its schema too, and FTS5
    /// would lose the terms that it holds in memory. Tested by
    /// `statistics_in_the_middle_of_a_transaction_leave_a_full_text_index_whole`.
    pub(super) fn announce_statistics(&self, analyzed: bool) {
        self.has_analyzed.update(|has| has || analyzed);
        if !self.is_autocommit() || !self.has_analyzed.take() || !self.link.has_committed() {
            return;
        }
        let moved = self.internally(|sqlite| {
            let version: i32 = sqlite.query_row("PRAGMA main.schema_version", [], |row| row.get(0))?;
            sqlite.set_db_config(SQLITE_DBCONFIG_DEFENSIVE, false)?;
            let moved = sqlite.pragma_update(Some("main"), "schema_version", version.wrapping_add(1));
            sqlite.set_db_config(SQLITE_DBCONFIG_DEFENSIVE, true)?;
            moved
        });
        // The client's commit stands, and old plans still give correct results. This is not a warning,
        // because a client can cause it with `query_only`.
        if let Err(error) = moved {
            let fault = self.link.take_fault();
            tracing::debug!(%error, ?fault, "cannot announce new planner statistics; open connections keep the old ones");
        }
    }
}

/// Drops the cached schema and the state of modules. It must not run inside a transaction, because FTS5 would
/// lose the terms that it holds in memory.
pub(super) fn forget(sqlite: &rusqlite::Connection) -> rusqlite::Result<()> {
    sqlite.execute_batch("PRAGMA writable_schema=RESET")
}

/// Whether the TEMP schema is open. A query of it would open it, and the connection's next client could see
/// that.
pub(super) fn has_temporary(sqlite: &rusqlite::Connection) -> rusqlite::Result<bool> {
    let mut is_open = false;
    sqlite.pragma_query(None, "database_list", |row| {
        is_open |= row.get::<_, String>("name")? == "temp";
        Ok(())
    })?;
    Ok(is_open)
}

/// Opens a cursor on each virtual table. No row is read, because the outer loop is empty.
fn open_each_virtual_table(sqlite: &rusqlite::Connection) -> rusqlite::Result<()> {
    let mut queries = sqlite.prepare(
        r#"SELECT format('SELECT 1 FROM main.sqlite_schema CROSS JOIN main."%w" AS v WHERE sqlite_schema.rowid = -1', name)
           FROM main.sqlite_schema WHERE type = 'table' AND rootpage = 0"#,
    )?;
    for query in queries.query_map([], |row| row.get::<_, String>(0))? {
        // A damaged table must not prevent the others from being refreshed.
        let _ = sqlite.execute_batch(&query?);
    }
    Ok(())
}

/// Whether an outdated schema could cause this error. Limits, faults and interrupts have other codes.
pub(super) fn may_cause(error: &rusqlite::Error) -> bool {
    match error {
        rusqlite::Error::SqliteFailure(error, _) | rusqlite::Error::SqlInputError { error, .. } => {
            error.extended_code.get() == SQLITE_ERROR
        }
        _ => false,
    }
}
