//! A Database in a fleet: the choice of its group, its pin, and why it is where it is.

use super::database::{Reconciler, found};
use super::home::has_quorum;
use super::moves::{see_target, serving};
use super::{Error, Shared, fleet};
use crate::cache::{ObjectKey, group_ref};
use crate::names;
use crate::plan::{Obstacle, Seen, TargetSeen, name_in_group, recorded_id};
use kube::ResourceExt;
use orion_api::admin::{DatabaseState, FleetGroup, place};
use orion_crds::database::{PlacementStatus, reason};
use orion_crds::reference::GroupRef;
use orion_crds::{Database, ReplicationGroup};
use std::sync::Arc;

/// The namespace and the name of the fleet that a Database names.
pub(super) fn key_of(database: &Database) -> Option<ObjectKey> {
    let fleet = database.spec.fleet.as_ref()?;
    let namespace = fleet
        .namespace
        .as_ref()
        .or(database.metadata.namespace.as_ref())?;
    Some(ObjectKey::new(namespace, &fleet.name))
}

fn reference(group: &ReplicationGroup) -> GroupRef {
    group_ref(&ObjectKey::of(&group.metadata))
}

/// The group for a Database that names a fleet and has no database yet. None for any other Database.
///
/// It is the group that has the name already, or else the earlier choice while that takes databases. A create
/// whose reply was lost cannot make a second database, because the store gives a name to only one.
pub(super) async fn choose(
    shared: &Shared,
    database: &Database,
) -> Result<Option<Result<GroupRef, Obstacle>>, Error> {
    let is_new = recorded_id(database).is_none() && database.metadata.deletion_timestamp.is_none();
    let Some(key) = key_of(database).filter(|_| is_new) else {
        return Ok(None);
    };
    let refuse = |reason, message: String| Ok(Some(Err(Obstacle::passing(reason, message))));
    let (members, namespace) = (
        shared.caches.groups_in(&key),
        database.namespace().unwrap_or_default(),
    );
    if members.is_empty() {
        return refuse(
            reason::GROUP_MISSING,
            format!("no ReplicationGroup has joined the fleet {key}"),
        );
    }
    let (mut admitting, mut answers) = (Vec::new(), None);
    for group in members {
        let seen = see_target(shared, &reference(&group), &namespace).await?;
        admitting.extend((seen != TargetSeen::Refuses).then_some((group, seen)));
    }
    if admitting.is_empty() {
        let message = format!("allowedNamespaces of no group of the fleet {key} admits this namespace");
        return refuse(reason::NAMESPACE_REFUSED, message);
    }
    for (group, _) in admitting.iter().filter(|(group, _)| has_quorum(group)) {
        if let Some(node) = serving(shared, &reference(group)).await?
            && let Some(described) = shared.kept.fleets.get(&key, &node).await
            && let Seen::Known(holder) = found(&node.fleet_wide(), &name_in_group(database)).await
        {
            answers = Some((described.groups, holder));
            break;
        }
    }
    let Some((mut reports, holder)) = answers else {
        return refuse(
            reason::GROUP_NOT_READY,
            format!("no group of the fleet {key} is ready"),
        );
    };
    let in_fleet = |name: &str| group_ref(&ObjectKey::new(&key.namespace, name));
    if let Some(holder) = holder.filter(|it| it.state != DatabaseState::Dropped) {
        return Ok(Some(Ok(in_fleet(holder.group.as_str()))));
    }
    let earlier = database.status.as_ref().and_then(|status| status.group.as_ref());
    reports.retain_mut(|report| {
        let is_earlier = earlier == Some(&in_fleet(report.name.as_str()));
        close(report, &admitting, is_earlier)
    });
    let is_open = |group: &&GroupRef| {
        let mut open = reports.iter().filter(|it| it.refusal().is_none());
        open.any(|it| in_fleet(it.name.as_str()) == **group)
    };
    if let Some(earlier) = earlier.filter(is_open) {
        return Ok(Some(Ok(earlier.clone())));
    }
    if reports.is_empty() {
        return refuse(
            reason::GROUP_NOT_READY,
            format!("no group of the fleet {key} has reported yet"),
        );
    }
    let region = database
        .spec
        .fleet
        .as_ref()
        .and_then(|fleet| fleet.region.as_deref());
    let hash = blake3::hash(database.uid().unwrap_or_default().as_bytes());
    let random = hash
        .as_bytes()
        .first_chunk()
        .copied()
        .map_or(0, u64::from_le_bytes);
    match place(&reports, region, random) {
        Ok(chosen) => {
            shared.kept.fleets.count(&key, chosen.name.as_str());
            Ok(Some(Ok(in_fleet(chosen.name.as_str()))))
        }
        Err(why) => refuse(reason::GROUP_CLOSED, why),
    }
}

/// Adds what the group's object says to its report. Returns false if the group is not among `admitting`.
fn close(
    report: &mut FleetGroup,
    admitting: &[(Arc<ReplicationGroup>, TargetSeen)],
    is_earlier: bool,
) -> bool {
    let Some((group, seen)) = admitting
        .iter()
        .find(|(it, _)| it.name_any() == report.name.as_str())
    else {
        return false;
    };
    // A group that may have begun to restore the database keeps it through an election.
    if !(is_earlier && *seen == TargetSeen::NotReady) {
        let nowhere = group_ref(&ObjectKey::new("", ""));
        let obstacle = seen.obstacle(&nowhere, &reference(group));
        report.closed = obstacle.map(|it| it.message).or(report.closed.take());
    }
    // A leader reports its home region only after the operator has sent it.
    report.region = group.spec.home.as_ref().map(|home| home.region.clone());
    true
}

impl Reconciler<'_> {
    /// The Service of the fleet that the Database names, if its group is in that fleet.
    pub(super) fn fleet_service(&self) -> Option<String> {
        let named = key_of(self.database)?;
        (fleet::key_of(self.group.as_ref()?)? == named).then(|| names::fleet_service(&named.name))
    }

    /// Whether the status has yet to say why the database is in its group, which is in a fleet.
    pub(super) fn is_unexplained(&self) -> bool {
        let in_fleet = self.group.as_ref().is_some_and(|group| group.fleet().is_some());
        let own = self
            .actual()
            .filter(|it| recorded_id(&self.observed.database) == Some(it.id));
        let recorded = self
            .database
            .status
            .as_ref()
            .and_then(|status| status.placement.as_ref());
        let known = self.observed.placement.fleet.explained.as_ref().or(recorded);
        own.is_some_and(|actual| {
            let current = (actual.epoch.0 as i64, self.database.spec.fleet.is_some());
            in_fleet
                && actual.state == DatabaseState::Active
                && known.map(|it| (it.epoch, it.by_fleet)) != Some(current)
        })
    }

    /// Asks why the database is in its group. It also pins a database whose spec names a group, and removes
    /// that pin once when the spec changes to a fleet.
    pub(super) async fn explain(&mut self) -> Result<(), Error> {
        let Some((actual, node)) = self
            .actual()
            .zip(self.node.as_ref())
            .filter(|_| self.is_unexplained())
        else {
            return Ok(());
        };
        let by_fleet = self.database.spec.fleet.is_some();
        let recorded = self
            .database
            .status
            .as_ref()
            .and_then(|status| status.placement.as_ref());
        let keeps_pin = by_fleet && recorded.is_some_and(|it| it.by_fleet);
        let mut answer = node.explain(&actual.name).await;
        if answer.as_ref().is_ok_and(|it| it.pinned == by_fleet) && !keeps_pin {
            self.shared.writes.next()?;
            answer = node.change_pin(&actual.name, !by_fleet).await;
        }
        let answer = answer
            .inspect_err(|error| tracing::info!(%error, name = %actual.name, "cannot explain a placement"));
        self.observed.placement.fleet.explained = answer.ok().map(|explanation| PlacementStatus {
            cause: explanation.cause.map(|cause| cause.word()),
            message: explanation.reason,
            epoch: actual.epoch.0 as i64,
            by_fleet,
        });
        Ok(())
    }
}
