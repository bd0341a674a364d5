//! A database's pool of connections that see published versions.
//!
//! INVARIANT: a reader is out of the pool only while it runs, not while its request waits for a thread or for its answer to be taken.
//! Else a burst would open one for each request. Tested by `reads_that_wait_hold_no_reader`.

use crate::database::backend::ConnectionBackend;
use crate::database::counters::{Counted, Counters};
use crate::database::queue::Queue;
use crate::database::{Error, Options};
use orion_core::contention::block_in_place_if;
use orion_core::entry::Limits;
use orion_sqlite::sql::{Connection, Role};
use orion_sqlite::vfs::Table;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// A connection that reads published versions.
pub(super) struct Reader {
    pub(super) connection: Connection,
    pub(super) backend: Arc<ConnectionBackend>,
    /// Those that it was opened with.
    limits: Limits,
    _counted: Counted,
}

pub(super) struct Readers {
    idle: Mutex<Vec<Reader>>,
    queue: Arc<Queue>,
    options: Arc<Options>,
    counters: Arc<Counters>,
}

impl Readers {
    pub(super) fn new(queue: &Arc<Queue>, options: &Arc<Options>, counters: &Arc<Counters>) -> Arc<Readers> {
        Arc::new(Readers {
            idle: Mutex::default(),
            queue: Arc::clone(queue),
            options: Arc::clone(options),
            counters: Arc::clone(counters),
        })
    }

    /// One that is idle, ready for a unit.
    pub(super) fn take(&self) -> Option<Reader> {
        let idle = self.idle.lock().pop();
        let mut reader = idle.filter(|reader| reader.limits == **self.queue.database.limits.load())?;
        reader.connection.begin_unit();
        reader.backend.begin_unit();
        Some(reader)
    }

    /// The same, or a new one. Only on a thread that may wait.
    pub(super) fn take_or_open(&self, tables: Option<&Arc<[Table]>>) -> Result<Reader, Error> {
        if let Some(reader) = self.take() {
            return Ok(reader);
        }
        let backend = ConnectionBackend::new(Arc::clone(&self.queue));
        let limits = **self.queue.database.limits.load();
        Ok(Reader {
            connection: connect(&backend, &self.options, &limits, tables)?,
            backend,
            limits,
            _counted: Counted::new(&self.counters.readers),
        })
    }

    /// Keeps a reader for the next unit, if nothing is left behind on it that this could see, and there is room.
    pub(super) fn give_back(&self, reader: Reader) {
        let has_capacity = self.counters.readers.load(Ordering::Relaxed) <= self.options.readers_node_max;
        if has_capacity && reader.connection.is_shareable() {
            reader
                .connection
                .release_cached_pages_beyond(self.counters.idle_heap_bytes());
            let mut idle = self.idle.lock();
            if idle.len() < self.options.idle_readers_max {
                return idle.push(reader);
            }
        }
        // This may be a thread that serves connections.
        block_in_place_if(reader.connection.is_slow_to_close(), || drop(reader));
    }

    pub(super) fn close_idle(&self) {
        self.idle.lock().clear();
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
    let mut connection = backend.open(options.connection(role, limits, backend.quotas()))?;
    if let Some(tables) = tables {
        connection
            .add_tables(tables)
            .map_err(|error| Error::sql(&error))?;
    }
    Ok(connection)
}
