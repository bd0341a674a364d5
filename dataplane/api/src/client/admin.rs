//! Calls of the admin API.

use bytes::Bytes;
use http::{HeaderMap, Method};
use serde_json::Value;
use url::form_urlencoded;

use super::{Client, Error, parsed};
use crate::admin::{
    AppliedObject, ChangeDatabase, ChangeFormatLevel, ChangeLeader, CreateDatabase, Database, DatabaseList,
    Group, ListDatabases, ObjectList, ROOT,
};
use crate::{Code, DatabaseId, DatabaseName, GroupName, Kind, NodeId};

impl Client {
    /// One page of the databases.
    pub async fn list_databases(&self, query: &ListDatabases) -> Result<DatabaseList, Error> {
        self.get(&query.path()).await
    }

    /// All databases, page by page. Together the pages may be as large as one reply ([`Client::taking`]).
    pub async fn all_databases(&self, include_deleted: bool) -> Result<Vec<Database>, Error> {
        let query = ListDatabases {
            include_deleted,
            ..ListDatabases::default()
        };
        Ok(self.all_pages(query).await?.databases)
    }

    /// All pages of a list as one, within the same limit.
    pub async fn all_pages(&self, mut query: ListDatabases) -> Result<DatabaseList, Error> {
        let mut all = DatabaseList::default();
        let mut bytes_left = self.reply_bytes_max;
        loop {
            let path = format!("{ROOT}{}", query.path());
            let text = self.clone().taking(bytes_left).text(&path).await?;
            bytes_left -= text.len();
            let page: DatabaseList = parsed(text.as_bytes())?;
            all.databases.extend(page.databases);
            all.missing_groups
                .retain(|group| !page.missing_groups.contains(group));
            all.missing_groups.extend(page.missing_groups);
            if page.next.is_none() || page.next == query.after {
                return Ok(all);
            }
            query.after = page.next;
        }
    }

    /// Creates a database, or returns it if it already exists with the same settings.
    pub async fn create_database(&self, request: &CreateDatabase) -> Result<Database, Error> {
        self.json(
            Method::POST,
            self.admin_url("/databases"),
            HeaderMap::new(),
            Some(request),
        )
        .await
    }

    /// Streams one version of the database to `take` as an SQLite file. The file is complete if no error is
    /// returned.
    pub async fn copy_database(
        &self,
        name: &DatabaseName,
        take: impl FnMut(Bytes) -> std::io::Result<()>,
    ) -> Result<(), Error> {
        let url = self.admin_url(&format!("/databases/{name}/file"));
        self.download(url, take).await
    }

    /// Like [`Client::copy_database`], for an earlier state.
    pub async fn copy_earlier_state(
        &self,
        name: &DatabaseName,
        moment: crate::Moment,
        take: impl FnMut(Bytes) -> std::io::Result<()>,
    ) -> Result<(), Error> {
        let url = self.admin_url(&format!("/databases/{name}/states/{moment}/file"));
        self.download(url, take).await
    }

    /// Like [`Client::change_database`], but only if the database has this id.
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

    /// Like [`Client::drop_database`], but only if the database has this id. Safe to retry.
    pub async fn drop_database_by_id(&self, name: &DatabaseName, id: DatabaseId) -> Result<Database, Error> {
        let url = self.admin_url(&format!("/databases/{name}?id={id}"));
        self.json(Method::DELETE, url, HeaderMap::new(), None::<&()>)
            .await
    }

    /// Like [`Client::end_group`], with the request's options.
    pub async fn end_group_with(
        &self,
        name: &crate::GroupName,
        request: crate::admin::EndGroup,
    ) -> Result<crate::admin::Group, Error> {
        let url = self.admin_url(&format!("/groups/{name}?purge_dropped={}", request.purge_dropped));
        self.json(Method::DELETE, url, HeaderMap::new(), None::<&()>)
            .await
    }

    /// Drops the database with this id, deletes its objects and destroys its key. Safe to retry.
    pub async fn erase_database(
        &self,
        name: &DatabaseName,
        id: DatabaseId,
    ) -> Result<crate::admin::Erasure, Error> {
        let url = self.admin_url(&format!("/databases/{name}/erase?id={id}"));
        self.json(Method::POST, url, HeaderMap::new(), None::<&()>).await
    }

    /// Applies the complete manifest `object`. `kind` is the path segment of its kind, such as `databases`.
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

    /// Deletes an object and returns its state while the deletion is in progress.
    pub async fn delete_object(&self, kind: &str, name: &str) -> Result<Value, Error> {
        let url = self.admin_url(&object_path(kind, name));
        self.json(Method::DELETE, url, HeaderMap::new(), None::<&()>)
            .await
    }

    /// Raises the format level and returns the group.
    pub async fn change_format_level(&self, name: &GroupName, level: u32) -> Result<Group, Error> {
        self.put_format_level(name, &ChangeFormatLevel { level }).await
    }

    /// Transfers leadership to `node` and returns the group.
    pub async fn change_leader(&self, name: &GroupName, node: NodeId) -> Result<Group, Error> {
        self.put_leader(name, &ChangeLeader { node }).await
    }

    /// Treats the whole URL path as a proxy prefix, so that the client selects no database.
    pub fn of_server(self) -> Client {
        Client {
            root: self.root + &self.database,
            database: String::new(),
            ..self
        }
    }

    /// Determines whether the last segment of the URL is a database name or part of a proxy prefix. Sends one
    /// request if the URL has a path.
    ///
    /// INVARIANT: the segment counts as a database only if an Orion server's own response shows that it is
    /// one. Otherwise a command for `http://proxy/staging/` could drop databases of `http://proxy/`.
    /// Tested by `behind_a_proxy_commands_reach_the_server_of_their_path`.
    /// LIMIT: if the proxy has no route for the path and falls back to the server at `/`, the path is treated
    /// as a database of that server.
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

    pub(super) async fn get<T: crate::json::FromJson>(&self, path: &str) -> Result<T, Error> {
        self.json(Method::GET, self.admin_url(path), HeaderMap::new(), None::<&()>)
            .await
    }

    pub(super) fn admin_url(&self, path: &str) -> String {
        format!("{}{ROOT}{path}", self.root)
    }
}

/// Builds the path of an object. The names are user input, so they are percent-encoded.
fn object_path(kind: &str, name: &str) -> String {
    // Form encoding writes a space as `+`, which is a literal plus in a path.
    let encoded = |text: &str| {
        let text: String = form_urlencoded::byte_serialize(text.as_bytes()).collect();
        text.replace('+', "%20")
    };
    format!("/objects/{}/{}", encoded(kind), encoded(name))
}
