//! The quotas and the block of a Database.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How much the clients of a database may use. A month is a calendar month in UTC.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Quotas {
    /// After this many rows read in a month, all requests fail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub rows_read_per_month: Option<i64>,
    /// After this many rows written in a month, writes fail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub rows_written_per_month: Option<i64>,
    /// Requests beyond this rate fail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub requests_per_second: Option<i64>,
}

/// Makes the requests of a database's clients fail.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Block {
    /// Which requests fail.
    pub scope: BlockScope,
    /// One line that clients get with the error.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 512))]
    pub reason: String,
}

/// Which requests a block refuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum BlockScope {
    /// Writes.
    Writes,
    /// Reads and writes.
    All,
}
