//! The status of a Fleet.

use crate::Condition;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The observed state of a Fleet.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FleetStatus {
    /// A one-word summary of the state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<Phase>,
    /// The `metadata.generation` that this status is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// A one-sentence explanation of the phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub message: Option<String>,
    /// The detailed state.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
    /// The number of the Fleet's ready groups and of all its groups, such as `3/4`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub groups: Option<String>,
    /// The number of databases, including those of the groups that you have written yourself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub databases: Option<u64>,
    /// The unused share of the target that is closest to being passed. It is negative beyond that target, and
    /// absent while a report is missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub headroom_percent: Option<i32>,
    /// The number from which the name of the next group is derived.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_group: Option<u32>,
    /// Since when the Fleet has had a group to spare.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub surplus_since: Option<String>,
    /// The hash of the present template. Each group has its own in the annotation `orion-db.dev/revision`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub revision: Option<String>,
    /// The last template that has reached all groups. New groups start from it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stable: Option<StableTemplate>,
    /// When the last group passed its soak time. Present only until the format level rises.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub rolled_out_at: Option<String>,
    /// The group that was taken over after it had got the present template. The rollout stays halted until the
    /// template changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 30))]
    pub halted_by: Option<String>,
    /// With `mode: Plan`: what the Fleet would do next.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub plan: Vec<PlannedStep>,
}

/// A template that has reached all groups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StableTemplate {
    /// Its hash.
    #[schemars(length(max = 16))]
    pub revision: String,
    /// The spec of a group.
    #[schemars(schema_with = "crate::schema::any_object")]
    pub spec: serde_json::Value,
}

/// A decision that a Fleet has not carried out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PlannedStep {
    /// What the Fleet would do, such as AddGroup.
    #[schemars(length(max = 32))]
    pub action: String,
    /// The group that it would do it to.
    #[schemars(length(max = 30))]
    pub group: String,
    /// The figures that call for it.
    #[schemars(length(max = 512))]
    pub message: String,
}

/// A one-word summary of a Fleet's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Phase {
    /// The Fleet matches its spec.
    Ready,
    /// A group is being added or removed.
    Scaling,
    /// A changed template is on its way through the groups.
    Updating,
    /// The mode is Plan, and there is something to do.
    Planning,
    /// A group fails, or the Fleet cannot do what its spec asks for.
    Degraded,
}

/// Types of a Fleet's conditions.
pub mod type_ {
    /// The Fleet has at least `groups.min` groups, and all of them are Ready with the present template.
    pub const READY: &str = "Ready";
    /// The Fleet is within its targets, and could lose its largest group.
    pub const CAPACITY_SUFFICIENT: &str = "CapacitySufficient";
    /// Every group has its standbys, and they are fresh. Absent with `standbys: 0`.
    pub const FAILOVER_READY: &str = "FailoverReady";
    /// All groups have the present template, and write the format level of their release.
    pub const UPDATE_FINALIZED: &str = "UpdateFinalized";
}

/// Reasons of a Fleet's conditions. Each has a chapter in docs/operate/runbook.md.
pub mod reason {
    pub use crate::database::reason::GROUP_NOT_READY;
    pub use crate::group::reason::{
        AS_WISHED, FORMAT_PENDING, REFUSED, ROLL_HALTED, ROLLING, STANDBY_SEEDING,
    };

    /// The Fleet is adding a group.
    pub const GROWING: &str = "Growing";
    /// The Fleet needs another group, but has `groups.max`.
    pub const MAXIMUM_REACHED: &str = "MaximumReached";
    /// A group's report is stale or missing, so the Fleet neither grows nor shrinks.
    pub const REPORT_MISSING: &str = "ReportMissing";
    /// A group lacks a standby that could take it over.
    pub const STANDBY_MISSING: &str = "StandbyMissing";
    /// The Fleet has something to do, but its mode is Plan.
    pub const PLAN_ONLY: &str = "PlanOnly";
}
