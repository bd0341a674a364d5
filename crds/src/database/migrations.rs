//! The schema migrations of a Database, in its spec and in its status.

use crate::reference::LocalRef;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Where a database's migrations are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MigrationSource {
    /// A ConfigMap in this namespace, with one key for each SQL file. The key `billing--001_tax.sql` stands
    /// for the file `001_tax.sql` of the feature `billing`.
    pub config_map: LocalRef,
}

/// Identifies a set of migrations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MigrationSummary {
    /// The number of files.
    pub files: u32,
    /// The file that sorts last, not counting repeatable ones.
    #[schemars(length(max = 253))]
    pub last: String,
    /// A SHA-256 of the names and contents of all files.
    #[schemars(length(max = 64))]
    pub checksum: String,
}
