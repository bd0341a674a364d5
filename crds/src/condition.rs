//! The standard Kubernetes status [`Condition`], with length limits on its fields.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The object is on its way to its spec. Present only while it is true.
pub const RECONCILING: &str = "Reconciling";

/// The object cannot reach its spec without a person. Present only while it is true.
pub const STALLED: &str = "Stalled";

/// One aspect of an object's state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Condition {
    /// The type of the condition, in CamelCase.
    #[serde(rename = "type")]
    #[schemars(length(max = 64))]
    pub type_: String,
    /// Whether the condition holds: True, False or Unknown.
    pub status: Status,
    /// A machine-readable reason, in CamelCase.
    #[schemars(length(min = 1, max = 64))]
    pub reason: String,
    /// A human-readable explanation.
    #[schemars(length(max = 1024))]
    pub message: String,
    /// When `status` last changed.
    #[schemars(extend("format" = "date-time"))]
    pub last_transition_time: String,
    /// The `metadata.generation` that the condition is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
}

/// The condition with this type, if present.
pub fn find<'a>(conditions: &'a [Condition], type_: &str) -> Option<&'a Condition> {
    conditions.iter().find(|condition| condition.type_ == type_)
}

/// Whether a condition holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Status {
    /// The condition holds.
    True,
    /// The condition does not hold.
    False,
    /// The state could not be determined.
    Unknown,
}
