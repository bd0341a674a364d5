//! Observes a group's drain and its remote tenants, and carries out their plan: sends the placement settings
//! and starts the moves.

use super::catalogs::Catalog;
use super::failover::standbys_of;
use super::group::Reconciler;
use super::moves::{Move, operations, see_target};
use super::{Error, Shared, fleet, now};
use crate::cache::{ObjectKey, group_ref, key_of_group};
use crate::metrics::Kind;
use crate::plan::{
    AfterCancel, Departure, DrainPlan, DrainRefusal, DrainSeen, Obstacle, Resident, Seen, next_attempt,
    qualified, recorded_id, started_notice,
};
use futures::future::try_join_all;
use kube::{Resource, ResourceExt};
use orion_api::admin::{Group, PlacementCause, StartMove};
use orion_api::client::Client;
use orion_crds::ReplicationGroup;
use orion_crds::database::Placement;
use orion_crds::group::{DeletionPolicy, reason as group_reason};
use orion_crds::placement_move::reason;
use orion_crds::reference::GroupRef;
use std::collections::{BTreeSet, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// For how long a refused move is not tried again.
const REFUSED_FOR: Duration = Duration::from_secs(15);

/// When to reconcile the group again while databases are moving.
const AGAIN_MOVING: Duration = Duration::from_millis(500);

/// The same while the drain waits, or the group has not taken its settings.
pub(super) const AGAIN_WAITING: Duration = Duration::from_secs(2);

/// Reasons for which a target refuses every database.
const OF_THE_TARGET: [&str; 8] = [
    reason::GROUP_MISSING,
    reason::GROUP_CLOSED,
    reason::GROUP_NOT_READY,
    reason::NO_ROOM,
    reason::OTHER_ROOT,
    reason::OTHER_AUTH,
    reason::PROTOCOL_MISSING,
    reason::FORMAT_PENDING,
];

type ByGroup = HashMap<ObjectKey, Vec<(Instant, DrainRefusal)>>;

/// Moves that were refused, by source. The plan skips them for a while, and goes on to other targets and
/// other databases.
#[derive(Default)]
pub(super) struct Refusals(Mutex<ByGroup>);

impl Refusals {
    fn lock(&self) -> MutexGuard<'_, ByGroup> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces what is known about moves of this database to this target.
    fn note(&self, group: ObjectKey, departure: &Departure, obstacle: Option<Obstacle>) {
        let (mut all, id) = (self.lock(), departure.actual.id);
        let refusals = all.entry(group).or_default();
        refusals.retain(|(_, refusal)| {
            refusal.target != departure.target || refusal.database.is_some_and(|other| other != id)
        });
        let refusal = obstacle.map(|obstacle| DrainRefusal {
            target: departure.target.clone(),
            database: (!OF_THE_TARGET.contains(&obstacle.reason)).then_some(id),
            message: obstacle.message,
            is_due: false,
        });
        refusals.extend(refusal.map(|refusal| (Instant::now(), refusal)));
    }

    fn of(&self, group: &ObjectKey) -> Vec<DrainRefusal> {
        let all = self.lock();
        let refusals = all
            .get(group)
            .into_iter()
            .flatten()
            .map(|(at, refusal)| DrainRefusal {
                is_due: at.elapsed() >= REFUSED_FOR,
                ..refusal.clone()
            });
        refusals.collect()
    }

    pub(super) fn forget(&self, group: &ObjectKey) {
        self.lock().remove(group);
    }
}

/// `answer` and `catalog` are what the leader has just answered with.
pub(super) async fn observe(
    shared: &Shared,
    group: &ReplicationGroup,
    answer: Option<&Group>,
    catalog: Option<&Catalog>,
) -> Result<DrainSeen, Error> {
    let key = ObjectKey::of(&group.metadata);
    let settings = answer.and_then(|answer| answer.placement.clone());
    let is_draining = group.spec.drain || settings.as_ref().is_some_and(|settings| settings.drain);
    let fleet = fleet::key_of(group);
    let is_in_fleet = |standby: &GroupRef| {
        let object = shared.caches.groups.get(&key_of_group(standby));
        object.is_some_and(|object| fleet::key_of(&object) == fleet)
    };
    let stays_in_fleet = fleet.is_some() && standbys_of(group).iter().all(is_in_fleet);
    let mut seen = DrainSeen {
        in_fleet: answer
            .filter(|_| stays_in_fleet)
            .and_then(|answer| answer.drain.clone()),
        settings,
        remote_tenants: answer
            .map(|answer| answer.remote_tenants.clone())
            .unwrap_or_default(),
        ..DrainSeen::default()
    };
    let Some(catalog) = catalog.filter(|_| is_draining || !seen.remote_tenants.is_empty()) else {
        shared.kept.drains.forget(&key);
        return Ok(seen);
    };
    let residents = residents(shared, &key, catalog);
    for namespace in BTreeSet::from_iter(residents.iter().map(|resident| &resident.namespace)) {
        let mut standbys = Vec::new();
        for standby in &group.spec.failover.standby_groups {
            let standby = qualified(standby, Some(&key.namespace));
            let state = see_target(shared, &standby, namespace).await?;
            let home = shared
                .caches
                .groups
                .get(&key_of_group(&standby))
                .and_then(|it| it.spec.home.clone());
            seen.regions
                .extend(home.map(|home| (standby.clone(), home.region)));
            standbys.push((standby, state));
        }
        seen.standbys.insert(namespace.clone(), standbys);
    }
    seen.refusals = shared.kept.drains.of(&key);
    seen.residents = Some(residents);
    Ok(seen)
}

fn residents(shared: &Shared, group: &ObjectKey, catalog: &Catalog) -> Vec<Resident> {
    // Of all groups, because a database may have arrived before its object has followed.
    let mut objects = HashMap::new();
    shared.caches.databases.for_each(|key, database| {
        let is_being_dropped = database.metadata.deletion_timestamp.is_some()
            && database.spec.deletion_policy == DeletionPolicy::Delete;
        let is_pinned = database.spec.placement == Placement::Enforce;
        objects.extend(
            recorded_id(database).map(|id| (id, (key.namespace.clone(), is_being_dropped, is_pinned))),
        );
    });
    let residents = catalog.all().into_iter().map(|actual| {
        let object = objects.remove(&actual.id);
        let (namespace, is_being_dropped, is_pinned) =
            object.unwrap_or_else(|| (group.namespace.clone(), false, false));
        Resident {
            actual,
            namespace,
            is_being_dropped,
            is_pinned,
        }
    });
    let mut residents: Vec<Resident> = residents.collect();
    residents.sort_by(|one, other| one.actual.name.cmp(&other.actual.name));
    residents
}

impl Reconciler<'_> {
    /// Sends the change of the placement settings, if there is one. Returns false if the group refuses it.
    pub(super) async fn send_settings(&self, plan: &DrainPlan) -> Result<bool, Error> {
        let leader = self.leader.as_ref().filter(|_| self.may_write());
        let (Some(leader), Some(change), Ok(name)) =
            (leader, &plan.settings.change, self.group.name_any().parse())
        else {
            return Ok(true);
        };
        self.shared.metrics.acts(Kind::Group, "ChangePlacement");
        self.shared.writes.next()?;
        let answer = leader.change_placement(&name, change).await;
        if let Err(error) = &answer {
            tracing::warn!(%error, group = %name, "the group did not accept its placement settings");
        }
        Ok(answer.is_ok())
    }

    /// Returns when the drain needs the next reconcile, if it needs one.
    pub(super) async fn carry_out_drain(&self, plan: &DrainPlan) -> Result<Option<Duration>, Error> {
        let Some(leader) = self.leader.as_ref().filter(|_| self.may_write()) else {
            return Ok(None);
        };
        try_join_all(
            plan.departures
                .iter()
                .map(|departure| self.depart(leader, departure)),
        )
        .await?;
        Ok(plan.unfinished().map(|finding| match finding.reason {
            group_reason::DRAINING => AGAIN_MOVING,
            _ => AGAIN_WAITING,
        }))
    }

    async fn depart(&self, source: &Client, departure: &Departure) -> Result<(), Error> {
        let obstacle = self.start(source, departure).await?.err();
        self.shared
            .kept
            .drains
            .note(ObjectKey::of(&self.group.metadata), departure, obstacle);
        Ok(())
    }

    async fn start(
        &self,
        source: &Client,
        Departure { actual, target }: &Departure,
    ) -> Result<Result<(), Obstacle>, Error> {
        let Ok(target_name) = target.name.parse() else {
            let message = format!("{} is not a valid group name", target.name);
            return Ok(Err(Obstacle::lasting(reason::GROUP_MISSING, message)));
        };
        let Seen::Known(records) = operations(source, &actual.name).await else {
            return Ok(Err(Obstacle::unanswered(actual.group.as_str())));
        };
        let request = format!("drain {}", target.name);
        let operation = match next_attempt(&request, actual, &records, AfterCancel::Retry, &now()) {
            Ok(operation) => operation,
            Err(obstacle) => return Ok(Err(obstacle)),
        };
        let the_move = Move {
            shared: self.shared,
            name: &actual.name,
            operation,
        };
        let cause =
            match self.observed.drain.settings.as_ref().is_some_and(|it| it.drain) || self.group.spec.drain {
                true => PlacementCause::Drain,
                false => PlacementCause::Region,
            };
        let request = StartMove {
            database_id: Some(actual.id),
            // Nodes of an older release reject the field.
            cause: self.group.fleet().map(|_| cause),
            ..StartMove::to(target_name)
        };
        self.shared.metrics.acts(Kind::Group, "StartMove");
        let own = group_ref(&ObjectKey::of(&self.group.metadata));
        let started = the_move.start((source, &own), target, request).await?;
        Ok(started.map(|record| {
            self.shared
                .events
                .publish(&self.group.object_ref(&()), [started_notice(&record)]);
        }))
    }
}
