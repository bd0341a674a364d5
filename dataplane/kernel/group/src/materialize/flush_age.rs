//! [`FlushAge`] decides which overlays are old enough to be flushed.
//!
//! A flush costs the same requests however little it writes, and the log archive already has the changes. So
//! a small overlay may wait longer than the flush age ([`Options::flush_age_of`]), on two conditions:
//!
//! - **This leader has archived all its changes without a failure.** Otherwise the archive may lag or have a
//!   gap, and a recovery or a restore then needs a recent checkpoint. This also keeps restarts, which reset
//!   the age of an overlay, from postponing a flush forever.
//! - **The waiting overlays fit into a small part of the node's limit.** The rest stays free for an outage of
//!   the object store, and snapshots stay small. The smallest overlays wait, which saves the most flushes.

use super::Options;
use crate::archive;
use orion_api::DatabaseId;
use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

/// The overlays that wait beyond the flush age may take this fraction of the node's limit.
const NODE_FRACTION: u64 = 8;

/// Tracks since when the archive has protected the changes of a group.
pub(super) struct FlushAge {
    archive: Arc<archive::Counters>,
    /// The archive's gaps and failures at the last poll.
    incidents: u64,
    protected_since: Option<Instant>,
}

/// The unmaterialized changes of a database.
#[derive(Clone, Copy)]
pub(super) struct Overlay {
    pub(super) database: DatabaseId,
    pub(super) bytes: u64,
    pub(super) changed_since: Instant,
}

impl FlushAge {
    pub(super) fn new(archive: Arc<archive::Counters>) -> FlushAge {
        FlushAge {
            archive,
            incidents: 0,
            protected_since: None,
        }
    }

    /// Stops relying on the archive for the changes so far.
    pub(super) fn reset(&mut self) {
        self.protected_since = None;
    }

    /// Returns the databases that are due by their age. The node's `groups` get equal parts of its memory.
    pub(super) fn due(
        &mut self,
        mut overlays: Vec<Overlay>,
        options: &Options,
        groups: usize,
        now: Instant,
    ) -> HashSet<DatabaseId> {
        let incidents = self.archive.gaps.load(Relaxed) + self.archive.failures.load(Relaxed);
        if incidents != self.incidents || self.archive.loss_window() >= options.flush_age {
            self.incidents = incidents;
            self.reset();
        }
        let protected_since = *self.protected_since.get_or_insert(now);
        let mut budget = options.node_bytes / NODE_FRACTION / groups.max(1) as u64;
        overlays.retain(|overlay| now - overlay.changed_since >= options.flush_age);
        overlays.sort_unstable_by_key(|overlay| overlay.bytes);
        overlays.retain(|overlay| {
            let waits = overlay.changed_since > protected_since
                && now - overlay.changed_since < options.flush_age_of(overlay.bytes)
                && overlay.bytes <= budget;
            budget -= if waits { overlay.bytes } else { 0 };
            !waits
        });
        overlays.iter().map(|overlay| overlay.database).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    const MINUTE: Duration = Duration::from_secs(60);

    /// Counts the due overlays of these sizes in KiB, `minutes` after they changed and `event` happened.
    fn due(sizes: &[u64], minutes: u32, event: impl Fn(&mut FlushAge)) -> usize {
        let store = orion_storage::store::Config::new("s3://bucket".parse().expect("a url"));
        let (options, elected) = (Options::new(&store), Instant::now());
        let mut age = FlushAge::new(Arc::default());
        age.due(Vec::new(), &options, 1, elected);
        let overlay = |kib: &u64| Overlay {
            database: DatabaseId::random(),
            bytes: kib << 10,
            changed_since: elected + MINUTE,
        };
        event(&mut age);
        let overlays = sizes.iter().map(overlay).collect();
        age.due(overlays, &options, 1, elected + (1 + minutes) * MINUTE)
            .len()
    }

    #[test]
    fn a_smaller_overlay_waits_longer() {
        for (kib, minutes) in [(9000, 5), (4096, 10), (1024, 40), (100, 360), (0, 360)] {
            assert_eq!(due(&[kib], minutes - 1, |_| ()), 0, "{kib}");
            assert_eq!(due(&[kib], minutes, |_| ()), 1, "{kib}");
        }
    }

    #[test]
    fn changes_that_the_archive_may_lack_do_not_wait() {
        assert_eq!(due(&[1], 4, FlushAge::reset), 0);
        assert_eq!(due(&[1], 5, FlushAge::reset), 1);
        assert_eq!(due(&[1], 5, |age| age.archive.gaps.store(1, Relaxed)), 1);
        assert_eq!(due(&[1], 5, |age| age.archive.failures.store(1, Relaxed)), 1);
    }

    #[test]
    fn only_the_smallest_overlays_wait_when_they_exceed_their_budget() {
        let sizes = [vec![1024; 40], vec![1; 1024]].concat();
        assert_eq!(due(&sizes, 5, |_| ()), 40 - 31);
    }
}
