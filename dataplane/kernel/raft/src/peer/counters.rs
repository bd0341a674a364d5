//! Counters of the bytes sent to peers.

use std::sync::atomic::{AtomicU64, Ordering};

/// Totals since the process started.
#[derive(Debug, Default)]
pub struct Counters {
    /// Bytes of messages with entries.
    pub entries: AtomicU64,
    /// Bytes of local snapshots.
    pub snapshots: AtomicU64,
}

/// Counts `many` more.
pub(super) fn add(counter: &AtomicU64, many: usize) {
    counter.fetch_add(many as u64, Ordering::Relaxed);
}
