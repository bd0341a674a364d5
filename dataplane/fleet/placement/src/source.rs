//! The steps of a move in the source group, which the database leaves.

use super::driver::{Driver, StepError};
use orion_core::entry::{self, MoveStep, Offer, keys_at_target};
use orion_group::group::Database;
use orion_group::group::moves::{DATABASE_OBJECTS, MoveRecord};
use orion_session::usage;
use orion_storage::owner::{self, Answer, Cause};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How long the source waits for the target's answer.
const ANSWER: Duration = Duration::from_secs(if cfg!(test) { 3 } else { 30 });

/// The fence waits until no more than this is left to flush, or for [`FLUSH_ROUNDS`] flushes.
const LITTLE_BYTES: u64 = 256 << 10;

/// A database that is written to as fast as it is flushed never gets down to [`LITTLE_BYTES`].
const FLUSH_ROUNDS: usize = 4;

/// How often a source that has released the database checks whether the target has given up.
const CHECK_TARGET: Duration = Duration::from_millis(250);

/// How long the offer waits for a member's count of usage. Clients wait too.
const USAGE_TIMEOUT: Duration = Duration::from_millis(250);

impl Driver {
    pub(super) async fn prepare_and_fence(&self, record: &MoveRecord) -> Result<(), StepError> {
        fail::fail_point!("move::after_begin");
        let database = self.departing(record)?;
        self.wait_until_archived(record).await;
        if let Err(reason) = self.await_acceptance(record).await? {
            return self.abort(record, reason).await;
        }
        // Packs stay with their group.
        match self.hosted.unpack(&database).await {
            Err(error) if error.is_of_damage() => {
                return self.abort(record, Database::CORRUPT.to_owned()).await;
            }
            unpacked => unpacked?,
        }
        for _ in 0..FLUSH_ROUNDS {
            if !self.hosted.flush(&database).await {
                return self.abort(record, Database::CORRUPT.to_owned()).await;
            }
            if database.published.load().overlay_bytes <= LITTLE_BYTES {
                break;
            }
        }
        if record.copies {
            super::copy::note_departure(&self.hosted, &database).await?;
            self.await_copy(record, &database).await;
        }
        let mut standbys = self.group().catalog.standbys_of(database.id);
        standbys.own.remove(&record.peer);
        standbys.of_groups.remove(&record.peer);
        (self
            .hosted
            .chains
            .note_standbys(database.id, record.epoch, standbys))
        .await?;
        let fence = entry::Fence {
            object: self.manifest_object(&database),
        };
        if let Some(reason) = self.mailbox.withdrawal().await? {
            return self.abort(record, reason).await;
        }
        let handle = self
            .placement
            .node
            .databases
            .open(Arc::clone(self.group()), &database);
        let _lock = handle.lock_writes(record.drain_timeout).await?;
        fail::fail_point!("move::before_fence");
        self.log(record, MoveStep::Fence(fence)).await
    }

    pub(super) async fn flush_and_release(&self, record: &MoveRecord) -> Result<(), StepError> {
        fail::fail_point!("move::after_fence");
        let database = self.departing(record)?;
        if record.copies {
            self.pin_fenced(record, &database);
        }
        if !self.hosted.flush(&database).await {
            return self.abort(record, Database::CORRUPT.to_owned()).await;
        }
        let feed = self.placement.pairs.feed(&self.group().name);
        feed.await_leaving(&self.hosted, &database).await;
        fail::fail_point!("move::before_release");
        self.log(record, MoveStep::Release(())).await
    }

    pub(super) async fn offer_and_settle(&self, record: &MoveRecord) -> Result<(), StepError> {
        fail::fail_point!("move::after_release");
        let chains = &self.hosted.chains;
        if self.target_keys.get().is_none() && self.was_purged(record).await? {
            return self.log(record, MoveStep::Complete(())).await;
        }
        // INVARIANT: the offer is written also before a cancel claims the epoch. A recovery attaches from it.
        let offer = self.offer.get_or_try_init(|| self.put_offer(record)).await?;
        fail::fail_point!("move::after_offer");
        self.wake_peer();
        let owner = match record.abort {
            None => tokio::select! {
                owner = self.poll(|| chains.owner_in(record.database, record.epoch.next())) => owner?,
                reason = self.target_withdrew() => return self.abort(record, reason?).await,
            },
            Some(_) => self.claim(record, offer, Cause::Cancelled).await?,
        };
        if self.has_won(&owner) {
            fail::fail_point!("move::after_cancel_claim");
            self.log(record, MoveStep::Attach(Box::new(offer.clone()))).await
        } else if owner.group == record.peer {
            fail::fail_point!("move::before_complete");
            self.log(record, MoveStep::Complete(())).await
        } else {
            // Only a recovery of this very group claims the epoch outside of the move.
            self.group().retire_as_recovered();
            Err(StepError::State(
                "the group was recovered while the move was running",
            ))
        }
    }

    async fn target_withdrew(&self) -> Result<String, owner::Error> {
        loop {
            sleep(CHECK_TARGET).await;
            if let Some(reason) = self.mailbox.withdrawal().await? {
                return Ok(reason);
            }
        }
    }

    fn departing(&self, record: &MoveRecord) -> Result<Arc<Database>, StepError> {
        let database = self.group().catalog.get(record.database);
        let database = database.filter(|database| database.epoch == record.epoch);
        database.ok_or(StepError::State("the catalog has no such database"))
    }

    /// Whether the target has taken the database, dropped it and purged it while this group was down.
    async fn was_purged(&self, record: &MoveRecord) -> Result<bool, owner::Error> {
        let chains = &self.hosted.chains;
        let is_gone = chains.current(record.database).await?.is_none();
        Ok(is_gone && chains.was_released(&record.name, record.database).await?)
    }

    /// The inner error is why the move must be given up.
    async fn await_acceptance(&self, record: &MoveRecord) -> Result<Result<(), String>, StepError> {
        let target = &record.peer;
        // A target in another root answers only when it has copied nearly everything.
        let patience = if record.copies { record.timeout } else { ANSWER };
        let Ok(answer) = timeout(patience, self.poll(|| self.mailbox.answer())).await else {
            return Ok(Err(format!(
                "group \"{target}\" did not answer within {patience:?}; it has no leader, was not told of the \
                 move, or uses another object-store root"
            )));
        };
        Ok(match answer? {
            Answer::Accepted {
                group,
                token_keys,
                standby,
            } if group == target.as_str() => {
                super::pair::keep_copy(&self.placement, &self.hosted, record, standby).await?;
                self.target_keys.get_or_init(async || token_keys).await;
                Ok(())
            }
            Answer::Accepted { group, .. } => {
                Err(format!("group \"{group}\" answered in place of \"{target}\""))
            }
            Answer::Refused(reason) => Err(reason),
        })
    }

    /// The name of the manifest object whose status names this database.
    fn manifest_object(&self, database: &Database) -> Option<String> {
        let id = database.id.to_string();
        let finder = memchr::memmem::Finder::new(&id);
        let is_its = |json: &[u8]| {
            let object = serde_json::from_slice::<serde_json::Value>(json);
            object.is_ok_and(|object| object["status"]["databaseId"] == *id)
        };
        let mut objects = self.group().catalog.objects.of_kind(DATABASE_OBJECTS).into_iter();
        let object = objects.find(|object| finder.find(&object.json).is_some() && is_its(&object.json))?;
        Some(object.key.name.clone())
    }

    async fn put_offer(&self, record: &MoveRecord) -> Result<Offer, StepError> {
        let database = self.departing(record)?;
        let read_keys = async || match self.mailbox.answer().await? {
            Some(Answer::Accepted { token_keys, .. }) => Ok::<_, StepError>(token_keys),
            _ => Ok(Vec::new()),
        };
        let of_target = self.target_keys.get_or_try_init(read_keys).await?;
        // Groups of one server have the same keys, even if its nodes are half-way through a rotation.
        let of_source = match self
            .placement
            .node
            .groups
            .get(&record.peer)
            .filter(|_| !record.copies)
        {
            Some(_) => Vec::new(),
            None => self.placement.auth.public_keys().unwrap_or_default(),
        };
        // The members have stopped serving it. What one has counted and does not report in time is lost.
        let _ = usage::collect(
            &self.placement.node,
            self.group(),
            Some(database.id),
            USAGE_TIMEOUT,
        )
        .await;
        let keys = keys_at_target(database.token_keys.load().as_deref(), &of_source, of_target);
        let offer = self.group().catalog.offer(record.object.clone(), &database, keys);
        let mut offer = offer.ok_or(StepError::State("the group has no secret yet"))?;
        let kept = self.group().catalog.kept_copy(database.id);
        offer.kept_by = kept
            .filter(|it| it.operation == record.id)
            .map(|it| it.kept_by.to_string());
        // A merge here would compete with the next owner's. This must not be cancelled, so it gets a task.
        let bases = Arc::clone(&self.group().pages.bases);
        tokio::spawn(async move { bases.end_merge(database.id).await });
        Ok(self.mailbox.put_offer(offer).await?)
    }
}
