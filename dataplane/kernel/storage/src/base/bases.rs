//! [`Bases`] is the entry point to all bases of one object store. It reads at checkpoints, opens writers, and
//! starts merges and garbage collection. It runs no background task, so an idle database costs no request.

use super::clock::Wall;
use super::merge::Merging;
use super::prefetch::Prefetcher;
use super::reader::Reader;
use super::{Checkpoint, Error, Header, Retention, StoredPage, Writer};
use crate::keys::Keys;
use crate::store::{Area, Operation, Store};
use bytes::Bytes;
use object_store::ObjectStore;
use object_store::path::Path;
use orion_api::{DatabaseId, Epoch};
use orion_core::checked_clock::CheckedClock;
use orion_core::entry::Record;
use orion_core::page::PageNo;
use orion_core::thread_safe::{apply, thread_safe};
use parking_lot::Mutex;
use slatedb::db_cache::DbCache;
use slatedb::db_cache::moka::{MokaCache, MokaCacheOptions};
use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::OnceCell;

/// The default of [`Options::read_ahead_max`].
pub(crate) const READ_AHEAD_MAX: u32 = 256;

/// Limits and sizes, with their reasons.
#[derive(Clone, Debug)]
pub struct Options {
    /// Checkpoints kept open for reading. One costs its manifest in memory (tens of KiB) and no task.
    pub open_max: usize,
    /// The size of SlateDB's cache of blocks, indexes and filters, which all bases share. It is small because
    /// the node caches pages itself. It mostly saves reading a table's index again.
    pub block_cache_bytes: u64,
    /// Bytes of a new table. A materialization of up to this much is one object.
    pub table_bytes: usize,
    /// Bytes that a writer may buffer before they reach the object store.
    pub unflushed_bytes_max: usize,
    /// The number of unmerged tables at which [`Writer::needs_compaction`] returns true. Each of them may
    /// cost a cold read one request.
    pub tables_max: usize,
    /// Pages that [`Bases::pages`] returns at most.
    pub read_ahead_max: usize,
    /// The memory budget for whole tables that are prefetched for cold databases. Not used with a local
    /// directory.
    pub waking_bytes: u32,
    /// Bound on opening and on one read.
    pub read_timeout: Duration,
    /// The timeout of one flush with its checkpoint, and of a manifest change. It is at least twice the
    /// store's operation timeout. A flush gets it again as long as table uploads of any database succeed.
    pub write_timeout: Duration,
    /// After this time a compaction only finishes its running merges. This is also the timeout of a merge
    /// that makes no progress, and of a garbage collection.
    pub compaction_timeout: Duration,
    /// How often a running compaction polls the object store. A poll takes about eight requests.
    pub compaction_poll: Duration,
    /// Younger objects are never collected: a writer or compaction may not have put them in a manifest yet.
    /// This must exceed the longest pause after which one of them can still continue.
    pub garbage_age: Duration,
    /// How long a checkpoint is kept after a newer one exists. This must exceed the longest read transaction.
    ///
    /// LIMIT: each manifest lists all checkpoints, and a collection reads the manifest of each. Two
    /// materializations a second of one database (16 MB/s of changes) mean 1,800 checkpoints, 240 MB of
    /// manifests, and 180 MB of memory during a collection.
    pub outdated_for: Duration,
    /// Which replaced checkpoints are kept as restore points. Without a log archive there are none.
    pub retention: Option<Retention>,
    /// SlateDB's own attempts on top of those of the object store's client.
    pub retries: u32,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            open_max: 256,
            block_cache_bytes: 16 << 20,
            table_bytes: 16 << 20,
            unflushed_bytes_max: 48 << 20,
            tables_max: 8,
            read_ahead_max: READ_AHEAD_MAX as usize,
            waking_bytes: 0,
            read_timeout: Duration::from_secs(30),
            write_timeout: Duration::from_secs(60),
            compaction_timeout: Duration::from_secs(600),
            compaction_poll: Duration::from_millis(250),
            garbage_age: Duration::from_secs(900),
            outdated_for: Duration::from_secs(900),
            retention: None,
            retries: 3,
        }
    }
}

/// The bases in one object store. Cheap to clone.
#[derive(Clone)]
pub struct Bases(pub(super) Arc<Inner>);

#[apply(thread_safe!)]
pub(super) struct Inner {
    pub(super) store: Store,
    pub(super) keys: Keys,
    /// For everything except writers, which have their own handle.
    pub(super) objects: Arc<dyn ObjectStore>,
    pub(super) options: Options,
    pub(super) cache: Arc<dyn DbCache>,
    readers: Mutex<HashMap<Checkpoint, Slot>>,
    pub(super) images: super::pack::ImageCache,
    pub(super) merging: Merging,
    pub(super) prefetcher: Prefetcher,
    /// The time with which checkpoints and tables are stamped.
    pub(super) wall: Wall,
}

/// A checkpoint that is open, or that its first reader is opening.
struct Slot {
    reader: Arc<OnceCell<Reader>>,
    used: Instant,
}

impl Bases {
    /// Opens nothing and sends nothing.
    pub fn new(store: Store, options: Options) -> Bases {
        Bases::with_keys(store.clone(), options, Keys::new(store, Vec::new()))
    }

    /// Like [`Bases::new`], for a node that may have a root key. The base of a database that has a key is
    /// written encrypted.
    pub fn with_keys(store: Store, options: Options, keys: Keys) -> Bases {
        let clock = store.clock().clone();
        Bases::of(store, options, keys, Arc::new(move || clock.latest_ms()))
    }

    #[cfg(test)]
    pub(super) fn with_wall(store: Store, options: Options, wall: fn() -> u64) -> Bases {
        Bases::of(
            store.clone(),
            options,
            Keys::new(store, Vec::new()),
            Arc::new(wall),
        )
    }

    fn of(store: Store, mut options: Options, keys: Keys, wall: Wall) -> Bases {
        // A longer timeout that is configured for a slow store applies to writes too.
        options.write_timeout = options.write_timeout.max(2 * store.timeout());
        let cache = MokaCache::new_with_opts(MokaCacheOptions {
            max_capacity: options.block_cache_bytes,
            ..MokaCacheOptions::default()
        });
        Bases(Arc::new(Inner {
            objects: super::sealed::Sealed::new(store.throttled_objects()),
            prefetcher: Prefetcher::new(options.waking_bytes),
            store,
            keys,
            options,
            cache: Arc::new(cache),
            readers: Mutex::default(),
            images: super::pack::image_cache(),
            merging: Merging::default(),
            wall,
        }))
    }

    /// Returns a handle to the same bases that shares no cached block or manifest with this one.
    pub fn uncached(&self) -> Bases {
        Bases::of(
            self.0.store.clone(),
            self.0.options.clone(),
            self.0.keys.clone(),
            self.0.wall.clone(),
        )
    }

    /// The keys of the databases in the same object store.
    pub fn keys(&self) -> &Keys {
        &self.0.keys
    }

    /// The object store that holds the bases.
    pub fn store(&self) -> &Store {
        &self.0.store
    }

    /// The clock that decides what has expired.
    pub fn clock(&self) -> &CheckedClock {
        self.0.store.clock()
    }

    /// Returns page `no` as of `at`, or `None` if it is not stored. Such a page is either beyond the end or
    /// was never written and reads as zeros. The header tells which.
    pub async fn page(&self, at: &Checkpoint, no: PageNo) -> Result<Option<StoredPage>, Error> {
        if at.is_packed() {
            return Ok(self.image(at).await?.page(no));
        }
        let reader = self.reader(at).await?;
        self.or_gone(at, reader.page(no).await).await
    }

    /// The stored pages of a range as of `at` in one scan, in order, at most [`Options::read_ahead_max`].
    pub async fn pages(
        &self,
        at: &Checkpoint,
        range: RangeInclusive<PageNo>,
    ) -> Result<Vec<(PageNo, StoredPage)>, Error> {
        if at.is_packed() {
            let image = self.image(at).await?;
            return Ok(image.range(range).take(self.0.options.read_ahead_max).collect());
        }
        let reader = self.reader(at).await?;
        let pages = reader.pages(range, self.0.options.read_ahead_max).await;
        self.or_gone(at, pages).await
    }

    /// What `at` holds.
    pub async fn header(&self, at: &Checkpoint) -> Result<Header, Error> {
        if at.is_packed() {
            return Ok(self.image(at).await?.header);
        }
        let reader = self.reader(at).await?;
        self.or_gone(at, reader.header().await).await
    }

    /// The record `key` as of `at`.
    pub async fn record(&self, at: &Checkpoint, key: &[u8]) -> Result<Option<Bytes>, Error> {
        if at.is_packed() {
            return Ok(self.image(at).await?.record(key));
        }
        let reader = self.reader(at).await?;
        self.or_gone(at, reader.record(key).await).await
    }

    /// Returns the keys and expiry times of the first `max` records that expire after `now_ms`, as of `at`.
    /// Some keys may belong to deleted records.
    pub async fn record_keys(
        &self,
        at: &Checkpoint,
        now_ms: u64,
        max: usize,
    ) -> Result<Vec<(Bytes, u64)>, Error> {
        if at.is_packed() {
            let records = self
                .image(at)
                .await?
                .expiring((now_ms.saturating_add(1), &[]), max);
            return Ok(Vec::from_iter(
                records
                    .into_iter()
                    .map(|record| (record.key, record.expires_at_ms)),
            ));
        }
        let reader = self.reader(at).await?;
        self.or_gone(at, reader.record_keys(now_ms, max).await).await
    }

    /// Returns up to `max` records as of `at`, ordered by expiry time and key, that follow `after` in that
    /// order. A record that has been deleted or replaced has an empty value.
    pub async fn records(
        &self,
        at: &Checkpoint,
        after: (u64, &[u8]),
        max: usize,
    ) -> Result<Vec<Record>, Error> {
        if at.is_packed() {
            return Ok(self.image(at).await?.expiring(after, max));
        }
        let reader = self.reader(at).await?;
        self.or_gone(at, reader.records(after, max).await).await
    }

    /// Opens the base of a database and epoch for writing, and creates it if necessary. This fences every
    /// other writer. It is the first step of a materialization, and the caller's barrier follows it.
    pub async fn writer(&self, database: DatabaseId, epoch: Epoch) -> Result<Writer, Error> {
        match Writer::open(self.clone(), database, epoch).await {
            // SlateDB reports a lost race for the first manifest with the same error kind as corruption. Real
            // corruption is found again by the retry. Tested by
            // `two_concurrent_creators_of_a_base_find_no_damage`.
            Err(Error::Corrupt { .. }) => Writer::open(self.clone(), database, epoch).await,
            opened => opened,
        }
    }

    /// Creates the base of `epoch` with the content of `at`, without copying pages. It may be repeated with
    /// the same checkpoint. The base of `at` must be kept while it [has clones](Bases::has_clones). An
    /// image in a pack is copied.
    pub async fn clone_at(&self, at: &Checkpoint, epoch: Epoch) -> Result<(), Error> {
        if at.is_packed() {
            return self.unpack(at, epoch).await;
        }
        self.confirm(at.database, at.epoch).await?;
        super::clone::clone_at(self, at, epoch).await
    }

    /// Lists the checkpoints that [`Writer::checkpoint`] created in this base and that still exist, oldest
    /// first.
    pub async fn checkpoints(&self, database: DatabaseId, epoch: Epoch) -> Result<Vec<Checkpoint>, Error> {
        super::garbage::checkpoints(self, database, epoch).await
    }

    /// Like [`Bases::checkpoints`], with a time in Unix milliseconds by which each existed. That is the end of
    /// the second of its creation, because a manifest records whole seconds. Deletions may rely on the
    /// result.
    pub async fn dated_checkpoints(
        &self,
        database: DatabaseId,
        epoch: Epoch,
    ) -> Result<Vec<(Checkpoint, u64)>, Error> {
        let manifest = super::garbage::proven_manifest(self, (database, epoch)).await?;
        let all = (manifest.iter()).flat_map(|it| super::checkpoint::all_in(it, database, epoch));
        Ok(all.map(|kept| (kept.checkpoint, kept.made_ms + 999)).collect())
    }

    /// Deletes a checkpoint. A later collection removes its pages. This is idempotent, and works while a
    /// writer is open on any node.
    pub async fn delete_checkpoint(&self, at: &Checkpoint) -> Result<(), Error> {
        self.forget(at);
        super::garbage::delete_checkpoint(self, at).await
    }

    /// Merges tables until nothing is left to merge, and occasionally collects garbage. The content of
    /// checkpoints does not change. A writer may be open, and sees the result at its next checkpoint.
    pub async fn merge(
        &self,
        database: DatabaseId,
        epoch: Epoch,
        tables: super::Tables,
    ) -> Result<(), Error> {
        super::merge::merge(self, database, epoch, tables).await
    }

    /// Cancels running and future merges because the node is stopping. The next leader does the rest.
    pub fn end_merges(&self) {
        self.0.merging.stop.cancel();
    }

    /// How long checkpoints stay after newer ones.
    pub fn outdated_for(&self) -> Duration {
        self.0.options.outdated_for
    }

    /// Which replaced checkpoints are kept as restore points.
    pub fn retention(&self) -> Option<Retention> {
        self.0.options.retention
    }

    /// Deletes objects older than [`Options::garbage_age`] that neither a checkpoint nor the latest manifest
    /// uses. Does nothing while the [clocks](Bases::clock) disagree.
    pub async fn collect_garbage(&self, database: DatabaseId, epoch: Epoch) -> Result<(), Error> {
        super::garbage::collect(self, database, epoch).await
    }

    /// Awaits `wait`, which may depend on a merge of the database, and cancels such merges meanwhile. Used
    /// before a purge.
    pub async fn without_merges<T>(&self, database: DatabaseId, wait: impl Future<Output = T>) -> T {
        self.0.merging.ended_for(database, wait).await
    }

    /// Waits until no merge of the database runs, and keeps others from starting while the result lives.
    pub async fn lock_merges(&self, database: DatabaseId) -> impl Sized + use<> {
        self.0.merging.lock(database).await
    }

    /// Ends the running merge of a database, if there is one, and waits for that.
    pub async fn end_merge(&self, database: DatabaseId) {
        drop(self.without_merges(database, self.0.merging.lock(database)).await);
    }

    /// Waits until merges of the database are being cancelled.
    #[cfg(any(test, feature = "testing"))]
    pub async fn merge_is_unwanted(&self, database: DatabaseId) {
        self.0.merging.unwanted(database).await;
    }

    /// Deletes everything of a dropped database, except for the tables that its branches use. May be repeated
    /// after a crash.
    pub async fn purge(&self, database: DatabaseId) -> Result<(), Error> {
        self.0.readers.lock().retain(|at, _| at.database != database);
        self.0.images.retain(|at, _| at.database != database);
        // A running merge would keep writing objects that nothing deletes later.
        let _guard = self.without_merges(database, self.0.merging.lock(database)).await;
        self.delete_database(database).await
    }

    /// Closes the reader of a checkpoint that a newer one has replaced.
    pub fn forget(&self, at: &Checkpoint) {
        self.0.readers.lock().remove(at);
        self.0.images.remove(at);
    }

    /// Closes the readers that were unused for `idle`. Reads in progress still complete.
    pub fn close_idle(&self, idle: Duration) {
        let now = Instant::now();
        let mut readers = self.0.readers.lock();
        readers.retain(|_, slot| now.duration_since(slot.used) < idle);
        if readers.capacity() > 4 * readers.len() {
            readers.shrink_to_fit();
        }
    }

    /// Checkpoints that are open for reading.
    pub fn open_readers(&self) -> usize {
        self.0.readers.lock().len()
    }

    /// Where the objects of a base are, below the root.
    pub fn path(database: DatabaseId, epoch: Epoch) -> Path {
        Path::from(format!("db/{database}/{:020}", epoch.0))
    }

    pub(super) fn manifest_path(base: (DatabaseId, Epoch), number: u64) -> Path {
        let folder = Bases::path(base.0, base.1).join("manifest");
        folder.join(format!("{number:020}.manifest"))
    }

    /// The inverse of [`Bases::path`].
    pub(super) fn of_path(path: &str) -> Option<(DatabaseId, Epoch)> {
        let (database, base) = path.strip_prefix("db/")?.split_once('/')?;
        Some((database.parse().ok()?, Epoch(base.parse().ok()?)))
    }

    /// The base that an object belongs to.
    pub(super) fn of_object(path: &Path) -> Option<(DatabaseId, Epoch)> {
        Bases::of_path(Path::from_iter(path.parts().take(3)).as_ref())
    }

    /// SlateDB separates databases in a shared cache by this number. A collision is harmless, because cache
    /// keys also contain random table ids.
    pub(super) fn cache_scope(database: DatabaseId, epoch: Epoch) -> u64 {
        xxhash_rust::xxh3::xxh3_64_with_seed(database.as_bytes(), epoch.0)
    }

    pub(super) async fn reader(&self, at: &Checkpoint) -> Result<Reader, Error> {
        let cell = self.slot(at);
        match cell.get_or_try_init(|| Reader::open(&self.0, at)).await {
            Ok(reader) => Ok(reader.clone()),
            Err(error) => {
                self.forget(at);
                self.or_gone(at, Err(error)).await
            }
        }
    }

    fn slot(&self, at: &Checkpoint) -> Arc<OnceCell<Reader>> {
        let mut readers = self.0.readers.lock();
        if let Some(slot) = readers.get_mut(at) {
            slot.used = Instant::now();
            return slot.reader.clone();
        }
        if readers.len() >= self.0.options.open_max {
            // Closing a share at once spares most opens this scan.
            let mut oldest = Vec::from_iter(readers.iter().map(|(at, slot)| (slot.used, *at)));
            oldest.sort_unstable_by_key(|(used, _)| *used);
            for (_, at) in oldest.iter().take(1 + oldest.len() / 32) {
                readers.remove(at);
            }
        }
        let reader = Arc::new(OnceCell::new());
        let slot = Slot {
            reader: reader.clone(),
            used: Instant::now(),
        };
        readers.insert(*at, slot);
        reader
    }

    /// A missing table means corruption only if its checkpoint still exists. The checkpoint may have been
    /// deleted, and its tables collected, while a slow reader held it.
    pub(super) async fn or_gone<T>(&self, at: &Checkpoint, outcome: Result<T, Error>) -> Result<T, Error> {
        let Err(error @ (Error::Corrupt { .. } | Error::SlateDb(_))) = outcome else {
            return outcome;
        };
        // The check would fail too, and SlateDB would retry it forever.
        if matches!(error.kind(), super::Kind::Denied | super::Kind::Unavailable) {
            return Err(error);
        }
        match super::garbage::checkpoint_exists(self, at).await {
            Ok(false) => {
                self.forget(at);
                Err(Error::CheckpointGone(*at))
            }
            Ok(true) => Box::pin(self.check_key(at.database)).await.and(Err(error)),
            Err(_) => Err(error),
        }
    }
}

/// Like [`bounded`], for an operation that waits for table uploads. These queue with those of all databases.
///
/// INVARIANT: while uploads start and none fails, the operation has as much time as a merge. Otherwise all
/// tables would be uploaded again, which never ends on a slow link. Tested by
/// `a_flush_outlasts_its_time_while_tables_get_through`.
pub(super) async fn bounded_upload<T>(
    bases: &Bases,
    base: (DatabaseId, Epoch),
    what: &'static str,
    operation: impl Future<Output = Result<T, slatedb::Error>>,
) -> Result<T, Error> {
    let (options, began) = (&bases.0.options, tokio::time::Instant::now());
    let uploads = || bases.0.store.metrics().count(Operation::Put, Area::Compacted);
    let mut operation = pin!(operation);
    loop {
        let before = uploads();
        let outcome = bounded(base, what, options.write_timeout, &mut operation).await;
        let got_through = uploads().requests > before.requests && uploads().errors == before.errors;
        let after = began.elapsed();
        match outcome {
            Err(Error::TimedOut { .. }) if got_through && after < options.compaction_timeout => {}
            Err(Error::TimedOut { .. }) => {
                let after = Duration::from_secs(after.as_secs()).max(options.write_timeout);
                return Err(Error::TimedOut { what, after });
            }
            outcome => return outcome,
        }
    }
}

/// Runs `operation` with a timeout and classifies SlateDB's error.
pub(super) async fn bounded<T>(
    (database, epoch): (DatabaseId, Epoch),
    what: &'static str,
    after: Duration,
    operation: impl Future<Output = Result<T, slatedb::Error>>,
) -> Result<T, Error> {
    match tokio::time::timeout(after, operation).await {
        Ok(outcome) => outcome.map_err(|error| Error::of(database, epoch, error)),
        Err(_) => Err(Error::TimedOut { what, after }),
    }
}
