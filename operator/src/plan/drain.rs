//! The moves that a group asks for: those of a drain, and those of the mode FollowTheTenant. On Kubernetes
//! each group has its own pods, so the group's leader cannot reach standby groups outside its fleet, and the
//! operator starts the moves.

use orion_api::DatabaseId;
use orion_api::admin::{Database as DatabaseInfo, DrainStatus, GroupPlacement, RemoteTenant};
use orion_crds::ReplicationGroup;
use orion_crds::condition::Status;
use orion_crds::group::{condition, reason};
use orion_crds::reference::GroupRef;
use orion_plan::{Finding, SettingsPlan, Surroundings, TargetSeen, drain_finding, plan_settings};
use std::collections::BTreeMap;
use std::sync::Arc;

/// What a drain's plan depends on.
#[derive(Clone, Debug, Default)]
pub struct DrainSeen {
    /// The group's settings. None if it has no leader, or writes a format level without moves.
    pub settings: Option<GroupPlacement>,
    /// Its databases, by name. None unless the group has answered, and is being drained or has remote
    /// tenants.
    pub residents: Option<Vec<Resident>>,
    /// For each namespace of a resident: the standby groups in order, as seen from that namespace.
    pub standbys: BTreeMap<String, Vec<(GroupRef, TargetSeen)>>,
    /// The last refusal for each target, and for each database and target.
    pub refusals: Vec<DrainRefusal>,
    /// The databases whose writes come from another region.
    pub remote_tenants: Vec<RemoteTenant>,
    /// The `home.region` of each standby group that has one.
    pub regions: BTreeMap<GroupRef, String>,
    /// The progress of a drain that the group's leader carries out itself, because all its targets are in its
    /// fleet.
    pub in_fleet: Option<DrainStatus>,
}

/// A database in a group that databases are to leave.
#[derive(Clone, Debug)]
pub struct Resident {
    /// The database.
    pub actual: Arc<DatabaseInfo>,
    /// The namespace of its Database object, or the group's namespace if it has no object.
    pub namespace: String,
    /// Whether its Database object is being deleted, and is about to drop it.
    pub is_being_dropped: bool,
    /// Whether its Database object has `placement: Enforce`, and would move it back.
    pub is_pinned: bool,
}

/// A move that the groups have refused.
#[derive(Clone, Debug)]
pub struct DrainRefusal {
    /// The target.
    pub target: GroupRef,
    /// The database. None if the target would refuse any database.
    pub database: Option<DatabaseId>,
    /// Why.
    pub message: String,
    /// Whether the move is to be tried again now. The status keeps the refusal until an attempt succeeds.
    pub is_due: bool,
}

/// A move to start.
#[derive(Clone, Debug, PartialEq)]
pub struct Departure {
    /// The database.
    pub actual: Arc<DatabaseInfo>,
    /// The target.
    pub target: GroupRef,
}

/// What to do about a group's placement.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DrainPlan {
    /// The change of its settings.
    pub settings: SettingsPlan,
    /// The moves to start.
    pub departures: Vec<Departure>,
    /// The condition Drained, if the group is set to drain.
    pub finding: Option<Finding>,
}

impl DrainPlan {
    /// The condition Drained, while databases remain.
    pub fn unfinished(&self) -> Option<&Finding> {
        self.finding
            .as_ref()
            .filter(|finding| finding.status == Status::False)
    }
}

/// Plans one step of a group's placement settings and of its drain.
///
/// INVARIANT: the drain starts no move beyond `limits.concurrentMoves`, and sends each database to the first
/// standby group that takes it. Tested by `a_drain_starts_a_few_moves_to_the_first_standby_that_takes_them`.
pub fn plan_drain(group: &ReplicationGroup, seen: &DrainSeen, around: &Surroundings) -> DrainPlan {
    let mut plan = DrainPlan {
        settings: plan_settings(group, seen.settings.as_ref(), around),
        ..DrainPlan::default()
    };
    if !plan.settings.is_draining {
        plan.departures = follow_tenants(group, seen);
        return plan;
    }
    if let Some(status) = &seen.in_fleet {
        plan.finding = Some(drain_finding(status));
        return plan;
    }
    let Some(residents) = &seen.residents else {
        let message = "no leader could be queried for the remaining databases";
        plan.finding = Some(Finding::new(
            condition::DRAINED,
            Status::Unknown,
            reason::UNKNOWN,
            message,
        ));
        return plan;
    };
    let is_moving = |resident: &&Resident| resident.actual.operation.is_some();
    let moving = residents.iter().filter(is_moving).count();
    let free = (group.spec.limits.concurrent_moves as usize).saturating_sub(moving);
    let (mut waiting, mut starting) = (None, 0);
    for resident in residents.iter().filter(|resident| !is_moving(resident)) {
        if plan.departures.len() == free {
            break;
        }
        let (target, why_not) = choose_target(group, seen, resident, |_| true);
        starting += usize::from(why_not.is_none());
        waiting = waiting.or(why_not);
        plan.departures.extend(target.map(|target| Departure {
            actual: Arc::clone(&resident.actual),
            target,
        }));
    }
    let moving = moving + starting;
    plan.finding = Some(drain_finding(&DrainStatus {
        remaining: residents.len() as u64,
        moving: moving as u64,
        waiting: waiting.filter(|_| moving == 0),
    }));
    plan
}

/// Sends each remote tenant to the first standby group in its region that takes it.
fn follow_tenants(group: &ReplicationGroup, seen: &DrainSeen) -> Vec<Departure> {
    let residents = || seen.residents.iter().flatten();
    let moving = residents()
        .filter(|resident| resident.actual.operation.is_some())
        .count();
    let free = (group.spec.limits.concurrent_moves as usize).saturating_sub(moving);
    let departures = seen.remote_tenants.iter().filter_map(|tenant| {
        let resident = residents().find(|resident| resident.actual.id == tenant.database_id)?;
        if resident.is_pinned || resident.actual.operation.is_some() {
            return None;
        }
        let is_in_region = |target: &GroupRef| seen.regions.get(target) == Some(&tenant.region);
        Some(Departure {
            actual: Arc::clone(&resident.actual),
            target: choose_target(group, seen, resident, is_in_region).0?,
        })
    });
    departures.take(free).collect()
}

/// The standby group to ask now, and why no group is expected to take the database. Both are set if the only
/// move that is worth trying was refused before.
fn choose_target(
    group: &ReplicationGroup,
    seen: &DrainSeen,
    resident: &Resident,
    is_eligible: impl Fn(&GroupRef) -> bool,
) -> (Option<GroupRef>, Option<String>) {
    let name = &resident.actual.name;
    let standbys = seen
        .standbys
        .get(&resident.namespace)
        .map_or(&[][..], Vec::as_slice);
    let blocker = match standbys {
        [] => Some("spec.failover.standbyGroups names no group to move the databases to".to_owned()),
        _ if seen.settings.is_none() => Some("the group writes a format level without moves".to_owned()),
        _ if resident.is_being_dropped => Some(format!("{name} is about to be dropped")),
        _ => None,
    };
    if blocker.is_some() {
        return (None, blocker);
    }
    let own = GroupRef {
        name: group.metadata.name.clone().unwrap_or_default(),
        namespace: group.metadata.namespace.clone(),
    };
    let (mut retried, mut reasons) = (None, Vec::new());
    for (target, state) in standbys.iter().filter(|(target, _)| is_eligible(target)) {
        if let Some(obstacle) = state.obstacle(&own, target) {
            reasons.push(obstacle.message);
            continue;
        }
        let applies = |refusal: &&DrainRefusal| {
            refusal.target == *target && refusal.database.is_none_or(|id| id == resident.actual.id)
        };
        let refusals: Vec<&DrainRefusal> = seen.refusals.iter().filter(applies).collect();
        let Some(refusal) = refusals.last() else {
            return (retried.or_else(|| Some(target.clone())), None);
        };
        if refusals.iter().all(|refusal| refusal.is_due) {
            retried.get_or_insert_with(|| target.clone());
        }
        reasons.push(refusal.message.clone());
    }
    (
        retried,
        Some(format!("no standby group takes {name}: {}", reasons.join("; "))),
    )
}
