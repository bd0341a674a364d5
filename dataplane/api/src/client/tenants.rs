//! Calls of the admin API for tenants: their search, their tokens and their usage.

use super::{Client, Error};
use crate::admin::{CreateToken, Database, DatabaseSearch, GetUsage, SearchDatabases, Status, Token, Usage};
use crate::{DatabaseId, DatabaseName};
use http::{HeaderMap, Method};

impl Client {
    /// Searches the databases of the server or the fleet.
    pub async fn search_databases(&self, query: &SearchDatabases) -> Result<DatabaseSearch, Error> {
        self.get(&query.path()).await
    }

    /// The database with this id, unless it was dropped or the token may not see it.
    pub async fn database_with_id(&self, id: DatabaseId) -> Result<Option<Database>, Error> {
        let query = SearchDatabases {
            id: Some(id),
            ..SearchDatabases::default()
        };
        Ok(self
            .search_databases(&query)
            .await?
            .databases
            .pop()
            .map(|found| found.database))
    }

    /// The groups, moves and standbys of the server or the fleet.
    pub async fn status(&self) -> Result<Status, Error> {
        self.get("/status").await
    }

    /// Has the server sign a token for a database. Without a name, the token is for all databases that this
    /// client may manage.
    pub async fn create_token(
        &self,
        name: Option<&DatabaseName>,
        request: &CreateToken,
    ) -> Result<Token, Error> {
        let path = name.map_or_else(
            || "/tokens".to_owned(),
            |name| format!("/databases/{name}/tokens"),
        );
        self.call(Method::POST, &path, request).await
    }

    /// What the clients of a database have used.
    pub async fn usage(&self, name: &DatabaseName, query: GetUsage) -> Result<Usage, Error> {
        let times = [("from_ms", query.from_ms), ("to_ms", query.to_ms)].into_iter();
        let times = times.filter_map(|(name, ms)| Some(format!("{name}={}", ms?)));
        let fields = Vec::from_iter(times.chain(query.id.map(|id| format!("id={id}"))));
        self.get(&format!("/databases/{name}/usage?{}", fields.join("&")))
            .await
    }

    /// Creates a database by the server's rule for its name, unless the name has or had a database. A token
    /// for that name is enough.
    pub async fn create_by_rule(&self, name: &DatabaseName) -> Result<Database, Error> {
        let url = self.admin_url(&format!("/databases/{name}/first-use"));
        self.json(Method::POST, url, HeaderMap::new(), None::<&()>).await
    }
}
