//! The admin routes for moves, drains and groups that are created at run time.

use super::reply::{Json, body, invalid};
use super::{Admin, Error, Server, parse_name};
use crate::http::path::{NamePair, NamePath};
use async_trait::async_trait;
use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::routing::{get, patch, post, put};
use bytes::Bytes;
use http::HeaderMap;
use orion_api::admin::{
    Arrival, ArrivalCheck, CancelOperation, ChangePlacement, CreateGroup, DeclareStandby, FollowSource,
    Grant, Group, MemberSettings, MovePlan, NameStandby, Operation, OperationId, OperationList, Pairing,
    ProbeForwarding, Probed, RepairOperation, RequestGrant, Standby, StandbyList, StartMove, StartPromotion,
    TransferRequest,
};
use orion_api::error::ErrorBody;
use orion_api::{Code, DatabaseId, DatabaseName, GroupName, NodeId};
use std::sync::Arc;

/// The server's side of the placement routes. Every change is idempotent.
#[async_trait]
pub trait PlacementAdmin: Send + Sync {
    /// Returns what a move would do, or why it cannot start.
    async fn plan_move(&self, name: DatabaseName, request: StartMove) -> Result<MovePlan, Error>;
    /// Returns which node this one reaches at a URL.
    async fn probe_forwarding(&self, _request: ProbeForwarding) -> Result<Probed, Error> {
        Err(Error::new(
            Code::NotFound,
            "this server does not probe forwarding",
        ))
    }
    /// Starts a move at its source.
    async fn start_move(
        &self,
        name: DatabaseName,
        id: OperationId,
        request: StartMove,
    ) -> Result<Operation, Error>;
    /// The recorded moves of a database.
    async fn list_operations(&self, name: DatabaseName) -> Result<OperationList, Error>;
    /// Returns one recorded move.
    async fn get_operation(&self, name: DatabaseName, id: OperationId) -> Result<Operation, Error>;
    /// Cancels a move.
    async fn cancel_operation(
        &self,
        name: DatabaseName,
        id: OperationId,
        request: CancelOperation,
    ) -> Result<Operation, Error>;
    /// Resumes a move at once.
    async fn repair_operation(
        &self,
        name: DatabaseName,
        id: OperationId,
        request: RepairOperation,
    ) -> Result<Operation, Error>;
    /// Resumes all moves and drains at once, and returns the running moves.
    async fn reconcile(&self) -> Result<OperationList, Error>;
    /// Returns the reasons why a group cannot accept a database, if there are any.
    async fn check_arrival(&self, group: GroupName, arrival: Arrival) -> Result<ArrivalCheck, Error>;
    /// Records a move at its target.
    async fn expect_arrival(
        &self,
        group: GroupName,
        id: OperationId,
        arrival: Arrival,
    ) -> Result<Operation, Error>;
    /// Creates a group on the nodes of the home group.
    async fn create_group(&self, request: CreateGroup) -> Result<Group, Error>;
    /// Sets the role and priority of a member.
    async fn set_member(
        &self,
        group: GroupName,
        node: NodeId,
        settings: MemberSettings,
    ) -> Result<Group, Error>;
    /// Changes the placement settings of a group.
    async fn change_placement(&self, group: GroupName, change: ChangePlacement) -> Result<Group, Error>;
    /// The standbys that this node's groups hold.
    async fn all_standbys(&self) -> Result<StandbyList, Error>;
    /// The standbys of one database that this node's groups hold.
    async fn list_standbys(&self, name: DatabaseName) -> Result<StandbyList, Error>;
    /// Declares or refreshes the standby of a database in a group.
    async fn declare_standby(
        &self,
        name: DatabaseName,
        group: GroupName,
        request: DeclareStandby,
    ) -> Result<Standby, Error>;
    /// Removes the declaration of a standby, and returns the database's remaining standbys.
    async fn remove_standby(&self, name: DatabaseName, group: GroupName) -> Result<StandbyList, Error>;
    /// Makes all standbys catch up at once, and returns them.
    async fn reconcile_standbys(&self) -> Result<StandbyList, Error>;
    /// Starts a promotion at its target.
    async fn start_promotion(
        &self,
        name: DatabaseName,
        id: OperationId,
        request: StartPromotion,
    ) -> Result<Operation, Error>;
    /// Permits a group in another root to copy a database.
    async fn grant(
        &self,
        name: DatabaseName,
        group: GroupName,
        request: RequestGrant,
    ) -> Result<Grant, Error>;
    /// Revokes that permission.
    async fn revoke_grant(&self, name: DatabaseName, group: GroupName) -> Result<(), Error>;
    /// Names a group's standby in another root.
    async fn name_remote_standby(&self, group: GroupName, request: NameStandby) -> Result<Pairing, Error>;
    /// Revokes that pairing.
    async fn remove_remote_standby(&self, group: GroupName, force: bool) -> Result<Group, Error>;
    /// Makes a group follow a source in another root, or with `None` stop following it.
    async fn set_source(&self, group: GroupName, request: Option<FollowSource>) -> Result<Group, Error>;
    /// Serves a request of such a group, if `token` is that of its grant.
    async fn transfer(
        &self,
        of: (DatabaseId, GroupName),
        token: &str,
        request: TransferRequest,
    ) -> Result<Bytes, Error>;
}

pub(super) fn routes() -> Router<Arc<dyn Admin>> {
    Router::new()
        .route("/databases/{name}/plan", post(plan_move))
        .route("/databases/{name}/operations", get(list_operations))
        .route(
            "/databases/{name}/operations/{operation}",
            get(get_operation).put(start_move),
        )
        .route(
            "/databases/{name}/operations/{operation}/cancel",
            post(cancel_operation),
        )
        .route(
            "/databases/{name}/operations/{operation}/repair",
            post(repair_operation),
        )
        .route("/forwarding/probe", post(probe_forwarding))
        .route("/reconcile", post(reconcile))
        .route("/groups", post(create_group))
        .route("/groups/{name}/members/{node}", put(set_member))
        .route("/groups/{name}/placement", patch(change_placement))
        .route("/groups/{name}/arrivals/check", post(check_arrival))
        .route("/groups/{name}/arrivals/{operation}", put(expect_arrival))
        .merge(super::standbys::routes())
}

/// Plan a move: show what it would do, or why it cannot start. Nothing is changed.
#[utoipa::path(post, path = "/_orion/v1/databases/{name}/plan", tag = "placement",
    params(("name" = String, Path)), request_body = StartMove, responses(
    (status = 200, body = MovePlan, description = "the plan; the move can start if it has no refusals"),
    (status = 404, body = ErrorBody, description = "no such database"),
    (status = 409, body = ErrorBody, description = "the database has moved to other servers")
))]
async fn plan_move(
    State(admin): Server,
    NamePath(name): NamePath,
    headers: HeaderMap,
    sent: Body,
) -> Result<Json<MovePlan>, Error> {
    let request = body(&headers, sent).await?;
    Ok(Json(
        placement(&admin)?.plan_move(parse_name(&name)?, request).await?,
    ))
}

/// Find out which node this server reaches at a URL. Before a move to other servers, check that it is a
/// member of the target group.
#[utoipa::path(post, path = "/_orion/v1/forwarding/probe", tag = "placement",
    request_body = ProbeForwarding, responses(
    (status = 200, body = Probed, description = "the node that answered, or why none did")
))]
async fn probe_forwarding(
    State(admin): Server,
    headers: HeaderMap,
    sent: Body,
) -> Result<Json<Probed>, Error> {
    let request = body(&headers, sent).await?;
    Ok(Json(placement(&admin)?.probe_forwarding(request).await?))
}

/// Start a move with an operation id (a UUID) of your choice. If the target group is on other servers,
/// announce the move through its `arrivals` route first.
#[utoipa::path(put, path = "/_orion/v1/databases/{name}/operations/{operation}", tag = "placement",
    params(("name" = String, Path), ("operation" = String, Path)), request_body = StartMove, responses(
    (status = 200, body = Operation, description = "the move, even if it was already started"),
    (status = 404, body = ErrorBody, description = "no such database"),
    (status = 409, body = ErrorBody, description = "the move is not possible; the error gives the reason")
))]
async fn start_move(
    State(admin): Server,
    NamePair(name, id): NamePair,
    headers: HeaderMap,
    sent: Body,
) -> Result<Json<Operation>, Error> {
    let (name, id, request) = (parse_name(&name)?, parse_id(&id)?, body(&headers, sent).await?);
    Ok(Json(placement(&admin)?.start_move(name, id, request).await?))
}

/// List the recorded moves of a database, oldest first.
#[utoipa::path(get, path = "/_orion/v1/databases/{name}/operations", tag = "placement",
    params(("name" = String, Path)), responses(
    (status = 200, body = OperationList, description = "the moves"),
    (status = 404, body = ErrorBody, description = "no such database")
))]
async fn list_operations(
    State(admin): Server,
    NamePath(name): NamePath,
) -> Result<Json<OperationList>, Error> {
    Ok(Json(
        placement(&admin)?.list_operations(parse_name(&name)?).await?,
    ))
}

/// Show one move.
#[utoipa::path(get, path = "/_orion/v1/databases/{name}/operations/{operation}", tag = "placement",
    params(("name" = String, Path), ("operation" = String, Path)), responses(
    (status = 200, body = Operation, description = "the move"),
    (status = 404, body = ErrorBody, description = "no such move")
))]
async fn get_operation(State(admin): Server, NamePair(name, id): NamePair) -> Result<Json<Operation>, Error> {
    let (name, id) = (parse_name(&name)?, parse_id(&id)?);
    Ok(Json(placement(&admin)?.get_operation(name, id).await?))
}

/// Cancel a move. In the phase `switching` it may still complete.
#[utoipa::path(post, path = "/_orion/v1/databases/{name}/operations/{operation}/cancel", tag = "placement",
    params(("name" = String, Path), ("operation" = String, Path)), request_body = CancelOperation, responses(
    (status = 200, body = Operation, description = "the current state of the move"),
    (status = 404, body = ErrorBody, description = "no such move"),
    (status = 409, body = ErrorBody, description = "it is too late to cancel the move")
))]
async fn cancel_operation(
    State(admin): Server,
    NamePair(name, id): NamePair,
    headers: HeaderMap,
    sent: Body,
) -> Result<Json<Operation>, Error> {
    let (name, id, request) = (parse_name(&name)?, parse_id(&id)?, body(&headers, sent).await?);
    Ok(Json(
        placement(&admin)?.cancel_operation(name, id, request).await?,
    ))
}

/// Resume a move at once from its recorded state.
#[utoipa::path(post, path = "/_orion/v1/databases/{name}/operations/{operation}/repair", tag = "placement",
    params(("name" = String, Path), ("operation" = String, Path)), request_body = RepairOperation, responses(
    (status = 200, body = Operation, description = "the current state of the move"),
    (status = 404, body = ErrorBody, description = "no such move"),
    (status = 409, body = ErrorBody, description = "the move is not in the phase that the request specifies")
))]
async fn repair_operation(
    State(admin): Server,
    NamePair(name, id): NamePair,
    headers: HeaderMap,
    sent: Body,
) -> Result<Json<Operation>, Error> {
    let (name, id, request) = (parse_name(&name)?, parse_id(&id)?, body(&headers, sent).await?);
    Ok(Json(
        placement(&admin)?.repair_operation(name, id, request).await?,
    ))
}

/// Resume all moves and drains of the groups that this node leads. They also continue without this call.
#[utoipa::path(post, path = "/_orion/v1/reconcile", tag = "placement", responses(
    (status = 200, body = OperationList, description = "the running moves")
))]
async fn reconcile(State(admin): Server) -> Result<Json<OperationList>, Error> {
    Ok(Json(placement(&admin)?.reconcile().await?))
}

/// Check whether this group can accept a database from a group on other servers. Nothing is changed.
#[utoipa::path(post, path = "/_orion/v1/groups/{name}/arrivals/check", tag = "placement",
    params(("name" = String, Path)), request_body = Arrival, responses(
    (status = 200, body = ArrivalCheck, description = "the refusals, if there are any")
))]
async fn check_arrival(
    State(admin): Server,
    NamePath(name): NamePath,
    headers: HeaderMap,
    sent: Body,
) -> Result<Json<ArrivalCheck>, Error> {
    let (name, arrival) = (name.parse().map_err(invalid)?, body(&headers, sent).await?);
    Ok(Json(placement(&admin)?.check_arrival(name, arrival).await?))
}

/// Announce a database that is moving to this group from a group on other servers. The body is the `arrival`
/// of the source's plan.
#[utoipa::path(put, path = "/_orion/v1/groups/{name}/arrivals/{operation}", tag = "placement",
    params(("name" = String, Path), ("operation" = String, Path)), request_body = Arrival, responses(
    (status = 200, body = Operation, description = "the target's record of the move"),
    (status = 404, body = ErrorBody, description = "no such group on this node"),
    (status = 409, body = ErrorBody, description = "the group cannot accept the database; the error gives the reason")
))]
async fn expect_arrival(
    State(admin): Server,
    NamePair(name, id): NamePair,
    headers: HeaderMap,
    sent: Body,
) -> Result<Json<Operation>, Error> {
    let (name, id) = (name.parse().map_err(invalid)?, parse_id(&id)?);
    let arrival = body(&headers, sent).await?;
    Ok(Json(placement(&admin)?.expect_arrival(name, id, arrival).await?))
}

/// Create a group on the nodes of the home group.
#[utoipa::path(post, path = "/_orion/v1/groups", tag = "groups", request_body = CreateGroup, responses(
    (status = 200, body = Group, description = "the group, even if it already existed with the same settings"),
    (status = 409, body = ErrorBody, description = "the group cannot be created; the error gives the reason")
))]
async fn create_group(State(admin): Server, headers: HeaderMap, sent: Body) -> Result<Json<Group>, Error> {
    let request = body(&headers, sent).await?;
    Ok(Json(placement(&admin)?.create_group(request).await?))
}

/// Set the role and the leader priority of a node in a group.
#[utoipa::path(put, path = "/_orion/v1/groups/{name}/members/{node}", tag = "groups",
    params(("name" = String, Path), ("node" = String, Path)), request_body = MemberSettings, responses(
    (status = 200, body = Group, description = "the updated group"),
    (status = 404, body = ErrorBody, description = "no such group on this node"),
    (status = 409, body = ErrorBody, description = "the change is not possible now; the error gives the reason")
))]
async fn set_member(
    State(admin): Server,
    NamePair(name, node): NamePair,
    headers: HeaderMap,
    sent: Body,
) -> Result<Json<Group>, Error> {
    let (name, node) = (name.parse().map_err(invalid)?, node.parse().map_err(invalid)?);
    let settings = body(&headers, sent).await?;
    Ok(Json(placement(&admin)?.set_member(name, node, settings).await?))
}

/// Change the placement settings of a group. This also starts or stops its drain.
#[utoipa::path(patch, path = "/_orion/v1/groups/{name}/placement", tag = "placement",
    params(("name" = String, Path)), request_body = ChangePlacement, responses(
    (status = 200, body = Group, description = "the updated group"),
    (status = 404, body = ErrorBody, description = "no such group on this node"),
    (status = 409, body = ErrorBody, description = "the group's format level does not support moves")
))]
async fn change_placement(
    State(admin): Server,
    NamePath(name): NamePath,
    headers: HeaderMap,
    sent: Body,
) -> Result<Json<Group>, Error> {
    let (name, change) = (name.parse().map_err(invalid)?, body(&headers, sent).await?);
    Ok(Json(placement(&admin)?.change_placement(name, change).await?))
}

pub(super) fn placement(admin: &Arc<dyn Admin>) -> Result<&dyn PlacementAdmin, Error> {
    let placement = admin.placement();
    placement.ok_or_else(|| Error::new(Code::NotFound, "this server does not move databases"))
}

pub(super) fn parse_id(text: &str) -> Result<OperationId, Error> {
    text.parse()
        .map_err(|_| invalid(format!("the operation id {text:?} is not a UUID")))
}
