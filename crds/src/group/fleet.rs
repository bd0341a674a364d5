//! The fleet that a group belongs to.

use crate::schema::{Rule, rule};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const NAME_RULES: [Rule; 1] = [rule(
    "self.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
    "a fleet's name must contain only a to z, 0 to 9 and '-', begin with a letter and end with a letter or digit",
)];

/// A group's part in a fleet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Fleet {
    /// The name of the fleet. Its groups are in one namespace, and share the Service `<name>-fleet`.
    #[schemars(length(max = 30), extend("x-kubernetes-validations" = NAME_RULES))]
    pub name: String,
    /// What happens to the moves that would even out the groups.
    #[serde(default)]
    pub rebalance: Rebalance,
}

/// What happens to the rebalancer's plan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Rebalance {
    /// The plan moves no database out of the group or into it.
    Off,
    /// The plan is only shown, by `orion db fleet` and the console.
    #[default]
    Plan,
    /// Each planned move out of the group becomes a PlacementMove.
    Auto,
}
