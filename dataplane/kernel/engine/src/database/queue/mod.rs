//! The commit queue of one database. A Raft entry costs far more than a short write, so the [`Queue`] runs
//! writes one at a time, merges their commits into shared entries, and replies when those are applied.
//!
//! # Flow
//! 1. A write request is queued. If no driver runs, the request's own thread drives the queue for at most
//!    [`INLINE_TIME_MAX`], because a thread switch costs more than a short statement. An SQL thread continues
//!    with the remaining work.
//! 2. The `driver` grants the write lock to one job at a time. A request runs its own SQLite transactions on
//!    the shared `writer` connection, unless its idempotency key is already recorded (`keys`). A stream runs
//!    on its own connection.
//! 3. Each SQLite commit joins the head's pending batch (`pending_commits`). Only the holder of the write
//!    lock sees it.
//! 4. The batch is proposed (`propose`) as one `entry` when fewer than `flights_max` proposals are in flight,
//!    and either no request waits or the batch is large enough. Without peers, a second concurrent proposal
//!    always needs a large enough batch. A small batch also waits for the other ready tasks of its event loop
//!    (`group_commit`). A congested group has fewer proposals in flight, and a distant one more (`pacing`).
//! 5. Raft reports the outcome (`completion`). The waiting clients get their replies, the next batch is
//!    proposed, and the driver continues.
//!
//! LIMIT: the number of requests that wait for the write lock or for their entry, the size of an entry (a
//! larger commit is chunked or bypasses the log), and the number of proposals in flight.

mod completion;
mod driver;
mod entry;
mod group_commit;
mod keys;
mod long_writes;
mod pacing;
mod pending_commits;
mod prepared;
mod propose;
mod writer;

use super::chunked_commit::Abandonment;
use super::counters::Counters;
use super::handle::stopped;
use super::head::Head;
use super::inline::Stalls;
use super::interrupt::Running;
use super::lane::Lane;
use super::request::Erased;
use super::settings::Quotas;
use super::threads::SqlThreads;
use super::throttle::Throttle;
use super::wait_queue::WaitQueue;
use super::{Error, Options};
use keys::Key;
use long_writes::Storing;
use orion_api::{Code, Version};
use orion_group::group::{self, Group, Groups};
use orion_sqlite::sql::Observer;
use orion_sqlite::vfs::Numbers;
use pacing::Pacing;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::{oneshot, watch};
use writer::Writer;

pub(super) use completion::{disk_full, not_proposed, outcome_to_result};
pub(super) use long_writes::AwaitsCommit;

/// The commit queue, shared by its requests, its driver and Raft's callbacks.
pub(super) struct Queue {
    /// The quotas that all connections to this database share.
    pub(super) quotas: Quotas,
    /// The counters from which they draw generated ids.
    pub(super) numbers: Arc<Numbers>,
    pub(super) database: Arc<group::Database>,
    pub(super) group: Arc<Group>,
    /// All groups of the node. Their overlays share one memory limit.
    pub(super) groups: Arc<Groups>,
    pub(super) options: Arc<Options>,
    pub(super) counters: Arc<Counters>,
    pub(super) throttle: Throttle,
    pub(super) stalls: Stalls,
    pub(super) threads: Arc<SqlThreads>,
    lane: Arc<Lane>,
    state: Mutex<State>,
    /// The shared writer connection. Only the driver uses it.
    writer: Mutex<Option<Writer>>,
    transactions: AtomicU64,
    /// The number of chunks that have been applied.
    pub(super) parts_arrived: AtomicU64,
    /// The number of moves that are waiting to roll back the transaction that holds the write lock.
    evictions: watch::Sender<usize>,
    /// When this node last restored the database in place.
    restored: watch::Sender<Option<Instant>>,
    /// Interrupts the holder of the write lock.
    holder: Running,
    /// Runs large commits and timers.
    runtime: tokio::runtime::Handle,
}

/// While it exists, a transaction that holds the write lock between two requests is rolled back.
pub(super) struct Eviction<'a>(&'a Queue);

impl Drop for Eviction<'_> {
    fn drop(&mut self) {
        self.0.evictions.send_modify(|count| *count -= 1);
    }
}

struct State {
    head: Head,
    jobs: WaitQueue<Job>,
    is_write_locked: bool,
    /// The drops that are under way. No transaction is prepared meanwhile.
    drops: usize,
    /// The head's commit count when the current request started on an SQL thread. While the count is
    /// unchanged, the pending batch has only commits of other requests.
    runs_on: Option<u64>,
    commits: Option<Commits>,
    /// A driver is running or has been scheduled.
    is_driven: bool,
    first_pending: Option<Instant>,
    pacing: Pacing,
    /// A group-commit window is open.
    is_window_open: bool,
    /// When the last request arrived from a contended event loop.
    last_write: Option<Instant>,
    /// Set while a chunked commit is in flight. Nothing else is proposed until it completes. If it fails, the
    /// value is proposed so that the members drop its chunks.
    in_parts: Option<Abandonment>,
    /// Set while a large commit is in flight. Nothing else is proposed until it completes.
    storing: Option<Arc<Storing>>,
    /// The last write of the lock's holder that ran on an SQL thread, and when its first one began.
    write: Option<(&'static str, Instant)>,
}

impl State {
    fn is_idle(&self) -> bool {
        let is_in_flight = self.head.in_flight.iter().any(|waiting| !waiting.completed);
        !self.is_driven
            && !self.is_window_open
            && !self.is_write_locked
            && self.jobs.is_empty()
            && self.head.pending.is_none()
            && !is_in_flight
    }
}

/// The commits of the current unit.
#[derive(Clone, Copy)]
struct Commits {
    /// The versions that will contain its first and its newest commit.
    first: Version,
    newest: Version,
    /// The bytes of pages that the commits added to entries.
    bytes: u64,
}

enum Job {
    Request {
        request: Box<dyn Erased>,
        key: Option<Box<Key>>,
    },
    WriteLock(oneshot::Sender<WriteLockGuard>),
}

/// The write lock, held by a stream. Dropping the guard releases it.
///
/// INVARIANT: the head discards nothing while the lock is held.
pub(super) struct WriteLockGuard {
    queue: Arc<Queue>,
    /// The Raft term in which the lock was granted, or 0 if this node was not the leader.
    pub(super) term: u64,
}

impl Drop for WriteLockGuard {
    fn drop(&mut self) {
        self.queue.state.lock().is_write_locked = false;
        self.queue.wake();
    }
}

/// Held by a stream that waits for the write lock. Dropping it removes the stream from the wait queue.
struct Waits<'a> {
    queue: &'a Queue,
    place: u64,
}

impl Drop for Waits<'_> {
    fn drop(&mut self) {
        self.queue.leave(self.place);
    }
}

/// The kind of job that holds the write lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Holder {
    /// A queued request. None of its commits is proposed until it ends.
    Request,
    /// A stream. Each of its commits may be proposed immediately.
    Stream,
}

impl Queue {
    pub(super) fn new(
        database: Arc<group::Database>,
        (group, groups): (Arc<Group>, Arc<Groups>),
        threads: Arc<SqlThreads>,
        options: Arc<Options>,
        counters: Arc<Counters>,
    ) -> Arc<Queue> {
        let (head, runtime) = (
            Head::new(database.published.load_full()),
            group.pages.runtime().clone(),
        );
        Arc::new(Queue {
            quotas: Quotas::new(&options),
            numbers: Arc::default(),
            throttle: Throttle::new(options.cpu_quota_cores, Arc::clone(&counters.contention)),
            database,
            group,
            groups,
            options,
            counters,
            stalls: Stalls::new(),
            threads,
            lane: Lane::new(1, usize::MAX),
            state: Mutex::new(State {
                head,
                jobs: WaitQueue::default(),
                is_write_locked: false,
                drops: 0,
                runs_on: None,
                commits: None,
                is_driven: false,
                first_pending: None,
                pacing: Pacing::default(),
                is_window_open: false,
                last_write: None,
                in_parts: None,
                storing: None,
                write: None,
            }),
            writer: Mutex::new(None),
            transactions: AtomicU64::new(rand::random::<u32>().into()),
            parts_arrived: AtomicU64::new(0),
            evictions: watch::Sender::new(0),
            restored: watch::Sender::new(None),
            holder: Running::default(),
            runtime,
        })
    }

    /// Queues a write request. Returns its place in the wait queue.
    pub(super) fn push(
        self: &Arc<Self>,
        request: Box<dyn Erased>,
        key: Option<Box<Key>>,
    ) -> Result<u64, Error> {
        let place = self.enqueue(Job::Request { request, key })?;
        self.wake();
        Ok(place)
    }

    /// Like [`Self::push`], but drives the queue inline if no driver runs.
    pub(super) fn push_inline(self: &Arc<Self>, request: Box<dyn Erased>) -> Result<u64, Error> {
        let place = self.enqueue(Job::Request { request, key: None })?;
        self.drive_inline();
        Ok(place)
    }

    /// Waits for the write lock.
    pub(super) async fn acquire_write_lock(self: &Arc<Self>) -> Result<WriteLockGuard, Error> {
        let (sender, receiver) = oneshot::channel();
        let place = self.enqueue(Job::WriteLock(sender))?;
        let _waits = Waits { queue: self, place };
        self.wake();
        receiver.await.map_err(|_| stopped())
    }

    /// Rolls back the transactions that hold the write lock, until the result is dropped.
    pub(super) fn evict_transactions(&self) -> Eviction<'_> {
        self.evictions.send_modify(|count| *count += 1);
        Eviction(self)
    }

    /// Waits until the holder of the write lock is to be rolled back.
    pub(super) async fn evicted(&self) {
        drop(self.evictions.subscribe().wait_for(|count| *count > 0).await);
    }

    /// Rolls back the open transactions, which read the state before a restore in place.
    pub(super) fn note_restore(&self) {
        self.restored.send_replace(Some(Instant::now()));
    }

    /// Waits until the database has been restored in place since `began`.
    pub(super) async fn restored_since(&self, began: Instant) {
        drop(self.restored.subscribe().wait_for(|at| *at > Some(began)).await);
    }

    /// Removes the job at `place` from the wait queue, if it is still there.
    pub(super) fn leave(&self, place: u64) {
        // Drop the job outside the lock.
        let job = self.state.lock().jobs.leave(place);
        drop(job);
    }

    fn enqueue(self: &Arc<Self>, job: Job) -> Result<u64, Error> {
        let mut state = self.state.lock();
        if state.jobs.len() >= self.options.waiting_max {
            let message = format!(
                "{} requests are already waiting for this database; try again later",
                state.jobs.len()
            );
            return Err(Error::new(Code::Overloaded, message));
        }
        let opens_window =
            matches!(job, Job::Request { .. }) && state.open_group_commit_window(self.options.merge_time);
        let place = state.jobs.join(job);
        drop(state);
        self.throttle.note_request();
        if opens_window {
            self.close_window_after_round();
        }
        Ok(place)
    }

    /// Returns an observer that collects statement statistics for this database.
    pub(super) fn observer(&self) -> Observer {
        Observer::new(Arc::clone(&self.counters.statements), self.database.id)
    }

    /// The time limit for the statements of one request.
    pub(super) fn statement_time(&self) -> Duration {
        self.options
            .sql_limits(&self.database.limits.load())
            .statement_time
    }

    /// The longest time that a request can ask for.
    pub(super) fn statement_time_max(&self) -> Duration {
        (self.options).statement_time_max(&self.database.limits.load(), self.database.policy())
    }

    /// The number of chunks that have been applied. While it grows, a chunked or a large commit is making
    /// progress.
    pub(super) fn parts_arrived(&self) -> u64 {
        self.parts_arrived.load(Ordering::Relaxed)
    }

    /// Whether this database's overlay or the sum of all overlays is at its limit, or the overlay cannot
    /// shrink.
    ///
    /// LIMIT: commits in flight come on top of the limit. That is at most two large transactions per
    /// database, within the node-wide limit of `unpublished`.
    pub(super) fn is_overlay_full(&self) -> bool {
        let most = self.options.overlay_node_bytes;
        self.is_own_overlay_full() || self.groups.overlay_bytes_before(most) >= most
    }

    /// Like [`Self::is_overlay_full`], but ignores the node-wide limit.
    pub(super) fn is_own_overlay_full(&self) -> bool {
        self.database.is_corrupt.load(Ordering::Relaxed)
            || self.database.published.load().overlay_bytes >= self.options.overlay_bytes
    }

    /// Whether the unit that holds the write lock has committed anything.
    pub(super) fn has_commits(&self) -> bool {
        self.state.lock().commits.is_some()
    }

    /// See [`Head::generation`].
    pub(super) fn generation(&self) -> u64 {
        self.state.lock().head.generation
    }

    /// Whether nothing is queued, pending or in flight, and the write lock is free.
    pub(super) fn is_idle(&self) -> bool {
        self.state.lock().is_idle()
    }

    /// The size of the pending batch.
    #[cfg(test)]
    pub(super) fn pending_bytes(&self) -> u64 {
        self.state.lock().head.pending_bytes
    }

    /// The transaction number of the last chunked commit.
    #[cfg(test)]
    pub(super) fn last_in_parts(&self) -> u64 {
        self.transactions.load(Ordering::Relaxed) - 1
    }

    /// The number of requests in the pending batch.
    #[cfg(test)]
    pub(super) fn pending_requests(&self) -> usize {
        self.state.lock().head.pending_requests
    }

    /// Whether a driver is running or has been scheduled.
    #[cfg(test)]
    pub(super) fn is_driven(&self) -> bool {
        self.state.lock().is_driven
    }

    /// The number of requests and streams that wait for the write lock.
    #[cfg(test)]
    pub(super) fn waiting(&self) -> usize {
        self.state.lock().jobs.len()
    }
}
