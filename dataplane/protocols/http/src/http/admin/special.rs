//! The admin operations that do not fit the table of operations: they carry files, manifests or tokens, or have
//! other successful statuses than 200.

use super::operations::{imports, overview, placement, rollouts, tenants};
use super::reply::{Json, body, body_within, bytes, invalid, optional_body, query};
use super::{Admin, BODY_BYTES_MAX, Created, Error, Server, parse_name};
use crate::http::headers::bearer;
use crate::http::path::{NamePair, NamePath};
use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get, post, put};
use http::{HeaderMap, StatusCode, Uri, header};
use orion_api::admin::{
    AppliedObject, CreateDatabase, CreateToken, Database, DatabaseSearch, Erasure, GetStatus,
    IDEMPOTENCY_KEY_BYTES_MAX, IMPORT_PART_BYTES, Import, ImportPart, ObjectList, Outcome, Precondition,
    ROOT, Rollout, SearchDatabases, StartImport, StartRollout, Status, Token, TransferRequest,
};
use orion_api::error::ErrorBody;
use orion_api::{Code, DatabaseId, DatabaseName, GroupName, Moment};
use serde_json::Value;
use std::sync::Arc;

/// Kubernetes' limit on a ConfigMap, which can hold migrations.
const CONFIG_MAP_BYTES_MAX: u64 = 1 << 20;

/// LIMIT: the files of a rollout, which every leader keeps in memory.
const ROLLOUT_BYTES_MAX: u64 = 16 << 20;

#[derive(utoipa::OpenApi)]
#[openapi(paths(
    create_database,
    copy_database,
    copy_earlier_state,
    erase_database,
    list_objects,
    get_object,
    apply_object,
    delete_object,
    create_by_rule,
    create_token,
    create_broad_token,
    start_import,
    put_import_part,
    revoke_grant,
    start_rollout,
    search,
    status,
    transfer
))]
pub(super) struct Document;

pub(super) fn routes() -> Router<Arc<dyn Admin>> {
    Router::new()
        .route("/databases", post(create_database))
        .route("/databases/{name}/file", get(copy_database))
        .route("/databases/{name}/states/{moment}/file", get(copy_earlier_state))
        .route("/databases/{name}/erase", post(erase_database))
        .route("/databases/{name}/first-use", post(create_by_rule))
        .route("/databases/{name}/grants/{group}", delete(revoke_grant))
        .route("/databases/{name}/tokens", post(create_token))
        .route("/rollouts/{name}", put(start_rollout))
        .route("/search", get(search))
        .route("/status", get(status))
        .route("/tokens", post(create_broad_token))
        .route("/imports", post(start_import))
        .route("/groups/{name}/imports/{id}/parts", put(put_import_part))
        .route("/objects/{kind}", get(list_objects))
        .route(
            "/objects/{kind}/{name}",
            get(get_object).put(apply_object).delete(delete_object),
        )
}

/// Returns the router of the route through which a group in another root copies a database. It is not behind the
/// admin guard, because its caller has only the token of a grant.
pub fn transfer_router(admin: Arc<dyn Admin>) -> Router {
    let path = format!("{ROOT}/transfers/{{database}}/{{group}}");
    Router::new().route(&path, post(transfer)).with_state(admin)
}

/// Create a database, empty or from a template. Repeating the same request returns the existing database.
#[utoipa::path(post, path = "/_orion/v1/databases", tag = "databases", request_body = CreateDatabase, responses(
    (status = 201, body = Database, description = "the database was created"),
    (status = 200, body = Database, description = "the database already exists with the same settings or the same idempotency key"),
    (status = 400, body = ErrorBody, description = "the request is invalid"),
    (status = 404, body = ErrorBody, description = "no such group on this node, or the database created with this idempotency key was dropped"),
    (status = 409, body = ErrorBody, description = "the database already exists with different settings or a different idempotency key"),
    (status = 429, body = ErrorBody, description = "a limit of the node or group is reached")
))]
async fn create_database(
    State(admin): Server,
    headers: HeaderMap,
    sent: Body,
) -> Result<(StatusCode, Json<Database>), Error> {
    let request: CreateDatabase = body(&headers, sent).await?;
    let key_bytes = request.idempotency_key.as_ref().map_or(1, String::len);
    if !(1..=IDEMPOTENCY_KEY_BYTES_MAX).contains(&key_bytes) {
        let message =
            format!("idempotency_key must have 1 to {IDEMPOTENCY_KEY_BYTES_MAX} bytes, not {key_bytes}");
        return Err(Error::new(Code::InvalidRequest, message));
    }
    let created = match request.template {
        Some(_) => tenants(&*admin)?.create_from_template(request, &headers).await?,
        None => admin.create_database(request).await?,
    };
    Ok(match created {
        Created::New(database) => (StatusCode::CREATED, Json(database)),
        Created::Existing(database) => (StatusCode::OK, Json(database)),
    })
}

/// Download a consistent snapshot of a database as an SQLite file. Writes continue meanwhile. There is no
/// size limit, but the download must finish within 15 minutes.
#[utoipa::path(get, path = "/_orion/v1/databases/{name}/file", tag = "databases", params(("name" = String, Path)), responses(
    (status = 200, content_type = "application/vnd.sqlite3", description = "the file"),
    (status = 404, body = ErrorBody, description = "no such database")
))]
async fn copy_database(State(admin): Server, NamePath(name): NamePath) -> Result<Response, Error> {
    let name = parse_name(&name)?;
    Ok(file_reply(&name, admin.copy_database(name.clone()).await?))
}

/// Download an earlier state of a database as an SQLite file.
#[utoipa::path(get, path = "/_orion/v1/databases/{name}/states/{moment}/file", tag = "databases", params(
    ("name" = String, Path),
    ("moment" = String, Path, description = "a time such as `2027-01-31T09:30:00Z`, or a version such as `v12`")
), responses(
    (status = 200, content_type = "application/vnd.sqlite3", description = "the file"),
    (status = 404, body = ErrorBody, description = "no such database")
))]
async fn copy_earlier_state(
    State(admin): Server,
    NamePair(name, moment): NamePair,
) -> Result<Response, Error> {
    let name = parse_name(&name)?;
    let moment = moment
        .parse::<Moment>()
        .map_err(|why| Error::new(Code::InvalidRequest, why.to_string()))?;
    Ok(file_reply(
        &name,
        admin.copy_earlier_state(name.clone(), moment).await?,
    ))
}

fn file_reply(name: &DatabaseName, copy: super::Copy) -> Response {
    let headers = [
        (header::CONTENT_TYPE, "application/vnd.sqlite3".to_owned()),
        (header::CONTENT_LENGTH, copy.bytes.to_string()),
        (
            header::CONTENT_DISPOSITION,
            format!("attachment; filename=\"{name}.db\""),
        ),
    ];
    (headers, Body::from_stream(copy.pages)).into_response()
}

/// Erase a database: drop it, delete its objects at once, and destroy its encryption key. This cannot be undone.
/// The parameter `id` is required.
#[utoipa::path(post, path = "/_orion/v1/databases/{name}/erase", tag = "databases", params(("name" = String, Path), Precondition), responses(
    (status = 200, body = Erasure, description = "what remains of the database"),
    (status = 409, body = ErrorBody, description = "the database is protected, or other databases share its objects"),
    (status = 404, body = ErrorBody, description = "no such database")
))]
async fn erase_database(
    State(admin): Server,
    NamePath(name): NamePath,
    uri: Uri,
) -> Result<Json<Erasure>, Error> {
    let Precondition { id } = query(&uri)?;
    let id = id.ok_or_else(|| {
        Error::new(
            Code::InvalidRequest,
            "an erasure needs the database's id, as ?id=<id>",
        )
    })?;
    Ok(Json(admin.erase_database(parse_name(&name)?, id).await?))
}

/// List the objects of one kind.
#[utoipa::path(get, path = "/_orion/v1/objects/{kind}", tag = "objects", params(("kind" = String, Path, description = "such as `databases` or `db`")), responses(
    (status = 200, body = ObjectList, description = "the objects"),
    (status = 404, body = ErrorBody, description = "no such kind")
))]
async fn list_objects(State(admin): Server, NamePath(kind): NamePath) -> Result<Json<ObjectList>, Error> {
    Ok(Json(admin.list_objects(&kind).await?))
}

/// Show an object.
#[utoipa::path(get, path = "/_orion/v1/objects/{kind}/{name}", tag = "objects", params(("kind" = String, Path), ("name" = String, Path)), responses(
    (status = 200, body = Object, description = "the object"),
    (status = 404, body = ErrorBody, description = "no such kind or object")
))]
async fn get_object(State(admin): Server, NamePair(kind, name): NamePair) -> Result<Json<Value>, Error> {
    Ok(Json(admin.get_object(&kind, &name).await?))
}

/// Create or update an object from a manifest. Omitted fields get their defaults.
#[utoipa::path(put, path = "/_orion/v1/objects/{kind}/{name}", tag = "objects", params(("kind" = String, Path), ("name" = String, Path)), request_body = Object, responses(
    (status = 201, body = AppliedObject, description = "the object was created"),
    (status = 200, body = AppliedObject, description = "the object was updated, or is unchanged"),
    (status = 400, body = ErrorBody, description = "the manifest does not match the schema; the error says how to correct it"),
    (status = 409, body = ErrorBody, description = "the object is being deleted, or was modified concurrently")
))]
async fn apply_object(
    State(admin): Server,
    NamePair(kind, name): NamePair,
    headers: HeaderMap,
    sent: Body,
) -> Result<(StatusCode, Json<AppliedObject>), Error> {
    let bytes_max = match kind.to_ascii_lowercase().as_str() {
        "configmap" | "configmaps" => CONFIG_MAP_BYTES_MAX,
        _ => BODY_BYTES_MAX,
    };
    let object = body_within(&headers, sent, bytes_max).await?;
    let applied = admin.apply_object(&kind, &name, object).await?;
    let status = match applied.outcome {
        Outcome::Created => StatusCode::CREATED,
        Outcome::Configured | Outcome::Unchanged => StatusCode::OK,
    };
    Ok((status, Json(applied)))
}

/// Delete an object. The data of a Database is kept unless its deletionPolicy is Delete.
#[utoipa::path(delete, path = "/_orion/v1/objects/{kind}/{name}", tag = "objects", params(("kind" = String, Path), ("name" = String, Path)), responses(
    (status = 200, body = Object, description = "the deleted object, or its current state while the deletion is in progress"),
    (status = 404, body = ErrorBody, description = "no such kind or object"),
    (status = 409, body = ErrorBody, description = "other objects refer to this object")
))]
async fn delete_object(State(admin): Server, NamePair(kind, name): NamePair) -> Result<Json<Value>, Error> {
    Ok(Json(admin.delete_object(&kind, &name).await?))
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

/// Start a rollout of migrations over many databases, or a rehearsal of one, under a name of your choice. It
/// runs in the server. The request may have 16 MiB.
#[utoipa::path(put, path = "/_orion/v1/rollouts/{name}", tag = "rollouts", params(("name" = String, Path)), request_body = StartRollout, responses(
    (status = 200, body = Rollout, description = "the rollout, even if it was already started"),
    (status = 400, body = ErrorBody, description = "the files or the plan are invalid"),
    (status = 409, body = ErrorBody, description = "another rollout has the name, or the group's format level is too old"),
    (status = 429, body = ErrorBody, description = "too many rollouts have not ended")
))]
async fn start_rollout(
    State(admin): Server,
    NamePath(name): NamePath,
    headers: HeaderMap,
    sent: Body,
) -> Result<Json<Rollout>, Error> {
    let request = body_within(&headers, sent, ROLLOUT_BYTES_MAX).await?;
    Ok(Json(
        rollouts(&*admin)?
            .start_rollout(name.parse().map_err(invalid)?, request)
            .await?,
    ))
}

/// Search the databases of the server or the fleet, and show their usage and their schemas.
#[utoipa::path(get, path = "/_orion/v1/search", tag = "databases", params(SearchDatabases), responses(
    (status = 200, body = DatabaseSearch, description = "the matching databases"),
    (status = 400, body = ErrorBody, description = "a parameter is invalid")
))]
async fn search(State(admin): Server, uri: Uri, headers: HeaderMap) -> Result<Json<DatabaseSearch>, Error> {
    Ok(Json(overview(&*admin)?.search(query(&uri)?, &headers).await?))
}

/// Show the groups, moves and standbys of the server or the whole fleet.
#[utoipa::path(get, path = "/_orion/v1/status", tag = "fleet", params(GetStatus), responses(
    (status = 200, body = Status, description = "the status")
))]
async fn status(State(admin): Server, uri: Uri, headers: HeaderMap) -> Result<Json<Status>, Error> {
    Ok(Json(overview(&*admin)?.status(query(&uri)?, &headers).await?))
}

/// Revoke a grant. Its token stops working at once.
#[utoipa::path(delete, path = "/_orion/v1/databases/{name}/grants/{group}", tag = "placement",
    params(("name" = String, Path), ("group" = String, Path)), responses(
    (status = 204, description = "there is no such grant any more"),
    (status = 404, body = ErrorBody, description = "no such database")
))]
async fn revoke_grant(State(admin): Server, NamePair(name, group): NamePair) -> Result<StatusCode, Error> {
    let (name, group) = (parse_name(&name)?, group.parse().map_err(invalid)?);
    placement(&*admin)?.revoke_grant(name, group).await?;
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
    let reply = placement(&*admin)?
        .transfer(of, token, body(&headers, sent).await?)
        .await?;
    Ok(([(header::CONTENT_TYPE, "application/octet-stream")], reply).into_response())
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

fn ids(NamePair(group, id): NamePair) -> Result<(GroupName, DatabaseId), Error> {
    Ok((group.parse().map_err(invalid)?, id.parse().map_err(invalid)?))
}
