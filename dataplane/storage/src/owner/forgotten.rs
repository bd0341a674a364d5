//! Ids that a group has used, and keeps no tombstone of.

use super::{Chains, Error, record};
use object_store::path::Path;
use orion_api::{DatabaseId, DatabaseName, GroupName};

impl Chains {
    /// Says that `group` had this database. Its name is written down for people. May be repeated.
    pub async fn note_forgotten(
        &self,
        group: &GroupName,
        database: DatabaseId,
        name: &DatabaseName,
    ) -> Result<(), Error> {
        let path = path(group, database);
        let content = record::encode(&path, name);
        self.store().put_if_absent(&path, content).await?;
        Ok(())
    }

    /// Whether that was said. One request.
    pub async fn is_forgotten(&self, group: &GroupName, database: DatabaseId) -> Result<bool, Error> {
        Ok(self.store().get(&path(group, database)).await?.is_some())
    }
}

fn path(group: &GroupName, database: DatabaseId) -> Path {
    Path::from(format!("groups/{group}/forgotten/{database}"))
}
