//! The admin routes for templates, tokens and usage.

use super::reply::{Json, optional_body, query};
use super::{Admin, Error, Server, parse_name};
use crate::http::path::NamePath;
use axum::Router;
use axum::extract::{Request, State};
use axum::routing::{get, post};
use http::{HeaderMap, Uri};
use orion_api::admin::{CreateToken, Database, GetUsage, Token, Usage};
use orion_api::error::ErrorBody;
use orion_api::{Code, DatabaseName};
use orion_web::admin::TenantAdmin;
use std::sync::Arc;

pub(super) fn routes() -> Router<Arc<dyn Admin>> {
    Router::new()
        .route("/databases/{name}/first-use", post(create_by_rule))
        .route(
            "/databases/{name}/tokens",
            post(create_token).delete(revoke_tokens),
        )
        .route("/databases/{name}/usage", get(usage))
        .route("/tokens", post(create_broad_token))
}

pub(super) fn tenants(admin: &dyn Admin) -> Result<&dyn TenantAdmin, Error> {
    let unsupported = || {
        Error::new(
            Code::NotFound,
            "this server does not support templates, tokens and usage",
        )
    };
    admin.tenants().ok_or_else(unsupported)
}

/// Create a database by the server's rule for its name, as the first request for that name does. A token for
/// the name is enough.
#[utoipa::path(post, path = "/_orion/v1/databases/{name}/first-use", tag = "databases", params(("name" = String, Path)), responses(
    (status = 200, body = Database, description = "the database, also if it existed"),
    (status = 404, body = ErrorBody, description = "no rule covers the name, or a database of that name was dropped")
))]
async fn create_by_rule(
    State(admin): Server,
    NamePath(name): NamePath,
    headers: HeaderMap,
) -> Result<Json<Database>, Error> {
    Ok(Json(
        tenants(&*admin)?
            .create_by_rule(parse_name(&name)?, &headers)
            .await?,
    ))
}

/// Sign a token for a database, with the server's `auth.signing_key_file`.
#[utoipa::path(post, path = "/_orion/v1/databases/{name}/tokens", tag = "tokens", params(("name" = String, Path)), request_body = CreateToken, responses(
    (status = 200, body = Token, description = "the token"),
    (status = 400, body = ErrorBody, description = "the server has no signing key, or the database accepts only its own keys"),
    (status = 404, body = ErrorBody, description = "no such database")
))]
async fn create_token(
    State(admin): Server,
    NamePath(name): NamePath,
    request: Request,
) -> Result<Json<Token>, Error> {
    sign(&*admin, Some(parse_name(&name)?), request).await
}

/// Sign a token for all databases, or for those under a provisioner's prefix. Only a new signing key revokes
/// it.
#[utoipa::path(post, path = "/_orion/v1/tokens", tag = "tokens", request_body = CreateToken, responses(
    (status = 200, body = Token, description = "the token"),
    (status = 400, body = ErrorBody, description = "the server has no signing key, or rejects tokens for all databases")
))]
async fn create_broad_token(State(admin): Server, request: Request) -> Result<Json<Token>, Error> {
    sign(&*admin, None, request).await
}

async fn sign(admin: &dyn Admin, name: Option<DatabaseName>, request: Request) -> Result<Json<Token>, Error> {
    let (mut parts, body) = request.into_parts();
    let request = optional_body(&parts.headers, body).await?;
    Ok(Json(
        tenants(admin)?
            .create_token(name, request, parts.extensions.remove())
            .await?,
    ))
}

/// Revoke every token that names this database, whichever key has signed it. Tokens for many databases stay
/// valid.
#[utoipa::path(delete, path = "/_orion/v1/databases/{name}/tokens", tag = "tokens", params(("name" = String, Path)), responses(
    (status = 200, body = Database, description = "the database"),
    (status = 404, body = ErrorBody, description = "no such database")
))]
async fn revoke_tokens(State(admin): Server, NamePath(name): NamePath) -> Result<Json<Database>, Error> {
    Ok(Json(tenants(&*admin)?.revoke_tokens(parse_name(&name)?).await?))
}

/// Show what the clients of a database have used, on all members, up to now.
#[utoipa::path(get, path = "/_orion/v1/databases/{name}/usage", tag = "databases", params(("name" = String, Path), GetUsage), responses(
    (status = 200, body = Usage, description = "the usage, also of a dropped database"),
    (status = 404, body = ErrorBody, description = "no such database")
))]
async fn usage(State(admin): Server, NamePath(name): NamePath, uri: Uri) -> Result<Json<Usage>, Error> {
    Ok(Json(
        tenants(&*admin)?.usage(parse_name(&name)?, query(&uri)?).await?,
    ))
}
