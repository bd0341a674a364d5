//! The archiver: brings a group's committed entries into the archive while this node leads it. See the head of this module.

use super::chain::Chain;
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
use tokio::sync::SetOnce;
use tokio_util::sync::CancellationToken;

/// How a log is archived.
#[derive(Clone, Debug)]
pub struct Options {
    /// How often: about what is lost if all disks are.
    pub interval: Duration,
    /// Bytes of log that are kept for an archive that lags. Past it there is a gap.
    pub log_bytes_max: u64,
    /// How long what is archived stays.
    pub retention: Duration,
    /// Age of the newest snapshot after which there is another, if anything was archived since.
    pub snapshot_age: Duration,
    /// Archived bytes after which there is another, because all behind the newest is replayed at a recovery.
    pub snapshot_bytes: u64,
    /// How often members are told what need not be kept in their logs.
    pub tell: Duration,
    /// How long nothing happens in a group before the note that they were told by is archived too.
    pub quiet: Duration,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            interval: Duration::from_secs(1),
            // Some minutes of the heaviest load, and days of a light one.
            log_bytes_max: 1 << 30,
            retention: Duration::from_secs(168 * 3600),
            snapshot_age: Duration::from_secs(3600),
            // Replayed in a few seconds.
            snapshot_bytes: 512 << 20,
            tell: Duration::from_secs(10),
            // An object for each time that a group comes to rest.
            quiet: Duration::from_secs(600),
        }
    }
}

/// Pause after a failure.
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// How long the last object may take at a stop.
const LAST: Duration = Duration::from_secs(5);

/// What was done, for metrics.
#[derive(Debug, Default)]
pub struct Counters {
    /// Objects written.
    pub objects: AtomicU64,
    /// Their bytes.
    pub bytes: AtomicU64,
    /// Attempts that failed.
    pub failures: AtomicU64,
    /// Times the log had been let go before it was archived.
    pub gaps: AtomicU64,
    /// Snapshots written.
    pub snapshots: AtomicU64,
    /// Objects that went because they were old.
    pub deleted: AtomicU64,
    /// Objects that were merged into larger ones.
    pub merged: AtomicU64,
    /// Since when something is not archived.
    lacking: Mutex<Option<Instant>>,
}

impl Counters {
    /// Age of the oldest entry that is not archived, as far as the archiver looked: what would be lost with all disks.
    pub fn loss_window(&self) -> Duration {
        self.lacking
            .lock()
            .map_or(Duration::ZERO, |since| since.elapsed())
    }
}

/// Archives one group while this node leads it.
pub struct Archiver {
    group: Arc<Group>,
    chain: Chain,
    options: Options,
    counters: Arc<Counters>,
    /// Makes snapshots, by a task of its own.
    pub snapshotter: Snapshotter,
    /// What is done after each snapshot, by a task of its own.
    pub maintenance: Maintenance,
    lead: Option<Lead>,
    /// What was applied when this member, which does not lead, last saw something new, and when that was.
    follows: (u64, Instant),
    doubt: Doubt,
    /// What was said of a failure that lasts.
    said: Option<String>,
}

/// Since when a member applies entries, and hears of no progress of the archive. They may lack for less: it hears each [`Options::tell`].
#[derive(Debug, Default)]
struct Doubt {
    /// What it heard last, and what was applied then.
    heard: (u64, u64),
    since: Option<Instant>,
}

impl Doubt {
    fn note(&mut self, archived_below: u64, applied: u64) {
        if archived_below != self.heard.0 {
            // The note by which it heard may be the only entry that lacks, which nobody misses.
            self.end(archived_below, applied.min(archived_below));
        } else if applied > self.heard.1 {
            self.since.get_or_insert_with(Instant::now);
        }
    }

    fn end(&mut self, archived_below: u64, applied: u64) {
        (self.heard, self.since) = ((archived_below, applied), None);
    }
}

/// What was applied at the looks that the archive has not caught up with, and when those were.
#[derive(Debug, Default)]
struct AppliedHistory(VecDeque<(u64, Instant)>);

impl AppliedHistory {
    /// LIMIT: a look for each object, of which the log keeps some dozens for the archive.
    const MAX: usize = 1024;

    fn note(&mut self, applied: u64, at: Instant) {
        if self.0.len() < AppliedHistory::MAX {
            self.0.push_back((applied, at));
        }
    }

    /// When the newest one was of those that an archive has caught up with, which ends before `next`.
    ///
    /// INVARIANT: the loss window of an archive that keeps pace is its lag, not the time since it last had all. Tested by `a_steady_lag_is_a_steady_loss_window`.
    fn passed(&mut self, next: u64) -> Option<Instant> {
        let many = self.0.partition_point(|(applied, _)| *applied < next);
        self.0.drain(..many).next_back().map(|(_, at)| at)
    }
}

/// What it knows while this node leads.
struct Lead {
    /// The term in which it was looked up, if this node certainly led then.
    term: Option<u64>,
    /// Everything before this index is archived.
    next: u64,
    /// Everything that was applied by then is archived.
    complete: Instant,
    checks: AppliedHistory,
    /// The newest snapshot: when it was taken or ordered, ms since 1970. Looked up at the first object.
    snapshot_at_ms: Option<u64>,
    /// Bytes archived since.
    bytes: u64,
    told: (u64, Instant),
}

impl Archiver {
    pub fn new(group: Arc<Group>, store: Store, options: Options, counters: Arc<Counters>) -> Archiver {
        let archive_id = ArchiveId {
            group: group.name.clone(),
            incarnation: group.incarnation,
        };
        let chain = Chain { store, archive_id };
        let maintenance = Maintenance {
            chain: chain.clone(),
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
        }
    }

    /// Until the store is `trusted` nothing is written, and only the loss window is kept; then it [runs](Archiver::run).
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

    /// INVARIANT: the loss window opens before the store is asked, and not anew with each leader: one that was elected or started while
    /// that is away would report none. Tested by `a_leader_that_never_reached_the_store_reports_its_loss_window`,
    /// `a_store_that_is_not_trusted_yet_lacks_what_is_written` and `a_new_leader_reports_what_lacked_before_it_led`.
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

    /// Runs until `stop`; what was applied by then is archived first, if the store goes along.
    ///
    /// INVARIANT: also by a leader that has handed over in order to stop: its successor may stop too. Tested by
    /// `a_leader_that_stops_archives_what_it_acknowledged`.
    async fn run(mut self, stop: CancellationToken) {
        let mut ticks = tokio::time::interval(self.options.interval);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        self.group.fencing.give_below(0);
        loop {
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
        // What it does not get done stays in the loss window, which the node looks at when it has stopped.
        let _ = tokio::time::timeout(LAST, self.poll_once(self.has_led())).await;
        self.group.fencing.give_below(u64::MAX);
    }

    /// Looks once. False after a failure.
    pub async fn tick(&mut self) -> bool {
        self.poll_once(self.group.serves()).await
    }

    /// The same as one that `leads`, or does not.
    pub async fn poll_once(&mut self, leads: bool) -> bool {
        self.keep_window(leads);
        if self.group.catalog.has_ended() {
            // What there is goes.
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
                    tracing::info!(group = %self.group.name, "the log archive goes on");
                }
                true
            }
            Err(Error::Sealed) => {
                self.group.retire_as_recovered();
                false
            }
            // INVARIANT: of two histories only the archive's goes on: both would put their pages into the same bases. Tested by
            // `of_two_copies_of_a_data_directory_the_one_that_archives_later_serves_no_more`.
            Err(error @ Error::Forked { .. }) => {
                let advice = "a copy of a data directory has run on this object store; keep both, and see \"Two copies\" in docs/recovery.md";
                self.group.retire(format!("{error}; {advice}"));
                false
            }
            Err(error) => {
                self.counters.failures.fetch_add(1, Relaxed);
                let what = orion_storage::store::Error::lasting_text(&error);
                if self.said.as_ref() != Some(&what) {
                    let text = error_chain::text(&error);
                    tracing::warn!(group = %self.group.name, "the log archive lags, and is tried again: {text}");
                    self.said = Some(what);
                }
                // Somebody else may have gone on meanwhile.
                self.lead = None;
                false
            }
        }
    }

    /// INVARIANT: it ends with what was applied when it began, however fast the log grows: snapshots and the members' word come after
    /// it. Tested by `a_look_under_load_writes_one_object`.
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
                // INVARIANT: an object begins only where one before it ended. Who was away for long may have put one where
                // others had been merged meanwhile, and must not go on behind it.
                let Lead { term, next, .. } = self.begin().await?;
                (lead.term, lead.next) = (term, next);
            }
        }
        self.keep(&mut lead).await?;
        self.tell(&mut lead);
        self.lead = Some(lead);
        Ok(())
    }

    /// A member hears by notes in the log how far the archive is, and behind the last note is the note itself. In a group at rest
    /// it would keep the log of all groups of this node for ever: so this one looks how far the archive is, once.
    async fn follow(&mut self) {
        let applied = self.group.applied_index().0;
        if self.follows.0 != applied {
            self.follows = (applied, Instant::now());
        }
        if applied < self.group.archived_below() {
            return;
        }
        // The leader archives the note after half as long, or at once.
        let waited = self.follows.1.elapsed();
        if waited < 2 * self.options.quiet && !(waited >= self.options.tell && self.blocks_log_purge()) {
            return;
        }
        self.follows.1 = Instant::now();
        match self.end().await {
            Ok(Some(end)) => self.group.note_archived(end),
            Ok(None) => {}
            Err(error) => {
                tracing::debug!(group = %self.group.name, error = error_chain::text(&error), "how far the archive is cannot be seen");
            }
        }
    }

    /// Whether what is not known to be archived keeps much of the log of other groups.
    fn blocks_log_purge(&self) -> bool {
        self.group
            .keeps_log_of_others(self.group.archived_below().saturating_sub(1))
    }

    /// The index behind the newest object, if there is one.
    async fn end(&self) -> Result<Option<u64>, Error> {
        let Some(newest) = self.chain.parts(self.group.archived_below()).await?.pop() else {
            return Ok(None);
        };
        match self.chain.get(newest.first).await? {
            Some(object) => self.behind(newest.first, &object).await.map(Some),
            None => Ok(None),
        }
    }

    /// Finds out where to go on.
    async fn begin(&self) -> Result<Lead, Error> {
        let term = self.group.certain_term();
        let known = self.group.archived_below();
        let next = match self.resumption(known).await {
            Ok(next) => next,
            // It counts as a gap: a snapshot is put, and all is well from there on.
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
            bytes: 0,
            told: (known, now),
        })
    }

    /// Behind the newest object, of a member that was told that all before `known` is archived.
    ///
    /// INVARIANT: the store has the last word. It may be a copy that was made a moment too early. Tested by
    /// `what_a_copy_of_the_store_lacks_is_archived_again`.
    async fn resumption(&self, known: u64) -> Result<u64, Error> {
        if let Some(end) = self.end().await? {
            return Ok(end);
        }
        let reach = self.chain.reach().await?;
        if reach < known {
            tracing::warn!(group = %self.group.name, from = reach, to = known, "the object store lacks entries that were archived; they are archived again");
        }
        Ok(reach.min(known))
    }

    /// The index behind an object that is there.
    ///
    /// INVARIANT: the chain is not continued from a history that is not this member's.
    async fn behind(&self, first: u64, object: &Object) -> Result<u64, Error> {
        let Object::Entries(entries) = object else {
            return Err(Error::Sealed);
        };
        let last = entries.last().map_or(first, |last| last.index);
        let forked = |index| Error::Forked {
            path: self.chain.archive_id.object(first),
            index,
        };
        // A leader that nobody can have replaced has applied whatever anybody may have archived.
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

    /// Archives what fits into one object. True if there may be more.
    async fn one(&mut self, lead: &mut Lead) -> Result<bool, Error> {
        let (now, until_ms) = (Instant::now(), now_ms());
        let applied = self.group.applied_index().0;
        if applied < lead.next {
            self.complete(lead, now);
            return Ok(false);
        }
        self.counters.lacking.lock().get_or_insert(lead.complete);
        let entries = self.entries(lead.next, applied).await?;
        if entries.first().map(RaftEntry::index) != Some(lead.next) {
            self.counters.gaps.fetch_add(1, Relaxed);
            tracing::error!(group = %self.group.name, from = lead.next, "the log archive has a gap: it lagged for longer than the log is kept; it begins anew with a snapshot");
            let end = lead.next;
            lead.next = self.snapshotter.make().await?;
            // INVARIANT: whoever recovers the group seals the chain's end, and only then looks for a snapshot to seal behind. So it
            // sees this one, or its first seal is seen here.
            if let Some(found) = self.chain.get(end).await? {
                self.behind(end, &found).await?;
            }
            (lead.snapshot_at_ms, lead.bytes) = (Some(now_ms()), 0);
            return Ok(true);
        }
        let last = entries.last().map_or(lead.next, RaftEntry::index);
        let are_markers = entries.iter().all(is_note);
        if last == applied
            && are_markers
            && lead.told.1.elapsed() < self.options.quiet
            && !self.blocks_log_purge()
        {
            // Nobody misses these; with them a group would never come to rest.
            self.complete(lead, now);
            return Ok(false);
        }
        // Of an object that ends before, nobody knows which moment is whole, nor does a leader that is none any more.
        let leads = lead.term.is_some() && self.group.certain_term() == lead.term;
        let until_ms = if last == applied && leads { until_ms } else { 0 };
        let is_own = entries.iter().any(|entry| is_unique(entry, lead.term));
        let archive_id = self.chain.archive_id.clone();
        let encoded = tokio::task::spawn_blocking(move || object::encode(&archive_id, &entries, until_ms));
        let encoded = encoded.await.map_err(|_| Error::Stopped)?;
        let bytes = encoded.len() as u64;
        fail::fail_point!("archive::before_put");
        let found = self.chain.put(lead.next, encoded).await?;
        fail::fail_point!("archive::after_put");
        lead.next = match found {
            Some(found) => self.behind(lead.next, &found).await?,
            None => {
                self.counters.objects.fetch_add(1, Relaxed);
                self.counters.bytes.fetch_add(bytes, Relaxed);
                if is_own {
                    self.group.fencing.give_for_a_moment();
                }
                last + 1
            }
        };
        self.group.note_archived(lead.next);
        match are_markers {
            // Members find it out by themselves: told again, they would have another note.
            true => lead.told = (lead.next, Instant::now()),
            false => lead.bytes += bytes,
        }
        lead.checks.note(applied, now);
        match lead.checks.passed(lead.next) {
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

    /// Orders a snapshot, when it is time.
    async fn keep(&self, lead: &mut Lead) -> Result<(), Error> {
        if lead.bytes == 0 || self.snapshotter.is_ordered() {
            return Ok(());
        }
        let newest = match lead.snapshot_at_ms {
            Some(at_ms) => at_ms,
            None => {
                let all = snapshots::list(&self.chain.store, &self.chain.archive_id).await?;
                // Without any the chain goes back to its beginning. Not this leader's time: leaders may change more often than one is due.
                let made = || {
                    self.group
                        .catalog
                        .all()
                        .iter()
                        .map(|database| database.created_at_ms)
                        .min()
                };
                let newest = all.last().map(|newest| newest.taken_at_ms);
                newest.or_else(made).unwrap_or_else(now_ms)
            }
        };
        lead.snapshot_at_ms = Some(newest);
        let age = now_ms().saturating_sub(newest);
        let is_old = u128::from(age) >= self.options.snapshot_age.as_millis();
        if !is_old && lead.bytes < self.options.snapshot_bytes {
            return Ok(());
        }
        self.snapshotter.order();
        (lead.snapshot_at_ms, lead.bytes) = (Some(now_ms()), 0);
        Ok(())
    }

    /// Tells the members what they need not keep for the archive: whoever leads next goes on from there.
    fn tell(&self, lead: &mut Lead) {
        let (told, at) = lead.told;
        if !self.group.has_peers() || told >= lead.next || at.elapsed() < self.options.tell {
            return;
        }
        let note = Kind::Archived(Archived { below: lead.next });
        // It is told again with the next.
        if self.group.propose(Proposal::new(note), |_| ()).is_ok() {
            lead.told = (lead.next, Instant::now());
        }
    }
}

/// Positions do not say it: copies of one disk that are both started elect themselves for the same term.
fn is_same(one: &Entry, other: &Entry) -> bool {
    let same_payload = match (&one.payload, &other.payload) {
        (EntryPayload::Normal(one), EntryPayload::Normal(other)) => one.command == other.command,
        (one, other) => std::mem::discriminant(one) == std::mem::discriminant(other),
    };
    one.log_id() == other.log_id() && same_payload
}

/// An entry that no copy of this member has, which leads in `term`.
fn is_unique(entry: &Entry, term: Option<u64>) -> bool {
    let EntryPayload::Normal(proposal) = &entry.payload else {
        return false;
    };
    matches!(
        proposal.command.kind,
        Some(Kind::Commit(_) | Kind::Materialized(_))
    ) && Some(entry.log_id().leader_id.term) == term
}

/// An entry that only says how far the archive is.
fn is_note(entry: &Entry) -> bool {
    match &entry.payload {
        EntryPayload::Normal(proposal) => matches!(proposal.command.kind, Some(Kind::Archived(_))),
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
