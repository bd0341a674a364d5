//! The routes of the admin API, `/_orion/v1/…`.
//!
//! Requests and replies are JSON. The handlers make no decisions: they call [`Admin`], which the server
//! implements. Authentication is a layer around these routes. The OpenAPI document is generated from the
//! handlers and checked in as `dataplane/api/openapi.json`.

mod fleet;
mod history;
mod imports;
mod limited;
mod namespaces;
mod openapi;
mod placement;
mod reply;
mod standbys;
mod tenants;
#[cfg(test)]
mod tests;
mod transfers;

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get, put};
use http::{HeaderMap, Method, StatusCode, Uri, header};
use orion_api::admin::{
    AppliedObject, ChangeDatabase, ChangeFormatLevel, ChangeLeader, ChangeMembers, CreateDatabase, Database,
    DatabaseChecksum, DatabaseList, Erasure, Group, GroupList, IDEMPOTENCY_KEY_BYTES_MAX, ListDatabases,
    Metrics, NodeList, ObjectList, Outcome, Precondition, ROOT, WriteActivity,
};
use orion_api::error::ErrorBody;
use orion_api::{Code, DatabaseName, GroupName, NodeId};

use serde_json::Value;

use super::path::{NamePair, NamePath};
pub(super) use limited::Limited;
pub use openapi::document;
use reply::{Json, body, invalid, no_such_path, query};
pub use transfers::transfer_router;

pub(super) use orion_web::admin::BODY_BYTES_MAX;
pub use orion_web::admin::{
    Admin, Copy, Created, Error, FleetAdmin, HistoryAdmin, ImportAdmin, Locator, PlacementAdmin, TenantAdmin,
};

/// Kubernetes' limit on a ConfigMap, which can hold migrations.
const CONFIG_MAP_BYTES_MAX: u64 = 1 << 20;

type Server = State<Arc<dyn Admin>>;

/// Returns the router of the admin API.
pub fn router(admin: Arc<dyn Admin>) -> Router {
    let routes = Router::new()
        .route("/databases", get(list_databases).post(create_database))
        .route(
            "/databases/{name}",
            get(get_database).patch(change_database).delete(drop_database),
        )
        .route("/databases/{name}/checksum", get(checksum))
        .route("/databases/{name}/erase", axum::routing::post(erase_database))
        .route("/databases/{name}/file", get(copy_database))
        .route(
            "/databases/{name}/running-write",
            get(running_write).delete(cancel_write),
        )
        .route("/groups", get(list_groups))
        .route("/groups/{name}", get(get_group).delete(end_group))
        .route("/groups/{name}/members", put(change_members))
        .route("/groups/{name}/members/{node}", delete(remove_member))
        .route("/groups/{name}/leader", put(change_leader))
        .route("/groups/{name}/format-level", put(change_format_level))
        .route("/objects/{kind}", get(list_objects))
        .route(
            "/objects/{kind}/{name}",
            get(get_object).put(apply_object).delete(delete_object),
        )
        .route("/nodes", get(list_nodes))
        .route("/metrics", get(metrics))
        .route("/openapi.json", get(openapi))
        .merge(fleet::routes())
        .merge(history::routes())
        .merge(imports::routes())
        .merge(tenants::routes())
        .merge(transfers::routes())
        .merge(placement::routes())
        .fallback(no_such_path)
        .method_not_allowed_fallback(reply::no_such_method)
        .with_state(Arc::clone(&admin));
    Router::new()
        .nest(ROOT, routes)
        .merge(namespaces::routes().with_state(admin))
}

/// Makes admin `routes` cover a fleet. The caller must check the token first.
pub fn cover_fleet(routes: Router, locator: Arc<dyn Locator>) -> Router {
    routes.layer(from_fn(move |request: Request, next: Next| {
        let locator = Arc::clone(&locator);
        async move {
            let (parts, mut body) = request.into_parts();
            let mut bytes = bytes::Bytes::new();
            if locator.reads_body(&parts) {
                bytes = reply::bytes(&parts.headers, body, BODY_BYTES_MAX).await?;
                body = Body::from(bytes.clone());
            }
            Ok::<_, Error>(match locator.locate(&parts, &bytes).await? {
                Some(page) => Json(page).into_response(),
                None => next.run(Request::from_parts(parts, body)).await,
            })
        }
    }))
}

/// List databases, ordered by name and paginated.
#[utoipa::path(get, path = "/_orion/v1/databases", tag = "databases", params(ListDatabases), responses(
    (status = 200, body = DatabaseList, description = "one page of databases"),
    (status = 400, body = ErrorBody, description = "a parameter is invalid")
))]
async fn list_databases(State(admin): Server, uri: Uri) -> Result<Json<DatabaseList>, Error> {
    Ok(Json(admin.list_databases(query(&uri)?).await?))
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
        Some(_) => {
            tenants::tenants(&*admin)?
                .create_from_template(request, &headers)
                .await?
        }
        None => admin.create_database(request).await?,
    };
    Ok(match created {
        Created::New(database) => (StatusCode::CREATED, Json(database)),
        Created::Existing(database) => (StatusCode::OK, Json(database)),
    })
}

/// Show a database. A dropped database is shown until a week after its data is purged.
#[utoipa::path(get, path = "/_orion/v1/databases/{name}", tag = "databases", params(("name" = String, Path)), responses(
    (status = 200, body = Database, description = "the database"),
    (status = 404, body = ErrorBody, description = "no such database")
))]
async fn get_database(State(admin): Server, NamePath(name): NamePath) -> Result<Json<Database>, Error> {
    Ok(Json(admin.get_database(parse_name(&name)?).await?))
}

/// Compute a checksum of this node's copy of a database, to compare members. This reads every page.
#[utoipa::path(get, path = "/_orion/v1/databases/{name}/checksum", tag = "databases", params(("name" = String, Path)), responses(
    (status = 200, body = DatabaseChecksum, description = "the checksum and the version that it covers"),
    (status = 404, body = ErrorBody, description = "no such database"),
    (status = 500, body = ErrorBody, description = "a page is damaged, or cannot be read")
))]
async fn checksum(State(admin): Server, NamePath(name): NamePath) -> Result<Json<DatabaseChecksum>, Error> {
    Ok(Json(admin.checksum(parse_name(&name)?).await?))
}

/// Show the write that a database is busy with, and its progress.
#[utoipa::path(get, path = "/_orion/v1/databases/{name}/running-write", tag = "databases", params(("name" = String, Path)), responses(
    (status = 200, body = WriteActivity, description = "the write, if there is one"),
    (status = 404, body = ErrorBody, description = "no such database")
))]
async fn running_write(State(admin): Server, NamePath(name): NamePath) -> Result<Json<WriteActivity>, Error> {
    Ok(Json(admin.running_write(parse_name(&name)?, false).await?))
}

/// Cancel the statement or the large commit that a database is busy with. Its transaction is rolled back,
/// unless its commit has already been proposed.
#[utoipa::path(delete, path = "/_orion/v1/databases/{name}/running-write", tag = "databases", params(("name" = String, Path)), responses(
    (status = 200, body = WriteActivity, description = "the write that was running, if there was one"),
    (status = 404, body = ErrorBody, description = "no such database")
))]
async fn cancel_write(State(admin): Server, NamePath(name): NamePath) -> Result<Json<WriteActivity>, Error> {
    Ok(Json(admin.running_write(parse_name(&name)?, true).await?))
}

/// Download a consistent snapshot of a database as an SQLite file. Writes continue meanwhile. There is no
/// size limit, but the download must finish within 15 minutes.
#[utoipa::path(get, path = "/_orion/v1/databases/{name}/file", tag = "databases", params(("name" = String, Path)), responses(
    (status = 200, content_type = "application/vnd.sqlite3", description = "the file"),
    (status = 404, body = ErrorBody, description = "no such database")
))]
async fn copy_database(State(admin): Server, NamePath(name): NamePath) -> Result<Response, Error> {
    let name = parse_name(&name)?;
    let copy = admin.copy_database(name.clone()).await?;
    let headers = [
        (header::CONTENT_TYPE, "application/vnd.sqlite3".to_owned()),
        (header::CONTENT_LENGTH, copy.bytes.to_string()),
        (
            header::CONTENT_DISPOSITION,
            format!("attachment; filename=\"{name}.db\""),
        ),
    ];
    Ok((headers, Body::from_stream(copy.pages)).into_response())
}

/// Change a database's limits, policies, labels, quotas, block, protection or token keys. Only what is in the
/// request changes, and `null` resets it.
#[utoipa::path(patch, path = "/_orion/v1/databases/{name}", tag = "databases", params(("name" = String, Path), Precondition), request_body = ChangeDatabase, responses(
    (status = 200, body = Database, description = "the updated database"),
    (status = 400, body = ErrorBody, description = "the change is invalid"),
    (status = 404, body = ErrorBody, description = "no such database"),
    (status = 409, body = ErrorBody, description = "the group's format level does not support per-database keys")
))]
async fn change_database(
    State(admin): Server,
    NamePath(name): NamePath,
    uri: Uri,
    headers: HeaderMap,
    sent: Body,
) -> Result<Json<Database>, Error> {
    let Precondition { id } = query(&uri)?;
    let change: ChangeDatabase = body(&headers, sent).await?;
    Ok(Json(admin.change_database(parse_name(&name)?, id, change).await?))
}

/// Drop a database. Its name can be reused at once. Its data is kept until the retention period ends.
#[utoipa::path(delete, path = "/_orion/v1/databases/{name}", tag = "databases", params(("name" = String, Path), Precondition), responses(
    (status = 200, body = Database, description = "the tombstone, even if the database was already dropped"),
    (status = 409, body = ErrorBody, description = "the database is protected against a drop"),
    (status = 404, body = ErrorBody, description = "no such database")
))]
async fn drop_database(
    State(admin): Server,
    NamePath(name): NamePath,
    uri: Uri,
) -> Result<Json<Database>, Error> {
    let Precondition { id } = query(&uri)?;
    Ok(Json(admin.drop_database(parse_name(&name)?, id).await?))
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

/// Whether a request deletes by name rather than by id. Repeating such a request could delete an object that
/// another client has created in between.
pub(super) fn deletes_by_name(method: &Method, uri: &Uri) -> bool {
    if method == Method::DELETE && uri.path().starts_with(namespaces::ROOT) {
        return true;
    }
    let Some(path) = uri.path().strip_prefix(ROOT).filter(|_| method == Method::DELETE) else {
        return false;
    };
    let has_id = || query(uri).is_ok_and(|Precondition { id }| id.is_some());
    path.starts_with("/objects/") || (path.starts_with("/databases/") && !has_id())
}

/// List the groups that have a member on this node.
#[utoipa::path(get, path = "/_orion/v1/groups", tag = "groups", responses(
    (status = 200, body = GroupList, description = "the groups")
))]
async fn list_groups(State(admin): Server) -> Result<Json<GroupList>, Error> {
    Ok(Json(admin.list_groups().await?))
}

/// Show a group.
#[utoipa::path(get, path = "/_orion/v1/groups/{name}", tag = "groups", params(("name" = String, Path)), responses(
    (status = 200, body = Group, description = "the group"),
    (status = 404, body = ErrorBody, description = "no such group on this node")
))]
async fn get_group(State(admin): Server, NamePath(name): NamePath) -> Result<Json<Group>, Error> {
    let name: GroupName = name.parse().map_err(invalid)?;
    Ok(Json(admin.get_group(name).await?))
}

/// Change which members of a group are voters and which are learners. All changes apply at once. A new voter
/// must have caught up.
#[utoipa::path(put, path = "/_orion/v1/groups/{name}/members", tag = "groups", params(("name" = String, Path)), request_body = ChangeMembers, responses(
    (status = 200, body = Group, description = "the updated group"),
    (status = 404, body = ErrorBody, description = "no such group on this node"),
    (status = 409, body = ErrorBody, description = "the change is not possible now; the error gives the reason")
))]
async fn change_members(
    State(admin): Server,
    NamePath(name): NamePath,
    headers: HeaderMap,
    sent: Body,
) -> Result<Json<Group>, Error> {
    let change: ChangeMembers = body(&headers, sent).await?;
    let name: GroupName = name.parse().map_err(invalid)?;
    Ok(Json(admin.change_members(name, change).await?))
}

/// End a group that holds no databases, and delete all its data in the object store regardless of retention.
/// The group accepts no new databases. Repeat the request until the response says `ended`.
#[utoipa::path(delete, path = "/_orion/v1/groups/{name}", tag = "groups", params(("name" = String, Path)), responses(
    (status = 200, body = Group, description = "the group; `ended` once nothing of it is left in the object store"),
    (status = 404, body = ErrorBody, description = "no such group on this node"),
    (status = 409, body = ErrorBody, description = "the group still holds databases")
))]
async fn end_group(State(admin): Server, NamePath(name): NamePath) -> Result<Json<Group>, Error> {
    let name: GroupName = name.parse().map_err(invalid)?;
    Ok(Json(admin.end_group(name).await?))
}

/// Remove a member from a group permanently. Its node id cannot join again.
#[utoipa::path(delete, path = "/_orion/v1/groups/{name}/members/{node}", tag = "groups", params(("name" = String, Path), ("node" = String, Path)), responses(
    (status = 200, body = Group, description = "the updated group, even if the node was not a member"),
    (status = 404, body = ErrorBody, description = "no such group on this node"),
    (status = 409, body = ErrorBody, description = "the group would have no voter left")
))]
async fn remove_member(State(admin): Server, NamePair(name, node): NamePair) -> Result<Json<Group>, Error> {
    let name: GroupName = name.parse().map_err(invalid)?;
    let node: NodeId = node.parse().map_err(invalid)?;
    Ok(Json(admin.remove_member(name, node).await?))
}

/// Transfer the leadership of a group to another member.
#[utoipa::path(put, path = "/_orion/v1/groups/{name}/leader", tag = "groups", params(("name" = String, Path)), request_body = ChangeLeader, responses(
    (status = 200, body = Group, description = "the group with its new leader"),
    (status = 404, body = ErrorBody, description = "no such group on this node"),
    (status = 409, body = ErrorBody, description = "the member is not a voter"),
    (status = 503, body = ErrorBody, description = "the member did not become the leader")
))]
async fn change_leader(
    State(admin): Server,
    NamePath(name): NamePath,
    headers: HeaderMap,
    sent: Body,
) -> Result<Json<Group>, Error> {
    let change: ChangeLeader = body(&headers, sent).await?;
    let name: GroupName = name.parse().map_err(invalid)?;
    Ok(Json(admin.change_leader(name, change).await?))
}

/// Raise the format level of a group. Releases that cannot read the new formats can no longer run in it.
#[utoipa::path(put, path = "/_orion/v1/groups/{name}/format-level", tag = "groups", params(("name" = String, Path)), request_body = ChangeFormatLevel, responses(
    (status = 200, body = Group, description = "the group, at that level or a newer one"),
    (status = 404, body = ErrorBody, description = "no such group on this node"),
    (status = 409, body = ErrorBody, description = "a member cannot read that format level")
))]
async fn change_format_level(
    State(admin): Server,
    NamePath(name): NamePath,
    headers: HeaderMap,
    sent: Body,
) -> Result<Json<Group>, Error> {
    let change: ChangeFormatLevel = body(&headers, sent).await?;
    let name: GroupName = name.parse().map_err(invalid)?;
    Ok(Json(admin.change_format_level(name, change).await?))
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
    let object = reply::body_within(&headers, sent, bytes_max).await?;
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

/// List the nodes that this node knows.
#[utoipa::path(get, path = "/_orion/v1/nodes", tag = "nodes", responses(
    (status = 200, body = NodeList, description = "the nodes")
))]
async fn list_nodes(State(admin): Server) -> Result<Json<NodeList>, Error> {
    Ok(Json(admin.list_nodes().await?))
}

/// Show this node's metrics.
#[utoipa::path(get, path = "/_orion/v1/metrics", tag = "nodes", responses(
    (status = 200, body = Metrics, description = "the metrics")
))]
async fn metrics(State(admin): Server) -> Result<Json<Metrics>, Error> {
    Ok(Json(admin.metrics().await?))
}

async fn openapi() -> Json<utoipa::openapi::OpenApi> {
    Json(document())
}

fn parse_name(name: &str) -> Result<DatabaseName, Error> {
    name.parse().map_err(invalid)
}
