//! Runs the log of a concurrent transaction again, under the write lock.
//!
//! Usage, insights and the audit log have counted its statements in the private run, and do not count them
//! again.

use super::Start;
use super::log::Entry;
use crate::sql::connection::Connection;
use crate::sql::statement::Wanted;
use crate::sql::{Args, Budget, Error};

/// A concurrent transaction between the end of its private run and its replay.
pub struct Replay {
    entries: Vec<Entry>,
    start: Start,
    /// The schema cookie of its snapshot, if it took one.
    cookie: Option<u32>,
    is_committing: bool,
}

impl Connection {
    /// Rolls back the private run, if there is one, and returns what [`Connection::replay`] needs.
    pub fn end_private_run(&mut self) -> Option<Replay> {
        if !self.link.is_private() {
            return None;
        }
        self.link.run(|| {
            let cookie = self.link.is_pinned().then(|| self.link.schema_cookie()).flatten();
            self.undo_transaction();
            self.link.set_private(false);
            let private = self.concurrent.private.take()?;
            Some(Replay {
                entries: private.log.entries,
                start: private.start,
                cookie,
                is_committing: private.is_committing,
            })
        })
    }

    /// Opens the transaction again with the write lock. If that fails, the client's next statement gets the
    /// error.
    pub fn replay(&mut self, replay: Replay) {
        let is_committing = replay.is_committing;
        let has_written = self.is_to_write.get();
        let rights = self.rights.clone();
        self.concurrent.is_replaying.set(true);
        let replayed = self.run_again(replay);
        self.concurrent.is_replaying.set(false);
        self.set_rights(rights);
        match (replayed, &self.options.observer) {
            (Ok(()), Some(observer)) if !is_committing => observer.locked_early(),
            (Ok(()), _) => {}
            (Err(error), _) => {
                self.rollback();
                // The audit log then records how the transaction has ended.
                self.is_to_write.set(has_written);
                self.lost_transaction.replace(Some(error));
            }
        }
    }

    fn run_again(&mut self, replay: Replay) -> Result<(), Error> {
        let Replay {
            entries,
            start,
            cookie,
            ..
        } = replay;
        // Another leader has given numbers without this node's counters.
        if start.registration.term != self.link.backend().term() {
            return Err(Error::overtaken());
        }
        let mut budget = Budget::lasting(self.options.limits.statement_time, u64::MAX);
        self.set_rights(None);
        let defer = start
            .defers_foreign_keys
            .then_some("PRAGMA defer_foreign_keys = ON");
        for sql in ["BEGIN IMMEDIATE"].into_iter().chain(defer) {
            let begun = self.execute_unobserved(sql, &Args::NONE, Wanted::Nothing, &mut budget);
            begun.map_err(Error::of_replay)?;
        }
        // The log has neither the statements that could not be prepared, nor the names of columns.
        if cookie.is_some() && cookie != self.link.schema_cookie() {
            self.options
                .observer
                .iter()
                .for_each(|observer| observer.conflicted(None));
            return Err(Error::conflict("the schema has changed"));
        }
        self.counters.rewind(&self.inner, start.counters);
        entries
            .into_iter()
            .try_for_each(|entry| self.run_entry(entry, &mut budget))
    }

    fn run_entry(&mut self, entry: Entry, budget: &mut Budget) -> Result<(), Error> {
        self.set_rights(entry.rights);
        let run = || self.execute_unobserved(&entry.sql, &entry.args, entry.wanted, budget);
        let cause = match self
            .link
            .inputs()
            .replaying(entry.tape, || self.concurrent.digesting(&entry.sql, run))
        {
            Some((Err(error), None)) => return Err(error.of_replay()),
            Some((_, digest)) if digest == Some(entry.digest) && !self.is_autocommit() => return Ok(()),
            Some(_) => "one of its statements would now have another result",
            None => "an id that it has generated is now in use",
        };
        self.options
            .observer
            .iter()
            .for_each(|observer| observer.conflicted(Some(&entry.sql)));
        self.link.run(|| self.record_conflict(&entry.sql));
        Err(Error::conflict(cause))
    }
}
