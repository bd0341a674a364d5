//! MigrationRollout: the migrations of a ConfigMap, applied in waves to the databases that labels select. The
//! servers run the rollout and keep its record, and the status shows it.

mod status;

pub use status::{Cause, MigrationRolloutStatus, Phase, WaveStatus, reason, type_ as condition};

use crate::database::MigrationSource;
use crate::reference::LocalRef;
use crate::schema::{Rule, rule};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const RULES: [Rule; 4] = [
    rule(
        "has(self.groupRef) != has(self.fleet)",
        "set exactly one of groupRef and fleet",
    ),
    rule(
        "has(self.fleet) == has(oldSelf.fleet) && (has(self.fleet) ? self.fleet == oldSelf.fleet : self.groupRef == oldSelf.groupRef)",
        "groupRef and fleet cannot change; create a new MigrationRollout",
    ),
    rule(
        "self.rehearse || !has(self.sample)",
        "sample: allowed only with rehearse",
    ),
    rule(
        "!self.pauseBetweenWaves || (has(self.waves) && size(self.waves) > 0)",
        "pauseBetweenWaves: needs waves",
    ),
];

const WAVE_RULES: [Rule; 1] = [rule(
    "has(self.percent) != has(self.matchLabels)",
    "set exactly one of percent and matchLabels",
)];

/// The migrations, the databases and the pace. A change of the files, the selector, the waves or `rehearse`
/// cancels a running rollout and starts another one.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "orion-db.dev",
    version = "v1alpha1",
    kind = "MigrationRollout",
    plural = "migrationrollouts",
    shortname = "mr",
    category = "orion",
    namespaced,
    status = "MigrationRolloutStatus",
    derive = "PartialEq",
    doc = "Schema migrations that are applied to many databases in waves, or rehearsed on them.",
    printcolumn = r#"{"name":"Phase","type":"string","jsonPath":".status.phase"}"#,
    printcolumn = r#"{"name":"Wave","type":"string","jsonPath":".status.wave"}"#,
    printcolumn = r#"{"name":"Done","type":"string","jsonPath":".status.done"}"#,
    printcolumn = r#"{"name":"Failed","type":"integer","jsonPath":".status.failed"}"#,
    printcolumn = r#"{"name":"Why","type":"string","jsonPath":".status.message"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#
)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = RULES))]
pub struct MigrationRolloutSpec {
    /// The group whose databases are migrated, in this namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group_ref: Option<LocalRef>,
    /// The fleet whose databases are migrated, in this namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fleet: Option<LocalRef>,
    /// Where the migrations are.
    pub migrations: MigrationSource,
    /// Which databases get them, with or without a Database object. By default all do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<Selector>,
    /// The canaries. All other selected databases form one more wave after these.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), extend("x-kubernetes-list-type" = "atomic"))]
    pub waves: Vec<Wave>,
    /// Pauses after each wave, until `resume` gets a new value.
    #[serde(default)]
    pub pause_between_waves: bool,
    /// The rollout stops when more databases than this have failed.
    #[serde(default)]
    pub max_failures: u32,
    /// The most databases that start in a second.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub rate: Option<u32>,
    /// Starts no further database while it is true.
    #[serde(default)]
    pub paused: bool,
    /// A new value starts the next wave after a pause, or tries the failed databases again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 36))]
    pub resume: Option<String>,
    /// Runs the migrations on temporary branches and changes no database. The waves are then ignored.
    #[serde(default)]
    pub rehearse: bool,
    /// Rehearses about this many databases, including the largest, and also one of each other schema.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub sample: Option<u32>,
}

/// The conditions that a database must all meet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Selector {
    /// It has these labels. They are those of a Database's `spec.labels`, and not of its metadata.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 32, "additionalProperties" = {"type": "string", "maxLength": 128}))]
    pub match_labels: BTreeMap<String, String>,
    /// Its name in its group starts with this text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 128))]
    pub name_prefix: Option<String>,
}

/// Some of the selected databases. A database belongs to the first wave that has it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = WAVE_RULES))]
pub struct Wave {
    /// This share of each group's databases, rounded up. It includes the shares of earlier waves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 99))]
    pub percent: Option<u8>,
    /// The databases with these labels.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 32, "additionalProperties" = {"type": "string", "maxLength": 128}))]
    pub match_labels: BTreeMap<String, String>,
}
