//! A [`DatabaseFile`] is one version of a database in a local SQLite file. Commits advance it in place, so
//! memory does not grow with the database or with the length of a replay.

use super::Error;
use super::state::Accepted;
use bytes::Bytes;
use orion_api::{DatabaseId, Version};
use orion_core::durable;
use orion_core::encryption::{ChangeAt, Key, PrivateFile};
use orion_core::entry::{PageChange, PageContent, Record};
use orion_core::page::{Chain, Delta, Extent, PageSize, checksum};
use orion_storage::overlay::{self, Snapshot, Walk};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

/// A version of a database in a local file.
#[derive(Debug)]
pub struct DatabaseFile {
    /// The file, which has exactly the pages of the version.
    pub file: Arc<PrivateFile>,
    /// The database.
    pub database: DatabaseId,
    /// The version.
    pub version: Version,
    /// The chain hash at that version.
    pub chain: Chain,
    /// The page size and page count.
    pub extent: Extent,
    /// The idempotency records by key, if they were asked for.
    pub records: Option<BTreeMap<Bytes, Record>>,
    /// Records that have expired at this Unix time in milliseconds are left out.
    pub(super) expired_ms: u64,
    /// The database's key, if it has one.
    key: Option<Arc<Key>>,
}

impl DatabaseFile {
    /// Writes the pages of `snapshot` to `file`. `progress` gets the number of bytes that are written.
    pub async fn read(
        pages: &Arc<overlay::Pages>,
        snapshot: &Arc<Snapshot>,
        file: &Arc<PrivateFile>,
        progress: impl Fn(u64),
    ) -> Result<DatabaseFile, Error> {
        let key = pages.bases.keys().find(snapshot.database).await;
        let key = key.map_err(|error| overlay::WalkError::Base(error.into()))?;
        file.set_len(snapshot.extent.bytes())?;
        let (mut walk, mut done) = (Walk::new(pages, snapshot), 0);
        while done < snapshot.extent.bytes() {
            progress(done);
            let (images, file) = (walk.next(|_, image| image).await?, Arc::clone(file));
            let write = move || {
                let all = images.concat();
                file.write_all_at(&all, done).map(|()| all.len() as u64)
            };
            done += durable::run_blocking(write).await??;
        }
        Ok(DatabaseFile {
            file: Arc::clone(file),
            database: snapshot.database,
            version: snapshot.version,
            chain: snapshot.chain,
            extent: snapshot.extent,
            records: None,
            expired_ms: 0,
            key,
        })
    }

    /// Applies the commit that creates the next version.
    ///
    /// INVARIANT: every changed page must match its checksum in the log. The error kind is `InvalidData`
    /// otherwise.
    pub(super) fn apply(&mut self, commit: &Accepted) -> io::Result<()> {
        let Accepted { body, chunks, chain } = commit;
        let extent = Extent {
            page_count: body.page_count,
            page_size: PageSize::new(body.page_size).or(self.extent.page_size),
        };
        if extent != self.extent {
            // New pages are zeros, and so are pages that were cut off and exist again.
            self.file.set_len(extent.bytes())?;
        }
        let mut image = vec![0; extent.page_size.map_or(0, |size| size.len())];
        let chunked = chunks.iter().flat_map(|chunk| &chunk.pages);
        for change in chunked.chain(&body.pages) {
            self.change(change, &mut image)?;
        }
        for record in &body.records {
            self.keep(record);
        }
        (self.version, self.chain, self.extent) = (self.version.next(), *chain, extent);
        Ok(())
    }

    /// Adds, replaces or deletes a record, if the file keeps records.
    pub(super) fn keep(&mut self, record: &Record) {
        let Some(records) = &mut self.records else { return };
        let is_over = (1..=self.expired_ms).contains(&record.expires_at_ms);
        if record.value.is_empty() || is_over {
            records.remove(&record.key);
            return;
        }
        // The copies do not keep the archive's object in memory.
        let kept = Record {
            key: Bytes::copy_from_slice(&record.key),
            value: Bytes::copy_from_slice(&record.value),
            expires_at_ms: record.expires_at_ms,
        };
        records.insert(kept.key.clone(), kept);
    }

    fn change(&self, change: &PageChange, image: &mut [u8]) -> io::Result<()> {
        let mismatch = || {
            let (page, version) = (change.number, self.version.next());
            let message = format!("page {page} of version {version} does not match its checksum");
            io::Error::new(io::ErrorKind::InvalidData, message)
        };
        let no = change.number().ok_or_else(mismatch)?;
        let offset = u64::from(no.get() - 1) * image.len() as u64;
        let (mut expected, version) = (change.checksum(), self.version.next());
        match &change.content {
            Some(content @ (PageContent::SealedImage(sealed) | PageContent::SealedDelta(sealed))) => {
                let is_delta = matches!(content, PageContent::SealedDelta(_));
                if is_delta {
                    self.file.read_exact_at(image, offset)?;
                }
                let lacks_key =
                    || io::Error::new(io::ErrorKind::InvalidData, "the database's key is not available");
                let (key, at) = (
                    self.key.as_ref().ok_or_else(lacks_key)?,
                    ChangeAt {
                        no,
                        version,
                        is_delta,
                    },
                );
                expected = key.apply_change(at, sealed, image).ok_or_else(mismatch)?;
            }
            Some(PageContent::Image(whole)) if whole.len() == image.len() => image.copy_from_slice(whole),
            Some(PageContent::Delta(delta)) => {
                self.file.read_exact_at(image, offset)?;
                Delta(delta).apply(image).map_err(|_| mismatch())?;
            }
            Some(PageContent::Image(_)) | None => return Err(mismatch()),
        }
        if checksum(self.database, no, image) != expected {
            return Err(mismatch());
        }
        self.file.write_all_at(image, offset)
    }
}
