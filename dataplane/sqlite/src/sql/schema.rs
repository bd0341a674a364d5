//! Keeping a connection's copy of the schema current.
//!
//! SQLite prepares against the schema as it last read it, and finds out that another connection changed it when the statement runs, or a
//! name is missing. That leaves statements which the old schema refuses (`INSERT … VALUES` after `ADD COLUMN`, an upsert after
//! `CREATE UNIQUE INDEX`), and those that only report it. Clients do not choose their connection, and must not see which one they got.
//!
//! INVARIANT: nothing is refused or described by an outdated schema. Tested by `every_connection_knows_of_a_migration`.

use super::connection::Connection;
use rusqlite::ErrorCode;
use rusqlite::config::DbConfig::SQLITE_DBCONFIG_DEFENSIVE;
use rusqlite::ffi::SQLITE_ERROR;

/// LIMIT: a statement that is overtaken more often in a row fails with `SQLITE_SCHEMA`.
const OVERTAKEN_MAX: u32 = 16;

impl Connection {
    /// Makes the attempt again while a change of the schema overtakes it.
    ///
    /// The module of a virtual table reads its own tables when a connection meets it, in a later transaction than the one that read the schema, and
    /// fails if that has changed in between. SQLite tries only once more. Tested by `migrations_fail_no_query_of_a_virtual_table`.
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

    /// Reads the schema again if it has changed. Unlike a query this leaves no snapshot behind in an open transaction.
    pub(super) fn check_schema(&self) {
        // No table can have this name, and before SQLite says so it compares its schema's cookie.
        let _ = self.internally(|sqlite| sqlite.prepare("SELECT 1 FROM main.sqlite_absent"));
    }

    /// Before a check of integrity. FTS5 checks an index by what it knew of it when a cursor was last opened, and calls it corrupt if another
    /// connection has written since. Tested by `a_full_text_index_that_others_wrote_is_not_called_corrupt`.
    ///
    /// LIMIT: SQLite does not tell its authorizer of a pragma's table whose only column is named by `USING` or a natural join.
    pub(super) fn refresh_modules(&self) {
        // What is in the way here the check meets too, and reports.
        let _ = self.internally(|sqlite| match sqlite.is_autocommit() {
            // A cursor would see an earlier version than the check.
            true => forget(sqlite),
            false => open_each_virtual_table(sqlite),
        });
    }

    /// After each statement. Connections read statistics with the schema, so its version moves on when new ones are committed. Tested by
    /// `every_connection_plans_by_the_newest_statistics`.
    ///
    /// INVARIANT: never inside a transaction. This connection then reads its schema anew too, and FTS5 would go on without the terms
    /// that it holds in memory. Tested by `statistics_in_the_middle_of_a_transaction_leave_a_full_text_index_whole`.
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
        // The client's commit stands, and old plans give right answers. No warning: a client can bring it about, by `query_only`.
        if let Err(error) = moved {
            let fault = self.link.take_fault();
            tracing::debug!(%error, ?fault, "open connections go on with the statistics that they have");
        }
    }
}

/// Drops the schema, and what modules know of their tables. Not inside a transaction: FTS5 would go on without the terms that it holds in memory.
pub(super) fn forget(sqlite: &rusqlite::Connection) -> rusqlite::Result<()> {
    sqlite.execute_batch("PRAGMA writable_schema=RESET")
}

/// Reads no row of any: the outer loop has none.
fn open_each_virtual_table(sqlite: &rusqlite::Connection) -> rusqlite::Result<()> {
    let mut queries = sqlite.prepare(
        r#"SELECT format('SELECT 1 FROM main.sqlite_schema CROSS JOIN main."%w" AS v WHERE sqlite_schema.rowid = -1', name)
           FROM main.sqlite_schema WHERE type = 'table' AND rootpage = 0"#,
    )?;
    for query in queries.query_map([], |row| row.get::<_, String>(0))? {
        // One that is damaged is no reason to call the next one so.
        let _ = sqlite.execute_batch(&query?);
    }
    Ok(())
}

/// Whether another schema might take the statement. Limits, faults and interrupts have other codes.
pub(super) fn may_cause(error: &rusqlite::Error) -> bool {
    match error {
        rusqlite::Error::SqliteFailure(error, _) | rusqlite::Error::SqlInputError { error, .. } => {
            error.extended_code.get() == SQLITE_ERROR
        }
        _ => false,
    }
}
