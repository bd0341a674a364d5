//! The part of a Database's plan that moves it to the group that its spec names, and that reports moves which
//! others have started.

use crate::attempt::{AfterCancel, next_attempt};
use crate::obstacle::{Obstacle, TargetSeen};
use crate::place::{group_of, present_group, wants_move};
use crate::planner::Planner;
use crate::{DatabaseAction, Seen, is_loaded};
use orion_api::admin::{Database as DatabaseInfo, Operation, StartMove};
use orion_crds::database::{Phase, PlacementStatus, condition, reason};
use orion_crds::placement_move::reason as move_reason;

/// What is known about moves of a database. A reconciler fills it in only while [`wants_move`] holds or a
/// move is running.
#[derive(Clone, Debug)]
pub struct PlacementSeen {
    /// The group that the spec names.
    pub target: TargetSeen,
    /// The present group's records of the database's moves, oldest first.
    pub operations: Seen<Vec<Operation>>,
    /// Why the groups have just refused to start the move.
    pub refusal: Option<Obstacle>,
    /// What the fleet says. A reconciler always fills this in.
    pub fleet: FleetSeen,
}

/// What is known about a database in a fleet.
#[derive(Clone, Debug, Default)]
pub struct FleetSeen {
    /// Why the fleet that the spec names has not chosen a group.
    pub unplaced: Option<Obstacle>,
    /// Whether the spec names a fleet that the present group is not in.
    pub is_outside: bool,
    /// Why the database is in its group, if the group was just asked.
    pub explained: Option<PlacementStatus>,
}

impl Default for PlacementSeen {
    fn default() -> PlacementSeen {
        PlacementSeen {
            target: TargetSeen::Missing,
            operations: Seen::Unknown,
            refusal: None,
            fleet: FleetSeen::default(),
        }
    }
}

impl Planner<'_> {
    /// Sets the condition PlacementMatchesSpec, and starts or cancels a move. `made` is None unless the
    /// present group has answered with the object's database.
    pub(super) fn place(&mut self, actual: Option<&DatabaseInfo>, now: &str) {
        let database = &self.observed.database;
        let (named, present) = (group_of(database), present_group(database));
        let (reason, message) = match actual {
            Some(actual) if actual.operation.is_some() => (move_reason::MOVING, self.watch_move(actual)),
            _ if named.name.is_empty() => return,
            _ if self.observed.placement.fleet.is_outside => (
                reason::MOVED,
                format!(
                    "the database is in {}, which is not in the fleet; move it to a group of the fleet with a PlacementMove",
                    present.name
                ),
            ),
            _ if named == present => {
                if actual.is_some() {
                    self.moving_to = None;
                }
                let message = match database.spec.fleet {
                    Some(_) => "the database is in the fleet that the spec names",
                    None => "the database is in the group that the spec names",
                };
                return self.set_condition(
                    condition::PLACEMENT_MATCHES_SPEC,
                    true,
                    reason::AS_WISHED,
                    message,
                );
            }
            _ if !wants_move(database) => (
                reason::MOVED,
                format!(
                    "the database has moved to {}; set placement: Enforce to move it back to {}, or update spec.groupRef",
                    present.name, named.name
                ),
            ),
            Some(actual) => match self.start_move(actual, now) {
                Ok(()) => (
                    move_reason::MOVING,
                    format!("the database is moving to {}", named.name),
                ),
                Err(obstacle) => (
                    obstacle.reason,
                    format!("the database stays in {}: {}", present.name, obstacle.message),
                ),
            },
            None => (
                reason::GROUP_NOT_READY,
                format!(
                    "the move to {} waits until {} serves the database",
                    named.name, present.name
                ),
            ),
        };
        self.set_condition(condition::PLACEMENT_MATCHES_SPEC, false, reason, message);
    }

    /// Describes the running move. Cancels it if an earlier `spec.groupRef` asked for it.
    fn watch_move(&mut self, actual: &DatabaseInfo) -> String {
        if self.phase == Phase::Ready {
            self.phase = Phase::Moving;
        }
        let mut records = self.observed.placement.operations.known().into_iter().flatten();
        let Some(record) = records.find(|record| Some(record.id) == actual.operation) else {
            return "the database is moving to another group".to_owned();
        };
        let named = group_of(&self.observed.database);
        let requested = self.moving_to.as_ref();
        if requested.is_some_and(|target| *target != named && target.name == record.target_group.as_str()) {
            self.cancel_move(actual, "spec.groupRef has changed again");
        }
        match &record.reason {
            Some(error) => format!(
                "the database is moving to {}; last error: {error}",
                record.target_group
            ),
            None => format!("the database is moving to {}", record.target_group),
        }
    }

    fn start_move(&mut self, actual: &DatabaseInfo, now: &str) -> Result<(), Obstacle> {
        let (database, seen) = (&self.observed.database, &self.observed.placement);
        let (named, present) = (group_of(database), present_group(database));
        if !is_loaded(self.observed) {
            return Err(Obstacle::passing(
                reason::SOURCE_NOT_LOADED,
                "the source script has to run first",
            ));
        }
        if let Some(obstacle) = seen.target.obstacle(&present, &named) {
            return Err(obstacle);
        }
        let target = named.name.parse().map_err(|_| {
            Obstacle::lasting(
                reason::GROUP_MISSING,
                format!("{} is not a valid group name", named.name),
            )
        })?;
        let operations = seen.operations.known();
        let operations = operations.ok_or_else(|| Obstacle::unanswered(&present.name))?;
        let metadata = &database.metadata;
        let request = format!(
            "spec {} {}",
            metadata.uid.as_deref().unwrap_or_default(),
            metadata.generation.unwrap_or_default()
        );
        let operation = next_attempt(&request, actual, operations, AfterCancel::Stop, now)?;
        // CRASH: the status names the target before the move starts. The next reconcile can then find the
        // database there, and can bring it back if `spec.groupRef` was reverted meanwhile.
        if self.moving_to.replace(named.clone()) == Some(named) {
            let start = StartMove {
                database_id: Some(actual.id),
                ..StartMove::to(target)
            };
            self.actions
                .push(DatabaseAction::StartMove(actual.name.clone(), operation, start));
        }
        seen.refusal.clone().map_or(Ok(()), Err)
    }

    /// Cancels the running move. A move that is too far along completes all the same.
    pub(super) fn cancel_move(&mut self, actual: &DatabaseInfo, why: &'static str) {
        let cancel = |operation| DatabaseAction::CancelMove(actual.name.clone(), operation, why);
        self.actions.extend(actual.operation.map(cancel));
    }

    /// Reports a database that has left its group, and that the reconciler has not found at its new owner.
    pub(super) fn await_owner(&mut self, phase: Phase, actual: &DatabaseInfo) {
        let message = format!(
            "the database has moved to the group {}, which is unknown here or does not answer; if this lasts, name that group in spec.groupRef",
            actual.group
        );
        self.findings
            .retain(|finding| finding.type_ != condition::GROUP_ACCEPTED);
        self.stop(phase, condition::GROUP_ACCEPTED, reason::MOVED, message);
    }
}
