//! A clock for SlateDB that never goes backwards for a base.
//!
//! SlateDB names tables and merges by their start time, and refuses a name that is older than an existing
//! one. If the wall clock of this node or of the previous leader were briefly a day ahead, the base would
//! refuse writes for a day.
//!
//! INVARIANT: a [`Clock`] is never behind the times that its base has stored, nor behind the wall clock.
//! While it is ahead of the wall clock, it runs at half speed. Tested by
//! `a_base_is_written_and_merged_after_a_clock_was_ahead`.
//!
//! LIMIT: garbage collection does not follow the base, so a base whose clock is ahead keeps its garbage
//! longer.

use chrono::{DateTime, Utc};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use slatedb::compactor::Compaction;
use slatedb::{VersionedCompactions, VersionedManifest};
use slatedb_common::clock::{SystemClock, SystemClockTicker};
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Returns milliseconds since 1970.
pub(super) type Wall = Arc<dyn Fn() -> u64 + Send + Sync>;

/// The clock of one writer, one merge or one collection.
pub(super) struct Clock {
    wall: Wall,
    /// The last reading as time since 1970, and when it was taken.
    shown: Mutex<(Duration, Instant)>,
}

impl Clock {
    pub(super) fn new(wall: Wall) -> Arc<Clock> {
        let shown = Mutex::new((Duration::from_millis(wall()), Instant::now()));
        Arc::new(Clock { wall, shown })
    }

    /// Advances the clock to the newest table that a writer has created.
    pub(super) fn follow_tables(&self, manifest: &VersionedManifest) {
        let new = manifest
            .l0()
            .iter()
            .flat_map(|view| [view.id, view.sst.id.value()]);
        let names = new.chain(manifest.last_compacted_l0_sst_view_id());
        let written = u64::try_from(manifest.last_l0_clock_tick()).ok();
        self.follow(names.map(|name| name.timestamp_ms()).chain(written));
    }

    /// Advances the clock to the newest merge.
    pub(super) fn follow_merges(&self, merges: Option<&VersionedCompactions>) {
        let all = merges
            .into_iter()
            .flat_map(VersionedCompactions::recent_compactions);
        // SlateDB resumes a killed merge some time after its last heartbeat.
        let heard = |merge: &Compaction| merge.worker().map_or(0, |worker| worker.last_heartbeat_ms);
        self.follow(all.map(|merge| merge.id().timestamp_ms().max(heard(merge))));
    }

    fn follow(&self, times_ms: impl Iterator<Item = u64>) {
        let (shown, _) = &mut *self.shown.lock();
        *shown = times_ms.map(Duration::from_millis).fold(*shown, Duration::max);
    }
}

impl fmt::Debug for Clock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Clock")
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
    fn the_clock_follows_the_wall_clock_forward_and_not_back() {
        static WALL: AtomicU64 = AtomicU64::new(0);
        let (clock, hour) = (Clock::new(Arc::new(|| WALL.load(Relaxed))), 3_600_000);
        for (wall, shown) in [(2, 2), (1, 2), (3, 3)] {
            WALL.store(wall * hour, Relaxed);
            assert_eq!(clock.now().timestamp_millis() as u64 / hour, shown);
        }
    }
}
