//! The routes through which a group in another object-store root copies a database, or all.
//!
//! An administrator manages the grants. The transfer route is not behind the admin guard, because its caller
//! has only the token of a grant.

use super::placement::placement;
use super::reply::{Json, body, invalid, query};
use super::{Admin, Error, Server, parse_name};
use crate::http::headers::bearer;
use crate::http::path::{NamePair, NamePath};
use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::{post, put};
use http::{HeaderMap, StatusCode, Uri, header};
use orion_api::Code;
use orion_api::admin::{
    FollowSource, Grant, Group, NameStandby, Pairing, ROOT, RemoveStandby, RequestGrant, TransferRequest,
};
use orion_api::error::ErrorBody;
use std::sync::Arc;

pub(super) fn routes() -> Router<Arc<dyn Admin>> {
    Router::new()
        .route(
            "/databases/{name}/grants/{group}",
            put(grant).delete(revoke_grant),
        )
        .route(
            "/groups/{name}/remote-standby",
            put(name_remote_standby).delete(remove_remote_standby),
        )
        .route("/groups/{name}/source", put(follow_source).delete(remove_source))
}

/// Returns the router of the route that accepts the tokens of grants.
pub fn transfer_router(admin: Arc<dyn Admin>) -> Router {
    let path = format!("{ROOT}/transfers/{{database}}/{{group}}");
    Router::new().route(&path, post(transfer)).with_state(admin)
}

/// Permit a group in another object-store root to copy a database. A repeated request returns the same token.
#[utoipa::path(put, path = "/_orion/v1/databases/{name}/grants/{group}", tag = "placement",
    params(("name" = String, Path), ("group" = String, Path)), request_body = RequestGrant, responses(
    (status = 200, body = Grant, description = "the grant"),
    (status = 404, body = ErrorBody, description = "no such database")
))]
async fn grant(
    State(admin): Server,
    NamePair(name, group): NamePair,
    headers: HeaderMap,
    sent: Body,
) -> Result<Json<Grant>, Error> {
    let (name, group) = (parse_name(&name)?, group.parse().map_err(invalid)?);
    let request = body(&headers, sent).await?;
    Ok(Json(placement(&admin)?.grant(name, group, request).await?))
}

/// Revoke a grant. Its token stops working at once.
#[utoipa::path(delete, path = "/_orion/v1/databases/{name}/grants/{group}", tag = "placement",
    params(("name" = String, Path), ("group" = String, Path)), responses(
    (status = 204, description = "there is no such grant any more"),
    (status = 404, body = ErrorBody, description = "no such database")
))]
async fn revoke_grant(State(admin): Server, NamePair(name, group): NamePair) -> Result<StatusCode, Error> {
    let (name, group) = (parse_name(&name)?, group.parse().map_err(invalid)?);
    placement(&admin)?.revoke_grant(name, group).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Serve a group in another root that copies a database. Only Orion's servers call this, with the token of a
/// grant instead of an admin token.
#[utoipa::path(post, path = "/_orion/v1/transfers/{database}/{group}", tag = "placement",
    params(("database" = String, Path, description = "the id of the database"), ("group" = String, Path)),
    request_body = TransferRequest, responses(
    (status = 200, content_type = "application/octet-stream", description = "the reply"),
    (status = 401, body = ErrorBody, description = "the token is not that of a grant for this database and group")
))]
async fn transfer(
    State(admin): Server,
    NamePair(database, group): NamePair,
    headers: HeaderMap,
    sent: Body,
) -> Result<Response, Error> {
    let missing = || Error::new(Code::AuthMissing, "this route needs the token of a grant");
    let token = bearer(&headers).ok_or_else(missing)?;
    let of = (
        database.parse().map_err(invalid)?,
        group.parse().map_err(invalid)?,
    );
    let reply = placement(&admin)?
        .transfer(of, token, body(&headers, sent).await?)
        .await?;
    Ok(([(header::CONTENT_TYPE, "application/octet-stream")], reply).into_response())
}

/// Name the standby of a whole group in another object-store root. A repeated request returns the same token.
#[utoipa::path(put, path = "/_orion/v1/groups/{name}/remote-standby", tag = "placement",
    params(("name" = String, Path)), request_body = NameStandby, responses(
    (status = 200, body = Pairing, description = "what the standby needs to follow the group"),
    (status = 409, body = ErrorBody, description = "the group has another standby, or was replaced")
))]
async fn name_remote_standby(
    State(admin): Server,
    NamePath(name): NamePath,
    headers: HeaderMap,
    sent: Body,
) -> Result<Json<Pairing>, Error> {
    let (name, request) = (name.parse().map_err(invalid)?, body(&headers, sent).await?);
    Ok(Json(placement(&admin)?.name_remote_standby(name, request).await?))
}

/// Revoke a group's pairing with its standby in another root. Its token stops working at once.
#[utoipa::path(delete, path = "/_orion/v1/groups/{name}/remote-standby", tag = "placement",
    params(("name" = String, Path), RemoveStandby), responses(
    (status = 200, body = Group, description = "the group has no such standby any more"),
    (status = 409, body = ErrorBody, description = "automatic failover or the group's durability needs the standby")
))]
async fn remove_remote_standby(
    State(admin): Server,
    NamePath(name): NamePath,
    uri: Uri,
) -> Result<Json<Group>, Error> {
    let (name, RemoveStandby { force }) = (name.parse().map_err(invalid)?, query(&uri)?);
    Ok(Json(placement(&admin)?.remove_remote_standby(name, force).await?))
}

/// Make a group the standby of all databases of a group in another object-store root.
#[utoipa::path(put, path = "/_orion/v1/groups/{name}/source", tag = "placement",
    params(("name" = String, Path)), request_body = FollowSource, responses(
    (status = 200, body = Group, description = "the group follows the source from now on"),
    (status = 409, body = ErrorBody, description = "the source is unreachable or does not match this group")
))]
async fn follow_source(
    State(admin): Server,
    NamePath(name): NamePath,
    headers: HeaderMap,
    sent: Body,
) -> Result<Json<Group>, Error> {
    let (name, request) = (name.parse().map_err(invalid)?, body(&headers, sent).await?);
    Ok(Json(placement(&admin)?.set_source(name, Some(request)).await?))
}

/// Make a group stop following its source in another root. It deletes its copies in the background.
#[utoipa::path(delete, path = "/_orion/v1/groups/{name}/source", tag = "placement",
    params(("name" = String, Path)), responses(
    (status = 200, body = Group, description = "the group no longer follows the source"),
    (status = 409, body = ErrorBody, description = "the group is taking over from the source")
))]
async fn remove_source(State(admin): Server, NamePath(name): NamePath) -> Result<Json<Group>, Error> {
    let name = name.parse().map_err(invalid)?;
    Ok(Json(placement(&admin)?.set_source(name, None).await?))
}
