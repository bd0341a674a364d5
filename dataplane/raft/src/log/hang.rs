//! Whether the disk has stopped answering: a write that neither ends nor fails, as of a network volume whose server is gone.
//!
//! Found by looking at the flusher from outside, so that a flush pays nothing for it.
//!
//! INVARIANT: looks are counted, not time: a process that stood still has no disk that hangs. Tested by `only_one_and_the_same_write_hangs`.
//! LIMIT: only writes of the log show it. Of an idle node nobody knows.

use super::disk::Core;
use super::flusher::SubmissionQueue;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// Between two looks.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A write that lasts so long hangs. A frame is 4 MiB.
pub const HANG: Duration = Duration::from_secs(5);

/// What the looks have seen.
#[derive(Debug, Default)]
pub(super) struct Hang {
    /// Flushes that were over at the last one.
    flushes: AtomicU64,
    /// Those in a row that met the next flush under way.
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
            (false, true) => tracing::error!("the log's disk hangs: a write has not ended within {HANG:?}"),
            (true, false) => tracing::info!("the log's disk answers again"),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_and_the_same_write_hangs() {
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
