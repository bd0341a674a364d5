//! An in-memory log on a slow simulated disk. A crash loses everything that was not flushed.
//!
//! As in the real log, jobs reach the disk in order, and all waiting jobs form one atomic batch. The real log
//! has its own tests for corruption and faults (`log/tests` in `orion-raft`).

use super::rng::SimRng;
use bytes::Bytes;
use openraft::entry::RaftEntry;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};
use orion_raft::log::{Error, LocalLog, decode_entry, encode_entry};
use orion_raft::raft::{Election, Entry, LogId, Types, Vote};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

/// Number of the group, as in the checksums of entries.
const GROUP: u32 = 1;

/// Bytes that one message to a follower has: few, so that there are several.
const MESSAGE_BYTES: usize = 4 << 10;

/// What a process that starts again finds.
#[derive(Debug, Default)]
pub(super) struct DurableState {
    stored: Mutex<Stored>,
    /// Milliseconds that each flush takes on top of the usual few.
    crawl: AtomicU64,
}

#[derive(Clone, Debug, Default)]
struct Stored {
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    entries: BTreeMap<u64, Bytes>,
}

impl DurableState {
    /// Each flush takes so much longer from now on.
    pub(super) fn crawl(&self, millis: u64) {
        self.crawl.store(millis, Ordering::Relaxed);
    }
}

enum Change {
    Append(Vec<(u64, Bytes)>, Option<LogId>),
    Truncate(u64),
    Vote(Vote),
    Purge(LogId),
}

enum Done {
    Append(IOFlushed<Types>),
    Other(oneshot::Sender<()>),
}

/// One process' view of it.
#[derive(Clone, Debug)]
pub(super) struct Log(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    cached: Mutex<Cached>,
    jobs: mpsc::UnboundedSender<(Change, Done)>,
    proposals: Arc<AtomicUsize>,
    election: Arc<Election>,
}

#[derive(Debug, Default)]
struct Cached {
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    entries: BTreeMap<u64, Entry>,
}

impl Log {
    /// What the platter holds; flushes until `ends`.
    pub(super) fn open(
        platter: &Arc<DurableState>,
        rng: &Arc<SimRng>,
        ends: CancellationToken,
    ) -> Result<Log, Error> {
        let stored = platter.stored.lock().clone();
        let mut entries = BTreeMap::new();
        for (index, bytes) in stored.entries {
            entries.insert(index, decode_entry(GROUP, index, bytes)?);
        }
        let (jobs, queue) = mpsc::unbounded_channel();
        let flusher = Flusher {
            platter: Arc::clone(platter),
            rng: Arc::clone(rng),
            queue,
        };
        tokio::spawn(flusher.run(ends));
        Ok(Log(Arc::new(Shared {
            cached: Mutex::new(Cached {
                vote: stored.vote,
                committed: stored.committed,
                purged: stored.purged,
                entries,
            }),
            jobs,
            proposals: Arc::default(),
            election: Arc::default(),
        })))
    }

    async fn flushed(&self, change: Change) -> io::Result<()> {
        let (done, flushed) = oneshot::channel();
        let sent = self.0.jobs.send((change, Done::Other(done)));
        sent.map_err(|_| io::Error::from(Error::Poisoned))?;
        flushed.await.map_err(|_| io::Error::from(Error::Poisoned))
    }
}

struct Flusher {
    platter: Arc<DurableState>,
    rng: Arc<SimRng>,
    queue: mpsc::UnboundedReceiver<(Change, Done)>,
}

impl Flusher {
    async fn run(mut self, ends: CancellationToken) {
        let mut taken = Vec::new();
        while let Some(Some(first)) = ends.run_until_cancelled(self.queue.recv()).await {
            taken.push(first);
            while let Ok(more) = self.queue.try_recv() {
                taken.push(more);
            }
            let least = self.platter.crawl.load(Ordering::Relaxed);
            let takes = self.rng.millis(least + 1..least + 4);
            let is_over = ends
                .run_until_cancelled(tokio::time::sleep(takes))
                .await
                .is_none();
            if is_over && self.rng.happens(0.5) {
                // CRASH: before the first byte of the frame. The other case is a complete frame that was not
                // acknowledged.
                return;
            }
            let mut dones = Vec::new();
            let stored = &mut *self.platter.stored.lock();
            for (change, done) in taken.drain(..) {
                stored.apply(change);
                dones.push(done);
            }
            if is_over {
                return;
            }
            for done in dones {
                match done {
                    Done::Append(callback) => callback.io_completed(Ok(())),
                    Done::Other(sender) => drop(sender.send(())),
                }
            }
        }
    }
}

impl Stored {
    fn apply(&mut self, change: Change) {
        match change {
            Change::Append(entries, committed) => {
                self.entries.extend(entries);
                self.committed = committed.or(self.committed);
            }
            Change::Truncate(from) => drop(self.entries.split_off(&from)),
            Change::Vote(vote) => self.vote = Some(vote),
            Change::Purge(upto) => {
                self.purged = Some(upto);
                self.entries = self.entries.split_off(&(upto.index + 1));
            }
        }
    }
}

impl LocalLog for Log {
    fn set_replicated(&self, _is_replicated: bool) {}

    fn proposals(&self) -> &Arc<AtomicUsize> {
        &self.0.proposals
    }

    fn election(&self) -> &Arc<Election> {
        &self.0.election
    }

    fn bytes(&self) -> u64 {
        let cached = self.0.cached.lock();
        cached.entries.values().map(|entry| bytes_of(entry) as u64).sum()
    }

    fn is_writable(&self) -> bool {
        true
    }

    fn hangs_for(&self) -> Duration {
        Duration::ZERO
    }

    fn some(&self, range: Range<u64>, bytes_max: usize) -> Result<Vec<Entry>, Error> {
        let cached = self.0.cached.lock();
        let mut bytes = 0;
        let fits = cached
            .entries
            .range(range)
            .map(|(_, entry)| entry)
            .take_while(|entry| {
                let is_first = bytes == 0;
                bytes += bytes_of(entry);
                is_first || bytes <= bytes_max
            });
        Ok(fits.cloned().collect())
    }

    fn index_before(&self, bytes: u64) -> u64 {
        let cached = self.0.cached.lock();
        let mut kept = 0;
        let gone = cached.entries.iter().rev().find(|(_, entry)| {
            kept += bytes_of(entry) as u64;
            kept > bytes
        });
        gone.map_or(0, |(index, _)| *index)
    }

    fn bytes_of_others(&self, _: u64) -> u64 {
        0
    }
}

fn bytes_of(entry: &Entry) -> usize {
    match &entry.payload {
        openraft::EntryPayload::Normal(proposal) => proposal.len(),
        openraft::EntryPayload::Blank | openraft::EntryPayload::Membership(_) => 1,
    }
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<Entry>> {
        let bounds = (cloned(range.start_bound()), cloned(range.end_bound()));
        let cached = self.0.cached.lock();
        Ok(cached
            .entries
            .range(bounds)
            .map(|(_, entry)| entry.clone())
            .collect())
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let mut found = self.some(start..end, MESSAGE_BYTES)?;
        if found.first().is_some_and(|first| first.index() != start) {
            found.clear();
        }
        Ok(found)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.0.cached.lock().vote)
    }
}

fn cloned(bound: Bound<&u64>) -> Bound<u64> {
    bound.cloned()
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Log;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let cached = self.0.cached.lock();
        let last = cached.entries.values().next_back().map(RaftEntry::log_id);
        Ok(LogState {
            last_purged_log_id: cached.purged,
            last_log_id: last.or(cached.purged),
        })
    }

    async fn get_log_reader(&mut self) -> Log {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.0.cached.lock().vote = Some(*vote);
        self.0
            .election
            .write_vote(self.flushed(Change::Vote(*vote)))
            .await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        self.0.cached.lock().committed = committed;
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.0.cached.lock().committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut encoded = Vec::new();
        let committed = {
            let cached = &mut *self.0.cached.lock();
            for entry in entries {
                encoded.push((entry.index(), Bytes::from(encode_entry(GROUP, &entry))));
                cached.entries.insert(entry.index(), entry);
            }
            cached.committed
        };
        let sent = self
            .0
            .jobs
            .send((Change::Append(encoded, committed), Done::Append(callback)));
        sent.map_err(|_| Error::Poisoned.into())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let from = last.map_or(0, |id| id.index + 1);
        drop(self.0.cached.lock().entries.split_off(&from));
        self.flushed(Change::Truncate(from)).await
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        {
            let cached = &mut *self.0.cached.lock();
            cached.purged = Some(upto);
            cached.entries = cached.entries.split_off(&(upto.index + 1));
        }
        self.flushed(Change::Purge(upto)).await
    }
}
