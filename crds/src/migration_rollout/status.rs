//! The status of a MigrationRollout.

use crate::Condition;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The progress of a rollout.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MigrationRolloutStatus {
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
    /// The condition Ready, and Reconciling or Stalled.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
    /// The name of the rollout on the servers, for `orion rollout report`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    pub rollout: Option<String>,
    /// How many rollouts this object has declared.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u32>,
    /// The `metadata.generation` whose limits and pause the servers have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applied_generation: Option<i64>,
    /// The `spec.resume` that was last applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 36))]
    pub handled_resume: Option<String>,
    /// The number of the present wave and of all waves, such as `2/3`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 8))]
    pub wave: Option<String>,
    /// The number of databases that have an outcome and of all selected ones, such as `120/1000`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 48))]
    pub done: Option<String>,
    /// The number of databases that have failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed: Option<i64>,
    /// The waves, in their order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 17), extend("x-kubernetes-list-type" = "atomic"))]
    pub waves: Vec<WaveStatus>,
    /// The ten most frequent failures, and for a rehearsal also losses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 10), extend("x-kubernetes-list-type" = "atomic"))]
    pub findings: Vec<Cause>,
}

/// A one-word summary of a rollout's progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum Phase {
    /// The rollout has not started.
    Pending,
    /// Databases are being migrated.
    Running,
    /// The rollout waits for `spec.paused` or `spec.resume` to change.
    Paused,
    /// Too many databases have failed, or a wave of canaries has none.
    Stopped,
    /// Every selected database has the migrations, or a rehearsal has found nothing.
    Completed,
    /// The rollout has ended with failures, or a rehearsal with findings.
    Failed,
    /// The rollout was cancelled through the admin API.
    Cancelled,
}

/// The databases of one wave, by their outcomes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WaveStatus {
    /// Which databases it has.
    #[schemars(length(max = 128))]
    pub name: String,
    /// Those that are still to be tried.
    pub pending: i64,
    /// Those that were migrated, or in a rehearsal would be.
    pub migrated: i64,
    /// Those that had all files already.
    pub up_to_date: i64,
    /// Those that have failed.
    pub failed: i64,
}

/// A failure or a loss that some databases share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Cause {
    /// What has happened.
    #[schemars(length(max = 256))]
    pub cause: String,
    /// The number of databases.
    pub databases: i64,
    /// The names of some of them.
    #[schemars(length(max = 256))]
    pub examples: String,
}

/// Types of a rollout's conditions.
pub mod type_ {
    /// The phase is Completed.
    pub const READY: &str = "Ready";
}

/// Reasons of a rollout's conditions. Each has a chapter in docs/operate/runbook.md, and a test says so.
pub mod reason {
    /// No action is needed.
    pub const AS_WISHED: &str = "AsWished";
    /// The group or the fleet does not exist.
    pub const GROUP_MISSING: &str = "GroupMissing";
    /// No server answers.
    pub const GROUP_NOT_READY: &str = "GroupNotReady";
    /// The ConfigMap is missing or invalid, or the rollout has ended with failures.
    pub const MIGRATION_FAILED: &str = "MigrationFailed";
    /// The server refuses the request.
    pub const REFUSED: &str = "Refused";
    /// The rollout is starting or running.
    pub const ROLLING_OUT: &str = "RollingOut";
    /// The rollout is paused.
    pub const ROLLOUT_PAUSED: &str = "RolloutPaused";
    /// The rollout has stopped by itself, or was cancelled.
    pub const ROLLOUT_STOPPED: &str = "RolloutStopped";
}
