//! What the change feed and shadow indexes share: each watches the rows of a write, and then writes more in the
//! same savepoint.

use super::connection::Connection;
use super::dialect::tokens;
use crate::vfs;
use rusqlite::ErrorCode;
use rusqlite::config::DbConfig;

/// What a write can change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    Rows,
    /// An ALTER may also rewrite rows, which its statement reproduces.
    Schema,
    /// A DROP TABLE runs the actions of foreign keys, and the query of a CREATE TABLE may call a function that
    /// writes.
    RowsAndSchema,
}

impl Effect {
    pub(super) fn of(sql: &str) -> Option<Effect> {
        let verb = tokens::of_statement(sql).next()?;
        let is = |verbs: &[&str]| verbs.iter().any(|it| verb.is(it));
        if is(&["ANALYZE", "PRAGMA", "REINDEX", "VACUUM"]) {
            None
        } else if is(&["DROP"]) || (is(&["CREATE"]) && creates_from_query(sql)) {
            Some(Effect::RowsAndSchema)
        } else if is(&["ALTER", "CREATE"]) {
            Some(Effect::Schema)
        } else {
            Some(Effect::Rows)
        }
    }
}

/// The result of a statement. `Ok(None)` means that it was abandoned because its rows were too large.
pub(super) type Stepped<T> = rusqlite::Result<Option<T>>;

/// Why a savepoint must be undone: an error, or a statement that was abandoned.
pub(super) type Undo = Option<rusqlite::Error>;

impl Connection {
    /// Makes all statements report their rows from now on.
    pub(super) fn enable_row_reports(&self) -> rusqlite::Result<()> {
        if !self.reports_rows.get() {
            vfs::enable_row_reports(&self.inner);
            // Changing any option expires the statements that were prepared without the hook.
            self.inner
                .set_db_config(DbConfig::SQLITE_DBCONFIG_TRIGGER_EQP, true)?;
            self.inner
                .set_db_config(DbConfig::SQLITE_DBCONFIG_TRIGGER_EQP, false)?;
            self.reports_rows.set(true);
        }
        Ok(())
    }

    /// Runs `work`, which opens and releases the savepoint `name`, and undoes the savepoint if that fails.
    pub(super) fn undoing<T>(
        &self,
        name: &str,
        work: impl FnOnce() -> Result<Stepped<T>, Undo>,
    ) -> Stepped<T> {
        let was_open = !self.is_autocommit();
        work().unwrap_or_else(|cause| {
            let is_interrupted =
                |error: &rusqlite::Error| error.sqlite_error_code() == Some(ErrorCode::OperationInterrupted);
            // SQLite too rolls back the whole transaction of a write that is interrupted.
            let keeps_transaction = was_open && !cause.as_ref().is_none_or(is_interrupted);
            self.undo_savepoint(name, keeps_transaction)
                .and(cause.map_or(Ok(None), Err))
        })
    }

    /// Passes on the result of a statement whose changes stay.
    pub(super) fn kept<T>(&self, effect: Effect, stepped: Stepped<T>) -> Result<Stepped<T>, Undo> {
        match stepped {
            Ok(None) => Err(None),
            Err(error) if effect != Effect::Rows || !self.keeps_earlier_rows(&error) => Err(Some(error)),
            stepped => Ok(stepped),
        }
    }

    /// Whether `error` is a conflict under FAIL, which keeps what the statement and its triggers did before it.
    fn keeps_earlier_rows(&self, error: &rusqlite::Error) -> bool {
        error.sqlite_error_code() == Some(ErrorCode::ConstraintViolation)
            && vfs::failure_kept_changes(&self.inner)
            && !self.is_autocommit()
    }
}

/// Whether a statement is a CREATE TABLE … AS SELECT.
fn creates_from_query(sql: &str) -> bool {
    let words = || tokens::of_statement(sql);
    words().take(3).any(|word| word.is("TABLE"))
        && words().take_while(|word| !word.is("(")).any(|word| word.is("AS"))
}
