//! The admin routes for fleets.

use super::reply::{Json, body, invalid};
use super::{Admin, Error, Server, parse_name};
use crate::http::path::NamePath;
use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::routing::{delete, get, put};
use http::HeaderMap;
use orion_api::Code;
use orion_api::admin::{ChangePin, Explanation, Fleet};
use orion_api::error::ErrorBody;
use orion_web::admin::FleetAdmin;
use std::sync::Arc;

pub(super) fn routes() -> Router<Arc<dyn Admin>> {
    Router::new()
        .route("/fleet", get(get_fleet))
        .route("/fleet/groups/{name}", delete(forget_group))
        .route("/databases/{name}/explanation", get(explain))
        .route("/databases/{name}/pin", put(change_pin))
}

fn fleet(admin: &dyn Admin) -> Result<&dyn FleetAdmin, Error> {
    let unsupported = || Error::new(Code::NotFound, "this server does not support fleets");
    admin.fleet().ok_or_else(unsupported)
}

/// Show the groups of this server's fleet, their load, and the rebalancer's plan.
#[utoipa::path(get, path = "/_orion/v1/fleet", tag = "fleet", responses(
    (status = 200, body = Fleet, description = "the fleet"),
    (status = 400, body = ErrorBody, description = "the server is in no fleet")
))]
async fn get_fleet(State(admin): Server) -> Result<Json<Fleet>, Error> {
    Ok(Json(fleet(&*admin)?.describe_fleet().await?))
}

/// Remove a group that is gone for good from the fleet. A group that still runs joins again by itself.
#[utoipa::path(delete, path = "/_orion/v1/fleet/groups/{name}", tag = "fleet", params(("name" = String, Path)), responses(
    (status = 200, body = Fleet, description = "the fleet without that group"),
    (status = 404, body = ErrorBody, description = "no such group")
))]
async fn forget_group(State(admin): Server, NamePath(name): NamePath) -> Result<Json<Fleet>, Error> {
    Ok(Json(
        fleet(&*admin)?
            .forget_group(name.parse().map_err(invalid)?)
            .await?,
    ))
}

/// Show why a database is in its group.
#[utoipa::path(get, path = "/_orion/v1/databases/{name}/explanation", tag = "fleet", params(("name" = String, Path)), responses(
    (status = 200, body = Explanation, description = "the explanation"),
    (status = 404, body = ErrorBody, description = "no such database")
))]
async fn explain(State(admin): Server, NamePath(name): NamePath) -> Result<Json<Explanation>, Error> {
    Ok(Json(fleet(&*admin)?.explanation(parse_name(&name)?, None).await?))
}

/// Keep the rebalancer from moving a database, or allow it. A database with a manifest is always pinned.
#[utoipa::path(put, path = "/_orion/v1/databases/{name}/pin", tag = "fleet", params(("name" = String, Path)), request_body = ChangePin, responses(
    (status = 200, body = Explanation, description = "the explanation after the change"),
    (status = 404, body = ErrorBody, description = "no such database")
))]
async fn change_pin(
    State(admin): Server,
    NamePath(name): NamePath,
    headers: HeaderMap,
    sent: Body,
) -> Result<Json<Explanation>, Error> {
    let ChangePin { pinned } = body(&headers, sent).await?;
    Ok(Json(
        fleet(&*admin)?
            .explanation(parse_name(&name)?, Some(pinned))
            .await?,
    ))
}
