//! Decides whether a BEGIN starts a concurrent transaction.
//!
//! `BEGIN CONCURRENT` does. So does a deferred transaction without a name, if the database has the view
//! [`CONCURRENT_DEFAULT`]. The default thus commits, moves, branches and is restored with the data. A front
//! end that wants the write lock at its first write gives its transaction a name.

use super::log::Log;
use super::{Private, Start};
use crate::sql::change_feed::Switch;
use crate::sql::connection::Connection;
use crate::sql::dialect::tokens;
use orion_lexer::names::CONCURRENT_DEFAULT;

const QUERY: &str = "SELECT EXISTS (SELECT 1 FROM main.sqlite_schema WHERE name = '_orion_concurrent') \
    AS concurrent_transactions";

/// The statement that runs for `PRAGMA concurrent_transactions`.
pub(in crate::sql) fn default_statement(value: Option<Switch>) -> &'static str {
    debug_assert!(QUERY.contains(CONCURRENT_DEFAULT));
    match value {
        None => QUERY,
        Some(Switch::On) => "CREATE VIEW IF NOT EXISTS main._orion_concurrent AS SELECT 1 AS is_default",
        Some(Switch::Off) => "DROP VIEW IF EXISTS main._orion_concurrent",
    }
}

impl Connection {
    /// Whether the BEGIN in `sql`, which has not run yet, starts a private run. A connection that has the
    /// write lock from an earlier statement of its request keeps it.
    pub(in crate::sql) fn begins_privately(&self, sql: &str) -> bool {
        if !self.concurrent.is_allowed || !self.is_autocommit() || !self.link.lacks_write_lock() {
            return false;
        }
        let mut modes = tokens::of_statement(sql).skip(1);
        match modes.find(|word| !word.is("DEFERRED") && !word.is("TRANSACTION")) {
            Some(_) => tokens::of_statement(sql)
                .nth(1)
                .is_some_and(|mode| mode.is("CONCURRENT")),
            None => self.is_concurrent_by_default(),
        }
    }

    /// If the schema cannot be read, the transaction's first statement reports that.
    fn is_concurrent_by_default(&self) -> bool {
        let cookie = self.link.schema_cookie();
        if let Some((_, is_default)) = self
            .concurrent
            .default
            .get()
            .filter(|known| Some(known.0) == cookie)
        {
            return is_default;
        }
        let read = self.internally(|sqlite| sqlite.query_row(QUERY, [], |row| row.get(0)));
        let is_default = read.ok().filter(|_| self.check_reads().is_ok());
        self.link.take_fault();
        self.concurrent.default.set(cookie.zip(is_default));
        is_default == Some(true)
    }

    /// Called after that BEGIN.
    pub(in crate::sql) fn begin_private(&self) {
        let defers = |sqlite: &rusqlite::Connection| {
            sqlite.query_row("PRAGMA defer_foreign_keys", [], |row| row.get(0))
        };
        let start = Start {
            counters: self.counters.mark(&self.inner),
            defers_foreign_keys: self.is_marked() && self.internally(defers) == Ok(true),
            registration: self.options.numbers.register(&**self.link.backend()),
        };
        self.concurrent.private.replace(Some(Box::new(Private {
            log: Log::default(),
            start,
            is_ahead_of_log: false,
            is_committing: false,
        })));
        self.link.set_private(true);
        if let Some(observer) = &self.options.observer {
            observer.began_concurrently();
        }
    }
}
