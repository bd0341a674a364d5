//! A [`Reader`] reads one checkpoint. It does not poll and has no task, and dropping it closes it.

use super::bases::{Bases, Inner, bounded};
use super::blocks::Blocks;
use super::format::{self, Damage, Header, StoredPage};
use super::opening::Opening;
use super::{Checkpoint, Error};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use orion_api::{DatabaseId, Version};
use orion_core::entry::Record;
use orion_core::page::PageNo;
use orion_core::thread_safe::{apply, thread_safe};
use slatedb::config::{DbReaderOptions, ScanOptions};
use slatedb::{DbReader, DbReaderMode, PathResolver};
use std::ops::{Bound, RangeBounds, RangeInclusive};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OnceCell;

/// Records that are read at once: each may be a request.
const RECORDS_AT_ONCE: usize = 16;

#[derive(Clone)]
#[apply(thread_safe!)]
pub(super) struct Reader {
    slate: Arc<DbReader>,
    objects: Arc<Opening>,
    at: Checkpoint,
    timeout: Duration,
    /// Read when the first page fails the database's own checksum.
    ancestors: Arc<OnceCell<Vec<DatabaseId>>>,
}

impl Reader {
    pub(super) async fn open(bases: &Inner, at: &Checkpoint) -> Result<Reader, Error> {
        let options = DbReaderOptions {
            skip_wal_replay: true,
            object_store_max_retries: Some(bases.options.retries),
            ..DbReaderOptions::default()
        };
        let path = Bases::path(at.database, at.epoch);
        let objects = Arc::new(Opening::new(bases.objects.clone()));
        let blocks = Blocks::new(&bases.keys, at.database);
        let open = DbReader::builder(path, objects.clone())
            .with_block_transformer(blocks.clone())
            .with_reader_mode(DbReaderMode::Checkpoint(at.id))
            .with_options(options)
            .with_db_cache(bases.cache.clone(), Bases::cache_scope(at.database, at.epoch))
            .build();
        let timeout = bases.options.read_timeout;
        let open = bounded((at.database, at.epoch), "opening a checkpoint", timeout, open);
        // The own key arrives meanwhile.
        let (slate, _) = tokio::try_join!(open, async { Ok(bases.keys.find(at.database).await?) })?;
        objects.end();
        blocks.load_keys(Some(&slate.manifest())).await?;
        Ok(Reader {
            slate: Arc::new(slate),
            objects,
            at: *at,
            timeout,
            ancestors: Arc::default(),
        })
    }

    pub(super) fn objects(&self) -> &Opening {
        &self.objects
    }

    /// The databases whose pages the base may have inherited, nearest first.
    pub(super) async fn ancestors(&self) -> Result<&[DatabaseId], Error> {
        let read = async || match self.get(Bytes::from_static(format::ANCESTORS_KEY)).await? {
            Some(value) => (format::decode_ancestors(&value))
                .map_err(|damage| self.damaged(damage, "list of ancestors", "the list of ancestors")),
            None => Ok(Vec::new()),
        };
        Ok(self.ancestors.get_or_try_init(read).await?)
    }

    /// Returns the path and the approximate size of each table of the checkpoint.
    pub(super) fn tables(&self) -> Vec<(Path, u64)> {
        let manifest = self.slate.manifest();
        let paths = PathResolver::new(Bases::path(self.at.database, self.at.epoch), &manifest);
        let merged = manifest.compacted().iter().flat_map(|run| run.sst_views());
        let all = manifest.l0().iter().chain(merged).map(|view| &view.sst);
        all.map(|table| (paths.sst_path(&table.id), table.estimate_size()))
            .collect()
    }

    pub(super) async fn page(&self, no: PageNo) -> Result<Option<StoredPage>, Error> {
        match self.get(format::page_key(no.get())).await? {
            Some(value) => self.decode_page(no, &value).await.map(Some),
            None => Ok(None),
        }
    }

    pub(super) async fn pages(
        &self,
        range: RangeInclusive<PageNo>,
        max: usize,
    ) -> Result<Vec<(PageNo, StoredPage)>, Error> {
        let keys = format::page_key(range.start().get())..=format::page_key(range.end().get());
        let mut pages = Vec::new();
        for (key, value) in self.scan(keys, max).await? {
            let no = format::page_no(&key).ok_or_else(|| self.corrupt("a page's key is malformed"))?;
            pages.push((no, self.decode_page(no, &value).await?));
        }
        Ok(pages)
    }

    pub(super) async fn record_keys(&self, now_ms: u64, max: usize) -> Result<Vec<(Bytes, u64)>, Error> {
        let found = self.scan(format::expiries_after(now_ms), max).await?;
        let decode = |(key, _): &(Bytes, Bytes)| {
            let (own, expires_at_ms) =
                format::expiry(key).ok_or_else(|| self.corrupt("an expiry key is malformed"))?;
            Ok((key.slice_ref(own), expires_at_ms))
        };
        found.iter().map(decode).collect()
    }

    pub(super) async fn records(&self, after: (u64, &[u8]), max: usize) -> Result<Vec<Record>, Error> {
        let from = Bound::Excluded(format::expiry_key(after.0, after.1));
        let keys = (from, Bound::Excluded(format::expiries_after(0).end));
        let read = |(key, _): (Bytes, Bytes)| async move {
            let (own, expires_at_ms) =
                format::expiry(&key).ok_or_else(|| self.corrupt("an expiry key is malformed"))?;
            let stored = self.get(format::record_key(own)).await?;
            let stored = stored.map(|value| format::decode_record(own, &value)).transpose();
            let stored = stored.map_err(|damage| self.damaged(damage, "record", "a record"))?;
            let current = stored.filter(|(at_ms, _)| *at_ms == expires_at_ms);
            Ok(Record {
                key: Bytes::copy_from_slice(own),
                value: current.map(|(_, value)| value).unwrap_or_default(),
                expires_at_ms,
            })
        };
        let found = stream::iter(self.scan(keys, max).await?);
        found.map(read).buffered(RECORDS_AT_ONCE).try_collect().await
    }

    async fn scan(&self, keys: impl RangeBounds<Bytes>, max: usize) -> Result<Vec<(Bytes, Bytes)>, Error> {
        let keys = (keys.start_bound().cloned(), keys.end_bound().cloned());
        let scan = async {
            let options = ScanOptions::default().with_read_ahead_bytes(1 << 20);
            let mut found = self.slate.scan_with_options(keys, &options).await?;
            let mut values = Vec::new();
            while values.len() < max
                && let Some(entry) = found.next().await?
            {
                values.push((entry.key, entry.value));
            }
            Ok(values)
        };
        bounded(self.base(), "reading a range", self.timeout, scan).await
    }

    pub(super) async fn header(&self) -> Result<Header, Error> {
        let value = self.get(Bytes::from_static(format::HEADER_KEY)).await?;
        let value = value.ok_or_else(|| self.corrupt("the header is missing"))?;
        let header =
            format::decode_header(&value).map_err(|damage| self.damaged(damage, "header", "header"))?;
        if header.database != self.at.database {
            return Err(self.corrupt("its header belongs to another database"));
        }
        Ok(header)
    }

    pub(super) async fn record(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let Some(value) = self.get(format::record_key(key)).await? else {
            return Ok(None);
        };
        let record = format::decode_record(key, &value);
        record
            .map(|(_, content)| Some(content))
            .map_err(|damage| self.damaged(damage, "record", "a record"))
    }

    async fn get(&self, key: Bytes) -> Result<Option<Bytes>, Error> {
        bounded(self.base(), "reading", self.timeout, self.slate.get(key)).await
    }

    async fn decode_page(&self, no: PageNo, value: &[u8]) -> Result<StoredPage, Error> {
        let mut page = format::decode_page(self.at.database, no, value);
        if page == Err(Damage::Corrupt) {
            let mut ancestors = Box::pin(self.ancestors()).await?.iter();
            let inherited = ancestors.find_map(|id| format::decode_page(*id, no, value).ok());
            // An ancestor's versions mean nothing in this database.
            let version = Version(0);
            page = inherited.map_or(page, |page| Ok(StoredPage { version, ..page }));
        }
        page.map_err(|damage| {
            self.damaged(damage, "page", &format!("page {no} at checkpoint {}", self.at.id))
        })
    }

    fn damaged(&self, damage: Damage, kind: &'static str, what: &str) -> Error {
        match damage {
            Damage::Corrupt => self.corrupt(what),
            Damage::Format(format) => Error::Format {
                database: self.at.database,
                what: kind,
                format: u32::from(format),
            },
        }
    }

    fn corrupt(&self, what: &str) -> Error {
        Error::Corrupt {
            database: self.at.database,
            epoch: self.at.epoch,
            what: what.to_owned(),
            source: None,
        }
    }

    fn base(&self) -> (DatabaseId, orion_api::Epoch) {
        (self.at.database, self.at.epoch)
    }
}
