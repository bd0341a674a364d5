//! Observes a group's relations to other groups: its standby groups, the groups that it is a standby of, and
//! takeovers. Everything comes from the caches, so a dead group delays no other group's reconcile.

use super::home::admits_namespace;
use super::locate::shares_store;
use super::moves::check_protocols;
use super::{Error, Shared};
use crate::cache::{ObjectKey, group_ref, key_of_group};
use crate::plan::{
    FailoverSeen, Follower, Obstacle, Surroundings, TargetSeen, qualified, recorded_id, seeding,
    standby_groups, target_of, text_of,
};
use orion_api::GroupName;
use orion_api::admin::{FollowedGroup, Group, OperationStatus, STANDBY_SOURCES_MAX};
use orion_crds::ReplicationGroup;
use orion_crds::group::Takeover;
use orion_crds::placement_move::reason;
use orion_crds::reference::GroupRef;
use std::collections::BTreeSet;

pub(super) async fn observe(
    shared: &Shared,
    group: &ReplicationGroup,
    answer: Option<&Group>,
) -> Result<FailoverSeen, Error> {
    let key = ObjectKey::of(&group.metadata);
    let own = group_ref(&key);
    let (mut followers, mut other_roots) = (Vec::new(), Vec::new());
    let standbys = standbys_of(group);
    for standby in &standbys {
        let seen = match check_standby(shared, &own, standby).await? {
            // A missing protocol is only reported. The standby still follows, and can take over.
            Ok(()) => check_protocols(shared, &own, standby).and_then(|()| followed(shared, &own, standby)),
            Err(obstacle) => Err(obstacle),
        };
        let name = standby.name.clone();
        if !shares_store(shared, &own, standby) {
            other_roots.push(name.clone());
        }
        followers.push(Follower { name, seen });
    }
    let pair = super::pair::observe(shared, group, answer).await?;
    let has_witness = group.spec.failover.witness.is_some();
    // Only the standby in another root can then take over.
    if pair.has_standby && has_witness && group.spec.failover.automatic {
        followers.clear();
    }
    followers.extend(pair.follower.clone());
    let mut declared = BTreeSet::new();
    for (_, database) in shared.caches.databases_of(&key) {
        if recorded_id(&database).is_some() {
            declared.extend(standby_groups(&database, &[]));
        }
    }
    // A standby in another root does not follow the archive, so it needs no heartbeats.
    declared.retain(|standby| *standby != own && shares_store(shared, &own, standby));
    Ok(FailoverSeen {
        around: Surroundings {
            standby_for: Some(sources_of(shared, &own).await?),
            heartbeats: Some(!declared.is_empty()),
            other_roots,
            has_remote_standby: pair.has_standby,
            has_witness,
            problems: Vec::from_iter(crate::plan::fleet_problem(
                group,
                &super::fleet::naming(shared, group),
            )),
            ..Surroundings::default()
        },
        followers,
        pair,
        takeover: takeover_of(shared, group, declared.into_iter().chain(standbys).collect()),
    })
}

/// The group's `failover.standbyGroups`, with their namespaces filled in.
pub(super) fn standbys_of(group: &ReplicationGroup) -> Vec<GroupRef> {
    let (own, named) = (
        group_ref(&ObjectKey::of(&group.metadata)),
        &group.spec.failover.standby_groups,
    );
    let standbys = named
        .iter()
        .map(|standby| qualified(standby, own.namespace.as_deref()));
    standbys.filter(|standby| *standby != own).collect()
}

/// Whether `standby` may hold standbys of databases of `source` for all of these namespaces.
pub(super) async fn check_for(
    shared: &Shared,
    source: &GroupRef,
    standby: &GroupRef,
    namespaces: impl IntoIterator<Item = String>,
) -> Result<Result<(), Obstacle>, Error> {
    let Some(group) = shared.caches.groups.get(&key_of_group(standby)) else {
        return Ok(TargetSeen::Missing.obstacle(source, standby).map_or(Ok(()), Err));
    };
    for namespace in namespaces {
        if !admits_namespace(shared, &group, &namespace).await? {
            let message = format!(
                "allowedNamespaces of {} does not admit the namespace {namespace}",
                standby.name
            );
            return Ok(Err(Obstacle::passing(reason::NAMESPACE_REFUSED, message)));
        }
    }
    Ok(match source == standby {
        true => Ok(()),
        false => TargetSeen::Open.obstacle(source, standby).map_or(Ok(()), Err),
    })
}

/// Whether `standby` may take over `source` within their root.
pub(super) async fn check_standby(
    shared: &Shared,
    source: &GroupRef,
    standby: &GroupRef,
) -> Result<Result<(), Obstacle>, Error> {
    let checked = check_admitted(shared, source, standby).await?;
    Ok(
        checked.and_then(|()| match shares_store(shared, source, standby) {
            true => Ok(()),
            false => Err(Obstacle::other_root(&standby.name)),
        }),
    )
}

/// Whether `standby` may have all databases of `source`.
///
/// INVARIANT: a takeover takes all databases, so the standby must admit the namespace of the source and those
/// of all its Databases. Tested by `a_standby_group_follows_only_namespaces_that_it_admits`.
pub(super) async fn check_admitted(
    shared: &Shared,
    source: &GroupRef,
    standby: &GroupRef,
) -> Result<Result<(), Obstacle>, Error> {
    let key = key_of_group(source);
    let databases = shared.caches.databases_of(&key).into_iter();
    let created = databases.filter(|(_, database)| recorded_id(database).is_some());
    let namespaces: BTreeSet<String> = created
        .map(|(key, _)| key.namespace)
        .chain([key.namespace])
        .collect();
    check_for(shared, source, standby, namespaces).await
}

/// The groups that `standby` must follow. Their state does not matter, because a dead group needs it most.
async fn sources_of(shared: &Shared, standby: &GroupRef) -> Result<Vec<GroupName>, Error> {
    let mut names = BTreeSet::new();
    for (key, _) in shared
        .caches
        .groups
        .all(|_, source| source.has_begun() && standbys_of(source).contains(standby))
    {
        if check_standby(shared, &group_ref(&key), standby).await?.is_ok() {
            names.insert(key.name);
        }
    }
    Ok(names
        .iter()
        .filter_map(|name| name.parse().ok())
        .take(STANDBY_SOURCES_MAX)
        .collect())
}

/// What `standby` last reported about `source`.
fn followed(shared: &Shared, source: &GroupRef, standby: &GroupRef) -> Result<FollowedGroup, Obstacle> {
    let name = &standby.name;
    let report = shared
        .kept
        .following
        .of(&key_of_group(standby))
        .ok_or_else(|| seeding(name))?;
    let answer = report.answer.as_ref().ok_or_else(|| Obstacle::unanswered(name))?;
    if answer.placement.is_none() {
        return Err(format_pending(name));
    }
    let found = report
        .following()
        .find(|followed| followed.source_group.as_str() == source.name);
    found.cloned().ok_or_else(|| seeding(name))
}

/// The obstacle for a group that runs a release without standbys.
pub(super) fn format_pending(group: &str) -> Obstacle {
    let message = format!("{group} writes a format level without standbys; upgrade it");
    Obstacle::passing(reason::FORMAT_PENDING, message)
}

/// The latest completed takeover of the group.
///
/// Any namespace can hold a group that names the same store, and Databases follow the group that is chosen
/// here. So a report counts only from the group's own namespace, from a group that is `named` as a standby,
/// or from the target of a PlacementMove that has left the group.
fn takeover_of(shared: &Shared, group: &ReplicationGroup, mut named: Vec<GroupRef>) -> Option<Takeover> {
    let own = group_ref(&ObjectKey::of(&group.metadata));
    let takers = shared.kept.following.with_takeover_of(&own.name);
    if takers.is_empty() {
        return None;
    }
    shared.caches.moves.for_each(|_, object| {
        let status = object.status.as_ref();
        if status.is_some_and(|status| status.started_at.is_some() && status.source.as_ref() == Some(&own)) {
            named.push(target_of(object));
        }
    });
    // An earlier takeover was of another group with this name.
    let created_ms = group
        .metadata
        .creation_timestamp
        .as_ref()?
        .0
        .as_millisecond()
        .unsigned_abs();
    let takeovers = takers.iter().filter_map(|(key, report)| {
        let taker = group_ref(key);
        let is_trusted = (taker.namespace == own.namespace || named.contains(&taker))
            && shares_store(shared, &own, &taker);
        let takeover = report
            .takeovers()
            .find(|it| it.source_group.as_str() == own.name)?;
        // A takeover between roots ends no incarnation.
        let counts = is_trusted
            && takeover.source_incarnation > 0
            && takeover.status == OperationStatus::Completed
            && takeover.created_at_ms >= created_ms;
        counts.then(|| Takeover {
            group: taker,
            incarnation: i64::try_from(takeover.source_incarnation).unwrap_or(i64::MAX),
            time: text_of(takeover.created_at_ms),
            complete_until: takeover.complete_until_ms.map(text_of),
        })
    });
    takeovers.max_by_key(|takeover| takeover.incarnation)
}
