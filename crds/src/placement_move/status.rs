//! The status of a PlacementMove.

use crate::Condition;
use crate::reference::GroupRef;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The progress of a move.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PlacementMoveStatus {
    /// A one-word summary of the progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<Phase>,
    /// The `metadata.generation` that this status is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// A one-sentence explanation of the phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub message: Option<String>,
    /// The conditions Accepted, Fenced and Complete, and Reconciling or Stalled.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
    /// Name of the database in its group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    pub database: Option<String>,
    /// The id of the database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 36))]
    pub database_id: Option<String>,
    /// The group that the database leaves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<GroupRef>,
    /// The database's ownership epoch before the move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_epoch: Option<i64>,
    /// The last version before the fence, or the last version that a promotion has recovered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fenced_version: Option<i64>,
    /// After a promotion from a dead group: the database has every write acknowledged before this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub complete_until: Option<String>,
    /// Not set, because a dead group cannot report its last version. See `completeUntil`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_versions: Option<i64>,
    /// How long requests were held.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub pause: Option<String>,
    /// Bytes that were copied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub copied: Option<String>,
    /// The size of the database, if the move copies it to another object-store root.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub total: Option<String>,
    /// The number of objects that did not have to be copied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub objects_reused: Option<i64>,
    /// The number of attempts at a step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attempts: Option<i64>,
    /// The `spec.repair.id` that was last applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 36))]
    pub handled_repair: Option<String>,
    /// When the move started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub started_at: Option<String>,
    /// When the move finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub finished_at: Option<String>,
    /// The steps of the move, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub history: Vec<Step>,
}

/// A one-word summary of a move's progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum Phase {
    /// The move waits for a prerequisite.
    Pending,
    /// The move is validated and recorded.
    Planned,
    /// The target is warming up while the source still serves.
    Preparing,
    /// The source accepts no more writes.
    Fenced,
    /// The database is being copied.
    Cloning,
    /// The target is applying the latest commits.
    CatchingUp,
    /// Ownership is being transferred.
    Switching,
    /// The target serves the database.
    Completed,
    /// The move was cancelled, and the source serves the database.
    Cancelled,
    /// The move was refused or abandoned, and the database has not moved.
    Failed,
}

/// One step of a move.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Step {
    /// The phase that started.
    #[schemars(length(max = 16))]
    pub phase: String,
    /// When the phase started.
    #[schemars(extend("format" = "date-time"))]
    pub at: String,
    /// A machine-readable reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub reason: Option<String>,
    /// A human-readable explanation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub message: Option<String>,
}

/// Types of a move's conditions.
pub mod type_ {
    /// Both groups have accepted the move.
    pub const ACCEPTED: &str = "Accepted";
    /// Writes to the database wait for the move.
    pub const FENCED: &str = "Fenced";
    /// The target group owns the database.
    pub const COMPLETE: &str = "Complete";
}

/// Reasons of a move's conditions. Each has a chapter in docs/operate/runbook.md, and a test says so.
pub mod reason {
    /// No action is needed.
    pub const AS_WISHED: &str = "AsWished";
    /// The database does not exist, or has not been created yet.
    pub const DATABASE_MISSING: &str = "DatabaseMissing";
    /// One of the two groups does not exist.
    pub const GROUP_MISSING: &str = "GroupMissing";
    /// One of the two groups does not admit the namespace.
    pub const NAMESPACE_REFUSED: &str = "NamespaceRefused";
    /// The target is not schedulable, is being drained, or is being deleted.
    pub const GROUP_CLOSED: &str = "GroupClosed";
    /// One of the two groups does not answer.
    pub const GROUP_NOT_READY: &str = "GroupNotReady";
    /// The target has reached its limit of databases.
    pub const NO_ROOM: &str = "NoRoom";
    /// The request needs one object-store root, which the groups do not share, or they have the same name.
    pub const OTHER_ROOT: &str = "OtherRoot";
    /// The groups differ in `auth.mode` or `tls.clients`.
    pub const OTHER_AUTH: &str = "OtherAuth";
    /// The target does not serve one of the source's `protocols`.
    pub const PROTOCOL_MISSING: &str = "ProtocolMissing";
    /// One of the two groups writes a format level without moves.
    pub const FORMAT_PENDING: &str = "FormatPending";
    /// Another move of the database is running, or has taken it elsewhere.
    pub const OTHER_MOVE: &str = "OtherMove";
    /// The database's objects in the object store are damaged.
    pub const CORRUPT: &str = "Corrupt";
    /// One of the two groups refuses the request for another reason.
    pub const REFUSED: &str = "Refused";
    /// The spec asks for something that this version cannot do.
    pub const NOT_SUPPORTED: &str = "NotSupported";
    /// The move is starting or running.
    pub const MOVING: &str = "Moving";
    /// The move was cancelled, and the source still owns the database.
    pub const MOVE_CANCELLED: &str = "MoveCancelled";
    /// The move was given up, and the source still owns the database.
    pub const MOVE_FAILED: &str = "MoveFailed";
}
