//! Drains a group: its leader moves each database to the first standby target that has capacity for it. In a
//! fleet, the placer chooses among those, or among the other groups of the region ([`DrainTo`]).

use super::checks::check_capacity;
use super::driver::wait_for_record;
use super::{DrainTo, Placement};
use futures::{StreamExt, stream};
use orion_api::GroupName;
use orion_api::admin::{DrainStatus, FleetGroup, OperationId, PlacementCause, Refusal, StartMove};
use orion_engine::node::Hosted;
use orion_group::group::Database;
use orion_group::group::moves::{Side, Stage};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The pause before databases are tried again that did not leave.
const RETRY_AFTER: Duration = Duration::from_secs(if cfg!(test) { 1 } else { 5 });

/// Runs while the group is being drained.
pub(super) async fn run(placement: Arc<Placement>, hosted: Arc<Hosted>) {
    let mut restart = placement.restart.subscribe();
    loop {
        let mut changes = hosted.group.catalog.placement_changes();
        let settings = hosted.placement();
        if !settings.drain {
            return;
        }
        let mut databases = hosted.group.catalog.all();
        databases.retain(|database| database.is_active());
        let is_idle = databases.is_empty();
        let one = |database: Arc<Database>| {
            let (placement, hosted) = (&placement, &hosted);
            async move { move_out(placement, hosted, &database).await }
        };
        stream::iter(databases)
            .for_each_concurrent(settings.concurrent_moves as usize, one)
            .await;
        let settings_change =
            async { while hosted.placement() == settings && changes.changed().await.is_ok() {} };
        // A create that was under way, or a move that fails, can still leave a database in an empty group.
        let pause = if is_idle { RETRY_AFTER * 6 } else { RETRY_AFTER };
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = settings_change => {}
            _ = restart.changed() => {}
        }
    }
}

/// Moves one database, and waits for the end of its move.
async fn move_out(placement: &Placement, hosted: &Hosted, database: &Database) {
    let group = &hosted.group;
    let id = match group.catalog.moves.departure_of(database.id) {
        Some(running) => running.id,
        None if !hosted.placement().drain || !database.is_active() => return,
        None => {
            if let Some(fleet) = placement.fleet() {
                // Without reports there is no target.
                let _ = fleet.groups(Duration::from_secs(1)).await;
            }
            let Ok(target) = choose_target(placement, hosted) else {
                return;
            };
            let request = StartMove {
                database_id: Some(database.id),
                cause: Some(PlacementCause::Drain),
                ..StartMove::to(target)
            };
            match placement
                .start(&database.name, OperationId::new_v4(), &request)
                .await
            {
                Ok(operation) => operation.id,
                Err(error) => {
                    return tracing::warn!(group = %group.name, %error, "the drain will try a database again");
                }
            }
        }
    };
    wait_for_record(group, id, |record| !record.stage.is_running()).await;
}

/// The first standby target that takes a database now, or why there is none.
fn choose_target(placement: &Placement, hosted: &Hosted) -> Result<GroupName, String> {
    let (node, name, targets) = (
        &placement.node,
        &hosted.group.name,
        hosted.placement().standby_targets,
    );
    if let Some(fleet) = placement.fleet() {
        let region = placement.summary(fleet, hosted).region;
        let spreads = targets.is_empty() || fleet.live.lock().drain_to == DrainTo::Fleet;
        let is_target = |group: &FleetGroup| match spreads {
            true => group.name != *name && group.region == region,
            false => targets.contains(&group.name),
        };
        return fleet.choose(None, is_target);
    }
    if targets.is_empty() {
        return Err(format!(
            "group \"{name}\" has no standby targets; name them with --standby-targets, or with \
             failover.standbyGroups in its manifest"
        ));
    }
    let mut reasons = Vec::new();
    for target in targets {
        match node.hosted_named(&target).map(|hosted| check_capacity(&hosted)) {
            Some(refusals) if refusals.is_empty() => return Ok(target),
            Some(refusals) => reasons.push(Refusal::join(&refusals)),
            None => reasons.push(format!("group \"{target}\" does not run on this server")),
        }
    }
    Err(format!(
        "no standby target takes databases: {}",
        reasons.join("; ")
    ))
}

/// The progress of a group's drain, if it has one. Any member can tell.
pub fn status(placement: &Placement, hosted: &Hosted) -> Option<DrainStatus> {
    if !hosted.placement().drain {
        return None;
    }
    let catalog = &hosted.group.catalog;
    let departures = catalog
        .moves
        .running()
        .into_iter()
        .filter(|record| record.side == Side::Source);
    let (remaining, moving) = (catalog.served() as u64, departures.count() as u64);
    let damaged = || {
        let mut all = catalog.all().into_iter();
        let database = all.find(|it| it.is_active() && it.is_corrupt.load(Ordering::Relaxed))?;
        Some(format!(
            "database \"{}\" cannot be moved, because its objects are damaged",
            database.name
        ))
    };
    let last_failure = || {
        let is_still_here = |id| catalog.get(id).is_some_and(|database| database.is_active());
        let mut records = catalog.moves.all().into_iter().rev();
        let failed = records
            .find(|it| (it.side, it.stage) == (Side::Source, Stage::Aborted) && is_still_here(it.database))?;
        Some(format!(
            "the last move of database \"{}\" failed: {}",
            failed.name,
            failed.abort.as_ref()?.reason
        ))
    };
    let waiting = match remaining > 0 && moving == 0 {
        true => choose_target(placement, hosted)
            .err()
            .or_else(damaged)
            .or_else(last_failure),
        false => None,
    };
    Some(DrainStatus {
        remaining,
        moving,
        waiting,
    })
}
