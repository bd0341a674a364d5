//! Records the log archives that outlive their groups, because other groups restore databases from them.
//!
//! ```text
//! history/records/<group>/<id>       a `Retained`
//! history/objects/<group>/<id>/…     the copy of an ended group's archive, below its original paths
//! ```

use super::{Chains, Error, Taking, record};
use object_store::path::Path;
use orion_api::{DatabaseId, Epoch, GroupName, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A log archive that no group maintains.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retained {
    /// The group that wrote it.
    pub group: GroupName,
    /// Where it is.
    pub location: Location,
    /// The databases that may need it, each with its last epoch in the group.
    pub databases: BTreeMap<DatabaseId, Epoch>,
    /// When no restorable time needs it any more under the retention at its end, in Unix milliseconds.
    pub delete_at_ms: u64,
    /// The numbers of an ended group's packs, which are deleted with its archive. Since level 7.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub packs: Vec<Epoch>,
}

/// Where a retained archive is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Location {
    /// The group was taken over, and its archive stays where it was.
    InPlace(Taking),
    /// The group of this founder has ended. Its archive was copied, so that a new group can take the name.
    Copied(NodeId),
}

impl Retained {
    /// The prefix of the copy, if there is one.
    pub fn folder(&self) -> Option<Path> {
        matches!(self.location, Location::Copied(_)).then(|| self.path("objects"))
    }

    fn path(&self, area: &str) -> Path {
        let id = match &self.location {
            Location::InPlace(taking) => taking.operation.to_string(),
            Location::Copied(founder) => founder.to_string(),
        };
        Path::from_iter(["history", area, self.group.as_str(), &id])
    }
}

impl Chains {
    /// Writes the record, unless this archive has one.
    pub async fn retain(&self, retained: &Retained) -> Result<(), Error> {
        let path = retained.path("records");
        let content = record::encode(&path, retained);
        self.store().put_if_absent(&path, content).await?;
        Ok(())
    }

    /// Whether this archive has a record. One request.
    pub async fn is_retained(&self, retained: &Retained) -> Result<bool, Error> {
        Ok(self.store().get(&retained.path("records")).await?.is_some())
    }

    /// When the record was written, which was after the last change in its archive. One request.
    pub async fn retained_since_ms(&self, retained: &Retained) -> Result<Option<u64>, Error> {
        Ok(self.store().written_at_ms(&retained.path("records")).await?)
    }

    /// The records of the groups with this name, or of all groups. One request if there are none.
    pub async fn retained(&self, group: Option<&GroupName>) -> Result<Vec<Retained>, Error> {
        let parts = ["history", "records"].into_iter();
        let prefix = Path::from_iter(parts.chain(group.map(GroupName::as_str)));
        let mut all = Vec::new();
        for path in self.store().list(&prefix).await? {
            if let Some(found) = self.store().get(&path).await? {
                all.push(record::decode(&path, &found)?);
            }
        }
        Ok(all)
    }

    /// Deletes the record, after its archive was deleted.
    pub async fn forget_retained(&self, retained: &Retained) -> Result<(), Error> {
        Ok(self.store().delete_all(vec![retained.path("records")]).await?)
    }
}
