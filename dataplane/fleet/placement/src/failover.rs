//! Automatic failover: the leader of a standby group starts a [takeover](super::takeover) when the archive of
//! a source that asks for it has been silent for too long.

use super::promotion::Obstacle;
use super::{Placement, takeover};
use orion_api::GroupName;
use orion_api::admin::{OperationId, OperationStatus};
use orion_core::clock::now_ms;
use orion_engine::node::Hosted;
use orion_engine::standby::{Archive, Follower, Progress};
use orion_group::group::Catalog;
use orion_group::group::standby::TakeoverRecord;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// The interval at which the followers' progress is examined. That sends no request.
const EXAMINE: Duration = Duration::from_millis(200);

/// The interval at which declarations are compared with their databases' owners.
const FOLLOW_OWNERS: Duration = Duration::from_secs(2);

/// Each standby waits this much longer than the one before it in `standby_targets`.
const STAGGER: Duration = Duration::from_secs(5);

/// The pause after a takeover has failed, before another starts by itself.
const RETRY_AFTER_MS: u64 = 30_000;

/// Watches the sources of a group for as long as it has any.
pub(super) async fn run(placement: Arc<Placement>, target: Arc<Hosted>) {
    let declarations = async {
        loop {
            sleep(FOLLOW_OWNERS).await;
            placement.follow_owners(&target).await;
            if !placement.has_standbys(&target) {
                return;
            }
        }
    };
    let sources = async {
        let mut reported = BTreeMap::new();
        loop {
            for follower in placement.node.databases.standbys.all() {
                examine(&placement, &target, &follower, &mut reported).await;
            }
            sleep(EXAMINE).await;
        }
    };
    tokio::select! {
        () = declarations => {}
        () = sources => {}
    }
}

/// For how long the archive must be silent before `target` takes over. `None` if it never does by itself.
pub(super) fn patience(archive: &Archive, target: &GroupName) -> Option<Duration> {
    let settings = archive.placement();
    let rank = settings.standby_targets.iter().position(|name| name == target)?;
    let after =
        Duration::from_millis(settings.failover.promote_after_ms).saturating_add(STAGGER * rank as u32);
    (settings.failover.automatic && !settings.failover.between_roots).then_some(after)
}

/// The archive of a source that is due to be taken over by `target`.
///
/// INVARIANT: a database counts from the start of its move, because the archive may lack its arrival. Tested
/// by `a_group_that_dies_right_after_its_first_database_arrived_is_taken_over`.
fn due<'a>(progress: &'a Progress, target: &GroupName) -> Option<&'a Archive> {
    let archive = progress.archive.as_ref().filter(|_| progress.error.is_none())?;
    let is_silent = archive.has_begun && !archive.is_taken && archive.silence() >= patience(archive, target)?;
    (is_silent && has_anything_to_take(archive)).then_some(archive)
}

/// Whether the source has data, or was taking over another group's.
pub(super) fn has_anything_to_take(archive: &Archive) -> bool {
    archive.catalog.has_data() || is_taking_over(&archive.catalog)
}

/// Whether a group's catalog has a running takeover that an heir can continue.
pub(super) fn is_taking_over(catalog: &Catalog) -> bool {
    let goes_on = |record: &TakeoverRecord| {
        record.takeover.status == OperationStatus::Running && record.remote.is_none()
    };
    catalog.settings().iter().any(goes_on)
}

/// Starts a takeover if one is due. `reported` holds the last obstacles that were logged for each source.
async fn examine(
    placement: &Placement,
    target: &Hosted,
    follower: &Follower,
    reported: &mut BTreeMap<GroupName, String>,
) {
    let (name, source) = (&target.group.name, follower.source());
    let progress = follower.progress();
    let Some(archive) = due(&progress, name) else {
        reported.remove(source);
        return;
    };
    let is_recent = |record: TakeoverRecord| match record.takeover.status {
        OperationStatus::Running => true,
        OperationStatus::Completed => record.takeover.source_incarnation == archive.incarnation.0,
        _ => now_ms().saturating_sub(record.takeover.updated_at_ms) < RETRY_AFTER_MS,
    };
    if target
        .group
        .catalog
        .setting(source.as_str())
        .is_some_and(is_recent)
    {
        return;
    }
    let obstacles = placement.obstacles(target, source, archive);
    if !obstacles.is_empty() {
        let why = Obstacle::join(&obstacles);
        if reported.insert(source.clone(), why.clone()).as_ref() != Some(&why) {
            tracing::error!(group = %name, %source, "the source group is silent, but automatic failover waits for an administrator: {why}");
        }
        return;
    }
    let mut record = takeover::new_record(OperationId::new_v4(), source, archive);
    record.takeover.automatic = true;
    // After a failure, the next round tries again.
    let _ = placement.record_takeover(target, &record).await;
}
