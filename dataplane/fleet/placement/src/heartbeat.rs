//! What the leader of a source group does for its standbys. It publishes its [`Profile`], archives
//! heartbeats, and starts the moves that standbys request through the object store.

use super::{ClientTransport, HANDOVER_TIMEOUT_MS, Placement};
use orion_api::Code;
use orion_api::admin::{FAILOVER_MS_MIN, MOVE_FORMAT, PlacementCause, StartMove};
use orion_core::entry::Kind;
use orion_engine::node::Hosted;
use orion_group::group::standby::Profile;
use orion_storage::owner::{self, Handover};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The longest interval between two heartbeats. Each costs one write to the object store.
pub(super) const HEARTBEAT: Duration = Duration::from_secs(3);

impl Placement {
    /// Whether the group's leader must show that it is alive while it is idle.
    pub(super) fn needs_heartbeats(&self, hosted: &Hosted) -> bool {
        let (settings, catalog) = (hosted.placement(), &hosted.group.catalog);
        let has_standbys = settings.heartbeats
            || catalog.witnessed().is_some()
            || !settings.standby_targets.is_empty()
            || self.node.databases.standbys.get(&hosted.group.name).is_some();
        has_standbys && hosted.is_archived && catalog.format_level() >= MOVE_FORMAT && !catalog.has_ended()
    }

    /// The part of the profile that says how this server treats its clients.
    pub(super) fn client_profile(&self) -> Profile {
        Profile {
            requires_tokens: self.auth.needs_tokens(),
            uses_tls: self.clients == ClientTransport::Tls,
            token_keys: self.auth.public_keys().unwrap_or_default(),
            ..Profile::default()
        }
    }

    fn profile(&self, hosted: &Hosted) -> Profile {
        let heartbeats = self.needs_heartbeats(hosted);
        Profile {
            heartbeats,
            url: (!heartbeats).then(|| self.url.clone()),
            ..self.client_profile()
        }
    }
}

/// Keeps the group's profile current, and archives heartbeats if the group needs them. Runs for one term.
pub(super) async fn run(placement: Arc<Placement>, hosted: Arc<Hosted>) {
    let group = &hosted.group;
    let has_profile = || group.catalog.profile().is_some();
    group.wait_applied_for_client(has_profile).await;
    let (mut changes, mut last_beat) = (group.catalog.placement_changes(), None);
    loop {
        let (profile, interval) = (placement.profile(&hosted), interval(&hosted));
        if !group.catalog.has_ended() && group.catalog.profile().as_ref() != Some(&profile) {
            // After a failure, the next round tries again.
            let _ = group.set_setting(None, "", Some(&profile)).await;
        }
        let fresh_for = group.since_renewal().and_then(|age| interval.checked_sub(age));
        let fresh_for = fresh_for.filter(|_| profile.heartbeats && group.has_lease());
        if profile.heartbeats && fresh_for.is_none() {
            // During an outage of the store, one unarchived heartbeat is enough.
            let is_archived = last_beat.is_none_or(|index| group.archived_below() > index);
            // The heartbeat gets this index or a later one. A still later entry may stay unarchived for long.
            let index = group.applied_index().0 + 1;
            if is_archived && group.write(Kind::Heartbeat(())).await.is_ok() {
                last_beat = Some(index);
            }
            group.fencing.wake_archiver();
        }
        // The catalog outlives this task, so the channel is open.
        let _ = timeout(fresh_for.unwrap_or(interval), changes.changed()).await;
    }
}

/// At least two heartbeats fit into the lease, and into the staleness that the group allows.
fn interval(hosted: &Hosted) -> Duration {
    let staleness_ms = hosted.placement().failover.max_staleness_ms;
    let staleness = staleness_ms.map(|ms| Duration::from_millis(ms.max(FAILOVER_MS_MIN)));
    let limits = hosted.group.catalog.lease_length().into_iter().chain(staleness);
    limits.map(|limit| limit / 3).fold(HEARTBEAT, Duration::min)
}

/// Polls for handover requests while the group has heartbeats.
pub(super) async fn serve_handovers(placement: Arc<Placement>, hosted: Arc<Hosted>) {
    let mut next = None;
    while placement.needs_heartbeats(&hosted) {
        // The store's health tracking reports a failure, and the next poll tries again.
        let _ = read_handovers(&placement, &hosted, &mut next).await;
        sleep(HEARTBEAT).await;
    }
}

async fn read_handovers(
    placement: &Placement,
    hosted: &Hosted,
    next: &mut Option<u64>,
) -> Result<(), owner::Error> {
    let (chains, name) = (&hosted.chains, &hosted.group.name);
    let number = match next {
        Some(number) => number,
        // The previous leader may not have seen the newest request.
        None => next.insert(chains.last_handover(name).await?.max(1)),
    };
    while let Some(request) = chains.handover(name, *number).await? {
        if !hand_over(placement, hosted, request).await? {
            break;
        }
        *number += 1;
    }
    Ok(())
}

/// Starts a requested move, or tells its target why not. Returns false if it should be tried again.
async fn hand_over(placement: &Placement, hosted: &Hosted, request: Handover) -> Result<bool, owner::Error> {
    let catalog = &hosted.group.catalog;
    let database = catalog
        .get(request.database)
        .filter(|database| database.is_owned());
    let Some(database) = database.filter(|it| it.epoch == request.epoch) else {
        return Ok(true);
    };
    let mailbox = hosted
        .chains
        .mailbox(database.id, database.epoch, request.operation);
    if catalog.moves.get(request.operation).is_some() || mailbox.withdrawal().await?.is_some() {
        return Ok(true);
    }
    let start = StartMove {
        database_id: Some(database.id),
        target_url: Some(request.url),
        target_ca: request.ca,
        timeout_ms: Some(HANDOVER_TIMEOUT_MS),
        cause: Some(PlacementCause::Failover),
        ..StartMove::to(request.target)
    };
    match placement.start(&database.name, request.operation, &start).await {
        Ok(_) => Ok(true),
        Err(error) if matches!(error.code, Code::MoveRefused | Code::InvalidRequest) => {
            mailbox.withdraw(&error.message).await.map(|()| true)
        }
        Err(_) => Ok(false),
    }
}
