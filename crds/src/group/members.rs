//! Member sets: the number of nodes in a group, their placement and their resources.

use crate::Quantity;
use crate::schema::{self, Rule, rule};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

const NAME_RULES: [Rule; 1] = [rule(
    "self.matches('^[a-z][a-z0-9]*$')",
    "must begin with a letter and contain only a to z and 0 to 9 (no dash), because Pod names are derived from it",
)];

const RULES: [Rule; 1] = [rule(
    "self.role == oldSelf.role",
    "role: cannot change; add a set with the new role, then remove this one",
)];

const STORAGE_RULES: [Rule; 2] = [
    // The one-element list converts the size once, which keeps the rule within the cost limit of Kubernetes
    // 1.30.
    rule(
        "[string(self.size)].all(amount, !isQuantity(amount) || quantity(amount).compareTo(quantity(string(oldSelf.size))) >= 0)",
        "storage.size: may only grow",
    ),
    rule(
        "has(self.storageClassName) == has(oldSelf.storageClassName) && (!has(self.storageClassName) || self.storageClassName == oldSelf.storageClassName)",
        "storageClassName: cannot change; add a set with the new class, then remove this one",
    ),
];

/// A set of identically configured members.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = RULES))]
pub struct MemberSet {
    /// The name of the set, which is part of its pods' names.
    #[schemars(length(max = 12), extend("x-kubernetes-validations" = NAME_RULES))]
    pub name: String,
    /// The Raft role of the members.
    #[serde(default)]
    pub role: Role,
    /// The number of members.
    #[schemars(range(min = 0, max = 15))]
    pub replicas: u32,
    /// Where the members are scheduled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub location: Option<Location>,
    /// The persistent volume of each member.
    pub storage: Storage,
    /// The CPU and memory of each member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<Resources>,
    /// Whether two members may run on the same Node.
    #[serde(default)]
    pub anti_affinity: AntiAffinity,
    /// Additional settings for the members' pods.
    #[serde(default)]
    pub pod: Pod,
}

/// The Raft role of a member.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum Role {
    /// Votes, and counts toward the quorum.
    #[default]
    Voter,
    /// Replicates the log without voting.
    Learner,
    /// A learner that serves reads.
    ReadReplica,
}

/// Where members are scheduled, by well-known Node labels.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Location {
    /// The required value of the Node label `orion-db.dev/cloud`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub cloud: Option<String>,
    /// The required value of the Node label `topology.kubernetes.io/region`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub region: Option<String>,
    /// The allowed values of the Node label `topology.kubernetes.io/zone`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), inner(length(max = 63)), extend("x-kubernetes-list-type" = "set"))]
    pub zones: Vec<String>,
}

/// A member's disk: log, overlay and caches.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = STORAGE_RULES))]
pub struct Storage {
    /// The size of the volume. It can be increased later.
    pub size: Quantity,
    /// Lets the operator expand a volume that is 80 % full by half, up to this size. The StorageClass must
    /// allow that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_size: Option<Quantity>,
    /// The StorageClass. Defaults to the cluster's default class.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub storage_class_name: Option<String>,
    /// Whether the volume of a removed member is retained or deleted.
    #[serde(default)]
    pub on_scale_down: OnScaleDown,
}

/// What happens to the volume of a removed member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum OnScaleDown {
    /// The volume stays until a user deletes it.
    #[default]
    Retain,
    /// The operator deletes it once the removal is committed.
    Delete,
}

/// CPU and memory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Resources {
    /// The resource requests of the container.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::quantities")]
    pub requests: BTreeMap<String, Quantity>,
    /// The resource limits of the container.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::quantities")]
    pub limits: BTreeMap<String, Quantity>,
}

/// Whether two members of a group may run on the same Node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum AntiAffinity {
    /// They may if no other Node is available.
    #[default]
    Preferred,
    /// They may not.
    Required,
}

/// Additional settings for the pods of a set.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Pod {
    /// Additional pod labels.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::labels")]
    pub labels: BTreeMap<String, String>,
    /// Additional pod annotations.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::annotations")]
    pub annotations: BTreeMap<String, String>,
    /// Labels that the Node must have.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::labels")]
    pub node_selector: BTreeMap<String, String>,
    /// The pod's tolerations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::any_objects")]
    pub tolerations: Vec<Value>,
    /// The pod's affinity. The group's own rules are added to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::any_object")]
    pub affinity: Option<Value>,
    /// The pod's topology spread constraints. They replace the group's own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::any_objects")]
    pub topology_spread_constraints: Vec<Value>,
    /// The pod's PriorityClass.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub priority_class_name: Option<String>,
    /// The pod's RuntimeClass.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub runtime_class_name: Option<String>,
    /// The pod's scheduler.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub scheduler_name: Option<String>,
    /// Replaces the default security context of the pod, which runs it with user, group and fsGroup 65532. On
    /// OpenShift, which assigns these itself, write `{runAsNonRoot: true, seccompProfile: {type:
    /// RuntimeDefault}}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::any_object")]
    pub security_context: Option<Value>,
    /// How long a node may take to transfer leadership and stop. This includes 5 s in which it keeps serving
    /// until the Services are updated.
    #[serde(default = "grace")]
    #[schemars(range(min = 10, max = 3600))]
    pub termination_grace_period_seconds: u32,
}

fn grace() -> u32 {
    60
}

impl Default for Pod {
    fn default() -> Pod {
        Pod {
            labels: BTreeMap::new(),
            annotations: BTreeMap::new(),
            node_selector: BTreeMap::new(),
            tolerations: Vec::new(),
            affinity: None,
            topology_spread_constraints: Vec::new(),
            priority_class_name: None,
            runtime_class_name: None,
            scheduler_name: None,
            security_context: None,
            termination_grace_period_seconds: grace(),
        }
    }
}
