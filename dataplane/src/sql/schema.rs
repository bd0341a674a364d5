//! Keeping a connection's copy of the schema current.
//!
//! SQLite prepares against the schema as it last read it, and finds out that another connection changed it when the statement runs, or a
//! name is missing. That leaves statements which the old schema refuses (`INSERT … VALUES` after `ADD COLUMN`, an upsert after
//! `CREATE UNIQUE INDEX`), and those that only report it. Clients do not choose their connection, and must not see which one they got.
//!
//! INVARIANT: nothing is refused or described by an outdated schema. Tested by `every_connection_knows_of_a_migration`.

use super::connection::Connection;
use rusqlite::ffi::SQLITE_ERROR;

impl Connection {
    /// Reads the schema again if it has changed. Unlike a query this leaves no snapshot behind in an open transaction.
    pub(super) fn check_schema(&self) {
        self.policy.begin_internal();
        // No table can have this name, and before SQLite says so it compares its schema's cookie.
        let _ = self.inner.prepare("SELECT 1 FROM main.sqlite_absent");
        self.policy.end_prepare();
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
