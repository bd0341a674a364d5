//! The target's steps of a move from another root.

use super::pull::{Puller, relocated};
use super::{Remote, reserve};
use crate::driver::{Driver, StepError};
use crate::{Error, Placement, failed};
use orion_api::admin::{Arrival, BANDWIDTH_MIN, OperationId, Refusal, RefusalReason, TransferRequest};
use orion_api::{Code, Kind, Version};
use orion_core::entry::{MoveStep, Offer};
use orion_core::error_chain;
use orion_core::transfer::MoveState;
use orion_engine::node::Hosted;
use orion_group::group::copies::Mirror;
use orion_group::group::moves::MoveRecord;
use std::time::Duration;
use tokio::time::sleep;

/// The copy is nearly complete after a pass that is this small or this quick.
const SHORT_BYTES: u64 = 256 << 10;
const SHORT: Duration = Duration::from_secs(1);

/// The pause between two passes, which keeps a busy database from being polled without a break.
const PAUSE: Duration = Duration::from_millis(10);

/// With this many unmerged tables the base is merged before the fence. At twice as many, a write would merge
/// it while the database's writes wait.
const TABLES_BEFORE_FENCE: usize = 32;

impl Placement {
    /// The mirror that copies an arriving database, after a check that its source can be reached.
    pub(crate) async fn mirror_for(
        &self,
        target: &Hosted,
        (operation, arrival): (OperationId, &Arrival),
    ) -> Result<Mirror, Refusal> {
        let refusal = |message: String| Refusal::new(RefusalReason::OtherRoot, message);
        let (from, to) = (&arrival.source_group, &target.group.name);
        let source = arrival.source.clone().ok_or_else(|| {
            refusal(format!(
                "groups \"{from}\" and \"{to}\" do not share an object-store root, and the target has no grant to \
                 copy the database"
            ))
        })?;
        let mirror = Mirror {
            database: arrival.database_id,
            name: arrival.database.clone(),
            source_group: from.clone(),
            source_epoch: arrival.source_epoch,
            source,
            requires_tokens: arrival.requires_tokens,
            refresh_interval_ms: None,
            created_at_ms: orion_core::clock::now_ms(),
            operation: Some(operation),
        };
        describe(target, &mirror).await.map_err(refusal)?;
        Ok(mirror)
    }

    /// Logs the mirror of a move. A standby of the database stays one. The caller holds the `reserving` lock.
    pub(crate) async fn log_mirror(&self, target: &Hosted, mut mirror: Mirror) -> Result<(), Error> {
        let catalog = &target.group.catalog;
        if let Some(running) = catalog.moves.arrival_of(mirror.database) {
            if Some(running.id) == mirror.operation {
                return Ok(());
            }
            let message = format!(
                "the target still runs move {} of the database; cancel it there",
                running.id
            );
            return Err(Error::new(Code::MoveRefused, message));
        }
        mirror.refresh_interval_ms = catalog
            .mirror(mirror.database)
            .and_then(|it| it.refresh_interval_ms);
        let set = target
            .group
            .set_setting(None, &mirror.database.to_string(), Some(&mirror))
            .await;
        set.map_err(|why| failed(target, why))
    }
}

/// Asks the source of a mirror for its database. The error says why that is not possible.
pub(super) async fn describe(target: &Hosted, mirror: &Mirror) -> Result<Arrival, String> {
    if mirror.source.bandwidth.is_some_and(|limit| limit < BANDWIDTH_MIN) {
        return Err(format!(
            "the bandwidth limit must be at least {BANDWIDTH_MIN} bytes a second"
        ));
    }
    let described = async { Remote::new(target, mirror)?.describe().await };
    described.await.map_err(|why| {
        let (group, url, why) = (&target.group.name, &mirror.source.url, error_chain::text(&why));
        format!("group \"{group}\" cannot copy from the source at {url}: {why}")
    })
}

impl Driver {
    /// Copies the database until the source has released it, and logs `Claim`.
    pub(crate) async fn copy_and_await_offer(&self, record: &MoveRecord) -> Result<(), StepError> {
        fail::fail_point!("move::after_expect");
        self.wait_until_archived(record).await;
        let mut kept = self.puller.lock().await;
        let mut puller = match kept.take() {
            Some(puller) => puller,
            None => Puller::open(&self.placement, &self.hosted, record.database).await?,
        };
        let offer = match self.copy(record, &mut puller).await {
            Ok(Ok(offer)) => offer,
            Ok(Err(reason)) => return self.abort(record, reason).await,
            Err(StepError::Source(why)) if is_permanent(why.kind()) => {
                let reason = format!("the source refuses the copy: {}", error_chain::text(&why));
                return self.abort(record, reason).await;
            }
            Err(error) => {
                // An outage of the source leaves the writer usable, with what it has not saved yet.
                *kept = matches!(error, StepError::Source(_)).then_some(puller);
                return Err(error);
            }
        };
        drop(puller);
        let offer = self
            .offer
            .get_or_try_init(|| self.mailbox.put_offer(offer))
            .await?;
        fail::fail_point!("copy::after_offer");
        crate::pair::owe_copy(&self.hosted, record, offer).await?;
        self.log(record, MoveStep::Claim(())).await
    }

    /// Returns the offer for this root. The inner error is why the move must be given up.
    async fn copy(
        &self,
        record: &MoveRecord,
        puller: &mut Puller,
    ) -> Result<Result<Offer, String>, StepError> {
        if let Err(reason) = reserve(&self.hosted, &puller.mirror, record.epoch).await? {
            return Ok(Err(reason));
        }
        let mut is_ready = false;
        loop {
            let pass = puller.pass(Some(record.id), !is_ready).await?;
            let exact = Some(&pass.last).filter(|it| it.is_exact);
            let version = Version(pass.last.offer.version);
            let is_saved = puller.is_saved()
                && puller
                    .state
                    .exact
                    .as_ref()
                    .is_some_and(|it| it.version == version);
            match &pass.last.state {
                Some(MoveState::Aborted(reason)) => return Ok(Err(reason.clone())),
                Some(MoveState::Planned(()))
                    if !is_ready && (pass.bytes <= SHORT_BYTES || pass.took <= SHORT) =>
                {
                    puller.save(exact).await?;
                    puller.delete_old_checkpoints().await?;
                    puller.merge_from(TABLES_BEFORE_FENCE).await?;
                    // If the database once left this root, the end of its retention may have freed the name.
                    if let Err(reason) = reserve(&self.hosted, &puller.mirror, record.epoch).await? {
                        return Ok(Err(reason));
                    }
                    let token_keys = self.placement.auth.public_keys().unwrap_or_default();
                    let operation = record.id;
                    puller
                        .remote
                        .send(&TransferRequest::Ready {
                            operation,
                            token_keys,
                            standby: self.group().catalog.remote_standby().map(|it| it.group),
                        })
                        .await?;
                    fail::fail_point!("move::after_answer");
                    is_ready = true;
                }
                Some(MoveState::Fenced(())) if exact.is_some() && !is_saved => puller.save(exact).await?,
                Some(MoveState::Released(offer)) if exact.is_some() && offer.version == version.0 => {
                    if offer.chain != pass.last.offer.chain {
                        return Ok(Err(
                            "the copy is not of the version that the source offered".to_owned()
                        ));
                    }
                    if !is_saved {
                        puller.save(exact).await?;
                    }
                    let checkpoint = puller.state.exact.as_ref().and_then(|it| it.checkpoint);
                    return Ok(Ok(relocated((**offer).clone(), puller.state.base, checkpoint)));
                }
                _ => sleep(PAUSE).await,
            }
        }
    }

    /// Asks the source to give the next epoch to this group. Returns whether it has.
    pub(crate) async fn claim_at_source(&self, record: &MoveRecord) -> Result<bool, StepError> {
        self.hosted
            .wait_until_archived(self.group().applied_index().0)
            .await;
        let mirror = self.group().catalog.mirror(record.database);
        let mirror = mirror.ok_or(StepError::State("the group has no mirror of the database"))?;
        let (operation, epoch) = (record.id, record.epoch);
        let remote = Remote::new(&self.hosted, &mirror)?;
        let has_won = remote.ask(&TransferRequest::Claim { operation, epoch }).await?;
        fail::fail_point!("copy::after_remote_claim");
        Ok(has_won)
    }
}

fn is_permanent(kind: Kind) -> bool {
    matches!(
        kind,
        Kind::Unauthenticated | Kind::Forbidden | Kind::Conflict | Kind::Corrupt
    )
}
