//! Records the database ids that a group has used and whose tombstones it no longer keeps.

use super::{Chains, Error, record};
use object_store::path::Path;
use orion_api::{DatabaseId, DatabaseName, GroupName};

impl Chains {
    /// Records that `group` once had this database. The name is stored only for human readers. Idempotent.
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

    /// Whether [`Chains::note_forgotten`] recorded this database. One request.
    pub async fn is_forgotten(&self, group: &GroupName, database: DatabaseId) -> Result<bool, Error> {
        Ok(self.store().get(&path(group, database)).await?.is_some())
    }
}

fn path(group: &GroupName, database: DatabaseId) -> Path {
    Path::from(format!("groups/{group}/forgotten/{database}"))
}
