//! The commit queue of one database: requests in, merged entries out, answers when they are applied.
//!
//! # Flow
//! 1. A request that writes is queued (here). If nobody drives the queue, the request's own thread does for at most [`INLINE_TIME_MAX`],
//!    since a hand-over to another thread costs more than a short statement; an SQL thread goes on with what is left.
//! 2. The `driver` gives the writer's turn to one job after the other. A request runs on the shared `writer` connection, as SQLite
//!    transactions of its own, unless its idempotency key is known (`keys`); a stream runs on its own connection.
//! 3. Each SQLite commit is one of the `steps` on top of the head. Only the holder of the turn sees it.
//! 4. Whenever fewer than `flights_max` entries are in the air, and no request waits or enough are merged, all steps so far
//!    are proposed (`takeoff`) as one `entry`. Without peers one joins another in the air only if enough are merged. A small one waits for what else its
//!    event loop has ready (`boarding`).
//! 5. Raft reports the outcome (`landing`): those who waited for the entry are answered, the next one takes off, and the queue is driven on.
//!
//! LIMIT: requests that wait for the turn, and for their entry; bytes of an entry, beyond which it goes in parts; entries in the air.

mod completion;
mod driver;
mod entry;
mod group_commit;
mod keys;
mod pending_commits;
mod propose;
mod writer;

use super::chunked_commit::Abandonment;
use super::counters::Counters;
use super::handle::stopped;
use super::head::Head;
use super::inline::Stalls;
use super::lane::Lane;
use super::request::Erased;
use super::settings::Quotas;
use super::threads::SqlThreads;
use super::throttle::Throttle;
use super::wait_queue::WaitQueue;
use super::{Error, Options};
use keys::Key;
use orion_api::{Code, Version};
use orion_group::group::{self, Group, Groups};
use orion_sqlite::sql::Observer;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::{oneshot, watch};
use writer::Writer;

pub(super) use completion::{disk_full, not_proposed, outcome_to_result};

/// The queue, shared by its requests, its driver and Raft's callbacks.
pub(super) struct Queue {
    /// What the connections to this database share.
    pub(super) quotas: Quotas,
    pub(super) database: Arc<group::Database>,
    pub(super) group: Arc<Group>,
    /// All of the node, which its overlays share room with.
    pub(super) groups: Arc<Groups>,
    pub(super) options: Arc<Options>,
    pub(super) counters: Arc<Counters>,
    pub(super) throttle: Throttle,
    pub(super) stalls: Stalls,
    pub(super) threads: Arc<SqlThreads>,
    lane: Arc<Lane>,
    state: Mutex<State>,
    /// The shared writer's connection; only the driver has it.
    writer: Mutex<Option<Writer>>,
    transactions: AtomicU64,
    /// Parts of large transactions that were applied.
    pub(super) parts_arrived: AtomicU64,
    /// How many moves want the transaction that holds the write lock to be rolled back.
    evictions: watch::Sender<usize>,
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
    /// The step on which the request began that an SQL thread runs: until it makes its own, all that is fresh is others'.
    runs_on: Option<u64>,
    commits: Option<Commits>,
    /// A driver runs or is about to.
    is_driven: bool,
    first_pending: Option<Instant>,
    /// The round of the event loop on which the first of what is fresh ran is not over.
    is_window_open: bool,
    /// When a loop that serves others too last brought a request.
    last_write: Option<Instant>,
    /// What is in the air goes in parts, and alone: nothing is proposed until it has landed. This makes members drop them if it fails.
    in_parts: Option<Abandonment>,
}

impl State {
    fn is_idle(&self) -> bool {
        let in_flight_count = self.head.in_flight.iter().any(|waiting| !waiting.completed);
        !self.is_driven
            && !self.is_window_open
            && !self.is_write_locked
            && self.jobs.is_empty()
            && self.head.pending.is_none()
            && !in_flight_count
    }
}

/// What the present unit has committed.
#[derive(Clone, Copy)]
struct Commits {
    /// Versions that the first and the newest of them will be part of.
    first: Version,
    newest: Version,
    /// Of the pages that they added to entries.
    bytes: u64,
}

enum Job {
    Request {
        request: Box<dyn Erased>,
        key: Option<Box<Key>>,
    },
    WriteLock(oneshot::Sender<WriteLockGuard>),
}

/// The writer's turn, held by a stream; given back when dropped.
///
/// INVARIANT: while it is taken nothing is discarded.
pub(super) struct WriteLockGuard {
    queue: Arc<Queue>,
    /// In which this node led when it gave the turn; 0 if it did not.
    pub(super) term: u64,
}

impl Drop for WriteLockGuard {
    fn drop(&mut self) {
        self.queue.state.lock().is_write_locked = false;
        self.queue.wake();
    }
}

/// Kept by a stream that waits for the turn: dropped, it leaves the line.
struct Waits<'a> {
    queue: &'a Queue,
    place: u64,
}

impl Drop for Waits<'_> {
    fn drop(&mut self) {
        self.queue.leave(self.place);
    }
}

/// Who has the turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Holder {
    /// A request of the queue: nothing that it did is proposed until it ends.
    Request,
    /// A stream: each of its commits may be proposed at once.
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
        let head = Head::new(database.published.load_full());
        Arc::new(Queue {
            quotas: Quotas::new(&options),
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
                runs_on: None,
                commits: None,
                is_driven: false,
                first_pending: None,
                is_window_open: false,
                last_write: None,
                in_parts: None,
            }),
            writer: Mutex::new(None),
            transactions: AtomicU64::new(rand::random::<u32>().into()),
            parts_arrived: AtomicU64::new(0),
            evictions: watch::Sender::new(0),
        })
    }

    /// Queues a request that writes. Answers its place in the line.
    pub(super) fn push(
        self: &Arc<Self>,
        request: Box<dyn Erased>,
        key: Option<Box<Key>>,
    ) -> Result<u64, Error> {
        let place = self.enqueue(Job::Request { request, key })?;
        self.wake();
        Ok(place)
    }

    /// Queues a request that writes, and if nobody drives the queue, drives it here and now as long as that is brief.
    pub(super) fn push_inline(self: &Arc<Self>, request: Box<dyn Erased>) -> Result<u64, Error> {
        let place = self.enqueue(Job::Request { request, key: None })?;
        self.drive_inline();
        Ok(place)
    }

    /// Waits for the writer's turn.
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

    /// Nobody waits any more for what has this place, if it is still there.
    pub(super) fn leave(&self, place: u64) {
        // What it holds is let go outside of the lock.
        let job = self.state.lock().jobs.leave(place);
        drop(job);
    }

    fn enqueue(self: &Arc<Self>, job: Job) -> Result<u64, Error> {
        let mut state = self.state.lock();
        if state.jobs.len() >= self.options.waiting_max {
            let message = format!(
                "{} requests wait for this database already; try again later",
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

    /// Who counts what runs on the database's connections.
    pub(super) fn observer(&self) -> Observer {
        Observer::new(Arc::clone(&self.counters.statements), self.database.id)
    }

    /// How long the statements of one request may take.
    pub(super) fn statement_time(&self) -> Duration {
        self.options
            .sql_limits(&self.database.limits.load())
            .statement_time
    }

    /// Parts of large transactions that were applied: as long as there come more, their commit goes on.
    pub(super) fn parts_arrived(&self) -> u64 {
        self.parts_arrived.load(Ordering::Relaxed)
    }

    /// True while the overlay, or those of all databases together, are at their limit, or cannot become smaller.
    ///
    /// LIMIT: what is on its way through Raft comes on top: two transactions of a database at most, if they are large, and what
    /// `unpublished` lets all of them have.
    pub(super) fn is_overlay_full(&self) -> bool {
        let most = self.options.overlay_node_bytes;
        self.is_own_overlay_full() || self.groups.overlay_bytes_before(most) >= most
    }

    /// The same of its own alone.
    pub(super) fn is_own_overlay_full(&self) -> bool {
        self.database.is_corrupt.load(Ordering::Relaxed)
            || self.database.published.load().overlay_bytes >= self.options.overlay_bytes
    }

    /// Whether the unit that has the turn has committed anything.
    pub(super) fn has_commits(&self) -> bool {
        self.state.lock().commits.is_some()
    }

    /// Discards so far.
    pub(super) fn generation(&self) -> u64 {
        self.state.lock().head.generation
    }

    /// True while nothing is queued, in the air or held.
    pub(super) fn is_idle(&self) -> bool {
        self.state.lock().is_idle()
    }

    /// Bytes of pages that are in no entry yet.
    #[cfg(test)]
    pub(super) fn pending_bytes(&self) -> u64 {
        self.state.lock().head.pending_bytes
    }

    /// The number of the last transaction that went in parts.
    #[cfg(test)]
    pub(super) fn last_in_parts(&self) -> u64 {
        self.transactions.load(Ordering::Relaxed) - 1
    }

    /// Requests that are in no entry yet.
    #[cfg(test)]
    pub(super) fn pending_requests(&self) -> usize {
        self.state.lock().head.pending_requests
    }

    /// Whether a driver runs or is about to.
    #[cfg(test)]
    pub(super) fn is_driven(&self) -> bool {
        self.state.lock().is_driven
    }

    /// Requests and streams that wait for the turn.
    #[cfg(test)]
    pub(super) fn waiting(&self) -> usize {
        self.state.lock().jobs.len()
    }
}
