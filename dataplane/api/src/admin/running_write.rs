//! The write that a database is busy with.

use serde::{Deserialize, Serialize};
use std::fmt;
use utoipa::ToSchema;

/// Reply of `GET` and `DELETE /databases/{name}/running-write`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WriteActivity {
    /// The write that other writes wait for. Absent if there is none that takes longer than a moment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write: Option<RunningWrite>,
}

/// A transaction that holds the write lock, or whose commit is being written to the object store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RunningWrite {
    /// The kind of its latest write, such as `CREATE INDEX`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub statement: Option<String>,
    /// The time since its first write began.
    pub running_ms: u64,
    /// The size of the database's temporary files, which hold its sorts, its journal and its changed pages.
    pub temp_bytes: u64,
    /// How much of its commit has been written. Absent until the commit begins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stored_bytes: Option<u64>,
    /// The size of its commit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total_bytes: Option<u64>,
}

impl fmt::Display for RunningWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a write")?;
        if let Some(statement) = &self.statement {
            write!(f, " ({statement})")?;
        }
        write!(f, " that has run for {} s", self.running_ms / 1000)?;
        match self.stored_bytes.zip(self.total_bytes) {
            Some((stored, total)) => {
                write!(
                    f,
                    " and has stored {} of the {} MiB of its commit",
                    stored >> 20,
                    total >> 20
                )
            }
            None if self.temp_bytes >> 20 > 0 => {
                write!(f, " and has {} MiB in temporary files", self.temp_bytes >> 20)
            }
            None => Ok(()),
        }
    }
}
