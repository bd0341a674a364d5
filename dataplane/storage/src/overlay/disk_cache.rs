//! A cache on the local disk for pages that the page cache has evicted. With a remote object store, each of
//! them would otherwise cost a request.
//!
//! The [`DiskCache`] is one unnamed file, used as a ring of *segments*. [`Ring`] writes a whole segment at a
//! time over the oldest one. The index is only in memory, so the cache is empty after each start and cannot
//! serve a page of another history. It uses the page cache's keys, whose content never changes.
//!
//! The cache holds pages and not parts of SlateDB's tables, because pages outlast compactions and can be read
//! without opening a checkpoint, even during an outage. A page is written only when memory evicts it, so
//! short-lived versions rarely reach the disk.
//!
//! INVARIANT: every page that is read back is verified against a checksum that stayed in memory. A failing
//! disk only costs requests. Tested by `a_page_that_was_damaged_on_the_disk_is_not_served` and
//! `pages_that_the_disk_does_not_accept_are_dropped`.
//!
//! INVARIANT: the cache leaves [`RESERVE`] of the file system to the log, and shrinks within a second when
//! less is free. Tested by `the_cache_gives_its_disk_space_to_the_log`.
//!
//! LIMIT: memory holds up to [`WAITING_SEGMENTS`], and about 45 bytes per page. Tested by
//! `pages_wait_for_the_disk_up_to_a_limit`.

use super::cache::Key;
use crate::store::InPieces;
use orion_core::page::{Checksum, Image, checksum};
use parking_lot::{Condvar, Mutex};
use std::collections::BTreeMap;
use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufWriter, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const SEGMENT_BYTES: u64 = 4 << 20;

/// How many segments of pages may wait to be written. Further evicted pages are dropped.
const WAITING_SEGMENTS: u64 = 8;

/// The least space that a page takes in the file. This bounds the number of small pages.
const BLOCK_BYTES: u64 = 4096;

/// What log and local snapshots need with the default limits.
const RESERVE: u64 = 3 << 30;

/// How often the free space of the file system is checked.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The node's cache of pages on its disk.
#[derive(Debug)]
pub struct DiskCache {
    file: File,
    segment_bytes: u64,
    segments_max: u64,
    /// Hashes the keys, which would otherwise be most of the index. The seed is secret, so that clients
    /// cannot cause collisions.
    hasher: RandomState,
    state: Mutex<State>,
    segment_waits: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// The index, by key hash. It is not a hash table, because resizing one with a million pages would block
    /// all readers.
    places: BTreeMap<u64, Place>,
    /// Pages that wait to be written. They are sorted in scan order, so that the kernel's read-ahead helps
    /// later.
    waiting: BTreeMap<Key, Image>,
    waiting_bytes: u64,
    counts: Counts,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Place {
    offset: u64,
    checksum: Checksum,
}

/// The size and the counters of a disk cache.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// The size of the file.
    pub bytes: u64,
    /// The size that the file may reach, given its limit and the free space of the file system.
    pub capacity_bytes: u64,
    pub hits: u64,
    pub misses: u64,
    /// Pages that could not be read back intact, and segments that could not be written.
    pub errors: u64,
}

/// What a page of so many bytes takes of the file.
pub(super) fn stored_size_for(page_bytes: usize) -> u64 {
    (page_bytes as u64).max(BLOCK_BYTES)
}

fn stored_size_of(image: &Image) -> u64 {
    stored_size_for(image.len())
}

impl DiskCache {
    /// Starts a cache of at most `bytes_max` in the file system of `directory`. Its thread ends when the last
    /// other reference is dropped.
    pub fn start(directory: &Path, bytes_max: u64) -> io::Result<Arc<DiskCache>> {
        let mut ring = Ring::new(tempfile::tempfile_in(directory)?, bytes_max, SEGMENT_BYTES);
        ring.check_free_space();
        let cache = Arc::clone(&ring.cache);
        let thread = std::thread::Builder::new().name("orion-cache".to_owned());
        thread.spawn(move || ring.run())?;
        Ok(cache)
    }

    /// Keeps an image whose checksum was verified, unless too many wait. Never waits for the disk.
    pub(super) fn put(&self, key: Key, image: Image) {
        let hash = self.hasher.hash_one(key);
        let state = &mut *self.state.lock();
        let is_full = state.waiting_bytes >= WAITING_SEGMENTS * self.segment_bytes;
        if is_full || state.counts.capacity_bytes == 0 || state.places.contains_key(&hash) {
            return;
        }
        let room = stored_size_of(&image);
        if state.waiting.insert(key, image).is_none() {
            state.waiting_bytes += room;
        }
        if state.waiting_bytes >= self.segment_bytes {
            self.segment_waits.notify_one();
        }
    }

    /// The image of a page of `len` bytes. Waits for the disk.
    pub(super) fn get(&self, key: Key, len: usize) -> Option<Image> {
        let hash = self.hasher.hash_one(key);
        let (waiting, place) = {
            let state = self.state.lock();
            (state.waiting.get(&key).cloned(), state.places.get(&hash).copied())
        };
        let found = waiting.or_else(|| self.read(key, len, place?));
        let state = &mut *self.state.lock();
        match found {
            Some(_) => state.counts.hits += 1,
            None => state.counts.misses += 1,
        }
        // If the index entry has changed, the segment was reused meanwhile, which is not an error.
        if found.is_none() && place.is_some() && state.places.get(&hash).copied() == place {
            state.places.remove(&hash);
            state.counts.errors += 1;
        }
        found
    }

    fn read(&self, key: Key, len: usize, place: Place) -> Option<Image> {
        let mut image = vec![0; len];
        self.file.read_exact_at(&mut image, place.offset).ok()?;
        (checksum(key.database, key.no, &image) == place.checksum).then(|| image.into())
    }

    /// Whether that is there, as far as is known without reading it.
    pub(super) fn has(&self, key: Key) -> bool {
        let (hash, state) = (self.hasher.hash_one(key), self.state.lock());
        state.places.contains_key(&hash) || state.waiting.contains_key(&key)
    }

    /// The bytes that the cache can accept now without dropping pages.
    pub(super) fn takes_bytes(&self) -> u64 {
        (WAITING_SEGMENTS * self.segment_bytes).saturating_sub(self.state.lock().waiting_bytes)
    }

    /// The current size and counters.
    pub fn counts(&self) -> Counts {
        self.state.lock().counts
    }
}

/// Writes the file.
pub struct Ring {
    /// The cache that this ring writes for.
    pub cache: Arc<DiskCache>,
    /// Of each segment of the file, the hashes of what was written there.
    segments: Vec<Vec<u64>>,
    /// The segment that is written next.
    next: usize,
    /// How many segments the file may have, according to the last check of free space.
    room: usize,
    errors_told: u64,
}

impl Ring {
    /// Creates a ring, which accepts no pages until [`Ring::fit`] is called.
    pub fn new(file: File, bytes_max: u64, segment_bytes: u64) -> Ring {
        let cache = DiskCache {
            file,
            segment_bytes,
            segments_max: bytes_max / segment_bytes,
            hasher: RandomState::new(),
            state: Mutex::default(),
            segment_waits: Condvar::new(),
        };
        Ring {
            cache: Arc::new(cache),
            segments: Vec::new(),
            next: 0,
            room: 0,
            errors_told: 0,
        }
    }

    fn run(mut self) {
        while Arc::strong_count(&self.cache) > 1 {
            if !self.write_next() {
                let cache = &self.cache;
                let is_short = |state: &mut State| state.waiting_bytes < cache.segment_bytes;
                cache
                    .segment_waits
                    .wait_while_for(&mut cache.state.lock(), is_short, POLL_INTERVAL);
            }
            self.check_free_space();
            self.tell_of_errors();
        }
    }

    fn check_free_space(&mut self) {
        let system = rustix::fs::fstatvfs(&self.cache.file);
        self.fit(system.map_or(0, |system| system.f_bavail.saturating_mul(system.f_frsize)));
    }

    /// Computes the capacity from the file system's `free_bytes`, and shrinks the file if it is too large.
    pub fn fit(&mut self, free_bytes: u64) {
        let segment_bytes = self.cache.segment_bytes;
        let spare = free_bytes.saturating_add(self.bytes()).saturating_sub(RESERVE);
        self.room = (spare / segment_bytes).min(self.cache.segments_max) as usize;
        if self.segments.len() > self.room {
            (self.room..self.segments.len()).for_each(|segment| self.clear(segment));
            self.segments.truncate(self.room);
            self.next = self.next.min(self.room);
            let is_cut = self.cache.file.set_len(self.bytes()).is_ok();
            self.cache.state.lock().counts.errors += u64::from(!is_cut);
        }
        let counts = &mut self.cache.state.lock().counts;
        (counts.bytes, counts.capacity_bytes) = (self.bytes(), self.room as u64 * segment_bytes);
    }

    fn bytes(&self) -> u64 {
        self.segments.len() as u64 * self.cache.segment_bytes
    }

    /// Writes one segment of waiting pages. Returns false if less than a segment is waiting.
    ///
    /// The lock is taken for one page at a time, because a thread that evicts a page may also serve
    /// connections.
    pub fn write_next(&mut self) -> bool {
        let Some(pages) = self.next_pages() else {
            return false;
        };
        if self.room > 0 && self.store(&pages).is_err() {
            self.cache.state.lock().counts.errors += 1;
        }
        for (key, image) in &pages {
            let state = &mut *self.cache.state.lock();
            state.waiting.remove(key);
            state.waiting_bytes -= stored_size_of(image);
        }
        true
    }

    fn next_pages(&self) -> Option<Vec<(Key, Image)>> {
        let (state, mut left) = (self.cache.state.lock(), Some(self.cache.segment_bytes));
        let fitting = state.waiting.iter().take_while(|(_, image)| {
            left = left.and_then(|left| left.checked_sub(stored_size_of(image)));
            left.is_some()
        });
        let is_enough = state.waiting_bytes >= self.cache.segment_bytes;
        is_enough.then(|| fitting.map(|(key, image)| (*key, image.clone())).collect())
    }

    fn store(&mut self, pages: &[(Key, Image)]) -> io::Result<()> {
        let segment = if self.next < self.room { self.next } else { 0 };
        self.next = segment + 1;
        match segment < self.segments.len() {
            true => self.clear(segment),
            false => self.segments.push(Vec::new()),
        }
        let mut offset = segment as u64 * self.cache.segment_bytes;
        let mut out = BufWriter::with_capacity(128 << 10, InPieces::new(&self.cache.file));
        out.seek(SeekFrom::Start(offset))?;
        for (_, image) in pages {
            out.write_all(image)?;
            out.write_all(&orion_core::page::zeros(
                stored_size_of(image) as usize - image.len(),
            ))?;
        }
        out.flush()?;
        for (key, image) in pages {
            let (hash, checksum) = (
                self.cache.hasher.hash_one(key),
                checksum(key.database, key.no, image),
            );
            self.cache
                .state
                .lock()
                .places
                .insert(hash, Place { offset, checksum });
            self.segments[segment].push(hash);
            offset += stored_size_of(image);
        }
        Ok(())
    }

    /// Removes a segment's pages from the index, except those that are now in another segment.
    fn clear(&mut self, segment: usize) {
        let is_here = |place: &Place| place.offset / self.cache.segment_bytes == segment as u64;
        for hash in std::mem::take(&mut self.segments[segment]) {
            let places = &mut self.cache.state.lock().places;
            if places.get(&hash).is_some_and(is_here) {
                places.remove(&hash);
            }
        }
    }

    /// Logs a warning each time the error count has doubled.
    fn tell_of_errors(&mut self) {
        let errors = self.cache.counts().errors;
        if errors > 2 * self.errors_told {
            self.errors_told = errors;
            tracing::warn!(
                errors,
                "the disk cache failed to write or read back pages; they are read from the object store instead, but check the disk, which also holds the log"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use orion_api::{DatabaseId, Epoch, Version};
    use orion_core::page::PageNo;
    use std::ops::RangeInclusive;

    /// A segment of four pages.
    const SEGMENT: u64 = 4 * BLOCK_BYTES;
    const PAGE: usize = 1024;

    fn ring_of(segments: u64, file: File) -> Ring {
        let mut ring = Ring::new(file, segments * SEGMENT, SEGMENT);
        ring.fit(u64::MAX);
        ring
    }

    fn ring(segments: u64) -> Ring {
        ring_of(segments, tempfile::tempfile().expect("a file"))
    }

    fn key(no: u8, version: u64) -> Key {
        let of = (DatabaseId::from_bytes([1; 16]), Epoch(1));
        Key::new(of, PageNo::new(no.into()).expect("a page"), Version(version))
    }

    fn keep(ring: &mut Ring, pages: RangeInclusive<u8>) {
        for no in pages {
            ring.cache.put(key(no, 1), vec![no; PAGE].into());
            ring.write_next();
        }
    }

    fn kept(ring: &Ring) -> Vec<u8> {
        let found = (1..=u8::MAX).filter_map(|no| Some((no, ring.cache.get(key(no, 1), PAGE)?)));
        found
            .inspect(|(no, image)| assert_eq!(**image, [*no; PAGE]))
            .map(|(no, _)| no)
            .collect()
    }

    fn file_bytes(ring: &Ring) -> u64 {
        ring.cache.file.metadata().expect("its size").len()
    }

    #[test]
    fn the_oldest_pages_are_evicted() {
        let mut ring = ring(3);
        keep(&mut ring, 1..=14);
        assert_eq!(kept(&ring), Vec::from_iter(1..=14), "two of them wait");
        keep(&mut ring, 9..=12);
        assert_eq!(kept(&ring), Vec::from_iter(1..=14), "none is written twice");
        keep(&mut ring, 15..=20);
        assert_eq!(kept(&ring), Vec::from_iter(9..=20));
        assert_eq!(ring.cache.get(key(9, 2), PAGE), None);
        assert_eq!(ring.cache.state.lock().places.len(), 12);
        assert_eq!((file_bytes(&ring), ring.cache.counts().errors), (3 * SEGMENT, 0));
    }

    #[test]
    fn a_page_that_was_damaged_on_the_disk_is_not_served() {
        let mut ring = ring(2);
        keep(&mut ring, 1..=4);
        ring.cache
            .file
            .write_all_at(&[3], BLOCK_BYTES + 7)
            .expect("a flipped bit in page 2");
        ring.cache.file.set_len(3 * BLOCK_BYTES).expect("page 4 is gone");
        assert_eq!((kept(&ring), ring.cache.counts().errors), (vec![1, 3], 2));
        keep(&mut ring, 2..=2);
        keep(&mut ring, 4..=10);
        assert_eq!(
            kept(&ring),
            [2, 4, 5, 6, 7, 8, 9, 10],
            "they outlast their first segment"
        );
    }

    #[test]
    fn pages_that_the_disk_does_not_accept_are_dropped() {
        let named = tempfile::NamedTempFile::new().expect("a file");
        let mut ring = ring_of(2, File::open(named.path()).expect("only to read"));
        keep(&mut ring, 1..=13);
        assert_eq!((kept(&ring), ring.cache.counts().errors), (vec![13], 3));
    }

    #[test]
    fn the_cache_gives_its_disk_space_to_the_log() {
        let mut ring = ring(100);
        ring.fit(RESERVE + 3 * SEGMENT);
        keep(&mut ring, 1..=16);
        assert_eq!(file_bytes(&ring), 3 * SEGMENT);
        ring.fit(RESERVE - 1);
        assert_eq!(
            (file_bytes(&ring), ring.cache.counts().bytes),
            (2 * SEGMENT, 2 * SEGMENT)
        );
        assert_eq!(kept(&ring), [5, 6, 7, 8, 13, 14, 15, 16]);
        ring.fit(0);
        keep(&mut ring, 17..=30);
        assert_eq!((file_bytes(&ring), kept(&ring)), (0, vec![]));
        ring.fit(u64::MAX);
        keep(&mut ring, 17..=40);
        assert_eq!(
            (kept(&ring), ring.cache.counts().errors),
            (Vec::from_iter(17..=40), 0)
        );
    }

    #[test]
    fn pages_wait_for_the_disk_up_to_a_limit() {
        let ring = ring(100);
        (1..=200).for_each(|no| ring.cache.put(key(no, 1), vec![no; PAGE].into()));
        assert_eq!(
            (kept(&ring).len() as u64, ring.cache.takes_bytes()),
            (4 * WAITING_SEGMENTS, 0)
        );
    }
}
