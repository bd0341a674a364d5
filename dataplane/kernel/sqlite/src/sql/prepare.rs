//! Prepares and caches statements.
//!
//! rusqlite caches prepared statements by their text. SQLite calls the authorizer only while it prepares, so
//! each statement's [`Facts`] are cached beside it.
//!
//! A write to a virtual table never runs inline. Inline execution lowers SQLite's limit on the length of
//! values, and the blocks of a full-text index can be much longer than the rows that a statement adds.
//! The authorizer, or `EXPLAIN` if the module's statements are already prepared, identifies such writes.

use super::connection::{BEGIN_READ_ONLY, Connection, is_begin_read_only};
use super::dialect::Translation;
use super::facts::{Facts, Instead};
use super::schema_change::SchemaChange;
use super::{Code, Error, Kind};
use super::{dialect, schema};
use crate::vfs;
use rusqlite::fallible_iterator::FallibleIterator;
use rusqlite::{Batch, CachedStatement, Row, Statement};
use std::ops::{Deref, DerefMut};

/// Longer texts are prepared anew each time: the connection would keep a hundred of up to a megabyte.
const KEPT_SQL_BYTES: usize = 16 << 10;

/// LIMIT: the total size of a connection's cached SQL texts. No quota counts them or rusqlite's copies, and a
/// database may have hundreds of streams. Tested by `a_connection_keeps_few_long_texts`.
const ALL_KEPT_SQL_BYTES: usize = 256 << 10;

/// LIMIT: the total size of a connection's cached programs. A KiB of SQL can compile to megabytes, also later
/// when a view changes. Idle connections could otherwise hold their database's half of the heap. Tested by
/// `a_connection_keeps_few_large_programs`.
const ALL_KEPT_PROGRAM_BYTES: u64 = 2 << 20;

/// The programs are measured again when the connection's heap has changed by this much.
const COUNTED_AFTER_BYTES: u64 = 256 << 10;

/// Why a statement is prepared.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum For {
    Running,
    Looking,
    /// Its columns are wanted, which SQLite renews only when it runs.
    Describing,
}

/// A statement and what was seen when it was prepared. It goes back to the cache, unless it is a PRAGMA or
/// long.
pub(super) struct Prepared<'c> {
    /// `None` only while it is dropped.
    statement: Option<CachedStatement<'c>>,
    is_long: bool,
    pub(super) facts: Facts,
    /// What runs instead, if the statement is only its placeholder.
    pub(super) change: Option<Box<SchemaChange>>,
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

impl Connection {
    /// Prepares a text that `admit` has accepted.
    pub(super) fn prepare(&self, sql: &str, purpose: For) -> Result<Prepared<'_>, Error> {
        let translation = dialect::translate_single(sql)?;
        let text = match &translation {
            Some(translation) => translation.substitute(),
            None if is_begin_read_only(sql) => BEGIN_READ_ONLY,
            None => sql.trim(),
        };
        let tagged = self.rights.as_ref().map(|rights| rights.tagged(text));
        let text = tagged.as_deref().unwrap_or(text);
        let change = translation.and_then(Translation::into_change);
        let (prepared, seen) = self.with_system_views(text, || self.prepare_current(text, purpose));
        let is_long = text.len() > KEPT_SQL_BYTES || self.has_registered_views();
        let statement =
            prepared.map_err(|error| self.undo_if_late(self.prepare_failed(text, error), purpose))?;
        let facts = match seen {
            _ if change.is_some() => SchemaChange::facts(),
            Some(facts) if is_long => facts,
            Some(facts) => self.remember(text, facts),
            None => self.facts.borrow().get(text).copied().unwrap_or_default(),
        };
        if purpose == For::Running {
            self.mark(facts);
        }
        let facts = self.check_modules(text, &statement, facts);
        let statement = match facts.instead {
            Some(instead) if statement.is_explain() == 0 => {
                statement.discard();
                let text = self.text_instead(instead);
                let instead = self.internally(|sqlite| sqlite.prepare_cached(&text));
                instead.map_err(|error| self.failed(error))?
            }
            _ => statement,
        };
        Ok(Prepared {
            statement: Some(statement),
            is_long,
            facts,
            change,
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
    ///
    /// INVARIANT: a pragma that is refused as a part of a lost transaction does not act. Tested by
    /// `statements_after_a_lost_transaction_do_not_autocommit`.
    pub(super) fn under_policy<T>(
        &self,
        purpose: For,
        prepare: impl FnMut() -> rusqlite::Result<T>,
    ) -> (rusqlite::Result<T>, Option<Facts>) {
        let may_wait = self.may_wait_to_read();
        match purpose {
            For::Running if !self.has_lost_transaction() => {
                self.policy.begin_prepare(!self.inner.is_autocommit())
            }
            For::Running | For::Looking | For::Describing => self.policy.begin_describe(),
        }
        let prepared = self.despite_migrations(prepare);
        let seen = self.policy.end_prepare();
        if purpose == For::Running {
            // Also if it failed: a pragma may have acted before what follows it was refused.
            self.mark(seen.unwrap_or_default());
        }
        if may_wait && self.link.is_pinned() {
            self.begin_again();
        }
        (prepared, seen)
    }

    /// Statements of the service's own, beside one of a client: the policy lets them pass.
    pub(super) fn internally<'c, T>(&'c self, work: impl FnOnce(&'c rusqlite::Connection) -> T) -> T {
        self.policy.begin_internal();
        let done = work(&self.inner);
        self.policy.end_prepare();
        done
    }

    /// Before an inline write, checks whether the statement writes through a virtual table's module. This is
    /// needed only if a module has written on this connection.
    fn check_modules(&self, text: &str, statement: &Statement<'_>, facts: Facts) -> Facts {
        let is_known = facts.writes_by_module.is_some() || statement.readonly();
        if is_known || !self.policy.modules_write() || !self.watch.is_inline() {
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
        // If that is unknown, assume that it does, so that the statement does not run inline.
        let facts = Facts {
            writes_by_module: Some(writes.unwrap_or(true)),
            ..facts
        };
        self.remember(text, facts)
    }

    /// Forgets which statements write through a module. Called after a statement wrote an unexpected table.
    pub(super) fn reclassify(&self) {
        for facts in self.facts.borrow_mut().values_mut() {
            facts.writes_by_module = None;
        }
    }

    pub(super) fn text_instead(&self, instead: Instead) -> String {
        match instead {
            Instead::Asking(name) => format!("PRAGMA {name}"),
            Instead::BusyTimeout => format!("SELECT {} AS timeout", self.link.busy_timeout_ms()),
            Instead::JournalMode => "SELECT 'memory' AS journal_mode".to_owned(),
            // SQLite's default, and 0x10000 for tables that were not queried.
            Instead::Optimize => "PRAGMA optimize = 0x1fffe".to_owned(),
        }
    }

    pub(super) fn mark(&self, facts: Facts) {
        if facts.touches_connection {
            self.marked.set(true);
        }
    }

    /// A statement of rusqlite's cache is not prepared again, so what was seen then is kept beside it.
    fn remember(&self, text: &str, facts: Facts) -> Facts {
        let mut known = self.facts.borrow_mut();
        let bytes: usize = known.keys().map(|text| text.len()).sum();
        if known.len() >= self.options.limits.cached_statements.saturating_mul(4)
            || bytes >= ALL_KEPT_SQL_BYTES
        {
            known.clear();
            // INVARIANT: facts are known of every cached statement.
            self.inner.flush_prepared_statement_cache();
        }
        known.insert(text.into(), facts);
        facts
    }

    /// Frees large buffers that an idle connection does not need. Called when all statements are back in the
    /// cache.
    pub(super) fn trim_heap(&self, has_failed: bool) {
        if self.link.heap_used().abs_diff(self.counted_at_bytes.get()) < COUNTED_AFTER_BYTES {
            return;
        }
        if has_failed {
            // SQLite keeps the buffer of its longest error message, which may quote a value. A syntax error
            // replaces that buffer. Tested by `a_connection_keeps_no_long_message`.
            drop(self.inner.prepare("?"));
        }
        if vfs::statement_bytes(&self.inner) > ALL_KEPT_PROGRAM_BYTES {
            self.inner.flush_prepared_statement_cache();
        }
        self.counted_at_bytes.set(self.link.heap_used());
    }

    /// rusqlite prepares what follows the first statement too; if that is what fails, there are several.
    fn prepare_failed(&self, text: &str, error: rusqlite::Error) -> Error {
        let deadline = self.watch.deadline();
        let error = self.failed(error).while_preparing();
        // A statement that has run out of time is not prepared a second time.
        if error.code() == Code::SqlManyStatements
            || error.kind() == Kind::Deadline
            || self.link.needs_blocking()
        {
            return error;
        }
        if let Some(deadline) = deadline {
            self.watch.arm(deadline);
        }
        self.policy.begin_describe();
        let mut batch = Batch::new(&self.inner, text);
        let several = matches!(batch.next(), Ok(Some(_))) && !matches!(batch.next(), Ok(None));
        self.policy.end_prepare();
        if self.watch.is_inline_time_over() {
            // The check may have been interrupted.
            self.link.set_needs_blocking();
        }
        if several {
            return Error::many_statements();
        }
        error.naming_feature(text)
    }
}
