//! Calls of the admin API.

use bytes::Bytes;
use http::{HeaderMap, Method};
use serde_json::Value;
use url::form_urlencoded::{self, Serializer};

use super::{Client, Error, parsed};
use crate::admin::{
    AppliedObject, ChangeDatabase, ChangeFormatLevel, ChangeLeader, ChangeMembers, CreateDatabase, Database,
    DatabaseChecksum, DatabaseList, Group, GroupList, ListDatabases, Metrics, NodeList, ObjectList, ROOT,
};
use crate::{Code, DatabaseId, DatabaseName, GroupName, Kind, NodeId};

impl Client {
    /// One page of the databases.
    pub async fn list_databases(&self, query: &ListDatabases) -> Result<DatabaseList, Error> {
        self.get(&list_path(query)).await
    }

    /// All databases, page by page. Together the pages may be as large as one reply ([`Client::taking`]).
    pub async fn all_databases(&self, include_deleted: bool) -> Result<Vec<Database>, Error> {
        let mut query = ListDatabases {
            include_deleted,
            ..ListDatabases::default()
        };
        let mut all = Vec::new();
        let mut bytes_left = self.reply_bytes_max;
        loop {
            let path = format!("{ROOT}{}", list_path(&query));
            let text = self.clone().taking(bytes_left).text(&path).await?;
            bytes_left -= text.len();
            let page: DatabaseList = parsed(text.as_bytes())?;
            all.extend(page.databases);
            if page.next.is_none() || page.next == query.after {
                return Ok(all);
            }
            query.after = page.next;
        }
    }

    /// Creates a database, or answers with it if it is there with the same wishes.
    pub async fn create_database(&self, wish: &CreateDatabase) -> Result<Database, Error> {
        self.json(
            Method::POST,
            self.admin_url("/databases"),
            HeaderMap::new(),
            Some(wish),
        )
        .await
    }

    /// One database.
    pub async fn get_database(&self, name: &DatabaseName) -> Result<Database, Error> {
        self.get(&format!("/databases/{name}")).await
    }

    /// The checksum of the pages that the asked node itself has. It reads all of them.
    pub async fn checksum(&self, name: &DatabaseName) -> Result<DatabaseChecksum, Error> {
        self.get(&format!("/databases/{name}/checksum")).await
    }

    /// Gives the database as a file of SQLite's, piece by piece, to `take`: all of one version. Without an error it is whole.
    pub async fn copy_database(
        &self,
        name: &DatabaseName,
        take: impl FnMut(Bytes) -> std::io::Result<()>,
    ) -> Result<(), Error> {
        let url = self.admin_url(&format!("/databases/{name}/file"));
        self.download(url, take).await
    }

    /// Changes a database's limits and answers with it.
    pub async fn change_database(
        &self,
        name: &DatabaseName,
        change: &ChangeDatabase,
    ) -> Result<Database, Error> {
        let url = self.admin_url(&format!("/databases/{name}"));
        self.json(Method::PATCH, url, HeaderMap::new(), Some(change))
            .await
    }

    /// The same of the one with this id only.
    pub async fn change_database_by_id(
        &self,
        name: &DatabaseName,
        id: DatabaseId,
        change: &ChangeDatabase,
    ) -> Result<Database, Error> {
        let url = self.admin_url(&format!("/databases/{name}?id={id}"));
        self.json(Method::PATCH, url, HeaderMap::new(), Some(change))
            .await
    }

    /// Drops the database that has this name, and answers with its tombstone. Repeated, it may drop the next one of that name.
    pub async fn drop_database(&self, name: &DatabaseName) -> Result<Database, Error> {
        let url = self.admin_url(&format!("/databases/{name}"));
        self.json(Method::DELETE, url, HeaderMap::new(), None::<&()>)
            .await
    }

    /// The same of the one with this id only. It may be repeated.
    pub async fn drop_database_by_id(&self, name: &DatabaseName, id: DatabaseId) -> Result<Database, Error> {
        let url = self.admin_url(&format!("/databases/{name}?id={id}"));
        self.json(Method::DELETE, url, HeaderMap::new(), None::<&()>)
            .await
    }

    /// Applies a manifest: `object` is the whole of it. `kind` is its kind's name in paths, such as `databases`.
    pub async fn apply_object(&self, kind: &str, name: &str, object: &Value) -> Result<AppliedObject, Error> {
        let url = self.admin_url(&object_path(kind, name));
        self.json(Method::PUT, url, HeaderMap::new(), Some(object)).await
    }

    /// Objects of a kind.
    pub async fn list_objects(&self, kind: &str) -> Result<ObjectList, Error> {
        self.get(&format!("/objects/{kind}")).await
    }

    /// One object.
    pub async fn get_object(&self, kind: &str, name: &str) -> Result<Value, Error> {
        self.get(&object_path(kind, name)).await
    }

    /// Deletes an object; answers with what is left of it until it is gone.
    pub async fn delete_object(&self, kind: &str, name: &str) -> Result<Value, Error> {
        let url = self.admin_url(&object_path(kind, name));
        self.json(Method::DELETE, url, HeaderMap::new(), None::<&()>)
            .await
    }

    /// Groups with a member on that node.
    pub async fn list_groups(&self) -> Result<GroupList, Error> {
        self.get("/groups").await
    }

    /// One group.
    pub async fn get_group(&self, name: &GroupName) -> Result<Group, Error> {
        self.get(&format!("/groups/{name}")).await
    }

    /// Changes what members of a group are; answers with it.
    pub async fn change_members(&self, name: &GroupName, change: &ChangeMembers) -> Result<Group, Error> {
        let url = self.admin_url(&format!("/groups/{name}/members"));
        self.json(Method::PUT, url, HeaderMap::new(), Some(change)).await
    }

    /// Goes on ending a group that holds no databases: to be repeated until the answer says `ended`.
    pub async fn end_group(&self, name: &GroupName) -> Result<Group, Error> {
        let url = self.admin_url(&format!("/groups/{name}"));
        self.json(Method::DELETE, url, HeaderMap::new(), None::<&()>)
            .await
    }

    /// Removes a member from a group, for good; answers with it.
    pub async fn remove_member(&self, name: &GroupName, member: NodeId) -> Result<Group, Error> {
        let url = self.admin_url(&format!("/groups/{name}/members/{member}"));
        self.json(Method::DELETE, url, HeaderMap::new(), None::<&()>)
            .await
    }

    /// Raises a group's format level; answers with it.
    pub async fn change_format_level(&self, name: &GroupName, level: u32) -> Result<Group, Error> {
        let url = self.admin_url(&format!("/groups/{name}/format-level"));
        self.json(
            Method::PUT,
            url,
            HeaderMap::new(),
            Some(&ChangeFormatLevel { level }),
        )
        .await
    }

    /// Lets a member lead its group; answers with it.
    pub async fn change_leader(&self, name: &GroupName, node: NodeId) -> Result<Group, Error> {
        let url = self.admin_url(&format!("/groups/{name}/leader"));
        self.json(Method::PUT, url, HeaderMap::new(), Some(&ChangeLeader { node }))
            .await
    }

    /// Nodes.
    pub async fn list_nodes(&self) -> Result<NodeList, Error> {
        self.get("/nodes").await
    }

    /// The node's numbers.
    pub async fn metrics(&self) -> Result<Metrics, Error> {
        self.get("/metrics").await
    }

    /// The same, for a URL whose whole path is the one at which a proxy has the server: it names no database.
    pub fn of_server(self) -> Client {
        Client {
            root: self.root + &self.database,
            database: String::new(),
            ..self
        }
    }

    /// The same, that knows whether the end of its URL is a database, or the path at which a proxy has the server. One request if there is a path.
    ///
    /// INVARIANT: only a server's own answer makes it a database: else `http://proxy/staging/` would have those of `http://proxy/` dropped. Tested by
    /// `behind_a_proxy_commands_reach_the_server_of_their_path`.
    /// LIMIT: a path that the proxy has no route for, and gives to the server at `/`, is taken for a database of that one.
    pub async fn located(self) -> Result<Client, Error> {
        if self.database.is_empty() {
            return Ok(self);
        }
        let whole = self.clone().of_server();
        match whole.list_nodes().await {
            Err(error) if error.code() == Some(Code::NotFound) => Ok(self),
            Err(error)
                if !matches!(
                    error.kind(),
                    Kind::Unauthenticated | Kind::Forbidden | Kind::NotFound
                ) =>
            {
                Err(error)
            }
            Ok(_) | Err(_) => Ok(whole),
        }
    }

    pub(super) async fn get<T: serde::de::DeserializeOwned>(&self, path: &str) -> Result<T, Error> {
        self.json(Method::GET, self.admin_url(path), HeaderMap::new(), None::<&()>)
            .await
    }

    pub(super) fn admin_url(&self, path: &str) -> String {
        format!("{}{ROOT}{path}", self.root)
    }
}

/// Apart, because what writes parameters cannot be held by a call that goes from thread to thread.
/// Names come from people here, and may hold anything.
fn object_path(kind: &str, name: &str) -> String {
    // Of forms, where a space is a plus; in a path it is none.
    let encoded = |text: &str| {
        let text: String = form_urlencoded::byte_serialize(text.as_bytes()).collect();
        text.replace('+', "%20")
    };
    format!("/objects/{}/{}", encoded(kind), encoded(name))
}

fn list_path(query: &ListDatabases) -> String {
    let mut parameters = Serializer::new(String::new());
    if query.include_deleted {
        parameters.append_pair("include_deleted", "true");
    }
    if let Some(after) = &query.after {
        parameters.append_pair("after", after);
    }
    if let Some(limit) = query.limit {
        parameters.append_pair("limit", &limit.to_string());
    }
    format!("/databases?{}", parameters.finish())
}
