//! Applies a push of Turso Sync as the list of changed rows that it is.
//!
//! The client sends one statement for each row that has changed, including the rows that its triggers and foreign
//! keys have changed, and an `INSERT OR REPLACE` becomes a `DELETE` and an `INSERT`. As ordinary SQL, that would run
//! each trigger twice and delete the children of a replaced row. Four rules therefore hold until the push ends:
//!
//! 1. Triggers and the actions of foreign keys change no row. A trigger can still raise an error.
//!    [`trigger_writes`] and [`orphans`] deal with what the client has not done in their place.
//! 2. Foreign keys are checked at the commit, because a child's change may precede its parent's.
//! 3. A statement that finds its row by an implicit rowid is refused. Inserts arrive without their rowids, so the
//!    same number may mean another row here.
//! 4. A statement that fails rolls the whole push back. Some clients would go on, and commit the rest.
//!
//! A push is a transaction that begins as the client's do: `BEGIN IMMEDIATE`, and then the `CREATE` of the client's
//! table. A token with rights by table gets these rules only if it may create that table.

mod change;
mod orphans;
mod trigger;
mod trigger_writes;

use super::budget::Budget;
use super::connection::Connection;
use super::dialect::tokens;
use super::error::refusal;
use super::result::StatementResult;
use super::statement::{Wanted, owned, value_of};
use super::table_info::TableInfo;
use super::{Args, Code, Error, Value, arguments};
use crate::vfs::{self, Triggers};
use change::Change;
use orphans::Orphans;
use rusqlite::ffi::SQLITE_CONSTRAINT_FOREIGNKEY;
use std::cell::{Cell, RefCell};
use std::time::Instant;
use trigger_writes::TriggerWrites;

const BEGIN: &str = "BEGIN IMMEDIATE";
const CREATE: &str = "CREATE TABLE IF NOT EXISTS turso_sync_last_change_id ";

/// LIMIT: the size of each list of keys or statements that a push keeps for later.
const KEPT_BYTES_MAX: u64 = 16 << 20;

/// What a connection knows of the push that it applies.
#[derive(Default)]
pub(super) struct Push {
    stage: Cell<Stage>,
    pending: RefCell<Pending>,
}

#[derive(Default)]
struct Pending {
    triggers: TriggerWrites,
    orphans: Orphans,
}

/// Whether the open transaction is a push.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    No,
    /// Its next statement tells.
    Possible,
    Yes,
}

impl Connection {
    /// Runs the statement `sql` by `run`, under the rules of a push if it belongs to one.
    pub(super) fn following_push(
        &self,
        sql: &str,
        args: &Args,
        budget: &mut Budget,
        run: impl FnOnce(&mut Budget) -> Result<StatementResult, Error>,
    ) -> Result<StatementResult, Error> {
        let result = match self.push.stage.get() {
            Stage::Yes => {
                let mut pending = self.push.pending.take();
                let result = match Change::parse(sql, args) {
                    Some(change) => self.apply_change(&mut pending, change, budget, run),
                    None if starts_with(sql, &["COMMIT"]) => self.commit_push(&mut pending, budget, run),
                    None => {
                        pending.triggers.forget_schema();
                        pending.orphans.forget_schema();
                        run(budget)
                    }
                };
                self.push.pending.replace(pending);
                result
            }
            Stage::Possible if sql.starts_with(CREATE) => {
                run(budget).and_then(|done| self.begin_push().map(|()| done))
            }
            Stage::No | Stage::Possible => {
                let result = run(budget);
                let has_begun = sql == BEGIN && result.is_ok();
                self.push
                    .stage
                    .set(if has_begun { Stage::Possible } else { Stage::No });
                return result;
            }
        };
        result.map_err(|error| self.refuse_push(sql, error))
    }

    fn begin_push(&self) -> Result<(), Error> {
        self.push.stage.set(Stage::Yes);
        vfs::set_triggers(&self.inner, Triggers::CheckOnly);
        let deferred = self.internally(|sqlite| sqlite.execute_batch("PRAGMA defer_foreign_keys = ON"));
        deferred.map_err(|error| self.failed(error))
    }

    /// Called whenever no transaction is open.
    pub(super) fn end_push(&self) {
        if self.push.stage.take() == Stage::Yes {
            self.push.pending.take();
            vfs::set_triggers(&self.inner, Triggers::Whole);
            // What is known about the cached statements lacks the writes of their triggers.
            self.inner.flush_prepared_statement_cache();
        }
    }

    fn apply_change(
        &self,
        pending: &mut Pending,
        change: Change,
        budget: &mut Budget,
        run: impl FnOnce(&mut Budget) -> Result<StatementResult, Error>,
    ) -> Result<StatementResult, Error> {
        self.arm(budget, Instant::now());
        self.check_row_key(&change)?;
        let again = pending.triggers.before(self, &change)?;
        let actions = pending.orphans.before(self, &change)?;
        let result = run(budget)?;
        for early in again {
            self.run_for_push(&early.sql, &early.args, budget)?;
        }
        pending.orphans.after(actions);
        pending.triggers.after(change, result.affected_row_count);
        Ok(result)
    }

    fn commit_push(
        &self,
        pending: &mut Pending,
        budget: &mut Budget,
        run: impl FnOnce(&mut Budget) -> Result<StatementResult, Error>,
    ) -> Result<StatementResult, Error> {
        pending.triggers.check(self)?;
        pending.orphans.resolve(self, budget)?;
        run(budget).map_err(|error| {
            if error.extended() != Some(SQLITE_CONSTRAINT_FOREIGNKEY) || self.is_autocommit() {
                return error;
            }
            self.arm(budget, Instant::now());
            orphans::explain(self, error)
        })
    }

    /// Rule 3.
    fn check_row_key(&self, change: &Change) -> Result<(), Error> {
        let Some(key) = change.rowid_name() else {
            return Ok(());
        };
        let table = self.internally(|sqlite| TableInfo::find(sqlite, None, &change.table));
        let table = table.map_err(|error| self.failed(error))?;
        if table.column(&key).is_ok() {
            return Ok(());
        }
        Err(self.push_refusal(format!(
            "the client names a row of {} by its rowid, which may mean another row here; a synced table needs a \
             primary key for updates and deletes. Each later push repeats this change, so copy the unpushed rows \
             that you need out of the client, delete its files, and give the table a primary key on the server",
            table.name
        )))
    }

    /// Runs a statement on the client's behalf, so that its rights, the change feed and all indexes apply.
    fn run_for_push(&self, sql: &str, args: &Args, budget: &mut Budget) -> Result<(), Error> {
        self.execute_once(sql, args, Wanted::Nothing, budget, Instant::now())
            .map(drop)
    }

    /// The rows of a statement of the service's own.
    fn push_query(&self, sql: &str, values: &[Value]) -> Result<Vec<Vec<Value>>, Error> {
        let failed = |error| self.failed(error);
        self.internally(|sqlite| {
            let mut statement = sqlite.prepare(sql).map_err(failed)?;
            arguments::bind(&mut statement, values, &[], failed)?;
            let count = statement.column_count();
            let rows = statement.raw_query().mapped(|row| {
                let values = (0..count).map(|index| value_of(row, index).map(owned));
                values.collect::<rusqlite::Result<Vec<Value>>>()
            });
            rows.collect::<rusqlite::Result<Vec<_>>>().map_err(failed)
        })
    }

    /// Has the statement retried on a blocking thread, if it runs inline.
    fn leave_inline(&self) -> Result<(), Error> {
        if !self.is_inline() {
            return Ok(());
        }
        self.link.set_needs_blocking();
        Err(Error::interrupted())
    }

    fn push_refusal(&self, message: String) -> Error {
        self.failed(refusal(message))
    }

    /// Rule 4.
    fn refuse_push(&self, sql: &str, error: Error) -> Error {
        // Another client may have pushed the same change of the schema. Some clients find that out by a query.
        let is_repeated =
            error.code() == Code::SqlParseError && starts_with(sql, &["ALTER", "DROP", "SELECT"]);
        let is_commit = starts_with(sql, &["COMMIT"]);
        if self.will_retry(&error) || is_repeated || (is_commit && self.is_autocommit()) {
            return error;
        }
        self.undo_transaction();
        self.was_open.set(false);
        if !is_commit {
            self.lost_transaction.replace(Some(Error::transaction_lost()));
        }
        error.with("; nothing of the push was applied")
    }
}

fn starts_with(sql: &str, verbs: &[&str]) -> bool {
    let first = tokens::of_statement(sql).next();
    first.is_some_and(|first| verbs.iter().any(|verb| first.is(verb)))
}

/// Empty for any other type.
fn text(value: &Value) -> &str {
    match value {
        Value::Text(text) => text,
        _ => "",
    }
}
