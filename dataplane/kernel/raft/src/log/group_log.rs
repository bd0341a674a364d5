//! [`GroupLog`] implements openraft's log storage for one group, on top of the node's shared log.
//!
//! A leader with followers leaves its sync to the flusher thread, so that entries are replicated while its
//! own disk writes them.

use super::disk::Core;
use super::flusher::{Append, Job, SubmissionQueue};
use super::recovery::{Found, Meta, Position};
use super::stored::{self, LogIdMessage};
use super::tail::Tail;
use super::{Error, read};
use crate::raft::{Election, Entry, LogId, Types, Vote};
use openraft::entry::RaftEntry;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};
use orion_core::durable;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::oneshot;

/// Bytes of entries that are read for one message to a follower, besides the first.
const MESSAGE_BYTES: usize = 1 << 20;

/// LIMIT: this many segments' worth of entries, the size of the largest transaction, may be waiting for the
/// disk. Without a limit, a leader whose disk hangs would keep committing through its followers until it ran
/// out of memory. Tested by `raft_waits_only_for_a_disk_that_is_far_behind`.
const BACKLOG_SEGMENTS: u64 = 8;

/// State of one group that the flusher and the group share.
#[derive(Debug)]
pub(super) struct Shared {
    number: u32,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    meta: Meta,
    /// Log id of the newest entry.
    last: Option<LogId>,
    tail: Tail,
    /// Index of the first position.
    first: u64,
    positions: VecDeque<Position>,
    committed_changed: bool,
}

impl State {
    /// Looks up a range for [`LocalLog::some`]. Returns the disk positions of the older entries, and the
    /// newer entries from memory.
    ///
    /// INVARIANT: only `bytes_max` shortens a range, never the boundary between disk and memory. That
    /// boundary moves under load, and the archive would otherwise write an object for every few entries.
    /// Tested by `a_read_goes_on_from_the_disk_into_memory`.
    fn find(&self, range: &Range<u64>, bytes_max: usize) -> (Vec<(u64, Position)>, Vec<Entry>) {
        let mut taken = 0;
        let mut fits = |bytes: usize| {
            taken += bytes;
            taken == bytes || taken <= bytes_max
        };
        let border = self.tail.first().unwrap_or(u64::MAX);
        let on_disk = range.start.max(self.first)..range.end.min(border);
        let older = on_disk.map_while(|index| {
            let position = *self.positions.get(usize::try_from(index - self.first).ok()?)?;
            fits(position.len as usize).then_some((index, position))
        });
        let older: Vec<(u64, Position)> = older.collect();
        let next = older
            .last()
            .map_or(range.start.max(border), |(index, _)| index + 1);
        let newest = self.tail.get(&(next..range.end)).into_iter().flatten();
        let newest = newest.take_while(|entry| fits(stored::size(entry)));
        (older, newest.cloned().collect())
    }

    /// INVARIANT: a purged entry never gets a position. The flusher assigns positions concurrently, and a
    /// position followed by a gap would hide all later entries from readers. Tested by
    /// `entries_after_ones_purged_before_their_flush_are_kept`.
    fn purge(&mut self, upto: LogId) {
        self.meta.purged = Some(upto.into());
        self.tail.purge(upto.index);
        while self.first <= upto.index && self.positions.pop_front().is_some() {
            self.first += 1;
        }
        // After a restart, `None` only means that nothing has been appended since.
        if self.positions.is_empty() && self.last.is_none_or(|last| last.index < upto.index) {
            self.last = Some(upto);
        }
    }
}

impl Shared {
    pub(super) fn new(number: u32, found: Found) -> Shared {
        let Found {
            meta,
            first,
            positions,
        } = found;
        let state = State {
            meta,
            last: None,
            tail: Tail::default(),
            first,
            positions,
            committed_changed: false,
        };
        Shared {
            number,
            state: Mutex::new(state),
        }
    }

    /// Called when a truncation at `index` is durable. Removes the positions of entries that were still being
    /// written when they were truncated.
    pub(super) fn voided(&self, index: u64) {
        let state = &mut *self.state.lock();
        let keep = index.saturating_sub(state.first);
        state.positions.truncate(keep as usize);
    }

    /// The purge position. It may cover entries that are still being written, which recovery drops too.
    pub(super) fn purged(&self) -> Option<LogIdMessage> {
        self.state.lock().meta.purged
    }

    /// The entry at `index` is on disk, at `position`.
    pub(super) fn flushed(&self, index: u64, position: Position) {
        let state = &mut *self.state.lock();
        if state.meta.purged.is_some_and(|purged| index <= purged.index) {
            return;
        }
        if state.positions.is_empty() {
            state.first = index;
        }
        // An index below the next one means that the entry replaces a truncated one, or was purged while it
        // was being written.
        let Some(at) = index.checked_sub(state.first) else {
            return;
        };
        state.positions.truncate(at as usize);
        if state.positions.len() as u64 == at {
            state.positions.push_back(position);
        }
    }

    pub(super) fn shrink_tail(&self, bytes_max: usize) {
        let state = &mut *self.state.lock();
        let flushed_before = state.first + state.positions.len() as u64;
        state.tail.shrink(flushed_before, bytes_max);
    }
}

/// Log operations that a group needs in addition to openraft's storage traits.
pub trait LocalLog: Debug + Send + Sync + 'static {
    /// Sets whether the group has other members. If so, the leader replicates an entry while its own disk
    /// writes it. Takes effect at the next append and does not reorder entries.
    fn set_replicated(&self, is_replicated: bool);

    /// The number of in-flight proposals, maintained by the proposer. A single entry is written inline, and
    /// concurrent entries are batched by the flusher.
    fn proposals(&self) -> &Arc<AtomicUsize>;

    /// The election state, which tracks each vote write.
    fn election(&self) -> &Arc<Election>;

    /// Bytes of the entries that are on disk and not purged.
    fn bytes(&self) -> u64;

    /// False when the disk has no space for more entries.
    fn is_writable(&self) -> bool;

    /// How long the current write has been running, in whole seconds.
    fn hangs_for(&self) -> Duration;

    /// Reads entries of `range` up to `bytes_max`, but at least one. Purged entries at the start are skipped.
    fn some(&self, range: Range<u64>, bytes_max: usize) -> Result<Vec<Entry>, Error>;

    /// The index before which entries can be purged while keeping the newest `bytes` of the log. Bytes
    /// written by other groups of the node count too.
    fn index_before(&self, bytes: u64) -> u64;

    /// Bytes that other groups have written since the first entry after `index`, underestimated by up to two
    /// segments. They cannot be freed until that entry is purged.
    fn bytes_of_others(&self, index: u64) -> u64;
}

/// One group's log: appends, reads, vote, purge.
#[derive(Clone, Debug)]
pub struct GroupLog {
    core: Arc<Core>,
    shared: Arc<Shared>,
    submissions: Arc<SubmissionQueue>,
    /// Number of in-flight proposals.
    proposals: Arc<AtomicUsize>,
    election: Arc<Election>,
    /// See [`LocalLog::set_replicated`].
    is_replicated: Arc<AtomicBool>,
}

impl GroupLog {
    pub(super) fn new(core: Arc<Core>, shared: Arc<Shared>, submissions: Arc<SubmissionQueue>) -> GroupLog {
        GroupLog {
            core,
            shared,
            submissions,
            proposals: Arc::default(),
            election: Arc::default(),
            is_replicated: Arc::new(AtomicBool::new(false)),
        }
    }

    /// True if an entry that a follower appends now would count as uncontended.
    #[cfg(test)]
    pub(super) fn is_quiet(&self) -> bool {
        self.submissions.is_quiet()
    }

    /// True if the appending task has nothing else to do until the entry is durable. In a single-member
    /// group, no other proposal is in flight. On a follower, the append has one entry and did not arrive
    /// during the previous write.
    fn is_uncontended(&self, append: &Append) -> bool {
        let proposals = self.proposals.load(Ordering::Relaxed);
        match self.is_replicated.load(Ordering::Relaxed) {
            false => proposals == 1,
            true => proposals == 0 && append.entries.len() == 1 && self.submissions.is_quiet(),
        }
    }

    /// False if nothing was ever written: no vote, no entry.
    pub fn is_begun(&self) -> bool {
        let state = self.shared.state.lock();
        state.meta.is_begun(&state.positions)
    }

    fn send(&self, job: Job) -> io::Result<()> {
        if self.submissions.send(job) {
            Ok(())
        } else {
            Err(Error::Poisoned.into())
        }
    }

    /// Queues the change immediately. The returned future completes when the change is durable.
    fn save_meta(&self, change: impl FnOnce(&mut State)) -> io::Result<impl Future<Output = io::Result<()>>> {
        let (done, saved) = oneshot::channel();
        let meta = {
            let state = &mut *self.shared.state.lock();
            change(state);
            state.meta.clone()
        };
        self.send(Job::SaveMeta {
            group: self.shared.number,
            meta,
            done,
        })?;
        Ok(async { saved.await.map_err(|_| io::Error::from(Error::Poisoned))? })
    }

    /// Waits for all that is queued.
    async fn flushed(&self) -> io::Result<()> {
        self.save_meta(|_| ())?.await
    }

    /// Purges and waits for the flush, for tests that inspect the disk next.
    #[cfg(test)]
    pub(super) async fn purge_durably(&mut self, upto: LogId) -> io::Result<()> {
        self.purge(upto).await?;
        self.flushed().await
    }

    /// [`LocalLog::some`] for Raft's tasks. Segments bypass the page cache, so disk reads run on the blocking
    /// pool, where they cannot delay heartbeats.
    async fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let (older, newest) = self.shared.state.lock().find(&range, bytes_max);
        if older.is_empty() {
            return Ok(newest);
        }
        let log = self.clone();
        Ok(durable::run_blocking(move || log.some(range, bytes_max)).await??)
    }
}

impl LocalLog for GroupLog {
    fn set_replicated(&self, is_replicated: bool) {
        self.is_replicated.store(is_replicated, Ordering::Relaxed);
    }

    fn proposals(&self) -> &Arc<AtomicUsize> {
        &self.proposals
    }

    fn election(&self) -> &Arc<Election> {
        &self.election
    }

    fn bytes(&self) -> u64 {
        let state = self.shared.state.lock();
        state
            .positions
            .iter()
            .map(|position| u64::from(position.len))
            .sum()
    }

    fn is_writable(&self) -> bool {
        self.core.is_writable()
    }

    fn hangs_for(&self) -> Duration {
        self.core.hang.lasted()
    }

    fn some(&self, range: Range<u64>, bytes_max: usize) -> Result<Vec<Entry>, Error> {
        loop {
            let (older, newest) = self.shared.state.lock().find(&range, bytes_max);
            if older.is_empty() {
                return Ok(newest);
            }
            match read::entries(&self.core, self.shared.number, &older) {
                Ok(entries) => return Ok(entries.into_iter().chain(newest).collect()),
                // The entries were purged and their segment reused during the read. This is not corruption.
                Err(_) if older[0].0 < self.shared.state.lock().first => {}
                Err(error) => return Err(error),
            }
        }
    }

    fn index_before(&self, bytes: u64) -> u64 {
        let since = self.core.bytes_since();
        let state = self.shared.state.lock();
        let mut kept = 0;
        let newest = state.positions.iter().rev();
        let many = newest.take_while(|position| {
            kept += u64::from(position.len);
            kept.max(since(position.segment)) <= bytes
        });
        let many = many.count() as u64;
        (state.first + state.positions.len() as u64).saturating_sub(many + 1)
    }

    fn bytes_of_others(&self, index: u64) -> u64 {
        let since = self.core.bytes_since();
        let state = self.shared.state.lock();
        let behind = state
            .positions
            .iter()
            .skip((index + 1).saturating_sub(state.first) as usize);
        match behind.clone().next().map_or(0, |first| since(first.segment)) {
            0 => 0,
            all => all.saturating_sub(behind.map(|position| u64::from(position.len)).sum()),
        }
    }
}

impl RaftLogReader<Types> for GroupLog {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<Entry>> {
        let mut range = half_open(&range);
        let purged = self.shared.state.lock().meta.purged;
        range.start = range.start.max(purged.map_or(0, |id| id.index + 1));
        self.read(range, usize::MAX).await
    }

    /// Reads the entries for one message to a follower. Large transactions are split into many small
    /// messages, so that other traffic can interleave.
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let mut found = self.read(start..end, MESSAGE_BYTES).await?;
        if found.first().is_some_and(|first| first.index() != start) {
            found.clear();
        }
        Ok(found)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.shared.state.lock().meta.vote.map(Vote::from))
    }
}

impl RaftLogStorage<Types> for GroupLog {
    type LogReader = GroupLog;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let (purged, next) = {
            let state = self.shared.state.lock();
            (
                state.meta.purged.map(LogId::from),
                state.first + state.positions.len() as u64,
            )
        };
        let last = match next.checked_sub(1) {
            Some(index) => self.some(index..next, usize::MAX)?.first().map(RaftEntry::log_id),
            None => None,
        };
        let last = self.shared.state.lock().last.or(last).or(purged);
        Ok(LogState {
            last_purged_log_id: purged,
            last_log_id: last,
        })
    }

    async fn get_log_reader(&mut self) -> GroupLog {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let saved = self.save_meta(|state| state.meta.vote = Some(vote.into()))?;
        self.election.write_vote(saved).await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        // The commit index is written with the next append, to save an fdatasync. If it is stale, a restarted
        // member only replays to an older point until it hears from the leader.
        let state = &mut *self.shared.state.lock();
        state.meta.committed = committed.map(Into::into);
        state.committed_changed = true;
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.shared.state.lock().meta.committed.map(LogId::from))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        // Do not wait on a full disk: only a purge can free space, and waiting here would block it.
        if self.submissions.backlog() > BACKLOG_SEGMENTS * self.core.options.segment_bytes
            && self.is_writable()
        {
            self.flushed().await?;
        }
        let group = self.shared.number;
        let mut encoded = Vec::new();
        let committed = {
            let state = &mut *self.shared.state.lock();
            for entry in entries {
                encoded.push((entry.index(), stored::encode(group, &entry)));
                state.last = Some(entry.log_id());
                state.tail.push(entry);
            }
            std::mem::take(&mut state.committed_changed)
                .then_some(state.meta.committed)
                .flatten()
        };
        let append = Append {
            group,
            entries: encoded,
            committed: committed.map(LogId::from),
            done: callback,
        };
        let left = match self.is_uncontended(&append) {
            true => self.submissions.append_here(append),
            false => Err(append),
        };
        match left {
            Ok(()) => Ok(()),
            Err(append) => self.send(Job::Append(append)),
        }
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let (done, truncated) = oneshot::channel();
        let from = last.map_or(0, |id| id.index + 1);
        {
            let state = &mut *self.shared.state.lock();
            state.tail.truncate(from);
            let keep = from.saturating_sub(state.first);
            state.positions.truncate(keep as usize);
            state.last = last;
        }
        self.send(Job::Truncate {
            group: self.shared.number,
            from,
            done,
        })?;
        truncated.await.map_err(|_| io::Error::from(Error::Poisoned))?
    }

    /// INVARIANT: Raft does not wait for the disk here. It sends no heartbeats while it waits, and a purge
    /// follows a snapshot, which keeps the disk busy. A purge that a crash undoes loses nothing, and later
    /// entries are queued behind it. Tested by `raft_waits_only_for_a_disk_that_is_far_behind`.
    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        fail::fail_point!("log::before_purge");
        let saved = self.save_meta(|state| state.purge(upto))?;
        // Wait anyway if the disk is full, which leaves space for few purge records, or has failed, which
        // must be reported.
        if !self.is_writable() || self.core.poisoned.load(Ordering::Relaxed) {
            saved.await?;
        }
        Ok(())
    }
}

fn half_open(range: &impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(start) => start + 1,
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(end) => end + 1,
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    start..end
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::log_id;

    /// A flush of another group's entries also shrinks this group's tail.
    #[test]
    fn an_entry_stays_in_memory_until_it_is_on_disk() {
        let shared = Shared::new(0, Found::default());
        let first = || shared.state.lock().tail.first();
        for index in 0..3 {
            let entry = Entry::new_blank(log_id(1, 1, index));
            shared.state.lock().tail.push(entry);
            shared.shrink_tail(0);
            assert_eq!(first(), Some(index));
            let position = Position {
                segment: 0,
                offset: 0,
                len: 1,
            };
            shared.flushed(index, position);
            shared.shrink_tail(0);
            assert_eq!(first(), None);
        }
    }
}
