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

use async_trait::async_trait;
use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get, put};
use bytes::Bytes;
use futures::stream::BoxStream;
use http::{HeaderMap, Method, StatusCode, Uri, header};
use orion_api::admin::{
    AppliedObject, ChangeDatabase, ChangeFormatLevel, ChangeLeader, ChangeMembers, CreateDatabase, Database,
    DatabaseChecksum, DatabaseList, Erasure, Group, GroupList, IDEMPOTENCY_KEY_BYTES_MAX, ListDatabases,
    Metrics, NodeList, ObjectList, Outcome, Precondition, ROOT, WriteActivity,
};
use orion_api::error::ErrorBody;
use orion_api::{Code, DatabaseId, DatabaseName, GroupName, NodeId};

use serde_json::Value;

use super::path::{NamePair, NamePath};
pub use fleet::FleetAdmin;
pub use history::HistoryAdmin;
pub use imports::ImportAdmin;
pub(super) use limited::Limited;
pub use openapi::document;
pub use placement::PlacementAdmin;
use reply::{Json, body, invalid, no_such_path, query};
pub use tenants::TenantAdmin;
pub use transfers::transfer_router;

/// The error of an admin request.
pub use crate::http::HttpError as Error;

/// The maximum size of a JSON body. Valid bodies are far smaller.
pub(super) const BODY_BYTES_MAX: u64 = 64 * 1024;

/// Kubernetes' limit on a ConfigMap, which can hold migrations.
const CONFIG_MAP_BYTES_MAX: u64 = 1 << 20;

/// The server's side of the admin routes. Every change is idempotent and returns the affected object.
#[async_trait]
pub trait Admin: Send + Sync + 'static {
    /// Returns one page of databases, ordered by name.
    async fn list_databases(&self, query: ListDatabases) -> Result<DatabaseList, Error>;
    /// Creates a database. If it already exists, returns `Existing` for the same settings and
    /// `DATABASE_EXISTS` for different ones.
    async fn create_database(&self, request: CreateDatabase) -> Result<Created, Error>;
    /// Returns the live database with this name, or else the one that was dropped last.
    async fn get_database(&self, name: DatabaseName) -> Result<Database, Error>;
    /// The checksum of the pages that this node has.
    async fn checksum(&self, name: DatabaseName) -> Result<DatabaseChecksum, Error>;
    /// Returns a snapshot of the database as an SQLite file. The group's leader provides it.
    async fn copy_database(&self, name: DatabaseName) -> Result<Copy, Error>;
    /// Applies `change` and returns the database. If `id` is given, the database must have that id.
    async fn change_database(
        &self,
        name: DatabaseName,
        id: Option<DatabaseId>,
        change: ChangeDatabase,
    ) -> Result<Database, Error>;
    /// Drops the database and returns its tombstone, also if it was already dropped. If `id` is given, the
    /// database must have that id.
    async fn drop_database(&self, name: DatabaseName, id: Option<DatabaseId>) -> Result<Database, Error>;
    /// Returns the groups that have a member on this node.
    async fn list_groups(&self) -> Result<GroupList, Error>;
    /// Returns one group.
    async fn get_group(&self, name: GroupName) -> Result<Group, Error>;
    /// Deletes the group's data in the object store, ends the group and returns it. Fails with `CONFLICT`
    /// while the group holds databases.
    async fn end_group(&self, name: GroupName) -> Result<Group, Error>;
    /// Changes the members' roles and returns the group. Fails with `CONFLICT` if that is not possible now.
    async fn change_members(&self, name: GroupName, change: ChangeMembers) -> Result<Group, Error>;
    /// Removes a member and returns the group, also if the node was not a member.
    async fn remove_member(&self, name: GroupName, member: NodeId) -> Result<Group, Error>;
    /// Transfers the leadership to another member and returns the group.
    async fn change_leader(&self, name: GroupName, change: ChangeLeader) -> Result<Group, Error>;
    /// Raises the format level and returns the group, also if it already had that level. Fails with
    /// `CONFLICT` if a member cannot read the level.
    async fn change_format_level(&self, name: GroupName, change: ChangeFormatLevel) -> Result<Group, Error>;
    /// Returns the objects of a kind. `kind` may be any of the kind's names.
    async fn list_objects(&self, kind: &str) -> Result<ObjectList, Error>;
    /// Returns one object.
    async fn get_object(&self, kind: &str, name: &str) -> Result<Value, Error>;
    /// Stores a manifest and returns the resulting object. Reconciliation starts afterwards.
    async fn apply_object(&self, kind: &str, name: &str, object: Value) -> Result<AppliedObject, Error>;
    /// Deletes an object and returns its state while the deletion is in progress.
    async fn delete_object(&self, kind: &str, name: &str) -> Result<Value, Error>;
    /// Returns the nodes that this node knows.
    async fn list_nodes(&self) -> Result<NodeList, Error>;
    /// Returns this node's metrics.
    async fn metrics(&self) -> Result<Metrics, Error>;
    /// Returns the write that the database is busy with. With `cancels`, that write is cancelled too.
    async fn running_write(&self, _name: DatabaseName, _cancels: bool) -> Result<WriteActivity, Error> {
        Ok(WriteActivity::default())
    }
    /// Erases the database with this name and id, also if it was dropped or erased before.
    async fn erase_database(&self, _name: DatabaseName, _id: DatabaseId) -> Result<Erasure, Error> {
        Err(Error::new(
            Code::NotFound,
            "this server does not support erasures",
        ))
    }
    /// The import operations. Without them, the import routes return 404.
    fn imports(&self) -> Option<&dyn ImportAdmin> {
        None
    }
    /// The restore operations. Without them, their routes return 404.
    fn history(&self) -> Option<&dyn HistoryAdmin> {
        None
    }
    /// The placement operations. Without them, the placement routes return 404.
    fn placement(&self) -> Option<&dyn PlacementAdmin> {
        None
    }
    /// The operations for templates, tokens and usage. Without them, their routes return 404.
    fn tenants(&self) -> Option<&dyn TenantAdmin> {
        None
    }
    /// The fleet's operations. Without them, their routes return 404.
    fn fleet(&self) -> Option<&dyn FleetAdmin> {
        None
    }
}

/// Reads the body of an admin request, within the limit for JSON.
pub async fn json_bytes(headers: &HeaderMap, body: Body) -> Result<Bytes, Error> {
    reply::bytes(headers, body, BODY_BYTES_MAX).await
}

/// Parses the query of an admin request.
pub fn parse_query<T: serde::de::DeserializeOwned>(uri: &Uri) -> Result<T, Error> {
    query(uri)
}

/// A database as a file.
pub struct Copy {
    /// The size of the file.
    pub bytes: u64,
    /// The pages, in chunks. An error ends the stream early.
    pub pages: BoxStream<'static, std::io::Result<Bytes>>,
}

/// The outcome of creating a database.
#[derive(Clone, Debug, PartialEq)]
pub enum Created {
    /// The database was created.
    New(Database),
    /// The database already existed.
    Existing(Database),
}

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
