//! The admin routes for moves, drains and groups that are created at run time.

use super::reply::{Json, body, invalid};
use super::{Admin, Error, Server, parse_name};
use crate::http::path::{NamePair, NamePath};
use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::routing::{get, patch, post, put};
use http::HeaderMap;
use orion_api::Code;
use orion_api::admin::{
    Arrival, ArrivalCheck, CancelOperation, ChangePlacement, CreateGroup, Group, MemberSettings, MovePlan,
    Operation, OperationId, OperationList, ProbeForwarding, Probed, RepairOperation, StartMove,
};
use orion_api::error::ErrorBody;
use orion_web::admin::PlacementAdmin;
use std::sync::Arc;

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
