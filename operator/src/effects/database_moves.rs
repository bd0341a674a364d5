//! The moves that a Database's own spec asks for: a changed `groupRef`, or `placement: Enforce`.

use super::Error;
use super::database::Reconciler;
use super::moves::{Move, operations, see_target};
use crate::plan::{Seen, group_of, present_group, started_notice, wants_move};
use kube::{Resource, ResourceExt};
use orion_api::DatabaseName;
use orion_api::admin::{OperationId, OperationStatus, StartMove};

impl Reconciler<'_> {
    /// Observes the target and the records of moves, but only while a move is wanted or running.
    pub(super) async fn see_placement(&mut self) -> Result<(), Error> {
        let is_relevant = |operation: Option<OperationId>| operation.is_some() || wants_move(self.database);
        let actual = self.actual().filter(|actual| is_relevant(actual.operation));
        let Some((actual, node)) = actual.zip(self.node.as_ref()) else {
            return Ok(());
        };
        let namespace = self.database.namespace().unwrap_or_default();
        self.observed.placement.operations = operations(node, &actual.name).await;
        self.observed.placement.target =
            see_target(self.shared, &group_of(self.database), &namespace).await?;
        Ok(())
    }

    pub(super) async fn start_move(
        &mut self,
        name: &DatabaseName,
        operation: OperationId,
        request: StartMove,
    ) -> Result<(), Error> {
        let Some(source) = &self.node else {
            return Ok(());
        };
        let (shared, target) = (self.shared, group_of(self.database));
        let the_move = Move {
            shared,
            name,
            operation,
        };
        let present = present_group(self.database);
        match the_move.start((source, &present), &target, request).await? {
            Ok(record) => {
                shared
                    .events
                    .publish(&self.database.object_ref(&()), [started_notice(&record)]);
                if let Seen::Known(Some(actual)) = &mut self.observed.actual {
                    actual.operation = (record.status == OperationStatus::Running).then_some(record.id);
                }
                self.observed.placement.operations = Seen::Known(vec![record]);
            }
            Err(obstacle) => self.observed.placement.refusal = Some(obstacle),
        }
        Ok(())
    }

    pub(super) async fn cancel_move(
        &self,
        name: &DatabaseName,
        operation: OperationId,
        why: &str,
    ) -> Result<(), Error> {
        let Some(source) = &self.node else {
            return Ok(());
        };
        let the_move = Move {
            shared: self.shared,
            name,
            operation,
        };
        the_move.cancel(source, why).await.map(drop)
    }
}
