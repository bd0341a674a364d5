//! Reads: the pool of connections that see published versions, and a unit's run on one of them.

use super::{Database, stopped};
use crate::database::backend::ConnectionBackend;
use crate::database::brief::{BRIEF, briefly};
use crate::database::counters::Counted;
use crate::database::hints::Unit;
use crate::database::interrupt::interruptible;
use crate::database::queue::Queue;
use crate::database::{Error, Options, Progress, Work};
use crate::entry::Limits;
use crate::sql::{Connection, Role};
use crate::vfs::Table;
use orion_api::{Code, Version};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;
use tokio::sync::oneshot;

/// A connection that reads published versions.
pub(super) struct Reader {
    connection: Connection,
    backend: Arc<ConnectionBackend>,
    /// Those that it was opened with.
    limits: Limits,
    _counted: Counted,
}

/// How a read on a reader ended.
pub(super) enum Read<W> {
    Done(W, Version),
    Writes(W),
}

impl Database {
    /// Runs a unit on a reader: briefly here and now if one is idle, else, or if that is not enough, on an
    /// SQL thread.
    ///
    /// A point query takes a few microseconds, a hand-over to another thread and back more than ten times
    /// that. So it is tried where the request is, for at most [`BRIEF`] and without waiting for the object
    /// store; what takes longer begins anew on a thread that may wait.
    ///
    /// INVARIANT: what is read in one transaction is of one version. Where a page cannot be read SQLite ends the transaction, and
    /// what came next would run outside of it. Tested by `a_transaction_that_needs_a_page_of_the_base_reads_one_version`.
    pub(super) async fn read<W: Work>(&self, mut work: W, unit: Unit) -> Result<Read<W>, Error> {
        let limits = **self.entry.limits.load();
        let idle = self.readers.lock().pop();
        let mut reader = idle.filter(|reader| reader.limits == limits);
        if let Some(open) = &reader {
            open.backend.begin_unit();
        }
        if let Some(open) = reader.as_mut().filter(|_| self.hints.is_brief(unit)) {
            let progress = open.resume_briefly(&mut work);
            if progress != Progress::NeedsPatience {
                let version = open.backend.read_version();
                self.rest(reader.take());
                return Ok(self.read_ended(work, progress, version));
            }
            self.hints.note_long(unit);
            work.restart();
            // Its temporary tables would be there already.
            reader = reader.filter(Reader::is_shareable);
        }
        let (reply, receiver) = oneshot::channel();
        let (queue, options) = (Arc::clone(&self.queue), Arc::clone(&self.options));
        let (_waiter, interruptible) = interruptible();
        let (tables, readers) = (self.tables.get().cloned(), Arc::clone(&self.counters.readers));
        let submitted = self.threads.submit_awaited(&self.read_lane, move || {
            let reader = reader.map_or_else(|| Reader::open(&queue, &options, tables.as_ref(), &readers), Ok);
            let result = reader.map(|mut reader| {
                let is_awaited = || !reply.is_closed();
                let run = |connection: &mut Connection| resume(connection, &mut work);
                let progress = interruptible.run(&mut reader.connection, is_awaited, run);
                // Whoever is not there to take the answer takes any.
                (work, progress.unwrap_or(Progress::Done), reader)
            });
            drop(reply.send(result));
        });
        let _awaited = submitted.map_err(|full| Error::new(Code::Overloaded, full.to_string()))?;
        let (work, progress, reader) = receiver.await.map_err(|_| stopped())??;
        let version = reader.backend.read_version();
        self.rest(Some(reader));
        Ok(self.read_ended(work, progress, version))
    }

    fn read_ended<W: Work>(&self, work: W, progress: Progress, version: Option<Version>) -> Read<W> {
        if progress == Progress::NeedsTurn {
            return Read::Writes(work);
        }
        Read::Done(work, version.unwrap_or_else(|| self.position().version))
    }

    /// Keeps a reader for the next unit, if nothing is left behind on it and there is room.
    fn rest(&self, reader: Option<Reader>) {
        let Some(reader) = reader.filter(Reader::is_shareable) else {
            return;
        };
        if self.counters.readers.load(Ordering::Relaxed) > self.options.readers_node_max {
            return;
        }
        if self.counters.has_many_connections() {
            reader.connection.release_cached_pages();
        }
        let mut idle = self.readers.lock();
        if idle.len() < self.options.idle_readers_max {
            idle.push(reader);
        }
    }
}

/// Goes on with a unit on a reader's connection, and leaves no transaction behind.
fn resume<W: Work>(connection: &mut Connection, work: &mut W) -> Progress {
    let progress = work.resume(connection);
    if !connection.is_autocommit() || connection.has_lost_transaction() {
        connection.rollback();
    }
    connection.take_wants_turn();
    progress
}

impl Reader {
    fn resume_briefly<W: Work>(&mut self, work: &mut W) -> Progress {
        let until = Instant::now() + BRIEF;
        briefly(&mut self.connection, &self.backend, until, |connection| {
            resume(connection, work)
        })
    }

    /// Nothing is left behind on it that the next user could see.
    fn is_shareable(&self) -> bool {
        !self.connection.is_marked() && !self.connection.is_poisoned()
    }

    fn open(
        queue: &Arc<Queue>,
        options: &Options,
        tables: Option<&Arc<[Table]>>,
        readers: &Arc<AtomicUsize>,
    ) -> Result<Reader, Error> {
        let backend = ConnectionBackend::new(Arc::clone(queue));
        let limits = **queue.database.limits.load();
        let connection = connect(&backend, options, &limits, tables)?;
        Ok(Reader {
            connection,
            backend,
            limits,
            _counted: Counted::new(readers),
        })
    }
}

/// A connection for reading and, with a turn, for writing. One with the views' tables may not write: SQLite
/// refuses it at once, and nothing asks for the writer's turn.
pub(in crate::database) fn connect(
    backend: &Arc<ConnectionBackend>,
    options: &Options,
    limits: &Limits,
    tables: Option<&Arc<[Table]>>,
) -> Result<Connection, Error> {
    // A stream's role without a turn: a write is refused, and the refusal says that a turn would help.
    let role = tables.map_or(Role::Stream, |_| Role::Reader);
    let mut sql = options.connection(role, limits, backend.quotas());
    sql.observer = Some(backend.observer());
    let mut connection =
        Connection::open(Arc::clone(backend) as _, sql).map_err(|error| Error::sql(&error))?;
    if let Some(tables) = tables {
        connection
            .add_tables(tables)
            .map_err(|error| Error::sql(&error))?;
    }
    Ok(connection)
}
