//! The mode `follow_the_tenant`: finds the databases whose writes come from another region, and moves them.
//!
//! The leader samples the regions of each database's writes ten times per window. A region qualifies when it
//! has sent most of the writes in every sample that had any, for a whole window. A new leader starts again.

use super::{Placement, manifest_objects};
use orion_api::DatabaseId;
use orion_api::admin::{OperationId, PlacementCause, PlacementMode, RemoteTenant, StartMove};
use orion_core::clock::now_ms;
use orion_engine::node::Hosted;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

const SAMPLES_PER_WINDOW: u32 = 10;

/// A database moves at most once in this time.
const REST_MS: u64 = 3_600_000;

/// LIMIT: the databases that a group reports at a time.
const REPORTED_MAX: usize = 100;

/// The consecutive samples in which one region has sent most of a database's writes.
#[derive(Debug, PartialEq, Eq)]
struct Streak {
    region: String,
    /// The numbers of the first and the latest of those samples.
    samples: (u32, u32),
}

impl Streak {
    /// The streak after a sample with writes. `majority` is the region that sent most of them.
    fn after(before: Option<Streak>, sample: u32, majority: Option<String>) -> Option<Streak> {
        let region = majority?;
        let before = before.filter(|before| before.region == region);
        Some(Streak {
            region,
            samples: (before.map_or(sample, |before| before.samples.0), sample),
        })
    }

    fn spans_window(&self) -> bool {
        self.samples.1 - self.samples.0 >= SAMPLES_PER_WINDOW
    }
}

/// Whether a group has the settings that this mode needs.
pub(super) fn is_on(hosted: &Hosted) -> bool {
    let settings = hosted.placement();
    settings.mode == PlacementMode::FollowTheTenant && settings.home_region.is_some()
}

impl Placement {
    /// The databases of a group that should move, as of its leader's latest sample.
    pub fn remote_tenants(&self, hosted: &Hosted) -> Vec<RemoteTenant> {
        let all = self.tenants.lock().get(&hosted.group.name).cloned();
        let mut tenants = all
            .filter(|_| hosted.group.serves() && is_on(hosted))
            .unwrap_or_default();
        let records = hosted.group.catalog.moves.all().into_iter();
        let recent = records.filter(|record| now_ms().saturating_sub(record.updated_at_ms) < REST_MS);
        let resting: HashSet<DatabaseId> = recent.map(|record| record.database).collect();
        let is_active = |id| {
            hosted
                .group
                .catalog
                .get(id)
                .is_some_and(|database| database.is_active())
        };
        tenants.retain(|tenant| !resting.contains(&tenant.database_id) && is_active(tenant.database_id));
        // A move that nobody has asked for must not end a standby.
        let own_standbys = hosted.group.catalog.with_own_standbys();
        tenants.retain(|tenant| !own_standbys.contains(&tenant.database_id));
        tenants.truncate(REPORTED_MAX);
        tenants
    }
}

/// Samples while the group has this mode.
pub(super) async fn run(placement: Arc<Placement>, hosted: Arc<Hosted>) {
    let (group, mut streaks) = (&hosted.group, HashMap::<DatabaseId, Streak>::new());
    let mut changes = group.catalog.placement_changes();
    for sample in 0.. {
        let (began, home) = (Instant::now(), hosted.placement().home_region);
        let (mut before, mut tenants) = (std::mem::take(&mut streaks), Vec::new());
        for database in group.catalog.all().into_iter().filter(|it| it.is_owned()) {
            // The first sample only discards what was counted earlier.
            let streak = match database.write_regions.take_majority().filter(|_| sample > 0) {
                Some(majority) => Streak::after(before.remove(&database.id), sample, majority),
                None => before.remove(&database.id),
            };
            let Some(streak) = streak else { continue };
            if streak.spans_window() && home.as_ref() != Some(&streak.region) {
                tenants.push(RemoteTenant {
                    database_id: database.id,
                    database: database.name.clone(),
                    region: streak.region.clone(),
                });
            }
            streaks.insert(database.id, streak);
        }
        placement.tenants.lock().insert(group.name.clone(), tenants);
        move_local(&placement, &hosted).await;
        loop {
            if !is_on(&hosted) {
                return;
            }
            let interval = Duration::from_millis(hosted.placement().tenant_window_ms) / SAMPLES_PER_WINDOW;
            tokio::select! {
                () = sleep_until(began + interval) => break,
                _ = changes.changed() => {}
            }
        }
    }
}

/// Starts the moves whose target is a group of this node. The operator starts those to other servers.
async fn move_local(placement: &Placement, hosted: &Hosted) {
    let tenants = placement.remote_tenants(hosted);
    if tenants.is_empty() {
        return;
    }
    let objects = manifest_objects(&hosted.group.catalog);
    for tenant in tenants {
        let mut targets = hosted.placement().standby_targets.into_iter();
        let is_there = |there: Arc<Hosted>| {
            there.placement().home_region.as_ref() == Some(&tenant.region)
                && (there.group.catalog.has_remote_standby() || !hosted.group.catalog.has_remote_standby())
        };
        let target = targets.find(|name| placement.node.hosted_named(name).is_some_and(is_there));
        let is_pinned = objects
            .get(&tenant.database_id)
            .is_some_and(|object| object.is_pinned);
        let Some(target) = target.filter(|_| !is_pinned) else {
            continue;
        };
        let request = StartMove {
            database_id: Some(tenant.database_id),
            cause: Some(PlacementCause::Region),
            ..StartMove::to(target)
        };
        let (database, region) = (&tenant.database, &tenant.region);
        match placement.start(database, OperationId::new_v4(), &request).await {
            Ok(_) => tracing::info!(%database, region, "moving a database to the region that writes to it"),
            Err(error) => {
                tracing::warn!(%database, region, %error, "a database cannot move to the region that writes to it")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_region_must_lead_every_sample_of_a_whole_window() {
        let run = |samples: &[(u32, Option<&str>)]| {
            let next = |streak, (sample, region): &(u32, Option<&str>)| {
                Streak::after(streak, *sample, region.map(str::to_owned))
            };
            samples
                .iter()
                .fold(None, next)
                .filter(Streak::spans_window)
                .map(|streak| streak.region)
        };
        let (eu, us) = (Some("eu"), Some("us"));
        assert_eq!(run(&[(1, eu), (5, eu), (11, eu)]).as_deref(), eu);
        assert_eq!(run(&[(1, eu), (10, eu)]), None);
        assert_eq!(run(&[(1, eu), (5, us), (11, eu)]), None);
        assert_eq!(run(&[(1, eu), (5, None), (11, eu)]), None);
    }
}
