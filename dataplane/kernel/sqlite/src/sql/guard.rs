//! Refuses a statement that was translated for another schema.
//!
//! The PostgreSQL and MySQL front ends translate with a cached schema, and start the SQL with that schema's
//! [`Fingerprint`]. The number in SQLite's header could not serve for this: a rollback, a restore and a new
//! database of the same name all repeat it.
//!
//! INVARIANT: a guarded statement has no effect and no result under any other schema. Tested by
//! `a_guarded_statement_runs_only_on_its_schema`.

use super::connection::Connection;
use super::error::refusal;
use super::statement::failure;
use orion_core::entry::POSTGRES_DIALECT_FORMAT;
use orion_extension::Fingerprint;
use rusqlite::{StatementStatus, ffi};

/// SQLite prepares this again whenever it has loaded another schema, or has changed the temporary one.
const SENTINEL: &str = "SELECT 1 FROM main.sqlite_schema WHERE 0 -- guard";

impl Connection {
    /// Fails with `SQLITE_SCHEMA` unless the schema is the expected one.
    pub(super) fn check_fingerprint(&self, expected: Fingerprint) -> rusqlite::Result<()> {
        if self.link.backend().format_level() < POSTGRES_DIALECT_FORMAT {
            return Err(refusal(
                "this dialect needs format level 6; upgrade all members of the group and finalize the upgrade (SQLSTATE 0A000)",
            ));
        }
        let known = self.fingerprint.take();
        let current = self.internally(|sqlite| {
            let mut sentinel = sqlite.prepare_cached(SENTINEL)?;
            let is_new = sentinel.get_status(StatementStatus::Run) == 0;
            sentinel.raw_query().next()?;
            let has_changed = sentinel.reset_status(StatementStatus::RePrepare) > 0;
            known
                .filter(|_| !is_new && !has_changed)
                .map_or_else(|| fingerprint(sqlite), Ok)
        })?;
        self.fingerprint.set(Some(current));
        if current == expected {
            Ok(())
        } else {
            Err(failure(ffi::SQLITE_SCHEMA))
        }
    }
}

fn fingerprint(sqlite: &rusqlite::Connection) -> rusqlite::Result<Fingerprint> {
    let mut definitions = Vec::<String>::new();
    for schema in ["main", "temp"] {
        if schema == "main" || super::schema::has_temporary(sqlite)? {
            let mut rows = sqlite.prepare(&format!(
                "SELECT sql FROM {schema}.sqlite_schema WHERE sql NOT NULL ORDER BY rowid"
            ))?;
            for sql in rows.query_map([], |row| row.get(0))? {
                definitions.push(sql?);
            }
        }
    }
    Ok(Fingerprint::of(definitions.iter().map(String::as_str)))
}
