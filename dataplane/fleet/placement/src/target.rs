//! The steps of a move in the target group, which receives the database.
//!
//! The target logs `Claim` before it claims the epoch. Otherwise a deposed leader could win the epoch after
//! its successor had withdrawn, and no group would serve the database.

use super::driver::{Driver, StepError, wait_for_record};
use super::{ClientTransport, Error, Placement};
use orion_api::Code;
use orion_api::admin::Arrival;
use orion_core::entry::{self, MoveStep, Offer};
use orion_engine::node::Hosted;
use orion_group::group::Database;
use orion_group::group::moves::{MoveRecord, Side, Stage};
use orion_storage::owner::{Answer, Cause};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// The first and the longest pause between two checks whether the source has given up.
const CHECK_SOURCE: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(10)];

/// The pause before a move is accepted again after an error.
const RETRY_AFTER: Duration = Duration::from_millis(500);

/// How long a list of databases waits for those that are being claimed.
const CLAIM_WAIT: Duration = Duration::from_secs(1);

impl Placement {
    /// Waits briefly until the databases that are being claimed from other servers are attached. Their source
    /// stops listing them as soon as it sees the claim.
    pub async fn await_claims(&self) {
        let groups = &self.node.groups;
        let is_claim = |record: &MoveRecord| (record.side, record.stage) == (Side::Target, Stage::Switching);
        let all_ended = async {
            for group in groups.live() {
                for record in group.catalog.moves.running() {
                    if is_claim(&record) && groups.get(&record.peer).is_none() {
                        wait_for_record(&group, record.id, |now| !is_claim(now)).await;
                    }
                }
            }
        };
        // A claim waits out an outage of the object store, and a list must not.
        let _ = timeout(CLAIM_WAIT, all_ended).await;
    }
}

/// Records or refuses, at its target, a move that another group of this node has begun.
pub(super) async fn accept(placement: Arc<Placement>, source: Arc<Hosted>, record: Arc<MoveRecord>) {
    let arrival = arrival_of_record(&placement, &source, &record);
    if let Err(error) = placement.expect(&record.peer, record.id, &arrival).await {
        settle_answer(&placement, &source, &record, Err(error)).await;
    }
}

/// Describes a move that `source` has begun to its target.
pub(super) fn arrival_of_record(placement: &Placement, source: &Hosted, record: &MoveRecord) -> Arrival {
    Arrival {
        database_id: record.database,
        database: record.name.clone(),
        source_group: source.group.name.clone(),
        source_epoch: record.epoch,
        requires_tokens: placement.auth.needs_tokens(),
        uses_tls: placement.clients == ClientTransport::Tls,
        encrypted: source.group.catalog.is_encrypted(),
        timeout_ms: record.timeout.as_millis() as u64,
        source: None,
    }
}

/// Passes a target's refusal on to the source. Returns when the source has gone on, or it is time to ask
/// again.
pub(super) async fn settle_answer(
    placement: &Placement,
    source: &Hosted,
    record: &MoveRecord,
    told: Result<(), Error>,
) {
    if let Err(error) = told {
        let mailbox = source.chains.mailbox(record.database, record.epoch, record.id);
        if error.code != Code::MoveRefused
            || mailbox.put_answer(&Answer::Refused(error.message)).await.is_err()
        {
            return sleep(RETRY_AFTER).await;
        }
        placement.signals.of(record.id).send_replace(());
    }
    wait_for_record(&source.group, record.id, |now| now.stage != Stage::Planned).await;
}

impl Driver {
    pub(super) async fn answer_and_await_offer(&self, record: &MoveRecord) -> Result<(), StepError> {
        fail::fail_point!("move::after_expect");
        let offer = tokio::select! {
            offer = self.offer.get_or_try_init(|| self.answer_and_poll(record)) => offer?,
            reason = self.source_gave_up(record) => return self.abort(record, reason?).await,
        };
        if !self.matches_base(offer).await? {
            let reason = "the checkpoint in the object store is not the one that the source offered";
            return self.abort(record, reason.to_owned()).await;
        }
        super::pair::owe_copy(&self.hosted, record, offer).await?;
        self.log(record, MoveStep::Claim(())).await
    }

    pub(super) async fn claim_and_attach(&self, record: &MoveRecord) -> Result<(), StepError> {
        fail::fail_point!("move::before_claim");
        let read = async || {
            self.mailbox
                .offer()
                .await?
                .ok_or_else(|| self.mailbox.damaged_offer())
        };
        let offer = self.offer.get_or_try_init(read).await?;
        if record.promotion.is_some() {
            // The record of a promotion starts at this step.
            self.wait_until_archived(record).await;
        }
        let cause = record.promotion.map_or(Cause::Moved, |_| Cause::Promoted);
        let mut keeper = record.peer.clone();
        if !record.copies || record.promotion.is_some() || self.claim_at_source(record).await? {
            let owner = self.claim(record, offer, cause).await?;
            fail::fail_point!("move::after_claim");
            if self.has_won(&owner) {
                return self.log(record, MoveStep::Attach(Box::new(offer.clone()))).await;
            }
            keeper = owner.group;
        }
        let abort = entry::Abort {
            reason: format!("group \"{keeper}\" has kept the database"),
            is_cancel: false,
            is_epoch_lost: true,
        };
        self.log(record, MoveStep::Abort(abort)).await
    }

    async fn answer_and_poll(&self, record: &MoveRecord) -> Result<Offer, StepError> {
        self.wait_until_archived(record).await;
        let answer = Answer::Accepted {
            group: self.group().name.to_string(),
            token_keys: self.placement.auth.public_keys().unwrap_or_default(),
            standby: self.group().catalog.remote_standby().map(|it| it.group),
        };
        self.mailbox.put_answer(&answer).await?;
        fail::fail_point!("move::after_answer");
        self.wake_peer();
        // A member of the source sees the release in its own copy of the log, and need not poll until then.
        if let Some(source) = self.placement.node.groups.get(&record.peer) {
            let is_released = |now: &MoveRecord| !matches!(now.stage, Stage::Planned | Stage::Fenced);
            wait_for_record(&source, record.id, is_released).await;
        }
        self.poll(|| self.mailbox.offer()).await
    }

    /// Ends when no offer will come that this group could use, with the reason.
    async fn source_gave_up(&self, record: &MoveRecord) -> Result<String, StepError> {
        let source = self.placement.node.groups.get(&record.peer);
        if let Some(source) = source
            && let Some(ended) = wait_for_record(&source, record.id, |now| now.stage == Stage::Aborted).await
        {
            return Ok(ended
                .abort
                .as_ref()
                .map(|abort| abort.reason.clone())
                .unwrap_or_default());
        }
        let began = Instant::now();
        loop {
            sleep((began.elapsed() / 10).clamp(CHECK_SOURCE[0], CHECK_SOURCE[1])).await;
            let owner = self.hosted.chains.current(record.database);
            let (withdrawal, owner) = tokio::try_join!(self.mailbox.withdrawal(), owner)?;
            if let Some(reason) = withdrawal {
                return Ok(reason);
            }
            // An earlier incarnation of this group may have claimed it, and then the offer is there.
            if owner.is_none_or(|owner| owner.epoch != record.epoch && !self.has_won(&owner)) {
                return Ok("the source has kept, dropped or recovered the database".to_owned());
            }
        }
    }

    /// Whether the offered checkpoint can be read here and holds the offered version. This also opens it for
    /// the first request.
    async fn matches_base(&self, offer: &Offer) -> Result<bool, StepError> {
        let database =
            Database::from_offer(offer, Side::Target).ok_or_else(|| self.mailbox.damaged_offer())?;
        let offered = database.published.load_full();
        let Some(checkpoint) = &offered.checkpoint else {
            return Ok(true);
        };
        let header = self.group().pages.bases.header(checkpoint).await?;
        Ok((header.version, header.chain, header.extent) == (offered.version, offered.chain, offered.extent))
    }
}
