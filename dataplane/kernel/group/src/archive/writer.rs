//! The [`Archiver`] copies a group's committed entries to the archive while this node is the leader. It also
//! tracks the *loss window*: the age of the oldest unarchived entry. The [parent module](super) describes the
//! protocol.

use super::chain::{Chain, Put};
use super::maintenance::Maintenance;
use super::object::{self, ArchiveId, OBJECT_BYTES, Object};
use super::snapshotter::Snapshotter;
use super::{Error, snapshots};
use crate::group::Group;
use openraft::EntryPayload;
use openraft::entry::RaftEntry;
use orion_core::clock::now_ms;
use orion_core::entry::{Archived, Kind, Proposal};
use orion_core::error_chain;
use orion_raft::raft::Entry;
use orion_storage::store::Store;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use tokio::sync::SetOnce;
use tokio::task::JoinError;
use tokio_util::sync::CancellationToken;

/// Settings of the archiver.
#[derive(Clone, Debug)]
pub struct Options {
    /// How often new entries are archived. Losing all disks loses about this much time of writes.
    pub interval: Duration,
    /// How many bytes of log are kept for a lagging archive. Beyond that, the archive gets a gap.
    pub log_bytes_max: u64,
    /// How long archived data is kept.
    pub retention: Duration,
    /// A new snapshot is taken when the newest is this old, unless the archive has no change any more.
    pub snapshot_age: Duration,
    /// With fewer entries than this since the newest snapshot, the next one [waits
    /// longer](Self::snapshot_age_of).
    pub few_entries: u64,
    /// A new snapshot is taken after this many archived bytes. That bounds what a recovery must replay.
    pub snapshot_bytes: u64,
    /// How often the leader proposes a progress marker (`Archived`), which lets members purge their logs.
    pub tell: Duration,
    /// How long a group must be idle before its last progress marker is archived too.
    pub quiet: Duration,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            interval: Duration::from_secs(1),
            // A few minutes of the heaviest load, or days of a light one.
            log_bytes_max: 1 << 30,
            retention: Duration::from_secs(168 * 3600),
            snapshot_age: Duration::from_secs(3600),
            // A recovery fetches fewer objects for these than for an hour of steady writes.
            few_entries: 1000,
            // A recovery replays this much in a few seconds.
            snapshot_bytes: 512 << 20,
            tell: Duration::from_secs(10),
            // This costs one object each time a group becomes idle.
            quiet: Duration::from_secs(600),
        }
    }
}

impl Options {
    /// The age at which a snapshot with `entries` after it is followed by another. A snapshot and its
    /// maintenance cost about seven requests, which is more than half an hour of a quiet group's log costs.
    /// The archive is only cut at snapshots, so a short retention limits the wait.
    pub fn snapshot_age_of(&self, entries: u64) -> Duration {
        match entries < self.few_entries {
            true => (self.retention / 24).clamp(self.snapshot_age, self.snapshot_age.saturating_mul(6)),
            false => self.snapshot_age,
        }
    }
}

/// The format level from which the log may have heartbeats.
const HEARTBEAT_FORMAT: u32 = 5;

/// The delay after a failure.
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// The timeout for archiving the last entries at shutdown.
const LAST: Duration = Duration::from_secs(5);

/// Archive statistics for metrics.
#[derive(Debug, Default)]
pub struct Counters {
    /// The number of objects written.
    pub objects: AtomicU64,
    /// The total size of the objects written.
    pub bytes: AtomicU64,
    /// The number of failed attempts.
    pub failures: AtomicU64,
    /// How often the log was purged before it was archived.
    pub gaps: AtomicU64,
    /// The number of snapshots uploaded.
    pub snapshots: AtomicU64,
    /// The number of objects deleted by retention.
    pub deleted: AtomicU64,
    /// The number of objects merged into bundles.
    pub merged: AtomicU64,
    /// The first index that the last maintenance has left in the archive.
    pub(super) kept_from: AtomicU64,
    /// The start of the loss window. `None` if everything is archived.
    lacking: Mutex<Option<Instant>>,
}

impl Counters {
    /// The age of the oldest unarchived entry that the archiver has seen. Losing all disks would lose the
    /// writes of this period.
    pub fn loss_window(&self) -> Duration {
        self.lacking
            .lock()
            .map_or(Duration::ZERO, |since| since.elapsed())
    }
}

/// Archives one group while this node is its leader.
pub struct Archiver {
    group: Arc<Group>,
    chain: Chain,
    options: Options,
    counters: Arc<Counters>,
    /// Takes snapshots. The caller runs it as a separate task.
    pub snapshotter: Snapshotter,
    /// Deletes and merges old objects. The caller runs it as a separate task.
    pub maintenance: Maintenance,
    lead: Option<Lead>,
    /// On a follower: the applied index, and when it last changed or the archive was last checked.
    follows: (u64, Instant),
    doubt: Doubt,
    /// The last logged failure, so that a persistent failure is logged once.
    said: Option<String>,
    foreground: Handle,
}

/// Tracks since when a member has applied entries without learning of archive progress. This may overestimate
/// the lag, because progress is announced only once per [`Options::tell`].
#[derive(Debug, Default)]
struct Doubt {
    /// The last known `archived_below`, and the applied index at that time.
    heard: (u64, u64),
    since: Option<Instant>,
}

impl Doubt {
    fn note(&mut self, archived_below: u64, applied: u64) {
        if archived_below != self.heard.0 {
            // The progress marker itself may be the only unarchived entry, and losing it is harmless.
            self.end(archived_below, applied.min(archived_below));
        } else if applied > self.heard.1 {
            self.since.get_or_insert_with(Instant::now);
        }
    }

    fn end(&mut self, archived_below: u64, applied: u64) {
        (self.heard, self.since) = ((archived_below, applied), None);
    }
}

/// The applied index and the time of each poll that the archive has not yet caught up with.
#[derive(Debug, Default)]
struct AppliedHistory(VecDeque<(u64, Instant)>);

impl AppliedHistory {
    /// LIMIT: there is one poll per object, and the log keeps only a few dozen full objects for the archive.
    const MAX: usize = 1024;

    fn note(&mut self, applied: u64, at: Instant) {
        if self.0.len() < AppliedHistory::MAX {
            self.0.push_back((applied, at));
        }
    }

    /// Removes the polls that an archive ending before `next` covers, and returns the time of the newest.
    ///
    /// INVARIANT: the loss window of an archive that keeps pace is its lag, not the time since it was last
    /// fully caught up. Tested by `a_steady_lag_is_a_steady_loss_window`.
    fn passed(&mut self, next: u64) -> Option<Instant> {
        let many = self.0.partition_point(|(applied, _)| *applied < next);
        self.0.drain(..many).next_back().map(|(_, at)| at)
    }
}

/// The archiver's state while this node is the leader.
struct Lead {
    /// The term in which `next` was looked up, if this node held the leader lease then.
    term: Option<u64>,
    /// All entries before this index are archived.
    next: u64,
    /// All entries applied before this time are archived.
    complete: Instant,
    checks: AppliedHistory,
    /// When the newest snapshot was taken or requested, in Unix milliseconds. Looked up after the first
    /// object.
    snapshot_at_ms: Option<u64>,
    /// The approximate log index of that snapshot.
    snapshot_index: u64,
    /// The bytes archived since that snapshot.
    bytes: u64,
    /// The objects from this index on have only heartbeats and progress markers.
    idle_from: u64,
    told: (u64, Instant),
}

impl Lead {
    fn note_snapshot(&mut self) {
        (self.snapshot_at_ms, self.snapshot_index, self.bytes) = (Some(now_ms()), self.next, 0);
    }
}

impl Archiver {
    /// Creates the archiver of `group`, with its snapshotter and maintenance. Starts no task.
    pub fn new(group: Arc<Group>, store: Store, options: Options, counters: Arc<Counters>) -> Archiver {
        let archive_id = ArchiveId {
            group: group.name.clone(),
            incarnation: group.incarnation,
        };
        let chain = Chain { store, archive_id };
        let maintenance = Maintenance {
            chain: chain.clone(),
            catalog: Arc::clone(&group.catalog),
            retention: options.retention,
            counters: Arc::clone(&counters),
            due: Arc::default(),
        };
        Archiver {
            snapshotter: Snapshotter {
                group: Arc::clone(&group),
                chain: chain.clone(),
                counters: Arc::clone(&counters),
                order: Arc::default(),
                made: Arc::clone(&maintenance.due),
            },
            group,
            maintenance,
            chain,
            options,
            counters,
            lead: None,
            follows: (0, Instant::now()),
            doubt: Doubt::default(),
            said: None,
            foreground: Handle::current(),
        }
    }

    /// Waits until the store is `trusted`, and then [runs](Archiver::run). Until then the archiver writes
    /// nothing and only tracks the loss window.
    pub async fn run_when(mut self, trusted: Arc<SetOnce<()>>, stop: CancellationToken) {
        while !trusted.initialized() {
            if stop.is_cancelled() {
                return self.keep_window(self.has_led());
            }
            self.keep_window(self.group.serves());
            let trust = tokio::time::timeout(self.options.interval, trusted.wait());
            stop.run_until_cancelled(trust).await;
        }
        self.run(stop).await;
    }

    fn has_led(&self) -> bool {
        self.group.serves() || self.group.has_led_until_stop()
    }

    /// Updates the loss window before a poll.
    ///
    /// INVARIANT: the window opens before any request to the store, and a new leader does not reset it.
    /// Otherwise a leader that was elected or started during a store outage would report no window. Tested by
    /// `a_leader_that_never_reached_the_store_reports_its_loss_window`,
    /// `writes_count_as_unarchived_while_the_store_is_not_trusted_yet` and
    /// `a_new_leader_reports_archive_lag_from_before_its_term`.
    fn keep_window(&mut self, leads: bool) {
        let (known, applied) = (self.group.archived_below(), self.group.applied_index().0);
        self.doubt.note(known, applied);
        let lacking = &mut *self.counters.lacking.lock();
        if !leads || self.group.catalog.has_ended() {
            *lacking = None;
        } else if self.lead.is_none() && applied >= known {
            lacking.get_or_insert_with(|| self.doubt.since.unwrap_or_else(Instant::now));
        }
    }

    /// Runs until `stop` is cancelled. Before it returns, it tries to archive everything applied so far.
    ///
    /// INVARIANT: a leader that has handed over in order to stop does that too, because its successor may
    /// also be stopping. Tested by `a_leader_that_stops_archives_what_it_acknowledged`.
    ///
    /// INVARIANT: a group's lease does not depend on low-priority threads, or a busy node would lose it. Once
    /// the group has automatic failover, or writes wait for the archive, the archiver moves to the runtime
    /// that created it.
    async fn run(mut self, stop: CancellationToken) {
        self.group.fencing.give_below(0);
        let is_urgent = |it: &Archiver| {
            it.group.catalog.lease_length().is_some()
                || it.group.catalog.witnessed().is_some()
                || it.group.has_awaited_archive()
        };
        self.poll_until(&stop, is_urgent).await;
        if stop.is_cancelled() {
            return self.finish().await;
        }
        let moved = self.foreground.clone().spawn(async move {
            self.poll_until(&stop, |_| false).await;
            self.finish().await;
        });
        if let Err(Ok(panic)) = moved.await.map_err(JoinError::try_into_panic) {
            std::panic::resume_unwind(panic);
        }
    }

    /// Polls until `stop` is cancelled or `is_done` holds.
    async fn poll_until(&mut self, stop: &CancellationToken, is_done: fn(&Archiver) -> bool) {
        let mut ticks = orion_core::tasks::every(self.options.interval);
        while !is_done(self) {
            tokio::select! {
                biased;
                () = stop.cancelled() => break,
                _ = ticks.tick() => {}
                () = self.group.fencing.wanted() => {}
            }
            let applied = self.group.applied_index().0;
            if self.tick().await {
                self.group.fencing.give_below(applied + 1);
            } else {
                self.group.fencing.give_for_a_moment();
                stop.run_until_cancelled(tokio::time::sleep(RETRY_AFTER)).await;
            }
        }
    }

    async fn finish(&mut self) {
        // Entries that this misses stay in the loss window, which the node checks after it has stopped.
        let _ = tokio::time::timeout(LAST, self.poll_once(self.has_led())).await;
        self.group.fencing.give_below(u64::MAX);
    }

    /// Polls once. Returns false after a failure.
    pub async fn tick(&mut self) -> bool {
        self.poll_once(self.group.serves()).await
    }

    /// Polls once, as the leader if `leads` is true and otherwise as a follower. Returns false after a
    /// failure.
    pub async fn poll_once(&mut self, leads: bool) -> bool {
        self.keep_window(leads);
        if self.group.catalog.has_ended() {
            // The group's archive is being deleted.
            return true;
        }
        if !leads {
            self.lead = None;
            self.follow().await;
            return true;
        }
        match self.step().await {
            Ok(()) => {
                if self.said.take().is_some() {
                    tracing::info!(group = %self.group.name, "log archiving has resumed");
                }
                true
            }
            Err(Error::Sealed) => {
                self.group.retire_as_recovered();
                false
            }
            // INVARIANT: after a fork only the archive's history continues, because both histories would
            // write pages to the same bases. Tested by
            // `of_two_copies_of_a_data_directory_the_one_that_archives_later_serves_no_more`.
            Err(error @ Error::Forked { .. }) => {
                let advice = "a copy of a data directory has run against this object store; keep both directories, and see \"Two copies\" in docs/operate/backup.md";
                self.group.retire(format!("{error}; {advice}"));
                false
            }
            Err(error) => {
                self.counters.failures.fetch_add(1, Relaxed);
                let what = orion_storage::store::Error::lasting_text(&error);
                if self.said.as_ref() != Some(&what) {
                    let text = error_chain::text(&error);
                    tracing::warn!(group = %self.group.name, "the log archive lags because archiving failed; retrying: {text}");
                    self.said = Some(what);
                }
                // Another leader may have extended the chain, so look up its end again.
                self.lead = None;
                false
            }
        }
    }

    /// Archives the applied entries, requests a snapshot if one is due, and announces the progress.
    ///
    /// INVARIANT: the loop stops at the index that was applied when it began, however fast the log grows.
    /// Otherwise snapshots and progress markers would starve. Tested by
    /// `an_archiver_pass_under_load_writes_one_object`.
    async fn step(&mut self) -> Result<(), Error> {
        let mut lead = match self.lead.take() {
            Some(lead) => lead,
            None => self.begin().await?,
        };
        let due = self.group.applied_index().0;
        let mut is_more = true;
        while is_more {
            let before = lead.next;
            is_more = self.one(&mut lead).await? && lead.next <= due;
            if lead.next != before && self.group.certain_term() != lead.term {
                // INVARIANT: an object begins only where another one ended. A leader that was paused for long
                // may have put an object into a range that was merged meanwhile. It must not continue after
                // that object.
                let Lead { term, next, .. } = self.begin().await?;
                (lead.term, lead.next) = (term, next);
            }
        }
        self.keep(&mut lead).await?;
        self.tell(&mut lead);
        self.lead = Some(lead);
        Ok(())
    }

    /// Followers learn of archive progress from markers in the log, and no marker covers the last marker. In
    /// an idle group, that entry would forever pin the log that all groups of the node share. So an idle
    /// follower checks the end of the archive itself, once.
    async fn follow(&mut self) {
        let applied = self.group.applied_index().0;
        if self.follows.0 != applied {
            self.follows = (applied, Instant::now());
        }
        if applied < self.group.archived_below() {
            return;
        }
        // The leader archives the marker after half of this wait, or at once if the marker blocks a purge.
        let waited = self.follows.1.elapsed();
        if waited < 2 * self.options.quiet && !(waited >= self.options.tell && self.blocks_log_purge()) {
            return;
        }
        self.follows.1 = Instant::now();
        match self.end().await {
            Ok(Some(end)) => self.group.note_archived(end),
            Ok(None) => {}
            Err(error) => {
                tracing::debug!(group = %self.group.name, error = error_chain::text(&error), "could not determine the end of the log archive");
            }
        }
    }

    /// Whether entries that are not known to be archived pin a large amount of other groups' log.
    fn blocks_log_purge(&self) -> bool {
        self.group
            .keeps_log_of_others(self.group.archived_below().saturating_sub(1))
    }

    /// Returns the index after the newest object, if one begins at `archived_below` or later.
    async fn end(&self) -> Result<Option<u64>, Error> {
        let Some(newest) = self.chain.parts(self.group.archived_below()).await?.pop() else {
            return Ok(None);
        };
        match self.chain.get(newest.first).await? {
            Some(object) => self.behind(newest.first, &object).await.map(Some),
            None => Ok(None),
        }
    }

    /// Finds the index at which to continue the chain.
    async fn begin(&self) -> Result<Lead, Error> {
        let term = self.group.certain_term();
        let known = self.group.archived_below();
        let next = match self.resumption(known).await {
            Ok(next) => next,
            // Treat the damage as a gap: a new snapshot makes the group recoverable again.
            Err(error @ Error::Damaged { .. }) => {
                tracing::error!(group = %self.group.name, error = error_chain::text(&error), "the newest object of the log archive is damaged");
                self.snapshotter.make().await?
            }
            Err(error) => return Err(error),
        };
        let now = Instant::now();
        Ok(Lead {
            term,
            next,
            complete: now,
            checks: AppliedHistory::default(),
            snapshot_at_ms: None,
            snapshot_index: 0,
            bytes: 0,
            idle_from: next,
            told: (known, now),
        })
    }

    /// Returns the index after the newest object. The log claims that all entries before `known` are
    /// archived.
    ///
    /// INVARIANT: the store overrides that claim, because it may be a copy that lacks the newest objects.
    /// Tested by `entries_that_a_copy_of_the_store_lacks_are_archived_again`.
    async fn resumption(&self, known: u64) -> Result<u64, Error> {
        if let Some(end) = self.end().await? {
            return Ok(end);
        }
        let reach = self.chain.reach().await?;
        if reach < known {
            tracing::warn!(group = %self.group.name, from = reach, to = known, "the object store lacks entries that were archived; archiving them again");
        }
        Ok(reach.min(known))
    }

    /// Compares an existing object with this member's log, and returns the index after the object.
    ///
    /// INVARIANT: a member never continues a chain whose history differs from its own.
    async fn behind(&self, first: u64, object: &Object) -> Result<u64, Error> {
        let Object::Entries(entries) = object else {
            return Err(Error::Sealed);
        };
        let last = entries.last().map_or(first, |last| last.index);
        let forked = |index| Error::Forked {
            path: self.chain.archive_id.object(first),
            index,
        };
        // A leader that holds the lease has applied every entry that any member can have archived.
        let has_all = self.group.certain_term().is_some();
        let applied = self.group.applied_index().0;
        let own = self.entries(first, last.min(applied)).await?;
        let from = own.first().map_or(0, RaftEntry::index);
        let theirs = entries.entries.iter().skip_while(|entry| entry.index() < from);
        if let Some((own, _)) = own.iter().zip(theirs).find(|(own, theirs)| !is_same(own, theirs)) {
            return Err(forked(own.index()));
        }
        if has_all && last > applied {
            return Err(forked(first.max(applied + 1)));
        }
        Ok(last + 1)
    }

    /// Archives as many entries as fit into one object. Returns true if more may be pending.
    async fn one(&mut self, lead: &mut Lead) -> Result<bool, Error> {
        let (now, until_ms, sent) = (Instant::now(), now_ms(), self.group.now());
        let applied = self.group.applied_index().0;
        if applied < lead.next {
            self.group.confirm_archived(applied + 1);
            self.complete(lead, now);
            return Ok(false);
        }
        self.counters.lacking.lock().get_or_insert(lead.complete);
        let entries = self.entries(lead.next, applied).await?;
        if entries.first().map(RaftEntry::index) != Some(lead.next) {
            self.counters.gaps.fetch_add(1, Relaxed);
            tracing::error!(group = %self.group.name, from = lead.next, "the log archive has a gap: entries were purged from the log before they were archived; continuing from a new snapshot");
            let end = lead.next;
            lead.next = self.snapshotter.make().await?;
            // INVARIANT: a recovery seals the end of the chain first, and then looks for a snapshot to seal
            // after. So either it sees this snapshot, or this read sees its first seal.
            if let Some(found) = self.chain.get(end).await? {
                self.behind(end, &found).await?;
            }
            lead.note_snapshot();
            return Ok(true);
        }
        let last = entries.last().map_or(lead.next, RaftEntry::index);
        let are_markers = entries.iter().all(is_note);
        if !entries.iter().all(|entry| is_note(entry) || is_heartbeat(entry)) {
            lead.idle_from = last + 1;
        }
        if last == applied
            && are_markers
            && lead.told.1.elapsed() < self.options.quiet
            && !self.blocks_log_purge()
        {
            // Losing progress markers is harmless, and archiving each would keep the group from becoming
            // idle.
            self.group.confirm_archived(applied + 1);
            self.complete(lead, now);
            return Ok(false);
        }
        // The timestamp is valid only if the object ends at the applied index and the lease is still held.
        let leads = lead.term.is_some() && self.group.certain_term() == lead.term;
        let until_ms = if last == applied && leads { until_ms } else { 0 };
        let is_own = entries.iter().any(|entry| is_unique(entry, lead.term));
        let archive_id = self.chain.archive_id.clone();
        let encoded = tokio::task::spawn_blocking(move || object::encode(&archive_id, &entries, until_ms));
        let encoded = encoded.await.map_err(|_| Error::Stopped)?;
        let bytes = encoded.len() as u64;
        fail::fail_point!("archive::before_put");
        let put = self.chain.create(lead.next, encoded).await?;
        fail::fail_point!("archive::after_put");
        // An identical object may be older than this attempt, so it renews no lease.
        let is_created = matches!(put, Put::Created);
        lead.next = match put {
            Put::Exists(found) => self.behind(lead.next, &found).await?,
            Put::Created | Put::Identical => {
                self.counters.objects.fetch_add(1, Relaxed);
                self.counters.bytes.fetch_add(bytes, Relaxed);
                if is_own {
                    self.group.fencing.give_for_a_moment();
                }
                last + 1
            }
        };
        lead.checks.note(applied, now);
        let passed = lead.checks.passed(lead.next);
        if let Some(at) = passed.filter(|_| is_created) {
            self.group.renew_lease(sent, now - at, last);
        }
        self.group.note_archived(lead.next);
        self.group.confirm_archived(lead.next.min(applied + 1));
        match are_markers {
            // Followers detect this progress themselves. Announcing it would add yet another marker.
            true => lead.told = (lead.next, Instant::now()),
            false => lead.bytes += bytes,
        }
        match passed {
            _ if lead.next > applied => self.complete(lead, now),
            Some(at) => (lead.complete, *self.counters.lacking.lock()) = (at, Some(at)),
            None => {}
        }
        Ok(lead.next <= applied)
    }

    fn complete(&mut self, lead: &mut Lead, when: Instant) {
        self.doubt
            .end(self.group.archived_below(), self.group.applied_index().0);
        (lead.complete, lead.checks) = (when, AppliedHistory::default());
        *self.counters.lacking.lock() = None;
    }

    async fn entries(&self, first: u64, last: u64) -> Result<Vec<Entry>, Error> {
        let group = Arc::clone(&self.group);
        let read = tokio::task::spawn_blocking(move || group.entries(first, last, OBJECT_BYTES));
        Ok(read.await.map_err(|_| Error::Stopped)??)
    }

    /// Requests a snapshot if one is due.
    ///
    /// INVARIANT: an idle group goes on taking snapshots until its last change has left the archive, which is
    /// only cut at snapshots. Tested by `an_idle_group_cuts_its_last_change_from_the_archive_and_then_rests`.
    async fn keep(&self, lead: &mut Lead) -> Result<(), Error> {
        let keeps_changes = self.counters.kept_from.load(Relaxed) < lead.idle_from
            && self.group.catalog.format_level() >= HEARTBEAT_FORMAT;
        if (lead.bytes == 0 && !keeps_changes) || self.snapshotter.is_ordered() {
            return Ok(());
        }
        let newest = match lead.snapshot_at_ms {
            Some(at_ms) => at_ms,
            None => {
                let all = snapshots::list(&self.chain.store, &self.chain.archive_id).await?;
                // Without a snapshot, count from the creation of the oldest database. Counting from the
                // election would never yield a snapshot if leaders change more often than snapshots are due.
                let made = || {
                    self.group
                        .catalog
                        .all()
                        .iter()
                        .map(|database| database.created_at_ms)
                        .min()
                };
                lead.snapshot_index = all.last().map_or(0, |newest| newest.index);
                let newest = all.last().map(|newest| newest.taken_at_ms);
                newest.or_else(made).unwrap_or_else(now_ms)
            }
        };
        lead.snapshot_at_ms = Some(newest);
        // A stamp from a clock that was ahead must not put off the next snapshot.
        let age = now_ms().abs_diff(newest);
        let entries = lead.next.saturating_sub(lead.snapshot_index);
        let is_old = u128::from(age) >= self.options.snapshot_age_of(entries).as_millis();
        if !is_old && lead.bytes < self.options.snapshot_bytes {
            return Ok(());
        }
        if lead.bytes == 0 {
            // The snapshot follows this entry, so that it has a new index and the newest object has no data.
            // If the proposal is lost, the next poll repeats it.
            let _ = self.group.propose(Proposal::new(Kind::Heartbeat(())), |_| ());
            return Ok(());
        }
        self.snapshotter.order();
        lead.note_snapshot();
        Ok(())
    }

    /// Proposes a progress marker. Members may purge their logs up to it, and the next leader continues from
    /// it.
    fn tell(&self, lead: &mut Lead) {
        let (told, at) = lead.told;
        if !self.group.has_peers() || told >= lead.next || at.elapsed() < self.options.tell {
            return;
        }
        let note = Kind::Archived(Archived { below: lead.next });
        // If the proposal is lost, the next marker replaces it.
        if self.group.propose(Proposal::new(note), |_| ()).is_ok() {
            lead.told = (lead.next, Instant::now());
        }
    }
}

/// Whether two entries are identical. Equal log ids are not enough: two copies of one disk elect themselves
/// for the same term.
fn is_same(one: &Entry, other: &Entry) -> bool {
    let same_payload = match (&one.payload, &other.payload) {
        (EntryPayload::Normal(one), EntryPayload::Normal(other)) => one.command == other.command,
        (one, other) => std::mem::discriminant(one) == std::mem::discriminant(other),
    };
    one.log_id() == other.log_id() && same_payload
}

/// Whether no copy of this member can have the entry, given that this member is the leader in `term`.
fn is_unique(entry: &Entry, term: Option<u64>) -> bool {
    let EntryPayload::Normal(proposal) = &entry.payload else {
        return false;
    };
    let mut kinds = proposal.command.each().iter().flat_map(|command| &command.kind);
    kinds.any(|kind| matches!(kind, Kind::Commit(_) | Kind::Materialized(_)))
        && Some(entry.log_id().leader_id.term) == term
}

fn is_heartbeat(entry: &Entry) -> bool {
    matches!(&entry.payload, EntryPayload::Normal(it) if matches!(it.command.kind, Some(Kind::Heartbeat(()))))
}

/// Whether an entry is a progress marker of the archive, or of an idle standby.
fn is_note(entry: &Entry) -> bool {
    match &entry.payload {
        EntryPayload::Normal(proposal) => match &proposal.command.kind {
            Some(Kind::Follow(follow)) => follow.steps.is_empty(),
            kind => matches!(kind, Some(Kind::Archived(_))),
        },
        EntryPayload::Blank | EntryPayload::Membership(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_steady_lag_is_a_steady_loss_window() {
        let (mut checks, began) = (AppliedHistory::default(), Instant::now());
        let at = |second| began + Duration::from_secs(second);
        // Ten entries a second, of which the archive lacks the last 25.
        for second in 3..2000 {
            checks.note(10 * second, at(second));
            assert_eq!(
                checks.passed(10 * second - 24),
                (second >= 6).then(|| at(second - 3))
            );
        }
    }
}
