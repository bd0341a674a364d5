//! Promotes a standby that is in another root than its source.
//!
//! From a healthy source that is a move, which continues the standby's copy. Otherwise the database starts an
//! epoch of its own in this root, from the last exact copy. That copy is cloned first, because its base may also
//! have pages of an unfinished pass.

use super::arrival::describe;
use super::pull::{clone_exactly, relocated};
use super::{Remote, reserve};
use crate::checks::check_capacity;
use crate::driver::StepError;
use crate::promotion::refused;
use crate::{Error, HANDOVER_COPY_TIMEOUT_MS, Placement, failed};
use orion_api::admin::{Arrival, Operation, OperationId, RefusalReason, StartPromotion, TransferRequest};
use orion_api::{Code, Epoch};
use orion_core::clock::now_ms;
use orion_core::entry::{self, MoveStep, MoveTerms, Offer, keys_at_target};
use orion_core::error_chain;
use orion_core::transfer::from_text;
use orion_engine::node::Hosted;
use orion_group::group::copies::{ExactCopy, Mirror};
use orion_group::group::moves::{MoveRecord, Stage};
use orion_storage::base::{Bases, Checkpoint};

impl Placement {
    /// Starts the promotion of a mirror. This node must lead `target`.
    pub(crate) async fn promote_mirror(
        &self,
        target: &Hosted,
        (mirror, id): (Mirror, OperationId),
        request: &StartPromotion,
    ) -> Result<Operation, Error> {
        target.group.check_leads().map_err(|why| failed(target, why))?;
        let (name, catalog) = (&mirror.name, &target.group.catalog);
        let why = match self.move_if_healthy(target, (&mirror, id), request).await? {
            Ok(operation) => return Ok(operation),
            Err(why) => why,
        };
        // A source that has lost only its bucket can still send its newest changes.
        self.await_refresh(target, mirror.database, now_ms()).await;
        let exact = catalog.copy_state(mirror.database).and_then(|it| it.exact);
        let exact = exact
            .ok_or_else(|| refused(name, &format!("its standby has no complete copy yet, and {why}")))?;
        let mut obstacles = check_capacity(target);
        obstacles.retain(|it| !matches!(it.reason, RefusalReason::NoRoom | RefusalReason::NotSchedulable));
        if let Some(obstacle) = obstacles.first() {
            return Err(refused(name, &obstacle.message));
        }
        if mirror.requires_tokens && !self.auth.needs_tokens() {
            return Err(refused(
                name,
                "its source requires tokens and this server does not",
            ));
        }
        if !request.force {
            let seconds = now_ms().saturating_sub(exact.complete_until_ms).div_ceil(1000);
            let message = format!(
                "the copy may lack the writes of the last {seconds} s, and if the source comes back, the two are \
                 separate databases; stop the source, and force the promotion to accept this; {why}"
            );
            return Err(refused(name, &message));
        }
        match self.take_copy(target, mirror.clone(), id).await {
            Ok(Ok(())) => self.operation(name, id).ok_or_else(Error::moving),
            Ok(Err(why)) => Err(refused(name, &why)),
            Err(StepError::Group(why)) => Err(failed(target, why)),
            Err(why) => Err(Error::new(Code::Unavailable, error_chain::text(&why))),
        }
    }

    /// Starts a move from the mirror's source. The inner error says why that source is not healthy.
    pub(crate) async fn move_if_healthy(
        &self,
        target: &Hosted,
        of: (&Mirror, OperationId),
        request: &StartPromotion,
    ) -> Result<Result<Operation, String>, Error> {
        match describe(target, of.0).await {
            Ok(arrival) => self.move_from_source(target, of, arrival, request).await.map(Ok),
            Err(why) => Ok(Err(why)),
        }
    }

    async fn move_from_source(
        &self,
        target: &Hosted,
        (mirror, id): (&Mirror, OperationId),
        arrival: Arrival,
        request: &StartPromotion,
    ) -> Result<Operation, Error> {
        let (name, group) = (&mirror.name, &target.group.name);
        let url = self.url_for_forwarding(name, &mirror.source_group, request)?;
        let arrival = Arrival {
            timeout_ms: HANDOVER_COPY_TIMEOUT_MS,
            source: Some(mirror.source.clone()),
            ..arrival
        };
        let operation = self.expect(group, id, &arrival).await?;
        let start = TransferRequest::Start {
            operation: id,
            url,
            ca: request.target_ca.clone(),
        };
        let started = async { Remote::new(target, mirror)?.send(&start).await };
        if let Err(why) = started.await {
            let reason = format!("the source did not start the move: {}", error_chain::text(&why));
            // If this fails too, the move ends at its timeout.
            let _ = self.cancel(name, id, Some(reason.clone())).await;
            return Err(refused(name, &reason));
        }
        Ok(operation)
    }

    /// Records a move that only has to claim the epoch and attach. The inner error is a refusal.
    async fn take_copy(
        &self,
        target: &Hosted,
        mirror: Mirror,
        id: OperationId,
    ) -> Result<Result<(), String>, StepError> {
        let (group, database) = (&target.group, mirror.database);
        // Without this lock, the end of a running move would discard the copy.
        let _one = self.reserving.lock().await;
        if let Some(running) = group.catalog.moves.arrival_of(database) {
            if running.promotion.is_some() || running.error.is_none() {
                return Ok(Err(format!("operation {} is bringing it here", running.id)));
            }
            let abort = entry::Abort {
                reason: "the source is unreachable, and the copy was promoted".to_owned(),
                is_cancel: false,
                is_epoch_lost: running.stage == Stage::Switching,
            };
            let standby = Mirror {
                refresh_interval_ms: mirror.refresh_interval_ms.or(Some(10_000)),
                ..mirror.clone()
            };
            group
                .set_setting(None, &database.to_string(), Some(&standby))
                .await?;
            group.write(running.entry(MoveStep::Abort(abort))).await?;
        }
        let state = group.catalog.copy_state(database);
        let Some((base, exact)) = state.and_then(|it| Some((it.base, it.exact?))) else {
            return Ok(Err("its standby was removed".to_owned()));
        };
        if let Err(why) = reserve(target, &mirror, exact.epoch).await? {
            return Ok(Err(why));
        }
        let offer = self.offer_of_copy(target, (&mirror, base), &exact).await?;
        target
            .chains
            .mailbox(database, exact.epoch, id)
            .put_offer(offer)
            .await?;
        let terms = MoveTerms {
            name: mirror.name.to_string(),
            epoch: exact.epoch.0,
            peer: mirror.source_group.to_string(),
            promotion: Some(entry::Promotion {
                automatic: false,
                complete_until_ms: Some(exact.complete_until_ms),
            }),
            copies: true,
            ..MoveTerms::default()
        };
        group
            .write(MoveRecord::entry_of(id, database, MoveStep::Expect(terms)))
            .await?;
        tracing::warn!(database = %mirror.name, source = %mirror.source_group, "promoting a standby without its source, which nothing stops if it comes back");
        Ok(Ok(()))
    }

    async fn offer_of_copy(
        &self,
        target: &Hosted,
        (mirror, base): (&Mirror, Epoch),
        exact: &ExactCopy,
    ) -> Result<Offer, StepError> {
        let mut offer: Offer =
            from_text(&exact.offer).ok_or(StepError::State("the copy's offer is malformed"))?;
        let own_keys = self.auth.public_keys().unwrap_or_default();
        offer.target_token_keys =
            keys_at_target(offer.source_token_keys.as_ref(), &exact.token_keys, &own_keys);
        if target.group.catalog.format_level() >= entry::COPY_SAFETY_FORMAT {
            offer.policy = Some(
                offer
                    .policy
                    .unwrap_or_default()
                    .with_lossy_epoch(exact.epoch.next()),
            );
        }
        // Session tokens of later versions are refused from now on.
        offer.origins.insert(exact.epoch.next().0, exact.version.0);
        let (bases, clone) = (
            &target.group.pages.bases,
            Bases::number_for_rebuild(exact.epoch.next()),
        );
        let Some(id) = exact.checkpoint else {
            return Ok(relocated(offer, clone, None));
        };
        let at = Checkpoint {
            database: mirror.database,
            epoch: base,
            version: exact.version,
            id,
        };
        Ok(relocated(
            offer,
            clone,
            Some(clone_exactly(bases, &at, clone).await?),
        ))
    }
}
