//! The admin routes for standbys and promotions. They are served by the group that holds the standby.

use super::placement::{parse_id, placement};
use super::reply::{Json, body, invalid};
use super::{Admin, Error, Server, parse_name};
use crate::http::path::{NamePair, NamePath};
use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::routing::{get, post, put};
use http::HeaderMap;
use orion_api::admin::{DeclareStandby, Operation, Standby, StandbyList, StartPromotion};
use orion_api::error::ErrorBody;
use std::sync::Arc;

pub(super) fn routes() -> Router<Arc<dyn Admin>> {
    Router::new()
        .route("/standbys", get(all_standbys))
        .route("/standbys/reconcile", post(reconcile_standbys))
        .route("/databases/{name}/standbys", get(list_standbys))
        .route(
            "/databases/{name}/standbys/{group}",
            put(declare_standby).delete(remove_standby),
        )
        .route("/databases/{name}/promotions/{operation}", put(start_promotion))
}

/// List the standbys that this node's groups hold.
#[utoipa::path(get, path = "/_orion/v1/standbys", tag = "standbys", responses(
    (status = 200, body = StandbyList, description = "the standbys")
))]
async fn all_standbys(State(admin): Server) -> Result<Json<StandbyList>, Error> {
    Ok(Json(placement(&admin)?.all_standbys().await?))
}

/// Make this node's standbys catch up at once. They also do that without this call.
#[utoipa::path(post, path = "/_orion/v1/standbys/reconcile", tag = "standbys", responses(
    (status = 200, body = StandbyList, description = "the standbys")
))]
async fn reconcile_standbys(State(admin): Server) -> Result<Json<StandbyList>, Error> {
    Ok(Json(placement(&admin)?.reconcile_standbys().await?))
}

/// List the standbys of one database that this node's groups hold.
#[utoipa::path(get, path = "/_orion/v1/databases/{name}/standbys", tag = "standbys",
    params(("name" = String, Path)), responses(
    (status = 200, body = StandbyList, description = "the standbys; the list is empty if there are none")
))]
async fn list_standbys(State(admin): Server, NamePath(name): NamePath) -> Result<Json<StandbyList>, Error> {
    Ok(Json(placement(&admin)?.list_standbys(parse_name(&name)?).await?))
}

/// Declare or refresh the standby of a database in a group of this node.
#[utoipa::path(put, path = "/_orion/v1/databases/{name}/standbys/{group}", tag = "standbys",
    params(("name" = String, Path), ("group" = String, Path)), request_body = DeclareStandby, responses(
    (status = 200, body = Standby, description = "the standby"),
    (status = 404, body = ErrorBody, description = "no such group on this node, or no such database in its object store"),
    (status = 409, body = ErrorBody, description = "the group owns the database")
))]
async fn declare_standby(
    State(admin): Server,
    NamePair(name, group): NamePair,
    headers: HeaderMap,
    sent: Body,
) -> Result<Json<Standby>, Error> {
    let (name, group) = (parse_name(&name)?, group.parse().map_err(invalid)?);
    let request = body(&headers, sent).await?;
    Ok(Json(
        placement(&admin)?.declare_standby(name, group, request).await?,
    ))
}

/// Remove the declaration of a standby. A standby of the database's whole group stays.
#[utoipa::path(delete, path = "/_orion/v1/databases/{name}/standbys/{group}", tag = "standbys",
    params(("name" = String, Path), ("group" = String, Path)), responses(
    (status = 200, body = StandbyList, description = "the remaining standbys of the database"),
    (status = 404, body = ErrorBody, description = "no such group on this node")
))]
async fn remove_standby(
    State(admin): Server,
    NamePair(name, group): NamePair,
) -> Result<Json<StandbyList>, Error> {
    let (name, group) = (parse_name(&name)?, group.parse().map_err(invalid)?);
    Ok(Json(placement(&admin)?.remove_standby(name, group).await?))
}

/// Promote a database in a group of this node, with an operation id (a UUID) of your choice. From a healthy
/// source this is a move. From a dead one it takes all databases of that group.
#[utoipa::path(put, path = "/_orion/v1/databases/{name}/promotions/{operation}", tag = "standbys",
    params(("name" = String, Path), ("operation" = String, Path)), request_body = StartPromotion, responses(
    (status = 200, body = Operation, description = "the promotion, even if it was already started"),
    (status = 404, body = ErrorBody, description = "no such group on this node, or no such database in its object store"),
    (status = 409, body = ErrorBody, description = "the promotion is refused; the error gives the reason"),
    (status = 503, body = ErrorBody, description = "the server is still examining the source; repeat the request")
))]
async fn start_promotion(
    State(admin): Server,
    NamePair(name, id): NamePair,
    headers: HeaderMap,
    sent: Body,
) -> Result<Json<Operation>, Error> {
    let (name, id, request) = (parse_name(&name)?, parse_id(&id)?, body(&headers, sent).await?);
    Ok(Json(placement(&admin)?.start_promotion(name, id, request).await?))
}
