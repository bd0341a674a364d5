//! The settings that groups keep about copies between object-store roots. Since level 5.
//!
//! The source keeps a [`GrantRecord`] and a [`Departure`]. The target keeps a [`Mirror`], which requests
//! write, and a [`CopyState`], which only the task that copies writes.

use super::{Catalog, Setting};
use orion_api::admin::{OperationId, RemoteSource};
use orion_api::{DatabaseId, DatabaseName, Epoch, GroupName, Version};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// Permits one group to copy one database. Its name in the catalog is [`GrantRecord::key`].
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantRecord {
    /// The database that may be copied.
    pub database: DatabaseId,
    /// The group that may copy it.
    pub group: GroupName,
    /// The random bearer token.
    pub token: String,
    /// When the token stops giving access to pages, in Unix milliseconds.
    pub expires_at_ms: Option<u64>,
}

impl Setting for GrantRecord {
    const KIND: &str = "_grants";
}

impl GrantRecord {
    /// The name of the grant of `database` for `group`.
    pub fn key(database: DatabaseId, group: &GroupName) -> String {
        format!("{database}/{group}")
    }
}

/// Lists the bases that stay behind if a database leaves this root. Its name is [`Departure::key`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Departure {
    /// The id of the database.
    pub database: DatabaseId,
    /// The name of the database.
    pub name: DatabaseName,
    /// Its last epoch in this root.
    pub epoch: Epoch,
    /// The numbers of its bases.
    pub bases: Vec<Epoch>,
    /// When the bases are to be deleted, in Unix milliseconds.
    pub delete_at_ms: u64,
}

impl Setting for Departure {
    const KIND: &str = "_departures";
}

impl Departure {
    /// The name of this setting.
    pub fn key(&self) -> String {
        format!("{}/{}", self.database, self.epoch)
    }
}

/// Declares that this group copies a database from another root. Its name is the database's id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mirror {
    /// The id of the database.
    pub database: DatabaseId,
    /// The name of the database.
    pub name: DatabaseName,
    /// The group that owns the database.
    pub source_group: GroupName,
    /// The database's epoch there when the mirror was last declared.
    pub source_epoch: Epoch,
    /// How to reach that group.
    pub source: RemoteSource,
    /// Whether the source requires tokens.
    pub requires_tokens: bool,
    /// The interval between two refreshes, if the copy is a standby.
    pub refresh_interval_ms: Option<u64>,
    /// When the group first began to copy this database, in Unix milliseconds. It orders namesakes.
    pub created_at_ms: u64,
    /// The move that uses the copy, until its end has been dealt with.
    pub operation: Option<OperationId>,
}

impl Setting for Mirror {
    const KIND: &str = "_mirrors";
}

/// The base that a [`Mirror`] fills. Its name is the database's id. It is logged before the base has any object,
/// and removed after the last one is deleted or the database has arrived.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyState {
    /// The number of the base.
    pub base: Epoch,
    /// The position from which the copy continues. Empty at the start.
    pub cursor: String,
    /// The checkpoint that has everything before the cursor.
    pub checkpoint: Option<Uuid>,
    /// The newest state that is a version of the database.
    pub exact: Option<ExactCopy>,
    /// Why the last refresh failed.
    pub error: Option<String>,
    /// The base is being deleted.
    pub is_abandoned: bool,
}

impl Setting for CopyState {
    const KIND: &str = "_copies";
}

/// A copy that equals one version of its source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExactCopy {
    /// The epoch of the source.
    pub epoch: Epoch,
    /// The version.
    pub version: Version,
    /// The checkpoint that has the version. `None` if the database was never written.
    pub checkpoint: Option<Uuid>,
    /// The source's offer for the version, as [text](orion_core::transfer::to_text).
    pub offer: String,
    /// The public keys that the source's group verifies tokens with.
    pub token_keys: Vec<String>,
    /// The copy has every write that was acknowledged before this time, in Unix milliseconds.
    pub complete_until_ms: u64,
}

impl Catalog {
    /// The databases that have a mirror or a copy.
    pub fn copied(&self) -> Vec<DatabaseId> {
        let objects = [Mirror::KIND, CopyState::KIND].map(|kind| self.objects.of_kind(kind));
        let ids = objects.iter().flatten();
        ids.filter_map(|object| object.key.name.parse().ok()).collect()
    }

    /// The mirror of a database.
    pub fn mirror(&self, database: DatabaseId) -> Option<Mirror> {
        self.setting(&database.to_string())
    }

    /// The state of a database's copy.
    pub fn copy_state(&self, database: DatabaseId) -> Option<CopyState> {
        self.setting(&database.to_string())
    }
}
