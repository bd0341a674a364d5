//! Makes `_orion.<view>` readable from any database.
//!
//! The views are eponymous virtual tables, and SQLite finds those under any schema name or none. If they were
//! always registered, an application would meet them under their bare names: its `DROP TABLE IF EXISTS
//! query_stats` would fail. So they are registered only for a statement that names the schema `_orion` and
//! that SQLite has rejected without them. That statement is not cached.
//!
//! INVARIANT: no view outlives its statement, so the next client of a shared connection cannot read the rows
//! of this one. Tested by `system_views_exist_only_for_the_statement_that_names_them`.

use super::connection::Connection;
use super::dialect::tokens::{self, unquoted};
use super::facts::Facts;
use super::schema;
use crate::vfs::{self, Table};
use std::cell::RefCell;
use std::sync::Arc;

const SCHEMA: &str = "_orion";

/// Returns the views as the current client may see them.
pub type SystemViews = dyn Fn() -> Vec<Table> + Send + Sync;

/// The state of the system views on one connection.
#[derive(Default)]
pub(super) struct Views {
    source: Option<Arc<SystemViews>>,
    /// The connection has tables of its own ([`Connection::add_tables`]), which must not be replaced.
    pub(super) are_permanent: bool,
    registered: RefCell<Vec<Arc<Table>>>,
}

impl Connection {
    /// Sets the views that the following statements can read as `_orion.<view>`.
    pub fn set_system_views(&mut self, views: Option<Arc<SystemViews>>) {
        self.views.source = views;
    }

    /// Prepares the first statement of `sql` by `prepare`, and once more with the views if it needs them.
    pub(super) fn with_system_views<T>(
        &self,
        sql: &str,
        mut prepare: impl FnMut() -> (rusqlite::Result<T>, Option<Facts>),
    ) -> (rusqlite::Result<T>, Option<Facts>) {
        let (prepared, seen) = prepare();
        match prepared
            .as_ref()
            .err()
            .map(|error| self.register_views_for(sql, error))
        {
            Some(Ok(true)) => {
                let (prepared, seen) = prepare();
                // INVARIANT: a trigger cannot copy the rows that its statement's client may see. It could
                // otherwise read a view as the external content of a full-text index, whose query is prepared
                // later. A write of rows holds the write lock, so it is never prepared again. Tested by
                // `a_stored_object_cannot_read_the_system_views`.
                if seen.is_some_and(|facts| facts.writes_rows) {
                    self.remove_modules();
                }
                (prepared, seen)
            }
            Some(Err(error)) => (Err(error), seen),
            Some(Ok(false)) | None => (prepared, seen),
        }
    }

    /// Registers the views if their absence may have caused `error`, and returns whether it did.
    fn register_views_for(&self, sql: &str, error: &rusqlite::Error) -> rusqlite::Result<bool> {
        let is_possible = !self.views.are_permanent && schema::may_cause(error);
        let Some(source) = self
            .views
            .source
            .as_ref()
            .filter(|_| is_possible && names_schema(sql))
        else {
            return Ok(false);
        };
        // A view takes time in proportion to the number of the node's databases.
        if self.watch.is_inline() {
            self.link.set_needs_blocking();
            let interrupt = rusqlite::ffi::Error::new(rusqlite::ffi::SQLITE_INTERRUPT);
            return Err(rusqlite::Error::SqliteFailure(interrupt, None));
        }
        for table in source() {
            // A module's own cached statement can keep a table alive, and must then find no rows in it.
            let table = Arc::new(table);
            let weak = Arc::downgrade(&table);
            let revocable = Table {
                rows: Arc::new(move || weak.upgrade().map_or_else(Vec::new, |table| (table.rows)())),
                ..*table
            };
            self.views.registered.borrow_mut().push(table);
            vfs::add_table(&self.inner, revocable)?;
        }
        Ok(true)
    }

    pub(super) fn has_registered_views(&self) -> bool {
        !self.views.registered.borrow().is_empty()
    }

    /// Called after each statement.
    pub(super) fn unregister_views(&self) {
        self.remove_modules();
        self.views.registered.take();
    }

    /// Hides the views from statements that are prepared from now on.
    fn remove_modules(&self) {
        for table in self.views.registered.borrow().iter() {
            if vfs::remove_table(&self.inner, table.name).is_err() {
                self.marked.set(true);
            }
        }
    }
}

fn names_schema(sql: &str) -> bool {
    let mut pairs = tokens::of_statement(sql).zip(tokens::of_statement(sql).skip(1));
    pairs.any(|(name, next)| next.is(".") && unquoted(name.text).eq_ignore_ascii_case(SCHEMA))
}
