//! [`Pages`] resolves a page of a snapshot to its image, from the overlay, the page cache, the disk cache or
//! the base.

use super::Expiries;
use super::cache::PageCache;
use super::read_ahead::ReadAhead;
use super::scans::{Scans, Window};
use super::slot::{Content, Prior, Slot};
use super::snapshot::Snapshot;
use super::stored_keys::StoredKeys;
use super::waits::Waits;
use super::walk::Walked;
use super::warming::Warming;
use crate::base::{self, Bases, Checkpoint, StoredPage};
use bytes::Bytes;
use orion_api::{DatabaseId, Version};
use orion_core::backend::{ReadError, View};
use orion_core::encryption::Key;
use orion_core::entry::NewBase;
use orion_core::page::{self, Extent, Image, PageNo};
use orion_core::thread_safe::{apply, thread_safe};
use orion_core::{durable, error_chain};
use std::sync::Arc;
use std::thread::ThreadId;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio_util::context::TokioContext;

/// Bytes of an overlay that take a tenth of a millisecond to free.
const DISCARD_FROM: u64 = 128 << 10;

/// By then, inline readers, the materializer and the writer of a busy database have released the version.
const DISCARD_AFTER: Duration = Duration::from_millis(20);

/// LIMIT: concurrent record reads by async callers. Each record may have 256 KiB.
const RECORDS_AT_ONCE: usize = 256;

/// What reading a page needs besides the snapshot; one for the node.
#[apply(thread_safe!)]
pub struct Pages {
    /// The node's cache of page images.
    pub cache: PageCache,
    /// The materialized pages in the object store.
    pub bases: Arc<Bases>,
    /// The checkpoints that running walks still read.
    pub walked: Walked,
    /// Filters of the record keys that each checkpoint may hold.
    pub stored_keys: StoredKeys,
    /// Decides when a miss also reads neighbouring pages.
    pub read_ahead: ReadAhead,
    /// Warms the disk cache in the background. `None` on a slow link.
    pub warming: Option<Arc<Warming>>,
    pub(super) runtime: Handle,
    pub(super) waits: Waits,
    pub(super) cold_reads: Semaphore,
    pub(super) scans: Scans,
    spans: Semaphore,
    records: Semaphore,
}

impl std::fmt::Debug for Pages {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Pages")
            .field("cache", &self.cache)
            .finish_non_exhaustive()
    }
}

impl Pages {
    /// Creates the node's page reader. Reads of the base run on `runtime` and fail after `base_timeout`.
    pub fn new(cache: PageCache, bases: Arc<Bases>, runtime: Handle, base_timeout: Duration) -> Pages {
        Pages {
            read_ahead: ReadAhead::new(cache.capacity()),
            cache,
            bases,
            walked: Walked::default(),
            stored_keys: StoredKeys::new(),
            warming: None,
            runtime,
            waits: Waits::new(base_timeout),
            cold_reads: Semaphore::new(super::cold::AT_ONCE),
            scans: Scans::default(),
            spans: Semaphore::new(super::read_ahead::SPANS_AT_ONCE),
            records: Semaphore::new(RECORDS_AT_ONCE),
        }
    }

    /// The runtime that owns the connections to the object store.
    pub fn runtime(&self) -> &Handle {
        &self.runtime
    }

    /// Enables warming of the disk cache for large databases, if the link to the object store `is_fast`.
    pub fn with_warming(self, is_fast: bool) -> Pages {
        Pages {
            warming: is_fast.then(Arc::default),
            ..self
        }
    }

    /// Returns a reader of the same bases that caches no pages.
    pub fn without_cache(&self) -> Pages {
        let (bases, runtime) = (Arc::clone(&self.bases), self.runtime.clone());
        Pages::new(PageCache::new(0), bases, runtime, self.waits.longest)
    }

    /// Returns a reader that takes every page of a base from the object store, and so finds any damage there.
    pub fn uncached(&self) -> Pages {
        let (bases, runtime) = (Arc::new(self.bases.uncached()), self.runtime.clone());
        Pages::new(PageCache::new(0), bases, runtime, self.waits.longest)
    }

    /// The image of a page of `snapshot`. On SQL threads only.
    pub fn page(&self, snapshot: &Snapshot, no: PageNo) -> Result<Image, ReadError> {
        self.read(snapshot, no, ReadMode::Blocking)
    }

    /// Returns the image of a page of `snapshot`, or zeros if it was never written. `read_mode` says whether
    /// the read may block.
    pub fn read(&self, snapshot: &Snapshot, no: PageNo, read_mode: ReadMode) -> Result<Image, ReadError> {
        match snapshot.slot(no) {
            Some(slot) => self.slot_image(snapshot, no, slot, read_mode),
            None => match snapshot.stored_version(no) {
                Some(version) => self.stored(snapshot, no, version, read_mode),
                None => Ok(zeros(snapshot)),
            },
        }
    }

    /// The image if all that it takes is in memory; never waits.
    pub fn in_memory(&self, snapshot: &Snapshot, no: PageNo) -> Option<Image> {
        self.read(snapshot, no, ReadMode::NonBlocking).ok()
    }

    /// Caches the `images` that the proposer of a commit has, for pages that `after` holds as deltas or sealed.
    pub fn keep_new(&self, after: &Snapshot, images: &[(PageNo, Image)]) {
        for (no, image) in images
            .iter()
            .filter(|(no, _)| indirect_version(after, *no).is_some())
        {
            self.cache
                .put((after.database, after.epoch), *no, after.version, image.clone());
        }
    }

    /// Removes a page's image in `before` from the cache, because a commit changed the page. New readers do
    /// not need that image, and remaining readers rebuild it.
    ///
    /// INVARIANT: an image that only the object store could supply again stays cached while reads or deltas
    /// need it, because the store may be unavailable. Tested by
    /// `a_faulty_object_store_stops_only_writes_and_only_at_the_limit`.
    pub fn forget(&self, before: &Snapshot, no: PageNo) {
        if let Some(version) = indirect_version(before, no) {
            self.cache.remove((before.database, before.epoch), no, version);
        }
    }

    /// Removes the images of a version from the cache in memory. This takes time in proportion to its size.
    pub fn evict(&self, snapshot: &Snapshot) {
        for no in (1..=snapshot.extent.page_count).filter_map(PageNo::new) {
            let changes = snapshot.slot(no).into_iter().flat_map(|slot| slot.chain());
            let stored = snapshot.stored_key(no).map(|key| key.version);
            for version in changes.map(|change| change.version).chain(stored) {
                self.cache
                    .remove((snapshot.database, snapshot.epoch), no, version);
            }
        }
    }

    /// Caches the record keys and images that left the overlay because `after` has a newer checkpoint than
    /// `before`. Also caches the materialized image of pages that have changed again since. `after` has only
    /// deltas for them, and [`Pages::forget`] removed the image that these apply to.
    ///
    /// INVARIANT: a page that was in memory stays there, even on a member that had only its delta and never
    /// read it. Tested by `a_member_that_reads_nothing_stays_warm_over_materializations`.
    ///
    /// LIMIT: this requires that the cache can also hold the page's old image until the next checkpoint.
    pub fn keep_materialized(&self, before: &Snapshot, after: &Snapshot, records_expired_ms: u64) {
        if let Some(at) = &after.checkpoint {
            self.stored_keys.carry_over(before, **at, records_expired_ms);
        }
        let of = (before.database, before.epoch);
        for (no, slot) in before.slots().filter(|(no, _)| after.slot(*no).is_none()) {
            match &slot.content {
                Content::Image(image) => self.cache.put(of, no, slot.version, image.clone()),
                _ if self.cache.has(of, no, slot.version) || self.is_cold(before, no) => {}
                // Resolving the image caches it.
                _ => drop(self.slot_image(before, no, slot, ReadMode::NonBlocking)),
            }
        }
        for (no, slot) in after.slots() {
            let Some(version) = slot.stored_version() else {
                continue;
            };
            let mut changes = before.slot(no).into_iter().flat_map(|slot| slot.chain());
            if let Some(prior) = changes.find(|change| change.version == version)
                && let Ok(image) = self.slot_image(before, no, prior, ReadMode::NonBlocking)
            {
                self.cache.put(of, no, version, image);
            }
        }
        self.advance_page_store(before, after);
    }

    /// Tells the page store how the checkpoint of `after` differs from that of `before`, and stores the new
    /// images.
    ///
    /// LIMIT: a changed page whose image is not in memory leaves the page store until it is read again.
    fn advance_page_store(&self, before: &Snapshot, after: &Snapshot) {
        let (Some(disk), Some(to)) = (self.cache.disk(), &after.checkpoint) else {
            return;
        };
        if let Some(from) = &before.checkpoint {
            // An image hides earlier changes, so only a chain that starts at the base shows when they began.
            let is_unchanged = |slot: &Slot| {
                slot.stored_version().is_some() && slot.chain().all(|change| change.version > to.version)
            };
            let changed = before.slots().filter(|(_, slot)| !is_unchanged(slot));
            disk.advance(
                from,
                to,
                before.base_limit,
                changed.map(|(no, _)| no.get()).collect(),
            );
        }
        for (no, slot) in before.slots() {
            let Some(stored) = slot.chain().find(|change| change.version <= to.version) else {
                continue;
            };
            let image = match &stored.content {
                Content::Image(image) => Some(image.clone()),
                _ => self
                    .cache
                    .peek((before.database, before.epoch), no, stored.version),
            };
            if let Some(image) = image {
                disk.put_with_checksum(to, no, (!stored.is_sealed()).then_some(stored.checksum), image);
            }
        }
    }

    /// Tells the page store what a large commit on top of `before` has left as it was.
    pub fn keep_unchanged(&self, before: &Snapshot, to: &Checkpoint, new_base: &NewBase) {
        if let (Some(disk), Some(from)) = (self.cache.disk(), &before.checkpoint) {
            let in_overlay = before.slots().map(|(no, _)| no.get());
            let changed = in_overlay.chain(new_base.rewritten.iter().copied());
            disk.advance(
                from,
                to,
                before.base_limit.min(new_base.kept_pages),
                changed.collect(),
            );
        }
    }

    /// Releases the disk space of a database that was dropped at the version `last`.
    pub fn release(&self, last: &Snapshot) {
        if let (Some(disk), Some(at)) = (self.cache.disk(), &last.checkpoint) {
            disk.release(at);
        }
    }

    /// Called when `before` gets a newer checkpoint. Removes the images that the checkpoint of `before` had
    /// replaced. The images of that checkpoint itself stay, because recent readers would otherwise request
    /// them from the object store.
    pub fn forget_replaced(&self, before: &Snapshot) {
        for (no, version) in before.replaced.iter() {
            self.cache.remove((before.database, before.epoch), *no, *version);
        }
        if let Some(at) = &before.checkpoint {
            self.stored_keys.forget(at);
        }
    }

    /// Frees a materialized overlay on the blocking pool. Freeing 8 MiB of small changes takes 5 ms, which
    /// would otherwise delay a client of the thread that drops the last reference.
    pub fn discard(&self, before: Arc<Snapshot>) {
        if before.overlay_bytes < DISCARD_FROM {
            return;
        }
        self.runtime.spawn(async move {
            tokio::time::sleep(DISCARD_AFTER).await;
            let freed = durable::run_blocking(move || drop(before));
            // On an error the runtime is shutting down, which frees the overlay too.
            let _ = freed.await;
        });
    }

    /// Follows the chain of deltas back to an available image, and applies them to one copy of it.
    ///
    /// INVARIANT: the new image replaces the cached image of an earlier delta. Otherwise a follower that
    /// reads a changing page would fill its cache with old images. Tested by
    /// `a_follower_that_reads_each_change_keeps_one_image_of_it`.
    fn slot_image(
        &self,
        snapshot: &Snapshot,
        no: PageNo,
        slot: &Slot,
        read_mode: ReadMode,
    ) -> Result<Image, ReadError> {
        let of = (snapshot.database, snapshot.epoch);
        let (mut at, mut changes, mut outdated) = (slot, Vec::new(), None);
        let before = loop {
            if let Content::Image(image) = &at.content {
                break image.clone();
            }
            if let Some(image) = self.cache.get(of, no, at.version) {
                outdated = Some(at.version);
                break image;
            }
            changes.push(at);
            match at.prior() {
                None | Some(Prior::Zeros) => break zeros(snapshot),
                Some(Prior::Stored { version }) => break self.stored(snapshot, no, *version, read_mode)?,
                Some(Prior::Slot(below)) => at = below,
            }
        };
        if changes.is_empty() {
            return Ok(before);
        }
        let is_sealed = changes.iter().any(|change| change.is_sealed());
        let key = is_sealed
            .then(|| self.key(snapshot.database, no, read_mode))
            .transpose()?;
        let Some(image) = Slot::image_after((snapshot.database, no), &before, &changes, key.as_deref())
        else {
            let version = slot.version;
            let detail = format!("applying the change of version {version} gives the wrong checksum");
            return Err(corrupt(no, detail));
        };
        self.cache.put(of, no, slot.version, image.clone());
        // Keep the earlier image if a remaining reader would need the object store to rebuild it.
        let is_at_hand = |stored| self.cache.has(of, no, stored);
        if let Some(version) = outdated.filter(|_| slot.stored_version().is_none_or(is_at_hand)) {
            self.cache.remove(of, no, version);
        }
        Ok(image)
    }

    /// The key of a database, which the page `no` needs.
    fn key(&self, database: DatabaseId, no: PageNo, read_mode: ReadMode) -> Result<Arc<Key>, ReadError> {
        let keys = self.bases.keys();
        match keys.cached(database) {
            Some(key) => Ok(key),
            None if read_mode != ReadMode::Blocking => Err(ReadError::WouldWait { page: no }),
            None => self.block_on(database, no, async { Ok(keys.load(database).await?) }),
        }
    }

    /// The page from the checkpoint of the snapshot, where it is as `version` left it.
    fn stored(
        &self,
        snapshot: &Snapshot,
        no: PageNo,
        version: Version,
        read_mode: ReadMode,
    ) -> Result<Image, ReadError> {
        let of = (snapshot.database, snapshot.epoch);
        if let Some(image) = self.cache.get(of, no, version) {
            return Ok(image);
        }
        let Some(checkpoint) = &snapshot.checkpoint else {
            return Ok(zeros(snapshot));
        };
        let on_disk = self.cache.disk().and_then(|disk| match read_mode {
            ReadMode::NonBlocking => None,
            ReadMode::Inline => disk.get_if_fast(checkpoint, no),
            ReadMode::Blocking => disk.get(checkpoint, no),
        });
        if let Some(image) = on_disk {
            self.cache.put(of, no, version, image.clone());
            return Ok(image);
        }
        if read_mode != ReadMode::Blocking {
            return Err(ReadError::WouldWait { page: no });
        }
        let image = match self.fetch(snapshot, checkpoint, no)? {
            Some(page) if page.image.len() == zeros_len(snapshot) => {
                self.keep_on_disk(snapshot, no, &page);
                page.image
            }
            Some(page) => {
                return Err(corrupt(
                    no,
                    format!(
                        "the stored image has the wrong size of {} bytes",
                        page.image.len()
                    ),
                ));
            }
            None => zeros(snapshot),
        };
        self.cache.put(of, no, version, image.clone());
        Ok(image)
    }

    /// Reads a page from the base, with its neighbours if read-ahead is worthwhile.
    fn fetch(
        &self,
        snapshot: &Snapshot,
        checkpoint: &Checkpoint,
        no: PageNo,
    ) -> Result<Option<StoredPage>, ReadError> {
        if !checkpoint.is_packed()
            && ReadAhead::is_cold_start(snapshot.database, no)
            && self.bases.may_prefetch(snapshot.database)
        {
            let (bases, at) = (Arc::clone(&self.bases), *checkpoint);
            self.runtime.spawn(async move { bases.wake(&at).await });
        }
        if let Some(warming) = self.warming(snapshot, no) {
            self.runtime.spawn(warming);
        }
        let pages = match self.fetch_span(snapshot, checkpoint, no) {
            // A damaged neighbour must not fail this read.
            Err(ReadError::Corrupt { .. }) => Vec::new(),
            pages => pages?,
        };
        self.keep_stored(snapshot, &pages);
        if let Some((_, page)) = pages.into_iter().find(|(other, _)| *other == no) {
            return Ok(Some(page));
        }
        self.block_on(checkpoint.database, no, self.bases.page(checkpoint, no))
    }

    /// Reads the span of a missed page. Returns no pages if that is not worthwhile.
    fn fetch_span(
        &self,
        snapshot: &Snapshot,
        at: &Checkpoint,
        no: PageNo,
    ) -> Result<Vec<(PageNo, StoredPage)>, ReadError> {
        let (database, extent) = (snapshot.database, snapshot.extent);
        let is_worthwhile = self.read_ahead.missed(database, extent, no).is_some();
        let Some(span) = self.read_ahead.span_of(extent, no) else {
            return Ok(Vec::new());
        };
        if let Some(ahead) = self.scans.take(at, *span.start()) {
            let (pages, window) = self.block_on(at.database, no, ahead.arrive())?;
            self.scan_ahead((snapshot, *at), &span, window);
            return Ok(pages);
        }
        if !is_worthwhile {
            return Ok(Vec::new());
        }
        if let Some(is_backward) = self.read_ahead.scans_backward(database, extent, no) {
            self.scan_ahead((snapshot, *at), &span, Window::first(is_backward));
        }
        let read = async {
            let _guard = self.spans.acquire().await;
            self.bases.pages(at, span).await
        };
        self.block_on(at.database, no, read)
    }

    /// Caches pages of the snapshot's checkpoint.
    ///
    /// INVARIANT: a page is cached under the version that a read of this snapshot would look up. A page that
    /// was overwritten or truncated since the checkpoint is not cached. Tested by
    /// `every_page_of_every_pinned_version_is_as_committed`.
    pub(super) fn keep_stored(&self, snapshot: &Snapshot, pages: &[(PageNo, StoredPage)]) {
        let of = (snapshot.database, snapshot.epoch);
        for (no, page) in pages
            .iter()
            .filter(|(_, page)| page.image.len() == zeros_len(snapshot))
        {
            if let Some(key) = snapshot.stored_key(*no) {
                self.cache.put(of, *no, key.version, page.image.clone());
                self.keep_on_disk(snapshot, *no, page);
            }
        }
    }

    fn keep_on_disk(&self, snapshot: &Snapshot, no: PageNo, page: &StoredPage) {
        if let (Some(disk), Some(at)) = (self.cache.disk(), &snapshot.checkpoint) {
            disk.put(at, no, page.image.clone());
        }
    }

    /// The value of a record: not empty, not deleted. On SQL threads only.
    pub fn record(&self, snapshot: &Snapshot, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        if let Some(record) = snapshot.record(key) {
            return Ok((!record.value.is_empty()).then(|| record.value.clone()));
        }
        match &snapshot.checkpoint {
            Some(checkpoint) => self.block_on(
                checkpoint.database,
                PageNo::FIRST,
                self.bases.record(checkpoint, key),
            ),
            None => Ok(None),
        }
    }

    /// Reads an expiring record at a checkpoint without blocking a thread. An expired record may be missing.
    pub async fn stored_record(
        &self,
        at: &Checkpoint,
        key: &[u8],
        counted: &Expiries,
        now_ms: u64,
    ) -> Result<Option<Bytes>, ReadError> {
        let read = self.waits.bounded_without_thread(async {
            self.stored_keys.learn(&self.bases, at, counted, now_ms).await?;
            if self.stored_keys.lacks(at, key) {
                return Ok(None);
            }
            let _guard = self.records.acquire().await;
            self.bases.record(at, key).await
        });
        // A connection to the object store belongs to the runtime that opens it, which must not be an event
        // loop that serves clients.
        let read = TokioContext::new(read, self.runtime.clone());
        of_base(PageNo::FIRST, read.await)
    }

    fn block_on<T>(
        &self,
        database: DatabaseId,
        page: PageNo,
        read: impl Future<Output = Result<T, base::Error>>,
    ) -> Result<T, ReadError> {
        let received = || self.bases.store().metrics().received();
        let read = of_base(page, self.waits.block_on(&self.runtime, database, read, received));
        let has_failed = matches!(read, Err(ReadError::Unavailable { .. }));
        self.waits.note_end(has_failed, received());
        read
    }

    /// Threads that wait for the object store.
    pub fn waiting(&self) -> usize {
        self.waits.threads()
    }

    /// Whether `thread` is waiting for the object store for `database`, and the last such wait failed.
    /// Without a thread, any thread that waits for the database counts.
    pub fn waits_in_vain(&self, thread: Option<ThreadId>, database: DatabaseId) -> bool {
        self.waits.in_vain(thread, database)
    }
}

/// The version that last changed a page, if the overlay holds that change as a delta or sealed.
fn indirect_version(snapshot: &Snapshot, no: PageNo) -> Option<Version> {
    let slot = snapshot.slot(no)?;
    (!matches!(slot.content, Content::Image(_))).then_some(slot.version)
}

/// Converts the result of a base read, or the duration after which it timed out.
fn of_base<T>(page: PageNo, read: Result<Result<T, base::Error>, Duration>) -> Result<T, ReadError> {
    match read {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(error)) if error.kind() == base::Kind::Corrupt => {
            Err(corrupt(page, error_chain::text(&error)))
        }
        Ok(Err(error)) => Err(ReadError::Unavailable {
            page,
            detail: error_chain::text(&error),
        }),
        Err(waited) => {
            let detail = format!("the object store did not answer within {waited:?}");
            Err(ReadError::Unavailable { page, detail })
        }
    }
}

fn corrupt(page: PageNo, detail: String) -> ReadError {
    ReadError::Corrupt { page, detail }
}

fn zeros_len(snapshot: &Snapshot) -> usize {
    snapshot.extent.page_size.map_or(0, |size| size.len())
}

pub(super) fn zeros(snapshot: &Snapshot) -> Image {
    page::zeros(zeros_len(snapshot))
}

/// A snapshot as SQLite's readers see it.
#[derive(Debug)]
pub struct SnapshotView {
    /// The version that is read.
    pub snapshot: Arc<Snapshot>,
    /// The node's page reader.
    pub pages: Arc<Pages>,
    /// Whether reads may block.
    pub read_mode: ReadMode,
}

/// Whether a read may wait for the object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadMode {
    /// The read uses only memory.
    NonBlocking,
    /// The read also uses the local page store while that is fast. For threads that serve connections.
    Inline,
    /// The read may block. For SQL threads.
    Blocking,
}

impl View for SnapshotView {
    fn extent(&self) -> Extent {
        self.snapshot.extent
    }

    fn page(&self, no: PageNo) -> Result<Image, ReadError> {
        self.pages.read(&self.snapshot, no, self.read_mode)
    }
}
