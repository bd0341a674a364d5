//! Connects an SQLite connection to its database. A [`ConnectionBackend`] reads the published snapshot. While
//! it holds the write lock, it reads the head instead and commits to it.

use super::Error;
use super::inline::Stalls;
use super::overrun;
use super::queue::Queue;
use super::settings::Quotas;
use super::throttle::CpuMeter;
use orion_api::Version;
use orion_sqlite::sql::{self, Connection};
use orion_sqlite::vfs::{Backend, Batch, ReadError, Refusal, View};
use orion_storage::base::Checkpoint;
use orion_storage::overlay::{Footprint, ReadMode, SnapshotView};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// The VFS backend of one connection.
pub(super) struct ConnectionBackend {
    queue: Arc<Queue>,
    has_write_lock: AtomicBool,
    /// How long the throttle has slept in the current task, or since the connection took the write lock.
    slept_micros: AtomicU64,
    /// Present while a task runs on an SQL thread.
    meter: Mutex<Option<CpuMeter>>,
    /// The connection runs inline, so its views must not wait for the object store.
    is_inline: AtomicBool,
    /// New transactions read the durable version, and not the newest.
    sees_durable: AtomicBool,
    /// A write was rejected because the database changed after its transaction started.
    is_overtaken: AtomicBool,
    /// A commit was rejected by the node-wide limit on unpublished pages.
    is_overloaded: AtomicBool,
    began: Mutex<Began>,
    /// If set, no transaction may start, for this reason.
    unconfirmed: Mutex<Option<String>>,
    /// The running unit has more than the usual time.
    is_long: AtomicBool,
    /// Keeps the checkpoint of a long transaction from being deleted.
    held: Mutex<Option<Arc<Checkpoint>>>,
}

/// The version that a connection without the write lock reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sees {
    /// The newest one that is applied here.
    Newest,
    /// The newest one that has reached the database's durability, if this member knows it.
    Durable,
}

impl Sees {
    pub(super) fn of(options: &super::RequestOptions) -> Sees {
        match options.read_policy.is_linearizable() {
            true => Sees::Durable,
            false => Sees::Newest,
        }
    }
}

/// The state on which the connection's current transaction started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Began {
    /// The current unit has started no transaction.
    Nowhere,
    /// A published version.
    Published(Version, Footprint),
    /// The newest commit of the head.
    Head { generation: u64, commit_count: u64 },
}

impl ConnectionBackend {
    pub(super) fn new(queue: Arc<Queue>) -> Arc<ConnectionBackend> {
        Arc::new(ConnectionBackend {
            queue,
            has_write_lock: AtomicBool::new(false),
            slept_micros: AtomicU64::new(0),
            meter: Mutex::default(),
            is_inline: AtomicBool::new(false),
            sees_durable: AtomicBool::new(false),
            is_overtaken: AtomicBool::new(false),
            is_overloaded: AtomicBool::new(false),
            began: Mutex::new(Began::Nowhere),
            unconfirmed: Mutex::default(),
            is_long: AtomicBool::new(false),
            held: Mutex::default(),
        })
    }

    /// The quotas that all connections to the database share.
    pub(super) fn quotas(&self) -> &Quotas {
        &self.queue.quotas
    }

    /// The database's record of event loop stalls.
    pub(super) fn stalls(&self) -> &Stalls {
        &self.queue.stalls
    }

    /// Sets whether the connection holds the write lock. Call this only while the connection is not running.
    pub(super) fn set_write_lock(&self, has_write_lock: bool) {
        self.has_write_lock.store(has_write_lock, Ordering::Release);
        if !has_write_lock {
            self.slept_micros.store(0, Ordering::Relaxed);
        }
    }

    /// Sets whether new transactions run inline, where they must not wait for the object store.
    pub(super) fn set_inline(&self, is_inline: bool) {
        self.is_inline.store(is_inline, Ordering::Relaxed);
    }

    /// Sets which version new transactions read.
    pub(super) fn set_sees(&self, sees: Sees) {
        self.sees_durable.store(sees == Sees::Durable, Ordering::Relaxed);
    }

    /// With `Some(reason)`, the open transaction may continue but no new one may start. Returns the previous
    /// reason.
    pub(super) fn set_unconfirmed(&self, why: Option<String>) -> Option<String> {
        std::mem::replace(&mut self.unconfirmed.lock(), why)
    }

    /// Called when a unit starts outside a transaction. Forgets the version that was last read, because some
    /// statements read nothing and would otherwise report it.
    pub(super) fn begin_unit(&self) {
        *self.began.lock() = Began::Nowhere;
    }

    /// The newest published version that the unit read, unless it read the head.
    pub(super) fn read_version(&self) -> Option<Version> {
        match *self.began.lock() {
            Began::Published(version, _) => Some(version),
            Began::Nowhere | Began::Head { .. } => None,
        }
    }

    /// The memory footprint of that version.
    pub(super) fn footprint(&self) -> Option<Footprint> {
        match *self.began.lock() {
            Began::Published(_, footprint) => Some(footprint),
            Began::Nowhere | Began::Head { .. } => None,
        }
    }

    /// Whether a write was rejected as stale since the last call.
    pub(super) fn take_overtaken(&self) -> bool {
        self.is_overtaken.swap(false, Ordering::Relaxed)
    }

    /// Whether a commit was rejected by the limit on unpublished pages since the last call.
    pub(super) fn take_overloaded(&self) -> bool {
        self.is_overloaded.swap(false, Ordering::Relaxed)
    }

    fn refused(&self, why: Refusal) -> Refusal {
        match why {
            Refusal::Stale => self.is_overtaken.store(true, Ordering::Relaxed),
            Refusal::NoMemory => self.is_overloaded.store(true, Ordering::Relaxed),
            _ => {}
        }
        why
    }

    fn read_mode(&self) -> ReadMode {
        if self.is_inline.load(Ordering::Relaxed) {
            ReadMode::Inline
        } else {
            ReadMode::Blocking
        }
    }

    /// Opens the connection. This must run on an SQL thread, because reading the schema can take long.
    pub(super) fn open(self: &Arc<Self>, mut options: sql::Options) -> Result<Connection, Error> {
        options.observer = Some(self.queue.observer());
        options.numbers = Arc::clone(&self.queue.numbers);
        options.clock = self.queue.group.pages.bases.clock().clone();
        let retention = options.limits.change_retention;
        let extension = self
            .queue
            .database
            .feed_extension(retention, options.clock.earliest_ms());
        options.limits.change_retention = retention.saturating_add(extension);
        options.insights = self
            .queue
            .options
            .insights
            .clone()
            .zip(Some(self.queue.database.id));
        let opened = self.spend(|| Connection::open(Arc::clone(self) as _, options));
        opened.map_err(|error| Error::sql(&error))
    }

    /// Runs `work` on this SQL thread, charged to the database's CPU quota and within the statement time
    /// limit.
    pub(super) fn spend<T>(&self, work: impl FnOnce() -> T) -> T {
        self.spend_for(None, work)
    }

    /// Like [`Self::spend`], for a unit that may have a time limit of its own.
    pub(super) fn run<T>(
        &self,
        connection: &mut Connection,
        time: Option<Duration>,
        work: impl FnOnce(&mut Connection) -> T,
    ) -> T {
        self.is_long.store(time.is_some(), Ordering::Relaxed);
        let done = self.spend_for(time, || match self.holds_write_lock() {
            true => self.queue.run_as_holder(connection, work),
            false => work(connection),
        });
        self.is_long.store(false, Ordering::Relaxed);
        if connection.is_autocommit() {
            *self.held.lock() = None;
        }
        done
    }

    fn hold(&self, checkpoint: impl FnOnce() -> Option<Checkpoint>) {
        if self.is_long.load(Ordering::Relaxed) {
            *self.held.lock() = checkpoint().map(|at| self.queue.group.pages.walked.hold(at));
        }
    }

    fn spend_for<T>(&self, time: Option<Duration>, work: impl FnOnce() -> T) -> T {
        if !self.holds_write_lock() {
            self.slept_micros.store(0, Ordering::Relaxed);
        }
        let time = time.unwrap_or_else(|| self.queue.statement_time());
        let _timed = overrun::timed(self.queue.database.id, time, self.queue.options.overrun);
        *self.meter.lock() = Some(CpuMeter::start());
        let done = work();
        // SQLite does not call the progress handler during one long operation, so charge the remainder.
        self.throttle();
        let (now, account) = (Instant::now(), &self.queue.throttle.account);
        let rest = self.meter.lock().take().map(|meter| meter.rest(now));
        account.charge(rest.unwrap_or_default(), now);
        // The next writer waits for the holder of the write lock.
        if !self.holds_write_lock() {
            account.give_way();
        }
        done
    }

    /// Charges for the time slice that has ended, if any, and sleeps while the database is over its quota.
    ///
    /// INVARIANT: a request sleeps for at most half of its time limit, so throttling alone never fails a
    /// query that needs less than the other half. Tested by `throttling_leaves_a_query_half_of_its_time`.
    /// INVARIANT: the holder of the write lock sleeps for at most a tenth of the time that other writes may
    /// wait for it. Tested by `the_holder_of_the_write_lock_sleeps_for_a_bounded_time`.
    fn throttle(&self) {
        let Some(used) = self.meter.lock().as_mut().and_then(CpuMeter::end_slice) else {
            return;
        };
        let debt = self.queue.throttle.charge(used, Instant::now());
        if debt.is_zero() {
            self.queue.throttle.account.give_way();
            return;
        }
        let mut most = self.queue.statement_time() / 2;
        if self.holds_write_lock() {
            most = most.min(self.queue.options.writer_sleep_max());
        }
        let slept = Duration::from_micros(self.slept_micros.load(Ordering::Relaxed));
        let sleep = debt.min(most.saturating_sub(slept));
        // A sleeping thread must not occupy a place in the pool.
        if !sleep.is_zero() && self.queue.threads.detach_current_thread() {
            self.queue.counters.count_throttled(sleep);
            self.slept_micros
                .fetch_add(sleep.as_micros() as u64, Ordering::Relaxed);
            std::thread::sleep(sleep);
        }
    }

    fn holds_write_lock(&self) -> bool {
        self.has_write_lock.load(Ordering::Acquire)
    }
}

impl Backend for ConnectionBackend {
    fn begin(&self) -> Result<Arc<dyn View>, ReadError> {
        if let Some(why) = &*self.unconfirmed.lock() {
            return Err(ReadError::Unconfirmed(why.clone()));
        }
        if self.holds_write_lock() {
            let (view, began) = self.queue.head_view(self.read_mode()).ok_or(ReadError::Gone)?;
            *self.began.lock() = began;
            self.hold(|| view.checkpoint());
            return Ok(Arc::new(view));
        }
        let database = &self.queue.database;
        let mut snapshot = database.newest().ok_or(ReadError::Gone)?;
        if database.awaits_level() && self.sees_durable.load(Ordering::Relaxed) {
            let durable = self.queue.group.durable_snapshot(database);
            snapshot = durable.filter(|it| database.has_been(it)).unwrap_or(snapshot);
        }
        *self.began.lock() = Began::Published(snapshot.version, snapshot.footprint());
        self.hold(|| snapshot.checkpoint.as_deref().copied());
        Ok(Arc::new(SnapshotView {
            snapshot,
            pages: Arc::clone(&self.queue.group.pages),
            read_mode: self.read_mode(),
        }))
    }

    fn reserve(&self, _view: &Arc<dyn View>) -> Result<(), Refusal> {
        if !self.holds_write_lock() {
            return Err(Refusal::NoWriteLock);
        }
        let newest = self.queue.check_newest(*self.began.lock());
        newest.map_err(|why| self.refused(why))
    }

    fn lacks_turn(&self) -> bool {
        !self.holds_write_lock() && self.unconfirmed.lock().is_none()
    }

    fn commit(&self, batch: Batch) -> Result<Arc<dyn View>, Refusal> {
        fail::fail_point!("queue::commit");
        if !self.holds_write_lock() {
            return Err(Refusal::NoWriteLock);
        }
        let bytes = batch.pages.iter().map(|(_, image)| image.len() as u64);
        self.queue.throttle.charge_commit(bytes.sum());
        let mut began = self.began.lock();
        let added = overrun::unless_dismissed(|| self.queue.add_commit(*began, batch, self.read_mode()));
        // A dismissed task has no client, so the kind of error does not matter.
        let added = added.unwrap_or(Err(Refusal::ReadOnly));
        let (view, now) = added.map_err(|why| self.refused(why))?;
        *began = now;
        Ok(Arc::new(view))
    }

    fn release(&self) {}

    fn is_settled(&self) -> bool {
        // At a greater durability, a snapshot may lack commits that are applied.
        self.queue.is_idle() && !self.queue.database.awaits_level()
    }

    fn term(&self) -> u64 {
        self.queue.group.serving_term().unwrap_or(0)
    }

    fn format_level(&self) -> u32 {
        self.queue.group.catalog.format_level()
    }

    fn begins_write(&self, kind: &'static str) {
        if self.holds_write_lock() {
            self.queue.begins_write(kind);
        }
    }

    fn prolong(&self, time: Duration) {
        overrun::prolong(time);
    }

    fn goes_on(&self) {
        if self.holds_write_lock() {
            self.queue.goes_on();
            // A long write would otherwise go on for hours, only to fail at its commit.
            let is_in_vain = || !self.queue.group.serves() || self.queue.database.is_dropped();
            if self.is_long.load(Ordering::Relaxed) && is_in_vain() {
                self.is_overtaken.store(true, Ordering::Relaxed);
                self.queue.cancel_write();
            }
        }
        self.throttle();
    }
}
