//! The source's leader keeps the terms of its lease in line with its settings, and renews the lease at the
//! witness. The standby's promises renew it too (`feed.rs`).

use super::confirm_leader;
use crate::driver::StepError;
use crate::{Error, Placement, failed};
use orion_api::Code;
use orion_api::admin::{GroupPlacement, Successor};
use orion_core::clock::now_ms;
use orion_core::error_chain;
use orion_engine::node::Hosted;
use orion_group::group::pair::{Phase, Witnessed};
use orion_group::group::{self, Group};
use orion_storage::owner::{Renewal, Seen, Witness};
use orion_storage::store::Error as StoreError;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How long a source pauses its writes for a handover before it serves again.
pub(super) const YIELD_MAX: Duration = Duration::from_secs(5);

/// The longest interval between two renewals, and the time that the witness has for a request of an admin.
const INTERVAL_MAX: Duration = Duration::from_secs(3);

/// How often the standby's progress is logged while databases above `quorum` are written.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Runs for as long as the group has a standby in another root and was not replaced.
pub(crate) async fn run(placement: Arc<Placement>, hosted: Arc<Hosted>) {
    let log_progress = async {
        loop {
            sleep(PROGRESS_INTERVAL).await;
            // After a failure, the next round tries again.
            let _ = hosted.group.log_standby_progress().await;
        }
    };
    tokio::select! {
        () = keep_lease(Arc::clone(&placement), Arc::clone(&hosted)) => {}
        () = log_progress => {}
    }
}

async fn keep_lease(placement: Arc<Placement>, hosted: Arc<Hosted>) {
    let (group, catalog) = (&hosted.group, &hosted.group.catalog);
    let (mut changes, mut seen) = (catalog.placement_changes(), None);
    let feed = placement.pairs.feed(&group.name);
    while let Some(paired) = catalog
        .remote_standby()
        .filter(|_| catalog.replaced_by().is_none())
    {
        if catalog.witnessed().map(|it| it.1) != next_terms(&placement, &hosted) {
            let _session = feed.session.lock().await;
            let next = next_terms(&placement, &hosted);
            if catalog.has_remote_standby() && group.set_setting(None, "", next.as_ref()).await.is_ok() {
                continue;
            }
        }
        let terms = catalog.witnessed();
        let interval = terms.map_or(INTERVAL_MAX, |(_, it)| INTERVAL_MAX.min(it.lease() / 3));
        let began = tokio::time::Instant::now();
        if let Some((witness, terms)) = placement.node.witness(paired.pair).zip(terms) {
            let renewed = timeout(terms.1.lease(), renew(group, &witness, &mut seen, terms)).await;
            let error = renewed
                .unwrap_or(Err(StepError::State("the request timed out")))
                .err();
            let lasting = error.as_ref().map(|it| StoreError::lasting_text(it));
            let logged = std::mem::replace(&mut *feed.witness_error.lock(), lasting.clone());
            if let Some(error) = error.filter(|_| lasting != logged) {
                tracing::warn!(group = %group.name, error = error_chain::text(&error), "cannot renew the lease at the witness; the group depends on its standby's promises");
            }
        }
        let is_settled =
            || catalog.witnessed() == terms && terms.map(|it| it.1) == next_terms(&placement, &hosted);
        while is_settled() {
            tokio::select! {
                _ = changes.changed() => {}
                () = group.wants_to_go_ahead() => break,
                () = tokio::time::sleep_until(began + interval) => break,
            }
        }
        // This bounds the rate of retries after a failed write.
        sleep(Duration::from_millis(5)).await;
    }
}

/// The terms that the log should have.
fn next_terms(placement: &Placement, hosted: &Hosted) -> Option<Witnessed> {
    let (group, wanted) = (&hosted.group, Witnessed::of(&hosted.placement().failover));
    let yielded_at = *placement.pairs.feed(&group.name).yielded_at.lock();
    match (group.catalog.witnessed(), wanted) {
        (Some((index, terms)), None) if terms.phase == Phase::Ending && group.has_renewed(index) => None,
        (Some((_, terms)), None) => Some(Witnessed {
            phase: Phase::Ending,
            ..terms
        }),
        (Some((_, terms)), _)
            if terms.phase == Phase::Yielding && yielded_at.is_some_and(|at| at.elapsed() < YIELD_MAX) =>
        {
            Some(terms)
        }
        _ => wanted,
    }
}

async fn renew(
    group: &Group,
    witness: &Witness,
    seen: &mut Option<Seen>,
    (index, terms): (u64, Witnessed),
) -> Result<(), StepError> {
    // A former leader or the standby may have written since this node last did.
    for _ in 0..2 {
        let before = match seen.take() {
            Some(before) => before,
            None => witness
                .read()
                .await?
                .ok_or(StepError::State("the witness has no record of the pair"))?,
        };
        if let Some(successor) = &before.renewal.successor {
            return Ok(note_replaced(group, successor).await?);
        }
        // A leader without a quorum must not keep the standby from taking over.
        confirm_leader(group).await?;
        let sent = group.now();
        let is_ahead = group.must_be_ahead(before.renewal.is_ahead);
        let renewal = Renewal {
            is_ahead,
            max_staleness_ms: Some(terms.max_staleness_ms),
            lease_ms: terms.lease_ms,
            at_ms: now_ms(),
            is_off: terms.phase == Phase::Ending,
            ..Renewal::default()
        };
        *seen = witness.replace(&before, renewal).await?;
        if seen.is_some() {
            group.renew_witnessed(index, sent);
            if is_ahead {
                group.permit_going_ahead();
            }
            return Ok(());
        }
    }
    Err(StepError::State(
        "another writer keeps changing the pair's record",
    ))
}

/// Stops the group's databases for good.
pub(super) async fn note_replaced(group: &Group, successor: &Successor) -> Result<(), group::Error> {
    if group.catalog.replaced_by().is_none() {
        group.set_setting(None, "", Some(successor)).await?;
        group.note_lease_change();
        tracing::error!(group = %group.name, successor = %successor.group, "the standby in another root has taken over; forwarding all clients there");
    }
    Ok(())
}

/// Waits briefly until the witness or the standby has the terms that the settings ask for, if they ask for
/// any.
///
/// INVARIANT: no write is acknowledged under earlier terms after this, because new terms void the lease.
/// Tested by `a_standby_that_is_too_far_behind_waits_for_a_person`.
pub(crate) async fn await_terms(hosted: &Hosted) {
    let group = &hosted.group;
    let is_renewed = || match (
        Witnessed::of(&hosted.placement().failover),
        group.catalog.witnessed(),
    ) {
        (None, _) => true,
        (wanted, logged) => {
            logged.is_some_and(|(index, terms)| wanted == Some(terms) && group.has_renewed(index))
        }
    };
    let renewed = async {
        while !is_renewed() {
            sleep(Duration::from_millis(5)).await;
        }
    };
    let _ = timeout(INTERVAL_MAX, renewed).await;
}

/// Waits briefly for the end of automatic failover. Returns whether it has ended.
pub(super) async fn has_ended(hosted: &Hosted) -> bool {
    let group = &hosted.group;
    let ended = group.wait_applied(|| group.catalog.witnessed().is_none());
    timeout(INTERVAL_MAX, ended).await.is_ok()
}

impl Placement {
    /// Handles the standby's message that it has taken over.
    pub(crate) async fn note_replaced(&self, hosted: &Hosted, successor: &Successor) -> Result<(), Error> {
        note_replaced(&hosted.group, successor)
            .await
            .map_err(|why| failed(hosted, why))
    }

    /// Fails if these settings would turn on automatic failover between roots before it can work.
    pub(crate) async fn check_witness(
        &self,
        hosted: &Hosted,
        settings: &GroupPlacement,
    ) -> Result<(), Error> {
        let (group, invalid) = (&hosted.group, |why: &str| {
            Error::new(
                Code::InvalidRequest,
                format!("automatic failover between roots {why}"),
            )
        });
        if Witnessed::of(&settings.failover).is_none() || group.catalog.witnessed().is_some() {
            return Ok(());
        }
        let paired = group.catalog.remote_standby();
        let paired = paired
            .ok_or_else(|| invalid("needs a standby in another root; see `orion group set-standby`"))?;
        let witness = self.node.witness(paired.pair);
        let witness = witness
            .ok_or_else(|| invalid("needs the configuration key `witness` on the servers of both groups"))?;
        let unavailable = |why: String| {
            Error::new(
                Code::Unavailable,
                format!("automatic failover between roots cannot begin: {why}"),
            )
        };
        match timeout(INTERVAL_MAX, witness.read()).await {
            Err(_) => Err(unavailable("the witness does not answer".to_owned())),
            Ok(Err(why)) => Err(unavailable(format!(
                "the witness cannot be read: {}",
                error_chain::text(&why)
            ))),
            Ok(Ok(_)) if !group.hears_standby() => Err(unavailable(format!(
                "the standby \"{}\" is not connected",
                paired.group
            ))),
            Ok(Ok(None)) => Err(unavailable(format!(
                "the standby \"{}\" has not registered at this witness; give both groups the same `witness`",
                paired.group
            ))),
            Ok(Ok(Some(_))) => Ok(()),
        }
    }
}
