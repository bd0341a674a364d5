//! Labels and annotations that a spec passes on to the objects that are made for it.

use crate::schema::{self, Rule, rule};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const RULES: [Rule; 1] = [rule(
    "self.all(key, !key.startsWith('orion-db.dev/'))",
    "the prefix orion-db.dev/ is reserved for the operator",
)];

/// Labels and annotations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Metadata {
    /// Labels. The operator's own take precedence.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::labels", extend("x-kubernetes-validations" = RULES))]
    pub labels: BTreeMap<String, String>,
    /// Annotations.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::annotations", extend("x-kubernetes-validations" = RULES))]
    pub annotations: BTreeMap<String, String>,
}
