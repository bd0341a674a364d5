//! Fleets: groups of one object-store root that serve each other's databases, and place them by themselves.

use crate::{DatabaseId, DatabaseName, GroupName};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The format level that a group needs before it joins a fleet.
pub const FLEET_FORMAT: u32 = 6;

/// The format level from which all members of a group count its pinned and dropped databases, and know the
/// configuration keys `fleet.capacity_bytes` and `fleet.drain_to`.
pub const SCALING_FORMAT: u32 = 7;

/// A request of the admin API with this header is answered by the groups of the server that gets it, as if
/// they were in no fleet.
pub const LOCAL_HEADER: &str = "x-orion-local";

/// Response of `GET /fleet`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Fleet {
    /// The name that its groups share.
    pub name: String,
    /// The groups, by name.
    pub groups: Vec<FleetGroup>,
    /// The moves that would even out the groups next, in order.
    pub plan: Vec<PlannedMove>,
    /// Why the plan is not being carried out now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<String>,
    /// In how many days the groups run out of room for databases, of room for bytes, or of cores. Absent
    /// unless the fleet grows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub full_in_days: Option<f64>,
    /// The time between two reports of a group, in milliseconds. Older releases omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interval_ms: Option<u64>,
}

/// What the leader of a group last reported to its fleet.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct FleetGroup {
    /// The name of the group.
    #[schema(value_type = String, example = "eu")]
    pub name: GroupName,
    /// The incarnation of the group.
    pub incarnation: u64,
    /// The URL at which other groups reach it.
    pub url: String,
    /// The time of the report, in Unix milliseconds.
    pub reported_at_ms: u64,
    /// The group's home region, or else the region of its leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// What its leader does with the plan.
    pub rebalance: Rebalance,
    /// Its format level.
    pub format_level: u32,
    /// Whether it requires tokens.
    pub requires_tokens: bool,
    /// The public keys with which it verifies tokens.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub token_keys: Vec<String>,
    /// Whether it serves clients over TLS.
    pub uses_tls: bool,
    /// The durability that it provides.
    #[serde(default)]
    pub durability: super::OfferedDurability,
    /// Why it takes no databases, apart from its limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed: Option<String>,
    /// Why the rebalancer must leave the fleet alone, such as a member that is down or an upgrade.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unsettled: Option<String>,
    /// The number of its databases.
    pub databases: u64,
    /// Its `limits.databases`.
    pub databases_max: u64,
    /// The size of its databases.
    pub size_bytes: u64,
    /// Its `fleet.capacity_bytes`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capacity_bytes: Option<u64>,
    /// The number of its databases that are pinned, or that have a standby which a move would end.
    #[serde(default)]
    pub pinned: u64,
    /// The number of its dropped databases that can still be restored.
    #[serde(default)]
    pub dropped: u64,
    /// Requests a second on its leader, averaged.
    pub requests_per_second: f64,
    /// The cores that those requests keep busy.
    pub load: f64,
    /// The group's share of its leader's cores.
    pub cores: f64,
    /// Up to two earlier times with the number of databases then, oldest first. They show the growth.
    #[serde(default)]
    pub earlier: Vec<(u64, u64)>,
    /// The same for the size of its databases.
    #[serde(default)]
    pub earlier_bytes: Vec<(u64, u64)>,
    /// The start of each of the last three weeks with the highest load in it. The last week is not over yet.
    #[serde(default)]
    pub weekly_peaks: Vec<(u64, f64)>,
    /// The number of its running moves.
    pub moving: u64,
    /// When one of its moves last made progress, in Unix milliseconds.
    pub moved_at_ms: u64,
    /// The busiest and the largest of the databases that the rebalancer may move, and some idle ones.
    #[serde(default)]
    pub movable: Vec<DatabaseLoad>,
}

impl FleetGroup {
    /// Whether the group was drained to the end, so that nothing depends on it any more.
    pub fn is_emptied(&self) -> bool {
        self.databases == 0 && self.moving == 0 && self.closed.is_some()
    }
}

/// What one database contributes to its group's report.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct DatabaseLoad {
    /// The id of the database.
    #[schema(value_type = String, format = "uuid")]
    pub id: DatabaseId,
    /// The name of the database.
    #[schema(value_type = String, example = "appdb")]
    pub name: DatabaseName,
    /// The cores that it keeps busy.
    pub load: f64,
    /// Its size.
    pub size_bytes: u64,
    /// The group from which the rebalancer has moved it lately. It does not go back there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub came_from: Option<GroupName>,
}

/// What a group does with the rebalancer's plan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Rebalance {
    /// The plan moves no database out of the group or into it.
    Off,
    /// The plan is only shown.
    #[default]
    Plan,
    /// The group starts the planned moves of its databases.
    Auto,
    /// The Kubernetes operator starts them, as PlacementMoves.
    Operator,
}

/// One move of the rebalancer's plan.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PlannedMove {
    /// The id of the database.
    #[schema(value_type = String, format = "uuid")]
    pub database_id: DatabaseId,
    /// The name of the database.
    #[schema(value_type = String, example = "appdb")]
    pub database: DatabaseName,
    /// The group that has it.
    #[schema(value_type = String)]
    pub source_group: GroupName,
    /// The group that would get it.
    #[schema(value_type = String)]
    pub target_group: GroupName,
    /// What the move evens out.
    pub cause: PlacementCause,
    /// The figures that call for it.
    pub reason: String,
}

/// Why a database was put into a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum PlacementCause {
    /// A person or a manifest named the group.
    Named,
    /// The placer chose the group when the database was created.
    Placed,
    /// The rebalancer evened out the load.
    Load,
    /// The rebalancer took a heavy database away from its neighbours.
    Heavy,
    /// The rebalancer evened out the size.
    Size,
    /// The rebalancer evened out the number of databases.
    Count,
    /// Its former group was drained.
    Drain,
    /// It followed its writes to another region.
    Region,
    /// A standby took it over.
    Failover,
}

impl PlacementCause {
    /// The word that stands for the cause in JSON.
    pub fn word(self) -> String {
        let word = serde_json::to_value(self).unwrap_or_default();
        word.as_str().unwrap_or_default().to_owned()
    }

    /// The cause of this word, if the rebalancer gives it.
    pub fn of_rebalancer(word: &str) -> Option<PlacementCause> {
        let cause = serde_json::from_value::<PlacementCause>(word.into()).ok();
        cause.filter(|cause| cause.is_rebalancing())
    }

    /// Whether the rebalancer gives this cause.
    pub fn is_rebalancing(self) -> bool {
        matches!(self, Self::Load | Self::Heavy | Self::Size | Self::Count)
    }
}

/// Response of `GET /databases/{name}/explanation`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Explanation {
    /// The name of the database.
    #[schema(value_type = String, example = "appdb")]
    pub database: DatabaseName,
    /// The group that has it.
    #[schema(value_type = String, example = "eu")]
    pub group: GroupName,
    /// Why it is there. Absent if that was not recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<PlacementCause>,
    /// The cause as a sentence.
    pub reason: String,
    /// Whether the rebalancer must leave it where it is.
    pub pinned: bool,
}

/// Body of `PUT /databases/{name}/pin`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangePin {
    /// Whether the rebalancer must leave the database where it is.
    pub pinned: bool,
}
