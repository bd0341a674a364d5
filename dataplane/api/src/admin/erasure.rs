//! The report of an erasure.

use crate::{DatabaseId, DatabaseName};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Response of `POST /databases/{name}/erase`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Erasure {
    /// The name that the database had.
    #[schema(value_type = String, example = "appdb")]
    pub database: DatabaseName,
    /// The id of the database.
    #[schema(value_type = String, format = "uuid")]
    pub database_id: DatabaseId,
    /// When the erasure was first requested, as Unix time in milliseconds.
    pub erased_at_ms: u64,
    /// Whether the database had an encryption key, which is now destroyed.
    pub key_destroyed: bool,
    /// The places where its data may still be readable.
    pub remains: Vec<Remainder>,
}

/// A place where data of an erased database may still be readable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Remainder {
    /// The kind of place.
    pub kind: RemainderKind,
    /// What remains, and what to do about it.
    pub message: String,
    /// When Orion will have removed it, as Unix time in milliseconds, provided that the group keeps running.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ms: Option<u64>,
}

/// The kind of a [`Remainder`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RemainderKind {
    /// Unencrypted changes in the log archive.
    Archive,
    /// Unencrypted data in the members' log files and disk caches.
    Disks,
    /// Another database that may have the same rows.
    Copy,
    /// A standby in another object-store root, until its next refresh.
    Standby,
    /// The object-store root that the database has moved from.
    OtherRoot,
    /// Object versions, backups, exports and other places that Orion does not manage.
    Outside,
}
