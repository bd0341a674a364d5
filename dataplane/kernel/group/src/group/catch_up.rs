//! Makes catching up cheap for a member that is new, or that lags further than the log reaches.
//!
//! The leader first materializes its overlays and writes a local snapshot. That snapshot has few pages, and
//! little log follows it.
//!
//! INVARIANT: such a member gets its pages from the object store, not through Raft. Tested by
//! `a_new_member_is_sent_no_log_of_pages` and `a_member_that_was_away_for_long_is_sent_no_pages`.
//! LIMIT: this holds only if the store accepts the pages within [`NEWCOMER_FLUSH`], and the group can commit
//! without that member.

use super::Group;
use super::membership::is_majority;
use orion_api::NodeId;
use orion_core::background_io::Urgent;
use std::convert::identity;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Up to this many bytes of log and snapshot, or of overlays, are sent to a new member without a flush.
const NEWCOMER_BYTES: u64 = 1 << 20;

/// How long the leader waits for the flush. This is well below the timeout of a join request.
const NEWCOMER_FLUSH: Duration = Duration::from_secs(3);

/// How long the leader then waits for a local snapshot. Both waits together are within that timeout too.
const NEWCOMER_SNAPSHOT: Duration = Duration::from_secs(5);

/// How long a snapshot taken after a flush is sent without another flush.
const SMALL_FOR: Duration = Duration::from_secs(10);

impl Group {
    /// Prepares for an empty member. Purges the log, because Raft would otherwise send it. Members that lag
    /// at this moment also get the snapshot. The log stays and is sent if nothing is archived yet, or if the
    /// snapshot is not written in time.
    pub(super) async fn prepare_catch_up(&self) {
        if self.write_small_snapshot().await {
            let newest = self.metrics().snapshot;
            self.purge(newest.map_or(0, |id| id.index), identity).await;
        }
    }

    /// Prepares for sending the snapshot to a member. Returns true if a newer snapshot was written.
    pub(super) async fn prepare_catch_up_again(&self) -> bool {
        let is_small = self.made_small.lock().is_some_and(|at| at.elapsed() < SMALL_FOR);
        !is_small && self.commits_without_snapshots() && self.write_small_snapshot().await
    }

    /// Whether a quorum can commit without the members that need a snapshot. A materialization ends with an
    /// entry, which those members cannot acknowledge.
    ///
    /// LIMIT: a voter that has just died still counts. Writes then wait for the flush to time out.
    fn commits_without_snapshots(&self) -> bool {
        let metrics = self.metrics();
        let matched = |node: &NodeId| *metrics.replication.as_ref()?.get(&node.0)?;
        let others = self.reachable_with_space().into_iter();
        is_majority(
            &metrics,
            1 + others.filter(|node| matched(node) >= metrics.purged).count(),
        )
    }

    /// Flushes the overlays and writes a snapshot. Returns false if none is needed or none was written in
    /// time.
    async fn write_small_snapshot(&self) -> bool {
        let stored = std::fs::metadata(&self.snapshot_path).map_or(0, |file| file.len());
        if self.log.bytes() + stored <= NEWCOMER_BYTES {
            return false;
        }
        let _urgent = Urgent::new();
        // If the object store is unreachable, the snapshot contains the overlays.
        let _ = timeout(NEWCOMER_FLUSH, self.flush_overlays(NEWCOMER_BYTES)).await;
        let written = timeout(NEWCOMER_SNAPSHOT, self.snapshot()).await;
        *self.made_small.lock() = Some(Instant::now());
        matches!(written, Ok(Ok(())))
    }

    /// Materializes the applied state and waits for that. Skips the smallest overlays, up to `bytes_left` in
    /// total.
    async fn flush_overlays(&self, bytes_left: u64) {
        let mut dirty = self.catalog.dirty();
        dirty.sort_by_cached_key(|database| database.published.load().overlay_bytes);
        let (mut bytes, mut asked) = (0, Vec::new());
        for database in dirty {
            let snapshot = database.published.load_full();
            bytes += snapshot.overlay_bytes;
            if bytes > bytes_left {
                self.catalog.ask_for_materialization(database.id);
                asked.push((database, snapshot.version));
            }
        }
        for (database, version) in asked {
            let is_stored = || {
                let stored = database.published.load().checkpoint.as_ref().map(|at| at.version);
                // The checkpoint is visible before its entry counts as applied. Without this check, a
                // snapshot from before that entry would seem new enough.
                let is_applied = self.applied_index().0 + 1 >= database.stored_below.load(Ordering::Relaxed);
                (stored >= Some(version) && is_applied) || !database.is_maintained()
            };
            self.wait_applied(is_stored).await;
        }
    }
}
