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

/// How often a change of the schema has overtaken a statement that was being prepared.
///
/// The module of a virtual table reads its own tables when a connection meets it, in a later transaction than the one that read the schema, and
/// fails if that has changed in between. SQLite tries only once more. Tested by `migrations_fail_no_query_of_a_virtual_table`.
#[derive(Default)]
pub(super) struct Overtaken(u32);

impl Overtaken {
    /// Whether this is such a failure, and the statement is to be tried again.
    pub(super) fn tries_again(&mut self, connection: &Connection, error: &rusqlite::Error) -> bool {
        self.0 += 1;
        error.sqlite_error_code() == Some(ErrorCode::SchemaChanged)
            && self.0 <= OVERTAKEN_MAX
            && !connection.has_ended_unnoticed()
            && !connection.watch.is_late()
    }
}

impl Connection {
    /// Reads the schema again if it has changed. Unlike a query this leaves no snapshot behind in an open transaction.
    pub(super) fn check_schema(&self) {
        // No table can have this name, and before SQLite says so it compares its schema's cookie.
        let _ = self.internally(|sqlite| sqlite.prepare("SELECT 1 FROM main.sqlite_absent"));
    }

    /// Virtual tables are met anew. FTS5 checks an index by what it knew of it at its last query, and calls it corrupt if another connection has
    /// written since. Tested by `a_full_text_index_that_others_wrote_is_not_called_corrupt`.
    ///
    /// LIMIT: only outside of a transaction, as below.
    pub(super) fn forget_modules(&self) {
        // It only drops what is in memory.
        let _ = self.internally(|sqlite| sqlite.execute_batch("PRAGMA writable_schema=RESET"));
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
        // The client's commit stands, and old plans give right answers.
        if let Err(error) = moved {
            let fault = self.link.take_fault();
            tracing::warn!(%error, ?fault, "open connections go on with the statistics that they have");
        }
    }
}

/// Whether another schema might take the statement. Limits, faults and interrupts have other codes.
pub(super) fn may_cause(error: &rusqlite::Error) -> bool {
    match error {
        rusqlite::Error::SqliteFailure(error, _) | rusqlite::Error::SqlInputError { error, .. } => {
            error.extended_code == SQLITE_ERROR
        }
        _ => false,
    }
}
