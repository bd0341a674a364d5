//! The admin API's routes, `/_orion/v1/…`: JSON in and out, described by an OpenAPI document that is made from
//! these handlers and kept as `dataplane/api/openapi.json`. It decides nothing: [`Admin`] does, and the server
//! implements it. Authentication is a layer around these routes, not part of them.

mod imports;
mod openapi;
mod placement;
mod reply;
#[cfg(test)]
mod tests;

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
    DatabaseChecksum, DatabaseList, Group, GroupList, IDEMPOTENCY_KEY_BYTES_MAX, ListDatabases, Metrics,
    NodeList, ObjectList, Outcome, Precondition, ROOT,
};
use orion_api::error::ErrorBody;
use orion_api::{Code, DatabaseId, DatabaseName, GroupName, NodeId};

use serde_json::Value;

use super::path::{NamePair, NamePath};
pub use imports::ImportAdmin;
pub use openapi::document;
pub use placement::PlacementAdmin;
use reply::{Json, body, invalid, no_such_path, query};

/// Why an admin request was not done.
pub use crate::http::HttpError as Error;

/// No body of this API comes near this.
const BODY_BYTES_MAX: u64 = 64 * 1024;

/// What the routes ask of the server. Every change is idempotent and answers with the object.
#[async_trait]
pub trait Admin: Send + Sync + 'static {
    /// Databases by name, one page.
    async fn list_databases(&self, query: ListDatabases) -> Result<DatabaseList, Error>;
    /// Creates a database; `Existing` if it was there with the same wishes, `DATABASE_EXISTS` if with others.
    async fn create_database(&self, wish: CreateDatabase) -> Result<Created, Error>;
    /// The database of this name that is not dropped, else the one dropped last.
    async fn get_database(&self, name: DatabaseName) -> Result<Database, Error>;
    /// The checksum of the pages that this node has.
    async fn checksum(&self, name: DatabaseName) -> Result<DatabaseChecksum, Error>;
    /// All of it at one version, as a file of SQLite's. From the group's leader.
    async fn copy_database(&self, name: DatabaseName) -> Result<Copy, Error>;
    /// Changes it as far as said, if it has this `id` or none is given; answers with it.
    async fn change_database(
        &self,
        name: DatabaseName,
        id: Option<DatabaseId>,
        change: ChangeDatabase,
    ) -> Result<Database, Error>;
    /// Drops it, if it has this `id` or none is given; answers with the tombstone, also if it was dropped before.
    async fn drop_database(&self, name: DatabaseName, id: Option<DatabaseId>) -> Result<Database, Error>;
    /// Groups with a member here.
    async fn list_groups(&self) -> Result<GroupList, Error>;
    /// One of them.
    async fn get_group(&self, name: GroupName) -> Result<Group, Error>;
    /// Ends it, and deletes what it has in the object store; answers with it. `CONFLICT` as long as it holds databases.
    async fn end_group(&self, name: GroupName) -> Result<Group, Error>;
    /// Changes what its members are; answers with it. `CONFLICT` with a reason if that cannot be now.
    async fn change_members(&self, name: GroupName, change: ChangeMembers) -> Result<Group, Error>;
    /// A member leaves; answers with the group, also if it was not there.
    async fn remove_member(&self, name: GroupName, member: NodeId) -> Result<Group, Error>;
    /// Lets another member lead; answers with the group.
    async fn change_leader(&self, name: GroupName, change: ChangeLeader) -> Result<Group, Error>;
    /// Raises the format level; answers with the group, also if it was so. `CONFLICT` if a member does not read it.
    async fn change_format_level(&self, name: GroupName, change: ChangeFormatLevel) -> Result<Group, Error>;
    /// Objects of a kind, by any of its names.
    async fn list_objects(&self, kind: &str) -> Result<ObjectList, Error>;
    /// One of them.
    async fn get_object(&self, kind: &str, name: &str) -> Result<Value, Error>;
    /// Takes a manifest, and answers with the object that it makes; carrying it out begins then.
    async fn apply_object(&self, kind: &str, name: &str, object: Value) -> Result<AppliedObject, Error>;
    /// Deletes an object; answers with what is left of it while its end is carried out.
    async fn delete_object(&self, kind: &str, name: &str) -> Result<Value, Error>;
    /// Nodes known here.
    async fn list_nodes(&self) -> Result<NodeList, Error>;
    /// This node's numbers.
    async fn metrics(&self) -> Result<Metrics, Error>;
    /// The part that imports files. Without it, the import routes answer 404.
    fn imports(&self) -> Option<&dyn ImportAdmin> {
        None
    }
    /// The part that moves databases. Without it, the placement routes answer 404.
    fn placement(&self) -> Option<&dyn PlacementAdmin> {
        None
    }
}

/// A database as a file.
pub struct Copy {
    /// Its size.
    pub bytes: u64,
    /// Its pages, some at a time. An error ends it before its end.
    pub pages: BoxStream<'static, std::io::Result<Bytes>>,
}

/// What creating found.
#[derive(Clone, Debug, PartialEq)]
pub enum Created {
    /// It is new.
    New(Database),
    /// It was there.
    Existing(Database),
}

type Server = State<Arc<dyn Admin>>;

/// The routes.
pub fn router(admin: Arc<dyn Admin>) -> Router {
    let routes = Router::new()
        .route("/databases", get(list_databases).post(create_database))
        .route(
            "/databases/{name}",
            get(get_database).patch(change_database).delete(drop_database),
        )
        .route("/databases/{name}/checksum", get(checksum))
        .route("/databases/{name}/file", get(copy_database))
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
        .merge(imports::routes())
        .merge(placement::routes())
        .fallback(no_such_path)
        .method_not_allowed_fallback(reply::no_such_method)
        .with_state(admin);
    Router::new().nest(ROOT, routes)
}

/// Databases by name, in pages.
#[utoipa::path(get, path = "/_orion/v1/databases", tag = "databases", params(ListDatabases), responses(
    (status = 200, body = DatabaseList, description = "a page of them"),
    (status = 400, body = ErrorBody, description = "a parameter is wrong")
))]
async fn list_databases(State(admin): Server, uri: Uri) -> Result<Json<DatabaseList>, Error> {
    Ok(Json(admin.list_databases(query(&uri)?).await?))
}

/// Create a database. The same wish again answers with the database as it is.
#[utoipa::path(post, path = "/_orion/v1/databases", tag = "databases", request_body = CreateDatabase, responses(
    (status = 201, body = Database, description = "created"),
    (status = 200, body = Database, description = "was there, with the same wishes or made with the same key"),
    (status = 400, body = ErrorBody, description = "the wish is wrong"),
    (status = 404, body = ErrorBody, description = "no such group here, or the database of this key was dropped"),
    (status = 409, body = ErrorBody, description = "a database of this name exists with other wishes, or was made with another key"),
    (status = 429, body = ErrorBody, description = "a limit of the node or group is reached")
))]
async fn create_database(
    State(admin): Server,
    headers: HeaderMap,
    sent: Body,
) -> Result<(StatusCode, Json<Database>), Error> {
    let wish: CreateDatabase = body(&headers, sent).await?;
    let key_bytes = wish.idempotency_key.as_ref().map_or(1, String::len);
    if !(1..=IDEMPOTENCY_KEY_BYTES_MAX).contains(&key_bytes) {
        let message =
            format!("idempotency_key must have 1 to {IDEMPOTENCY_KEY_BYTES_MAX} bytes, not {key_bytes}");
        return Err(Error::new(Code::InvalidRequest, message));
    }
    Ok(match admin.create_database(wish).await? {
        Created::New(database) => (StatusCode::CREATED, Json(database)),
        Created::Existing(database) => (StatusCode::OK, Json(database)),
    })
}

/// One database; a dropped one until a week after its data is purged.
#[utoipa::path(get, path = "/_orion/v1/databases/{name}", tag = "databases", params(("name" = String, Path)), responses(
    (status = 200, body = Database, description = "the database"),
    (status = 404, body = ErrorBody, description = "no such database")
))]
async fn get_database(State(admin): Server, NamePath(name): NamePath) -> Result<Json<Database>, Error> {
    Ok(Json(admin.get_database(parse_name(&name)?).await?))
}

/// A checksum over all pages of a database as this very node has them, to compare members. It reads them all.
#[utoipa::path(get, path = "/_orion/v1/databases/{name}/checksum", tag = "databases", params(("name" = String, Path)), responses(
    (status = 200, body = DatabaseChecksum, description = "the checksum, and of which version it is"),
    (status = 404, body = ErrorBody, description = "no such database"),
    (status = 500, body = ErrorBody, description = "a page is damaged, or cannot be read")
))]
async fn checksum(State(admin): Server, NamePath(name): NamePath) -> Result<Json<DatabaseChecksum>, Error> {
    Ok(Json(admin.checksum(parse_name(&name)?).await?))
}

/// The database as a file that SQLite opens: all of one version, while others write. Of any size, as long as it is read within 15 minutes.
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

/// Change a database's limits (those that are named, `null` for the node's default), or whose signature counts under its tokens.
#[utoipa::path(patch, path = "/_orion/v1/databases/{name}", tag = "databases", params(("name" = String, Path), Precondition), request_body = ChangeDatabase, responses(
    (status = 200, body = Database, description = "the database as it is now"),
    (status = 400, body = ErrorBody, description = "the change is wrong"),
    (status = 404, body = ErrorBody, description = "no such database"),
    (status = 409, body = ErrorBody, description = "the group still writes a format without keys of databases")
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

/// Drop a database. Its data is kept until the retention is over; its name is free at once.
#[utoipa::path(delete, path = "/_orion/v1/databases/{name}", tag = "databases", params(("name" = String, Path), Precondition), responses(
    (status = 200, body = Database, description = "the tombstone, also if it was dropped before"),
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

/// Whether a request deletes whatever has a name at that moment: done twice, it may delete what somebody has made in between.
pub(super) fn deletes_by_name(method: &Method, uri: &Uri) -> bool {
    let Some(path) = uri.path().strip_prefix(ROOT).filter(|_| method == Method::DELETE) else {
        return false;
    };
    let has_id = || query(uri).is_ok_and(|Precondition { id }| id.is_some());
    path.starts_with("/objects/") || (path.starts_with("/databases/") && !has_id())
}

/// Groups with a member on this node.
#[utoipa::path(get, path = "/_orion/v1/groups", tag = "groups", responses(
    (status = 200, body = GroupList, description = "the groups")
))]
async fn list_groups(State(admin): Server) -> Result<Json<GroupList>, Error> {
    Ok(Json(admin.list_groups().await?))
}

/// One group.
#[utoipa::path(get, path = "/_orion/v1/groups/{name}", tag = "groups", params(("name" = String, Path)), responses(
    (status = 200, body = Group, description = "the group"),
    (status = 404, body = ErrorBody, description = "no such group here")
))]
async fn get_group(State(admin): Server, NamePath(name): NamePath) -> Result<Json<Group>, Error> {
    let name: GroupName = name.parse().map_err(invalid)?;
    Ok(Json(admin.get_group(name).await?))
}

/// Change what members of a group are: who votes, who only learns. All at once; who is to vote must have caught up.
#[utoipa::path(put, path = "/_orion/v1/groups/{name}/members", tag = "groups", params(("name" = String, Path)), request_body = ChangeMembers, responses(
    (status = 200, body = Group, description = "the group as it is now"),
    (status = 404, body = ErrorBody, description = "no such group here"),
    (status = 409, body = ErrorBody, description = "not possible now, with the reason")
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

/// End a group that holds no databases, and delete all that it has in the object store, whatever retention says. It gets no databases
/// any more. To be repeated until the answer says `ended`.
#[utoipa::path(delete, path = "/_orion/v1/groups/{name}", tag = "groups", params(("name" = String, Path)), responses(
    (status = 200, body = Group, description = "the group; `ended` once nothing of it is left in the object store"),
    (status = 404, body = ErrorBody, description = "no such group here"),
    (status = 409, body = ErrorBody, description = "it holds databases")
))]
async fn end_group(State(admin): Server, NamePath(name): NamePath) -> Result<Json<Group>, Error> {
    let name: GroupName = name.parse().map_err(invalid)?;
    Ok(Json(admin.end_group(name).await?))
}

/// Remove a member from a group, for good: its id never comes back.
#[utoipa::path(delete, path = "/_orion/v1/groups/{name}/members/{node}", tag = "groups", params(("name" = String, Path), ("node" = String, Path)), responses(
    (status = 200, body = Group, description = "the group without it, also if it was not in it"),
    (status = 404, body = ErrorBody, description = "no such group here"),
    (status = 409, body = ErrorBody, description = "nobody would be left who votes")
))]
async fn remove_member(State(admin): Server, NamePair(name, node): NamePair) -> Result<Json<Group>, Error> {
    let name: GroupName = name.parse().map_err(invalid)?;
    let node: NodeId = node.parse().map_err(invalid)?;
    Ok(Json(admin.remove_member(name, node).await?))
}

/// Let another member lead a group.
#[utoipa::path(put, path = "/_orion/v1/groups/{name}/leader", tag = "groups", params(("name" = String, Path)), request_body = ChangeLeader, responses(
    (status = 200, body = Group, description = "the group, with that leader"),
    (status = 404, body = ErrorBody, description = "no such group here"),
    (status = 409, body = ErrorBody, description = "it does not vote"),
    (status = 503, body = ErrorBody, description = "it did not take over")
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

/// Let a group write newer formats. A release that does not read them cannot be started again in it.
#[utoipa::path(put, path = "/_orion/v1/groups/{name}/format-level", tag = "groups", params(("name" = String, Path)), request_body = ChangeFormatLevel, responses(
    (status = 200, body = Group, description = "the group, at that level or a newer one"),
    (status = 404, body = ErrorBody, description = "no such group here"),
    (status = 409, body = ErrorBody, description = "a member does not read that level")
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

/// Objects of manifests, of one kind.
#[utoipa::path(get, path = "/_orion/v1/objects/{kind}", tag = "objects", params(("kind" = String, Path, description = "such as `databases` or `db`")), responses(
    (status = 200, body = ObjectList, description = "the objects"),
    (status = 404, body = ErrorBody, description = "no such kind")
))]
async fn list_objects(State(admin): Server, NamePath(kind): NamePath) -> Result<Json<ObjectList>, Error> {
    Ok(Json(admin.list_objects(&kind).await?))
}

/// One object.
#[utoipa::path(get, path = "/_orion/v1/objects/{kind}/{name}", tag = "objects", params(("kind" = String, Path), ("name" = String, Path)), responses(
    (status = 200, body = Object, description = "the object"),
    (status = 404, body = ErrorBody, description = "no such kind or object")
))]
async fn get_object(State(admin): Server, NamePair(kind, name): NamePair) -> Result<Json<Value>, Error> {
    Ok(Json(admin.get_object(&kind, &name).await?))
}

/// Apply a manifest: the object becomes what it says, with defaults for what it leaves out.
#[utoipa::path(put, path = "/_orion/v1/objects/{kind}/{name}", tag = "objects", params(("kind" = String, Path), ("name" = String, Path)), request_body = Object, responses(
    (status = 201, body = AppliedObject, description = "there was none"),
    (status = 200, body = AppliedObject, description = "there was one"),
    (status = 400, body = ErrorBody, description = "it is not as its schema says, with what to write instead"),
    (status = 409, body = ErrorBody, description = "it is being deleted, or was changed by somebody else meanwhile")
))]
async fn apply_object(
    State(admin): Server,
    NamePair(kind, name): NamePair,
    headers: HeaderMap,
    sent: Body,
) -> Result<(StatusCode, Json<AppliedObject>), Error> {
    let applied = admin
        .apply_object(&kind, &name, body(&headers, sent).await?)
        .await?;
    let status = match applied.outcome {
        Outcome::Created => StatusCode::CREATED,
        Outcome::Configured | Outcome::Unchanged => StatusCode::OK,
    };
    Ok((status, Json(applied)))
}

/// Delete an object. A Database's data stays, unless its deletionPolicy is Delete.
#[utoipa::path(delete, path = "/_orion/v1/objects/{kind}/{name}", tag = "objects", params(("kind" = String, Path), ("name" = String, Path)), responses(
    (status = 200, body = Object, description = "as it was, or as it is until its end is carried out"),
    (status = 404, body = ErrorBody, description = "no such kind or object"),
    (status = 409, body = ErrorBody, description = "others refer to it")
))]
async fn delete_object(State(admin): Server, NamePair(kind, name): NamePair) -> Result<Json<Value>, Error> {
    Ok(Json(admin.delete_object(&kind, &name).await?))
}

/// Nodes known here.
#[utoipa::path(get, path = "/_orion/v1/nodes", tag = "nodes", responses(
    (status = 200, body = NodeList, description = "the nodes")
))]
async fn list_nodes(State(admin): Server) -> Result<Json<NodeList>, Error> {
    Ok(Json(admin.list_nodes().await?))
}

/// This node's numbers.
#[utoipa::path(get, path = "/_orion/v1/metrics", tag = "nodes", responses(
    (status = 200, body = Metrics, description = "the numbers")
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
