//! Commits a transaction that is too large for the log. The leader writes its pages to a new base, and one
//! small entry makes that the database's base. So the log, the followers and other databases never carry the
//! pages.
//!
//! # Steps
//! 1. Log a marker that names the new base (`group/imports.rs`).
//! 2. Clone the database's checkpoint into that base. The current base cannot take the pages: they would
//!    reach its next checkpoint even if the commit failed.
//! 3. Write the overlay, the transaction's pages and its records, and create a checkpoint. Read the
//!    uploads back, because they are the only copy.
//! 4. Propose the commit. It is applied only on the version that it builds on, and only while the marker
//!    stands.
//! 5. [Confirm](Bases::confirm) the base, so that restores may start from it.
//!
//! A restore in place is the same with another [`Start`] in step 2. [`clone_chain`] keeps that step
//! cheap. A commit that replaces every page, as `VACUUM` does, clones nothing, so no merge reads the old
//! pages.
//!
//! INVARIANT: after step 4 the base is deleted only once a committed entry has abandoned its marker, because
//! a successor may still commit what this leader took for failed. Tested by
//! `large_commits_of_two_leaders_lose_no_page`.
//! CRASH: before step 4 is applied, the next leader finds the marker and deletes the base. Afterwards the
//! next cleanup or clone confirms the base, and until then a restore reaches it through the archive. Tested
//! by `a_large_commit_is_whole_or_absent_after_a_kill_at_each_step`.

use super::job::{BYTES_AT_ONCE, copy_records, start_from, write_overlay};
use super::unpack::discard;
use super::{clone_chain, orphans};
use crate::group::{self, Database, Group, ImportMarker};
use bytes::Bytes;
use orion_api::{Epoch, Version};
use orion_core::backend::ReadError;
use orion_core::background_io::Urgent;
use orion_core::clock::now_ms;
use orion_core::entry::{Commit, CommitBody, Kind, NewBase, Record};
use orion_core::page::{Extent, Image, PageNo, PageSize};
use orion_core::{durable, error_chain};
use orion_raft::raft::Refused;
use orion_storage::base::{self, Bases, Depth, Header, Writer};
use orion_storage::overlay::Snapshot;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// LIMIT: the page numbers in the entry. The members drop all later pages from their disk caches.
const REWRITTEN_MAX: usize = 50_000;

/// How often a running commit checks that it can still succeed.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The pages of a large commit.
pub trait Changes: Send + Sync + 'static {
    /// The size of the database afterwards.
    fn extent(&self) -> Extent;

    /// Pages above this number that are not changed are zeros.
    fn kept_pages(&self) -> u32;

    /// Whether the page is changed.
    fn has(&self, no: PageNo) -> bool;

    /// Reads a changed page. The call may block.
    fn read(&self, no: PageNo) -> Result<Image, ReadError>;
}

/// What others can see of a running commit, and how they cancel it.
#[derive(Debug, Default)]
pub struct Progress {
    /// The size of its pages.
    pub total_bytes: AtomicU64,
    /// How much of that has been written.
    pub stored_bytes: AtomicU64,
    /// Ends the commit, unless it has been proposed.
    pub cancel: CancellationToken,
}

/// Why a large commit failed. Only [`group::Error::Unknown`] leaves its outcome open.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A step before the proposal failed.
    #[error(transparent)]
    Storing(#[from] super::Error),
    /// The proposal failed.
    #[error(transparent)]
    Proposing(group::Error),
    /// The commit was cancelled before its proposal.
    #[error("the commit was cancelled")]
    Cancelled,
}

impl From<base::Error> for Error {
    fn from(error: base::Error) -> Error {
        Error::Storing(error.into())
    }
}

impl From<group::Error> for Error {
    fn from(error: group::Error) -> Error {
        Error::Storing(error.into())
    }
}

/// The pages that a large commit changes.
pub enum Start {
    /// Those of the version before.
    Present,
    /// Those of an earlier version or of another database, whose tables the new base shares. The records stay
    /// those of the version before, so that no retry of a request applies it a second time.
    Restored(Arc<Snapshot>),
}

/// One commit.
pub struct LargeCommit<'a> {
    /// The group, which this node leads.
    pub group: &'a Arc<Group>,
    /// The database.
    pub database: &'a Arc<Database>,
    /// The version that the commit builds on. It must have been applied.
    pub base_version: Version,
    /// What the changes apply to.
    pub start: Start,
    /// The pages.
    pub changes: Arc<dyn Changes>,
    /// The records that are committed with them.
    pub records: &'a [Record],
    /// Is kept up to date.
    pub progress: &'a Progress,
}

/// What an attempt has created so far.
#[derive(Default)]
struct Attempt {
    marker: Option<ImportMarker>,
    writer: Option<Writer>,
}

impl LargeCommit<'_> {
    /// Runs all steps. `proposing` is called before step 4. `ended` gets the outcome as soon as it is known,
    /// which is before the cleanup of a failure.
    pub async fn run(&self, proposing: impl FnOnce(), ended: impl FnOnce(Result<(), Error>)) {
        let (group, database, bases) = (self.group, self.database, &self.group.pages.bases);
        let replaces_all = matches!(self.start, Start::Present) && self.replaces_all();
        let depth = match self.start {
            Start::Present if !replaces_all => tokio::select! {
                depth = clone_chain::throttle(group, database) => depth,
                obstacle = self.obstacle() => return ended(Err(obstacle)),
            },
            Start::Present | Start::Restored(_) => Depth::default(),
        };
        // A client waits for these writes, and a merge of the old base would be in vain.
        let _urgent = Urgent::new();
        let locking = async {
            let writing = database.writing_base.lock().await;
            drop(bases.lock_merges(database.id).await);
            writing
        };
        let _writing = bases.without_merges(database.id, locking).await;
        let mut attempt = Attempt::default();
        let mut cloned = 0;
        let storing = async {
            cloned = clone_chain::adopt_merge(group, database, depth).await;
            self.store(&mut attempt).await
        };
        let stored = tokio::select! {
            stored = storing => stored,
            obstacle = self.obstacle() => Err(obstacle),
        };
        if let Some(writer) = attempt.writer {
            // The checkpoint is durable or will be deleted, so an error does not matter.
            drop(writer.close().await);
        }
        let outcome = match stored {
            Ok(commit) => {
                proposing();
                let written = group.write(Kind::Commit(commit)).await;
                written.map(drop).map_err(Error::Proposing)
            }
            Err(error) => Err(error),
        };
        fail::fail_point!("large_commit::after_propose");
        let (is_applied, is_open) = (outcome.is_ok(), matches!(outcome, Err(Error::Proposing(_))));
        if is_applied {
            clone_chain::note_commit(group, database, cloned);
        }
        ended(outcome);
        let cleaned = match attempt.marker {
            Some(_) if is_applied => {
                (bases.confirm(database.id, database.base_epoch()).await).map_err(Error::from)
            }
            Some(marker) if !is_open || group.abandon_base(&marker).await => {
                discard(group, &marker).await.map_err(Error::from)
            }
            _ => Ok(()),
        };
        orphans::note(group, database, !is_applied);
        if let Err(error) = cleaned {
            let error = error_chain::text(&error);
            tracing::warn!(database = %database.name, error, "the cleanup after a large commit failed; retrying later");
        }
    }

    /// Whether no page of the version before remains. SQLite never uses the page at 1 GiB.
    fn replaces_all(&self) -> bool {
        let extent = self.changes.extent();
        let unused = extent.page_size.and_then(|size| PageNo::at_offset(1 << 30, size));
        let mut pages = (1..=extent.page_count).filter_map(PageNo::new);
        pages.all(|no| self.changes.has(no) || Some(no) == unused)
    }

    /// Waits until the commit is cancelled or can no longer be applied.
    async fn obstacle(&self) -> Error {
        let term = self.group.serving_term();
        loop {
            if !self.database.is_active() {
                let is_dropped = self.database.is_dropped();
                return group::Error::from(if is_dropped {
                    Refused::NoDatabase
                } else {
                    Refused::Fenced
                })
                .into();
            }
            if term.is_none() || self.group.serving_term() != term {
                return group::Error::NotLeader.into();
            }
            let cancelled = tokio::time::timeout(CHECK_INTERVAL, self.progress.cancel.cancelled());
            if cancelled.await.is_ok() {
                return Error::Cancelled;
            }
        }
    }

    /// Steps 1 to 3.
    async fn store(&self, attempt: &mut Attempt) -> Result<Commit, Error> {
        let (group, database, bases) = (self.group, self.database, &self.group.pages.bases);
        group.barrier().await?;
        let before = database.published.load_full();
        if before.version != self.base_version || !database.is_active() {
            return Err(group::Error::from(Refused::Version).into());
        }
        if let Some(earlier) = group.catalog.import_marker(database.id)
            && group.abandon_base(&earlier).await
        {
            discard(group, &earlier).await?;
        }
        let base = Bases::number_for_commit(database.epoch);
        attempt.marker = Some(group.mark_base(database.id, &database.name, Some(base)).await?);
        fail::fail_point!("large_commit::after_marker");
        group.wait_to_write_base().await?;
        let version = before.version.next();
        let (writer, pages_below) = match &self.start {
            Start::Present if self.replaces_all() => {
                fail::fail_point!("large_commit::after_clone");
                let writer = attempt.writer.insert(bases.writer(database.id, base).await?);
                // The members go on counting the expired records, so they stay.
                copy_records(bases, &before, 0, writer).await?;
                (writer, 0)
            }
            Start::Present => {
                if let Some(at) = &before.checkpoint {
                    bases.clone_at(at, base).await?;
                }
                fail::fail_point!("large_commit::after_clone");
                let writer = attempt.writer.insert(bases.writer(database.id, base).await?);
                // The members go on counting the expired records, so they stay.
                write_overlay(&group.pages, &before, writer, 0).await?;
                (writer, before.extent.page_count)
            }
            Start::Restored(source) => {
                let started = start_from(&group.pages, source, (database.id, base), version).await?;
                fail::fail_point!("large_commit::after_clone");
                let writer = attempt.writer.insert(started);
                copy_records(bases, &before, bases.clock().earliest_ms(), writer).await?;
                (writer, source.extent.page_count)
            }
        };
        self.write_pages(pages_below, version, writer).await?;
        for record in self.records {
            (writer.put_record(&record.key, record.expires_at_ms, &record.value)).await?;
        }
        fail::fail_point!("large_commit::after_pages");
        let (mut commit, chain) = Commit::link(before.chain, &self.body(&before, base));
        let header = Header {
            database: database.id,
            epoch: base,
            version,
            extent: self.changes.extent(),
            chain,
        };
        writer.put_header(&header).await?;
        let checkpoint = writer.verified_checkpoint(header.version).await?;
        fail::fail_point!("large_commit::after_checkpoint");
        (commit.checkpoint, commit.at_ms) = (Bytes::copy_from_slice(checkpoint.id.as_bytes()), now_ms());
        Ok(commit)
    }

    /// Writes the changed pages, and deletes those of the `pages_below` that were cut off.
    async fn write_pages(
        &self,
        pages_below: u32,
        version: Version,
        writer: &mut Writer,
    ) -> Result<(), Error> {
        let extent = self.changes.extent();
        let page_bytes = extent.page_size.unwrap_or(PageSize::DEFAULT).len();
        let is_changed = |no: &PageNo| no.get() <= extent.page_count && self.changes.has(*no);
        let changed = Vec::from_iter((1..=extent.page_count).filter_map(PageNo::new).filter(is_changed));
        let Progress {
            total_bytes,
            stored_bytes,
            ..
        } = self.progress;
        total_bytes.store((changed.len() * page_bytes) as u64, Ordering::Relaxed);
        for part in changed.chunks(BYTES_AT_ONCE / page_bytes) {
            let (changes, numbers) = (Arc::clone(&self.changes), part.to_vec());
            let read = durable::run_blocking(move || {
                let page = |no| Ok((no, version, changes.read(no)?));
                numbers
                    .into_iter()
                    .map(page)
                    .collect::<Result<Vec<_>, super::Error>>()
            });
            writer
                .put_pages(read.await.map_err(|_| super::Error::Stopped)??)
                .await?;
            stored_bytes.fetch_add((part.len() * page_bytes) as u64, Ordering::Relaxed);
        }
        // A checkpoint may have pages above its count, from an attempt that no entry recorded.
        let above = self.changes.kept_pages().saturating_add(1)..=pages_below.max(extent.page_count);
        let gone = Vec::from_iter(above.filter_map(PageNo::new).filter(|no| !is_changed(no)));
        Ok(writer.delete_pages(gone).await?)
    }

    fn body(&self, before: &Snapshot, base: Epoch) -> CommitBody {
        let (extent, is_restore) = (self.changes.extent(), matches!(self.start, Start::Restored(_)));
        let kept_pages = if is_restore { 0 } else { self.changes.kept_pages() };
        let is_changed = |no: &u32| PageNo::new(*no).is_some_and(|no| self.changes.has(no));
        let mut rewritten = Vec::from_iter((1..=kept_pages).filter(is_changed).take(REWRITTEN_MAX + 1));
        let first_unlisted = (rewritten.len() > REWRITTEN_MAX)
            .then(|| rewritten.pop())
            .flatten();
        CommitBody {
            database: Bytes::copy_from_slice(self.database.id.as_bytes()),
            epoch: self.database.epoch.0,
            base_version: before.version.0,
            page_count: extent.page_count,
            page_size: extent.page_size.map_or(0, PageSize::bytes),
            records: self.records.to_vec(),
            new_base: Some(Box::new(NewBase {
                number: base.0,
                kept_pages: first_unlisted.map_or(kept_pages, |no| no - 1),
                rewritten,
                is_restore,
            })),
            ..CommitBody::default()
        }
    }
}
