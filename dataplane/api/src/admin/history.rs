//! Restores, branches, verifications and rebuilds, and the history of a database that they read.
//!
//! Each of these is a [`Job`] on the leader of a group. The request that starts a job also polls it: repeat
//! the request until the job has ended. After a change of leader, the next repetition starts the job again.

use super::{CreateDatabase, Durability};
use crate::error::ErrorBody;
use crate::{DatabaseId, DatabaseName, Version};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

/// Body of `POST /restores`. It creates a database from the present or an earlier state of another one in the
/// same object-store root. The last state of a dropped database under its own name is an undrop: the result
/// has the tokens, the usage and all settings of its source, and its actions go on.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[serde(expecting = "an object with a database and a source")]
pub struct StartRestore {
    /// The database to create. Its idempotency key is required, and identifies the job. Without a group, it
    /// goes to the source's group if this node hosts that. Without limits, it gets the source's if this node
    /// knows them.
    pub database: CreateDatabase,
    /// The database to copy.
    pub source: RestoreSource,
    /// Copies the source with every write that was acknowledged before this Unix time in milliseconds, and
    /// none that began later. If neither this nor `version` is given, the newest state is copied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_ms: Option<u64>,
    /// Copies this version of the source. With `time_ms`, it must be a version that the source had after that
    /// time. It is required for a live source on other servers, whose newest version this node cannot know.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u64>)]
    pub version: Option<Version>,
    /// Copies all pages. Otherwise the new database shares its source's objects where it can.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub copy: bool,
    /// Drops the new database this long after its creation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
    /// Takes the schema, the history of its migrations and the procedures, but no rows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub schema_only: bool,
    /// The durability of the new database. By default it has its source's, and a group that cannot give that
    /// refuses the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub durability: Option<Durability>,
}

/// Body of `PUT /databases/{name}/restores/{job}`. It gives a database, or one of its tables, another state.
/// The database keeps its id and its settings, and the state before stays restorable.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[serde(expecting = "an object with time_ms, version or from_parent")]
pub struct RestoreInPlace {
    /// The id that the database must have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = "uuid")]
    pub database_id: Option<DatabaseId>,
    /// Restores every write that was acknowledged before this Unix time in milliseconds, and none that began
    /// later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_ms: Option<u64>,
    /// Restores this version. It is required for a parent on other servers, as in a restore to a new
    /// database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u64>)]
    pub version: Option<Version>,
    /// Takes the state from the parent of a branch. Without a time or a version, that is its present state.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub from_parent: bool,
    /// Restores only this table, with its indexes and triggers. It replaces the present table of that name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub table: Option<String>,
    /// With `table`: creates the table under this new name, and replaces nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new_table: Option<String>,
}

/// Selects the database that a restore copies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RestoreSource {
    /// The database that had this name at the requested time, or else the last one that had it.
    #[schema(value_type = String)]
    Name(DatabaseName),
    /// The database with this id. It may have been dropped, or belong to a group on other servers.
    #[schema(value_type = String)]
    Id(DatabaseId),
    /// The last dropped database of this name. The copy also gets its policies and token keys.
    #[schema(value_type = String)]
    Dropped(DatabaseName),
}

/// The state of a restore, a verification or a rebuild. A job is cancelled if nobody polls it for two minutes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Job {
    /// The current phase.
    pub phase: JobPhase,
    /// The bytes that the current phase has processed.
    pub done_bytes: u64,
    /// The size of the database, once it is known.
    pub total_bytes: u64,
    /// The version of the source that was copied, verified or rebuilt, once it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u64>)]
    pub version: Option<Version>,
    /// For a restore in place, the version that it has replaced. Restoring that version undoes the job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u64>)]
    pub replaced_version: Option<Version>,
    /// Whether the result shares objects with its source.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shares_objects: bool,
    /// The damage that a completed verification has found. The list is empty for a sound database.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<String>,
    /// The error, if the job failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<ErrorBody>,
}

/// The phases of a [`Job`], in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum JobPhase {
    /// The job waits for other jobs of the node.
    #[default]
    Queued,
    /// The server reads the pages into a temporary file.
    Reading,
    /// The server applies commits from the log archive to the file.
    Replaying,
    /// SQLite checks the file.
    Checking,
    /// The server writes the pages to the object store.
    Storing,
    /// The job is done.
    Completed,
    /// The job failed and has changed nothing, unless the error is `ORION_COMMIT_UNKNOWN`.
    Failed,
}

impl JobPhase {
    /// Whether this is a final phase.
    pub fn has_ended(self) -> bool {
        matches!(self, JobPhase::Completed | JobPhase::Failed)
    }

    /// The name on the wire.
    pub fn as_str(self) -> &'static str {
        match self {
            JobPhase::Queued => "queued",
            JobPhase::Reading => "reading",
            JobPhase::Replaying => "replaying",
            JobPhase::Checking => "checking",
            JobPhase::Storing => "storing",
            JobPhase::Completed => "completed",
            JobPhase::Failed => "failed",
        }
    }
}

/// Query of `GET /databases/{name}/history`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct GetHistory {
    /// Accept an answer that the node computed up to this long ago. A new one costs a few requests to the
    /// object store. Default: 0.
    #[serde(default)]
    pub max_age_ms: u64,
}

/// The period to which a database can be restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct History {
    /// The id of the database.
    #[schema(value_type = String, format = "uuid")]
    pub database_id: DatabaseId,
    /// The earliest time that can be restored, as Unix time in milliseconds. It is a whole second, and absent
    /// if no time can be restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earliest_ms: Option<u64>,
    /// When the database was dropped. It is absent for a live database, whose history reaches the present.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latest_ms: Option<u64>,
    /// The size of the tables in the object store that the present state takes from other databases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared_bytes: Option<u64>,
    /// The size of its other tables. Both sizes are absent if `max_age_ms` is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub own_bytes: Option<u64>,
}
