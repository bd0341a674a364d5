//! The operations that the log archive needs from its [`Group`]: reading entries and snapshots, tracking what
//! is archived, and retiring a member.

use super::snapshot_file::Opened;
use super::{Error, Group};
use crate::group::snapshot_file::ReadSnapshot;
use openraft::entry::RaftEntry;
use orion_api::GroupName;
use orion_core::backoff::Pauses;
use orion_raft::log;
use orion_raft::raft::{Entry, SnapshotFile};
use std::fs::File;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The shortest and the longest pause between two looks at the archive's progress.
const POLL: Pauses = Pauses::between(Duration::from_millis(2), Duration::from_millis(50));

/// How many bytes of entries are read at a time. Appends wait while the entries are looked up.
const READ_BYTES: usize = 256 << 10;

/// What a member has learned about the end of its incarnation.
#[derive(Clone, Debug)]
pub struct Superseded {
    /// The group that took over the databases. `None` if the group was recovered.
    pub successor: Option<GroupName>,
    /// What happened, and what the operator should do.
    pub message: String,
}

impl Group {
    /// Reads the entries from `first` to `last` inclusive from disk. Returns at most `bytes_max` bytes, but
    /// at least one entry. The result begins after `first` if the log has been purged.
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

    /// Entries before this index are archived, as far as this member knows.
    pub fn archived_below(&self) -> u64 {
        if self.catalog.has_ended() {
            // An ended group is no longer archived, and must not pin the log that it shares with other
            // groups.
            return u64::MAX;
        }
        self.catalog.archived_below.load(Ordering::Relaxed)
    }

    /// Whether the archive has the entry that last created, stored or dropped a database.
    pub fn has_archived_state_of(&self, database: &super::Database) -> bool {
        self.has_archived_changes(self.state_index(database))
    }

    /// The index of that entry, or a later one.
    pub fn state_index(&self, database: &super::Database) -> u64 {
        let stored = database.stored_below.load(Ordering::Relaxed).saturating_sub(1);
        stored.max(self.catalog.loaded_index.load(Ordering::Acquire))
    }

    /// Waits until the archive has every change up to `index`. The group must have an archiver.
    pub async fn wait_for_archived_index(&self, index: u64) {
        let mut pauses = POLL;
        while !self.has_archived_changes(index) {
            self.fencing.wake_archiver();
            pauses.wait().await;
        }
    }

    /// Records that the entries before `below` are archived, so the log need not keep them for the archive.
    pub(crate) fn note_archived(&self, below: u64) {
        self.catalog.archived_below.fetch_max(below, Ordering::Relaxed);
        self.note_lease_change();
    }

    /// Opens the newest local snapshot, and returns it with its last index. The open file is unaffected if a
    /// newer snapshot replaces it.
    pub(crate) fn snapshot_file(&self) -> Result<(File, u64), Error> {
        let path = self.snapshot_path.clone();
        let Opened { file, meta } = SnapshotFile { path }.open()?;
        Ok((file, meta.last_log_id.map_or(0, |id| id.index)))
    }

    /// Whether this member is configured to archive the log.
    pub fn has_archive(&self) -> bool {
        self.options.archive_log_bytes_max.is_some()
    }

    /// True if there can be other members.
    pub fn has_peers(&self) -> bool {
        self.peers.is_some()
    }

    /// Stops serving until the process exits. A leader also tells the other members. Raft keeps running:
    /// otherwise another member would be elected, and would acknowledge writes until it detects the same
    /// problem.
    pub fn retire(&self, why: String) {
        if self.leadership.retire(why) {
            tracing::error!(group = %self.name, why = self.retired(), "this member has stopped serving");
        }
    }

    /// [Retires](Group::retire) this member because a later incarnation exists.
    pub fn retire_as_recovered(&self) {
        let why = "the group was recovered or taken over, so this incarnation has ended; keep its data directories, and see docs/operate/backup.md#what-remains-of-the-old-group or docs/operate/failover.md#the-old-group";
        self.retire(why.to_owned());
    }

    /// [Retires](Group::retire) this member because the object store records the end of its incarnation. The
    /// node's other groups then no longer depend on this one.
    pub fn supersede(&self, superseded: Superseded) {
        let message = superseded.message.clone();
        if self.superseded.set(superseded).is_ok() {
            tracing::error!(group = %self.name, "{message}");
            self.leadership.retire(message);
        }
    }

    /// Whether this member knows that its incarnation has ended, and how.
    pub fn superseded(&self) -> Option<&Superseded> {
        self.superseded.get()
    }

    /// Why this member has [retired](Group::retire), and what the operator should do.
    pub fn retired(&self) -> Option<&str> {
        let superseded = self.superseded().map(|superseded| superseded.message.as_str());
        superseded.or_else(|| self.leadership.retired())
    }
}

#[cfg(any(test, feature = "testing"))]
impl Group {
    /// Purges the log up to the newest local snapshot.
    pub async fn let_all_go(&self) {
        let newest = self.metrics().snapshot.expect("a snapshot").index;
        self.raft.trigger().purge_log(newest).await.expect("asked");
        let wait = self.raft.wait(Some(Duration::from_secs(30)));
        let is_gone = |metrics: &openraft::RaftMetrics<orion_raft::raft::Types>| {
            metrics.purged.is_some_and(|id| id.index >= newest)
        };
        wait.metrics(is_gone, "the log is purged").await.expect("purged");
    }

    /// Resets the archive progress, as on a member that never learned of it.
    pub fn forget_archived(&self) {
        self.catalog.archived_below.store(0, Ordering::Relaxed);
    }
}
