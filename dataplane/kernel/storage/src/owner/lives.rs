//! Leads from an id that a database had before an undrop to the id that it has now.
//!
//! A server of a fleet needs that for a token, a branch or a saga that names the earlier id, and the owner
//! chain of that id ends with the drop. So each id of an undropped database has a record with the database's
//! name and its first id. The name leads to its last holder, which continues the database if it has the same
//! first id.
//!
//! The records are never deleted, because a token need not expire.

use super::{Chains, Error, record};
use object_store::path::Path;
use orion_api::{DatabaseId, DatabaseName};
use serde::{Deserialize, Serialize};

/// What all ids of one database have in common.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
struct Life {
    name: DatabaseName,
    first_id: DatabaseId,
}

impl Chains {
    /// Records that `id` belongs to the database that was created as `first_id`. Idempotent.
    pub async fn note_life(
        &self,
        id: DatabaseId,
        name: &DatabaseName,
        first_id: DatabaseId,
    ) -> Result<(), Error> {
        let path = path(id);
        let life = Life {
            name: name.clone(),
            first_id,
        };
        self.store()
            .put_if_absent(&path, record::encode(&path, &life))
            .await?;
        Ok(())
    }

    /// The last id of the database that has had this one. One request if that database was never undropped.
    pub async fn last_id(&self, id: DatabaseId) -> Result<DatabaseId, Error> {
        let Some(life) = self.life_of(id).await? else {
            return Ok(id);
        };
        let Some(claim) = self.last_claim(&life.name).await? else {
            return Ok(id);
        };
        let is_continued = self.life_of(claim.database).await? == Some(life);
        Ok(if is_continued { claim.database } else { id })
    }

    async fn life_of(&self, id: DatabaseId) -> Result<Option<Life>, Error> {
        let path = path(id);
        let found = self.store().get(&path).await?;
        found.map(|found| record::decode(&path, &found)).transpose()
    }
}

fn path(id: DatabaseId) -> Path {
    Path::from(format!("undropped/{id}"))
}
