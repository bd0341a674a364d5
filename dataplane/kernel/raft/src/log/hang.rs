//! Detects a write that neither completes nor fails, as on a network volume whose server is down.
//!
//! [`watch`] polls the flusher from another task, so detection adds no cost to a flush.
//!
//! INVARIANT: [`Hang`] counts polls, not elapsed time, so a paused process does not report a hung disk.
//! Tested by `only_a_single_unfinished_write_counts_as_a_hang`.
//! LIMIT: only log writes are observed, so a hung disk goes unnoticed on an idle node.

use super::disk::Core;
use super::flusher::SubmissionQueue;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// Interval between polls.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A write that takes this long counts as hung. A frame is about 4 MiB at most.
pub const HANG: Duration = Duration::from_secs(5);

/// The state of hang detection.
#[derive(Debug, Default)]
pub(super) struct Hang {
    /// Number of completed flushes at the last poll.
    flushes: AtomicU64,
    /// Number of consecutive polls that found the same flush in progress.
    checks: AtomicU32,
}

impl Hang {
    fn check(&self, flushes: u64, is_writing: bool) {
        let is_same = self.flushes.swap(flushes, Relaxed) == flushes;
        let before = if is_same { self.checks.load(Relaxed) } else { 0 };
        self.checks
            .store(if is_writing { before + 1 } else { 0 }, Relaxed);
    }

    pub(super) fn is_on(&self) -> bool {
        self.lasted() >= HANG
    }

    /// How long the write that is under way has lasted at least.
    pub(super) fn lasted(&self) -> Duration {
        POLL_INTERVAL * self.checks.load(Relaxed).saturating_sub(1)
    }
}

pub(super) async fn watch(core: Arc<Core>, submissions: Arc<SubmissionQueue>) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let (hung, is_writing) = (
            core.hang.is_on(),
            submissions.is_writing() && !core.waits_for_space.load(Relaxed),
        );
        core.hang.check(core.counters.flushes.load(Relaxed), is_writing);
        match (hung, core.hang.is_on()) {
            (false, true) => {
                tracing::error!("the log's disk hangs: a write has not completed within {HANG:?}")
            }
            (true, false) => tracing::info!("the log's disk is responding again"),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_single_unfinished_write_counts_as_a_hang() {
        let hang = Hang::default();
        let idle = [(0, false), (0, false)];
        let busy = [(0, true), (7, true), (9, true)];
        let hung = [(9, true), (9, true), (10, true)];
        let lasted = [&idle[..], &busy, &hung]
            .concat()
            .into_iter()
            .map(|(flushes, is_writing)| {
                hang.check(flushes, is_writing);
                hang.lasted().as_secs()
            });
        assert_eq!(Vec::from_iter(lasted), [0, 0, 0, 0, 0, 1, 2, 0]);
    }
}
