//! PlacementMove: one move of a database to another group, or the promotion of a standby. The two groups keep
//! the durable record of a move, and the status shows it.

mod status;

pub use status::{Phase, PlacementMoveStatus, Step, reason, type_ as condition};

use crate::reference::{DatabaseRef, GroupRef};
use crate::schema::{Rule, rule};
use crate::{Duration, Quantity};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const RULES: [Rule; 4] = [
    rule(
        "has(self.databaseRef) != has(self.unmanaged)",
        "set exactly one of databaseRef and unmanaged",
    ),
    rule(
        "has(self.databaseRef) == has(oldSelf.databaseRef) && (!has(self.databaseRef) || self.databaseRef == oldSelf.databaseRef) && has(self.unmanaged) == has(oldSelf.unmanaged) && (!has(self.unmanaged) || self.unmanaged == oldSelf.unmanaged) && self.target == oldSelf.target && self.type == oldSelf.type && self.force == oldSelf.force",
        "the database, target, type and force of a move cannot change; create a new PlacementMove",
    ),
    rule(
        "self.cancel || !oldSelf.cancel",
        "cancel: cannot be undone; create a new PlacementMove",
    ),
    rule(
        "self.type == 'Promote' || (!self.force && !has(self.maxStaleness))",
        "force and maxStaleness: allowed only with type Promote",
    ),
];

/// The database to move, and its target.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "orion-db.dev",
    version = "v1alpha1",
    kind = "PlacementMove",
    plural = "placementmoves",
    shortname = "pm",
    category = "orion",
    namespaced,
    status = "PlacementMoveStatus",
    derive = "PartialEq",
    doc = "One move of a database to another ReplicationGroup, or the promotion of a standby.",
    printcolumn = r#"{"name":"Database","type":"string","jsonPath":".status.database"}"#,
    printcolumn = r#"{"name":"From","type":"string","jsonPath":".status.source.name"}"#,
    printcolumn = r#"{"name":"To","type":"string","jsonPath":".spec.target.name"}"#,
    printcolumn = r#"{"name":"Phase","type":"string","jsonPath":".status.phase"}"#,
    printcolumn = r#"{"name":"Pause","type":"string","jsonPath":".status.pause"}"#,
    printcolumn = r#"{"name":"Copied","type":"string","jsonPath":".status.copied"}"#,
    printcolumn = r#"{"name":"Why","type":"string","jsonPath":".status.message"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#
)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = RULES))]
pub struct PlacementMoveSpec {
    /// The Database object to move, in this namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database_ref: Option<DatabaseRef>,
    /// A database to move that has no Database object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unmanaged: Option<Unmanaged>,
    /// Move a database that serves, or Promote its standby. Within one object-store root, Promote takes all
    /// databases of a dead group.
    #[serde(default, rename = "type")]
    pub type_: Type,
    /// The group that is to own the database.
    pub target: GroupRef,
    /// How long an open transaction may delay the move before it is rolled back.
    #[serde(default = "drain")]
    pub drain_timeout: Duration,
    /// How long after the creation of this object the move is given up. It includes the time to copy the
    /// database to another object-store root.
    #[serde(default = "hour")]
    pub timeout: Duration,
    /// The maximum number of bytes copied per second to another object-store root. Values below 64Ki count as
    /// 64Ki. A move within one root copies nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bandwidth: Option<Quantity>,
    /// With Promote: the longest period of acknowledged writes that may be lost. Defaults to the Database's
    /// `failover.maxStaleness`, and then to the group's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_staleness: Option<Duration>,
    /// With Promote: take over even if other databases go along, or the standby is too stale or damaged. A
    /// standby in another object-store root needs this unless its source is healthy.
    #[serde(default)]
    pub force: bool,
    /// Cancels the move, unless the target has claimed the database already.
    #[serde(default)]
    pub cancel: bool,
    /// Makes a running move retry its present step at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repair: Option<Repair>,
    /// Deletes this object this long after the move has finished. Do not set it in a manifest that is applied
    /// again, because the move would run again. `168h`, which earlier releases filled in, counts as unset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl_after_finished: Option<Duration>,
}

impl PlacementMoveSpec {
    /// The time after which the finished object is deleted, if its author has asked for that.
    pub fn lifetime(&self) -> Option<&Duration> {
        self.ttl_after_finished.as_ref().filter(|ttl| ttl.0 != "168h")
    }
}

fn drain() -> Duration {
    "5s".into()
}

fn hour() -> Duration {
    "1h".into()
}

/// A database that has no Database object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Unmanaged {
    /// The group that hosts the database, in this namespace.
    #[schemars(length(min = 1, max = 30))]
    pub group: String,
    /// The id of the database.
    #[schemars(length(min = 1, max = 36))]
    pub database_id: String,
}

/// The kind of move.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Type {
    /// The source takes part, and no data is lost.
    #[default]
    Move,
    /// If the source is dead, commits that it has not archived are lost. Otherwise this is a Move.
    Promote,
}

/// A one-time request to retry a step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Repair {
    /// Identifies the request. A new value triggers another repair.
    #[schemars(length(min = 1, max = 36))]
    pub id: String,
    /// The phase that the move must be in. In any other phase the repair is refused.
    pub phase: RepairPhase,
}

/// The phases in which a move can be repaired.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RepairPhase {
    /// Retry from the beginning.
    Planned,
    /// Retry the fence.
    Fenced,
    /// Retry the copy.
    Cloning,
    /// Retry the target's catch-up.
    CatchingUp,
    /// Retry the change of ownership.
    Switching,
}
