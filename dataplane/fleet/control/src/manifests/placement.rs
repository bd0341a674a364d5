//! Observes and starts moves between this node's groups, for Databases and PlacementMoves alike.

use super::reconcile::{Reconciler, group_key};
use super::value;
use orion_api::admin::{Database as Made, Operation, OperationId, StartMove};
use orion_api::{Code, DatabaseName, Kind};
use orion_crds::Database;
use orion_crds::placement_move::reason;
use orion_engine::node::Hosted;
use orion_plan::{DatabaseObserved, Obstacle, PlacementSeen, Seen, TargetSeen, group_of, wants_move};
use orion_web::admin::Error;

impl Reconciler {
    /// The target and the records of moves, but only while a move is wanted or running.
    pub(super) fn see_placement(
        &self,
        hosted: &Hosted,
        database: &Database,
        made: Option<&Made>,
    ) -> PlacementSeen {
        let Some(made) = made.filter(|made| made.operation.is_some() || wants_move(database)) else {
            return PlacementSeen::default();
        };
        let records = hosted.group.catalog.moves.all().into_iter();
        let records = records.filter(|record| record.database == made.id);
        PlacementSeen {
            target: self.see_target(&group_of(database).name),
            operations: Seen::Known(
                records
                    .map(|record| record.describe(&hosted.group.name))
                    .collect(),
            ),
            ..PlacementSeen::default()
        }
    }

    /// Whether the group with this name takes databases. Its object counts too, because the group's leader
    /// may not have carried that out yet.
    pub(super) fn see_target(&self, name: &str) -> TargetSeen {
        let Some(target) = self.hosted_named(name) else {
            return TargetSeen::Missing;
        };
        let object = target.group.catalog.objects.get(&group_key(&target));
        let object = object.map(|object| value(&object)).unwrap_or_default();
        if target.placement().drain || object["spec"]["drain"] == true {
            TargetSeen::Draining
        } else if object["spec"]["schedulable"] == false {
            TargetSeen::Unschedulable
        } else {
            TargetSeen::Open
        }
    }

    /// Starts a move. The inner error says why the groups refuse it.
    pub(super) async fn start(
        &self,
        name: &DatabaseName,
        operation: OperationId,
        request: &StartMove,
    ) -> Result<Result<Operation, Obstacle>, Error> {
        let started = match self.placement.plan(name, request).await {
            Ok(plan) if !plan.refusals.is_empty() => return Ok(Err(Obstacle::refused(&plan.refusals))),
            Ok(_) => self.placement.start(name, operation, request).await,
            Err(error) => Err(error),
        };
        match started {
            Ok(record) => Ok(Ok(record)),
            Err(error) => match error.code.kind() {
                Kind::Conflict | Kind::Invalid => {
                    Ok(Err(Obstacle::passing(reason::REFUSED, error.to_string())))
                }
                Kind::Unavailable => {
                    tracing::info!(database = %name, %error, "a move could not be started");
                    let message = "the groups cannot reach the object store, or have no leader";
                    Ok(Err(Obstacle::passing(reason::GROUP_NOT_READY, message)))
                }
                _ => Err(error),
            },
        }
    }

    /// Starts the move that a Database's spec asks for, and adds the outcome to `observed`.
    pub(super) async fn start_for(
        &self,
        observed: &mut DatabaseObserved,
        name: &DatabaseName,
        operation: OperationId,
        request: &StartMove,
    ) -> Result<(), Error> {
        // The plan keeps asking for a refused move. One attempt is enough for this reconcile.
        if observed.placement.refusal.is_some() {
            return Ok(());
        }
        match self.start(name, operation, request).await? {
            Ok(record) => {
                if let Seen::Known(Some(made)) = &mut observed.actual {
                    made.operation = Some(record.id);
                }
                observed.placement.operations = Seen::Known(vec![record]);
            }
            Err(obstacle) => observed.placement.refusal = Some(obstacle),
        }
        Ok(())
    }

    /// Cancels a move. Returns None if there is no such move, or if it is too late.
    pub(super) async fn cancel(
        &self,
        name: &DatabaseName,
        operation: OperationId,
        why: &str,
    ) -> Result<Option<Operation>, Error> {
        match self.placement.cancel(name, operation, Some(why.to_owned())).await {
            Err(error) if matches!(error.code, Code::NotFound | Code::MoveRefused) => Ok(None),
            answer => answer.map(Some),
        }
    }
}
