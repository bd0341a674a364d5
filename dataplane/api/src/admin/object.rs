//! `ReplicationGroup` and `Database` resources, with spec and status, as a server stores them when it runs
//! without Kubernetes.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// The result of applying a manifest.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct AppliedObject {
    /// Whether the resource was created, updated or left unchanged.
    pub outcome: Outcome,
    /// The current resource, including defaults and status.
    #[schema(value_type = Object)]
    pub object: Value,
}

/// The effect of applying a manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The resource did not exist and was created.
    Created,
    /// The resource existed and was updated.
    Configured,
    /// The resource already matched the manifest.
    Unchanged,
}

/// The resources of one kind, sorted by name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ObjectList {
    /// The resources.
    #[schema(value_type = Vec<Object>)]
    pub items: Vec<Value>,
}
