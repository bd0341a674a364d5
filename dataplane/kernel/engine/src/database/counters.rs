//! Metrics of all databases of the node. Label values are bounded, so they never include a database name.

use super::pins::Pins;
use super::throttle::Contention;
use super::unpublished::Unpublished;
use orion_sqlite::sql::Statistics;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

/// Label of errors.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct CodeLabel {
    /// The error's code.
    pub code: &'static str,
}

/// Counted by all databases together.
#[derive(Debug)]
pub struct Counters {
    /// Units that ran on a writer.
    pub units: AtomicU64,
    /// Units that ran on a reader.
    pub reads: AtomicU64,
    /// Units that were undone on a writer, because their client left or they took too long.
    pub given_up: AtomicU64,
    /// How often work went to an SQL thread because its database had stalled event loops.
    pub kept_off: AtomicU64,
    /// Obsolete, always 0.
    pub small: AtomicU64,
    /// Obsolete, always 0.
    pub pauses_micros: AtomicU64,
    /// Microseconds for which databases slept because they were over their CPU quota.
    pub throttled_micros: AtomicU64,
    /// Whether the CPU quotas apply.
    pub(super) contention: Arc<Contention>,
    /// The old versions that open transactions keep in memory.
    pub(super) pins: Arc<Pins>,
    /// The memory of large commits that are not applied yet.
    pub(super) unpublished: Arc<Unpublished>,
    /// Seconds from the proposal of an entry to its outcome.
    pub commit_seconds: Histogram,
    /// Requests merged into an entry.
    pub entry_requests: Histogram,
    /// What statements cost, and errors of statements by code.
    pub statements: Arc<Statistics>,
    /// Requests that replayed a reply under their idempotency key.
    pub keys_reused: AtomicU64,
    /// Requests whose idempotency key was used for another request.
    pub keys_conflicts: AtomicU64,
    /// Requests that ended with an error of the database layer.
    pub errors: Family<CodeLabel, Counter>,
    /// Requests that had to be forwarded, and found no target or failed there.
    pub forwarding_errors: Counter,
    /// Connections that only read, busy or idle.
    pub readers: Arc<AtomicUsize>,
    /// Connections that write.
    pub writers: Arc<AtomicUsize>,
}

/// From this many connections on, idle ones keep no cached pages and stream connections are not reused.
const MANY_CONNECTIONS: usize = 1000;

/// LIMIT: the heap for idle connections, divided evenly among the connections that exist when one becomes
/// idle. A connection above its part drops its cached pages, which the node's page cache also has.
/// Connections that became idle earlier keep more: with a thousand, the total is about four times this.
/// Tested by `many_idle_connections_keep_few_pages`.
const IDLE_HEAP_BYTES: u64 = 64 << 20;

impl Counters {
    /// Counts an error, unless the request is forwarded to another node.
    pub(super) fn count_error(&self, error: &super::Error) {
        if error.elsewhere.is_none() {
            let code = error.code.as_str();
            self.errors.get_or_create(&CodeLabel { code }).inc();
        }
    }

    /// Bytes of pages in large commits that are not applied yet.
    pub fn unpublished_bytes(&self) -> u64 {
        self.unpublished.bytes()
    }

    pub(super) fn count_throttled(&self, sleep: Duration) {
        self.throttled_micros
            .fetch_add(sleep.as_micros() as u64, Ordering::Relaxed);
    }

    fn connections(&self) -> usize {
        self.readers.load(Ordering::Relaxed) + self.writers.load(Ordering::Relaxed)
    }

    pub(super) fn has_many_connections(&self) -> bool {
        self.connections() > MANY_CONNECTIONS
    }

    /// The heap size up to which an idle connection keeps its cached pages.
    pub(super) fn idle_heap_bytes(&self) -> u64 {
        match self.has_many_connections() {
            true => 0,
            false => IDLE_HEAP_BYTES / self.connections().max(1) as u64,
        }
    }
}

/// A guard that increments a counter until it is dropped.
#[derive(Debug)]
pub(super) struct Counted(Arc<AtomicUsize>);

impl Counted {
    pub(super) fn new(count: &Arc<AtomicUsize>) -> Counted {
        count.fetch_add(1, Ordering::Relaxed);
        Counted(Arc::clone(count))
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Default for Counters {
    fn default() -> Counters {
        Counters {
            units: AtomicU64::new(0),
            reads: AtomicU64::new(0),
            given_up: AtomicU64::new(0),
            kept_off: AtomicU64::new(0),
            small: AtomicU64::new(0),
            pauses_micros: AtomicU64::new(0),
            throttled_micros: AtomicU64::new(0),
            contention: Arc::default(),
            pins: Arc::default(),
            unpublished: Arc::default(),
            // 50 µs to 26 s.
            commit_seconds: Histogram::new(exponential_buckets(0.000_05, 2.0, 20)),
            entry_requests: Histogram::new(exponential_buckets(1.0, 2.0, 10)),
            statements: Arc::default(),
            keys_reused: AtomicU64::new(0),
            keys_conflicts: AtomicU64::new(0),
            errors: Family::default(),
            forwarding_errors: Counter::default(),
            readers: Arc::default(),
            writers: Arc::default(),
        }
    }
}
