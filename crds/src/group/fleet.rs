//! The fleet that a group belongs to.

use crate::Quantity;
use crate::schema::{Rule, rule};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const NAME_RULES: [Rule; 1] = [rule(
    "self.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
    "a fleet's name must contain only a to z, 0 to 9 and '-', begin with a letter and end with a letter or digit",
)];

/// A group's part in a fleet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Fleet {
    /// The name of the fleet. Its groups are in one namespace, and share the Service `<name>-fleet`.
    #[schemars(length(max = 30), extend("x-kubernetes-validations" = NAME_RULES))]
    pub name: String,
    /// What happens to the moves that would even out the groups.
    #[serde(default)]
    pub rebalance: Rebalance,
    /// With `rebalance: Auto`: whether each move becomes a PlacementMove. If false, the group's leader starts
    /// the moves itself, which is faster. Defaults to true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub record_moves: Option<bool>,
    /// The size of the group's databases at which the placer and the forecast take it for full.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capacity: Option<Quantity>,
    /// Where a drain moves the databases if the group has standby groups. Defaults to Standbys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain_to: Option<DrainTo>,
}

impl Fleet {
    /// Whether the operator starts the planned moves, as PlacementMoves.
    pub fn has_placement_moves(&self) -> bool {
        self.rebalance == Rebalance::Auto && self.record_moves != Some(false)
    }
}

/// Where a drain moves the databases of a group that has standby groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum DrainTo {
    /// To those groups.
    Standbys,
    /// To all other groups of the fleet in its region.
    Fleet,
}

/// What happens to the rebalancer's plan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Rebalance {
    /// The plan moves no database out of the group or into it.
    Off,
    /// The plan is only shown, by `orion fleet` and the console.
    #[default]
    Plan,
    /// The planned moves out of the group are carried out.
    Auto,
}
