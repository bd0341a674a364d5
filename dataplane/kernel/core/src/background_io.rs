//! One rate limit for the process's background writes to local disks.
//!
//! Local snapshots, blank log segments, the disk cache and the objects of a `file://` store share a disk with
//! the Raft log. Written at full speed, they fill the disk's queue and every commit waits behind them. Their
//! writers call [`throttle`] after each chunk. RocksDB limits flushes and compactions in the same way.
//!
//! The limit is lifted while an [`Urgent`] exists, because a client then waits for the background work.

use crate::token_bucket::TokenBucket;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// The bucket holds this much of the rate.
const BURST: Duration = Duration::from_millis(100);

/// LIMIT: one wait lasts at most this long, so that a writer soon notices an [`Urgent`].
const WAIT_MAX: Duration = Duration::from_secs(1);

/// The disks belong to the process, not to one node or store, so the limit is global.
static LIMIT: LazyLock<RateLimit> = LazyLock::new(RateLimit::new);

#[derive(Debug)]
struct RateLimit {
    /// Zero means no limit.
    bytes_per_second: AtomicU64,
    bucket: TokenBucket,
    urgent: AtomicUsize,
    waited_micros: AtomicU64,
}

impl RateLimit {
    fn new() -> RateLimit {
        RateLimit {
            bytes_per_second: AtomicU64::new(0),
            bucket: TokenBucket::new(BURST, WAIT_MAX),
            urgent: AtomicUsize::new(0),
            waited_micros: AtomicU64::new(0),
        }
    }

    /// Charges for `bytes` and returns how long the writer must wait.
    fn charge(&self, bytes: usize, now: Instant) -> Duration {
        let rate = self.bytes_per_second.load(Relaxed);
        if rate == 0 || self.urgent.load(Relaxed) > 0 {
            return Duration::ZERO;
        }
        let refill = Duration::from_secs_f64(bytes as f64 / rate as f64);
        let wait = self.bucket.take(refill, now);
        self.waited_micros.fetch_add(wait.as_micros() as u64, Relaxed);
        wait
    }
}

/// Sets the limit. Zero, the initial value, turns it off.
pub fn set_bytes_per_second(rate: u64) {
    LIMIT.bytes_per_second.store(rate, Relaxed);
}

/// Charges for `bytes` that were written, and blocks the thread while the process is over the limit.
pub fn throttle(bytes: usize) {
    std::thread::sleep(LIMIT.charge(bytes, Instant::now()));
}

/// The total time for which writers have waited.
pub fn waited_micros() -> u64 {
    LIMIT.waited_micros.load(Relaxed)
}

/// Lifts the limit until it is dropped. It is held while a client or a new member waits for background work.
#[derive(Debug)]
pub struct Urgent(());

impl Default for Urgent {
    fn default() -> Urgent {
        Urgent::new()
    }
}

impl Urgent {
    /// Lifts the limit until the returned guard is dropped.
    pub fn new() -> Urgent {
        LIMIT.urgent.fetch_add(1, Relaxed);
        Urgent(())
    }
}

impl Drop for Urgent {
    fn drop(&mut self) {
        LIMIT.urgent.fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writers_wait_at_the_configured_rate_unless_it_is_off_or_a_client_waits() {
        for (rate, urgent, expected) in [(8 << 20, 0, [25, 150]), (0, 0, [0, 0]), (8 << 20, 1, [0, 0])] {
            let limit = RateLimit::new();
            limit.bytes_per_second.store(rate, Relaxed);
            limit.urgent.store(urgent, Relaxed);
            let now = Instant::now();
            let waits = [1 << 20; 2].map(|bytes| limit.charge(bytes, now).as_millis());
            assert_eq!(waits, expected, "{rate} bytes a second, {urgent} urgent");
        }
    }
}
