//! The Fleet resource: a set of ReplicationGroups that the operator adds, removes, protects and upgrades.

mod status;

pub use status::{FleetStatus, Phase, PlannedStep, StableTemplate, reason, type_ as condition};

use crate::group::Rebalance;
use crate::schema::{Rule, rule};
use crate::{Duration, Quantity, ReplicationGroupSpec};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Rules over the whole object.
pub(crate) const ROOT_RULES: [Rule; 1] = [rule(
    "self.metadata.name.size() <= 24 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
    "name: must have at most 24 characters, begin with a letter and contain no dots, because the names of its groups are derived from it",
)];

const RULES: [Rule; 3] = [
    rule(
        "self.groups.min > self.standbys",
        "groups.min: must be more than standbys, because a group's standbys are other groups",
    ),
    rule(
        "!has(self.target.databases) || self.target.databases <= self.template.spec.limits.databases",
        "target.databases: must not exceed template.spec.limits.databases, or no group would ever pass it",
    ),
    rule(
        "!self.template.spec.failover.automatic || self.standbys > 0",
        "template.spec.failover.automatic: needs standbys of 1 or more",
    ),
];

const TEMPLATE_RULES: [Rule; 8] = [
    rule(
        "!has(self.spec.fleet)",
        "spec.fleet: the Fleet sets it; use the Fleet's own name and its field rebalance",
    ),
    rule(
        "!has(self.spec.failover.standbyGroups)",
        "spec.failover.standbyGroups: the Fleet chooses them; use its field standbys",
    ),
    rule(
        "!has(self.spec.failover.remoteStandby) && (!has(self.spec.durability) || self.spec.durability != 'Standby')",
        "spec.failover.remoteStandby and the durability Standby need a second group for each group; write such groups yourself",
    ),
    rule(
        "self.spec.schedulable && !self.spec.drain && !self.spec.hibernated",
        "spec.schedulable, spec.drain and spec.hibernated would close every group; set them in a single group",
    ),
    rule(
        "self.spec.bootstrap.policy != 'Recover'",
        "spec.bootstrap.policy: a new group has nothing to recover",
    ),
    rule(
        "self.spec.update.strategy == 'Automatic'",
        "spec.update.strategy: must be Automatic, because the Fleet decides when a group restarts",
    ),
    rule(
        "self.spec.tls.clients != 'Optional' && !self.spec.objectStore.url.startsWith('file:')",
        "the groups of a Fleet need a bucket in spec.objectStore.url, and Required or Disabled in spec.tls.clients",
    ),
    rule(
        "self.spec.tls.clients == oldSelf.spec.tls.clients && self.spec.tls.issuer == oldSelf.spec.tls.issuer && self.spec.bootstrap == oldSelf.spec.bootstrap",
        "spec.tls.clients, spec.tls.issuer and spec.bootstrap cannot change, because the running groups could not follow",
    ),
];

const COUNT_RULES: [Rule; 1] = [rule(
    "self.min <= self.max",
    "groups.min: must not exceed groups.max",
)];

const TARGET_RULES: [Rule; 1] = [rule(
    "!has(self.bytes) || !isQuantity(string(self.bytes)) || quantity(string(self.bytes)).compareTo(quantity('1Mi')) >= 0",
    "target.bytes: must be at least 1Mi (500m is half a byte; write 500M or 500Mi)",
)];

/// The desired state of a fleet.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "orion-db.dev",
    version = "v1alpha1",
    kind = "Fleet",
    plural = "fleets",
    category = "orion",
    namespaced,
    status = "FleetStatus",
    derive = "PartialEq",
    doc = "A set of ReplicationGroups behind one Service, which the operator adds, removes, protects and upgrades.",
    printcolumn = r#"{"name":"Phase","type":"string","jsonPath":".status.phase"}"#,
    printcolumn = r#"{"name":"Groups","type":"string","jsonPath":".status.groups"}"#,
    printcolumn = r#"{"name":"DBs","type":"integer","jsonPath":".status.databases"}"#,
    printcolumn = r#"{"name":"Headroom%","type":"integer","jsonPath":".status.headroomPercent"}"#,
    printcolumn = r#"{"name":"Why","type":"string","jsonPath":".status.message"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#
)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = RULES))]
pub struct FleetSpec {
    /// What each group is made from. A change reaches one group at a time.
    pub template: Template,
    /// How many groups the Fleet may have. Groups that you have written yourself do not count.
    #[serde(default)]
    pub groups: GroupCount,
    /// How much a group should hold on average. The Fleet adds a group when it passes any of these.
    #[serde(default)]
    pub target: Target,
    /// Lets the Fleet remove groups. Without it, the Fleet never shrinks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scale_down: Option<ScaleDown>,
    /// How many other groups keep a standby of each group.
    #[serde(default = "one")]
    #[schemars(range(min = 0, max = 2))]
    pub standbys: u32,
    /// The pace of a change of the template.
    #[serde(default)]
    pub rollout: Rollout,
    /// Whether databases move to even out the groups.
    #[serde(default = "auto")]
    pub rebalance: Rebalance,
    /// With Plan, the Fleet changes no group, and `status.plan` shows what it would do next.
    #[serde(default)]
    pub mode: Mode,
}

fn one() -> u32 {
    1
}

fn auto() -> Rebalance {
    Rebalance::Auto
}

/// What each group is made from.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("x-kubernetes-validations" = TEMPLATE_RULES))]
pub struct Template {
    /// The spec of a ReplicationGroup, without `fleet` and `failover.standbyGroups`.
    pub spec: ReplicationGroupSpec,
}

/// How many groups a Fleet may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(extend("x-kubernetes-validations" = COUNT_RULES))]
pub struct GroupCount {
    /// The Fleet always has this many groups.
    #[schemars(range(min = 1, max = 200))]
    pub min: u32,
    /// The Fleet adds no group beyond this number.
    #[schemars(range(min = 1, max = 200))]
    pub max: u32,
}

impl Default for GroupCount {
    fn default() -> GroupCount {
        GroupCount { min: 2, max: 40 }
    }
}

/// How much a group should hold on average.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("x-kubernetes-validations" = TARGET_RULES))]
pub struct Target {
    /// The number of databases. Defaults to 40 % of the template's `limits.databases`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100000))]
    pub databases: Option<u32>,
    /// The size of the databases. By default their size adds no group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes: Option<Quantity>,
    /// The share of a leader's cores that requests keep busy, averaged over five minutes.
    #[schemars(range(min = 1, max = 100))]
    pub cpu_percent: u32,
}

impl Default for Target {
    fn default() -> Target {
        Target {
            databases: None,
            bytes: None,
            cpu_percent: 60,
        }
    }
}

/// When a Fleet removes a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ScaleDown {
    /// For how long the Fleet must have had a group to spare, before it drains one.
    pub after: Duration,
}

/// The pace of a change of the template.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Rollout {
    /// For how long the updated groups must be Ready before the next group is updated.
    pub soak: Duration,
    /// How long after the last group the format level rises. Until then, the earlier image can be restored.
    pub finalize_after: Duration,
}

impl Default for Rollout {
    fn default() -> Rollout {
        Rollout {
            soak: "30m".into(),
            finalize_after: "24h".into(),
        }
    }
}

/// Whether a Fleet carries out its decisions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Mode {
    /// It carries them out.
    #[default]
    Auto,
    /// It only shows them.
    Plan,
}
