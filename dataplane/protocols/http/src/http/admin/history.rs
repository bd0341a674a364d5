//! The admin routes that restore, verify and rebuild databases.

use super::reply::{Json, body, invalid, query};
use super::{Admin, Error, Server, parse_name};
use crate::http::path::{NamePair, NamePath};
use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::routing::{get, post, put};
use http::{HeaderMap, Uri};
use orion_api::Code;
use orion_api::admin::{GetHistory, History, Job, RestoreInPlace, StartRestore};
use orion_api::error::ErrorBody;
use orion_web::admin::HistoryAdmin;
use std::sync::Arc;

pub(super) fn routes() -> Router<Arc<dyn Admin>> {
    Router::new()
        .route("/databases/{name}/history", get(get_history))
        .route("/restores", post(restore))
        .route("/databases/{name}/restores/{job}", put(restore_in_place))
        .route("/databases/{name}/verifications/{job}", put(verify))
        .route("/databases/{name}/rebuilds/{job}", put(rebuild))
}

pub(super) fn history(admin: &dyn Admin) -> Result<&dyn HistoryAdmin, Error> {
    let unsupported = || Error::new(Code::NotFound, "this server does not support restores");
    admin.history().ok_or_else(unsupported)
}

/// Show the period to which a database can be restored.
#[utoipa::path(get, path = "/_orion/v1/databases/{name}/history", tag = "history",
    params(("name" = String, Path), GetHistory), responses(
    (status = 200, body = History, description = "the period"),
    (status = 404, body = ErrorBody, description = "no such database")
))]
async fn get_history(
    State(admin): Server,
    NamePath(name): NamePath,
    uri: Uri,
) -> Result<Json<History>, Error> {
    Ok(Json(
        history(&*admin)?
            .history(parse_name(&name)?, query(&uri)?)
            .await?,
    ))
}

/// Restore, branch or undrop a database as a new one. Repeat the request until the job has ended.
#[utoipa::path(post, path = "/_orion/v1/restores", tag = "history", request_body = StartRestore, responses(
    (status = 200, body = Job, description = "the job"),
    (status = 400, body = ErrorBody, description = "the request is invalid"),
    (status = 404, body = ErrorBody, description = "no such source or group"),
    (status = 409, body = ErrorBody, description = "the name is taken, or the group's format level is too old")
))]
async fn restore(State(admin): Server, headers: HeaderMap, sent: Body) -> Result<Json<Job>, Error> {
    Ok(Json(
        history(&*admin)?.restore(body(&headers, sent).await?).await?,
    ))
}

/// Restore a database or one of its tables in place, or reset a branch to its parent, as a job with an id (a
/// UUID) of your choice. Repeat the request until the job has ended. An id is applied only once.
#[utoipa::path(put, path = "/_orion/v1/databases/{name}/restores/{job}", tag = "history", request_body = RestoreInPlace,
    params(("name" = String, Path), ("job" = String, Path)), responses(
    (status = 200, body = Job, description = "the job"),
    (status = 400, body = ErrorBody, description = "the request is invalid"),
    (status = 404, body = ErrorBody, description = "no such database"),
    (status = 409, body = ErrorBody, description = "the group's format level is too old")
))]
async fn restore_in_place(
    State(admin): Server,
    NamePair(name, job): NamePair,
    headers: HeaderMap,
    sent: Body,
) -> Result<Json<Job>, Error> {
    let (name, job) = (parse_name(&name)?, job.parse().map_err(invalid)?);
    let request = body(&headers, sent).await?;
    Ok(Json(
        history(&*admin)?.restore_in_place(name, job, request).await?,
    ))
}

/// Read every page of a database from the object store and run SQLite's integrity check, as a job with an id
/// (a UUID) of your choice. Repeat the request until the job has ended.
#[utoipa::path(put, path = "/_orion/v1/databases/{name}/verifications/{job}", tag = "history",
    params(("name" = String, Path), ("job" = String, Path)), responses(
    (status = 200, body = Job, description = "the job; a completed one lists any damage under `findings`"),
    (status = 404, body = ErrorBody, description = "no such database")
))]
async fn verify(State(admin): Server, NamePair(name, job): NamePair) -> Result<Json<Job>, Error> {
    let (name, job) = (parse_name(&name)?, job.parse().map_err(invalid)?);
    Ok(Json(history(&*admin)?.verify(name, job).await?))
}

/// Rebuild a database's objects from a sound checkpoint and the log archive, as a job with an id (a UUID) of
/// your choice. Repeat the request until the job has ended.
#[utoipa::path(put, path = "/_orion/v1/databases/{name}/rebuilds/{job}", tag = "history",
    params(("name" = String, Path), ("job" = String, Path)), responses(
    (status = 200, body = Job, description = "the job"),
    (status = 404, body = ErrorBody, description = "no such database")
))]
async fn rebuild(State(admin): Server, NamePair(name, job): NamePair) -> Result<Json<Job>, Error> {
    let (name, job) = (parse_name(&name)?, job.parse().map_err(invalid)?);
    Ok(Json(history(&*admin)?.rebuild(name, job).await?))
}
