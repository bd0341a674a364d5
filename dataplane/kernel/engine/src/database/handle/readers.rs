//! A database's pool of connections that read published versions.
//!
//! INVARIANT: a reader leaves the pool only while it runs, not while its request waits for a thread or for
//! the client to take the result. Otherwise a burst would open one reader per request. Tested by
//! `reads_that_wait_hold_no_reader`.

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
    /// The limits that the connection was opened with.
    limits: Limits,
    _counted: Counted,
}

pub(super) struct Readers {
    #[expect(
        clippy::vec_box,
        reason = "a reader is large, and is taken out for every request"
    )]
    idle: Mutex<Vec<Box<Reader>>>,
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

    /// Takes an idle reader, ready for a unit.
    pub(super) fn take(&self) -> Option<Box<Reader>> {
        let idle = self.idle.lock().pop();
        let mut reader = idle.filter(|reader| reader.limits == **self.queue.database.limits.load())?;
        reader.connection.begin_unit();
        reader.backend.begin_unit();
        Some(reader)
    }

    /// Takes an idle reader or opens a new one. This may block.
    pub(super) fn take_or_open(&self, tables: Option<&Arc<[Table]>>) -> Result<Box<Reader>, Error> {
        if let Some(reader) = self.take() {
            return Ok(reader);
        }
        let backend = ConnectionBackend::new(Arc::clone(&self.queue));
        let limits = **self.queue.database.limits.load();
        Ok(Box::new(Reader {
            connection: connect(&backend, &self.options, &limits, tables)?,
            backend,
            limits,
            _counted: Counted::new(&self.counters.readers),
        }))
    }

    /// Returns a reader to the pool, if the pool is not full and the next unit could see no leftover state.
    pub(super) fn give_back(&self, reader: Box<Reader>) {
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
        // This thread may be an event loop.
        block_in_place_if(reader.connection.is_slow_to_close(), || drop(reader));
    }

    pub(super) fn close_idle(&self) {
        self.idle.lock().clear();
    }
}

/// Opens a connection that reads, and can write with the write lock. A connection with the system views is
/// read-only: SQLite rejects writes without asking for the lock.
pub(in crate::database) fn connect(
    backend: &Arc<ConnectionBackend>,
    options: &Options,
    limits: &Limits,
    tables: Option<&Arc<[Table]>>,
) -> Result<Connection, Error> {
    // With the stream role, a write fails with an error that asks for the write lock.
    let role = tables.map_or(Role::Stream, |_| Role::Reader);
    let mut connection = backend.open(options.connection(role, limits, backend.quotas()))?;
    if let Some(tables) = tables {
        connection
            .add_tables(tables)
            .map_err(|error| Error::sql(&error))?;
    }
    Ok(connection)
}
