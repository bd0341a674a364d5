//! Calls of the admin API that move databases and set up groups.

use super::{Client, Error};
use crate::admin::{
    Arrival, ArrivalCheck, COPY_TIMEOUT_MS, CancelOperation, ChangePlacement, CreateGroup, Group,
    MemberSettings, MovePlan, Operation, OperationId, OperationList, ProbeForwarding, Probed, Refusal,
    RefusalReason, RepairOperation, RequestGrant, StartMove,
};
use crate::json::FromJson;
use crate::{Code, DatabaseName, GroupName, Kind, NodeId};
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
        let path = format!("/databases/{name}/plan");
        let mut plan: MovePlan = self.call(Method::POST, &path, request).await?;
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
            let path = format!("/groups/{}/arrivals/{operation}", request.target_group);
            let _: Operation = target.call(Method::PUT, &path, &plan.arrival).await?;
        }
        let started = self.call(Method::PUT, &path_of(name, operation), &request).await;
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

    /// Asks the server which node it reaches at a URL. Before a move, check that this is a member of the
    /// target group, because the URL cannot be changed afterwards.
    pub async fn probe_forwarding(&self, request: &ProbeForwarding) -> Result<Probed, Error> {
        self.call(Method::POST, "/forwarding/probe", request).await
    }

    /// The moves of a database that the server's groups have recorded, oldest first.
    pub async fn list_operations(&self, name: &DatabaseName) -> Result<OperationList, Error> {
        self.get(&format!("/databases/{name}/operations")).await
    }

    /// One move. The error has the code `NOT_FOUND` if no group of the server has recorded it.
    pub async fn get_operation(
        &self,
        name: &DatabaseName,
        operation: OperationId,
    ) -> Result<Operation, Error> {
        self.get(&path_of(name, operation)).await
    }

    /// Cancels a move. In the phase `switching` the returned status is still `running`, and the move may yet
    /// complete.
    pub async fn cancel_operation(
        &self,
        name: &DatabaseName,
        operation: OperationId,
        request: &CancelOperation,
    ) -> Result<Operation, Error> {
        let path = format!("{}/cancel", path_of(name, operation));
        self.call(Method::POST, &path, request).await
    }

    /// Makes a running move resume at once from the state that its group has recorded.
    pub async fn repair_operation(
        &self,
        name: &DatabaseName,
        operation: OperationId,
        request: &RepairOperation,
    ) -> Result<Operation, Error> {
        let path = format!("{}/repair", path_of(name, operation));
        self.call(Method::POST, &path, request).await
    }

    /// Makes the node resume all moves and drains of the groups that it leads. Returns the running moves.
    pub async fn reconcile(&self) -> Result<OperationList, Error> {
        let url = self.admin_url("/reconcile");
        self.json(Method::POST, url, HeaderMap::new(), None::<&()>).await
    }

    /// Creates a group on the nodes of the home group, or returns it if it exists with the same settings.
    pub async fn create_group(&self, request: &CreateGroup) -> Result<Group, Error> {
        self.call(Method::POST, "/groups", request).await
    }

    /// Sets the role and priority of a node in a group.
    pub async fn set_member(
        &self,
        group: &GroupName,
        node: NodeId,
        settings: &MemberSettings,
    ) -> Result<Group, Error> {
        let path = format!("/groups/{group}/members/{node}");
        self.call(Method::PUT, &path, settings).await
    }

    /// Changes the placement settings of a group, which also starts or stops a drain.
    pub async fn change_placement(
        &self,
        group: &GroupName,
        change: &ChangePlacement,
    ) -> Result<Group, Error> {
        let path = format!("/groups/{group}/placement");
        self.call(Method::PATCH, &path, change).await
    }

    async fn check_arrival(&self, group: &GroupName, arrival: &Arrival) -> Result<ArrivalCheck, Error> {
        let path = format!("/groups/{group}/arrivals/check");
        match self.call(Method::POST, &path, arrival).await {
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

fn path_of(name: &DatabaseName, operation: OperationId) -> String {
    format!("/databases/{name}/operations/{operation}")
}
