//! The routes through which a group in another object-store root copies a database.
//!
//! An administrator manages the grants. The transfer route is not behind the admin guard, because its caller
//! has only the token of a grant.

use super::placement::placement;
use super::reply::{Json, body, invalid};
use super::{Admin, Error, Server, parse_name};
use crate::http::headers::bearer;
use crate::http::path::NamePair;
use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::{post, put};
use http::{HeaderMap, StatusCode, header};
use orion_api::Code;
use orion_api::admin::{Grant, ROOT, RequestGrant, TransferRequest};
use orion_api::error::ErrorBody;
use std::sync::Arc;

pub(super) fn routes() -> Router<Arc<dyn Admin>> {
    Router::new().route(
        "/databases/{name}/grants/{group}",
        put(grant).delete(revoke_grant),
    )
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
