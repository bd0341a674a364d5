//! Calls of the admin API that move databases and set up groups.

use super::{Client, Error};
use crate::admin::{
    Arrival, ArrivalCheck, COPY_TIMEOUT_MS, CancelOperation, MovePlan, Operation, OperationId, Refusal,
    RefusalReason, RequestGrant, StartMove,
};
use crate::json::FromJson;
use crate::{Code, DatabaseName, GroupName, Kind};
use http::{HeaderMap, Method};
use serde::Serialize;

/// The result of [`Client::start_move`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Started {
    /// The source has recorded the move, now or at an earlier call.
    Recorded(Box<Operation>),
    /// The move cannot work, and nothing was changed.
    Refused(Vec<Refusal>),
}

impl Client {
    /// Asks the source, and then the target, what a move would do. This client speaks to the source. `target`
    /// is needed only if the source's nodes are not members of the target group.
    pub async fn plan_move(
        &self,
        target: Option<&Client>,
        name: &DatabaseName,
        request: &StartMove,
    ) -> Result<MovePlan, Error> {
        let mut plan = self.plan_at_source(name, request).await?;
        if let Some(target) = target {
            let check = target.check_arrival(&request.target_group, &plan.arrival).await?;
            plan.copies = check.copies;
            plan.add_check(check);
        }
        Ok(plan)
    }

    /// Checks a move, announces it to `target` if there is one, and starts it at the source. The two groups
    /// do the rest. A target in another root gets a grant to copy the database. The call may be repeated with
    /// the same `operation` until it succeeds.
    pub async fn start_move(
        &self,
        target: Option<&Client>,
        name: &DatabaseName,
        operation: OperationId,
        request: &StartMove,
    ) -> Result<Started, Error> {
        match self.get_operation(name, operation).await {
            Ok(found) if found.recorded_by == found.source_group => {
                return Ok(Started::Recorded(Box::new(found)));
            }
            Err(error) if error.code() != Some(Code::NotFound) => return Err(error),
            Ok(_) | Err(_) => {}
        }
        let mut plan = self.plan_move(target, name, request).await?;
        if !plan.refusals.is_empty() {
            return Ok(Started::Refused(plan.refusals));
        }
        let mut request = StartMove {
            database_id: Some(plan.arrival.database_id),
            copies: plan.copies,
            ..request.clone()
        };
        if plan.copies {
            plan.arrival.timeout_ms = *request.timeout_ms.get_or_insert(COPY_TIMEOUT_MS);
            let lifetime_ms = request.timeout_ms;
            let grant = RequestGrant { lifetime_ms };
            let grant = self.grant(name, &request.target_group, &grant).await?;
            plan.arrival.source = Some(self.remote_source(grant, &request.copy));
        }
        if let Some(target) = target {
            target
                .announce_at_target(&request.target_group, operation, &plan.arrival)
                .await?;
        }
        let started = self.start_at_source(name, operation, &request).await;
        if let (Some(target), Err(error)) = (target, &started)
            && matches!(error.kind(), Kind::Conflict | Kind::NotFound | Kind::Forbidden)
        {
            let reason = Some(error.to_string());
            // If this fails too, the target releases its reservation when the move times out.
            let _ = target
                .cancel_operation(name, operation, &CancelOperation { reason })
                .await;
        }
        started.map(|operation| Started::Recorded(Box::new(operation)))
    }

    async fn check_arrival(&self, group: &GroupName, arrival: &Arrival) -> Result<ArrivalCheck, Error> {
        match self.check_at_target(group, arrival).await {
            // Every release that knows this route answers a missing group with a refusal.
            Err(error) if error.code() == Some(Code::NotFound) => {
                let message = format!("the server at {} is too old for moves; upgrade it", self.root);
                Ok(ArrivalCheck {
                    refusals: vec![Refusal::new(RefusalReason::FormatPending, message)],
                    ..ArrivalCheck::default()
                })
            }
            checked => checked,
        }
    }

    pub(super) async fn call<T: FromJson>(
        &self,
        method: Method,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, Error> {
        self.json(method, self.admin_url(path), HeaderMap::new(), Some(body))
            .await
    }
}
