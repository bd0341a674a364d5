//! Restores a database in place: one [large commit](orion_group::materialize::large_commit) replaces all
//! pages.
//!
//! The restore is a write like any other. Versions keep rising, the epoch stays, and the history before it
//! stays restorable.

use super::Database;
use crate::database::{Error, IdempotencyKey, Recorded, RequestOptions, idempotency};
use bytes::Bytes;
use orion_api::{Code, Version};
use orion_core::backend::ReadError;
use orion_core::encryption::PrivateFile;
use orion_core::page::{Extent, Image, PageNo, PageSize};
use orion_core::{durable, error_chain};
use orion_group::group::Protected;
use orion_group::materialize::{self, large_commit};
use orion_storage::overlay::{Pages, Snapshot};
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// How long a repeated restore is recognized by its key.
const KEY_KEPT_FOR: Duration = Duration::from_secs(30 * 24 * 3600);

/// Offsets of four-byte fields in page 1 (SQLite's file format, 1.3).
const CHANGE_COUNTER: usize = 24;
const PAGE_COUNT: usize = 28;
const SCHEMA_COOKIE: usize = 40;
const LARGEST_ROOT: usize = 52;
const VALID_FOR: usize = 92;
const HEADER_BYTES: usize = 100;

/// The pages for a new or restored database.
#[derive(Clone)]
pub enum Content {
    /// A checked SQLite file, whose pages are copied.
    File(Arc<PrivateFile>, Extent),
    /// A version of a database in the same root, whose tables are shared.
    Shared(Arc<Snapshot>),
}

impl Content {
    /// The page count and page size.
    pub fn extent(&self) -> Extent {
        match self {
            Content::File(_, extent) => *extent,
            Content::Shared(snapshot) => snapshot.extent,
        }
    }

    /// Reads a page. This may block.
    pub fn page(&self, pages: &Pages, no: PageNo) -> Result<Image, ReadError> {
        match self {
            Content::Shared(snapshot) => pages.page(snapshot, no),
            Content::File(file, extent) => {
                let mut image = vec![0; extent.page_size.unwrap_or(PageSize::DEFAULT).len()];
                let offset = u64::from(no.get() - 1) * image.len() as u64;
                let read = file.read_exact_at(&mut image, offset);
                read.map(|()| image.into())
                    .map_err(|error| ReadError::Unavailable {
                        page: no,
                        detail: error.to_string(),
                    })
            }
        }
    }
}

/// What a restore writes on top of its start: page 1, and all pages of a file.
struct Replacement {
    content: Content,
    pages: Arc<Pages>,
    extent: Extent,
    first: Image,
}

impl large_commit::Changes for Replacement {
    fn extent(&self) -> Extent {
        self.extent
    }

    fn kept_pages(&self) -> u32 {
        self.extent.page_count
    }

    fn has(&self, no: PageNo) -> bool {
        no == PageNo::FIRST || matches!(self.content, Content::File(..))
    }

    fn read(&self, no: PageNo) -> Result<Image, ReadError> {
        match no == PageNo::FIRST {
            true => Ok(self.first.clone()),
            false => self.content.page(&self.pages, no),
        }
    }
}

impl Database {
    /// Fails if no other state may replace the database's content, or that of a table.
    pub fn check_unprotected(&self) -> Result<(), Error> {
        let checked = self.entry.check_unprotected();
        checked.map_err(|protected| Error::new(Protected::CODE, protected.to_string()))
    }

    /// The version that an earlier restore with this key has replaced, if there was one. This node must lead.
    pub async fn restored_with(&self, key: &IdempotencyKey) -> Result<Option<Version>, Error> {
        self.check_leads()?;
        self.wait_for_policy(&RequestOptions::default()).await?;
        Ok(match self.queue.replay(key).await? {
            Some(Recorded::Replayed(reply)) => reply[..].try_into().ok().map(u64::from_be_bytes).map(Version),
            _ => None,
        })
    }

    /// Makes `content` the next version, and returns the version that it replaces. Writes wait meanwhile, and
    /// open transactions are rolled back.
    pub async fn restore(
        &self,
        content: Content,
        key: &IdempotencyKey,
        cancel: CancellationToken,
    ) -> Result<Version, Error> {
        let pages = &self.group.pages;
        let start = match &content {
            Content::Shared(source) => Arc::clone(source),
            Content::File(..) => Arc::new(Snapshot::empty(self.entry.id, self.entry.epoch)),
        };
        // This fills the cache, so that writes do not wait for these reads.
        let read = materialize::check(pages, &start).await;
        read.map_err(|error| Error::new(Code::Unavailable, error_chain::text(&error)))?;
        let first = first_page(pages, content.clone()).await?;
        self.check_leads()?;
        self.check_durability().await?;
        let write_lock = self.lock_writes(Duration::ZERO).await?;
        self.queue.begins_write("RESTORE");
        if let Some(replaced) = self.restored_with(key).await? {
            return Ok(replaced);
        }
        self.check_served()?;
        self.check_unprotected()?;
        let present = self.entry.published.load_full();
        let (old_size, new_size) = (present.extent.page_size, content.extent().page_size);
        if old_size.zip(new_size).is_some_and(|(old, new)| old != new) {
            let message = "that state has another page size than the database; make a new branch instead";
            return Err(Error::new(Code::InvalidRequest, message));
        }
        let Some(first) = succeed(
            first_page(pages, Content::Shared(Arc::clone(&present))).await?,
            first,
        ) else {
            return Ok(present.version);
        };
        let replacement = Replacement {
            extent: Extent {
                page_count: content.extent().page_count.max(1),
                page_size: new_size.or(old_size),
            },
            pages: Arc::clone(pages),
            content,
            first,
        };
        let reply = Bytes::copy_from_slice(&present.version.0.to_be_bytes());
        let cipher = self.group.sealing_key(self.entry.id);
        let clock = self.group.pages.bases.clock();
        let (record, _) = idempotency::remember(key, Some(reply), KEY_KEPT_FOR, cipher.as_deref(), clock);
        let commit = large_commit::LargeCommit {
            group: &self.group,
            database: &self.entry,
            base_version: present.version,
            start: large_commit::Start::Restored(start),
            changes: Arc::new(replacement),
            records: &[record],
            progress: &large_commit::Progress {
                cancel,
                ..Default::default()
            },
        };
        let mut outcome = Ok(());
        let ended = |result: Result<(), large_commit::Error>| {
            outcome = result.or_else(|error| self.queue.large_commit_failed(error));
            if outcome.is_ok() {
                self.queue.note_restore();
            }
            drop(write_lock);
        };
        commit.run(|| {}, ended).await;
        outcome?;
        self.acknowledge_write(&RequestOptions::default(), present.version.next())
            .await?;
        Ok(present.version)
    }
}

/// `None` for a database without pages.
async fn first_page(pages: &Arc<Pages>, content: Content) -> Result<Option<Image>, Error> {
    let (pages, has_pages) = (Arc::clone(pages), content.extent().page_count > 0);
    let read = move || has_pages.then(|| content.page(&pages, PageNo::FIRST)).transpose();
    let read = durable::run_blocking(read).await.map_err(|_| super::stopped())?;
    read.map_err(|error| Error::read(&error))
}

/// Returns page 1 for the version after `present` that has the content of `restored`, unless both are empty.
///
/// INVARIANT: the change counter and the schema cookie rise. An open connection, also of an embedded replica,
/// would otherwise use its cached pages or schema for another state with the same numbers. Tested by
/// `no_connection_keeps_the_pages_or_the_schema_from_before_a_restore`.
fn succeed(present: Option<Image>, restored: Option<Image>) -> Option<Image> {
    let Some(present) = present else { return restored };
    let mut page = restored.map_or_else(|| emptied(&present), |image| image.to_vec());
    for (to, from) in [
        (CHANGE_COUNTER, CHANGE_COUNTER),
        (VALID_FOR, CHANGE_COUNTER),
        (SCHEMA_COOKIE, SCHEMA_COOKIE),
    ] {
        set(&mut page, to, get(&present, from).wrapping_add(1));
    }
    Some(page.into())
}

/// Page 1 of a database without tables, with the settings of `first`.
fn emptied(first: &[u8]) -> Vec<u8> {
    let mut page = vec![0; first.len()];
    page[..HEADER_BYTES].copy_from_slice(&first[..HEADER_BYTES]);
    // The freelist, the user version and the application id.
    for offset in [32, 36, 60, 68] {
        set(&mut page, offset, 0);
    }
    set(&mut page, PAGE_COUNT, 1);
    set(&mut page, LARGEST_ROOT, get(first, LARGEST_ROOT).min(1));
    // An empty leaf of a table, whose content starts at the end of the usable space. 65,536 is stored as 0.
    let usable = (first.len() - usize::from(first[20])) as u16;
    page[HEADER_BYTES] = 13;
    page[HEADER_BYTES + 5..][..2].copy_from_slice(&usable.to_be_bytes());
    page
}

fn get(page: &[u8], offset: usize) -> u32 {
    u32::from_be_bytes(std::array::from_fn(|index| page[offset + index]))
}

fn set(page: &mut [u8], offset: usize, value: u32) {
    page[offset..][..4].copy_from_slice(&value.to_be_bytes());
}
