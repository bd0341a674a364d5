//! What a member is sent that is new, or was away for longer than the log reaches back.
//!
//! The leader first brings its overlays into the object store and writes a local snapshot, which then has hardly a page, and hardly any log behind it.
//!
//! INVARIANT: such a member gets its pages from the object store, and not through Raft. Tested by `a_new_member_is_sent_no_log_of_pages` and
//! `a_member_that_was_away_for_long_is_sent_no_pages`.
//! LIMIT: as far as the store takes them in [`NEWCOMER_FLUSH`], and the group can commit without that member.

use super::Group;
use super::membership::is_majority;
use orion_api::NodeId;
use orion_core::background_io::Urgent;
use std::convert::identity;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Log and local snapshot, or overlays, that a new member is sent as they are.
const NEWCOMER_BYTES: u64 = 1 << 20;

/// How long it waits for the rest to reach the object store. Well within the time that it waits for an answer.
const NEWCOMER_FLUSH: Duration = Duration::from_secs(3);

/// And then for a local snapshot; both together are within that time too.
const NEWCOMER_SNAPSHOT: Duration = Duration::from_secs(5);

/// For so long a snapshot that was made small is sent as it is.
const SMALL_FOR: Duration = Duration::from_secs(10);

impl Group {
    /// Before a member is taken in that has nothing. The log goes, or Raft would send that; who lags behind now is sent the snapshot too.
    /// As long as nothing at all is archived, or no snapshot is written in time, the log stays and is what is sent.
    pub(super) async fn prepare_catch_up(&self) {
        if self.write_small_snapshot().await {
            let newest = self.metrics().snapshot;
            self.purge(newest.map_or(0, |id| id.index), identity).await;
        }
    }

    /// Before a member is sent the snapshot. True if there is a newer one now.
    pub(super) async fn prepare_catch_up_again(&self) -> bool {
        let is_small = self.made_small.lock().is_some_and(|at| at.elapsed() < SMALL_FOR);
        !is_small && self.commits_without_snapshots() && self.write_small_snapshot().await
    }

    /// A materialization ends with an entry, and those who need a snapshot cannot acknowledge it.
    ///
    /// LIMIT: a voter that has just died counts too. Writes then wait for the flush to time out.
    fn commits_without_snapshots(&self) -> bool {
        let metrics = self.metrics();
        let matched = |node: &NodeId| *metrics.replication.as_ref()?.get(&node.0)?;
        let others = self.reachable_with_space().into_iter();
        is_majority(
            &metrics,
            1 + others.filter(|node| matched(node) >= metrics.purged).count(),
        )
    }

    /// False if none is needed, or none was written in time.
    async fn write_small_snapshot(&self) -> bool {
        let stored = std::fs::metadata(&self.snapshot_path).map_or(0, |file| file.len());
        if self.log.bytes() + stored <= NEWCOMER_BYTES {
            return false;
        }
        let _urgent = Urgent::new();
        // Without the object store it has the overlays.
        let _ = timeout(NEWCOMER_FLUSH, self.flush_overlays(NEWCOMER_BYTES)).await;
        let written = timeout(NEWCOMER_SNAPSHOT, self.snapshot()).await;
        *self.made_small.lock() = Some(Instant::now());
        matches!(written, Ok(Ok(())))
    }

    /// Has what is applied now materialized, but for the smallest overlays of at most `bytes_left` together, and waits for that.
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
                // The checkpoint shows before its entry counts as applied, and the snapshot before that entry would pass for new enough.
                let is_applied = self.applied_index().0 + 1 >= database.stored_below.load(Ordering::Relaxed);
                (stored >= Some(version) && is_applied) || !database.is_owned()
            };
            self.wait_applied(is_stored).await;
        }
    }
}
