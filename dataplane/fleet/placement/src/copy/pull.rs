//! A [`Puller`] fetches the changes of a database from its source, and writes them to a base in this root.
//!
//! INVARIANT: a batch is written only after the base was opened and a quorum has then confirmed this leader, as
//! in a materialization. A deposed leader therefore cannot put old pages over its successor's.
//! CRASH: the logged cursor is never ahead of the logged checkpoint. What the base has beyond that cursor is sent
//! again.

use super::Remote;
use crate::Placement;
use crate::driver::StepError;
use bytes::Bytes;
use orion_api::admin::{OperationId, TransferRequest};
use orion_api::{DatabaseId, Epoch, Version};
use orion_core::entry::Offer;
use orion_core::page::{Chain, Extent, PageNo, PageSize};
use orion_core::transfer::{Batch, MoveState, to_text};
use orion_engine::node::Hosted;
use orion_group::group::Change;
use orion_group::group::copies::{CopyState, ExactCopy, Mirror};
use orion_storage::base::{Bases, Checkpoint, Header, Writer};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::sleep_until;

/// The size of a batch without a bandwidth limit.
const BATCH_BYTES: u64 = 4 << 20;

/// The position is saved after this many bytes or this much time.
const SAVE_AFTER_BYTES: u64 = 64 << 20;
const SAVE_AFTER: Duration = Duration::from_secs(if cfg!(feature = "testing") { 1 } else { 10 });

/// Copies one database for one term of this node's leadership.
pub(crate) struct Puller {
    hosted: Arc<Hosted>,
    pub(super) mirror: Mirror,
    pub(super) remote: Remote,
    /// The state in the log.
    pub(super) state: CopyState,
    /// The position, which may be ahead of the state.
    cursor: String,
    /// It is opened for the first change, so that an idle standby costs no request to the store.
    writer: Option<Writer>,
    unsaved: (u64, Instant),
    _only_one: Change,
}

/// The outcome of one pass.
pub(super) struct Pass {
    /// The last batch, without its pages and records.
    pub(super) last: Batch,
    pub(super) bytes: u64,
    pub(super) took: Duration,
}

impl Puller {
    /// Continues the copy of a mirror, or starts one. Waits until no other task of this node works on it.
    pub(super) async fn open(
        placement: &Placement,
        hosted: &Arc<Hosted>,
        id: DatabaseId,
    ) -> Result<Puller, StepError> {
        let catalog = &hosted.group.catalog;
        let mirror = || {
            catalog
                .mirror(id)
                .ok_or(StepError::State("the group has no mirror of the database"))
        };
        let only_one = placement.copying.begin(&mirror()?.name).await;
        let mirror = mirror()?;
        if let Some(old) = catalog
            .copy_state(id)
            .filter(|it| it.is_abandoned || hosted.has_arrived(id, it))
        {
            discard(hosted, id, old).await?;
        }
        let state = match catalog.copy_state(id) {
            Some(state) => state,
            None => {
                let state = CopyState {
                    base: Bases::number_for_copy(),
                    cursor: String::new(),
                    checkpoint: None,
                    exact: None,
                    error: None,
                    is_abandoned: false,
                };
                hosted
                    .group
                    .set_setting(None, &id.to_string(), Some(&state))
                    .await?;
                state
            }
        };
        Ok(Puller {
            hosted: Arc::clone(hosted),
            remote: Remote::new(hosted, &mirror)?,
            mirror,
            cursor: state.cursor.clone(),
            state,
            writer: None,
            unsaved: (0, Instant::now()),
            _only_one: only_one,
        })
    }

    /// Copies until a pass ends or the source gives the move up. The bandwidth limit applies if `is_limited`,
    /// and only while the source takes writes.
    pub(super) async fn pass(
        &mut self,
        operation: Option<OperationId>,
        is_limited: bool,
    ) -> Result<Pass, StepError> {
        let (began, mut bytes) = (Instant::now(), 0);
        let mut bandwidth = self.mirror.source.bandwidth.filter(|_| is_limited);
        loop {
            let (asked, cursor) = (Instant::now(), self.cursor.clone());
            let request = TransferRequest::Pull {
                cursor,
                bytes_max: bandwidth.map_or(BATCH_BYTES, |limit| BATCH_BYTES.min(limit / 4)),
                operation,
            };
            let reply = self.remote.send(&request).await?;
            let damaged = StepError::State("a reply of the source does not match its checksum");
            let mut batch = Batch::from_reply(&reply).ok_or(damaged)?;
            if batch.is_encrypted && !self.hosted.group.catalog.is_encrypted() {
                return Err(StepError::State(
                    "the source encrypts its data and this group does not; turn encryption on here",
                ));
            }
            seal_secrets(&self.hosted.group, &mut batch).await?;
            let length = batch.bytes();
            if !matches!(batch.state, Some(MoveState::Aborted(_))) {
                self.store(&mut batch, length).await?;
            }
            bytes += length;
            bandwidth = bandwidth.filter(|_| matches!(batch.state, None | Some(MoveState::Planned(()))));
            if let Some(limit) = bandwidth {
                sleep_until((asked + Duration::from_secs_f64(length as f64 / limit as f64)).into()).await;
            }
            if batch.ends_pass || matches!(batch.state, Some(MoveState::Aborted(_))) {
                return Ok(Pass {
                    last: batch,
                    bytes,
                    took: began.elapsed(),
                });
            }
            if self.unsaved.0 >= SAVE_AFTER_BYTES
                || (self.unsaved.0 > 0 && self.unsaved.1.elapsed() >= SAVE_AFTER)
            {
                self.save(None).await?;
                self.delete_old_checkpoints().await?;
                fail::fail_point!("copy::after_save");
            }
        }
    }

    async fn store(&mut self, batch: &mut Batch, length: u64) -> Result<(), StepError> {
        if !batch.pages.is_empty() || !batch.records.is_empty() {
            store_batch(self.writer().await?, batch).await?;
        }
        self.unsaved.0 += length;
        self.cursor.clone_from(&batch.cursor);
        Ok(())
    }

    async fn writer(&mut self) -> Result<&mut Writer, StepError> {
        let group = &self.hosted.group;
        let writer = match self.writer.take() {
            Some(writer) => writer,
            None => {
                group.barrier().await?;
                (group.create_key(self.mirror.database, orion_storage::keys::Coverage::Later)).await?;
                let writer = group
                    .pages
                    .bases
                    .writer(self.mirror.database, self.state.base)
                    .await?;
                group.barrier().await?;
                let has = |id| writer.checkpoints().iter().any(|at| at.id == id);
                if self.state.checkpoint.is_some_and(|id| !has(id)) {
                    // The store has lost it, or this group was recovered with an older state.
                    self.state.is_abandoned = true;
                    self.log().await?;
                    return Err(StepError::State(
                        "the copy has lost its checkpoint, and starts again",
                    ));
                }
                writer
            }
        };
        Ok(self.writer.insert(writer))
    }

    /// Makes everything that was copied durable, and logs the position. `exact` is the last batch of an exact
    /// pass, if nothing was copied after it.
    pub(super) async fn save(&mut self, exact: Option<&Batch>) -> Result<(), StepError> {
        let header = exact
            .map(|batch| header_of(&batch.offer, self.mirror.database, self.state.base))
            .transpose()?;
        let epoch = exact
            .and_then(|it| it.offer.create.as_ref())
            .map(|it| Epoch(it.epoch));
        let is_stored = |known: &ExactCopy| {
            Some((known.epoch, known.version)) == epoch.zip(header.map(|it| it.version))
                && known.checkpoint == self.state.checkpoint
        };
        let is_new = header.is_some_and(|it| it.version > Version(0))
            && !self.state.exact.as_ref().is_some_and(is_stored);
        if self.unsaved.0 > 0 || is_new {
            let writer = self.writer().await?;
            if let Some(header) = &header {
                writer.put_header(header).await?;
            }
            // Version 0 marks a checkpoint that is no version of the database.
            let checkpoint = writer
                .checkpoint(header.map_or(Version(0), |it| it.version))
                .await?;
            self.state.checkpoint = Some(checkpoint.id);
        }
        if let (Some(batch), Some(header), Some(epoch)) = (exact, header, epoch) {
            self.state.exact = Some(ExactCopy {
                epoch,
                version: header.version,
                checkpoint: self.state.checkpoint.filter(|_| header.version > Version(0)),
                offer: to_text(&batch.offer),
                token_keys: batch.token_keys.clone(),
                complete_until_ms: batch.complete_until_ms,
            });
        }
        (self.state.cursor, self.state.error) = (self.cursor.clone(), None);
        self.unsaved = (0, Instant::now());
        self.log().await
    }

    pub(super) async fn log(&self) -> Result<(), StepError> {
        let key = self.mirror.database.to_string();
        Ok(self
            .hosted
            .group
            .set_setting(None, &key, Some(&self.state))
            .await?)
    }

    /// Deletes the checkpoints that the logged state does not name.
    pub(super) async fn delete_old_checkpoints(&mut self) -> Result<(), StepError> {
        let named = [
            self.state.checkpoint,
            self.state.exact.as_ref().and_then(|it| it.checkpoint),
        ];
        let Some(writer) = &mut self.writer else {
            return Ok(());
        };
        for old in writer
            .checkpoints()
            .iter()
            .filter(|at| !named.contains(&Some(at.id)))
        {
            writer.delete_checkpoint(old).await?;
        }
        Ok(())
    }

    /// Merges the base's tables if it has at least `tables` unmerged ones, and deletes what that frees.
    pub(super) async fn merge_from(&mut self, tables: usize) -> Result<(), StepError> {
        if let Some(writer) = self.writer.as_mut().filter(|writer| writer.tables() >= tables) {
            writer.compact().await?;
            writer.collect_garbage().await?;
        }
        Ok(())
    }

    /// Whether everything that was copied is saved.
    pub(super) fn is_saved(&self) -> bool {
        self.unsaved.0 == 0
    }
}

/// Takes the pages and records out of a batch, and writes them to a base.
pub(crate) async fn store_batch(writer: &mut Writer, batch: &mut Batch) -> Result<(), StepError> {
    let (version, page_bytes) = (Version(batch.offer.version), batch.offer.page_size as usize);
    let pages = std::mem::take(&mut batch.pages).into_iter().map(|page| {
        let no = PageNo::new(page.number).filter(|_| page.image.len() == page_bytes)?;
        Some((no, version, page.image))
    });
    let malformed = StepError::State("a reply of the source has a malformed page");
    writer
        .put_pages(pages.collect::<Option<Vec<_>>>().ok_or(malformed)?)
        .await?;
    for record in std::mem::take(&mut batch.records) {
        match record.value.is_empty() {
            true => writer.delete_record(&record.key).await?,
            false => (writer.put_record(&record.key, record.expires_at_ms, &record.value)).await?,
        }
    }
    Ok(())
}

/// Gives the secrets in a batch from another root the form in which this group stores them.
pub(crate) async fn seal_secrets(
    group: &orion_group::group::Group,
    batch: &mut Batch,
) -> Result<(), StepError> {
    let released = match &mut batch.state {
        Some(MoveState::Released(offer)) => Some(&mut **offer),
        _ => None,
    };
    for offer in released.into_iter().chain([&mut batch.offer]) {
        offer.secret =
            (group.sealed_secret(&offer.secret).await).map_err(orion_storage::base::Error::from)?;
    }
    Ok(())
}

/// The header of a base that has the offered version.
pub(crate) fn header_of(offer: &Offer, database: DatabaseId, base: Epoch) -> Result<Header, StepError> {
    let malformed = |_| StepError::State("a reply of the source has a malformed offer");
    Ok(Header {
        database,
        epoch: base,
        version: Version(offer.version),
        extent: Extent {
            page_count: offer.page_count,
            page_size: PageSize::new(offer.page_size),
        },
        chain: Chain::try_from(offer.chain.as_ref()).map_err(malformed)?,
    })
}

/// The offer of a source, with the base and checkpoint that have its pages in this root.
pub(crate) fn relocated(offer: Offer, base: Epoch, checkpoint: Option<uuid::Uuid>) -> Offer {
    Offer {
        base_epoch: base.0,
        checkpoint: checkpoint.map_or_else(Bytes::new, |id| Bytes::copy_from_slice(id.as_bytes())),
        ..offer
    }
}

/// Creates the base `clone` with the content of a checkpoint, and returns the id of its own checkpoint.
pub(crate) async fn clone_exactly(
    bases: &Bases,
    at: &Checkpoint,
    clone: Epoch,
) -> Result<uuid::Uuid, StepError> {
    bases.clone_at(at, clone).await?;
    let mut writer = bases.writer(at.database, clone).await?;
    let checkpoint = writer.checkpoint(at.version).await?;
    writer.close().await?;
    Ok(checkpoint.id)
}

/// Forgets a copy. Its base is deleted, unless the database has arrived with it.
///
/// INVARIANT: the log says that a base is abandoned before any of it is deleted, so no leader continues it.
pub(super) async fn discard(hosted: &Hosted, id: DatabaseId, mut state: CopyState) -> Result<(), StepError> {
    let (group, key) = (&hosted.group, id.to_string());
    let bases = &group.pages.bases;
    if let Some(exact) = state.exact.as_ref().filter(|_| hosted.has_arrived(id, &state)) {
        // These would count as the database's oldest restore point.
        let all = bases.checkpoints(id, state.base).await?;
        for old in all.iter().filter(|at| at.version < exact.version) {
            bases.delete_checkpoint(old).await?;
        }
    } else {
        (state.is_abandoned, state.exact) = (true, None);
        group.set_setting(None, &key, Some(&state)).await?;
        bases.delete_base(id, state.base).await?;
    }
    Ok(group.set_setting::<CopyState>(None, &key, None).await?)
}
