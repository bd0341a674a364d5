//! Imports: an SQLite file that is uploaded in parts, checked, and stored page for page as a new database.

use super::CreateDatabase;
use crate::error::ErrorBody;
use crate::{DatabaseId, GroupName};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

/// The format level that a group needs before it accepts imports.
pub const IMPORT_FORMAT: u32 = 5;

/// The size of every part but the last. Proxies accept a body of this size by default.
pub const IMPORT_PART_BYTES: u64 = 1 << 20;

/// Body of `POST /imports`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[serde(expecting = "an object with database and file_bytes")]
pub struct StartImport {
    /// The database to create. It cannot have an idempotency key.
    pub database: CreateDatabase,
    /// Size of the file in bytes.
    pub file_bytes: u64,
}

/// Query of `PUT /groups/{name}/imports/{id}/parts`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct ImportPart {
    /// Byte offset of the part in the file. Must be a multiple of 1,048,576.
    pub offset: u64,
}

/// An import of an SQLite file. Only the leader that started the import knows about it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Import {
    /// Identifies the import, and becomes the id of the database.
    #[schema(value_type = String, format = "uuid")]
    pub id: DatabaseId,
    /// The group that will own the database.
    #[schema(value_type = String, example = "default")]
    pub group: GroupName,
    /// The current phase.
    pub phase: ImportPhase,
    /// Size of the file in bytes.
    pub file_bytes: u64,
    /// Bytes uploaded or stored so far in the current phase.
    pub done_bytes: u64,
    /// The error, if the import failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<ErrorBody>,
}

/// The phases of an import, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ImportPhase {
    /// The server is waiting for parts. The import fails if no part arrives for two minutes.
    Uploading,
    /// The server checks the structure of the file.
    Checking,
    /// The server writes the pages to the object store.
    Storing,
    /// The database exists.
    Completed,
    /// The import failed or was cancelled. No database exists, unless the error is `ORION_COMMIT_UNKNOWN`.
    Failed,
}

impl ImportPhase {
    /// Whether this is a final phase.
    pub fn has_ended(self) -> bool {
        matches!(self, ImportPhase::Completed | ImportPhase::Failed)
    }
}
