//! The local page store keeps pages of the bases on the node's disk, so that they cost one local read and
//! survive a restart. The manual calls it the disk cache.
//!
//! A cache that outlives its process could serve a page of another history, for example after a data
//! directory was restored from a backup. The [`PageStore`] therefore records only statements about
//! checkpoints, which are immutable and have random ids (`record.rs`):
//!
//! - Page `n` of checkpoint `A` has this image.
//! - Checkpoint `B` equals checkpoint `A`, except for these pages.
//!
//! Such a record stays true forever. A store that is stale, incomplete or copied from another node has fewer
//! useful records, but no wrong ones. `index.rs` derives the location of each page from the records.
//!
//! Records are collected in numbered *segments* (`queue.rs`). The [`Writer`] appends each segment to the
//! newest *generation*, which is a Fjall keyspace (`generation.rs`), and evicts by deleting the oldest one.
//!
//! The store holds pages and not parts of SlateDB's tables, because pages outlast compactions and can be read
//! without opening a checkpoint, even during an outage.
//!
//! The pages of a database that has a key are stored sealed with it. Their length, which is no power of two,
//! tells them apart.
//!
//! INVARIANT: a page is served only for a checkpoint that contains it. Tested by
//! `every_page_of_every_pinned_version_is_as_committed` and
//! `a_store_of_another_history_serves_no_wrong_page`.
//!
//! INVARIANT: every page that is read back is verified, so a failing disk only costs requests. Tested by
//! `damage_to_any_file_serves_no_wrong_page`.

mod generation;
mod index;
mod metadata;
mod queue;
mod record;
#[cfg(test)]
mod tests;
mod writer;

pub use writer::Writer;

use crate::base::Checkpoint;
use crate::keys::Keys;
use generation::Generation;
use index::{Entry, Index};
use orion_core::page::{Checksum, Image, PageNo, checksum};
use parking_lot::{Condvar, Mutex};
use queue::Queue;
use record::{Advance, CheckpointId, Page, Record};
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The least space that a page counts for. This bounds the size of the index if pages are small.
const BLOCK_BYTES: u64 = 4096;

/// An event loop reads the store itself while reads take less than this on average. That holds for files in
/// the operating system's cache, where the hand-over to an SQL thread costs more than the read.
const INLINE_READ_MAX: Duration = Duration::from_micros(50);

/// One read counts for at most this long, so that a single preemption does not make the disk look slow.
const READ_SAMPLE_MAX: Duration = Duration::from_millis(1);

/// The average read time follows about this many reads.
const READ_SAMPLES: u32 = 64;

/// The settings of a page store.
#[derive(Clone, Debug)]
pub struct Options {
    /// The directory, which belongs to the store alone.
    pub directory: PathBuf,
    /// The most disk space that the store uses.
    pub bytes_max: u64,
    /// The space that the store leaves free on its file system.
    pub reserve_bytes: u64,
    /// LIMIT: the bytes that may wait for the disk. Further pages are not stored. Tested by
    /// `pages_wait_for_the_disk_up_to_a_limit`.
    pub queue_bytes: u64,
    /// The keys of the databases.
    pub keys: Option<Keys>,
}

impl Options {
    /// The defaults for a store of at most `bytes_max`.
    pub fn new(directory: PathBuf, bytes_max: u64) -> Options {
        Options {
            directory,
            bytes_max,
            // The log and the local snapshots need this much with the default limits.
            reserve_bytes: 3 << 30,
            queue_bytes: 32 << 20,
            keys: None,
        }
    }
}

/// The node's store of pages on its disk.
pub struct PageStore {
    options: Options,
    /// This lock is never held during I/O, because event loops and Raft take it.
    state: Mutex<State>,
    /// Signals a complete segment or a new [`Phase`].
    changed: Condvar,
}

#[derive(Default)]
struct State {
    index: Index,
    queue: Queue,
    /// The generations, by the number of their first segment.
    generations: BTreeMap<u32, Arc<Generation>>,
    counts: Counts,
    /// The moving average of the time that a read takes.
    read_time: Duration,
    phase: Phase,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Open,
    Closing,
    Closed,
}

/// The size and the counters of a page store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// The size of the files.
    pub bytes: u64,
    /// The size that the files may reach, given the limit and the free space of the file system.
    pub capacity_bytes: u64,
    /// Pages that were found.
    pub hits: u64,
    /// Pages that were not found.
    pub misses: u64,
    /// Pages and generations that could not be read back intact, and segments that could not be written.
    pub errors: u64,
}

/// Where a page can be read.
enum Source {
    Queue(Image),
    Disk(Arc<Generation>, Entry),
}

/// The space that a page of this length counts for.
pub(crate) fn stored_size_for(page_bytes: usize) -> u64 {
    (page_bytes as u64).max(BLOCK_BYTES)
}

impl std::fmt::Debug for PageStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PageStore")
            .field("options", &self.options)
            .finish_non_exhaustive()
    }
}

impl PageStore {
    /// Opens the store and starts its writer. The writer's thread ends when the store is closed or dropped.
    pub fn start(options: Options) -> io::Result<Arc<PageStore>> {
        let writer = Writer::open(options)?;
        let store = Arc::clone(writer.store());
        let thread = std::thread::Builder::new().name("orion-cache".to_owned());
        thread.spawn(move || writer.run())?;
        Ok(store)
    }

    /// Writes the queued pages and closes the files. Waits for at most `timeout`, because the disk may hang.
    pub fn close(&self, timeout: Duration) {
        let mut state = self.state.lock();
        if state.phase == Phase::Open {
            state.phase = Phase::Closing;
        }
        self.changed.notify_all();
        self.changed
            .wait_while_for(&mut state, |state| state.phase != Phase::Closed, timeout);
    }

    /// Stores a verified page of a checkpoint, unless the queue is full. This never waits for the disk.
    pub(crate) fn put(&self, at: &Checkpoint, no: PageNo, image: Image) {
        self.put_with_checksum(at, no, None, image);
    }

    /// Like [`PageStore::put`], for a caller that may know the page's checksum.
    pub(crate) fn put_with_checksum(&self, at: &Checkpoint, no: PageNo, sum: Option<Checksum>, image: Image) {
        let key = self
            .options
            .keys
            .as_ref()
            .and_then(|keys| keys.for_sealing(at.database));
        let (sum, image) = match key {
            Some(key) => (None, key.seal(&no.get().to_be_bytes(), &image).into()),
            None => (sum, image),
        };
        let sum = sum.unwrap_or_else(|| checksum(at.database, no, &image));
        let page = Page {
            checkpoint: CheckpointId::of(at),
            no: no.get(),
            checksum: sum.0,
            len: image.len() as u32,
        };
        let state = &mut *self.state.lock();
        let has_space = state.counts.capacity_bytes > 0 && state.queue.bytes() < self.options.queue_bytes;
        if has_space && state.index.find(page.checkpoint, page.no).is_none() {
            state.add(page, image);
            if state.queue.has_complete_segment() {
                self.changed.notify_all();
            }
        }
    }

    /// Records that the first `page_count` pages of `to` equal those of `from`, except for the `changed`
    /// ones.
    pub(crate) fn advance(&self, from: &Checkpoint, to: &Checkpoint, page_count: u32, changed: Vec<u32>) {
        self.record(Advance {
            from: CheckpointId::of(from),
            to: CheckpointId::of(to),
            page_count,
            changed,
        });
    }

    /// Releases the pages of a database whose last checkpoint is `at`.
    pub fn release(&self, at: &Checkpoint) {
        let empty = Checkpoint {
            id: uuid::Uuid::nil(),
            ..*at
        };
        self.advance(at, &empty, 0, Vec::new());
    }

    fn record(&self, advance: Advance) {
        let state = &mut *self.state.lock();
        // Without this record the whole database is cold after a restart, so it may exceed the queue's limit.
        if state.index.advance(&advance) && state.queue.bytes() < 2 * self.options.queue_bytes {
            state.queue.push(Record::Advance(advance), None);
        }
    }

    /// Returns a page of a checkpoint. This may wait for the disk.
    pub(crate) fn get(&self, at: &Checkpoint, no: PageNo) -> Option<Image> {
        let source = self.state.lock().source(at, no);
        let found = source.and_then(|source| self.read(at, no, source));
        if found.is_none() {
            self.state.lock().counts.misses += 1;
        }
        found
    }

    /// Like [`PageStore::get`], but returns `None` if the read is likely to be slow.
    ///
    /// LIMIT: this is a prediction. If a fast disk suddenly hangs, the calling event loop hangs with it.
    pub(crate) fn get_if_fast(&self, at: &Checkpoint, no: PageNo) -> Option<Image> {
        let (source, read_time) = {
            let state = self.state.lock();
            (state.source(at, no)?, state.read_time)
        };
        match &source {
            Source::Disk(generation, _) if read_time >= INLINE_READ_MAX || generation.is_syncing() => None,
            _ => self.read(at, no, source),
        }
    }

    /// A sealed page counts as missing until its key is in memory.
    fn read(&self, at: &Checkpoint, no: PageNo, source: Source) -> Option<Image> {
        let stored = self.read_stored(at, no, source)?;
        if stored.len().is_power_of_two() {
            return Some(stored);
        }
        let key = self.options.keys.as_ref()?.cached(at.database)?;
        key.open(&no.get().to_be_bytes(), &stored).map(Image::from)
    }

    fn read_stored(&self, at: &Checkpoint, no: PageNo, source: Source) -> Option<Image> {
        let (generation, entry) = match source {
            Source::Disk(generation, entry) => (generation, entry),
            Source::Queue(image) => {
                self.state.lock().counts.hits += 1;
                return Some(image);
            }
        };
        let began = Instant::now();
        let image = generation.image(entry.location).ok();
        let image = image.filter(|image| checksum(at.database, no, image).0 == entry.checksum);
        let took = began.elapsed().min(READ_SAMPLE_MAX);
        let state = &mut *self.state.lock();
        state.read_time = (state.read_time * (READ_SAMPLES - 1) + took) / READ_SAMPLES;
        if image.is_some() {
            state.counts.hits += 1;
        } else if state.index.discard(CheckpointId::of(at), no.get(), entry) {
            // Otherwise the generation was evicted during the read, which is not an error.
            state.counts.errors += 1;
        }
        image
    }

    /// Whether the store has this page, as far as the index knows.
    pub(crate) fn has(&self, at: &Checkpoint, no: PageNo) -> bool {
        let id = CheckpointId::of(at);
        self.state.lock().index.find(id, no.get()).is_some()
    }

    /// The bytes that the store can accept now without dropping pages.
    pub(crate) fn free_queue_bytes(&self) -> u64 {
        let queued = self.state.lock().queue.bytes();
        self.options.queue_bytes.saturating_sub(queued)
    }

    /// The current size and counters.
    pub fn counts(&self) -> Counts {
        self.state.lock().counts
    }
}

impl State {
    fn add(&mut self, page: Page, image: Image) {
        if self.index.insert(&page, self.queue.next_location()) {
            self.queue.push(Record::Page(page), Some(image));
        }
    }

    fn source(&self, at: &Checkpoint, no: PageNo) -> Option<Source> {
        let entry = self.index.find(CheckpointId::of(at), no.get())?;
        if let Some(image) = self.queue.image(entry.location) {
            return Some(Source::Queue(image));
        }
        let (_, generation) = self.generations.range(..=entry.location.segment).next_back()?;
        Some(Source::Disk(Arc::clone(generation), entry))
    }
}
