//! The [`Writer`] of one base, through which a materialization stores its changes.
//!
//! The order of use is: [`Bases::writer`] (which fences), the caller's barrier, pages, deletions, records and
//! the header, and [`Writer::checkpoint`]. Writes are buffered in memory and uploaded once they fill a table.
//! Readers see none of them until the checkpoint exists. A writer that failed or timed out is unusable
//! ([`Error::Spent`]). Its writes may or may not be stored, and only a new writer after a new barrier can
//! tell.
//!
//! LIMIT: with too many unmerged tables, a SlateDB flush blocks forever, and so do later writes. So the
//! writer counts the tables before each batch and each flush, and merges first if there are too many.

use super::bases::{Bases, bounded, bounded_upload};
use super::blocks::Blocks;
use super::checkpoint::{self, Checkpoint, Kept};
use super::clock::Clock;
use super::format::{self, Header};
use super::no_wal::NoWal;
use super::sealed::Sealed;
use super::uploads::Uploads;
use super::{Error, Tables, compaction};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use orion_api::{DatabaseId, Epoch, Version};
use orion_core::page::{Image, PageNo};
use orion_core::thread_safe::{apply, thread_safe};
use slatedb::config::{
    CheckpointOptions, CheckpointScope, CloseOptions, CompressionCodec, ScanOptions, Settings, SstBlockSize,
};
use slatedb::{Db, WriteBatch};
use std::ops::Bound;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// SlateDB's limit on unmerged tables, at which it blocks without an error. This module stays far below it.
const TABLES_LIMIT: usize = 4096;

/// A writer merges before it continues if this many unmerged tables cover one key, because a read may search
/// each of them.
///
/// INVARIANT: tables that do not overlap count as one, up to half of [`TABLES_LIMIT`]. An import or a large
/// commit writes hundreds in key order while a client waits. Tested by `pages_in_order_wait_for_no_merge`.
pub(super) const TABLES_HIGH: usize = 64;

/// How often a writer that waits for a merge counts the tables again.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Bytes of values in one batch; a batch is copied as a whole on its way into the memtable.
const BATCH_BYTES: usize = 1 << 20;

/// Expired records that are deleted together.
const EXPIRED_AT_ONCE: usize = 1000;

/// The bytes of a table that hold [`EXPIRED_AT_ONCE`] keys of the usual length.
const EXPIRED_READ_AHEAD: usize = 128 << 10;

/// Records that are read at once: each may be a request.
const READS_AT_ONCE: usize = 64;

/// Blocks of this size hold a few pages: neighbours compress better together and come with one request.
pub(super) const BLOCK_SIZE: SstBlockSize = SstBlockSize::Block16Kib;

/// The one writer of a base, until another is opened.
#[apply(thread_safe!)]
pub struct Writer {
    slate: Db,
    objects: Arc<Sealed>,
    uploads: Uploads,
    bases: Bases,
    database: DatabaseId,
    epoch: Epoch,
    /// The checkpoints that were found at opening or created since. SlateDB's own view lags behind.
    checkpoints: Vec<Kept>,
    /// The number of the newest checkpoint's manifest, which must exist as long as that checkpoint does.
    anchor: Option<u64>,
    spent: bool,
}

impl Writer {
    pub(super) async fn open(bases: Bases, database: DatabaseId, epoch: Epoch) -> Result<Writer, Error> {
        let inner = &bases.0;
        let clock = Clock::new(inner.wall.clone());
        let uploads = Uploads::default();
        let objects = Sealed::for_writer(inner.store.objects(), uploads.clone());
        let blocks = Blocks::new(&inner.keys, database);
        let open = Db::builder(Bases::path(database, epoch), objects.clone())
            .with_settings(settings(&inner.options))
            .with_sst_block_size(BLOCK_SIZE)
            .with_block_transformer(blocks.clone())
            .with_db_cache(inner.cache.clone(), Bases::cache_scope(database, epoch))
            .with_system_clock(clock.clone())
            .with_wal_writer(Box::new(NoWal))
            .build();
        let timeout = inner.options.write_timeout;
        let slate = bounded((database, epoch), "opening a writer", timeout, open).await?;
        let manifest = slate.manifest();
        clock.follow_tables(&manifest);
        let checkpoints = checkpoint::all_in(&manifest, database, epoch);
        let newest = checkpoints.last().map(|newest| newest.checkpoint.id);
        let anchor = manifest
            .checkpoints()
            .iter()
            .find(|found| Some(found.id) == newest);
        let writer = Writer {
            anchor: anchor.map(|found| found.manifest_id),
            slate,
            objects,
            uploads,
            checkpoints,
            bases,
            database,
            epoch,
            spent: false,
        };
        blocks.load_keys(Some(&manifest)).await?;
        Ok(writer)
    }

    /// The database that this base belongs to.
    pub fn database(&self) -> DatabaseId {
        self.database
    }

    /// The epoch whose base this is.
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// Writes pages as of the versions that last changed them. The last image of a page wins.
    pub async fn put_pages(
        &mut self,
        pages: impl IntoIterator<Item = (PageNo, Version, Image)>,
    ) -> Result<(), Error> {
        let mut batch = Batch::default();
        for (no, version, image) in pages {
            let value = format::encode_page(self.database, no, version, &image);
            batch.bytes += value.len();
            batch.writes.put_bytes(format::page_key(no.get()), value);
            self.write_if_full(&mut batch).await?;
        }
        self.write(batch).await
    }

    /// Deletes these pages.
    pub async fn delete_pages(&mut self, pages: impl IntoIterator<Item = PageNo>) -> Result<(), Error> {
        let mut batch = Batch::default();
        for no in pages {
            batch.bytes += 64;
            batch.writes.delete(format::page_key(no.get()));
            self.write_if_full(&mut batch).await?;
        }
        self.write(batch).await
    }

    /// Deletes the pages above `page_count` that a database of `old_page_count` pages may have had. The
    /// caller must also use [`Writer::delete_pages`] for pages that an intermediate shrink removed, and that
    /// exist again without having been written.
    pub async fn delete_pages_above(&mut self, page_count: u32, old_page_count: u32) -> Result<(), Error> {
        let removed = page_count.saturating_add(1)..=old_page_count;
        self.delete_pages(removed.filter_map(PageNo::new)).await
    }

    /// Writes a record that expires at `expires_at_ms` (milliseconds since 1970, 0 for never). Its key is at
    /// most 64 KiB minus ten bytes.
    pub async fn put_record(&mut self, key: &[u8], expires_at_ms: u64, content: &[u8]) -> Result<(), Error> {
        let mut batch = Batch::default();
        let value = format::encode_record(key, expires_at_ms, content);
        batch.writes.put_bytes(format::record_key(key), value);
        if expires_at_ms > 0 {
            let expiry = format::expiry_key(expires_at_ms, key);
            batch.writes.put(expiry, format::EXPIRY_VALUE);
        }
        self.write(batch).await
    }

    /// Deletes the records that have expired at `now_ms`. No record expires before `earliest_ms`. This reads
    /// the object store.
    ///
    /// INVARIANT: keys that were deleted earlier are not scanned again. Their tombstones stay until all
    /// tables are merged, which may be never in a large database. Scanning them would eventually time out and
    /// block all materializations. Tested by `expired_records_cost_no_more_after_many_days`.
    pub async fn delete_expired_records(&mut self, earliest_ms: u64, now_ms: u64) -> Result<(), Error> {
        let mut from = Bound::Included(format::expiry_key(earliest_ms, &[]));
        loop {
            let expired = self.expired_records(from, now_ms).await?;
            let Some(last) = expired.last() else {
                return Ok(());
            };
            from = Bound::Excluded(last.clone());
            let mut batch = Batch::default();
            for (expiry, is_over) in self.check_records(expired, now_ms).await? {
                if is_over {
                    let key = format::expired_key(&expiry).unwrap_or_default();
                    batch.writes.delete(format::record_key(key));
                }
                batch.writes.delete(expiry);
            }
            self.write(batch).await?;
        }
    }

    /// Counts the expired records, up to one batch.
    #[cfg(test)]
    pub(super) async fn expired(&mut self, now_ms: u64) -> usize {
        let all = Bound::Included(format::expiry_key(0, &[]));
        self.expired_records(all, now_ms).await.expect("read").len()
    }

    /// Returns the next batch of expiry keys whose time has passed.
    async fn expired_records(&mut self, from: Bound<Bytes>, now_ms: u64) -> Result<Vec<Bytes>, Error> {
        let keys = (
            from,
            Bound::Excluded(format::expiry_key(now_ms.saturating_add(1), &[])),
        );
        let scan = async {
            let options = ScanOptions::default().with_read_ahead_bytes(EXPIRED_READ_AHEAD);
            let mut found = self.slate.scan_with_options(keys, &options).await?;
            let mut expired = Vec::new();
            while expired.len() < EXPIRED_AT_ONCE
                && let Some(entry) = found.next().await?
            {
                expired.push(entry.key);
            }
            Ok(expired)
        };
        let scanned = bounded(
            self.base(),
            "looking for expired records",
            self.write_timeout(),
            scan,
        )
        .await;
        self.spend_on_failure(scanned)
    }

    /// Checks for each expiry key whether the current record has expired. The record may be newer than the
    /// key. A damaged record is kept, so that its reader gets the error.
    async fn check_records(&mut self, expired: Vec<Bytes>, now_ms: u64) -> Result<Vec<(Bytes, bool)>, Error> {
        let slate = &self.slate;
        let check = |expiry: Bytes| async move {
            let key = format::expired_key(&expiry).unwrap_or_default();
            let value = slate.get(format::record_key(key)).await?;
            let record = value.and_then(|value| Some(format::decode_record(key, &value).ok()?.0));
            let is_over = record.is_some_and(|expires_at_ms| expires_at_ms <= now_ms);
            Ok((expiry, is_over))
        };
        // Read neighbouring keys sequentially. Concurrent reads would each request the block that they share.
        let rows = expired.chunks(expired.len().div_ceil(READS_AT_ONCE).max(1));
        let rows = rows.map(|row| stream::iter(row.to_vec()).then(&check).boxed());
        let checks = stream::select_all(rows).try_collect();
        let looked = bounded(self.base(), "reading records", self.write_timeout(), checks).await;
        self.spend_on_failure(looked)
    }

    /// Deletes a record.
    pub async fn delete_record(&mut self, key: &[u8]) -> Result<(), Error> {
        let mut batch = Batch::default();
        batch.writes.delete(format::record_key(key));
        self.write(batch).await
    }

    /// Records the databases whose pages this base has inherited.
    pub(super) async fn put_ancestors(&mut self, ancestors: &[DatabaseId]) -> Result<(), Error> {
        let mut batch = Batch::default();
        (batch.writes).put(format::ANCESTORS_KEY, format::encode_ancestors(ancestors));
        self.write(batch).await
    }

    /// Writes the header. Its key precedes those of the pages, so a writer of many pages should start with
    /// it. Its tables then do not overlap, and a merge moves them into a run without rewriting them.
    pub async fn put_header(&mut self, header: &Header) -> Result<(), Error> {
        let mut batch = Batch::default();
        batch
            .writes
            .put(format::HEADER_KEY, format::encode_header(header));
        self.write(batch).await
    }

    /// Makes all writes durable and creates a checkpoint `e<epoch>-v<version>` that never expires.
    ///
    /// Returns [`Error::Fenced`] if another writer was opened meanwhile. None of the writes became visible
    /// then. Returns [`Error::Corrupt`] if the base's earlier content is no longer in the object store.
    ///
    /// INVARIANT: the writer checks that the base still exists just before it creates a checkpoint. SlateDB
    /// works from memory, and would write a manifest with missing tables into an emptied bucket. The log
    /// would then discard its copy of the data. Tested by
    /// `a_base_that_is_wiped_under_its_writer_is_not_built_upon`. (A single missing table is detected only
    /// when it is read.)
    pub async fn checkpoint(&mut self, version: Version) -> Result<Checkpoint, Error> {
        let made = self.create_checkpoint(version).await;
        self.uploads.take();
        made
    }

    /// Like [`Writer::checkpoint`], for pages that have no other copy. It then reads back the checkpoint's
    /// manifest and the tables that were uploaded for it.
    ///
    /// INVARIANT: an upload that the store has lost or damaged fails the checkpoint. Tested by
    /// `a_verified_checkpoint_fails_if_the_store_damages_a_table`.
    pub async fn verified_checkpoint(&mut self, version: Version) -> Result<Checkpoint, Error> {
        let made = self.create_checkpoint(version).await?;
        let number = self.anchor.unwrap_or_default();
        let verified = match super::garbage::manifest(&self.bases, self.base(), number).await {
            Ok(Some(manifest)) => {
                let used = super::survey::tables_of(&manifest);
                self.uploads.take().verify(self.bases.store(), &used).await
            }
            Ok(None) | Err(Error::Corrupt { .. }) => {
                Err(Error::NotStored(Bases::manifest_path(self.base(), number)))
            }
            Err(error) => Err(error),
        };
        self.spend_on_failure(verified).map(|()| made)
    }

    /// Makes all writes durable for the next writer, without a checkpoint.
    pub(super) async fn flush(&mut self) -> Result<(), Error> {
        let flush = self.slate.flush_with_options(slatedb::config::FlushOptions {
            flush_type: slatedb::config::FlushType::MemTable,
        });
        let flushed = bounded_upload(&self.bases, self.base(), "a flush", flush).await;
        self.spend_on_failure(flushed)
    }

    async fn create_checkpoint(&mut self, version: Version) -> Result<Checkpoint, Error> {
        self.limit_tables().await?;
        let seen = self.see().await;
        self.spend_on_failure(seen)?;
        let options = CheckpointOptions {
            name: Some(checkpoint::name(self.epoch, version)),
            ..CheckpointOptions::default()
        };
        let create = self.slate.create_checkpoint(CheckpointScope::All, &options);
        let created = bounded_upload(&self.bases, self.base(), "a checkpoint", create).await;
        let created = self.spend_on_failure(created)?;
        self.anchor = Some(created.manifest_id);
        let made = Checkpoint {
            database: self.database,
            epoch: self.epoch,
            version,
            id: created.id,
        };
        self.checkpoints.push(Kept {
            checkpoint: made,
            made_ms: self.bases.clock().latest_ms(),
            replaced: None,
        });
        Ok(made)
    }

    /// Checks that the newest checkpoint's manifest exists. One request.
    async fn see(&mut self) -> Result<(), Error> {
        let Some(number) = self.anchor else {
            return Ok(());
        };
        match super::garbage::manifest(&self.bases, self.base(), number).await {
            Ok(Some(_)) => Ok(()),
            Ok(None) => Err(Error::Corrupt {
                database: self.database,
                epoch: self.epoch,
                what: format!("manifest {number} is gone: the base was deleted while it was in use"),
                source: None,
            }),
            // The manifest is damaged or was corrupted in transit, but it exists. Readers will report any
            // damage.
            Err(Error::Corrupt { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Returns the checkpoints of this base, oldest first, without a request. Deletions by others since this
    /// writer was opened are not reflected.
    pub fn checkpoints(&self) -> Vec<Checkpoint> {
        self.checkpoints.iter().map(|kept| kept.checkpoint).collect()
    }

    /// Records that the log has replaced `at` with another checkpoint.
    pub fn replaced(&mut self, at: &Checkpoint) {
        for kept in self.checkpoints.iter_mut().filter(|kept| kept.checkpoint == *at) {
            kept.replaced = Some(Instant::now());
        }
    }

    /// Returns the checkpoints that have had a successor for [`Options::outdated_for`](super::Options) and are
    /// no restore points, whichever node created them.
    pub fn outdated(&self) -> Vec<Checkpoint> {
        checkpoint::replaced_for(&self.checkpoints, self.bases.outdated_for(), &self.bases)
    }

    /// Deletes a checkpoint of this base; see [`Bases::delete_checkpoint`].
    pub async fn delete_checkpoint(&mut self, at: &Checkpoint) -> Result<(), Error> {
        self.bases.delete_checkpoint(at).await?;
        self.checkpoints.retain(|known| known.checkpoint != *at);
        Ok(())
    }

    /// Whether enough tables are unmerged for a merge to be worthwhile. Sends no request.
    pub fn needs_compaction(&self) -> bool {
        self.tables() >= self.bases.0.options.tables_max
    }

    /// New tables that are not merged yet.
    pub fn tables(&self) -> usize {
        self.slate.manifest().l0().len()
    }

    /// The number of sorted runs.
    #[cfg(test)]
    pub(super) fn runs(&self) -> usize {
        self.slate.manifest().compacted().len()
    }

    /// The approximate size of all tables.
    pub fn bytes(&self) -> u64 {
        let manifest = self.slate.manifest();
        let new = manifest.l0().iter().map(|table| table.estimate_size());
        new.chain(manifest.compacted().iter().map(|run| run.estimate_size()))
            .sum()
    }

    /// Merges tables until nothing is left to merge, and reloads the manifest.
    pub async fn compact(&mut self) -> Result<(), Error> {
        let bases = self.bases.clone();
        let _guard = bases.0.merging.lock(self.database).await;
        compaction::compact(&bases, self.base(), Tables::Due).await?;
        self.refresh().await
    }

    /// Reloads the manifest, to see the result of merges.
    async fn refresh(&mut self) -> Result<(), Error> {
        let refresh = bounded(
            self.base(),
            "reading the manifest",
            self.write_timeout(),
            self.slate.refresh_manifest(),
        );
        let refreshed = refresh.await;
        self.spend_on_failure(refreshed)
    }

    /// Deletes what nothing needs any more; see [`Bases::collect_garbage`].
    pub async fn collect_garbage(&self) -> Result<(), Error> {
        self.bases.collect_garbage(self.database, self.epoch).await
    }

    /// Ends the writer. What no checkpoint holds is dropped.
    pub async fn close(self) -> Result<(), Error> {
        self.objects.close();
        let options = CloseOptions::default().with_flush_type(None);
        let close = self.slate.close_with_options(options);
        match bounded(self.base(), "closing a writer", self.write_timeout(), close).await {
            // A fenced writer has nothing left to lose.
            Err(Error::Fenced { .. }) => Ok(()),
            outcome => outcome,
        }
    }

    async fn write_if_full(&mut self, batch: &mut Batch) -> Result<(), Error> {
        match batch.bytes >= BATCH_BYTES {
            true => self.write(std::mem::take(batch)).await,
            false => Ok(()),
        }
    }

    async fn write(&mut self, batch: Batch) -> Result<(), Error> {
        if batch.writes.is_empty() {
            return Ok(());
        }
        self.limit_tables().await?;
        let write = self.slate.write(batch.writes);
        let written = bounded_upload(&self.bases, self.base(), "a write", write).await;
        self.spend_on_failure(written.map(|_| ()))
    }

    /// Whether too many tables are unmerged.
    fn must_merge(&self) -> bool {
        let manifest = self.slate.manifest();
        let tables = manifest.l0();
        if tables.len() < TABLES_HIGH {
            return false;
        }
        // The deepest overlap is at the first key of some table.
        let mut firsts = Vec::from_iter(tables.iter().map(|it| it.sst.info.first_entry.as_ref()));
        let mut lasts = Vec::from_iter(tables.iter().filter_map(|it| it.sst.info.last_entry.as_ref()));
        firsts.sort_unstable();
        lasts.sort_unstable();
        let ended_before = |first| lasts.partition_point(|last| Some(*last) < first);
        let mut depths = (firsts.iter().zip(1..)).map(|(first, begun)| begun - ended_before(*first));
        tables.len() >= TABLES_LIMIT / 2 || depths.any(|depth| depth >= TABLES_HIGH)
    }

    /// Merges, or waits for a merge, if too many tables are unmerged. See the LIMIT in the module head.
    async fn limit_tables(&mut self) -> Result<(), Error> {
        if self.spent {
            return Err(Error::Spent);
        }
        while self.must_merge() {
            let bases = self.bases.clone();
            let guard = bases.0.merging.lock(self.database);
            let guard = tokio::time::timeout(POLL_INTERVAL, guard).await;
            // Another task may have merged enough tables by now.
            self.refresh().await?;
            if guard.is_ok() && self.must_merge() {
                compaction::compact(&bases, self.base(), Tables::Due).await?;
                return self.refresh().await;
            }
        }
        Ok(())
    }

    fn spend_on_failure<T>(&mut self, outcome: Result<T, Error>) -> Result<T, Error> {
        self.spent |= outcome.is_err();
        outcome
    }

    fn base(&self) -> (DatabaseId, Epoch) {
        (self.database, self.epoch)
    }

    fn write_timeout(&self) -> Duration {
        self.bases.0.options.write_timeout
    }
}

/// SlateDB's tasks and memory outlive its handle unless it is closed, and a failed or cancelled writer is
/// simply dropped. The closing task needs no supervisor, because it ends within the timeout.
impl Drop for Writer {
    fn drop(&mut self) {
        if self.objects.is_closed() {
            return;
        }
        self.objects.close();
        let (slate, timeout) = (self.slate.clone(), self.write_timeout());
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move {
                let options = CloseOptions::default().with_flush_type(None);
                let closed = tokio::time::timeout(timeout, slate.close_with_options(options)).await;
                tracing::debug!(ok = matches!(closed, Ok(Ok(()))), "closed a dropped writer");
            });
        }
    }
}

#[derive(Default)]
struct Batch {
    writes: WriteBatch,
    bytes: usize,
}

/// Settings that turn off all of SlateDB's background work.
fn settings(options: &super::Options) -> Settings {
    Settings {
        flush_interval: None,
        wal_enabled: false,
        manifest_poll_interval: Duration::from_secs(3600),
        manifest_update_timeout: options.write_timeout,
        compactor_options: None,
        garbage_collector_options: None,
        l0_sst_size_bytes: options.table_bytes,
        l0_max_ssts: TABLES_LIMIT,
        l0_max_ssts_per_key: TABLES_LIMIT,
        max_unflushed_bytes: options.unflushed_bytes_max,
        compression_codec: Some(CompressionCodec::Lz4),
        object_store_max_retries: Some(options.retries),
        ..Settings::default()
    }
}
