//! Statements of a connection: from text to a prepared statement, its steps and its values.
//!
//! Prepared statements are kept by rusqlite's cache, by their text; what the policy saw of each is kept beside
//! it, because SQLite asks the authorizer only when it prepares.

use super::budget::{Budget, Ended};
use super::connection::{BEGIN_READ_ONLY, Connection, is_begin_read_only};
use super::error::Circumstances;
use super::functions::{self, polygons};
use super::policy::{Facts, Instead, TransactionStep};
use super::result::{Column, StatementResult};
use super::{Code, Error, Kind, Value, schema};
use bytes::Bytes;
use rusqlite::fallible_iterator::FallibleIterator;
use rusqlite::types::ValueRef;
use rusqlite::{Batch, CachedStatement, Row, Statement, StatementStatus};
use std::ops::{Deref, DerefMut};
use std::time::Instant;

/// What a value, a column or a parameter costs in a result besides its bytes.
const VALUE_OVERHEAD: u64 = size_of::<Value>() as u64;

/// What a row costs besides its values.
const ROW_OVERHEAD: u64 = size_of::<Vec<Value>>() as u64;

/// Longer texts are prepared anew each time: the connection would keep a hundred of up to a megabyte.
const KEPT_SQL_BYTES: usize = 16 << 10;

/// Why a statement is prepared.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum For {
    Running,
    Looking,
    /// Its columns are wanted, which SQLite renews only when it runs.
    Describing,
}

/// A statement and what was seen when it was prepared. It goes back to the cache, unless it is a PRAGMA or long.
pub(super) struct Prepared<'c> {
    /// `None` only while it is dropped.
    statement: Option<CachedStatement<'c>>,
    is_long: bool,
    pub(super) facts: Facts,
}

impl Prepared<'_> {
    /// It does not go back to the cache.
    pub(super) fn forget(&mut self) {
        self.is_long = true;
    }
}

impl<'c> Deref for Prepared<'c> {
    type Target = Statement<'c>;

    fn deref(&self) -> &Statement<'c> {
        self.statement.as_ref().expect("taken only when dropped")
    }
}

impl<'c> DerefMut for Prepared<'c> {
    fn deref_mut(&mut self) -> &mut Statement<'c> {
        self.statement.as_mut().expect("taken only when dropped")
    }
}

impl Drop for Prepared<'_> {
    fn drop(&mut self) {
        let is_kept = !self.facts.is_pragma && !self.is_long;
        if let Some(statement) = self.statement.take().filter(|_| !is_kept) {
            statement.discard();
        }
    }
}

/// What is wanted of a result.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Wanted {
    Rows,
    Columns,
    Nothing,
}

/// Why stepping ended early.
enum Stepped {
    TooLarge,
    Failed(rusqlite::Error),
}

impl From<rusqlite::Error> for Stepped {
    fn from(error: rusqlite::Error) -> Stepped {
        Stepped::Failed(error)
    }
}

impl Connection {
    pub(super) fn prepare(&self, sql: &str, purpose: For) -> Result<Prepared<'_>, Error> {
        let text = match is_begin_read_only(sql) {
            true => BEGIN_READ_ONLY,
            false => sql.trim(),
        };
        self.admit_text(text)?;
        let is_long = text.len() > KEPT_SQL_BYTES;
        let (prepared, seen) = self.prepare_current(text, purpose);
        let statement = prepared.map_err(|error| self.prepare_failed(text, error))?;
        let facts = match seen {
            Some(facts) if is_long => facts,
            Some(facts) => self.remember(text, facts),
            None => match self.facts.borrow().get(text) {
                Some(facts) => *facts,
                None if statement.expanded_sql().is_none() => {
                    return Err(Error::new(
                        Code::SqlNoStatement,
                        Kind::Invalid,
                        "the text holds no statement",
                    ));
                }
                None => Facts::default(),
            },
        };
        if purpose == For::Running {
            self.mark(facts);
        }
        let facts = self.look_for_modules(text, &statement, facts);
        let statement = match facts.instead {
            Some(instead) if statement.is_explain() == 0 => {
                statement.discard();
                self.prepare_instead(instead)?
            }
            _ => statement,
        };
        Ok(Prepared {
            statement: Some(statement),
            is_long,
            facts,
        })
    }

    /// Prepares once more where an outdated [`schema`] would show.
    fn prepare_current(
        &self,
        text: &str,
        purpose: For,
    ) -> (rusqlite::Result<CachedStatement<'_>>, Option<Facts>) {
        let prepare = || self.under_policy(purpose, || self.inner.prepare_cached(text));
        let (prepared, seen) = prepare();
        let reports_schema = |statement: &Statement<'_>| {
            // Settings have one column.
            let is_list = seen.is_some_and(|facts| facts.is_pragma) && statement.column_count() > 1;
            purpose == For::Describing || is_list || statement.is_explain() != 0
        };
        match prepared {
            Ok(statement) if reports_schema(&statement) => statement.discard(),
            Err(error) if schema::may_cause(&error) => {}
            prepared => return (prepared, seen),
        }
        self.check_schema();
        prepare()
    }

    /// What `prepare` gives, and what the authorizer saw meanwhile.
    pub(super) fn under_policy<T>(&self, purpose: For, prepare: impl FnOnce() -> T) -> (T, Option<Facts>) {
        match purpose {
            For::Running => self.policy.begin_prepare(),
            For::Looking | For::Describing => self.policy.begin_look(),
        }
        let prepared = prepare();
        let seen = self.policy.end_prepare();
        if purpose == For::Running {
            // Also if it failed: a pragma may have acted before what follows it was refused.
            self.mark(seen.unwrap_or_default());
        }
        (prepared, seen)
    }

    /// Before a brief write, where modules have written on this connection: whether it would do so by one.
    fn look_for_modules(&self, text: &str, statement: &Statement<'_>, facts: Facts) -> Facts {
        let is_known = facts.writes_by_module.is_some() || statement.readonly();
        if is_known || !self.policy.modules_write() || !self.watch.is_brief() {
            return facts;
        }
        self.policy.begin_internal();
        let explained = self.inner.prepare(&format!("EXPLAIN {text}"));
        let is_of_module = |row: &Row<'_>| -> rusqlite::Result<bool> {
            let operation: String = row.get("opcode")?;
            Ok(["VBegin", "VCreate", "VDestroy", "VRename"].contains(&operation.as_str()))
        };
        let writes = explained.and_then(|mut explained| {
            // Whatever its parameters are: nothing is bound.
            let mut operations = explained.raw_query();
            while let Some(row) = operations.next()? {
                if is_of_module(row)? {
                    return Ok(true);
                }
            }
            Ok(false)
        });
        self.policy.end_prepare();
        // Where nobody can say it has all the time that it needs.
        let facts = Facts {
            writes_by_module: Some(writes.unwrap_or(true)),
            ..facts
        };
        self.remember(text, facts)
    }

    /// A statement wrote what was not known of it, by a module or a trigger: which ones do is looked up anew.
    fn look_again(&self) {
        for facts in self.facts.borrow_mut().values_mut() {
            facts.writes_by_module = None;
        }
    }

    fn prepare_instead(&self, instead: Instead) -> Result<CachedStatement<'_>, Error> {
        let text = match instead {
            Instead::Asking(name) => format!("PRAGMA {name}"),
            Instead::BusyTimeout => format!("SELECT {} AS timeout", self.link.busy_timeout_ms()),
        };
        self.policy.begin_internal();
        let prepared = self.inner.prepare_cached(&text);
        self.policy.end_prepare();
        prepared.map_err(|error| self.failed(error))
    }

    fn mark(&self, facts: Facts) {
        if facts.touches_connection {
            self.marked.set(true);
        }
    }

    pub(super) fn arm(&self, budget: &Budget, began: Instant) {
        let own = began + self.options.limits.statement_time;
        self.watch.arm(budget.deadline().min(own));
    }

    /// A statement of rusqlite's cache is not prepared again, so what was seen then is kept beside it.
    fn remember(&self, text: &str, facts: Facts) -> Facts {
        let mut known = self.facts.borrow_mut();
        if known.len() >= self.options.limits.cached_statements.saturating_mul(4) {
            known.clear();
            // INVARIANT: facts are known of every cached statement.
            self.inner.flush_prepared_statement_cache();
        }
        known.insert(text.into(), facts);
        facts
    }

    /// rusqlite prepares what follows the first statement too; if that is what fails, there are several.
    fn prepare_failed(&self, text: &str, error: rusqlite::Error) -> Error {
        let error = self.failed(error).while_preparing();
        // Who has no time left has none to look again either.
        if error.code() == Code::SqlManyStatements || error.kind() == Kind::Deadline {
            return error;
        }
        self.policy.begin_look();
        let mut batch = Batch::new(&self.inner, text);
        let several = matches!(batch.next(), Ok(Some(_))) && !matches!(batch.next(), Ok(None));
        self.policy.end_prepare();
        if several {
            return Error::new(Code::SqlManyStatements, Kind::Invalid, "more than one statement");
        }
        error
    }

    /// Its time, for the limit and in the result, counts from `began`, before it was prepared.
    pub(super) fn run_prepared(
        &self,
        statement: &mut Statement<'_>,
        facts: Facts,
        wanted: Wanted,
        budget: &mut Budget,
        began: Instant,
    ) -> Result<StatementResult, Error> {
        if facts.touches_connection {
            self.marked.set(true);
        }
        if self.watch.is_cancelled() {
            return Err(Error::interrupted());
        }
        self.admit_after_loss(facts)?;
        let (is_brief, writes) = (self.watch.is_brief(), !statement.readonly());
        // INVARIANT: no module writes while only small values may be: FTS5 and FTS4 take no notice when one of their own is refused, and
        // the index would lack it for ever. Tested by `a_full_text_index_is_never_written_briefly`.
        let may_lose = writes && self.policy.modules_write() && facts.writes_by_module != Some(false);
        if is_brief && (facts.may_hold || may_lose || self.watch.is_brief_over()) {
            self.link.set_wants_patience();
            return Err(Error::interrupted());
        }
        if facts.asks_auxiliaries && !self.has_auxiliaries.get() {
            let installed = functions::install_auxiliaries(&self.inner, &self.watch);
            installed.map_err(|error| self.failed(error))?;
            self.has_auxiliaries.set(true);
        }
        let has_columns = wanted != Wanted::Nothing && !facts.without_columns;
        if has_columns && writes {
            // What it does would not be undone for names that are too long.
            let mut columns = statement.columns();
            if !columns.all(|column| take_column(column.name(), column.decl_type(), budget)) {
                return Err(too_large());
            }
        }
        if facts.is_over_at_once() {
            self.watch.disarm();
        } else {
            self.arm(budget, began);
        }
        if facts.transaction.is_none() {
            self.watch.include_reads();
        }
        self.policy.begin_run(facts, is_brief);
        let was_open = !self.inner.is_autocommit();
        if !was_open {
            self.is_of_savepoint
                .set(facts.transaction == Some(TransactionStep::Savepoint));
        }
        let changes_before = self.inner.total_changes();
        let value_bytes = self.options.limits.value_bytes;
        if facts.compares_polygons {
            self.set_value_bytes(polygons::BYTES_MAX.min(value_bytes));
        }
        let stepped = self.step_current(statement, wanted, budget);
        if facts.compares_polygons {
            self.set_value_bytes(value_bytes);
        }
        if self
            .policy
            .end_prepare()
            .is_some_and(|seen| seen.touches_connection)
        {
            self.marked.set(true);
        }
        if self.policy.wrote_more() {
            self.look_again();
        }
        let result = match stepped {
            Ok(rows) => self.check_reads().map(|()| rows),
            Err(Stepped::TooLarge) => Err(too_large()),
            Err(Stepped::Failed(error)) => Err(self.failed(error)),
        };
        let result = result.map_err(|error| match was_open {
            true => self.after_loss(facts, error),
            false => error,
        });
        let (rows, returned) = self.settle(result)?;
        // Only now: a statement that was prepared before the schema changed has learned its columns by its first step.
        let cols = match has_columns {
            true => columns(statement),
            false => Vec::new(),
        };
        if !writes && !take_columns(&cols, budget) {
            return Err(too_large());
        }
        let written = self.inner.total_changes() - changes_before;
        let scanned = u64::try_from(statement.reset_status(StatementStatus::FullscanStep)).unwrap_or(0);
        Ok(StatementResult {
            cols,
            rows,
            affected_row_count: if written > 0 { self.inner.changes() } else { 0 },
            last_insert_rowid: (facts.inserts && written > 0).then(|| self.inner.last_insert_rowid()),
            rows_read: scanned.saturating_add(returned),
            rows_written: written,
            duration: began.elapsed(),
        })
    }

    /// An error for whose reason SQLite rolled back the whole transaction, unless a constraint asked for that.
    fn after_loss(&self, facts: Facts, error: Error) -> Error {
        let is_over = self.inner.is_autocommit() && facts.transaction.is_none();
        if !is_over || self.link.wants_patience() || error.kind() == Kind::Constraint {
            return error;
        }
        self.lost_transaction.replace(Some(Error::transaction_lost()));
        error.with("; its transaction was rolled back")
    }

    /// INVARIANT: of a transaction that a limit, a fault or its time ended nothing commits by itself, though SQLite would run what
    /// follows alone. Tested by `what_follows_a_lost_transaction_does_not_run_alone`.
    fn admit_after_loss(&self, facts: Facts) -> Result<(), Error> {
        let mut lost = self.lost_transaction.borrow_mut();
        let Some(error) = &*lost else {
            return Ok(());
        };
        match facts.transaction {
            Some(TransactionStep::Begin | TransactionStep::Rollback) => {
                *lost = None;
                Ok(())
            }
            // What the client took for its transaction ends here, and now it knows.
            Some(end @ (TransactionStep::Commit | TransactionStep::Release))
                if end == TransactionStep::Commit || self.is_of_savepoint.get() =>
            {
                let error = error.clone();
                *lost = None;
                Err(error)
            }
            _ => Err(error.clone()),
        }
    }

    /// SQLite prepares a cached statement that has expired again before it begins, and that too by its outdated [`schema`].
    fn step_current(
        &self,
        statement: &mut Statement<'_>,
        wanted: Wanted,
        budget: &mut Budget,
    ) -> Result<(Vec<Vec<Value>>, u64), Stepped> {
        statement.reset_status(StatementStatus::Run);
        match self.step(statement, wanted, budget) {
            Err(Stepped::Failed(error))
                if schema::may_cause(&error) && statement.get_status(StatementStatus::Run) == 0 =>
            {
                self.check_schema();
                self.step(statement, wanted, budget)
            }
            stepped => stepped,
        }
    }

    fn step(
        &self,
        statement: &mut Statement<'_>,
        wanted: Wanted,
        budget: &mut Budget,
    ) -> Result<(Vec<Vec<Value>>, u64), Stepped> {
        let writes = !statement.readonly();
        let mut rows = statement.raw_query();
        let mut kept = Vec::new();
        let mut returned = 0;
        while let Some(row) = rows.next()? {
            returned += 1;
            if wanted != Wanted::Rows {
                continue;
            }
            let Some(values) = values(row, budget)? else {
                if writes {
                    // Only stopping here would commit what RETURNING reported of.
                    self.inner.get_interrupt_handle().interrupt();
                    while matches!(rows.next(), Ok(Some(_))) {}
                }
                return Err(Stepped::TooLarge);
            };
            kept.push(values);
        }
        Ok((kept, returned))
    }

    pub(super) fn failed(&self, error: rusqlite::Error) -> Error {
        let ended = self.watch.disarm();
        // Where only what is brief may run, values and patterns have limits of their own.
        let is_too_big =
            error.sqlite_error_code() == Some(rusqlite::ErrorCode::TooBig) || is_pattern_too_long(&error);
        if ended == Some(Ended::NotBrief) || (is_too_big && self.watch.is_brief()) {
            self.link.set_wants_patience();
        }
        Error::from_sqlite(
            error,
            Circumstances {
                fault: self.link.take_fault(),
                ended,
                denied: self.policy.take_denied(),
            },
        )
    }
}

/// SQLite has no code for it.
fn is_pattern_too_long(error: &rusqlite::Error) -> bool {
    matches!(error, rusqlite::Error::SqliteFailure(_, Some(message)) if message.contains("pattern too complex"))
}

pub(super) fn too_large() -> Error {
    Error::new(
        Code::ResponseTooLarge,
        Kind::TooLarge,
        "the result is larger than the limit",
    )
}

/// Counts a column of a result, or with its name alone a parameter; false if it is too much.
pub(super) fn take_column(name: &str, decltype: Option<&str>, budget: &mut Budget) -> bool {
    let bytes = name.len() + decltype.map_or(0, str::len);
    budget.take(bytes as u64 + VALUE_OVERHEAD)
}

pub(super) fn take_columns(columns: &[Column], budget: &mut Budget) -> bool {
    let mut columns = columns.iter();
    columns.all(|column| take_column(&column.name, column.decltype.as_deref(), budget))
}

pub(super) fn columns(statement: &Statement<'_>) -> Vec<Column> {
    statement
        .columns()
        .map(|column| Column {
            name: column.name().to_owned(),
            decltype: column.decl_type().map(str::to_owned),
        })
        .collect()
}

/// The row's values; `None` if they exceed the budget.
fn values(row: &Row<'_>, budget: &mut Budget) -> rusqlite::Result<Option<Vec<Value>>> {
    let count = row.as_ref().column_count();
    if !budget.take(ROW_OVERHEAD) {
        return Ok(None);
    }
    let mut values = Vec::with_capacity(count);
    for index in 0..count {
        let value = row.get_ref(index)?;
        let bytes = match value {
            ValueRef::Text(bytes) | ValueRef::Blob(bytes) => bytes.len() as u64,
            _ => 0,
        };
        if !budget.take(bytes + VALUE_OVERHEAD) {
            return Ok(None);
        }
        values.push(owned(value));
    }
    Ok(Some(values))
}

pub(super) fn owned(value: ValueRef<'_>) -> Value {
    match value {
        ValueRef::Null => Value::Null,
        ValueRef::Integer(integer) => Value::Integer(integer),
        ValueRef::Real(real) => Value::Real(real),
        // SQLite does not check that a text is UTF-8.
        ValueRef::Text(text) => Value::Text(String::from_utf8_lossy(text).into_owned()),
        ValueRef::Blob(blob) => Value::Blob(Bytes::copy_from_slice(blob)),
    }
}
