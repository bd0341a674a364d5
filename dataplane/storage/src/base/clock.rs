//! The time that SlateDB sees.
//!
//! Tables and merges are named by the time of their beginning, and SlateDB refuses a name that is older than one it has. By the wall clock
//! alone, one that was a day ahead for a second, here or on the leader before, would keep a base from being written to for a day.
//!
//! INVARIANT: a base's time is never before what it has stored, nor before the wall clock. Where it is ahead of that it goes at half
//! speed, until they meet. Tested by `a_base_is_written_and_merged_after_a_clock_was_ahead`.
//!
//! LIMIT: garbage is collected by the wall clock, so that of a base which is ahead stays that much longer.

use chrono::{DateTime, Utc};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use slatedb::compactor::Compaction;
use slatedb::{VersionedCompactions, VersionedManifest};
use slatedb_common::clock::{SystemClock, SystemClockTicker};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Of one writer, or of one merge.
#[derive(Debug)]
pub(super) struct Clock {
    /// Milliseconds since 1970.
    wall: fn() -> u64,
    /// What it showed last, since 1970, and when.
    shown: Mutex<(Duration, Instant)>,
}

impl Clock {
    pub(super) fn new(wall: fn() -> u64) -> Arc<Clock> {
        let shown = Mutex::new((Duration::from_millis(wall()), Instant::now()));
        Arc::new(Clock { wall, shown })
    }

    /// From now on it is not before any table that a writer has made.
    pub(super) fn follow_tables(&self, manifest: &VersionedManifest) {
        let new = manifest
            .l0()
            .iter()
            .flat_map(|view| [view.id, view.sst.id.value()]);
        let names = new.chain(manifest.last_compacted_l0_sst_view_id());
        let written = u64::try_from(manifest.last_l0_clock_tick()).ok();
        self.follow(names.map(|name| name.timestamp_ms()).chain(written));
    }

    /// The same of merges.
    pub(super) fn follow_merges(&self, merges: Option<&VersionedCompactions>) {
        let all = merges
            .into_iter()
            .flat_map(VersionedCompactions::recent_compactions);
        // One that was killed is taken up again some time after its last heartbeat.
        let heard = |merge: &Compaction| merge.worker().map_or(0, |worker| worker.last_heartbeat_ms);
        self.follow(all.map(|merge| merge.id().timestamp_ms().max(heard(merge))));
    }

    fn follow(&self, times_ms: impl Iterator<Item = u64>) {
        let (shown, _) = &mut *self.shown.lock();
        *shown = times_ms.map(Duration::from_millis).fold(*shown, Duration::max);
    }
}

impl SystemClock for Clock {
    fn now(&self) -> DateTime<Utc> {
        let (shown, at) = &mut *self.shown.lock();
        let (passed, wall) = (at.elapsed(), Duration::from_millis((self.wall)()));
        *at += passed;
        *shown = wall.max(*shown + passed / 2);
        DateTime::UNIX_EPOCH + *shown
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'_, ()> {
        Box::pin(tokio::time::sleep(duration))
    }

    fn ticker(&self, duration: Duration) -> SystemClockTicker<'_> {
        SystemClockTicker::new(self, duration)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

    #[test]
    fn it_follows_the_wall_clock_ahead_and_not_back() {
        static WALL: AtomicU64 = AtomicU64::new(0);
        let (clock, hour) = (Clock::new(|| WALL.load(Relaxed)), 3_600_000);
        for (wall, shown) in [(2, 2), (1, 2), (3, 3)] {
            WALL.store(wall * hour, Relaxed);
            assert_eq!(clock.now().timestamp_millis() as u64 / hour, shown);
        }
    }
}
