//! Running a prepared statement: its limits, its steps and its values.

use super::budget::{Budget, Ended, reply_bytes};
use super::connection::Connection;
use super::error::Circumstances;
use super::expected_panics::catch_expected_panic;
use super::facts::{Facts, TransactionControl};
use super::functions::polygons;
use super::result::{Column, StatementResult};
use super::schema;
use super::{Code, Error, Kind, Value};
use bytes::Bytes;
use rusqlite::types::ValueRef;
use rusqlite::{Row, Statement, StatementStatus};
use std::ffi::c_int;
use std::time::{Duration, Instant};

/// The backend hears about this often that statements go on. SQLite counts its steps for each statement apart, so it is silent about short ones.
const TIME_BETWEEN_CHECKS: Duration = Duration::from_micros(100);

/// What a value, a column or a parameter costs in a result besides its bytes.
const VALUE_OVERHEAD: u64 = size_of::<Value>() as u64;

/// What a row costs besides its values.
const ROW_OVERHEAD: u64 = size_of::<Vec<Value>>() as u64;

/// A longer text is counted before it is copied as what it will be, which may be three times as much.
const LONG_TEXT_BYTES: usize = 1 << 20;

/// What is wanted of a result.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Wanted {
    Rows,
    Columns,
    Nothing,
}

/// The rows that were wanted, and how many the statement returned.
type Rows = (Vec<Vec<Value>>, u64);

impl Connection {
    pub(super) fn arm(&self, budget: &Budget, began: Instant) {
        let own = began + self.options.limits.statement_time;
        self.watch.arm(budget.deadline().min(own));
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
        self.mark(facts);
        if self.watch.is_cancelled() {
            return Err(Error::interrupted());
        }
        let was_lost = self.has_lost_transaction();
        self.admit_after_loss(Facts {
            transaction: facts.transaction.filter(|_| statement.is_explain() == 0),
            ..facts
        })?;
        // SQLite would say that there is none, and clients would report that in place of why.
        if was_lost && facts.transaction == Some(TransactionControl::Rollback) {
            return Ok(StatementResult::default());
        }
        self.check_transaction()?;
        self.admit_write(statement, facts)?;
        let (is_inline, writes) = (self.watch.is_inline(), !statement.readonly());
        // INVARIANT: no module writes while only small values may be: FTS5 and FTS4 take no notice when one of their own is refused, and
        // the index would lack it for ever. Tested by `a_full_text_index_is_never_written_briefly`.
        let may_lose = writes && self.policy.modules_write() && facts.writes_by_module != Some(false);
        if is_inline && (facts.may_hold || may_lose || self.watch.is_inline_time_over()) {
            self.link.set_needs_blocking();
            return Err(Error::interrupted());
        }
        // INVARIANT: many short statements are throttled like a long one. Tested by
        // `many_short_statements_are_throttled_like_a_long_one`.
        if !is_inline && began >= self.next_check.get() {
            self.next_check.set(began + TIME_BETWEEN_CHECKS);
            self.link.backend().goes_on();
        }
        // Only with the turn, if it needs one: this takes the snapshot of an open transaction.
        if facts.checks_integrity {
            self.refresh_modules();
            self.check_transaction()?;
        }
        let has_columns = wanted != Wanted::Nothing && !facts.without_columns;
        let taken = budget.taken();
        if has_columns && writes {
            // What it does would not be undone for names that are too long.
            columns(statement, budget, 0)?;
        }
        let counted = budget.taken() - taken;
        if facts.is_over_at_once() {
            self.watch.disarm();
        } else {
            self.arm(budget, began);
        }
        if facts.transaction.is_none() {
            self.watch.include_reads();
        }
        self.policy.begin_run(facts, is_inline);
        let was_open = !self.inner.is_autocommit();
        if !was_open {
            self.has_analyzed.set(false);
            self.rebuild.reset();
            self.is_to_write.set(false);
            self.savepoints.borrow_mut().begin(facts);
        }
        let may_commit = facts.transaction == Some(TransactionControl::Release) && self.is_writing();
        let changes_before = self.inner.total_changes();
        let value_bytes = self.options.limits.value_bytes;
        if facts.compares_polygons {
            self.set_value_bytes(polygons::BYTES_MAX.min(value_bytes));
        }
        // INVARIANT: no statement begins after its request's time: SQLite may never look at the clock in a short one. Tested by
        // `short_statements_do_not_begin_after_their_time`.
        let is_late = began >= budget.deadline() && !facts.may_be_late() && self.watch.is_over();
        let stepped = match is_late {
            true => Err(failure(rusqlite::ffi::SQLITE_INTERRUPT)),
            false => self.targets(statement, facts).and_then(|targets| {
                let step = || self.step_current(statement, wanted, budget);
                let step = || self.sparing_references(facts, targets.dropped.as_deref(), step);
                self.guarding_shadow_tables(&targets, step)
            }),
        };
        if facts.compares_polygons {
            self.set_value_bytes(value_bytes);
        }
        let seen = self.policy.end_prepare().unwrap_or_default();
        self.mark(seen);
        if self.policy.wrote_more() {
            self.reclassify();
        }
        let result = match stepped {
            Ok(Some(rows)) => self
                .check_reads()
                .and_then(|()| match statement.is_explain() {
                    0 => self.follow_rebuild(facts, self.inner.total_changes() - changes_before),
                    _ => Ok(()),
                })
                .map(|()| rows),
            Ok(None) => Err(too_large()),
            Err(error) => Err(self.failed(error)),
        };
        let result = result.map_err(|error| {
            let step = self.undo_after(&error, facts.transaction, facts.may_write(writes), may_commit);
            match was_open {
                true => self.after_loss(step, error),
                false => error,
            }
        });
        self.was_open.set(!self.inner.is_autocommit());
        if result.is_ok() && statement.is_explain() == 0 {
            self.announce_statistics(facts.analyzes || seen.analyzes);
            self.note_write(writes, facts);
            if facts.transaction.is_some() {
                self.note_opening(statement, was_open);
                if was_open {
                    self.savepoints.borrow_mut().follow(facts);
                }
            }
        }
        let (rows, returned) = self.settle(result)?;
        // Only now: a statement that was prepared before the schema changed has learned its columns by its first step.
        let cols = match has_columns.then(|| columns(statement, budget, counted)) {
            Some(Err(_)) if writes => nameless(statement, budget),
            Some(cols) => cols?,
            None => Vec::new(),
        };
        let written = self.inner.total_changes() - changes_before;
        // Else `changes()` is of what a module wrote for itself.
        let has_changed_rows = written > 0 && writes && !facts.is_command;
        let scanned = u64::try_from(statement.reset_status(StatementStatus::FullscanStep)).unwrap_or(0);
        Ok(StatementResult {
            cols,
            rows,
            affected_row_count: if has_changed_rows { self.inner.changes() } else { 0 },
            last_insert_rowid: (facts.inserts && has_changed_rows).then(|| self.inner.last_insert_rowid()),
            rows_read: scanned.saturating_add(returned),
            rows_written: written,
            duration: began.elapsed(),
        })
    }

    /// After a statement that succeeded. SQLite says of some pragmas that only answer, and of BEGIN IMMEDIATE, that they write.
    fn note_write(&self, writes: bool, facts: Facts) {
        // Not a module's own, as FTS4 asks one when a write is the first to meet it.
        let is_pragma = facts.is_pragma && !facts.writes_rows;
        let is_write = facts.may_write(writes) && facts.transaction.is_none() && !is_pragma;
        self.is_to_write.update(|is| is || is_write);
        if self.is_to_write.get()
            && self.is_autocommit()
            && facts.transaction != Some(TransactionControl::Rollback)
        {
            self.has_written.set(true);
        }
    }

    /// Ends the transaction of a statement that failed, where SQLite leaves that half done. Answers which step the client meant.
    fn undo_after(
        &self,
        error: &Error,
        step: Option<TransactionControl>,
        may_write: bool,
        may_commit: bool,
    ) -> Option<TransactionControl> {
        // INVARIANT: a RELEASE that could not commit ends its transaction, as a COMMIT does. SQLite has rolled back and still calls it
        // open: a second RELEASE would succeed. Tested by `a_release_that_cannot_commit_ends_the_transaction`.
        if may_commit && !self.is_autocommit() && !self.is_writing() {
            self.undo_transaction();
            return Some(TransactionControl::Commit);
        }
        // SQLite has done so, unless it was still preparing the statement anew, or a module was half-way through what it writes at a RELEASE.
        // Tested by `an_end_whose_time_is_over_takes_its_transaction_along`.
        if error.kind() == Kind::Deadline && may_write {
            self.undo_transaction();
        }
        step
    }

    /// An error for whose reason SQLite rolled back the whole transaction, unless a constraint asked for that.
    pub(super) fn after_loss(&self, step: Option<TransactionControl>, error: Error) -> Error {
        if !self.inner.is_autocommit() || self.link.needs_blocking() || error.kind() == Kind::Constraint {
            return error;
        }
        // INVARIANT: no COMMIT that ends its transaction is busy: clients would send it again, and take its silence for success. Tested by
        // `a_transaction_that_another_leader_has_overtaken_cannot_commit`.
        let is_stale =
            error.code() == Code::Sqlite(rusqlite::ffi::SQLITE_BUSY) && error.kind() == Kind::Conflict;
        if step == Some(TransactionControl::Commit) && is_stale {
            return Error::overtaken();
        }
        // The client meant to go on, also after a step with a savepoint.
        if !matches!(
            step,
            Some(TransactionControl::Commit | TransactionControl::Rollback)
        ) {
            self.lost_transaction.replace(Some(match error.kind() {
                // To begin again would not help, and Knex reports the error of its ROLLBACK TO in place of this one.
                Kind::Denied => error.clone(),
                _ => Error::transaction_lost(),
            }));
        } else if !matches!(error.kind(), Kind::Interrupted | Kind::Deadline) || self.link.has_committed() {
            return error;
        }
        error.with("; its transaction was rolled back")
    }

    /// INVARIANT: of a transaction that a limit, a fault or its time ended nothing commits by itself, though SQLite would run what
    /// follows alone. Tested by `what_follows_a_lost_transaction_does_not_run_alone`.
    fn admit_after_loss(&self, facts: Facts) -> Result<(), Error> {
        let mut lost = self.lost_transaction.borrow_mut();
        let Some(error) = &*lost else {
            return Ok(());
        };
        let releases_all = self.savepoints.borrow_mut().follow(facts);
        match facts.transaction {
            Some(TransactionControl::Begin | TransactionControl::Rollback) => {
                *lost = None;
                Ok(())
            }
            // What the client took for its transaction ends here, and now it knows.
            Some(step) if step == TransactionControl::Commit || releases_all => {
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
    ) -> rusqlite::Result<Option<Rows>> {
        statement.reset_status(StatementStatus::Run);
        // Of a run that failed, which may have been another client's.
        statement.reset_status(StatementStatus::FullscanStep);
        let stepped = match statement.readonly() {
            true => self.despite_migrations(|| self.step(statement, wanted, budget)),
            // A write of rows has the turn by now, and nobody overtakes it.
            false => self.step(statement, wanted, budget),
        };
        match stepped {
            Err(error) if schema::may_cause(&error) && statement.get_status(StatementStatus::Run) == 0 => {
                self.check_schema();
                if self.has_ended_unnoticed() {
                    return Err(failure(rusqlite::ffi::SQLITE_NOMEM));
                }
                self.step(statement, wanted, budget)
            }
            stepped => stepped,
        }
    }

    /// `None` if the rows exceed the budget.
    fn step(
        &self,
        statement: &mut Statement<'_>,
        wanted: Wanted,
        budget: &mut Budget,
    ) -> rusqlite::Result<Option<Rows>> {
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
                return Ok(None);
            };
            kept.push(values);
        }
        Ok(Some((kept, returned)))
    }

    /// As if SQLite had answered with this code.
    pub(super) fn failed_with(&self, code: c_int) -> Error {
        self.failed(failure(code))
    }

    pub(super) fn failed(&self, error: rusqlite::Error) -> Error {
        // The allocator ends what does not look at the clock, and has no other word for it; FTS4 takes an index that it could not read to
        // its end for damaged.
        let is_overdue = matches!(
            error.sqlite_error_code(),
            Some(rusqlite::ErrorCode::OutOfMemory | rusqlite::ErrorCode::DatabaseCorrupt)
        ) && self.watch.is_over();
        if is_overdue {
            self.link.take_fault();
            return self.failed_with(rusqlite::ffi::SQLITE_INTERRUPT);
        }
        let ended = self.watch.disarm();
        // Where only what is brief may run, values and patterns have limits of their own, and so has what SQLite may allocate.
        let is_too_big = matches!(
            error.sqlite_error_code(),
            Some(rusqlite::ErrorCode::TooBig | rusqlite::ErrorCode::OutOfMemory)
        ) || is_pattern_too_long(&error);
        if ended == Some(Ended::NotInline) || (is_too_big && self.watch.is_inline()) {
            self.link.set_needs_blocking();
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

fn failure(code: c_int) -> rusqlite::Error {
    rusqlite::Error::SqliteFailure(rusqlite::ffi::Error::new(code), None)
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

/// What a column of a result costs, or with its name alone a parameter.
pub(super) fn column_bytes(name: &str, decltype: Option<&str>) -> u64 {
    reply_bytes(name) + decltype.map_or(0, reply_bytes) + VALUE_OVERHEAD
}

/// The columns of a write that is done, where another schema has made them too large since they were counted. An error would say that
/// it did nothing.
///
/// LIMIT: once in a request, because nothing counts them. Tested by `the_columns_of_a_write_are_counted_by_its_newest_schema`.
fn nameless(statement: &Statement<'_>, budget: &mut Budget) -> Vec<Column> {
    budget.use_up();
    let column = Column {
        name: String::new(),
        decltype: None,
    };
    vec![column; statement.column_count()]
}

/// Each is counted before it is copied: 2,000 may have one long type. So many bytes were `counted` for them before.
pub(super) fn columns(
    statement: &Statement<'_>,
    budget: &mut Budget,
    mut counted: u64,
) -> Result<Vec<Column>, Error> {
    let mut column = |name: &str, decltype: Option<&str>| {
        let bytes = column_bytes(name, decltype);
        let more = bytes.saturating_sub(counted);
        counted -= bytes - more;
        budget.take(more).then(|| Column {
            name: name.to_owned(),
            decltype: decltype.map(str::to_owned),
        })
    };
    // SQLite cuts the last byte off a type that begins with a bracket, also in the middle of a character; rusqlite panics at that.
    let typed = catch_expected_panic(|| {
        let typed = statement.columns();
        typed
            .map(|typed| column(typed.name(), typed.decl_type()))
            .collect()
    });
    let columns: Option<Vec<Column>> =
        typed.unwrap_or_else(|| statement.column_names().map(|name| column(name, None)).collect());
    columns.ok_or_else(too_large)
}

/// The row's values; `None` if they exceed the budget.
fn values(row: &Row<'_>, budget: &mut Budget) -> rusqlite::Result<Option<Vec<Value>>> {
    let count = row.as_ref().column_count();
    if !budget.take(ROW_OVERHEAD) {
        return Ok(None);
    }
    let mut values = Vec::with_capacity(count);
    for index in 0..count {
        let value = value_of(row, index)?;
        let bytes = match value {
            ValueRef::Text(text) if text.len() > LONG_TEXT_BYTES => bytes_as_utf8(text),
            ValueRef::Text(bytes) | ValueRef::Blob(bytes) => bytes.len() as u64,
            _ => 0,
        };
        if !budget.take(bytes + VALUE_OVERHEAD) {
            return Ok(None);
        }
        let value = owned(value);
        if matches!(&value, Value::Text(text) if !budget.take_growth(text, bytes)) {
            return Ok(None);
        }
        values.push(value);
    }
    Ok(Some(values))
}

/// What [`values`] has counted for a row that is for no reply.
pub(super) fn row_bytes(row: &[Value]) -> u64 {
    let bytes = |value: &Value| match value {
        Value::Text(text) => text.len(),
        Value::Blob(blob) => blob.len(),
        _ => 0,
    };
    ROW_OVERHEAD
        + row
            .iter()
            .map(|value| VALUE_OVERHEAD + bytes(value) as u64)
            .sum::<u64>()
}

/// SQLite may have to copy a text to end it with a zero, and rusqlite panics where it gets no memory for that.
pub(super) fn value_of<'r>(row: &'r Row<'_>, index: usize) -> rusqlite::Result<ValueRef<'r>> {
    catch_expected_panic(|| row.get_ref(index)).unwrap_or_else(|| Err(failure(rusqlite::ffi::SQLITE_NOMEM)))
}

/// How long [`owned`] makes a text.
fn bytes_as_utf8(text: &[u8]) -> u64 {
    if str::from_utf8(text).is_ok() {
        return text.len() as u64;
    }
    let replaced = |invalid: &[u8]| {
        invalid
            .first()
            .map_or(0, |_| char::REPLACEMENT_CHARACTER.len_utf8())
    };
    let chunks = text
        .utf8_chunks()
        .map(|chunk| chunk.valid().len() + replaced(chunk.invalid()));
    chunks.sum::<usize>() as u64
}

pub(super) fn owned(value: ValueRef<'_>) -> Value {
    match value {
        ValueRef::Null => Value::Null,
        ValueRef::Integer(integer) => Value::Integer(integer),
        ValueRef::Real(real) => Value::Real(real),
        // SQLite does not check that a text is UTF-8. The lossy way looks at one byte after the other.
        ValueRef::Text(text) => Value::Text(match str::from_utf8(text) {
            Ok(text) => text.to_owned(),
            Err(_) => String::from_utf8_lossy(text).into_owned(),
        }),
        ValueRef::Blob(blob) => Value::Blob(Bytes::copy_from_slice(blob)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn a_text_is_as_long_as_was_counted(text: Vec<u8>) {
            proptest::prop_assert_eq!(bytes_as_utf8(&text), String::from_utf8_lossy(&text).len() as u64);
        }
    }
}
