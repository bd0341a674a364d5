//! The task of one mirror. It refreshes a standby, and cleans up when a move has ended or the mirror is removed.
//! While a move runs, that move's driver does the copying.

use super::Remote;
use super::arrival::describe;
use super::pull::{Puller, discard};
use crate::driver::StepError;
use crate::standby::FOLLOWER_WAIT;
use crate::{Error, Placement, failed, shortened};
use orion_api::admin::{
    ArrivalCheck, DeclareStandby, OperationId, Refusal, RefusalReason, Standby, TransferRequest,
};
use orion_api::{Code, DatabaseId, DatabaseName, Epoch, Version};
use orion_core::clock::now_ms;
use orion_core::entry::Offer;
use orion_core::transfer::to_text;
use orion_engine::node::{Hosted, IDLE_REFRESH_MS};
use orion_group::group::copies::Mirror;
use orion_group::group::copy_safety::Divergence;
use orion_group::group::moves::Stage;
use orion_storage::owner::Cause;
use orion_storage::store::Error as StoreError;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

const DEFAULT_INTERVAL_MS: u64 = 10_000;
const INTERVAL_MS_MIN: u64 = 100;

/// The pause after a cleanup has failed.
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// How long the source has to take the message that a move was given up. It also has its own deadline.
const WITHDRAW_TIMEOUT: Duration = Duration::from_secs(5);

/// A standby's base is merged when it has this many unmerged tables.
const TABLES_MAX: usize = 16;

/// Runs until the database has neither a mirror nor a copy.
pub(crate) async fn run(placement: Arc<Placement>, hosted: Arc<Hosted>, id: DatabaseId) {
    let catalog = &hosted.group.catalog;
    let refresh = placement.signals.of(signal_of(id));
    let (mut changes, mut asked) = (catalog.placement_changes(), refresh.subscribe());
    let situation = || (catalog.mirror(id), catalog.moves.arrival_of(id).is_some());
    let mut is_asked = true;
    while catalog.mirror(id).is_some() || catalog.copy_state(id).is_some() {
        let (mirror, is_arriving) = situation();
        let changed = async {
            while situation() == (mirror.clone(), is_arriving) && changes.changed().await.is_ok() {}
        };
        let has_arrived = mirror.as_ref().is_some_and(|it| has_arrived(&hosted, it));
        let interval = mirror
            .as_ref()
            .filter(|it| it.operation.is_none() && !has_arrived);
        match interval.and_then(|it| it.refresh_interval_ms) {
            _ if is_arriving || catalog.has_ended() => changed.await,
            Some(interval_ms) => {
                let round = async {
                    asked.mark_unchanged();
                    placement.refresh_copy(&hosted, id, is_asked).await;
                    timeout(Duration::from_millis(interval_ms), asked.changed())
                        .await
                        .is_ok()
                };
                is_asked = tokio::select! { is_asked = round => is_asked, () = changed => true };
            }
            None => {
                if let Err(error) = placement.clean_up(&hosted, id).await {
                    let error = orion_core::error_chain::text(&error);
                    tracing::warn!(database = %id, error, "cannot clean up a copy from another root; retrying");
                    sleep(RETRY_AFTER).await;
                }
            }
        }
    }
}

fn signal_of(database: DatabaseId) -> OperationId {
    OperationId::from_bytes(*database.as_bytes())
}

fn has_arrived(hosted: &Hosted, mirror: &Mirror) -> bool {
    let entry = hosted.group.catalog.get(mirror.database);
    entry.is_some_and(|entry| entry.epoch > mirror.source_epoch)
}

impl Placement {
    /// Declares or refreshes a standby of a database in another root. `known` is its mirror, if it has one.
    pub(crate) async fn declare_mirror(
        &self,
        target: &Hosted,
        (name, known): (&DatabaseName, Option<Mirror>),
        request: &DeclareStandby,
    ) -> Result<Standby, Error> {
        let refused = |message: String| Error::new(Code::MoveRefused, message);
        if request.read_service == Some(true) {
            return Err(refused(
                "a standby in another object-store root cannot answer reads".to_owned(),
            ));
        }
        let interval_ms = request
            .refresh_interval_ms
            .or(known.as_ref().and_then(|it| it.refresh_interval_ms));
        let interval_ms = interval_ms.unwrap_or(DEFAULT_INTERVAL_MS).max(INTERVAL_MS_MIN);
        let mut mirror = match (&request.source, request.database_id, known) {
            (None, _, Some(known)) => known,
            (Some(source), Some(database), _) => {
                let mut mirror = Mirror {
                    database,
                    name: name.clone(),
                    source_group: target.group.name.clone(),
                    source_epoch: Epoch(0),
                    source: source.clone(),
                    requires_tokens: true,
                    refresh_interval_ms: None,
                    created_at_ms: now_ms(),
                    operation: None,
                };
                let arrival = describe(target, &mirror).await.map_err(refused)?;
                let ArrivalCheck {
                    mut refusals, copies, ..
                } = self.check_root(target, &arrival).await?;
                if !copies && refusals.is_empty() {
                    let message = "the groups share an object-store root, so the standby needs no source";
                    return Err(Error::new(Code::InvalidRequest, message));
                }
                let differences = self.check_target(target, &arrival).into_iter();
                refusals.extend(differences.filter(|it| it.reason == RefusalReason::OtherAuth));
                if !refusals.is_empty() {
                    let why = Refusal::join(&refusals);
                    return Err(refused(format!(
                        "group \"{}\" cannot keep this standby: {why}",
                        target.group.name
                    )));
                }
                (mirror.name, mirror.source_group) = (arrival.database, arrival.source_group);
                (mirror.source_epoch, mirror.requires_tokens) =
                    (arrival.source_epoch, arrival.requires_tokens);
                mirror
            }
            _ => return Err(Error::new(Code::InvalidRequest, "a source needs a database_id")),
        };
        let (catalog, id, asked_ms) = (&target.group.catalog, mirror.database, now_ms());
        {
            let _one = self.reserving.lock().await;
            let before = catalog.mirror(id);
            mirror.refresh_interval_ms = Some(interval_ms);
            if let Some(before) = &before {
                (mirror.operation, mirror.created_at_ms) = (before.operation, before.created_at_ms);
            } else {
                mirror.operation = None;
            }
            if before.as_ref() != Some(&mirror) {
                let set = target
                    .group
                    .set_setting(None, &id.to_string(), Some(&mirror))
                    .await;
                set.map_err(|why| failed(target, why))?;
            }
        }
        self.await_refresh(target, id, asked_ms).await;
        let mut standbys = target.mirrored(None).into_iter();
        standbys.find(|it| it.database_id == id).ok_or_else(Error::moving)
    }

    /// Asks for a refresh, and waits briefly for it. One that takes longer shows as lag.
    pub(super) async fn await_refresh(&self, target: &Hosted, id: DatabaseId, asked_ms: u64) {
        let state = || target.group.catalog.copy_state(id);
        let before = state().and_then(|it| it.exact);
        self.signals.of(signal_of(id)).send_replace(());
        // The two groups' clocks may differ, so any newer copy ends the wait.
        let is_refreshed = || {
            let exact = state().and_then(|it| it.exact);
            exact.as_ref().is_some_and(|it| it.complete_until_ms >= asked_ms) || exact != before
        };
        let _ = timeout(FOLLOWER_WAIT, target.group.wait_applied(is_refreshed)).await;
    }

    /// Ends the standbys of this name that copy from another root. A running move keeps its copy.
    pub(crate) async fn remove_mirror(&self, target: &Hosted, name: &DatabaseName) -> Result<(), Error> {
        let _one = self.reserving.lock().await;
        for mut mirror in target.group.catalog.settings::<Mirror>() {
            if mirror.name == *name && mirror.refresh_interval_ms.take().is_some() {
                let set = target
                    .group
                    .set_setting(None, &mirror.database.to_string(), Some(&mirror))
                    .await;
                set.map_err(|why| failed(target, why))?;
            }
        }
        Ok(())
    }

    /// Makes all standbys of `target` that copy from another root refresh now.
    pub(crate) fn refresh_mirrors(&self, target: &Hosted) {
        for id in target.group.catalog.copied() {
            self.signals.of(signal_of(id)).send_replace(());
        }
    }

    /// Refreshes a standby, and logs an error if that fails.
    async fn refresh_copy(&self, hosted: &Arc<Hosted>, id: DatabaseId, is_asked: bool) {
        let _permit = self.refreshing.acquire().await;
        let refresh = async {
            let mut puller = Puller::open(self, hosted, id).await?;
            let pass = loop {
                let pass = puller.pass(None, true).await?;
                if pass.last.is_exact {
                    break pass.last;
                }
            };
            note_divergence(hosted, &puller, &pass.offer).await?;
            let is_recorded = puller.state.exact.as_ref().is_some_and(|exact| {
                exact.offer == to_text(&pass.offer)
                    && pass.complete_until_ms.abs_diff(exact.complete_until_ms) < IDLE_REFRESH_MS
            });
            if is_asked || !is_recorded || !puller.is_saved() || puller.state.error.is_some() {
                puller.save(Some(&pass)).await?;
            }
            puller.delete_old_checkpoints().await?;
            puller.merge_from(TABLES_MAX).await
        };
        let refreshed = match refresh.await {
            Err(StepError::Source(error)) if error.code() == Some(Code::DatabaseErased) => {
                self.erase_copy(hosted, id).await
            }
            refreshed => refreshed,
        };
        let Err(error) = refreshed else { return };
        let text = Some(shortened(StoreError::lasting_text(&error)));
        if let Some(mut state) = hosted.group.catalog.copy_state(id).filter(|it| it.error != text) {
            tracing::warn!(database = %id, error = text, "a standby cannot be refreshed; retrying");
            state.error = text;
            // If this fails too, the next refresh tries again.
            let _ = hosted
                .group
                .set_setting(None, &id.to_string(), Some(&state))
                .await;
        }
    }

    /// Destroys the key of a standby whose source was erased, and ends the standby, which deletes its copy.
    async fn erase_copy(&self, hosted: &Hosted, id: DatabaseId) -> Result<(), StepError> {
        let (group, owner) = (&hosted.group, hosted.chains.current(id).await?);
        // After a promotion by force, this root has a database of its own with that id.
        if owner.is_none_or(|it| it.cause == Cause::OtherRoot) && !group.pages.bases.destroy_key(id).await? {
            return Err(StepError::State(
                "the source was erased, but branches in this root still need its key",
            ));
        }
        let _one = self.reserving.lock().await;
        if let Some(mut mirror) = group.catalog.mirror(id) {
            tracing::info!(database = %mirror.name, "erasing a standby, because its source was erased");
            mirror.refresh_interval_ms = None;
            group.set_setting(None, &id.to_string(), Some(&mirror)).await?;
        }
        Ok(())
    }

    /// Deals with the end of a move, and then removes a mirror that is no standby, with its copy.
    async fn clean_up(&self, hosted: &Arc<Hosted>, id: DatabaseId) -> Result<(), StepError> {
        let (group, key) = (&hosted.group, id.to_string());
        // A request logs its mirror and its move under this lock.
        let mirror = {
            let _one = self.reserving.lock().await;
            if group.catalog.moves.arrival_of(id).is_some() {
                return Ok(());
            }
            group.catalog.mirror(id)
        };
        let Some(mirror) = mirror else {
            return match group.catalog.copy_state(id) {
                Some(state) => discard(hosted, id, state).await,
                None => Ok(()),
            };
        };
        let _only_one = self.copying.begin(&mirror.name).await;
        let has_arrived = has_arrived(hosted, &mirror);
        let stays = mirror.refresh_interval_ms.is_some() && !has_arrived;
        if let Some(state) = group.catalog.copy_state(id).filter(|_| !stays)
            && group.catalog.mirror(id).as_ref() == Some(&mirror)
        {
            discard(hosted, id, state).await?;
        }
        if !has_arrived {
            give_back(hosted, &mirror).await?;
        }
        let _one = self.reserving.lock().await;
        if group.catalog.mirror(id).as_ref() == Some(&mirror) {
            let standby = stays.then_some(Mirror {
                operation: None,
                ..mirror
            });
            if !stays && group.catalog.divergence(id).is_some_and(|it| !it.is_held) {
                group.set_setting::<Divergence>(None, &key, None).await?;
            }
            group.set_setting(None, &key, standby.as_ref()).await?;
        }
        Ok(())
    }
}

/// Reports it if the offer of a recovered source lacks versions that the standby has had.
async fn note_divergence(hosted: &Hosted, puller: &Puller, offer: &Offer) -> Result<(), StepError> {
    let Some(exact) = &puller.state.exact else {
        return Ok(());
    };
    let shared = offer
        .origins
        .range(exact.epoch.0 + 1..)
        .map(|(_, start)| Version(*start))
        .min();
    let Some(shared_version) = shared.filter(|shared| *shared < exact.version) else {
        return Ok(());
    };
    let divergence = Divergence {
        name: puller.mirror.name.clone(),
        epoch: exact.epoch,
        version: exact.version,
        shared_version,
        is_held: false,
        at_ms: now_ms(),
    };
    crate::pair::log_divergence(hosted, puller.mirror.database, &divergence).await
}

/// Tells the source that its move has failed here, and undoes the reservation in this root.
async fn give_back(hosted: &Hosted, mirror: &Mirror) -> Result<(), StepError> {
    let (chains, id, bases) = (&hosted.chains, mirror.database, &hosted.group.pages.bases);
    let Some(operation) = mirror.operation else {
        return Ok(());
    };
    let record = hosted
        .group
        .catalog
        .moves
        .get(operation)
        .filter(|it| it.stage == Stage::Aborted);
    if let Some(abort) = record.and_then(|it| it.abort.clone()) {
        let (remote, reason) = (Remote::new(hosted, mirror)?, abort.reason);
        let _ = timeout(
            WITHDRAW_TIMEOUT,
            remote.send(&TransferRequest::Withdraw { operation, reason }),
        )
        .await;
    }
    // The standby of the whole group keeps the reservation.
    if hosted.group.catalog.holding(id).is_some()
        || chains
            .current(id)
            .await?
            .is_none_or(|owner| owner.cause != Cause::OtherRoot)
    {
        return Ok(());
    }
    chains.release_name(&mirror.name, id, Uuid::new_v4()).await?;
    let was_never_here = chains
        .owner_in(id, Epoch(1))
        .await?
        .is_some_and(|it| it.cause == Cause::OtherRoot);
    if was_never_here && hosted.group.catalog.get(id).is_none() && bases.numbers(id).await?.is_empty() {
        // A purge would delete a standby's copy that the listing has lacked.
        chains.delete_owners(id).await?;
    }
    Ok(())
}
