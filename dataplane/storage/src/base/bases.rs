//! All bases of one object store: reading at checkpoints, opening writers, and what must not cost anything while
//! idle.

use super::merge::Merging;
use super::prefetch::Prefetcher;
use super::reader::Reader;
use super::{Checkpoint, Error, Header, StoredPage, Writer};
use crate::store::{Area, Operation, Store};
use bytes::Bytes;
use object_store::ObjectStore;
use object_store::path::Path;
use orion_api::{DatabaseId, Epoch};
use orion_core::page::PageNo;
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
    /// Bytes of SlateDB's cache of blocks, indexes and filters, shared by all bases. Small: pages are cached by the
    /// node above, and this mostly saves reading the index of a table again.
    pub block_cache_bytes: u64,
    /// Bytes of a new table. A materialization of up to this much is one object.
    pub table_bytes: usize,
    /// Bytes that a writer may hold before they are in the object store.
    pub unflushed_bytes_max: usize,
    /// New tables, not yet merged, from which [`Writer::needs_compaction`] says so. Each may cost a cold read a
    /// request.
    pub tables_max: usize,
    /// Pages that [`Bases::pages`] returns at most.
    pub read_ahead_max: usize,
    /// Bytes of whole tables that are held for databases that wake. Not where the object store is a folder of this machine.
    pub waking_bytes: u32,
    /// Bound on opening and on one read.
    pub read_timeout: Duration,
    /// Bound on one flush with its checkpoint, and on changing a manifest; at least twice the store's on one operation. A flush gets it
    /// again while tables of any database get through.
    pub write_timeout: Duration,
    /// After this a compaction only finishes the merges that it is at. Also bounds one that does not move, and a collection.
    pub compaction_timeout: Duration,
    /// How often a compaction that runs looks at the object store, with about eight requests.
    pub compaction_poll: Duration,
    /// Objects younger than this are never collected: they may belong to a writer or compaction that has not
    /// said so yet. It must be longer than one can be stopped and still go on.
    pub garbage_age: Duration,
    /// How long a checkpoint stays after a newer one: longer than any read transaction may last. By the clocks of those who made
    /// them; a clock that jumps ahead by that much costs a transaction that reads its end.
    ///
    /// LIMIT: each manifest names all checkpoints, and a collection reads the manifest of each. Measured with two materializations a second
    /// of one database (16 MB/s of changes): 1,800 checkpoints, 240 MB of manifests, and 180 MB of memory while it collects.
    pub outdated_for: Duration,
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
            retries: 3,
        }
    }
}

/// The bases in one object store. Cheap to clone.
#[derive(Clone)]
pub struct Bases(pub(super) Arc<Inner>);

pub(super) struct Inner {
    pub(super) store: Store,
    /// Not for writers.
    pub(super) objects: Arc<dyn ObjectStore>,
    pub(super) options: Options,
    pub(super) cache: Arc<dyn DbCache>,
    readers: Mutex<HashMap<Checkpoint, Slot>>,
    pub(super) merging: Merging,
    pub(super) prefetcher: Prefetcher,
    /// Milliseconds since 1970.
    pub(super) wall: fn() -> u64,
}

/// An open checkpoint, or one that is being opened by the first who wanted it.
struct Slot {
    reader: Arc<OnceCell<Reader>>,
    used: Instant,
}

impl Bases {
    /// Opens nothing and sends nothing.
    pub fn new(store: Store, options: Options) -> Bases {
        Bases::with_wall(store, options, orion_core::clock::now_ms)
    }

    pub(super) fn with_wall(store: Store, mut options: Options, wall: fn() -> u64) -> Bases {
        // Who gives a slow store more time means writes too.
        options.write_timeout = options.write_timeout.max(2 * store.timeout());
        let cache = MokaCache::new_with_opts(MokaCacheOptions {
            max_capacity: options.block_cache_bytes,
            ..MokaCacheOptions::default()
        });
        Bases(Arc::new(Inner {
            objects: super::sealed::Sealed::new(store.throttled_objects()),
            prefetcher: Prefetcher::new(options.waking_bytes),
            store,
            options,
            cache: Arc::new(cache),
            readers: Mutex::default(),
            merging: Merging::default(),
            wall,
        }))
    }

    /// Where they are.
    pub fn store(&self) -> &Store {
        &self.0.store
    }

    /// The page `no` as of `at`, or `None` if it was not stored there: it is beyond the end, or was never written
    /// (and is zeros). The header tells which.
    pub async fn page(&self, at: &Checkpoint, no: PageNo) -> Result<Option<StoredPage>, Error> {
        let reader = self.reader(at).await?;
        self.or_gone(at, reader.page(no).await).await
    }

    /// The stored pages of a range as of `at` in one scan, in order, at most [`Options::read_ahead_max`].
    pub async fn pages(
        &self,
        at: &Checkpoint,
        range: RangeInclusive<PageNo>,
    ) -> Result<Vec<(PageNo, StoredPage)>, Error> {
        let reader = self.reader(at).await?;
        let pages = reader.pages(range, self.0.options.read_ahead_max).await;
        self.or_gone(at, pages).await
    }

    /// What `at` holds.
    pub async fn header(&self, at: &Checkpoint) -> Result<Header, Error> {
        let reader = self.reader(at).await?;
        self.or_gone(at, reader.header().await).await
    }

    /// The record `key` as of `at`.
    pub async fn record(&self, at: &Checkpoint, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let reader = self.reader(at).await?;
        self.or_gone(at, reader.record(key).await).await
    }

    /// Keys of the first `max` records that expire after `now_ms`, with that time, as of `at`. Some may be of records that are gone.
    pub async fn record_keys(
        &self,
        at: &Checkpoint,
        now_ms: u64,
        max: usize,
    ) -> Result<Vec<(Bytes, u64)>, Error> {
        let reader = self.reader(at).await?;
        self.or_gone(at, reader.record_keys(now_ms, max).await).await
    }

    /// Opens the base of a database and epoch for writing, and makes it if there is none: which fences every other
    /// writer. The first step of a materialization; what follows it is the design's barrier.
    pub async fn writer(&self, database: DatabaseId, epoch: Epoch) -> Result<Writer, Error> {
        match Writer::open(self.clone(), database, epoch).await {
            // SlateDB tells who lost the race for the first manifest by the same kind of error. Damage is found again. Tested by
            // `two_that_make_a_base_at_once_find_no_damage`.
            Err(Error::Corrupt { .. }) => Writer::open(self.clone(), database, epoch).await,
            opened => opened,
        }
    }

    /// Makes the base of `epoch`, which begins with what `at` holds, without copying pages. May be repeated with the same
    /// checkpoint. The base of `at` must stay as long as the new one.
    pub async fn clone_at(&self, at: &Checkpoint, epoch: Epoch) -> Result<(), Error> {
        super::clone::clone_at(self, at, epoch).await
    }

    /// The checkpoints that [`Writer::checkpoint`] made in this base and that nobody gave up, oldest first.
    pub async fn checkpoints(&self, database: DatabaseId, epoch: Epoch) -> Result<Vec<Checkpoint>, Error> {
        super::garbage::checkpoints(self, database, epoch).await
    }

    /// Gives up a checkpoint: its pages go with a later collection. Doing it again is no error. Works beside an open
    /// writer, its own or another node's.
    pub async fn delete_checkpoint(&self, at: &Checkpoint) -> Result<(), Error> {
        self.forget(at);
        super::garbage::delete_checkpoint(self, at).await
    }

    /// Merges tables until there is nothing left to merge, and now and then deletes what
    /// nothing needs. What checkpoints hold does not change. Beside an open writer, which learns of it with its next checkpoint.
    pub async fn merge(
        &self,
        database: DatabaseId,
        epoch: Epoch,
        tables: super::Tables,
    ) -> Result<(), Error> {
        super::merge::merge(self, database, epoch, tables).await
    }

    /// Ends merges early, those that are under way and later ones: the node stops. The next leader does the rest.
    pub fn end_merges(&self) {
        self.0.merging.stop.cancel();
    }

    /// How long checkpoints stay after newer ones.
    pub fn outdated_for(&self) -> Duration {
        self.0.options.outdated_for
    }

    /// Deletes what no checkpoint needs and the head does not use, if it is older than [`Options::garbage_age`].
    pub async fn collect_garbage(&self, database: DatabaseId, epoch: Epoch) -> Result<(), Error> {
        super::garbage::collect(self, database, epoch).await
    }

    /// Before a purge: waits for something that may itself wait for a merge of the database, and ends those meanwhile.
    pub async fn without_merges<T>(&self, database: DatabaseId, wait: impl Future<Output = T>) -> T {
        self.0.merging.ended_for(database, wait).await
    }

    /// Ends the running merge of a database, if there is one, and waits for that.
    pub async fn end_merge(&self, database: DatabaseId) {
        drop(self.without_merges(database, self.0.merging.lock(database)).await);
    }

    /// Waits until a merge of the database would be ended.
    #[cfg(any(test, feature = "testing"))]
    pub async fn merge_is_unwanted(&self, database: DatabaseId) {
        self.0.merging.unwanted(database).await;
    }

    /// Deletes everything of a dropped database, the owner chain last. May be repeated after a crash.
    ///
    /// The caller knows that no branch or clone needs its objects.
    pub async fn purge(&self, database: DatabaseId) -> Result<(), Error> {
        self.0.readers.lock().retain(|at, _| at.database != database);
        // A merge would go on to write, and nobody would delete that.
        let _guard = self.without_merges(database, self.0.merging.lock(database)).await;
        super::purge::purge(&self.0.store, database).await
    }

    /// Closes the checkpoint for reading, if it is open: after a newer one took its place.
    pub fn forget(&self, at: &Checkpoint) {
        self.0.readers.lock().remove(at);
    }

    /// Closes what nobody has read for `idle`. Reads that are under way end well.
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

    /// SlateDB separates databases in a shared cache by this number. The ids of tables in the keys are random, so an
    /// equal number for two databases would do no harm either.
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
            let oldest = readers.iter().min_by_key(|(_, slot)| slot.used);
            if let Some(oldest) = oldest.map(|(at, _)| *at) {
                readers.remove(&oldest);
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

    /// A table that is missing is damage only if its checkpoint still exists: it may have been deleted, and its tables
    /// collected, while a slow reader held on to it.
    async fn or_gone<T>(&self, at: &Checkpoint, outcome: Result<T, Error>) -> Result<T, Error> {
        let Err(error @ (Error::Corrupt { .. } | Error::SlateDb(_))) = outcome else {
            return outcome;
        };
        // The question would fail too, and SlateDB repeats it without an end.
        if matches!(error.kind(), super::Kind::Denied | super::Kind::Unavailable) {
            return Err(error);
        }
        match super::garbage::checkpoint_exists(self, at).await {
            Ok(false) => {
                self.forget(at);
                Err(Error::CheckpointGone(*at))
            }
            Ok(true) | Err(_) => Err(error),
        }
    }
}

/// [`bounded`] for what waits for the upload of tables, which take turns with those of all databases.
///
/// INVARIANT: while uploads begin and none fails it has as long as a merge. Else all would be uploaded again, and on a slow link never end. Tested by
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

/// Bounds `operation` and sorts SlateDB's error.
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
