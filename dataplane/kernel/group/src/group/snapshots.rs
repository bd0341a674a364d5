//! Keeps the Raft log short. Decides when to take a local snapshot, and how far to purge the log without
//! stranding a lagging member or the archive.

use super::{Error, Group};
use orion_api::NodeId;
use orion_core::backoff::Backoff;
use std::convert::identity;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// See [`Options::snapshot_log_bytes`]; bounds what is replayed at a start.
const LARGE_OVERLAYS: u64 = 4;

/// The timeout of an explicitly requested snapshot.
const SNAPSHOT_TIME: Duration = Duration::from_secs(60);

/// How often that request is repeated.
const SNAPSHOT_AGAIN: Duration = Duration::from_secs(1);

/// When a group takes snapshots and purges its log.
#[derive(Clone, Debug)]
pub struct Options {
    /// Bytes applied since the last local snapshot after which there is a new one; up to
    /// [`LARGE_OVERLAYS`] times as many while the overlays or the catalog that it would hold are large.
    pub snapshot_log_bytes: u64,
    /// Age of the last local snapshot after which there is a new one, if anything was applied.
    pub snapshot_age: Duration,
    /// Bytes of log that a member may lack and still be sent; beyond them it gets a snapshot.
    pub member_lag_bytes_max: u64,
    /// Bytes of log that are kept for an archive that lags; none: there is no archive.
    pub archive_log_bytes_max: Option<u64>,
    /// Bytes of a database's overlay at which its writes wait.
    pub overlay_bytes_max: Option<u64>,
}

impl Default for Options {
    fn default() -> Options {
        // 64 MiB replay in well under a second; the file is written in the background.
        Options {
            snapshot_log_bytes: 64 << 20,
            snapshot_age: Duration::from_secs(600),
            // Twice the largest transaction.
            member_lag_bytes_max: 512 << 20,
            archive_log_bytes_max: None,
            overlay_bytes_max: None,
        }
    }
}

/// The most ticks that pass without an attempt.
const ATTEMPTS_APART_MAX: u32 = 32;

/// Backoff for one local snapshot. On a nearly full disk, each attempt fills the disk and is then deleted, so
/// retrying every second would waste much disk bandwidth.
#[derive(Default)]
struct Attempts {
    backoff: Backoff<2, ATTEMPTS_APART_MAX>,
    overlay_bytes: u64,
}

impl Attempts {
    /// Whether to try at this tick. Attempts back off, unless the snapshot would now be smaller.
    fn is_time(&mut self, overlay_bytes: u64) -> bool {
        let is_time = self.backoff.allows() || overlay_bytes < self.overlay_bytes / 4 * 3;
        if is_time {
            // Assume failure. A success ends the attempts anyway.
            self.backoff.tried(true);
            self.overlay_bytes = overlay_bytes;
        }
        is_time
    }
}

/// The index up to which Raft was asked to purge. Raft purges all of that or nothing, and nothing while a
/// connected member still needs some of it.
#[derive(Default)]
struct Purges {
    told: u64,
}

impl Purges {
    /// Returns the next purge index. `slowest` is the matched index of the slowest member that can catch up.
    ///
    /// INVARIANT: the index does not advance until the previous purge is done, except for what `must_go`
    /// regardless of lagging members. Otherwise a member that stays a few snapshots behind would never reach
    /// it, and the log would grow forever. Tested by `a_member_with_a_constant_lag_does_not_stop_purges`.
    /// INVARIANT: it also does not advance while a member receives a snapshot. Otherwise that member would
    /// need the next snapshot at once, and so on forever. Tested by
    /// `the_log_behind_a_snapshot_stays_while_that_is_sent`.
    fn next(&mut self, wanted: u64, purged: u64, slowest: u64, must_go: impl FnOnce() -> u64) -> u64 {
        self.told = match self.told > purged || slowest < purged {
            true => wanted.min(self.told.max(must_go())),
            false => wanted,
        };
        self.told
    }
}

impl Group {
    /// Writes a local snapshot and purges the log whenever enough log has accumulated.
    pub async fn keep_log_short(self: Arc<Group>, stop: CancellationToken) {
        let options = &self.options;
        let mut last = Instant::now();
        // For a requested snapshot: the applied bytes that it will cover, and the index that marks it as
        // done.
        let mut asked: Option<(u64, u64)> = None;
        // The newest snapshot, and the index up to which the log may be purged. That is the previous
        // snapshot, so that lagging members can catch up. In an idle group it is the newest snapshot, because
        // all groups share the log files and an idle group must not pin those of a busy one.
        let (mut newest, mut before) = (0, 0);
        let (mut attempts, mut purges) = (Attempts::default(), Purges::default());
        let mut ticks = orion_core::tasks::every(Duration::from_secs(1));
        while stop.run_until_cancelled(ticks.tick()).await.is_some() {
            let written = self.metrics().snapshot.map_or(0, |id| id.index);
            if let Some((bytes, _)) = asked.take_if(|(_, index)| written >= *index) {
                self.snapshot_bytes.store(bytes, Ordering::Relaxed);
                last = Instant::now();
                before = newest;
                attempts = Attempts::default();
            }
            newest = written;
            let applied = self.catalog.applied_bytes.load(Ordering::Relaxed);
            let since = applied - self.snapshot_bytes.load(Ordering::Relaxed);
            let is_old = last.elapsed() >= options.snapshot_age;
            if (is_old && since == 0) || self.keeps_log_of_others(before) {
                before = newest;
            }
            // Retry on every tick, because a lagging member or the archive may have caught up.
            self.let_log_go(before, newest, &mut purges).await;
            // On a full disk, the oldest log segments may be the only space that can be freed.
            let lacks_space = !self.log.is_writable();
            // A snapshot that is larger than the log that it replaces would write more than it saves.
            let least = options.snapshot_log_bytes;
            let size = self.catalog.overlay_bytes() + self.catalog.snapshot_bytes();
            let enough = (2 * size).clamp(least, least.saturating_mul(LARGE_OVERLAYS));
            if since < enough && !(since > 0 && (is_old || lacks_space || self.keeps_log_of_others(newest))) {
                continue;
            }
            if !lacks_space && !attempts.is_time(self.catalog.overlay_bytes()) {
                continue;
            }
            // Raft ignores the request while it writes a snapshot. That one may be too old, so ask again.
            asked.get_or_insert((applied, self.applied_index().0));
            if let Err(error) = self.raft.trigger().snapshot().await {
                tracing::error!(group = %self.name, %error, "could not request a local snapshot");
            }
        }
    }

    /// Whether this group's entries after `index` pin a large amount of other groups' log on disk.
    ///
    /// INVARIANT: such a group does not wait for its own size or age threshold. A busy neighbour can write
    /// many gigabytes in that time. Tested by `a_quiet_group_keeps_little_log_of_a_busy_one`.
    pub(crate) fn keeps_log_of_others(&self, index: u64) -> bool {
        let much = self.options.snapshot_log_bytes.saturating_mul(LARGE_OVERLAYS);
        // Act well before the archive's limit would purge the entries unarchived.
        let of_archive = self.options.archive_log_bytes_max.map_or(much, |bytes| bytes / 4);
        self.log.bytes_of_others(index) > much.min(of_archive)
    }

    /// Purges the log. With other members, the log since the previous snapshot is kept, unless all members
    /// have it or the disk is full. A member that lags further gets a snapshot.
    ///
    /// LIMIT: the log since the second newest local snapshot, or twice `member_lag_bytes_max` for a connected
    /// member. Tested by `a_member_whose_disk_stalls_does_not_keep_the_leaders_log`.
    async fn let_log_go(&self, before: u64, newest: u64, purges: &mut Purges) {
        let metrics = self.metrics();
        let members = metrics.replication.iter().flatten();
        let members =
            members.map(|(node, matched)| (NodeId(*node), matched.as_ref().map_or(0, |id| id.index)));
        let Some(peers) = self.peers.as_ref().filter(|_| self.log.is_writable()) else {
            return self.purge(newest, identity).await;
        };
        let all_have = members.clone().map(|(_, index)| index).min().unwrap_or(0);
        let (reachable, purged) = (self.reachable(), metrics.purged.map_or(0, |id| id.index));
        // One that installs a snapshot answers no heartbeat meanwhile.
        let is_there = |node| reachable.contains(&node) || peers.links.takes_snapshot(node);
        let coming = members.filter(|(node, _)| is_there(*node) && !self.is_peer_full(*node));
        let slowest = coming.map(|(_, index)| index).min().unwrap_or(purged);
        let must_go = || self.log.index_before(self.options.member_lag_bytes_max);
        let pace = |wanted| purges.next(wanted, purged, slowest, must_go);
        self.purge(before.max(all_have).min(newest), pace).await;
    }

    /// Purges the log up to `upto`, or as far as `pace` allows. Keeps unarchived entries unless the disk is
    /// full.
    ///
    /// INVARIANT: only this function purges a leader's log, so that no other code can cause a gap in the
    /// archive. Tested by `a_new_member_makes_no_gap_in_the_archive`.
    ///
    /// LIMIT: at most `archive_log_bytes_max` of log is kept for the archive.
    pub(super) async fn purge(&self, upto: u64, pace: impl FnOnce(u64) -> u64) {
        let upto = pace(match self.options.archive_log_bytes_max {
            Some(bytes) if self.log.is_writable() => {
                let archived = self.archived_below().saturating_sub(1);
                upto.min(archived.max(self.log.index_before(bytes)))
            }
            _ => upto,
        });
        if upto <= self.metrics().purged.map_or(0, |id| id.index) {
            return;
        }
        // Before any stream is cut: else Raft would begin the next one where that ended.
        if let Err(error) = self.raft.trigger().purge_log(upto).await {
            tracing::error!(group = %self.name, %error, "could not purge the log");
        }
        // Raft keeps the entries that a connected member needs until its stream is cut. Do not cut for a
        // small lag: all members behind a large transaction would get a snapshot instead of its chunks, and
        // no quorum would have those chunks.
        self.log_goes.send_replace(match self.log.is_writable() {
            true => upto.min(self.log.index_before(self.options.member_lag_bytes_max)),
            false => upto,
        });
    }

    /// Writes a local snapshot now and waits for it.
    pub async fn snapshot(&self) -> Result<(), Error> {
        let index = self.catalog.applied_index.load(Ordering::Acquire);
        let stopped = |error: &dyn std::fmt::Display| Error::Stopped(error.to_string());
        let deadline = Instant::now() + SNAPSHOT_TIME;
        loop {
            // Raft ignores the request while it writes a snapshot, which may be too old.
            let asked = self.raft.trigger().snapshot().await;
            asked.map_err(|error| stopped(&error))?;
            let wait = self.raft.wait(Some(SNAPSHOT_AGAIN));
            let done = wait.metrics(
                |metrics| metrics.snapshot.is_some_and(|id| id.index >= index),
                "local snapshot",
            );
            match done.await {
                Ok(_) => return Ok(()),
                Err(error) if Instant::now() >= deadline => return Err(stopped(&error)),
                Err(_) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_with_a_constant_lag_does_not_stop_purges() {
        const KEPT: u64 = 13;
        const LAG_MAX: u64 = 50;
        // An entry a tick. The last one stands still.
        for lag in [5, 20, 45, u64::MAX] {
            let (mut purges, mut purged) = (Purges::default(), 0);
            for last in LAG_MAX..1000 {
                let (has, must_go) = (last.saturating_sub(lag), last - LAG_MAX);
                let told = purges.next(last - KEPT, purged, has, || must_go);
                if has >= told || has < must_go {
                    purged = told;
                }
                assert!(last - purged <= 2 * LAG_MAX, "{lag} behind at {last}");
            }
        }
    }

    #[test]
    fn the_log_behind_a_snapshot_stays_while_that_is_sent() {
        let mut purges = Purges::default();
        assert_eq!(purges.next(100, 0, 0, || 0), 100);
        assert_eq!(purges.next(200, 100, 7, || 0), 100);
        assert_eq!(purges.next(300, 100, 7, || 120), 120, "but not without a limit");
        assert_eq!(purges.next(400, 120, 150, || 130), 400, "it has arrived");
    }

    #[test]
    fn a_snapshot_that_does_not_come_is_asked_for_less_often_until_it_would_be_smaller() {
        let mut attempts = Attempts::default();
        let ticks = Vec::from_iter((0..100).filter(|_| attempts.is_time(1000)));
        assert_eq!(ticks, [0, 2, 5, 10, 19, 36, 69]);
        assert!(attempts.is_time(700));
    }
}
