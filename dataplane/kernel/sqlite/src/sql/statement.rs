//! Runs a prepared statement within its limits, and collects its rows.

use super::budget::{Budget, Ended, reply_bytes};
use super::connection::Connection;
use super::error::Circumstances;
use super::expected_panics::catch_expected_panic;
use super::facts::{Facts, TransactionControl};
use super::result::{Column, Effort, StatementResult};
use super::schema;
use super::schema_change::SchemaChange;
use super::spool::{Spool, Spooler};
use super::{Args, Code, Error, Kind, Value, words};
use crate::vfs::{rows_visited, scratch_failed};
use bytes::Bytes;
use orion_extension::{Fingerprint, Scope};
use rusqlite::types::ValueRef;
use rusqlite::{Row, Statement, StatementStatus};
use std::ffi::c_int;
use std::time::{Duration, Instant};

/// How often `Backend::goes_on` is called between statements. SQLite counts operations per statement, so
/// short statements never reach the progress handler.
const TIME_BETWEEN_CHECKS: Duration = Duration::from_micros(100);

/// What a value, a column or a parameter costs in a result besides its bytes.
const VALUE_OVERHEAD: u64 = size_of::<Value>() as u64;

/// What a row costs besides its values.
const ROW_OVERHEAD: u64 = size_of::<Vec<Value>>() as u64;

/// A longer text is counted at its converted size before it is copied. Invalid UTF-8 can triple in size.
const LONG_TEXT_BYTES: usize = 1 << 20;

/// What is wanted of a result.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Wanted {
    Rows,
    Columns,
    Nothing,
}

/// The rows that were wanted, in memory or in a spool, and how many the statement returned.
type Rows = (Vec<Vec<Value>>, Option<Spool>, u64);

/// What is known about a prepared statement.
#[derive(Clone, Copy)]
pub(super) struct Source<'a> {
    /// The text as the client sent it.
    pub(super) sql: &'a str,
    pub(super) args: &'a Args,
    pub(super) facts: Facts,
    /// The context of its procedures.
    pub(super) context: Option<&'a str>,
    /// Runs in place of the statement.
    pub(super) change: Option<&'a SchemaChange>,
}

impl Connection {
    /// What the statements since the last call have done.
    pub fn take_effort(&mut self) -> Effort {
        self.effort.take()
    }

    pub(super) fn arm(&self, budget: &Budget, began: Instant) {
        let own = began + self.options.limits.statement_time;
        self.watch.arm(budget.deadline().min(own));
    }

    /// Its time, for the limit and in the result, counts from `began`, before it was prepared.
    pub(super) fn run_prepared(
        &self,
        statement: &mut Statement<'_>,
        source: Source<'_>,
        wanted: Wanted,
        budget: &mut Budget,
        began: Instant,
    ) -> Result<StatementResult, Error> {
        let sample = self.sample(source.sql)?;
        self.rows_read.set(0);
        let is_begin =
            source.facts.transaction == Some(TransactionControl::Begin) && statement.is_explain() == 0;
        let begins_privately = is_begin && self.begins_privately(source.sql);
        let result = match self.link.is_private() {
            true => self.run_privately(statement, source, wanted, budget, began),
            false => self.run_in_scope(statement, source, wanted, budget, began),
        };
        if begins_privately && result.is_ok() {
            self.begin_private();
        }
        if result.as_ref().is_err_and(|error| self.will_retry(error)) {
            return result;
        }
        self.audit(statement, source, &result);
        self.effort.update(|before| Effort {
            rows_read: before.rows_read + self.rows_read.get(),
            rows_written: before.rows_written + result.as_ref().map_or(0, |it| it.rows_written),
        });
        if let Some(sample) = sample {
            sample.finish(statement, &result, began);
        }
        result
    }

    /// Runs a statement with the scope that its procedures share.
    pub(super) fn run_in_scope(
        &self,
        statement: &mut Statement<'_>,
        source: Source<'_>,
        wanted: Wanted,
        budget: &mut Budget,
        began: Instant,
    ) -> Result<StatementResult, Error> {
        // A change of the schema runs its procedures on another schema than the guard's.
        let changes_rows = source.change.is_none() && !source.facts.is_command;
        self.policy.replace_scope(Scope {
            fingerprint: Fingerprint::of_guard(source.sql).filter(|_| changes_rows),
            context: source.context.map(str::to_owned),
            ..Scope::default()
        });
        let mut result = self.run_within_limits(statement, source, wanted, budget, began);
        self.link.inputs().end_statement();
        let notes = self.policy.replace_scope(Scope::default()).notes;
        if let (Ok(result), Some(_)) = (&mut result, source.context) {
            result.notes = notes;
        }
        result
    }

    fn run_within_limits(
        &self,
        statement: &mut Statement<'_>,
        Source {
            sql, facts, change, ..
        }: Source<'_>,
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
        // SQLite would fail with "no transaction is active", and clients would report that instead of the
        // cause.
        if was_lost && facts.transaction == Some(TransactionControl::Rollback) {
            return Ok(StatementResult::default());
        }
        self.check_transaction()?;
        let is_allowed = self.check_rights(facts, !statement.readonly(), change);
        is_allowed.map_err(|error| self.failed(error))?;
        self.admit_write(statement, facts)?;
        let (is_inline, writes) = (self.watch.is_inline(), !statement.readonly());
        // INVARIANT: no module writes inline, where values must be small. The refusal of one of its own values
        // would cost the whole transaction. Tested by
        // `a_full_text_index_is_never_written_inline`.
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
        if !is_inline && writes && facts.transaction.is_none() {
            self.link.backend().begins_write(kind_of_write(sql));
        }
        // This takes an open transaction's snapshot, so it must come after the check for the write lock.
        if facts.checks_integrity {
            self.refresh_modules();
            self.check_transaction()?;
        }
        let has_columns = wanted != Wanted::Nothing && !facts.without_columns;
        let taken = budget.taken();
        if has_columns && writes {
            // Count the column names first: after the write it is too late to fail because of their size.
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
            self.feed.begin_transaction();
            self.shadow_indexes.begin_transaction();
            self.is_to_write.set(false);
            self.savepoints.borrow_mut().begin(facts);
        }
        let may_commit = facts.transaction == Some(TransactionControl::Release) && self.is_writing();
        let changes_before = self.counters.total_changes(&self.inner);
        // INVARIANT: no statement starts after its request's deadline, because SQLite may never check the
        // deadline in a short one. Tested by `short_statements_do_not_begin_after_their_time`.
        let is_late = began >= budget.deadline() && !facts.may_be_late() && self.watch.is_over();
        let stepped = match is_late {
            true => Err(failure(rusqlite::ffi::SQLITE_INTERRUPT)),
            false => self.targets(statement, facts).and_then(|targets| {
                // A write holds the write lock by now. Only a read can still meet a later schema.
                let guard = Fingerprint::of_guard(sql);
                if let Some(expected) = guard {
                    self.check_fingerprint(expected)?;
                    statement.reset_status(StatementStatus::RePrepare);
                }
                let is_write =
                    facts.may_write(writes) && facts.transaction.is_none() && statement.is_explain() == 0;
                let mut step = || match change {
                    Some(change) => self.change_schema(change).map(|()| Some(Rows::default())),
                    None => {
                        let visited = rows_visited(&self.inner);
                        let stepped = self.step_current(statement, wanted, budget);
                        self.rows_read.set(rows_visited(&self.inner) - visited);
                        if facts.written != 0 && !facts.is_command {
                            self.counters.note_own_write();
                        }
                        if let Some(expected) =
                            guard.filter(|_| !writes && statement.get_status(StatementStatus::RePrepare) > 0)
                        {
                            self.check_fingerprint(expected)?;
                        }
                        stepped
                    }
                };
                let step = || match is_write {
                    true => self.following_times_to_live(sql, targets.dropped.as_deref(), || {
                        self.updating_shadow_indexes(sql, change, || self.recording_changes(sql, step))
                    }),
                    false => step(),
                };
                let step = || self.sparing_references(facts, targets.dropped.as_deref(), step);
                self.guarding_shadow_tables(&targets, step)
            }),
        };
        let seen = self.policy.end_prepare().unwrap_or_default();
        self.mark(seen);
        if self.policy.wrote_more() {
            self.reclassify();
        }
        let result = match stepped {
            Ok(Some(rows)) => {
                self.check_reads()
                    .and_then(|()| match statement.is_explain() {
                        0 => self
                            .follow_rebuild(facts, self.counters.total_changes(&self.inner) - changes_before),
                        _ => Ok(()),
                    })
                    .map(|()| rows)
            }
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
        let (rows, spool, returned) = self.settle(result)?;
        // A statement that was prepared before a schema change knows its columns only after its first step.
        let cols = match has_columns.then(|| columns(statement, budget, counted)) {
            Some(Err(_)) if writes => nameless(statement, budget),
            Some(cols) => cols?,
            None => Vec::new(),
        };
        let written = self.counters.total_changes(&self.inner) - changes_before;
        // Otherwise `changes()` would count a module's internal writes.
        let has_changed_rows = written > 0 && writes && !facts.is_command && !facts.may_drop_table();
        Ok(StatementResult {
            cols,
            rows,
            spool,
            affected_row_count: if has_changed_rows {
                self.counters.changes(&self.inner)
            } else {
                0
            },
            last_insert_rowid: (facts.inserts && has_changed_rows).then(|| self.inner.last_insert_rowid()),
            rows_returned: returned,
            rows_read: self.rows_read.get(),
            rows_written: written,
            duration: began.elapsed(),
            notes: Vec::new(),
        })
    }

    /// Records whether a successful statement wrote. SQLite also reports BEGIN IMMEDIATE and some read-only
    /// pragmas as writes, and those do not count.
    fn note_write(&self, writes: bool, facts: Facts) {
        // Ignore a module's internal pragma: FTS4 runs one when a write is the first statement to use it.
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

    /// Finishes the rollback after a failed statement, where SQLite leaves it incomplete. Returns the
    /// transaction control that the client intended.
    fn undo_after(
        &self,
        error: &Error,
        step: Option<TransactionControl>,
        may_write: bool,
        may_commit: bool,
    ) -> Option<TransactionControl> {
        // INVARIANT: a RELEASE that fails to commit ends its transaction, as a COMMIT does. SQLite has rolled
        // back but still reports it as open, so a second RELEASE would succeed. Tested by
        // `a_release_that_cannot_commit_ends_the_transaction`.
        if may_commit && !self.is_autocommit() && !self.is_writing() {
            self.undo_transaction();
            return Some(TransactionControl::Commit);
        }
        // SQLite has already rolled back, unless it was still preparing the statement again, or a module was
        // in the middle of its writes for a RELEASE. Tested by
        // `a_transaction_end_that_times_out_rolls_back_the_transaction`.
        if error.kind() == Kind::Deadline && may_write {
            self.undo_transaction();
        }
        step
    }

    /// Records the transaction as lost if `error` made SQLite roll it back, unless a constraint asked for
    /// that.
    pub(super) fn after_loss(&self, step: Option<TransactionControl>, error: Error) -> Error {
        if !self.inner.is_autocommit() || self.link.needs_blocking() || error.kind() == Kind::Constraint {
            return error;
        }
        // INVARIANT: a COMMIT that ends its transaction never fails as busy. Clients would retry it, and take
        // the retry for a success. Tested by `a_transaction_that_another_leader_has_overtaken_cannot_commit`.
        if step == Some(TransactionControl::Commit) && error.is_busy() {
            return Error::overtaken();
        }
        // The client meant to go on, also after a step with a savepoint.
        if !matches!(
            step,
            Some(TransactionControl::Commit | TransactionControl::Rollback)
        ) {
            self.lost_transaction.replace(Some(match error.kind() {
                // A retry would not help, and Knex reports the error of its ROLLBACK TO instead of this one.
                Kind::Denied => error.clone(),
                _ => Error::transaction_lost(),
            }));
        } else if !matches!(error.kind(), Kind::Interrupted | Kind::Deadline) || self.link.has_committed() {
            return error;
        }
        error.with("; its transaction was rolled back")
    }

    /// INVARIANT: after a limit, fault or timeout has rolled back a transaction, its remaining statements are
    /// refused. SQLite would run them in autocommit mode. Tested by
    /// `statements_after_a_lost_transaction_do_not_autocommit`.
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
            // The client ends its transaction here, and learns that it was lost. After a conflict it must
            // roll back, or it could take a repeated COMMIT for a success.
            Some(step) if (step == TransactionControl::Commit || releases_all) && !error.is_busy() => {
                let error = error.clone();
                *lost = None;
                Err(error)
            }
            _ => Err(error.clone()),
        }
    }

    /// Steps the statement, and retries with the current [`schema`]. SQLite prepares an expired cached
    /// statement again before it starts, and may use an outdated schema for that.
    fn step_current(
        &self,
        statement: &mut Statement<'_>,
        wanted: Wanted,
        budget: &mut Budget,
    ) -> rusqlite::Result<Option<Rows>> {
        statement.reset_status(StatementStatus::Run);
        // Clear the count of an earlier failed run, which may have been another client's.
        statement.reset_status(StatementStatus::FullscanStep);
        let stepped = match statement.readonly() {
            true => self.despite_migrations(|| self.step(statement, wanted, budget)),
            // A statement that writes rows holds the write lock by now, so the schema cannot change.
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
        let (mut returned, taken, mut spooler) = (0, budget.taken(), None);
        self.concurrent.begin_rows(wanted);
        while let Some(row) = rows.next()? {
            returned += 1;
            self.concurrent.note_row(row)?;
            if wanted != Wanted::Rows {
                continue;
            }
            let values = match spooler {
                Some(_) => None,
                None => values(row, budget)?,
            };
            let Some(values) = values else {
                if !writes && budget.may_spool() {
                    let spooler = match &mut spooler {
                        Some(spooler) => spooler,
                        None => {
                            spooler.insert(self.begin_spool(row, std::mem::take(&mut kept), budget, taken)?)
                        }
                    };
                    match self.spool_row(spooler, row)? {
                        true => continue,
                        false => return Ok(None),
                    }
                }
                if writes {
                    // Stopping without an interrupt would commit the rows of a RETURNING statement.
                    self.inner.get_interrupt_handle().interrupt();
                    while matches!(rows.next(), Ok(Some(_))) {}
                }
                return Ok(None);
            };
            kept.push(values);
        }
        let spool = spooler.map(Spooler::finish).transpose();
        Ok(Some((kept, spool.map_err(|it| self.spool_failed(it))?, returned)))
    }

    /// Moves the rows before `row` to a file. The budget had `taken` bytes before them.
    #[cold]
    fn begin_spool(
        &self,
        row: &Row<'_>,
        earlier: Vec<Vec<Value>>,
        budget: &mut Budget,
        taken: u64,
    ) -> rusqlite::Result<Spooler> {
        if self.watch.is_inline() {
            self.link.set_needs_blocking();
            return Err(failure(rusqlite::ffi::SQLITE_INTERRUPT));
        }
        let mut spooler = Spooler::new(&self.options.temp, row.as_ref().column_count());
        let moved = earlier.into_iter().try_for_each(|row| spooler.push_row(&row));
        let deadline = budget.begin_spool(budget.taken() - taken);
        self.watch.postpone_to(deadline);
        (self.link.backend()).prolong(deadline.saturating_duration_since(Instant::now()));
        moved.map(|()| spooler).map_err(|it| self.spool_failed(it))
    }

    /// Returns false if the row alone exceeds the limit on results.
    fn spool_row(&self, spooler: &mut Spooler, row: &Row<'_>) -> rusqlite::Result<bool> {
        for index in 0..row.as_ref().column_count() {
            if spooler.push(value_of(row, index)?) > self.options.limits.result_bytes {
                return Ok(false);
            }
        }
        spooler
            .end_row()
            .map(|()| true)
            .map_err(|it| self.spool_failed(it))
    }

    fn spool_failed(&self, fault: crate::vfs::Fault) -> rusqlite::Error {
        failure(scratch_failed(
            &self.link,
            fault,
            rusqlite::ffi::SQLITE_IOERR_WRITE,
        ))
    }

    /// The error for `code`, as if SQLite had returned it.
    pub(super) fn failed_with(&self, code: c_int) -> Error {
        self.failed(failure(code))
    }

    pub(super) fn failed(&self, error: rusqlite::Error) -> Error {
        // The allocator stops overdue work by refusing memory, which SQLite reports as NOMEM. FTS4 reports an
        // interrupted read of its index as corruption.
        let is_overdue = matches!(
            error.sqlite_error_code(),
            Some(rusqlite::ErrorCode::OutOfMemory | rusqlite::ErrorCode::DatabaseCorrupt)
        ) && self.watch.is_over();
        if is_overdue {
            self.link.take_fault();
            return self.failed_with(rusqlite::ffi::SQLITE_INTERRUPT);
        }
        let ended = self.watch.disarm();
        // Inline statements have lower limits on values, patterns and allocation.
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

pub(super) fn failure(code: c_int) -> rusqlite::Error {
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
        "the result is larger than the limit (limits.result_bytes); `orion db set-limits --result-bytes` changes it for a database, and a read has no such limit through a Hrana cursor, the PostgreSQL port or `orion cli`",
    )
}

/// Names a write for the clients that wait for it. It has nothing of the client's own text.
pub(super) fn kind_of_write(sql: &str) -> &'static str {
    const KINDS: [&str; 11] = [
        "CREATE INDEX",
        "CREATE UNIQUE INDEX",
        "CREATE TABLE",
        "ALTER TABLE",
        "DROP",
        "INSERT",
        "UPDATE",
        "DELETE",
        "VACUUM",
        "REINDEX",
        "ANALYZE",
    ];
    let first = Vec::from_iter(words(&sql[..sql.floor_char_boundary(512)]).take(3));
    let starts = |kind: &&str| {
        let mut first = first.iter();
        (kind.split(' ')).all(|word| first.next().is_some_and(|it| it.eq_ignore_ascii_case(word)))
    };
    KINDS.into_iter().find(starts).unwrap_or_default()
}

/// What a column of a result costs, or with its name alone a parameter.
pub(super) fn column_bytes(name: &str, decltype: Option<&str>) -> u64 {
    reply_bytes(name) + decltype.map_or(0, reply_bytes) + VALUE_OVERHEAD
}

/// Unnamed columns for a completed write whose columns a schema change has made too large since they were
/// counted. An error would suggest that the write was not applied.
///
/// LIMIT: this happens once per request, because no budget counts these columns. Tested by
/// `the_columns_of_a_write_are_counted_by_its_newest_schema`.
fn nameless(statement: &Statement<'_>, budget: &mut Budget) -> Vec<Column> {
    budget.use_up();
    let column = Column {
        name: String::new(),
        decltype: None,
    };
    vec![column; statement.column_count()]
}

/// The statement's columns. Each is counted before it is copied, because 2,000 columns may share one long
/// type name. `counted` bytes were already charged for them.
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
    // SQLite cuts the last byte off a type that begins with a bracket, even within a character. rusqlite then
    // panics.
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

/// The bytes that [`values`] counted for a row that is not part of a reply.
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

/// SQLite may have to copy a text to end it with a zero, and rusqlite panics where it gets no memory for
/// that.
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
        // SQLite does not validate UTF-8. The lossy conversion is slower, so it is only the fallback.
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
