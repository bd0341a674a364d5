//! The names of the tables that a statement acts on.
//!
//! [`Facts`] has no names, because it is copied for every statement. The few statements whose names matter
//! are prepared once more, against the current schema, while the authorizer records them.

use super::connection::Connection;
use super::facts::{Facts, written_by};
use super::schema;
use rusqlite::Statement;
use rusqlite::hooks::{AuthAction, AuthContext};

/// Tables of the main schema that a statement acts on.
#[derive(Debug, Default)]
pub(super) struct Targets {
    pub(super) dropped: Option<String>,
    pub(super) created_virtual: Option<String>,
    /// Includes the tables that its triggers write.
    pub(super) written: Vec<String>,
}

impl Targets {
    /// Records one authorizer call.
    pub(super) fn note(&mut self, context: &AuthContext<'_>) {
        if context.database_name != Some("main") {
            return;
        }
        match context.action {
            AuthAction::DropTable { table_name } => self.dropped = Some(table_name.to_owned()),
            AuthAction::CreateVtable { table_name, .. } => self.created_virtual = Some(table_name.to_owned()),
            ref action => self.written.extend(written_by(action).map(str::to_owned)),
        }
    }
}

impl Connection {
    /// The targets of a statement that is about to run. Empty unless a drop or `shadow_tables` needs
    /// them, and without the write lock: the statement then runs again once it has the lock.
    pub(super) fn targets(&self, statement: &Statement<'_>, facts: Facts) -> rusqlite::Result<Targets> {
        let may_restore = self.restores_shadow_tables() && facts.writes_rows && !facts.is_command;
        let is_needed = facts.may_drop_table() || facts.creates_virtual_table || may_restore;
        if !is_needed || statement.is_explain() != 0 || self.link.lacks_write_lock() {
            return Ok(Targets::default());
        }
        let Some(sql) = statement.expanded_sql() else {
            // Without its target a DROP would delete the rows that it may have to spare.
            let no_memory = rusqlite::ffi::Error::new(rusqlite::ffi::SQLITE_NOMEM);
            return Err(rusqlite::Error::SqliteFailure(no_memory, None));
        };
        if !may_restore {
            self.check_schema();
        }
        let (prepared, targets) = self
            .policy
            .recording(|| self.internally(|sqlite| sqlite.prepare(&sql)));
        match prepared {
            // The statement itself will report that error.
            Err(error) if schema::may_cause(&error) => Ok(Targets::default()),
            prepared => prepared.map(|_| targets),
        }
    }
}
