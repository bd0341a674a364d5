//! The time that SlateDB sees.
//!
//! Tables and merges are named by the time of their beginning, and SlateDB refuses a name that is older than one it has. By the wall clock
//! alone, one that was a day ahead for a second, here or on the leader before, would keep a base from being written to for a day.
//!
//! INVARIANT: a base's time is never before what it has stored, and never jumps ahead. Where it is ahead of the wall clock it goes at half
//! speed, until they meet. Tested by `a_base_is_written_and_merged_after_a_clock_was_ahead`.
//!
//! LIMIT: garbage is collected by the wall clock, so that of a base which is ahead stays that much longer.

use chrono::{DateTime, Utc};
use futures::future::BoxFuture;
use parking_lot::Mutex;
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
        self.follow(all.map(|merge| merge.id().timestamp_ms()));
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
        *shown = wall.clamp(*shown + passed / 2, *shown + passed);
        DateTime::UNIX_EPOCH + *shown
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'_, ()> {
        Box::pin(tokio::time::sleep(duration))
    }

    fn ticker(&self, duration: Duration) -> SystemClockTicker<'_> {
        SystemClockTicker::new(self, duration)
    }
}
