//! Moves of a database between groups: what starts one, and the record that each group keeps of it.
//!
//! A move has a record in its source group and another in its target group, under one [`OperationId`]. The
//! leaders of the two groups carry it out by themselves, so the caller only starts it and watches.

use super::{CopyProgress, Promotion, RemoteSource};
use crate::{DatabaseId, DatabaseName, Epoch, GroupName, NodeId, Version};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The format level that both groups of a move must write.
pub const MOVE_FORMAT: u32 = 5;

/// Names one move. The caller chooses it, which makes every request about the move safe to repeat.
pub type OperationId = uuid::Uuid;

/// Body of `POST /databases/{name}/plan` and `PUT /databases/{name}/operations/{operation}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[serde(expecting = "an object with a target_group")]
pub struct StartMove {
    /// The group that will own the database.
    #[schema(value_type = String, example = "eu")]
    pub target_group: GroupName,
    /// Moves only the database with this id, and not another one that has taken its name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = "uuid")]
    pub database_id: Option<DatabaseId>,
    /// The client URL of the target group, to which the source forwards requests after the move. Required
    /// unless the source's nodes are members of the target group, or both groups are in one fleet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target_url: Option<String>,
    /// Additional CA certificates (PEM) that the source trusts for `target_url`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target_ca: Option<String>,
    /// How long an open transaction may delay the move before it is rolled back. Default: 5,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain_timeout_ms: Option<u64>,
    /// How long the move may take before it fails. Default: one hour, or a day between roots.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
    /// Whether the target is in another object-store root, and so copies the database. The target's reply to
    /// `POST /groups/{name}/arrivals/check` tells.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub copies: bool,
    /// In a fleet: why the database moves. Without a cause a person moves it, which pins it to the target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<super::PlacementCause>,
    /// For [`Client::start_move`](crate::client::Client::start_move): how a target in another root reaches the
    /// source. It is not sent to the source.
    #[serde(skip)]
    pub copy: CopyOptions,
}

/// How a target in another root copies a database.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CopyOptions {
    /// The URL at which the target's servers reach the source. Default: the URL of the source's client.
    pub source_url: Option<String>,
    /// Additional CA certificates (PEM) that the target trusts for that URL.
    pub source_ca: Option<String>,
    /// The most bytes that are copied per second.
    pub bandwidth: Option<u64>,
}

impl StartMove {
    /// A move to this group, with all defaults.
    pub fn to(target_group: GroupName) -> StartMove {
        StartMove {
            target_group,
            database_id: None,
            target_url: None,
            target_ca: None,
            drain_timeout_ms: None,
            timeout_ms: None,
            copies: false,
            cause: None,
            copy: CopyOptions::default(),
        }
    }
}

/// The result of a dry run: what a move would do, or why it cannot start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MovePlan {
    /// The description of the database and its current group that is sent to the target.
    pub arrival: Arrival,
    /// The group that will own the database.
    #[schema(value_type = String, example = "eu")]
    pub target_group: GroupName,
    /// The size of the database. A move within one object-store root copies none of it.
    pub size_bytes: u64,
    /// Whether the target is in another root, and so copies the database. Only the target can tell.
    #[serde(default)]
    pub copies: bool,
    /// Bytes of recent changes that the source writes to the object store first.
    pub flush_bytes: u64,
    /// Why the move cannot start. Empty if it can.
    #[serde(default)]
    pub refusals: Vec<Refusal>,
    /// What the owner of the application should know before the move.
    #[serde(default)]
    pub notes: Vec<String>,
    /// The format level of the source. Releases before level 6 send none.
    #[serde(default)]
    pub format_level: u32,
    /// The durability that the target must provide.
    #[serde(default)]
    pub durability: super::NeededDurability,
}

impl MovePlan {
    /// Adds the target's answer. A target of a lower format level is refused, because its members might
    /// misread the database. So is one that would lower its durability.
    pub fn add_check(&mut self, check: ArrivalCheck) {
        let (target, level) = (&self.target_group, self.format_level);
        if check.refusals.is_empty() && check.format_level.max(MOVE_FORMAT) < level {
            let message = format!(
                "the database is at format level {level}, and group \"{target}\" is below that (upgrade all of \
                 its members; with `upgrade.finalize: manual`, also run `orion group set-format-level`)"
            );
            self.refusals
                .push(Refusal::new(RefusalReason::FormatPending, message));
        }
        if check.refusals.is_empty() && !self.durability.is_met_by(check.durability) {
            let message = format!(
                "the database has the durability `{}`, which it would not get in group \"{target}\" (give that \
                 group this durability, or lower the database's with `orion db set-policy --durability`)",
                self.durability.level.as_str()
            );
            self.refusals
                .push(Refusal::new(RefusalReason::LowerDurability, message));
        }
        self.refusals.extend(check.refusals);
    }
}

/// Announces a database to its target group. Body of `POST /groups/{name}/arrivals/check` and
/// `PUT /groups/{name}/arrivals/{operation}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Arrival {
    /// The id of the database.
    #[schema(value_type = String, format = "uuid")]
    pub database_id: DatabaseId,
    /// The name of the database.
    #[schema(value_type = String, example = "appdb")]
    pub database: DatabaseName,
    /// The group that currently owns the database.
    #[schema(value_type = String, example = "default")]
    pub source_group: GroupName,
    /// The epoch of the database in that group.
    #[schema(value_type = u64)]
    pub source_epoch: Epoch,
    /// Whether the source requires tokens.
    pub requires_tokens: bool,
    /// Whether the source serves clients over TLS.
    pub uses_tls: bool,
    /// Whether the source is encrypted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub encrypted: bool,
    /// How long the target waits for the database.
    pub timeout_ms: u64,
    /// Where a target in another root copies the database from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<RemoteSource>,
}

/// Response of `POST /groups/{name}/arrivals/check`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ArrivalCheck {
    /// Why the group cannot accept the database. Empty if it can.
    #[serde(default)]
    pub refusals: Vec<Refusal>,
    /// Whether the group is in another root than the source. The arrival then needs a `source`.
    #[serde(default)]
    pub copies: bool,
    /// The format level of the group. Releases before level 6 send none.
    #[serde(default)]
    pub format_level: u32,
    /// The durability that the group provides.
    #[serde(default)]
    pub durability: super::OfferedDurability,
}

/// Body of `POST /forwarding/probe`: a URL to which a server would forward requests after a move.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[serde(expecting = "an object with a target_url")]
pub struct ProbeForwarding {
    /// The client URL of the target group.
    pub target_url: String,
    /// Additional CA certificates (PEM) to trust for that URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target_ca: Option<String>,
}

/// Response of `POST /forwarding/probe`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Probed {
    /// The node with this id answered at the URL.
    #[schema(value_type = String)]
    Node(NodeId),
    /// No Orion server answered, for this reason.
    Unreachable(String),
}

/// One reason why a move cannot start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Refusal {
    /// Machine-readable reason.
    pub reason: RefusalReason,
    /// Human-readable explanation.
    pub message: String,
}

impl Refusal {
    /// A refusal with this reason and message.
    pub fn new(reason: RefusalReason, message: impl Into<String>) -> Refusal {
        Refusal {
            reason,
            message: message.into(),
        }
    }

    /// The messages of several refusals as one sentence.
    pub fn join(refusals: &[Refusal]) -> String {
        let messages: Vec<&str> = refusals.iter().map(|refusal| refusal.message.as_str()).collect();
        messages.join("; ")
    }
}

/// Why a move cannot start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum RefusalReason {
    /// The target group does not exist or was deleted.
    NoSuchGroup,
    /// The database is in the target group already.
    AlreadyThere,
    /// The target group has reached its maximum number of databases.
    NoRoom,
    /// The target is being drained, or accepts no moves.
    NotSchedulable,
    /// The groups do not share an object-store root, and the database cannot be copied between them.
    OtherRoot,
    /// Only one of the groups requires tokens, or only one serves TLS.
    OtherAuth,
    /// One of the groups is at a format level below 5, which moves require.
    FormatPending,
    /// Another move of the database is running.
    MoveRunning,
    /// The database's objects in the object store are damaged.
    Corrupt,
    /// The target would acknowledge the database's writes at a lower level, or not at all.
    LowerDurability,
    /// A reason added in a newer release.
    #[serde(other)]
    Other,
}

/// One move, as one of its two groups has recorded it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Operation {
    /// The id of the move.
    #[schema(value_type = String, format = "uuid")]
    pub id: OperationId,
    /// The name of the database.
    #[schema(value_type = String, example = "appdb")]
    pub database: DatabaseName,
    /// The id of the database.
    #[schema(value_type = String, format = "uuid")]
    pub database_id: DatabaseId,
    /// The group that the database leaves.
    #[schema(value_type = String, example = "default")]
    pub source_group: GroupName,
    /// The group that will own the database.
    #[schema(value_type = String, example = "eu")]
    pub target_group: GroupName,
    /// The group that holds this record. Only the source's record includes every phase and `pause_ms`.
    #[schema(value_type = String, example = "default")]
    pub recorded_by: GroupName,
    /// The epoch of the database before the move.
    #[schema(value_type = u64)]
    pub source_epoch: Epoch,
    /// Whether the move is running, and otherwise how it ended.
    pub status: OperationStatus,
    /// The current phase. A cancelled move has the phase `failed`.
    pub phase: MovePhase,
    /// The last version that the source committed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u64>)]
    pub fenced_version: Option<Version>,
    /// Milliseconds from the fence to the end of the move, during which writes waited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pause_ms: Option<u64>,
    /// Number of attempts: one, plus the number of retries after errors.
    pub attempts: u32,
    /// Why the move failed or was cancelled, or the last error of a running move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// When the move started, as Unix time in milliseconds.
    pub created_at_ms: u64,
    /// When the record last changed, as Unix time in milliseconds.
    pub updated_at_ms: u64,
    /// The phases so far, oldest first.
    #[serde(default)]
    pub history: Vec<PhaseChange>,
    /// Present if the database is taken from a dead group. `fenced_version` is then the last version that
    /// was recovered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promotion: Option<Promotion>,
    /// Present in the source's record while a target in another root copies the database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<CopyProgress>,
}

/// Whether a move is running, and otherwise how it ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum OperationStatus {
    /// The move has not ended.
    Running,
    /// The target owns the database.
    Completed,
    /// The move was cancelled, and the source still owns the database.
    Cancelled,
    /// The move failed, and the source still owns the database.
    Failed,
}

impl OperationStatus {
    /// The name on the wire.
    pub fn as_str(self) -> &'static str {
        match self {
            OperationStatus::Running => "running",
            OperationStatus::Completed => "completed",
            OperationStatus::Cancelled => "cancelled",
            OperationStatus::Failed => "failed",
        }
    }
}

/// The phase of a move. A move within one object-store root skips `cloning` and `catching_up`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MovePhase {
    /// The move is recorded. The source serves as usual while both groups prepare.
    Planned,
    /// Writes wait while the source flushes its last changes.
    Fenced,
    /// Pages are copied to another root, or a promotion prepares the bases of a dead group.
    Cloning,
    /// The target copies the pages that changed during the copy.
    CatchingUp,
    /// The source has released the database, and the target claims it.
    Switching,
    /// The target owns the database.
    Completed,
    /// The move has ended, and the source still owns the database.
    Failed,
}

impl MovePhase {
    /// All phases, in their order.
    pub const ALL: [MovePhase; 7] = [
        MovePhase::Planned,
        MovePhase::Fenced,
        MovePhase::Cloning,
        MovePhase::CatchingUp,
        MovePhase::Switching,
        MovePhase::Completed,
        MovePhase::Failed,
    ];

    /// The name on the wire.
    pub fn as_str(self) -> &'static str {
        match self {
            MovePhase::Planned => "planned",
            MovePhase::Fenced => "fenced",
            MovePhase::Cloning => "cloning",
            MovePhase::CatchingUp => "catching_up",
            MovePhase::Switching => "switching",
            MovePhase::Completed => "completed",
            MovePhase::Failed => "failed",
        }
    }
}

/// The start of one phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PhaseChange {
    /// The phase.
    pub phase: MovePhase,
    /// When the phase started, as Unix time in milliseconds.
    pub at_ms: u64,
}

/// Response of `GET /databases/{name}/operations` and `POST /reconcile`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OperationList {
    /// The moves, oldest first.
    pub operations: Vec<Operation>,
}

/// Body of `POST /databases/{name}/operations/{operation}/cancel`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CancelOperation {
    /// The reason for cancelling, which is stored in the record of the move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// Body of `POST /databases/{name}/operations/{operation}/repair`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RepairOperation {
    /// The request is refused unless the move is in this phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<MovePhase>,
    /// The reason for the repair, which is written to the server's log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}
