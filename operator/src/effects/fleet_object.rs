//! Reconciles one Fleet: it observes the groups that name the fleet and their reports, plans, changes the
//! groups, and writes the status.

use super::failover::standbys_of;
use super::moves::serving;
use super::objects::{by_us, instead};
use super::{Error, Shared, now, status};
use crate::cache::{ObjectKey, Target, group_ref, key_of_group};
use crate::metrics::Kind;
use crate::names;
use crate::plan::{
    Decision, FleetObserved, FleetStep, GroupOfFleet, is_finished, plan_fleet, qualified, standby_groups,
    target_of,
};
use kube::api::{DeleteParams, Patch, PostParams, Preconditions};
use kube::{Api, Resource, ResourceExt};
use orion_api::admin::{self, StandbyState};
use orion_crds::{Fleet, ReplicationGroup};
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The time until the next reconcile, unless the Fleet or one of its groups changes.
const AGAIN: Duration = Duration::from_secs(5);

/// LIMIT: so many groups are asked for the reports, before these count as missing.
const ASKED_MAX: usize = 3;

/// Returns the longest time until the next reconcile.
///
/// CRASH: each step is recorded in the group that it changes, so the status can be written last.
pub async fn reconcile_fleet(shared: &Shared, fleet: &Fleet) -> Result<Duration, Error> {
    if fleet.metadata.deletion_timestamp.is_some() {
        return Ok(AGAIN);
    }
    let observed = observe(shared, fleet).await?;
    let mut plan = plan_fleet(&observed, &now());
    let groups = Api::namespaced(shared.client.clone(), &fleet.namespace().unwrap_or_default());
    for decision in std::mem::take(&mut plan.decisions) {
        shared.writes.next()?;
        match carry_out(shared, &groups, &decision).await {
            Ok(()) => {
                shared.metrics.acts(Kind::Fleet, decision.action);
                shared.events.publish(&fleet.object_ref(&()), [decision.notice()]);
            }
            // The group has changed, which has queued another reconcile.
            Err(Error::Kube(kube::Error::Api(status))) if [404, 409].contains(&status.code) => {
                return Ok(AGAIN);
            }
            Err(Error::Node(error)) => plan.refuse(&observed, &decision, &error.to_string(), &now()),
            Err(error) => plan.refuse(&observed, &decision, &error.into_reason(&decision.group)?, &now()),
        }
    }
    let api: Api<Fleet> = Api::namespaced(shared.client.clone(), &fleet.namespace().unwrap_or_default());
    if let Some(written) =
        status::write(&api, &shared.writes, fleet, fleet.status.as_ref(), &plan.status).await?
    {
        shared
            .events
            .publish(&fleet.object_ref(&()), plan.notices(&observed));
        shared.caches.wrote_fleet(written);
    }
    Ok(AGAIN)
}

async fn observe(shared: &Shared, fleet: &Fleet) -> Result<FleetObserved, Error> {
    let key = ObjectKey::of(&fleet.metadata);
    let objects = shared.caches.groups_naming(&key);
    let described = describe(shared, &key, &objects).await?;
    let mut dependants = dependants(shared, &key);
    let groups = objects.iter().map(|object| {
        let own = ObjectKey::of(&object.metadata);
        GroupOfFleet {
            object: Arc::clone(object),
            fresh_standbys: fresh_standbys(shared, &own),
            needed_by: dependants
                .remove(&own)
                .or_else(|| unknown_source(shared, &own, &objects)),
        }
    });
    Ok(FleetObserved {
        fleet: fleet.clone(),
        groups: groups.collect(),
        described,
        default_image: shared.image.clone(),
    })
}

async fn describe(
    shared: &Shared,
    fleet: &ObjectKey,
    groups: &[Arc<ReplicationGroup>],
) -> Result<Option<admin::Fleet>, Error> {
    let mut asked = 0;
    for group in groups.iter().filter(|group| group.fleet().is_some()) {
        let Some(node) = serving(shared, &group_ref(&ObjectKey::of(&group.metadata))).await? else {
            continue;
        };
        let described = shared.kept.fleets.get(fleet, &node).await;
        asked += 1;
        if described.is_some() || asked == ASKED_MAX {
            return Ok(described);
        }
    }
    Ok(None)
}

/// The groups that `source` has accepted as standby targets, and whose standbys of it are fresh.
fn fresh_standbys(shared: &Shared, source: &ObjectKey) -> Vec<String> {
    let report = shared.kept.following.of(source).unwrap_or_default();
    let settings = report
        .answer
        .iter()
        .filter_map(|answer| answer.placement.as_ref());
    let targets = settings.flat_map(|settings| &settings.standby_targets);
    let is_fresh = |target: &String| {
        let report = shared
            .kept
            .following
            .of(&ObjectKey::new(&source.namespace, target));
        report.unwrap_or_default().following().any(|followed| {
            followed.source_group.as_str() == source.name && followed.state == StandbyState::Fresh
        })
    };
    targets.map(ToString::to_string).filter(is_fresh).collect()
}

/// A source outside the fleet that `standby` follows, which the CLI may have declared.
fn unknown_source(shared: &Shared, standby: &ObjectKey, groups: &[Arc<ReplicationGroup>]) -> Option<String> {
    let report = shared.kept.following.of(standby)?;
    let mut sources = report.following().map(|followed| followed.source_group.as_str());
    let source = sources.find(|source| !groups.iter().any(|group| group.name_any() == *source))?;
    Some(format!("a standby of {source}"))
}

/// For each group, one object that names it, apart from the Fleet's own groups.
fn dependants(shared: &Shared, fleet: &ObjectKey) -> BTreeMap<ObjectKey, String> {
    let mut found = BTreeMap::new();
    shared.caches.groups.for_each(|key, group| {
        if key.namespace != fleet.namespace
            || group.labels().get(names::MANAGED_BY_FLEET) != Some(&fleet.name)
        {
            let standbys = standbys_of(group).into_iter();
            found.extend(standbys.map(|standby| (key_of_group(&standby), format!("the group {key}"))));
        }
    });
    shared.caches.databases.for_each(|key, database| {
        let home = database.spec.group_ref.iter();
        let home = home.map(|group| qualified(group, Some(&key.namespace)));
        for group in home.chain(standby_groups(database, &[])) {
            let entry = found.entry(key_of_group(&group));
            entry.or_insert_with(|| format!("the Database {key}"));
        }
    });
    shared.caches.moves.for_each(|key, object| {
        if !is_finished(object) {
            found.insert(
                key_of_group(&target_of(object)),
                format!("the PlacementMove {key}"),
            );
        }
    });
    found
}

/// A group is changed or deleted only at the version that the plan has seen.
async fn carry_out(shared: &Shared, api: &Api<ReplicationGroup>, decision: &Decision) -> Result<(), Error> {
    let name = &decision.group;
    let written = match &decision.step {
        FleetStep::Create(group) => {
            let parameters = PostParams {
                field_manager: Some(names::MANAGER.into()),
                ..PostParams::default()
            };
            api.create(&parameters, group).await?
        }
        FleetStep::Change { before, after } => {
            let content = |group: &ReplicationGroup| {
                let metadata = json!({
                    "annotations": group.annotations(), "resourceVersion": group.resource_version()
                });
                json!({ "metadata": metadata, "spec": group.spec })
            };
            let patch = instead(&content(before), &content(after));
            api.patch(name, &by_us(), &Patch::Merge(patch)).await?
        }
        FleetStep::Delete(group) => {
            let parameters = DeleteParams::background().preconditions(Preconditions {
                uid: group.uid(),
                resource_version: group.resource_version(),
            });
            match api.delete(name, &parameters).await?.left() {
                Some(deleting) => deleting,
                None => return Ok(()),
            }
        }
        FleetStep::RaiseFormat(group) => return raise_format(shared, group).await,
    };
    shared.caches.wrote_group(written);
    Ok(())
}

/// Raises the group's format level to the highest one that all its members support.
async fn raise_format(shared: &Shared, group: &ReplicationGroup) -> Result<(), Error> {
    let key = ObjectKey::of(&group.metadata);
    let Some((node, name)) = serving(shared, &group_ref(&key))
        .await?
        .zip(key.name.parse().ok())
    else {
        return Ok(());
    };
    let members = node.get_group(&name).await?.members;
    if let Some(level) = members.iter().map(|member| member.format_level).min() {
        node.change_format_level(&name, level).await?;
    }
    (shared.wake)(Target::Group(key));
    Ok(())
}
