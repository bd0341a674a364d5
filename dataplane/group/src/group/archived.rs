//! What the log archive asks of its group.

use super::snapshot_file::Opened;
use super::{Error, Group};
use crate::group::snapshot_file::ReadSnapshot;
use openraft::entry::RaftEntry;
use orion_raft::log;
use orion_raft::raft::{Entry, SnapshotFile};
use std::fs::File;
use std::sync::atomic::Ordering;

/// Bytes of entries that are read at a time: appends wait while they are looked up.
const READ_BYTES: usize = 256 << 10;

impl Group {
    /// Entries from `first` to `last`, both included, as many as have `bytes_max`, but one at least. They begin later where
    /// the log does not have them any more. Reads the disk.
    pub fn entries(&self, first: u64, last: u64, bytes_max: usize) -> Result<Vec<Entry>, log::Error> {
        let (mut entries, mut bytes, mut next) = (Vec::new(), 0, first);
        while next <= last {
            let some = self.log.some(next..last.saturating_add(1), READ_BYTES)?;
            if some.is_empty() {
                break;
            }
            for entry in some {
                bytes += log::entry_size(&entry);
                // The log may have been purged between two reads.
                if !entries.is_empty() && (bytes > bytes_max || entry.index() != next) {
                    return Ok(entries);
                }
                next = entry.index() + 1;
                entries.push(entry);
            }
        }
        Ok(entries)
    }

    /// Entries before this index are in the archive, as far as this member was told.
    pub fn archived_below(&self) -> u64 {
        if self.catalog.has_ended() {
            // Nothing of it is archived any more, and the log of other groups must not wait for that.
            return u64::MAX;
        }
        self.catalog.archived_below.load(Ordering::Relaxed)
    }

    /// Entries before `below` are in the archive: the log need not keep them for it.
    pub(crate) fn note_archived(&self, below: u64) {
        self.catalog.archived_below.fetch_max(below, Ordering::Relaxed);
    }

    /// The newest local snapshot, opened, and the index up to which it holds everything. A newer one that takes its place
    /// does not change it.
    pub(crate) fn snapshot_file(&self) -> Result<(File, u64), Error> {
        let path = self.snapshot_path.clone();
        let Opened { file, meta } = SnapshotFile { path }.open()?;
        Ok((file, meta.last_log_id.map_or(0, |id| id.index)))
    }

    /// True if there can be other members.
    pub fn has_peers(&self) -> bool {
        self.peers.is_some()
    }

    /// Serves no more as long as the process lives, and as the leader tells the others. Raft goes on: else another member would be
    /// elected, and acknowledge writes until it finds out too.
    pub fn retire(&self, why: String) {
        if self.leadership.retire(why) {
            tracing::error!(group = %self.name, why = self.retired(), "this member serves no more");
        }
    }

    /// The same, because there is a later incarnation.
    pub fn retire_as_recovered(&self) {
        let why = "the group was recovered: this incarnation of it is over; stop its members, and start them with empty data directories";
        self.retire(why.to_owned());
    }

    /// Why it [serves no more](Group::retire), and what to do.
    pub fn retired(&self) -> Option<&str> {
        self.leadership.retired()
    }
}

#[cfg(any(test, feature = "testing"))]
impl Group {
    /// Lets everything go that the newest local snapshot holds.
    pub async fn let_all_go(&self) {
        let newest = self.metrics().snapshot.expect("a snapshot").index;
        self.raft.trigger().purge_log(newest).await.expect("asked");
        let wait = self.raft.wait(Some(std::time::Duration::from_secs(30)));
        let is_gone = |metrics: &openraft::RaftMetrics<orion_raft::raft::Types>| {
            metrics.purged.is_some_and(|id| id.index >= newest)
        };
        wait.metrics(is_gone, "the log is purged").await.expect("purged");
    }

    /// As a member that was never told.
    pub fn forget_archived(&self) {
        self.catalog.archived_below.store(0, Ordering::Relaxed);
    }
}
