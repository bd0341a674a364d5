//! A [`Connection`] runs statements on one database, one at a time, under the authorizer and within limits.
//!
//! Foreign keys are on and double-quoted strings are accepted, as in libsql-server. Its clients send each
//! statement on a new stream or inside a transaction, where the pragma has no effect, and existing schemas
//! use double-quoted strings.

use super::arguments::{self, Args};
use super::audit::Write;
use super::budget::{Budget, Watch};
use super::change_feed::Feed;
use super::concurrent::Concurrent;
use super::dialect::{self, Translation, tokens};
use super::error::Circumstances;
use super::expected_panics::hush_expected_panics;
use super::facts::{Classification, Facts, Instead};
use super::insights::Fingerprints;
use super::options::{Access, Allowance, Options, Role};
use super::policy::Policy;
use super::prepare::For;
use super::rebuild::Rebuild;
use super::result::{Description, Effort, Parameter, StatementResult};
use super::rights::Rights;
use super::savepoints::Savepoints;
use super::schema_change::SchemaChange;
use super::shadow_index::Known;
use super::statement::{Source, Wanted, column_bytes, columns, too_large};
use super::sync_push::Push;
use super::system_views::Views;
use super::write_lock::Opening;
use super::{Code, Error, Kind, Limits, Loss, functions, schema};
use crate::vfs::{self, Backend, Counters, Link, Settings};
use foldhash::fast::RandomState;
use rusqlite::config::DbConfig;
use rusqlite::fallible_iterator::FallibleIterator;
use rusqlite::limits::Limit;
use rusqlite::{Batch, Statement, TransactionState};
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Virtual machine operations between two deadline checks: about 10 to 100 µs.
const OPERATIONS_BETWEEN_CHECKS: i32 = 1000;

/// A connection. Used by one thread at a time.
pub struct Connection {
    /// It has prepared statements, so it must be dropped before `inner`.
    pub(super) feed: Feed,
    pub(super) shadow_indexes: Known,
    /// Its statements are prepared with the hook for changed rows.
    pub(super) reports_rows: Cell<bool>,
    pub(super) inner: rusqlite::Connection,
    pub(super) link: Arc<Link>,
    pub(super) policy: Arc<Policy>,
    pub(super) watch: Arc<Watch>,
    pub(super) options: Options,
    pub(super) facts: RefCell<HashMap<Box<str>, Facts, RandomState>>,
    /// The connection's heap size when its cached programs were last measured.
    pub(super) counted_at_bytes: Cell<u64>,
    /// The first statement after this time calls `Backend::goes_on`.
    pub(super) next_check: Cell<Instant>,
    pub(super) marked: Cell<bool>,
    /// Set if the server rolled back the transaction and the client has not ended it yet.
    pub(super) lost_transaction: RefCell<Option<Error>>,
    /// Within a call: a transaction was open when it began, or when its last statement had run.
    pub(super) was_open: Cell<bool>,
    pub(super) savepoints: RefCell<Savepoints>,
    /// The open transaction has changed the statistics of the query planner.
    pub(super) has_analyzed: Cell<bool>,
    pub(super) rebuild: Rebuild,
    pub(super) push: Push,
    /// The new virtual table whose shadow tables may be written; see `shadow_tables`.
    pub(super) restored_table: RefCell<Option<String>>,
    /// A statement that writes has succeeded in the open transaction.
    pub(super) is_to_write: Cell<bool>,
    /// A transaction with such a statement was committed since [`Connection::begin_unit`].
    pub(super) has_written: Cell<bool>,
    pub(super) opening: RefCell<Opening>,
    pub(super) concurrent: Concurrent,
    pub(super) views: Views,
    in_doubt: RefCell<Option<Error>>,
    pub(super) counters: Counters,
    /// Those of the last statement.
    pub(super) rows_read: Cell<u64>,
    pub(super) effort: Cell<Effort>,
    /// The rights by table of the running unit, if its token has them.
    pub(super) rights: Option<Arc<Rights>>,
    /// The writes of the running unit, if they are audited.
    pub(super) writes: RefCell<Option<Vec<Write>>>,
    /// The number of the open transaction in the audit log, once it has a line there.
    pub(super) audited_transaction: Cell<Option<u64>>,
    pub(super) fingerprints: Fingerprints,
    /// That of the schema, as of the last guarded statement.
    pub(super) fingerprint: Cell<Option<orion_extension::Fingerprint>>,
}

/// Cancels what runs on a connection, from any thread.
pub struct InterruptHandle {
    sqlite: rusqlite::InterruptHandle,
    watch: Arc<Watch>,
}

impl InterruptHandle {
    /// The running statement ends with `SQLITE_INTERRUPT`, and so does each one after it, until
    /// [`Connection::clear_interrupt`].
    pub fn interrupt(&self) {
        self.watch.set_cancelled(true);
        self.sqlite.interrupt();
    }
}

impl Connection {
    /// Opens a connection on `backend`.
    pub fn open(backend: Arc<dyn Backend>, options: Options) -> Result<Connection, Error> {
        hush_expected_panics();
        let link = Link::sharing(
            backend,
            Settings {
                transaction_bytes: options.limits.transaction_bytes,
                large_transaction_bytes: options.limits.large_transaction_bytes,
                cache_bytes: options.limits.cache_bytes,
                heap_bytes: options.limits.heap_bytes,
                heap: options.heap.clone(),
                temp: options.temp.clone(),
            },
            Arc::clone(&options.numbers),
        );
        link.set_read_only(options.role == Role::Reader);
        let opened = vfs::open(&link).map_err(|error| failure(error, &link))?;
        let counters = Counters::install(&opened).map_err(|error| failure(error, &link))?;
        let policy = Policy::new(Arc::clone(&link));
        let mut connection = Connection {
            feed: Feed::default(),
            shadow_indexes: Known::default(),
            reports_rows: Cell::new(false),
            inner: opened,
            policy,
            watch: Watch::new(),
            options,
            facts: RefCell::default(),
            counted_at_bytes: Cell::new(0),
            next_check: Cell::new(Instant::now()),
            marked: Cell::new(false),
            lost_transaction: RefCell::default(),
            was_open: Cell::new(false),
            savepoints: RefCell::default(),
            has_analyzed: Cell::new(false),
            rebuild: Rebuild::default(),
            push: Push::default(),
            restored_table: RefCell::default(),
            has_written: Cell::new(false),
            is_to_write: Cell::new(false),
            opening: RefCell::default(),
            concurrent: Concurrent::default(),
            views: Views::default(),
            in_doubt: RefCell::default(),
            counters,
            rows_read: Cell::new(0),
            effort: Cell::default(),
            rights: None,
            writes: RefCell::default(),
            audited_transaction: Cell::new(None),
            fingerprints: Fingerprints::default(),
            fingerprint: Cell::new(None),
            link: Arc::clone(&link),
        };
        let prepared = link.run(|| connection.guard());
        prepared.map_err(|error| failure(error, &link))?;
        Ok(connection)
    }

    /// Puts policy and limits in place.
    fn guard(&mut self) -> rusqlite::Result<()> {
        let limits = &self.options.limits;
        self.inner
            .set_prepared_statement_cache_capacity(limits.cached_statements);
        for (option, value) in [
            (DbConfig::SQLITE_DBCONFIG_DEFENSIVE, true),
            // On by default, as in libsql-server: its clients cannot enable them for a transaction that they
            // begin.
            (DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY, true),
            (DbConfig::SQLITE_DBCONFIG_ENABLE_FTS3_TOKENIZER, false),
        ] {
            self.inner.set_db_config(option, value)?;
        }
        set_limits(&self.inner, limits)?;
        functions::install(&self.inner, &self.watch)?;
        vfs::add_procedures(&self.inner, &(Arc::clone(&self.policy) as _))?;
        let cache_bytes = limits.cache_bytes;
        let (watch, link) = (Arc::clone(&self.watch), Arc::clone(&self.link));
        vfs::watch(&mut self.inner, OPERATIONS_BETWEEN_CHECKS, move |cached_bytes| {
            link.backend().goes_on();
            let most_bytes = link.transaction_bytes().saturating_add(cache_bytes);
            // SQLite calls this once more after a statement. A committed statement must not be reported as
            // interrupted.
            !link.has_committed() && watch.ends(cached_bytes, most_bytes)
        })?;
        // One operation, such as count(*), may read a whole table, so page reads check the deadline too.
        // sqlite3_interrupt is unsuitable: after a write to an R-tree it stays in force, even for ROLLBACK.
        let watch = Arc::clone(&self.watch);
        self.link.watch_reads(move || watch.ends_reads());
        let watch = Arc::clone(&self.watch);
        self.link.watch_heap(move || watch.is_late());
        let watch = Arc::clone(&self.watch);
        self.link.watch_functions(move || watch.is_over());
        let policy = Arc::clone(&self.policy);
        vfs::set_authorizer(&mut self.inner, move |context, is_nested| {
            policy.authorize(context, is_nested)
        })
    }

    /// Adds tables of the service's own.
    pub fn add_tables(&mut self, tables: &[vfs::Table]) -> Result<(), Error> {
        self.views.are_permanent = true;
        let added = self.link.run(|| {
            tables
                .iter()
                .try_for_each(|table| vfs::add_table(&self.inner, table.clone()))
        });
        added.map_err(|error| failure(error, &self.link))
    }

    /// Runs exactly one statement. With `want_rows` false its rows are counted in nothing and dropped.
    ///
    /// A result larger than the budget ends a writing statement as an interrupt would: its whole transaction
    /// is rolled back.
    pub fn execute(
        &mut self,
        sql: &str,
        args: &Args,
        want_rows: bool,
        budget: &mut Budget,
    ) -> Result<StatementResult, Error> {
        let began = Instant::now();
        let wanted = if want_rows { Wanted::Rows } else { Wanted::Columns };
        let result = self.execute_since(began, sql, args, wanted, budget);
        match &result {
            Ok(result) => self.ended(sql, result.duration, Ok(result.row_count())),
            Err(error) => self.ended(sql, began.elapsed(), Err(error)),
        }
        result
    }

    /// Like [`Connection::execute`], for a statement that the statistics have counted before.
    pub(super) fn execute_unobserved(
        &self,
        sql: &str,
        args: &Args,
        wanted: Wanted,
        budget: &mut Budget,
    ) -> Result<StatementResult, Error> {
        self.execute_since(Instant::now(), sql, args, wanted, budget)
    }

    fn execute_since(
        &self,
        began: Instant,
        sql: &str,
        args: &Args,
        wanted: Wanted,
        budget: &mut Budget,
    ) -> Result<StatementResult, Error> {
        self.enter(|connection| {
            let run = |budget: &mut Budget| connection.execute_once(sql, args, wanted, budget, began);
            let result = connection.following_push(sql, args, budget, run);
            if result.is_ok() && is_begin_read_only(sql) {
                connection.link.set_read_only(true);
            }
            result
        })
    }

    pub(super) fn execute_once(
        &self,
        sql: &str,
        args: &Args,
        wanted: Wanted,
        budget: &mut Budget,
        began: Instant,
    ) -> Result<StatementResult, Error> {
        self.admit(sql, For::Running, budget, began)?;
        self.check_private_pragma(sql)?;
        let prepared = self
            .prepare(sql, For::Running)
            .inspect_err(|error| self.audit_refusal(sql, error));
        let mut prepared = prepared.map_err(|error| self.loss_or(error))?;
        let facts = prepared.facts;
        let (positional, context) = arguments::split_context(sql, &prepared, args);
        arguments::bind(&mut prepared, positional, &args.named, |error| self.failed(error))?;
        let change = prepared.change.take();
        let source = Source {
            sql,
            args,
            facts,
            context,
            change: change.as_deref(),
        };
        let result = self.run_prepared(&mut prepared, source, wanted, budget, began);
        if self.policy.wrote_more() {
            // Preparing it again will reveal which tables it writes.
            prepared.forget();
        }
        result
    }

    /// Reports a finished statement to the observer, unless it will be retried with the write lock or on a
    /// blocking thread.
    pub fn ended(&self, sql: &str, took: Duration, outcome: Result<u64, &Error>) {
        if let Some(observer) = &self.options.observer
            && !outcome.is_err_and(|error| self.will_retry(error))
        {
            observer.ended(sql, took, outcome);
        }
    }

    pub(super) fn will_retry(&self, error: &Error) -> bool {
        error.kind() == Kind::NeedsWriteLock || self.link.needs_blocking()
    }

    /// Runs all statements of a script, dropping their rows.
    pub fn sequence(&mut self, sql: &str, budget: &mut Budget) -> Result<(), Error> {
        self.sequence_from(&mut 0, sql, Access::Write, budget)
    }

    /// Runs a script from byte `ran`, and advances `ran` past each statement that succeeds. A script that
    /// stopped for the write lock can resume there. With [`Access::Read`], the first write fails with
    /// [`Kind::ReadOnly`].
    pub fn sequence_from(
        &mut self,
        ran: &mut usize,
        sql: &str,
        access: Access,
        budget: &mut Budget,
    ) -> Result<(), Error> {
        let began = Instant::now();
        let result = self.enter(|connection| {
            connection.admit(sql, For::Running, budget, began)?;
            // Without a terminating NUL, SQLite copies the rest of the script for each statement, and applies
            // the length limit to all of it.
            let (start, left) = (*ran, [&sql[*ran..], "\0"].concat());
            loop {
                connection.unregister_views();
                let began = Instant::now();
                connection.arm(budget, began);
                // INVARIANT: after the grace period, the loop only checks whether a statement is left. A
                // script whose final COMMIT was slow still succeeds, and a refused pragma has no effect.
                // Tested by `a_script_that_passes_the_grace_says_what_it_did`.
                let is_refused = budget.is_past_grace(began);
                let purpose = if is_refused { For::Looking } else { For::Running };
                let rest = &sql[*ran..];
                connection.check_private_pragma(rest)?;
                let translation = dialect::translate(rest).map_err(|error| connection.loss_or(error))?;
                let substitute = translation.as_ref().map(Translation::substitute);
                let change = translation.and_then(Translation::into_change);
                let (next, seen) =
                    connection.prepare_first(substitute.unwrap_or(&left[*ran - start..]), purpose);
                let facts = match change {
                    Some(_) => SchemaChange::facts(),
                    None => seen.unwrap_or_default(),
                };
                // What is left of the script may be a write.
                let ends = |error| connection.undo_if_late(error, For::Running);
                let failed = |error| {
                    let error = connection.failed(error).while_preparing().naming_feature(rest);
                    ends(connection.loss_or(error))
                };
                let Some(mut statement) = next.map_err(failed)? else {
                    return Ok(());
                };
                if is_refused && connection.watch.is_over() {
                    return Err(ends(connection.ended_by_watch()));
                }
                if statement.parameter_count() > 0 {
                    return Err(Error::arguments("a script cannot have parameters"));
                }
                let length = match substitute {
                    Some(_) => tokens::statement_length(rest),
                    None => connection.length_of(&statement, rest)?,
                };
                // The other pragma substitutes only return rows, which a script discards.
                if facts.instead == Some(Instead::Optimize) && statement.is_explain() == 0 {
                    let text = connection.text_instead(Instead::Optimize);
                    let instead = connection.internally(|sqlite| sqlite.prepare(&text));
                    statement = instead.map_err(|error| connection.failed(error))?;
                }
                if access == Access::Read && !statement.readonly() {
                    return Err(connection.failed_with(rusqlite::ffi::SQLITE_READONLY));
                }
                let source = Source {
                    sql: &rest[..length],
                    args: &Args::default(),
                    facts,
                    context: None,
                    change: change.as_deref(),
                };
                connection
                    .run_prepared(&mut statement, source, Wanted::Nothing, budget, began)
                    .map_err(ends)?;
                *ran += length;
            }
        });
        self.ended(sql, began.elapsed(), result.as_ref().map(|()| 0));
        result
    }

    /// Prepares the first statement of a script, if it has one.
    fn prepare_first(
        &self,
        script: &str,
        purpose: For,
    ) -> (rusqlite::Result<Option<Statement<'_>>>, Option<Facts>) {
        let prepare = || self.under_policy(purpose, || Batch::new(&self.inner, script).next());
        self.with_system_views(script, || match prepare() {
            (Err(error), _) if schema::may_cause(&error) => {
                self.check_schema();
                prepare()
            }
            prepared => prepared,
        })
    }

    /// Reports a lost transaction instead of a parse error, because the rollback may have removed the table
    /// that the statement names.
    fn loss_or(&self, error: Error) -> Error {
        match &*self.lost_transaction.borrow() {
            Some(loss) if error.code() == Code::SqlParseError => loss.clone(),
            _ => error,
        }
    }

    /// The length of the first statement of `script`, including what precedes it and its semicolon. The
    /// statement must have no parameters.
    fn length_of(&self, statement: &Statement<'_>, script: &str) -> Result<usize, Error> {
        // None: it is longer than a value may be, or memory has run out.
        let text = statement.expanded_sql();
        let text = text.ok_or_else(|| self.failed_with(rusqlite::ffi::SQLITE_TOOBIG))?;
        debug_assert!(script.starts_with(&text));
        Ok(text.len())
    }

    /// Arms the watch for a statement that arrives at `began`. Refuses it if it cannot run inline or is too
    /// late.
    ///
    /// INVARIANT: a long SQL text is never prepared inline. Tested by
    /// `a_statement_that_may_take_long_in_one_call_does_not_run_inline`.
    /// INVARIANT: a request stops preparing statements soon after its deadline. Even a short text can be slow
    /// to prepare, and a request can have thousands. Tested by
    /// `a_statement_that_fails_before_it_runs_has_a_time_limit_too` and
    /// `no_text_is_parsed_after_the_grace_period`.
    fn admit(&self, sql: &str, purpose: For, budget: &Budget, began: Instant) -> Result<(), Error> {
        self.arm(budget, began);
        let is_long = sql.len() > INLINE_SQL_BYTES;
        if self.watch.is_inline_time_over() || (is_long && self.watch.is_inline()) {
            self.link.set_needs_blocking();
            return Err(Error::interrupted());
        }
        let may_roll_back = !is_long && purpose != For::Describing;
        if (may_roll_back && !budget.is_past_grace(began)) || !self.watch.is_over() {
            return Ok(());
        }
        Err(self.undo_if_late(self.ended_by_watch(), purpose))
    }

    /// INVARIANT: a possible write that times out rolls back its transaction. Otherwise a following COMMIT
    /// would commit only a part of it.
    pub(super) fn undo_if_late(&self, error: Error, purpose: For) -> Error {
        if error.kind() == Kind::Deadline && purpose == For::Running {
            self.undo_transaction();
        }
        error
    }

    /// What the statement is and asks for, without running it.
    pub fn describe(&mut self, sql: &str, budget: &mut Budget) -> Result<Description, Error> {
        self.enter(|connection| {
            connection.admit(sql, For::Describing, budget, Instant::now())?;
            let statement = connection.prepare(sql, For::Describing)?;
            connection.check_reads()?;
            let mut params = Vec::new();
            for index in 1..=statement.parameter_count() {
                let name = statement.parameter_name(index);
                if !budget.take(column_bytes(name.unwrap_or_default(), None)) {
                    return Err(too_large());
                }
                params.push(Parameter {
                    name: name.map(str::to_owned),
                });
            }
            let cols = columns(&statement, budget, 0)?;
            Ok(Description {
                params,
                cols,
                is_explain: statement.is_explain() != 0,
                is_readonly: statement.readonly(),
            })
        })
    }

    /// What SQLite says of the statement, without running it.
    pub fn classify(&mut self, sql: &str, budget: &Budget) -> Result<Classification, Error> {
        self.enter(|connection| {
            connection.admit(sql, For::Looking, budget, Instant::now())?;
            let prepared = connection.prepare(sql, For::Looking)?;
            Ok(Classification {
                writes: !prepared.readonly(),
                asks: prepared.facts.asks(),
                transaction: prepared.facts.transaction,
                touches_connection: prepared.facts.touches_connection || prepared.facts.asks_counters,
            })
        })
    }

    /// Resets the connection for its next client, which must not see the previous client's counts or rowid.
    pub fn begin_unit(&mut self) {
        self.counters.restart(&self.inner);
        self.link.set_busy_timeout_ms(0);
        self.lost_transaction.replace(None);
        self.has_written.set(false);
    }

    /// Whether a write statement was committed since [`Connection::begin_unit`], even if it changed no page.
    pub fn has_written(&self) -> bool {
        self.has_written.get()
    }

    /// Rolls back the transaction between two requests. The client's statements fail with the reason until it
    /// ends that transaction or begins another.
    pub fn take_away(&mut self, why: Loss) {
        self.rollback();
        self.lost_transaction.replace(Some(match why {
            Loss::TimedOut => Error::transaction_timed_out(),
            Loss::LeadsNoMore => Error::overtaken(),
            Loss::Moved => Error::moved(),
        }));
    }

    /// Whether the client does not know yet that its transaction is over.
    pub fn has_lost_transaction(&self) -> bool {
        self.lost_transaction.borrow().is_some()
    }

    /// No explicit transaction is open.
    pub fn is_autocommit(&self) -> bool {
        self.inner.is_autocommit()
    }

    /// Inside of a transaction that has read or written: it sees one version to its end.
    pub fn has_begun_to_read(&self) -> bool {
        let state = self.inner.transaction_state(None::<&str>);
        !self.is_autocommit() && !matches!(state, Ok(TransactionState::None))
    }

    /// Inside of a transaction that has written, or began in order to.
    pub(super) fn is_writing(&self) -> bool {
        matches!(
            self.inner.transaction_state(None::<&str>),
            Ok(TransactionState::Write)
        )
    }

    /// Whether the last call failed for lack of the write lock (`Refusal::NoWriteLock`). Clears the flag.
    pub fn take_needs_write_lock(&mut self) -> bool {
        self.link.take_needs_write_lock()
    }

    /// Runs statements inline until the given time. `None` returns to blocking execution.
    ///
    /// An inline statement is aborted, and [`Connection::take_needs_blocking`] returns true, if it:
    /// - is still running at `until`,
    /// - needs a page from the object store,
    /// - needs a value larger than `INLINE_VALUE_BYTES`, or a function that may be slow in one call, or
    /// - has a text longer than `INLINE_SQL_BYTES`.
    ///
    /// Aborting a write rolls back its transaction.
    ///
    /// INVARIANT: no statement blocks a shared thread for long. SQLite checks the deadline only between
    /// operations, and a function call is one operation. That includes calls in a CHECK or an index, which
    /// the authorizer does not see. Tested by
    /// `a_statement_that_may_take_long_in_one_call_does_not_run_inline`.
    pub fn set_inline(&mut self, until: Option<Instant>) {
        self.watch.set_inline(until);
        self.link.set_inline(until.is_some());
        let limits = &self.options.limits;
        let (value, pattern) = match until {
            Some(_) => (
                INLINE_VALUE_BYTES.min(limits.value_bytes),
                INLINE_PATTERN_BYTES.min(limits.like_pattern_bytes),
            ),
            None => (limits.value_bytes, limits.like_pattern_bytes),
        };
        self.set_value_bytes(value);
        // A GLOB in a generated column is one that the authorizer is not asked about.
        let pattern = i32::try_from(pattern).unwrap_or(i32::MAX);
        let _ = self
            .inner
            .set_limit(Limit::SQLITE_LIMIT_LIKE_PATTERN_LENGTH, pattern);
    }

    /// Whether statements [run inline](Connection::set_inline).
    pub fn is_inline(&self) -> bool {
        self.watch.is_inline()
    }

    /// Applies the CPU quota, the deadline and interrupts to a long computation between two statements.
    pub fn check_progress(&mut self, budget: &Budget) -> Result<(), Error> {
        self.enter(|connection| {
            connection.link.backend().goes_on();
            connection.arm(budget, Instant::now());
            match connection.watch.is_over() {
                true => Err(connection.ended_by_watch()),
                false => Ok(()),
            }
        })
    }

    /// Bytes of the largest value from now on.
    fn set_value_bytes(&self, bytes: u32) {
        // It fails for a number that SQLite does not know as a limit.
        let _ = self.inner.set_limit(
            Limit::SQLITE_LIMIT_LENGTH,
            i32::try_from(bytes).unwrap_or(i32::MAX),
        );
    }

    /// Whether the last call failed because it could not run inline. Clears the flag.
    pub fn take_needs_blocking(&mut self) -> bool {
        self.link.take_needs_blocking()
    }

    /// Since the last call a statement failed because the object store did not give it a sound page.
    pub fn take_lacked_page(&mut self) -> bool {
        self.link.take_lacked_page()
    }

    /// An explicit transaction has taken its snapshot.
    pub fn has_read(&self) -> bool {
        !self.is_autocommit() && self.link.is_pinned()
    }

    /// Whether the connection holds state that its next client could see, so that it must not be shared.
    pub fn is_marked(&self) -> bool {
        self.marked.get()
    }

    /// Another client may have it next.
    pub fn is_shareable(&self) -> bool {
        !self.is_marked() && !self.is_poisoned()
    }

    /// The error of a statement that failed after the backend had accepted its commit. SQLite has rolled
    /// back, so only the backend knows the outcome. The connection must be closed.
    pub fn in_doubt(&self) -> Option<Error> {
        self.in_doubt.borrow().clone()
    }

    /// A panic went through one of its callbacks: close it.
    pub fn is_poisoned(&self) -> bool {
        self.link.is_poisoned()
    }

    /// Ends the transaction, if one is open, undoing it.
    pub fn rollback(&mut self) {
        self.lost_transaction.replace(None);
        self.link.run(|| {
            self.undo_transaction();
            self.after_statement();
        });
    }

    pub(super) fn undo_transaction(&self) {
        self.policy.begin_internal();
        self.watch.disarm();
        if !self.inner.is_autocommit() && self.inner.execute_batch("ROLLBACK").is_err() {
            // Only a statement that still runs can be in the way, and none outlives a call.
            self.inner.flush_prepared_statement_cache();
            let _ = self.inner.execute_batch("ROLLBACK");
        }
        debug_assert!(self.inner.is_autocommit());
    }

    /// Drops the cached pages and schema. Call it outside a transaction, after pending versions were
    /// discarded or replaced by another node's commits. Otherwise a commit with the same change counter
    /// leaves stale pages in the cache, and the next write commits them.
    pub fn forget_cached_pages(&mut self) -> Result<(), Error> {
        let link = Arc::clone(&self.link);
        link.run(|| {
            self.policy.begin_internal();
            self.watch.disarm();
            self.feed.forget();
            self.shadow_indexes.forget();
            self.concurrent.forget();
            vfs::reset_cache(&self.inner)?;
            schema::forget(&self.inner)
        })
        .map_err(|error| failure(error, &link))
    }

    /// Empties the page cache and records the pages that are read from now on. Call it before the transaction's
    /// first read. After that, SQLite keeps its cache, so the result is "any page".
    pub fn track_reads(&mut self) {
        let state = self.inner.transaction_state(None::<&str>);
        let has_not_read = matches!(state, Ok(rusqlite::TransactionState::None));
        let is_empty = has_not_read && self.link.run(|| vfs::reset_cache(&self.inner)).is_ok();
        self.link.track_reads(is_empty);
    }

    /// Ends [`Connection::track_reads`], and returns the numbers of the pages. `None` means any page.
    pub fn take_tracked_reads(&mut self) -> Option<Vec<u32>> {
        self.link.track_reads(false)
    }

    /// Gives back the memory of cached pages, which are read again when they are needed.
    pub fn release_cached_pages(&self) {
        // A failure to release memory is harmless.
        let _ = self.link.run(|| self.inner.release_memory());
    }

    /// Releases the cached pages if the connection uses more than `heap_bytes` of heap.
    pub fn release_cached_pages_beyond(&self, heap_bytes: u64) {
        if self.link.heap_used() > heap_bytes {
            self.release_cached_pages();
        }
    }

    /// Whether closing it may take a millisecond and more, as for a schema of megabytes.
    pub fn is_slow_to_close(&self) -> bool {
        self.link.heap_used() > 2 * self.options.limits.cache_bytes
    }

    /// For other threads, to cancel what runs here.
    pub fn interrupt_handle(&self) -> InterruptHandle {
        InterruptHandle {
            sqlite: self.inner.get_interrupt_handle(),
            watch: Arc::clone(&self.watch),
        }
    }

    /// Clears an interrupt. The caller must ensure that no interrupt meant for earlier work can still arrive.
    pub fn clear_interrupt(&mut self) {
        self.watch.set_cancelled(false);
    }

    /// Bytes of heap that SQLite holds for this connection.
    pub fn memory_used(&self) -> u64 {
        self.link.heap_used().max(vfs::memory_used(&self.inner))
    }

    /// Time and result bytes of the statements from now on. The other limits stay as they were when it was
    /// opened.
    pub fn set_limits(&mut self, limits: &Limits) {
        self.options.limits.statement_time = limits.statement_time;
        self.options.limits.result_bytes = limits.result_bytes;
    }

    /// Runs `work` with the limits that `allowance` gives.
    pub fn allowing<T>(&mut self, allowance: Allowance, work: impl FnOnce(&mut Connection) -> T) -> T {
        let time = std::mem::replace(&mut self.options.limits.statement_time, allowance.time());
        if allowance == Allowance::Unlimited {
            self.link.set_transaction_bytes(u64::MAX);
        }
        let done = work(self);
        self.options.limits.statement_time = time;
        (self.link).set_transaction_bytes(self.link.settings().transaction_bytes);
        done
    }

    /// How it was opened.
    pub fn options(&self) -> &Options {
        &self.options
    }

    /// Runs `work` with this connection's temporary files, forgetting what failed before.
    pub(super) fn enter<R>(&self, work: impl FnOnce(&Connection) -> Result<R, Error>) -> Result<R, Error> {
        let link = &self.link;
        link.run(|| {
            link.take_fault();
            link.take_needs_write_lock();
            link.take_needs_blocking();
            if link.is_poisoned() {
                return Err(poisoned());
            }
            if let Some(error) = self.in_doubt() {
                return Err(error);
            }
            self.was_open.set(!self.is_autocommit());
            let result = match work(self) {
                Ok(done) => self.check_transaction().map(|()| done),
                Err(error) if self.was_open.get() => Err(self.after_loss(None, error)),
                Err(error) => Err(error),
            };
            self.unregister_views();
            self.after_statement();
            self.trim_heap(result.is_err());
            result
        })
    }

    /// A transaction was open, and is no more, though no statement of the client's has ended it.
    pub(super) fn has_ended_unnoticed(&self) -> bool {
        self.was_open.get() && self.is_autocommit()
    }

    /// INVARIANT: no transaction ends unnoticed between statements. Preparing runs internal statements to
    /// read the schema. If one lacks memory or a page, SQLite rolls back and may not report it. Tested by
    /// `a_transaction_that_preparing_ends_is_lost`.
    pub(super) fn check_transaction(&self) -> Result<(), Error> {
        if !self.has_ended_unnoticed() {
            return Ok(());
        }
        self.was_open.set(false);
        Err(self.after_loss(None, self.failed_with(rusqlite::ffi::SQLITE_NOMEM)))
    }

    /// Fails if a page read failed although the statement succeeded. `integrity_check` reports such a failure
    /// as text, and a schema loads without its statistics. The result would then misrepresent the database.
    pub(super) fn check_reads(&self) -> Result<(), Error> {
        match self.link.take_fault() {
            Some(fault @ vfs::Fault::Read(_)) => {
                // The incomplete schema lasts as long as the connection, so the blocking retry must use
                // another one.
                self.marked.set(self.marked.get() || self.link.needs_blocking());
                Err(Error::from_fault(&fault))
            }
            Some(vfs::Fault::Interrupted) => {
                self.marked.set(true);
                Err(self.ended_by_watch())
            }
            _ => Ok(()),
        }
    }

    /// The error that SQLite would have returned if it had checked the watch.
    fn ended_by_watch(&self) -> Error {
        self.failed_with(rusqlite::ffi::SQLITE_INTERRUPT)
    }

    /// Records the outcome of a statement.
    ///
    /// INVARIANT: a failed statement has changed nothing, or leaves the connection in doubt. The latter
    /// happens because SQLite flushes TEMP tables after the backend has the commit. The exception is ON
    /// CONFLICT FAIL, which commits the rows before the conflict and reports the constraint.
    pub(super) fn settle<T>(&self, result: Result<T, Error>) -> Result<T, Error> {
        if self.link.take_committed()
            && let Err(error) = &result
            && error.kind() != Kind::Constraint
        {
            *self.in_doubt.borrow_mut() = Some(error.clone());
        }
        result
    }

    fn after_statement(&self) {
        self.watch.disarm();
        self.link.inputs().end_statement();
        if self.inner.is_autocommit() {
            self.end_private();
            self.end_push();
            self.link.set_read_only(self.options.role == Role::Reader);
        }
    }
}

/// The largest value in an inline statement. Even quadratic work on it takes less than a second.
const INLINE_VALUE_BYTES: u32 = 16 << 10;
/// The longest inline LIKE or GLOB pattern. Matching time grows with the lengths of both pattern and text.
const INLINE_PATTERN_BYTES: u32 = 16;
/// The longest SQL text that is prepared inline. A megabyte can take a second, without any deadline check.
const INLINE_SQL_BYTES: usize = 16 << 10;

fn poisoned() -> Error {
    Error::new(
        Code::Sqlite(rusqlite::ffi::SQLITE_INTERNAL),
        Kind::Internal,
        "the connection failed and must be closed",
    )
}

/// An error of the service's own work on `link`.
fn failure(error: rusqlite::Error, link: &Link) -> Error {
    Error::from_sqlite(
        error,
        Circumstances {
            fault: link.take_fault(),
            ..Circumstances::default()
        },
    )
}

fn set_limits(connection: &rusqlite::Connection, limits: &Limits) -> rusqlite::Result<()> {
    for (limit, value) in [
        (Limit::SQLITE_LIMIT_LENGTH, limits.value_bytes),
        (Limit::SQLITE_LIMIT_SQL_LENGTH, limits.sql_bytes),
        (Limit::SQLITE_LIMIT_COLUMN, limits.columns),
        (Limit::SQLITE_LIMIT_EXPR_DEPTH, limits.expression_depth),
        (Limit::SQLITE_LIMIT_COMPOUND_SELECT, limits.compound_terms),
        (Limit::SQLITE_LIMIT_VDBE_OP, limits.vdbe_operations),
        (Limit::SQLITE_LIMIT_VARIABLE_NUMBER, limits.variables),
        (Limit::SQLITE_LIMIT_FUNCTION_ARG, limits.arguments),
        (Limit::SQLITE_LIMIT_TRIGGER_DEPTH, limits.trigger_depth),
        (Limit::SQLITE_LIMIT_LIKE_PATTERN_LENGTH, limits.like_pattern_bytes),
        // One, for VACUUM's own copy; the policy denies every ATTACH of a client.
        (Limit::SQLITE_LIMIT_ATTACHED, 1),
        (Limit::SQLITE_LIMIT_WORKER_THREADS, 0),
    ] {
        connection.set_limit(limit, i32::try_from(value).unwrap_or(i32::MAX))?;
    }
    Ok(())
}

/// How a read transaction begins, in words that SQLite takes: READONLY is only the transaction's name to it.
pub(super) const BEGIN_READ_ONLY: &str = "BEGIN TRANSACTION READONLY";

/// Recognizes the statement with which libSQL clients begin a read-only transaction. TypeScript clients send
/// `BEGIN TRANSACTION READONLY`, in which SQLite takes READONLY for a name. Clients built on the Rust crate
/// send `BEGIN READONLY`, which SQLite cannot parse. This one statement is therefore matched by its tokens.
pub(super) fn is_begin_read_only(sql: &str) -> bool {
    let sql = sql.trim_start();
    if !sql.starts_with(['B', 'b']) {
        return false;
    }
    let mut words = sql.trim_end().trim_end_matches(';').split_ascii_whitespace();
    if !words
        .next()
        .is_some_and(|word| word.eq_ignore_ascii_case("BEGIN"))
    {
        return false;
    }
    let rest: Vec<&str> = words.take(3).collect();
    [
        &["TRANSACTION", "READONLY"][..],
        &["READONLY"],
        &["READONLY", "TRANSACTION"],
    ]
    .iter()
    .any(|form| {
        form.len() == rest.len()
            && form
                .iter()
                .zip(&rest)
                .all(|(expected, word)| word.eq_ignore_ascii_case(expected))
    })
}
