//! The routes that import an SQLite file.

use super::reply::{Json, body, bytes, invalid, query};
use super::{Admin, Error, Server};
use crate::http::path::NamePair;
use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::routing::{get, post, put};
use http::{HeaderMap, StatusCode, Uri};
use orion_api::admin::{IMPORT_PART_BYTES, Import, ImportPart, StartImport};
use orion_api::error::ErrorBody;
use orion_api::{Code, DatabaseId, GroupName};
use orion_web::admin::ImportAdmin;
use std::sync::Arc;

pub(super) fn routes() -> Router<Arc<dyn Admin>> {
    Router::new()
        .route("/imports", post(start_import))
        .route(
            "/groups/{name}/imports/{id}",
            get(get_import).delete(cancel_import),
        )
        .route("/groups/{name}/imports/{id}/parts", put(put_import_part))
}

fn imports(admin: &dyn Admin) -> Result<&dyn ImportAdmin, Error> {
    admin
        .imports()
        .ok_or_else(|| Error::new(Code::NotFound, "this server does not support imports"))
}

fn ids(NamePair(group, id): NamePair) -> Result<(GroupName, DatabaseId), Error> {
    Ok((group.parse().map_err(invalid)?, id.parse().map_err(invalid)?))
}

/// Start to import an SQLite file as a new database. The database exists only once the import has completed.
#[utoipa::path(post, path = "/_orion/v1/imports", tag = "databases", request_body = StartImport, responses(
    (status = 201, body = Import, description = "the import, which waits for its parts"),
    (status = 409, body = ErrorBody, description = "the name is taken, or the group's format level is too old"),
    (status = 413, body = ErrorBody, description = "the leader does not have enough disk space for the file"),
    (status = 429, body = ErrorBody, description = "the file exceeds the database's size limit")
))]
async fn start_import(
    State(admin): Server,
    headers: HeaderMap,
    sent: Body,
) -> Result<(StatusCode, Json<Import>), Error> {
    let start = body(&headers, sent).await?;
    Ok((StatusCode::CREATED, Json(imports(&*admin)?.start(start).await?)))
}

/// Upload a 1 MiB part of the file; the final part may be shorter. Parts may arrive in any order. The file is
/// checked once all have arrived.
#[utoipa::path(put, path = "/_orion/v1/groups/{name}/imports/{id}/parts", tag = "databases",
    params(("name" = String, Path), ("id" = String, Path), ImportPart),
    request_body(content_type = "application/octet-stream"),
    responses(
        (status = 200, body = Import, description = "the import"),
        (status = 404, body = ErrorBody, description = "the leader has no such import")
))]
async fn put_import_part(
    State(admin): Server,
    path: NamePair,
    uri: Uri,
    headers: HeaderMap,
    sent: Body,
) -> Result<Json<Import>, Error> {
    let ((group, id), ImportPart { offset }) = (ids(path)?, query(&uri)?);
    let part = bytes(&headers, sent, IMPORT_PART_BYTES).await?;
    Ok(Json(imports(&*admin)?.put_part(group, id, offset, part).await?))
}

/// Show an import, until two minutes after it has finished. The request waits up to 250 ms for it to finish.
#[utoipa::path(get, path = "/_orion/v1/groups/{name}/imports/{id}", tag = "databases",
    params(("name" = String, Path), ("id" = String, Path)),
    responses(
        (status = 200, body = Import, description = "the import"),
        (status = 404, body = ErrorBody, description = "the leader has no such import")
))]
async fn get_import(State(admin): Server, path: NamePair) -> Result<Json<Import>, Error> {
    let (group, id) = ids(path)?;
    Ok(Json(imports(&*admin)?.get(group, id).await?))
}

/// Cancel an import. An import that has stored all its pages may still complete.
#[utoipa::path(delete, path = "/_orion/v1/groups/{name}/imports/{id}", tag = "databases",
    params(("name" = String, Path), ("id" = String, Path)),
    responses(
        (status = 200, body = Import, description = "the import"),
        (status = 404, body = ErrorBody, description = "the leader has no such import")
))]
async fn cancel_import(State(admin): Server, path: NamePair) -> Result<Json<Import>, Error> {
    let (group, id) = ids(path)?;
    Ok(Json(imports(&*admin)?.cancel(group, id).await?))
}
