//! The [`Writer`] loads the page store, writes its segments and evicts its generations.
//!
//! The store's directory has one subdirectory for each generation, named after its first segment. When the
//! store is nearly full, the writer deletes the oldest generation. If less than half of the store is live, it
//! first copies that generation's live pages to the newest one. Otherwise a few pages that change often would
//! push out all pages that never change.
//!
//! INVARIANT: the store leaves its reserve of the file system to the log, and shrinks within a second when
//! less is free. Tested by `the_store_gives_its_disk_space_to_the_log`.

use super::generation::{Budget, Error, Generation};
use super::index::Key;
use super::queue::{Queue, Segment};
use super::record::{Location, Record};
use super::{INLINE_READ_MAX, Options, PageStore, Phase, State};
use orion_core::background_io::{self, Urgent};
use parking_lot::{Condvar, Mutex};
use rustix::process::{Resource, getrlimit};
use std::collections::VecDeque;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

/// A full store has at least this many generations.
const GENERATIONS: u64 = 16;

/// Fjall keeps a list of all tables for each ingestion, so a generation must not have too many.
const GENERATION_BYTES_MAX: u64 = 1 << 30;

/// A commit may have to wait for the sync of one segment.
const SEGMENT_BYTES_MAX: u64 = 4 << 20;

/// With less space than this, the store accepts no pages.
const CAPACITY_MIN: u64 = 1 << 20;

/// An incomplete segment is written after this time. A crash loses the newer records.
const SEGMENT_AGE_MAX: Duration = Duration::from_secs(5);

/// How often the free space of the file system is checked.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// LIMIT: the table files that stay open, if that is at most an eighth of the process's descriptors.
const OPEN_FILES_MAX: u64 = 1024;

/// This file exists while the store is loaded. If damage aborts the process, the next start finds the file
/// and drops the store.
const LOADING: &str = "loading";

/// The only writer of a page store's files.
pub struct Writer {
    store: Arc<PageStore>,
    /// The generations, the oldest first.
    generations: VecDeque<Stored>,
    /// Whether the newest generation takes further segments. It does not after a restart or a failure.
    is_appendable: bool,
    capacity: u64,
    errors_reported: u64,
}

/// A generation on the disk.
struct Stored {
    generation: Arc<Generation>,
    segments: Range<u32>,
    bytes: u64,
}

impl Writer {
    /// Loads the store, and deletes the generations that cannot be read.
    pub fn open(options: Options) -> io::Result<Writer> {
        let directory = options.directory.clone();
        let marker = directory.join(LOADING);
        fs::create_dir_all(&directory)?;
        if let Err(error) = fs::File::create_new(&marker) {
            tracing::warn!(%error, "dropping the disk cache: the last start did not load it, or the disk is full");
            fs::remove_dir_all(&directory)?;
            fs::create_dir(&directory)?;
        }
        let state = State {
            // The disk counts as slow until reads have shown otherwise.
            read_time: 2 * INLINE_READ_MAX,
            ..State::default()
        };
        let store = PageStore {
            options,
            state: Mutex::new(state),
            changed: Condvar::new(),
        };
        let mut writer = Writer {
            store: Arc::new(store),
            generations: VecDeque::new(),
            is_appendable: false,
            capacity: 0,
            errors_reported: 0,
        };
        writer.load_all()?;
        if marker.exists() {
            fs::remove_file(&marker)?;
        }
        writer.check_free_space();
        Ok(writer)
    }

    /// The store that this writer belongs to.
    pub fn store(&self) -> &Arc<PageStore> {
        &self.store
    }

    fn load_all(&mut self) -> io::Result<()> {
        let names = fs::read_dir(&self.store.options.directory)?;
        let mut firsts: Vec<u32> = names
            .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
            .collect();
        firsts.sort_unstable();
        let mut next = 0;
        for first in firsts {
            // Generations overlap if a backup was copied over the directory.
            let loaded = if first < next {
                Err(Error::Damaged)
            } else {
                self.load(first)
            };
            match loaded {
                Ok(Some(end)) => next = end,
                Ok(None) => self.delete(first),
                Err(error) => {
                    tracing::warn!(%error, generation = first, "dropping an unreadable part of the disk cache");
                    self.store.state.lock().counts.errors += 1;
                    self.delete(first);
                }
            }
        }
        self.store.state.lock().queue = Queue::starting_at(next);
        Ok(())
    }

    /// Indexes a generation. Returns the number after its last segment, or `None` if it is empty.
    fn load(&mut self, first: u32) -> Result<Option<u32>, Error> {
        let generation = Generation::open(&self.path(first), self.budget())?;
        let segments = (first..u32::MAX).map_while(|segment| generation.records(segment).transpose());
        let segments = segments.collect::<Result<Vec<_>, _>>()?;
        if segments.is_empty() {
            return Ok(None);
        }
        let end = first + segments.len() as u32;
        for (segment, records) in (first..).zip(segments) {
            let index = &mut self.store.state.lock().index;
            for (position, record) in (0..).zip(records) {
                match record {
                    Record::Page(page) => index.insert(&page, Location { segment, position }),
                    Record::Advance(advance) => index.advance(&advance),
                };
            }
        }
        self.add_generation(generation, first..end);
        Ok(Some(end))
    }

    fn add_generation(&mut self, generation: Generation, segments: Range<u32>) {
        let (generation, first) = (Arc::new(generation), segments.start);
        let shared = Arc::clone(&generation);
        self.store.state.lock().generations.insert(first, shared);
        self.generations.push_back(Stored {
            generation,
            segments,
            bytes: disk_usage(&self.path(first)),
        });
    }

    pub(super) fn run(mut self) {
        while Arc::strong_count(&self.store) > 1 && self.wait_for_work() == Phase::Open {
            self.check_free_space();
            self.write_next();
            self.report_errors();
        }
        let _urgent = Urgent::new();
        self.flush();
    }

    fn wait_for_work(&self) -> Phase {
        let mut state = self.store.state.lock();
        let is_idle = |state: &mut State| state.phase == Phase::Open && !state.queue.has_complete_segment();
        self.store
            .changed
            .wait_while_for(&mut state, is_idle, POLL_INTERVAL);
        state.queue.complete_after(SEGMENT_AGE_MAX);
        state.phase
    }

    /// Writes everything that is queued.
    pub fn flush(&mut self) {
        loop {
            self.store.state.lock().queue.complete_after(Duration::ZERO);
            if !self.write_next() {
                return;
            }
        }
    }

    /// Writes one segment, and evicts if the store is nearly full. Returns false if no segment is complete.
    pub fn write_next(&mut self) -> bool {
        if !self.write_segment() {
            return false;
        }
        // The margin takes the pages that an eviction copies. Each generation is copied at most once here.
        for _ in 0..self.generations.len() {
            if self.charged_bytes() + 2 * self.generation_bytes() > self.capacity {
                self.evict_oldest();
            }
        }
        self.publish_counts();
        true
    }

    fn write_segment(&mut self) -> bool {
        let Some(segment) = self.store.state.lock().queue.front() else {
            return false;
        };
        let written = (self.capacity > 0).then(|| self.append(&segment));
        if let Some(Err(error)) = &written {
            tracing::debug!(%error, "cannot write to the disk cache");
            self.store.state.lock().counts.errors += 1;
        }
        if !matches!(written, Some(Ok(()))) {
            self.is_appendable = false;
            self.unindex(&(segment.number..segment.number + 1), None);
        }
        self.store.state.lock().queue.pop();
        background_io::throttle(segment.bytes as usize);
        true
    }

    fn append(&mut self, segment: &Segment) -> Result<(), Error> {
        let newest = self.generations.back().filter(|_| self.is_appendable);
        if newest.is_none_or(|newest| self.charge(newest) >= self.generation_bytes()) {
            let first = segment.number;
            let generation = Generation::open(&self.path(first), self.budget());
            let generation = generation.inspect_err(|_| self.delete(first))?;
            self.add_generation(generation, first..first);
            self.is_appendable = true;
        }
        let mut newest = self.generations.pop_back().expect("a generation was just added");
        let written = newest.generation.append(segment);
        newest.segments.end = segment.number + 1;
        newest.bytes = disk_usage(&self.path(newest.segments.start));
        self.generations.push_back(newest);
        written
    }

    fn evict_oldest(&mut self) {
        let live_bytes = self.store.state.lock().index.live_bytes();
        let keeps_live_pages = live_bytes <= self.capacity / 2 && self.charged_bytes() <= self.capacity;
        let Some(oldest) = self.generations.pop_front() else {
            return;
        };
        self.unindex(&oldest.segments, keeps_live_pages.then_some(&*oldest.generation));
        let first = oldest.segments.start;
        self.store.state.lock().generations.remove(&first);
        drop(oldest);
        self.delete(first);
    }

    /// Removes the pages of `segments` from the index. With `copy_from`, they are queued again.
    fn unindex(&mut self, segments: &Range<u32>, copy_from: Option<&Generation>) {
        let mut next = Some(Key::default());
        while let Some(from) = next {
            let found;
            (found, next) = self.store.state.lock().index.scan(from, segments);
            for (key, entry) in found {
                let image = copy_from.and_then(|generation| generation.image(entry.location).ok());
                let mut state = self.store.state.lock();
                let Some((page, image)) = state.index.remove(key, entry).zip(image) else {
                    continue;
                };
                let segment = state.queue.next_location().segment;
                state.add(page, image);
                // Write only as many segments as the copy completes, so that new pages cannot prolong it.
                let is_complete = state.queue.next_location().segment > segment;
                drop(state);
                if is_complete {
                    self.write_segment();
                }
            }
        }
    }

    fn delete(&self, first: u32) {
        let path = self.path(first);
        if fs::remove_dir_all(&path).is_err() && path.exists() {
            self.store.state.lock().counts.errors += 1;
        }
    }

    fn check_free_space(&mut self) {
        let directory = &self.store.options.directory;
        // An administrator may have deleted the directory.
        let system = fs::create_dir_all(directory).and_then(|()| Ok(rustix::fs::statvfs(directory)?));
        self.fit(system.map_or(0, |system| system.f_bavail.saturating_mul(system.f_frsize)));
    }

    /// Computes the capacity from the file system's `free_bytes`, and shrinks the store if it is too large.
    pub fn fit(&mut self, free_bytes: u64) {
        let options = &self.store.options;
        let available = free_bytes
            .saturating_add(self.bytes())
            .saturating_sub(options.reserve_bytes);
        let capacity = available.min(options.bytes_max);
        self.capacity = if capacity < CAPACITY_MIN { 0 } else { capacity };
        while self.charged_bytes() > self.capacity {
            self.evict_oldest();
        }
        self.publish_counts();
    }

    fn publish_counts(&self) {
        let state = &mut *self.store.state.lock();
        (state.counts.bytes, state.counts.capacity_bytes) = (self.bytes(), self.capacity);
        state.queue.segment_bytes = self.segment_bytes();
    }

    fn path(&self, first: u32) -> PathBuf {
        self.store.options.directory.join(first.to_string())
    }

    fn bytes(&self) -> u64 {
        self.generations.iter().map(|stored| stored.bytes).sum()
    }

    fn generation_bytes(&self) -> u64 {
        generation_bytes(self.capacity)
    }

    fn segment_bytes(&self) -> u64 {
        (self.generation_bytes() / 2).min(SEGMENT_BYTES_MAX)
    }

    /// The share of the capacity that a generation takes.
    ///
    /// LIMIT: a segment or a generation counts for at least a quarter of its full size. This bounds the files
    /// and threads that rare writes and frequent restarts leave behind.
    fn charge(&self, stored: &Stored) -> u64 {
        let if_full = stored.segments.len() as u64 * self.segment_bytes();
        stored.bytes.max(if_full.max(self.generation_bytes()) / 4)
    }

    fn charged_bytes(&self) -> u64 {
        self.generations.iter().map(|stored| self.charge(stored)).sum()
    }

    fn budget(&self) -> Budget {
        let bytes_max = self.store.options.bytes_max.max(CAPACITY_MIN);
        let descriptors = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let generations = bytes_max / generation_bytes(bytes_max);
        Budget {
            // This holds Fjall's index blocks, which take about 20 bytes for each page.
            cache_bytes: generation_bytes(bytes_max) / 128,
            open_files: ((descriptors / 8).min(OPEN_FILES_MAX) / generations).max(1) as usize,
        }
    }

    /// Logs a warning each time the error count has doubled.
    fn report_errors(&mut self) {
        let errors = self.store.counts().errors;
        if errors > 2 * self.errors_reported {
            self.errors_reported = errors;
            tracing::warn!(
                errors,
                "the disk cache failed to write or read back pages; they are read from the object store instead, but check the disk, which also holds the log"
            );
        }
    }
}

impl Drop for Writer {
    /// Closes the files, so that the directory can be opened again while readers still hold the store.
    fn drop(&mut self) {
        let mut state = self.store.state.lock();
        state.generations.clear();
        state.counts.capacity_bytes = 0;
        drop(state);
        self.generations.clear();
        self.store.state.lock().phase = Phase::Closed;
        self.store.changed.notify_all();
    }
}

fn generation_bytes(capacity: u64) -> u64 {
    (capacity / GENERATIONS).min(GENERATION_BYTES_MAX)
}

/// The allocated size of the files below `directory`. Fjall's unused journal is a large sparse file.
pub(super) fn disk_usage(directory: &Path) -> u64 {
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(file) if file.is_dir() => disk_usage(&entry.path()),
        Ok(file) => file.blocks() * 512,
        Err(_) => 0,
    };
    fs::read_dir(directory).map_or(0, |entries| entries.flatten().map(size).sum())
}
