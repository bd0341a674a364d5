//! Getting the image of a page of a snapshot: cache, overlay, disk cache, base.

use super::Expiries;
use super::cache::{Key, PageCache};
use super::read_ahead::ReadAhead;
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
use orion_core::page::{self, Delta, Extent, Image, PageNo};
use orion_core::{durable, error_chain};
use std::sync::Arc;
use std::thread::ThreadId;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio_util::context::TokioContext;

/// Bytes of an overlay that take a tenth of a millisecond to free.
const DISCARD_FROM: u64 = 128 << 10;

/// By then brief readers, the materializer and the writer of a busy database have let go of the version.
const DISCARD_AFTER: Duration = Duration::from_millis(20);

/// LIMIT: records that are read for those who hold no thread meanwhile. Each may have 256 KiB.
const RECORDS_AT_ONCE: usize = 256;

/// What reading a page needs besides the snapshot; one for the node.
pub struct Pages {
    pub cache: PageCache,
    pub bases: Arc<Bases>,
    pub walked: Walked,
    pub stored_keys: StoredKeys,
    pub read_ahead: ReadAhead,
    /// None on a slow link.
    pub warming: Option<Arc<Warming>>,
    runtime: Handle,
    pub(super) waits: Waits,
    pub(super) cold_reads: Semaphore,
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
            spans: Semaphore::new(super::read_ahead::SPANS_AT_ONCE),
            records: Semaphore::new(RECORDS_AT_ONCE),
        }
    }

    /// The same, which fetch large databases into the disk cache if the link to the object store `is_fast`.
    pub fn with_warming(self, is_fast: bool) -> Pages {
        Pages {
            warming: is_fast.then(Arc::default),
            ..self
        }
    }

    /// Others of the same bases, which keep nothing.
    pub fn without_cache(&self) -> Pages {
        let (bases, runtime) = (Arc::clone(&self.bases), self.runtime.clone());
        Pages::new(PageCache::new(0), bases, runtime, self.waits.longest)
    }

    /// The image of a page of `snapshot`. On SQL threads only.
    pub fn page(&self, snapshot: &Snapshot, no: PageNo) -> Result<Image, ReadError> {
        self.read(snapshot, no, ReadMode::Blocking)
    }

    /// The image of a page of `snapshot`, zeros where it was never written, as far as `patience` goes.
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

    /// Keeps the `images` that the proposer of a commit has, where the overlay of `after` has only differences.
    pub fn keep_new(&self, after: &Snapshot, images: &[(PageNo, Image)]) {
        for (no, image) in images
            .iter()
            .filter(|(no, _)| delta_version(after, *no).is_some())
        {
            self.cache
                .put((after.database, after.epoch), *no, after.version, image.clone());
        }
    }

    /// Lets go of what a page was in `before`, because a commit changed it: nobody who begins now reads that, and whoever still
    /// does has it made anew.
    ///
    /// INVARIANT: what only the object store has besides the cache stays while reads, or differences against it, need it: the
    /// object store may be away. Tested by `a_troubled_object_store_stops_only_writes_and_only_at_the_limit`.
    pub fn forget(&self, before: &Snapshot, no: PageNo) {
        if let Some(version) = delta_version(before, no) {
            self.cache.remove((before.database, before.epoch), no, version);
        }
    }

    /// `after` has a newer checkpoint than `before`: keeps the keys and the images that left the overlay by that. And the images of pages that went there and
    /// changed meanwhile, of which it has only the differences since: what they differ from left the cache when they changed, see `forget`.
    ///
    /// INVARIANT: a page that was in memory stays there, also on a member that had only its difference, and did not read it. Tested by
    /// `a_member_that_reads_nothing_stays_warm_over_materializations`.
    /// LIMIT: as far as the cache has room for its old image too, until the next checkpoint.
    pub fn keep_materialized(&self, before: &Snapshot, after: &Snapshot, records_expired_ms: u64) {
        if let Some(at) = &after.checkpoint {
            self.stored_keys.carry_over(before, **at, records_expired_ms);
        }
        let of = (before.database, before.epoch);
        for (no, slot) in before.slots().filter(|(no, _)| after.slot(*no).is_none()) {
            match &slot.content {
                Content::Image(image) => self.cache.put(of, no, slot.version, image.clone()),
                _ if self.cache.has(of, no, slot.version) || self.is_cold(before, no) => {}
                // It is cached by that.
                Content::Delta { .. } => drop(self.slot_image(before, no, slot, ReadMode::NonBlocking)),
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
    }

    /// There is a newer checkpoint than that of `before`: lets go of what pages were in the one before that. Not yet of what they are in
    /// its own, which readers who began a moment ago want, and would ask the object store for.
    pub fn forget_replaced(&self, before: &Snapshot) {
        for (no, version) in before.replaced.iter() {
            self.cache.remove((before.database, before.epoch), *no, *version);
        }
        if let Some(at) = &before.checkpoint {
            self.stored_keys.forget(at);
        }
    }

    /// Frees an overlay that is in the object store now, aside: 8 MiB of small changes take 5 ms, which whoever is the last to have it would
    /// make a client wait for.
    pub fn discard(&self, before: Arc<Snapshot>) {
        if before.overlay_bytes < DISCARD_FROM {
            return;
        }
        self.runtime.spawn(async move {
            tokio::time::sleep(DISCARD_AFTER).await;
            let freed = durable::run_blocking(move || drop(before));
            // The runtime ends, and frees it too.
            let _ = freed.await;
        });
    }

    /// Goes down the differences to an image that is at hand, and up again in one copy of it.
    ///
    /// INVARIANT: the new image takes the place of an earlier difference's: a follower that reads what changes would fill its cache with those. Tested by
    /// `a_follower_that_reads_each_change_keeps_one_image_of_it`.
    fn slot_image(
        &self,
        snapshot: &Snapshot,
        no: PageNo,
        slot: &Slot,
        read_mode: ReadMode,
    ) -> Result<Image, ReadError> {
        let of = (snapshot.database, snapshot.epoch);
        let (mut at, mut deltas, mut outdated) = (slot, Vec::new(), None);
        let before = loop {
            let (delta, prior) = match &at.content {
                Content::Image(image) => break image.clone(),
                Content::Delta { delta, prior } => (delta, prior),
            };
            if let Some(image) = self.cache.get(of, no, at.version) {
                outdated = Some(at.version);
                break image;
            }
            deltas.push(Delta(delta));
            match prior {
                Prior::Zeros => break zeros(snapshot),
                Prior::Stored { version } => break self.stored(snapshot, no, *version, read_mode)?,
                Prior::Slot(below) => at = below,
            }
        };
        if deltas.is_empty() {
            return Ok(before);
        }
        let Some(image) = slot.image_after((snapshot.database, no), &before, &deltas) else {
            let version = slot.version;
            let detail = format!("the change of version {version} does not lead to its checksum");
            return Err(corrupt(no, detail));
        };
        self.cache.put(of, no, slot.version, image.clone());
        // Unless who still wants that could make it only by the object store.
        let is_at_hand = |stored| self.cache.has(of, no, stored);
        if let Some(version) = outdated.filter(|_| slot.stored_version().is_none_or(is_at_hand)) {
            self.cache.remove(of, no, version);
        }
        Ok(image)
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
        if read_mode == ReadMode::NonBlocking {
            return Err(ReadError::WouldWait { page: no });
        }
        let (key, disk) = (Key::new(of, no, version), self.cache.disk());
        if let Some(image) = disk.and_then(|disk| disk.get(key, zeros_len(snapshot))) {
            self.cache.put(of, no, version, image.clone());
            return Ok(image);
        }
        let image = match self.fetch(snapshot, checkpoint, no)? {
            Some(page) if page.image.len() == zeros_len(snapshot) => page.image,
            Some(page) => {
                return Err(corrupt(
                    no,
                    format!("{} bytes in the object store", page.image.len()),
                ));
            }
            None => zeros(snapshot),
        };
        self.cache.put(of, no, version, image.clone());
        Ok(image)
    }

    /// Asks the base for a page, and where that pays for its neighbours too.
    fn fetch(
        &self,
        snapshot: &Snapshot,
        checkpoint: &Checkpoint,
        no: PageNo,
    ) -> Result<Option<StoredPage>, ReadError> {
        if ReadAhead::is_cold_start(snapshot.database, no) && self.bases.may_prefetch(snapshot.database) {
            let (bases, at) = (Arc::clone(&self.bases), *checkpoint);
            self.runtime.spawn(async move { bases.wake(&at).await });
        }
        if let Some(warming) = self.warming(snapshot, no) {
            self.runtime.spawn(warming);
        }
        if let Some(span) = self.read_ahead.missed(snapshot.database, snapshot.extent, no) {
            let read = async {
                let _guard = self.spans.acquire().await;
                self.bases.pages(checkpoint, span).await
            };
            let pages = match self.block_on(checkpoint, no, read) {
                // A damaged neighbour is not this reader's trouble.
                Err(ReadError::Corrupt { .. }) => Vec::new(),
                pages => pages?,
            };
            self.keep_stored(snapshot, &pages);
            if let Some((_, page)) = pages.into_iter().find(|(other, _)| *other == no) {
                return Ok(Some(page));
            }
        }
        self.block_on(checkpoint, no, self.bases.page(checkpoint, no))
    }

    /// Caches pages of the snapshot's checkpoint.
    ///
    /// INVARIANT: under the version that a read of this snapshot would ask for, and not at all where it would not ask the base: what
    /// was overwritten or cut off since is no page of it. Tested by `every_page_of_every_pinned_version_is_what_was_committed`.
    pub(super) fn keep_stored(&self, snapshot: &Snapshot, pages: &[(PageNo, StoredPage)]) {
        let of = (snapshot.database, snapshot.epoch);
        for (no, page) in pages
            .iter()
            .filter(|(_, page)| page.image.len() == zeros_len(snapshot))
        {
            if let Some(key) = snapshot.stored_key(*no) {
                self.cache.put(of, *no, key.version, page.image.clone());
            }
        }
    }

    /// The value of a record: not empty, not deleted. On SQL threads only.
    pub fn record(&self, snapshot: &Snapshot, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        if let Some(record) = snapshot.record(key) {
            return Ok((!record.value.is_empty()).then(|| record.value.clone()));
        }
        match &snapshot.checkpoint {
            Some(checkpoint) => self.block_on(checkpoint, PageNo::FIRST, self.bases.record(checkpoint, key)),
            None => Ok(None),
        }
    }

    /// The value of a record with an end at a checkpoint, for who holds no thread while it waits. One whose time is over may be missing.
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
        // Connections to the object store belong to the runtime that opens them, which is not to be a client's loop.
        let read = TokioContext::new(read, self.runtime.clone());
        of_base(PageNo::FIRST, read.await)
    }

    fn block_on<T>(
        &self,
        at: &Checkpoint,
        page: PageNo,
        read: impl Future<Output = Result<T, base::Error>>,
    ) -> Result<T, ReadError> {
        let received = || self.bases.store().metrics().received();
        let read = of_base(
            page,
            self.waits.block_on(&self.runtime, at.database, read, received),
        );
        let has_failed = matches!(read, Err(ReadError::Unavailable { .. }));
        self.waits.note_end(has_failed, received());
        read
    }

    /// Threads that wait for the object store.
    pub fn waiting(&self) -> usize {
        self.waits.threads()
    }

    /// Whether this thread waits for it, and the last one did in vain. For work that has no thread yet: whether any of its database does.
    pub fn waits_in_vain(&self, thread: Option<ThreadId>, database: DatabaseId) -> bool {
        self.waits.in_vain(thread, database)
    }
}

/// The version that changed a page last, if the overlay has a difference of that.
fn delta_version(snapshot: &Snapshot, no: PageNo) -> Option<Version> {
    let slot = snapshot.slot(no)?;
    slot.prior().map(|_| slot.version)
}

/// What a read of the base came to, or after how long it was given up.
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
    pub snapshot: Arc<Snapshot>,
    pub pages: Arc<Pages>,
    pub read_mode: ReadMode,
}

/// Whether a read may wait for the object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadMode {
    /// No: the thread serves connections.
    NonBlocking,
    /// On SQL threads.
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
