//! Runs a script with libSQL's SQL on an ordinary SQLite file, which can then be imported.

use super::error::refusal;
use super::{dialect, functions};
use rusqlite::Connection;

/// Runs one statement at a time on a disposable file. A statement that fails can leave a part of its changes.
pub struct ScriptRunner<'a>(&'a Connection);

impl<'a> ScriptRunner<'a> {
    /// Registers libSQL's functions on `file`.
    pub fn on(file: &'a Connection) -> rusqlite::Result<ScriptRunner<'a>> {
        functions::install_additions(file)?;
        Ok(ScriptRunner(file))
    }

    /// Runs a single statement, and discards its rows.
    pub fn run(&self, sql: &str) -> rusqlite::Result<()> {
        let text = match dialect::translate_single(sql).map_err(refusal)? {
            Some(dialect::Translation::SchemaChange(change)) => return change.apply(self.0),
            Some(translation) => translation.substitute(),
            None => sql,
        };
        let naming_feature = |error| dialect::unsupported_feature(sql).map_or(error, refusal);
        let mut statement = self.0.prepare(text).map_err(naming_feature)?;
        let mut rows = statement.query([])?;
        while rows.next()?.is_some() {}
        Ok(())
    }
}
