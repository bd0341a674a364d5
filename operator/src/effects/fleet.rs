//! What a group's reconcile does for its fleet: it joins, and turns the rebalancer's plan into
//! PlacementMoves.
//!
//! The nodes compute the plan from their reports, as they do without Kubernetes.

use super::group::Reconciler;
use super::placement_move::object_with;
use super::{Error, Shared, fleet_secrets, status};
use crate::cache::{ObjectKey, Target};
use crate::metrics::Kind;
use crate::names;
use crate::plan::{Joining, is_finished, plan_joining};
use crate::render::group_url;
use kube::api::PostParams;
use kube::{Api, ResourceExt};
use orion_api::admin::{Fleet, PlannedMove};
use orion_api::client::Client;
use orion_crds::group::ClientTls;
use orion_crds::{PlacementMove, ReplicationGroup};
use serde_json::json;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How long the description of a fleet is used.
const AGE_MAX: Duration = Duration::from_secs(5);

/// LIMIT: the PlacementMoves that the rebalancer runs at a time for one group.
const MOVES_AT_ONCE: usize = 4;

/// The reports and the plan of each fleet, as one of its nodes has last given them.
#[derive(Default)]
pub(super) struct Fleets(Mutex<HashMap<ObjectKey, (Instant, Fleet)>>);

impl Fleets {
    fn lock(&self) -> MutexGuard<'_, HashMap<ObjectKey, (Instant, Fleet)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// None if the node does not answer, or has not been restarted into the fleet yet.
    pub(super) async fn get(&self, fleet: &ObjectKey, node: &Client) -> Option<Fleet> {
        self.lock().retain(|_, (at, _)| at.elapsed() < AGE_MAX);
        if let Some((_, known)) = self.lock().get(fleet) {
            return Some(known.clone());
        }
        let answer = node.clone().taking(super::nodes::LIST_BYTES_MAX).fleet().await;
        let described = answer
            .inspect_err(|error| tracing::info!(%error, %fleet, "cannot query a fleet"))
            .ok()?;
        self.lock()
            .insert(fleet.clone(), (Instant::now(), described.clone()));
        Some(described)
    }

    /// Counts a new database in its group until the reports are read again.
    pub(super) fn count(&self, fleet: &ObjectKey, group: &str) {
        if let Some((_, known)) = self.lock().get_mut(fleet) {
            let reports = known.groups.iter_mut().filter(|it| it.name.as_str() == group);
            reports.for_each(|report| report.databases += 1);
        }
    }
}

/// The namespace and the name of the fleet that a group has joined.
pub(super) fn key_of(group: &ReplicationGroup) -> Option<ObjectKey> {
    Some(ObjectKey::new(
        group.metadata.namespace.as_deref()?,
        group.fleet()?,
    ))
}

/// The groups that name the same fleet as `group`, oldest first.
pub(super) fn naming(shared: &Shared, group: &ReplicationGroup) -> Vec<Arc<ReplicationGroup>> {
    let fleet = group.spec.fleet.as_ref().zip(group.metadata.namespace.as_ref());
    let key = fleet.map(|(fleet, namespace)| ObjectKey::new(namespace, &fleet.name));
    key.map(|key| shared.caches.groups_naming(&key))
        .unwrap_or_default()
}

/// The groups of a fleet, with `group` even if it is only about to join.
pub(super) fn members_with(
    shared: &Shared,
    fleet: &ObjectKey,
    group: &ReplicationGroup,
) -> Vec<Arc<ReplicationGroup>> {
    let mut members = shared.caches.groups_in(fleet);
    if !members.iter().any(|member| member.uid() == group.uid()) {
        members.push(Arc::new(group.clone()));
    }
    members
}

/// Makes all groups of a fleet apply a change of what they share.
pub(super) fn wake_groups(shared: &Shared, fleet: &ObjectKey) {
    for group in shared.caches.groups_naming(fleet) {
        (shared.wake)(Target::Group(ObjectKey::of(&group.metadata)));
    }
}

/// Lets a group join the fleet that it names. Returns whether the rest of the reconcile has to wait for the
/// next one.
///
/// CRASH: the fleet's Secrets exist before the status says that the group has joined, and nothing of a new
/// group exists before that.
pub(super) async fn join(
    shared: &Shared,
    api: &Api<ReplicationGroup>,
    group: &ReplicationGroup,
) -> Result<bool, Error> {
    let is_paused = group
        .annotations()
        .get(names::PAUSED)
        .is_some_and(|it| it == "true");
    let may_join = group.fleet().is_none() && group.metadata.deletion_timestamp.is_none() && !is_paused;
    let Some(fleet) = group.spec.fleet.as_ref().filter(|_| may_join) else {
        return Ok(false);
    };
    match plan_joining(group, &naming(shared, group)) {
        Joining::Now => {}
        Joining::Later => return Ok(group.status.is_none()),
        Joining::Refused(_) => return Ok(false),
    }
    let mut joined = group.clone();
    joined.status.get_or_insert_default().fleet = Some(fleet.name.clone());
    let made = async {
        fleet_secrets::keys(shared, &joined).await?;
        fleet_secrets::adopt_authority(shared, &joined).await
    };
    match made.await {
        // The next reconcile meets the same error, and reports it.
        Err(error) if error.of_secrets().is_some() => {}
        made => made?,
    }
    shared.metrics.acts(Kind::Group, "JoinFleet");
    let status = joined.status.unwrap_or_default();
    if let Some(written) = status::write(api, &shared.writes, group, group.status.as_ref(), &status).await? {
        shared.caches.wrote_group(written);
    }
    Ok(true)
}

impl Reconciler<'_> {
    /// Creates the PlacementMoves that the plan has for this group, and removes deleted groups from the
    /// fleet.
    pub(super) async fn rebalance(&self) -> Result<(), Error> {
        let (shared, leader) = (self.shared, self.leader.as_ref().filter(|_| self.may_write()));
        let Some((key, leader)) = key_of(self.group).zip(leader) else {
            return Ok(());
        };
        let Some(fleet) = shared.kept.fleets.get(&key, leader).await else {
            return Ok(());
        };
        let authority = (self.group.spec.tls.clients == ClientTls::Required).then_some("");
        for report in &fleet.groups {
            let name = report.name.as_str();
            let is_deleted = shared
                .caches
                .groups
                .get(&ObjectKey::new(&key.namespace, name))
                .is_none();
            if is_deleted && report.url == group_url((name, &key.namespace), authority) {
                shared.writes.next()?;
                leader.forget_group(&report.name).await?;
            }
        }
        let is_auto = self
            .group
            .spec
            .fleet
            .as_ref()
            .is_some_and(|fleet| fleet.has_placement_moves());
        let own = self.group.name_any();
        let running = shared.caches.moves.all(|other, object| {
            other.namespace == key.namespace
                && object.labels().get(names::GROUP) == Some(&own)
                && !is_finished(object)
        });
        if !is_auto || fleet.waiting.is_some() || !running.is_empty() {
            return Ok(());
        }
        let planned = fleet.plan.iter().filter(|it| it.source_group.as_str() == own);
        let api = Api::<PlacementMove>::namespaced(shared.client.clone(), &key.namespace);
        for object in Vec::from_iter(
            planned
                .filter_map(|it| self.placement_move(&key, it))
                .take(MOVES_AT_ONCE),
        ) {
            shared.metrics.acts(Kind::Group, "Rebalance");
            shared.writes.next()?;
            match api
                .create(&PostParams::default(), &serde_json::from_value(object)?)
                .await
            {
                Err(kube::Error::Api(status)) if status.is_already_exists() => {}
                created => shared.caches.wrote_move(created?),
            }
        }
        Ok(())
    }

    /// The object for a planned move. None if it exists already, or if a manifest has placed the database.
    fn placement_move(&self, fleet: &ObjectKey, planned: &PlannedMove) -> Option<serde_json::Value> {
        let (id, source) = (planned.database_id.to_string(), planned.source_group.as_str());
        // A database rests for longer than this object stays, so the name is free for its next move.
        let name = format!("rebalance-{id}");
        if self
            .shared
            .caches
            .moves
            .get(&ObjectKey::new(&fleet.namespace, &name))
            .is_some()
        {
            return None;
        }
        let mut spec = json!({
            "target": { "name": planned.target_group }, "timeout": "10m", "ttlAfterFinished": "12h"
        });
        match object_with(self.shared, Some(&id)) {
            Some((key, database)) if database.spec.group_ref.is_some() => {
                // Its reconcile pins it, which takes it out of the plan.
                (self.shared.wake)(Target::Database(key));
                return None;
            }
            Some((key, _)) if key.namespace == fleet.namespace => {
                spec["databaseRef"] = json!({ "name": key.name })
            }
            _ => spec["unmanaged"] = json!({ "group": source, "databaseId": id }),
        }
        Some(json!({
            "apiVersion": "orion-db.dev/v1alpha1",
            "kind": "PlacementMove",
            "metadata": {
                "name": name,
                "labels": { (names::REBALANCE): planned.cause, (names::GROUP): source },
                "annotations": { (names::REASON): planned.reason }
            },
            "spec": spec
        }))
    }
}
