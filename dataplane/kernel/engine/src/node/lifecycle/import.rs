//! Creates a database from the pages of a file, or as a branch of another database.
//!
//! The pages go straight into a new base, past the log and the archive. The steps are:
//! 1. The group logs a marker ([`ImportMarker`]).
//! 2. The leader claims the database's first epoch, so that no other group can complete the create.
//! 3. It writes the pages and makes a checkpoint.
//! 4. It claims the name and logs `Import`, which adds the database and removes the marker.
//!
//! A database that is small enough for a pack skips step 3, and `Import` carries its pages.
//!
//! SQLite checks the file's structure before any page is written, because a damaged page must never enter a
//! base.
//!
//! CRASH: between 1 and 4. The next leader finds a marker without a running import, frees the name and
//! deletes the base. Tested by `an_import_that_a_crash_ends_leaves_nothing`.

use super::LifecycleError;
use super::create::Imported;
use super::create::usable_name;
use crate::database::Content;
use crate::node::{Hosted, Node};
use bytes::Bytes;
use orion_api::admin::{Controls, IMPORT_FORMAT};
use orion_api::{DatabaseId, DatabaseName, Version};
use orion_core::background_io::Urgent;
use orion_core::encryption::PrivateFile;
use orion_core::entry::{self, Limits, PageChange, PageContent, Policy, TokenKeys};
use orion_core::page::{self, Chain, Delta, Extent, Image, PageNo, PageSize};
use orion_core::{durable, error_chain};
use orion_group::group::{ImportMarker, Revival, imported_header};
use orion_group::materialize;
use orion_storage::base::{self, Checkpoint, Header, Writer};
use std::fs::File;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

/// How much of the file is read at once. It is a multiple of every page size.
const READ_BYTES: u64 = 4 << 20;

/// A checked SQLite file that is to become a database.
pub struct FileImport {
    /// The id of the new database.
    pub id: DatabaseId,
    /// The name of the new database.
    pub name: DatabaseName,
    /// The limits of the new database.
    pub limits: Limits,
    /// The policies of the new database.
    pub policy: Option<Policy>,
    /// The token keys of the new database.
    pub token_keys: Option<TokenKeys>,
    /// The SQLite file to import.
    pub file: Arc<File>,
    /// The page count and page size of the file.
    pub extent: Extent,
    /// Cancels the import.
    pub cancel: CancellationToken,
}

/// A new database and its content.
pub struct NewDatabase {
    /// The id of the new database.
    pub id: DatabaseId,
    /// The name of the new database.
    pub name: DatabaseName,
    /// The limits of the new database.
    pub limits: Limits,
    /// The policies of the new database.
    pub policy: Option<Policy>,
    /// The controls of the new database.
    pub controls: Controls,
    /// The token keys of the new database.
    pub token_keys: Option<TokenKeys>,
    /// What it takes over from the dropped database that it continues.
    pub revival: Option<Revival>,
    /// Its pages.
    pub content: Content,
    /// Cancels the import.
    pub cancel: CancellationToken,
}

/// Why an import failed.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// The database could not be created.
    #[error(transparent)]
    Create(#[from] LifecycleError),
    /// The pages could not be written to the object store.
    #[error("the pages could not be written to the object store")]
    Store(#[from] base::Error),
    /// The state of the source could not be written.
    #[error(transparent)]
    Source(#[from] materialize::Error),
    /// The file could not be read.
    #[error("the server's copy of the file could not be read")]
    File(#[from] std::io::Error),
    /// An earlier state of the database could not be reconstructed.
    #[error(transparent)]
    History(#[from] orion_group::archive::history::Error),
    /// The import was cancelled.
    #[error("the import was cancelled")]
    Cancelled,
}

/// Keeps the sweep away from an import for as long as it exists.
struct Running<'a>(&'a Hosted, DatabaseId);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.running_imports.lock().remove(&self.1);
    }
}

impl Node {
    /// Fails if an import could not create its database now.
    pub async fn check_import(&self, hosted: &Hosted, name: &DatabaseName) -> Result<(), LifecycleError> {
        hosted.check_takes_changes()?;
        usable_name(name.as_str())?;
        self.check_is_no_id(name.as_str())?;
        let level = hosted.group.catalog.format_level();
        if level < IMPORT_FORMAT {
            let (what, needs) = ("an import of pages", IMPORT_FORMAT);
            return Err(LifecycleError::Format { what, level, needs });
        }
        if self.groups.find(name.as_str()).is_some() {
            return Err(LifecycleError::Exists(name.clone()));
        }
        hosted.check_takes_database()?;
        hosted.check_reaches_default().await?;
        hosted.check_store().await
    }

    /// Like [`Node::import_content`], for a file.
    pub async fn import(
        &self,
        hosted: &Hosted,
        import: &FileImport,
        progress: impl Fn(u64),
    ) -> Result<(), ImportError> {
        let file = PrivateFile::from(import.file.try_clone()?);
        let new = NewDatabase {
            id: import.id,
            name: import.name.clone(),
            limits: import.limits,
            policy: import.policy,
            controls: Controls::default(),
            token_keys: import.token_keys.clone(),
            revival: None,
            content: Content::File(Arc::new(file), import.extent),
            cancel: import.cancel.clone(),
        };
        self.import_content(hosted, &new, progress).await
    }

    /// Creates the database, or leaves nothing. `progress` gets the number of bytes that are stored.
    pub async fn import_content(
        &self,
        hosted: &Hosted,
        import: &NewDatabase,
        progress: impl Fn(u64),
    ) -> Result<(), ImportError> {
        self.check_import(hosted, &import.name).await?;
        hosted.note_lives(import).await?;
        hosted.running_imports.lock().insert(import.id);
        let _running = Running(hosted, import.id);
        // The client waits for these writes.
        let _urgent = Urgent::new();
        let marked = hosted.group.mark_base(import.id, &import.name, None).await;
        let marker = marked.map_err(LifecycleError::from)?;
        if let Err(error) = self.store_and_create(hosted, import, &marker, progress).await {
            hosted.abandon_import(&marker).await;
            // The entry may have been applied although its outcome was not known.
            hosted.group.catalog.get(import.id).ok_or(error)?;
        }
        Ok(hosted.wait_for_level(import.id).await?)
    }

    async fn store_and_create(
        &self,
        hosted: &Hosted,
        import: &NewDatabase,
        marker: &ImportMarker,
        progress: impl Fn(u64),
    ) -> Result<(), ImportError> {
        let operation = Uuid::from_bytes(*import.id.as_bytes());
        let first = hosted.first_owner(import.id, operation);
        let claim = async { Ok(hosted.chains.claim(&first).await?) };
        let groups = self.hosted();
        let is_spent = hosted.is_spent(&import.name, import.id, &groups);
        let begin = async { Ok(tokio::try_join!(claim, is_spent, hosted.create_key(import.id))?) };
        let ((claim, is_spent, ()), images) = tokio::try_join!(begin, hosted.small_content(&import.content))?;
        let (pages, extent) = (&hosted.group.pages, import.content.extent());
        let header = imported_header(import.id, extent);
        let mut checkpoint = Bytes::new();
        let commit = images.map(|images| hosted.first_commit(import.id, extent, images));
        if extent.page_count > 0 && commit.is_none() {
            let (writer, stored) = match &import.content {
                Content::File(file, _) => {
                    let mut writer = pages.bases.writer(import.id, header.epoch).await?;
                    let stored = store(&mut writer, (file, &header), &import.cancel, progress).await;
                    (writer, stored)
                }
                Content::Shared(source) => {
                    let started =
                        materialize::start_from(pages, source, (import.id, header.epoch), header.version);
                    let mut writer = started.await?;
                    writer.put_header(&header).await?;
                    let stored = writer.checkpoint(header.version).await;
                    (writer, stored.map_err(ImportError::from))
                }
            };
            let closed = writer.close().await;
            checkpoint = Bytes::copy_from_slice(stored?.id.as_bytes());
            closed?;
        }
        fail::fail_point!("import::after_store");
        // Writing a base can take long, so the create then looks again.
        let claimed = (checkpoint.is_empty() && !is_spent).then_some(claim);
        let entry = entry::Import {
            create: import.revival.clone().map(continuing).unwrap_or_default(),
            marker: marker.version,
            checkpoint,
            page_count: extent.page_count,
            page_size: extent.page_size.map_or(0, PageSize::bytes),
            policy: import.policy,
            token_keys: import.token_keys.clone(),
            commit,
        };
        let name = import.name.as_str();
        hosted
            .create(
                name,
                (import.limits, &import.controls),
                Some(operation),
                &groups,
                Some(&Imported { entry, claimed }),
            )
            .await?;
        Ok(())
    }
}

/// The part of a create that continues a dropped database.
fn continuing(revival: Revival) -> entry::Create {
    entry::Create {
        usage: revival.usage.map(Box::new),
        earlier_lives: Some(Box::new(revival.earlier_lives)),
        secret: revival.secret,
        ..entry::Create::default()
    }
}

/// Writes the pages of `file` and the header, and makes a checkpoint.
pub(super) async fn store(
    writer: &mut Writer,
    (file, header): (&Arc<PrivateFile>, &Header),
    cancel: &CancellationToken,
    progress: impl Fn(u64),
) -> Result<Checkpoint, ImportError> {
    let (bytes, size) = (
        header.extent.bytes(),
        header.extent.page_size.unwrap_or(PageSize::DEFAULT),
    );
    writer.put_header(header).await?;
    for offset in (0..bytes).step_by(READ_BYTES as usize) {
        if cancel.is_cancelled() {
            return Err(ImportError::Cancelled);
        }
        let (file, length) = (Arc::clone(file), (bytes - offset).min(READ_BYTES));
        let read = durable::run_blocking(move || {
            let mut part = vec![0; length as usize];
            file.read_exact_at(&mut part, offset).map(|()| Bytes::from(part))
        });
        let part = read.await??;
        let page = |at: usize| {
            let no = PageNo::at_offset(offset + at as u64, size)?;
            Some((no, header.version, part.slice(at..at + size.len())))
        };
        let pages = Vec::from_iter((0..part.len()).step_by(size.len()).filter_map(page));
        writer.put_pages(pages).await?;
        progress(offset + length);
    }
    Ok(writer.verified_checkpoint(header.version).await?)
}

impl Hosted {
    /// For an undrop: lets other servers find the new database by the ids of its earlier lives.
    async fn note_lives(&self, new: &NewDatabase) -> Result<(), LifecycleError> {
        let lives = new.revival.iter().map(|revival| &revival.earlier_lives);
        let ids = Vec::from_iter(lives.flat_map(entry::EarlierLives::ids));
        // The undrops before this one have recorded the other ids.
        if let (Some(first), Some(last)) = (ids.first(), ids.last()) {
            let note = |id| self.chains.note_life(id, &new.name, *first);
            tokio::try_join!(note(*last), note(new.id))?;
        }
        Ok(())
    }

    /// Whether a new database of this size gets its pages through the log, and so shares no object.
    pub fn imports_through_log(&self, extent: Extent) -> bool {
        self.uses_packs() && (1..=self.pack_bytes).contains(&extent.bytes())
    }

    /// Reads all pages of a content that is small enough for the log.
    async fn small_content(&self, content: &Content) -> Result<Option<Vec<(PageNo, Image)>>, ImportError> {
        let extent = content.extent();
        if !self.imports_through_log(extent) {
            return Ok(None);
        }
        let content = content.clone();
        let pages = Arc::clone(&self.group.pages);
        let read = durable::run_blocking(move || {
            let numbers = (1..=extent.page_count).filter_map(PageNo::new);
            numbers
                .map(|no| Ok((no, content.page(&pages, no)?)))
                .collect::<Result<_, materialize::Error>>()
        });
        Ok(Some(read.await??))
    }

    /// The commit that gives an empty database these pages.
    fn first_commit(&self, id: DatabaseId, extent: Extent, images: Vec<(PageNo, Image)>) -> entry::Commit {
        let key = self.group.sealing_key(id);
        let change = |(no, image): (PageNo, Image)| {
            let delta = Delta::between(&page::zeros(image.len()), &image, image.len() / 2);
            let mut change = PageChange {
                number: no.get(),
                checksum: page::checksum(id, no, &image).0,
                content: Some(delta.map_or(PageContent::Image(image), |delta| {
                    PageContent::Delta(delta.into())
                })),
            };
            (key.iter()).for_each(|key| key.seal_change(&mut change, Version(1)));
            change
        };
        let body = entry::CommitBody {
            database: Bytes::copy_from_slice(id.as_bytes()),
            epoch: 1,
            page_count: extent.page_count,
            page_size: extent.page_size.map_or(0, PageSize::bytes),
            pages: images.into_iter().map(change).collect(),
            ..entry::CommitBody::default()
        };
        entry::Commit::link(Chain::START, &body).0
    }

    /// Deletes what is left of imports, rebuilds and large commits that no longer run.
    pub async fn sweep_imports(&self) {
        for marker in self.group.catalog.import_markers() {
            if !self.is_running(&marker) {
                self.abandon_import(&marker).await;
            }
        }
    }

    /// Whether this node is writing the marker's base.
    pub(super) fn is_running(&self, marker: &ImportMarker) -> bool {
        let database = self.group.catalog.maintained(marker.database);
        // A rebuild and a large commit hold this lock.
        let is_written = database.is_some_and(|it| it.writing_base.try_lock().is_err());
        is_written || self.running_imports.lock().contains(&marker.database)
    }

    /// Frees the name and deletes the base, unless the import has created its database. After a failure the
    /// marker stays for the next sweep.
    pub(super) async fn abandon_import(&self, marker: &ImportMarker) {
        let (id, group) = (marker.database, &self.group);
        if !group.abandon_base(marker).await {
            return;
        }
        let discard = async {
            if let Some(base) = marker.rebuilds {
                group.pages.bases.delete_base(id, base).await?;
            } else {
                let released = self.chains.release_name(&marker.name, id, Uuid::new_v4()).await;
                released.map_err(LifecycleError::from)?;
                group.pages.bases.purge(id).await?;
                if group.keys().has_root_key() {
                    group.pages.bases.destroy_key(id).await?;
                }
            }
            Ok::<_, ImportError>(group.unmark_base(marker).await.map_err(LifecycleError::from)?)
        };
        if let Err(error) = discard.await {
            let error = error_chain::text(&error);
            tracing::warn!(database = %marker.name, error, "an unused base was not deleted; retrying later");
        }
    }
}
