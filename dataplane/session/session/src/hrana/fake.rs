//! A fake database for tests, with real SQL connections over pages in memory. It provides the database
//! layer's guarantees in their simplest form: one writer at a time, units that restart on the writer, and
//! streams with their own connection.

use super::target::{StreamTarget, Target};
use bytes::Bytes;
use orion_api::hrana::ReadPolicy;
use orion_api::{Code, DatabaseId, Epoch, Version};
use orion_core::secret::Secret;
use orion_engine::database::{
    Access, Error, Finished, ForwardTo, Position, Progress, Recorded, RequestOptions, Work, WorkResult,
};
use orion_sqlite::sql::{Connection, Options, Role};
use orion_sqlite::vfs::memory::Memory;
use parking_lot::Mutex;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

#[derive(Clone)]
pub struct Fake {
    id: DatabaseId,
    secret: Secret,
    read_policy: ReadPolicy,
    memory: Memory,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    writing: tokio::sync::Mutex<()>,
    records: Mutex<HashMap<String, ([u8; 32], Bytes)>>,
    fail_next: Mutex<VecDeque<Error>>,
    leader: Mutex<Option<ForwardTo>>,
    units: AtomicU64,
    streams: AtomicU64,
    paid_bytes: AtomicU64,
}

pub struct FakeStream {
    database: Fake,
    connection: Mutex<Connection>,
}

impl Default for Fake {
    fn default() -> Fake {
        Fake::new()
    }
}

impl Fake {
    pub fn new() -> Fake {
        Fake {
            id: DatabaseId::random(),
            secret: Secret::random(),
            read_policy: ReadPolicy::Strong,
            memory: Memory::new(),
            shared: Arc::default(),
        }
    }

    pub fn with_identity(self, id: DatabaseId, secret: [u8; 32], read_policy: ReadPolicy) -> Fake {
        let secret = Secret::from_bytes(secret);
        Fake {
            id,
            secret,
            read_policy,
            ..self
        }
    }

    /// Queues an error. Each of the next units fails with one queued error.
    pub fn fail_next(&self, error: Error) {
        self.shared.fail_next.lock().push_back(error);
    }

    /// Returns the bytes that were charged since the last call.
    pub fn take_paid_bytes(&self) -> u64 {
        self.shared.paid_bytes.swap(0, Ordering::Relaxed)
    }

    /// Makes another node the database's leader.
    pub fn follow(&self, leader: ForwardTo) {
        *self.shared.leader.lock() = Some(leader);
    }

    /// Units that ran on shared connections, and streams that were opened.
    pub fn counts(&self) -> (u64, u64) {
        let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        (load(&self.shared.units), load(&self.shared.streams))
    }

    fn connection(&self, role: Role) -> Result<Connection, Error> {
        let (backend, role) = match role {
            // Like pooled connections, it only reads until it has the write lock.
            Role::Reader => (self.memory.reader(), Role::Stream),
            other => (self.memory.writer(), other),
        };
        Connection::open(backend, Options::new(role))
            .map_err(|error| Error::new(Code::Internal, error.to_string()))
    }

    fn finished<W: Work>(&self, work: W, idempotency: Option<Recorded>) -> Finished<W> {
        Finished {
            work,
            seen: Position {
                database: self.id,
                epoch: Epoch(1),
                version: Version(self.shared.units.load(Ordering::Relaxed)),
            },
            staleness: Duration::ZERO,
            idempotency,
        }
    }

    fn recorded(&self, options: &RequestOptions) -> Result<Option<Recorded>, Error> {
        let Some(key) = &options.idempotency else {
            return Ok(None);
        };
        match self.shared.records.lock().get(&key.key) {
            Some((hash, reply)) if *hash == key.request_hash => Ok(Some(Recorded::Replayed(reply.clone()))),
            Some(_) => Err(Error::new(
                Code::IdempotencyConflict,
                "the key was used for another request",
            )),
            None => Ok(None),
        }
    }
}

impl Target for Fake {
    type Stream = FakeStream;

    async fn pay_for(&self, bytes: u64) {
        self.shared.paid_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    fn id(&self) -> DatabaseId {
        self.id
    }

    fn secret(&self) -> &Secret {
        &self.secret
    }

    fn token_keys(&self) -> Option<Arc<orion_core::entry::TokenKeys>> {
        None
    }

    fn read_policy(&self) -> ReadPolicy {
        self.read_policy
    }

    fn leader_elsewhere(&self) -> Option<ForwardTo> {
        self.shared.leader.lock().clone()
    }

    async fn run<W: Work>(&self, mut work: W, options: &RequestOptions) -> WorkResult<W> {
        if let Some(error) = self.shared.fail_next.lock().pop_front() {
            return Err(error);
        }
        let _writing = self.shared.writing.lock().await;
        if let Some(recorded) = self.recorded(options)? {
            return Ok(self.finished(work, Some(recorded)));
        }
        self.shared.units.fetch_add(1, Ordering::Relaxed);
        let wrote = work.resume(&mut self.connection(Role::Reader)?) == Progress::NeedsWriteLock;
        if wrote {
            work.restart();
            let progress = work.resume(&mut self.connection(Role::Writer)?);
            assert_ne!(progress, Progress::NeedsWriteLock, "the writer has the turn");
        }
        let recorded = options.idempotency.as_ref().map(|key| match work.record() {
            Some(reply) if wrote => {
                let record = (key.request_hash, reply);
                self.shared.records.lock().insert(key.key.clone(), record);
                Recorded::Stored
            }
            _ => Recorded::Nothing,
        });
        Ok(self.finished(work, recorded))
    }

    async fn open_stream(&self, _: Access) -> Result<FakeStream, Error> {
        self.shared.streams.fetch_add(1, Ordering::Relaxed);
        Ok(FakeStream {
            database: self.clone(),
            connection: Mutex::new(self.connection(Role::Stream)?),
        })
    }
}

impl StreamTarget for FakeStream {
    async fn run<W: Work>(&self, mut work: W, _options: &RequestOptions) -> WorkResult<W> {
        let progress = work.resume(&mut self.connection.lock());
        assert_eq!(progress, Progress::Done, "a stream runs a unit to its end");
        Ok(self.database.finished(work, None))
    }

    fn is_autocommit(&self) -> bool {
        self.connection.lock().is_autocommit()
    }

    fn holds_only_counters(&self) -> bool {
        self.is_autocommit() && self.connection.lock().is_shareable()
    }

    /// Its connection is a writer's from the start.
    fn holds_turn(&self) -> bool {
        !self.is_autocommit()
    }
}
