//! Runs a unit on one of the database's read-only connections (`readers`).

use super::{Database, stopped};
use crate::database::backend::Sees;
use crate::database::hints::Unit;
use crate::database::inline::run_inline;
use crate::database::interrupt::interruptible;
use crate::database::{Error, ForwardTo, Progress, Work};
use orion_api::{Code, Version};
use orion_sqlite::sql::Connection;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::thread::ThreadId;
use std::time::Duration;
use tokio::sync::oneshot;

/// How often a follower checks whether a read that waits for the object store should be forwarded.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How a read on a reader ended.
pub(super) enum Read<W> {
    /// With the version that it has read, if it has read any.
    Done(W, Option<Version>),
    Writes(W),
}

impl Database {
    /// Runs a unit on a reader: inline if one is idle, and otherwise on an SQL thread.
    ///
    /// A point query takes a few microseconds, and a switch to another thread and back takes more than ten
    /// times that. So the unit is first tried inline, for at most `INLINE_TIME_MAX` and without waiting for
    /// the object store. If that is not enough, it restarts on an SQL thread.
    ///
    /// INVARIANT: a transaction reads a single version. SQLite ends a transaction when a page cannot be read,
    /// so the unit cannot simply continue. Tested by
    /// `a_transaction_that_needs_a_page_of_the_base_reads_one_version`.
    pub(super) async fn read<W: Work>(&self, mut work: W, unit: Unit, sees: Sees) -> Result<Read<W>, Error> {
        self.queue.throttle.note_request();
        // A system view can wait for other servers.
        if self.tables.get().is_none()
            && self.hints.is_inline(unit)
            && let Some(until) = self.queue.inline_until()
            && let Some(mut reader) = self.readers.take()
        {
            reader.backend.set_sees(sees);
            reader.backend.begin_unit();
            let run = |connection: &mut Connection| resume(connection, &mut work);
            let progress = run_inline(&mut reader.connection, &reader.backend, until, run);
            let version = reader.backend.read_version();
            let lacked_page = reader.connection.take_lacked_page();
            self.readers.give_back(reader);
            if lacked_page && let Some(leader) = self.remote_leader() {
                return Err(no_page(leader));
            }
            if progress != Progress::MustBlock {
                return Ok(self.read_ended(work, progress, version));
            }
            self.hints.note_long(unit);
            work.restart();
        }
        let (reply, receiver) = oneshot::channel();
        let (_waiter, interruptible) = interruptible();
        let (tables, readers) = (self.tables.get().cloned(), Arc::clone(&self.readers));
        let thread = Arc::new(OnceLock::new());
        let runs_on = Arc::clone(&thread);
        let submitted = self.threads.submit_awaited(&self.read_lane, move || {
            runs_on.get_or_init(|| std::thread::current().id());
            let result = readers.take_or_open(tables.as_ref()).map(|mut reader| {
                reader.backend.set_sees(sees);
                reader.backend.begin_unit();
                let is_awaited = || !reply.is_closed();
                let run = |connection: &mut Connection| {
                    (reader.backend).run(connection, work.time(), |it| resume(it, &mut work))
                };
                let progress = interruptible.run(&mut reader.connection, is_awaited, run);
                let version = reader.backend.read_version();
                let lacked_page = reader.connection.take_lacked_page();
                // One that may have been interrupted is closed.
                if is_awaited() {
                    readers.give_back(reader);
                }
                // If the client has left, the result does not matter.
                (work, progress.unwrap_or(Progress::Done), version, lacked_page)
            });
            drop(reply.send(result));
        });
        let answer = submitted?.answer(receiver);
        let read = match self.remote_leader() {
            None => answer.await,
            Some(leader) => Box::pin(self.unless_in_vain(answer, &thread))
                .await
                .ok_or_else(|| no_page(leader))?,
        };
        let read = read?.ok_or_else(stopped)?;
        let lacked_page = match &read {
            Ok((.., lacked_page)) => *lacked_page,
            // Opening reads pages too.
            Err(error) => matches!(error.code, Code::Unavailable | Code::Corrupt),
        };
        // The leader may have the page in its cache, or in a newer checkpoint if this member's is already
        // deleted.
        if lacked_page && let Some(leader) = self.remote_leader() {
            return Err(no_page(leader));
        }
        let (work, progress, version, _) = read?;
        Ok(self.read_ended(work, progress, version))
    }

    /// Waits for a read. Returns `None` if it should be forwarded to the leader instead.
    ///
    /// INVARIANT: if only this member has lost the object store, only its first reads wait for their timeout.
    /// One thread keeps waiting and notices when the store is back. A read that has its pages stays here,
    /// because the leader may lack them. Tested by
    /// `the_only_follower_without_the_store_soon_forwards_cold_reads_at_once`.
    async fn unless_in_vain<T>(
        &self,
        read: impl Future<Output = T>,
        thread: &OnceLock<ThreadId>,
    ) -> Option<T> {
        let mut read = std::pin::pin!(read);
        loop {
            if let Ok(read) = tokio::time::timeout(POLL_INTERVAL, &mut read).await {
                return Some(read);
            }
            let is_in_vain = self
                .group
                .pages
                .waits_in_vain(thread.get().copied(), self.entry.id);
            if is_in_vain && self.group.leader().is_some() {
                return None;
            }
        }
    }

    fn read_ended<W: Work>(&self, work: W, progress: Progress, version: Option<Version>) -> Read<W> {
        if progress == Progress::NeedsWriteLock {
            return Read::Writes(work);
        }
        self.counters.reads.fetch_add(1, Ordering::Relaxed);
        Read::Done(work, version)
    }
}

fn no_page(leader: ForwardTo) -> Error {
    let message = "this member could not read a valid page from the object store; nothing was done";
    Error {
        elsewhere: Some(leader),
        ..Error::new(Code::Unavailable, message)
    }
}

/// Goes on with a unit on a reader's connection, and leaves no transaction behind.
fn resume<W: Work>(connection: &mut Connection, work: &mut W) -> Progress {
    let progress = work.resume(connection);
    if !connection.is_autocommit() || connection.has_lost_transaction() {
        connection.rollback();
    }
    connection.take_needs_write_lock();
    progress
}
