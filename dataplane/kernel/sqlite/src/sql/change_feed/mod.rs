//! Records a database's changes in its own table `_orion_changes`, in the transaction that makes them.
//!
//! The feed is on exactly while that table exists ([`Switch`]). The setting and the events are therefore
//! replicated, moved, restored and rolled back with the data, and need no mechanism of their own.
//!
//! While the feed is on, each write runs inside a savepoint. The preupdate hook turns its rows into `events`,
//! a comparison of the schema does the same for `ddl`, and `log` appends them before the savepoint is
//! released. While the feed is off, a write only compares the schema cookie with that of the last check.
//!
//! INVARIANT: a change and its events commit together or not at all. Tested by
//! `a_copy_from_the_events_equals_the_database` and `a_write_whose_events_do_not_fit_is_undone`.
//! INVARIANT: a client sees the same results and counters as without the feed. Tested by the first of those.

mod ddl;
mod events;
mod inherited;
mod log;
mod switch;

pub(super) use events::Overwrite;
pub use inherited::may_have_table;
pub(super) use switch::{DEFINITION, QUERY, Switch, TABLE, changes_the_log};

use super::connection::Connection;
use super::row_changes::{Effect, Stepped, Undo};
use super::schema;
use super::statement::failure;
use crate::vfs::{self, PrivateStatement, RowChange};
use events::{Events, Tables};
use log::Log;
use rusqlite::ffi;
use std::cell::{Cell, RefCell};

/// What a connection knows about its database's feed.
#[derive(Default)]
pub(super) struct Feed {
    /// Present if the feed was on at the last write.
    recorder: RefCell<Option<Box<Recorder>>>,
    /// The cookie of a committed schema in which the feed is off.
    off_at_cookie: Cell<Option<u32>>,
    /// The open transaction has switched the feed, and a rollback may switch it back.
    was_switched: Cell<bool>,
    /// The id of the open transaction's first row in the log.
    transaction: Cell<Option<i64>>,
}

impl Feed {
    /// Called before each statement that starts outside a transaction.
    pub(super) fn begin_transaction(&self) {
        self.was_switched.set(false);
        self.transaction.set(None);
    }

    /// Makes the next write check again whether the feed is on.
    pub(super) fn forget(&self) {
        self.recorder.take();
        self.off_at_cookie.set(None);
    }

    /// Called before the feed is turned on or off.
    pub(super) fn switch(&self) {
        self.forget();
        self.was_switched.set(true);
    }
}

struct Recorder {
    savepoint: PrivateStatement,
    release: PrivateStatement,
    log: Log,
    /// Loaded by the first write of rows after each change of the schema.
    tables: Option<Tables>,
    is_switched_off: bool,
}

/// What changes the database.
#[derive(Clone, Copy)]
enum Cause<'a> {
    Statement(&'a str),
    Blob(Overwrite<'a>),
}

impl Connection {
    /// Runs the write `sql` by `step`, and records its changes if the feed is on.
    pub(super) fn recording_changes<T>(&self, sql: &str, step: impl FnOnce() -> Stepped<T>) -> Stepped<T> {
        self.recording(Cause::Statement(sql), step)
    }

    /// Writes a part of a value by `step`, and records that as an update of its row if the feed is on.
    pub(super) fn recording_overwrite(
        &self,
        overwrite: Overwrite<'_>,
        step: impl FnOnce() -> rusqlite::Result<()>,
    ) -> rusqlite::Result<()> {
        self.recording(Cause::Blob(overwrite), || step().map(Some))
            .map(drop)
    }

    fn recording<T>(&self, cause: Cause<'_>, step: impl FnOnce() -> Stepped<T>) -> Stepped<T> {
        if self.link.is_read_only() || self.link.lacks_write_lock() {
            return step();
        }
        let effect = match cause {
            Cause::Statement(sql) => Effect::of(sql),
            Cause::Blob(_) => Some(Effect::Rows),
        };
        let Some(effect) = effect else {
            return step();
        };
        let Some(mut recorder) = self.take_recorder()? else {
            return step();
        };
        let result = self.undoing("orion_change_feed", || {
            self.record(&mut recorder, effect, cause, step)
        });
        if !recorder.is_switched_off {
            self.feed.recorder.replace(Some(recorder));
        }
        result
    }

    /// Returns the recorder, or `None` if the feed is off in the version that the next write changes.
    fn take_recorder(&self) -> rusqlite::Result<Option<Box<Recorder>>> {
        if let Some(recorder) = self.feed.recorder.take() {
            return Ok(Some(recorder));
        }
        let cookie = self
            .link
            .schema_cookie()
            .filter(|_| !self.feed.was_switched.get());
        if cookie.is_some() && cookie == self.feed.off_at_cookie.get() {
            return Ok(None);
        }
        if !self.check_switch()? {
            self.feed.off_at_cookie.set(cookie);
            return Ok(None);
        }
        self.enable_row_reports()?;
        self.internally(|sqlite| {
            Ok(Some(Box::new(Recorder {
                savepoint: PrivateStatement::prepare(sqlite, c"SAVEPOINT orion_change_feed")?,
                release: PrivateStatement::prepare(sqlite, c"RELEASE orion_change_feed")?,
                log: Log::open(
                    sqlite,
                    self.options.limits.change_retention,
                    self.options.clock.clone(),
                )?,
                tables: None,
                is_switched_off: false,
            })))
        })
    }

    /// Reads from the schema whether the feed is on.
    fn check_switch(&self) -> rusqlite::Result<bool> {
        let is_on = self.internally(switch::is_on)?;
        self.policy.protect_change_log(is_on);
        match self.has_ended_unnoticed() {
            true => Err(failure(ffi::SQLITE_NOMEM)),
            false => Ok(is_on),
        }
    }

    /// Runs the statement in a savepoint, and releases that. After `Err` the caller must undo the savepoint.
    fn record<T>(
        &self,
        recorder: &mut Recorder,
        effect: Effect,
        cause: Cause<'_>,
        step: impl FnOnce() -> Stepped<T>,
    ) -> Result<Stepped<T>, Undo> {
        self.internally(|_| recorder.savepoint.run(&[], None))?;
        self.follow_schema(recorder, effect)?;
        let before = match effect == Effect::Rows || recorder.is_switched_off {
            true => None,
            false => Some(self.internally(ddl::Schema::read)?),
        };
        let mut events = Events::new(&self.link);
        let tables = recorder.tables.as_ref().filter(|_| effect != Effect::Schema);
        let mut on_row = |row: &RowChange<'_>| match (tables.and_then(|tables| tables.get(row.table)), cause)
        {
            (Some(table), Cause::Statement(_)) => events.push_change(table, row),
            (Some(table), Cause::Blob(overwrite)) => events.push_overwrite(table, row, overwrite),
            (None, _) => Ok(()),
        };
        let (stepped, reported) = vfs::reporting_rows(&self.inner, &mut on_row, step);
        let stepped = self.kept(effect, stepped)?;
        reported?;
        self.internally(|sqlite| {
            if let (Some(before), Cause::Statement(sql)) = (before, cause) {
                before.report_change(sqlite, sql, &mut events)?;
            }
            // A full-text index writes its pending terms at the release.
            self.counters.hiding(sqlite, || {
                events.read(|part| recorder.log.append(part, &self.feed.transaction))?;
                recorder.release.run(&[], None)
            })
        })?;
        Ok(stepped)
    }

    /// Finds the end of the log, and brings the recorder up to date with the schema.
    fn follow_schema(&self, recorder: &mut Recorder, effect: Effect) -> rusqlite::Result<()> {
        let found = self.internally(|_| recorder.log.seek_end());
        if recorder.log.take_schema_changed() || found.as_ref().is_err_and(schema::may_cause) {
            recorder.tables = None;
            // If the check fails, the next write starts without a recorder and checks again.
            recorder.is_switched_off = true;
            recorder.is_switched_off = !self.check_switch()?;
        }
        if recorder.is_switched_off {
            return Ok(());
        }
        found?;
        if recorder.tables.is_none() && effect != Effect::Schema {
            if self.watch.is_inline() {
                // A schema can have thousands of tables.
                self.link.set_needs_blocking();
                return Err(failure(ffi::SQLITE_INTERRUPT));
            }
            recorder.tables = Some(self.internally(Tables::read)?);
        }
        Ok(())
    }
}
