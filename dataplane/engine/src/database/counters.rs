//! What the databases of the node count, for metrics. Labels are bounded: never a database's name.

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
    /// Times that work went to an SQL thread because its database had stalled those that serve connections.
    pub kept_off: AtomicU64,
    /// Obsolete, always 0.
    pub small: AtomicU64,
    /// Obsolete, always 0.
    pub pauses_micros: AtomicU64,
    /// Microseconds for which databases slept because they were over their CPU quota.
    pub throttled_micros: AtomicU64,
    /// Whether the CPU quotas apply.
    pub(super) contention: Arc<Contention>,
    /// What open transactions keep of old versions.
    pub(super) pins: Arc<Pins>,
    /// What large commits have on their way.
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
    /// Requests that were for another node, and found none or failed there.
    pub forwarding_errors: Counter,
    /// Connections that only read, busy or idle.
    pub readers: Arc<AtomicUsize>,
    /// Connections that write.
    pub writers: Arc<AtomicUsize>,
}

/// Connections from which on none keeps pages while it rests, and that of a stream is not kept for the next one.
const MANY_CONNECTIONS: usize = 1000;

/// LIMIT: shared evenly by the connections that there are when one comes to rest; beyond its part it keeps no pages, which the node's page cache has too.
/// Those that rested when there were fewer have more: with a thousand about four times this. Tested by `many_idle_connections_keep_few_pages`.
const IDLE_HEAP_BYTES: u64 = 64 << 20;

impl Counters {
    /// What is passed on to another node has not failed.
    pub(super) fn count_error(&self, error: &super::Error) {
        if error.elsewhere.is_none() {
            let code = error.code.as_str();
            self.errors.get_or_create(&CodeLabel { code }).inc();
        }
    }

    /// Bytes of the pages that large commits have on their way through Raft.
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

    /// With how much of the heap a connection keeps its pages while nobody uses it.
    pub(super) fn idle_heap_bytes(&self) -> u64 {
        match self.has_many_connections() {
            true => 0,
            false => IDLE_HEAP_BYTES / self.connections().max(1) as u64,
        }
    }
}

/// Counts what it is kept with, until that is dropped.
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
