//! Placement settings of a group, groups that are created at run time, and the location of nodes.

use super::{Durability, DurabilityOrigin, FailoverSettings, Role, Timings};
use crate::{GroupName, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// The largest value of [`GroupPlacement::concurrent_moves`].
pub const CONCURRENT_MOVES_MAX: u32 = 64;

/// The longest name of a region.
pub const REGION_BYTES_MAX: usize = 63;

/// Placement settings of a group: how databases move in and out, and which member is the preferred leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct GroupPlacement {
    /// The layout that the group was created for.
    pub mode: PlacementMode,
    /// Whether databases may move into the group.
    pub accepts_moves: bool,
    /// Whether the group is being drained. A draining group accepts no new databases.
    pub drain: bool,
    /// The groups that take over if this group is lost, and that a drain moves databases to, in order of
    /// preference. A group on other servers also needs this group in its `standby_for`. The group's leader
    /// moves databases only to groups that its own node is a member of.
    #[schema(value_type = Vec<String>)]
    pub standby_targets: Vec<GroupName>,
    /// The groups on other servers that this group follows as a standby.
    #[schema(value_type = Vec<String>)]
    pub standby_for: Vec<GroupName>,
    /// What happens when the whole group is lost.
    pub failover: FailoverSettings,
    /// Whether the leader archives heartbeats even without `standby_targets`. Standbys of single databases
    /// need them to tell an idle source from a dead one.
    pub heartbeats: bool,
    /// The region where the group's writes are handled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home_region: Option<String>,
    /// With the mode `follow_the_tenant`: for how long another region must have sent most of a database's
    /// writes before the database moves there.
    pub tenant_window_ms: u64,
    /// How many databases leave the group at a time. Further moves wait in the phase `planned`.
    pub concurrent_moves: u32,
    /// Leader priorities by node id. The caught-up voter with the lowest value becomes the leader.
    #[schema(value_type = std::collections::BTreeMap<String, u32>)]
    pub priorities: BTreeMap<NodeId, u32>,
    /// The Raft timings. Absent means those for one region.
    #[serde(skip_serializing_if = "Timings::is_default")]
    pub timings: Timings,
    /// The durability of databases that have none of their own. Absent means `quorum`.
    #[serde(skip_serializing_if = "Durability::is_quorum")]
    pub durability: Durability,
    /// Why the group has that durability. Absent for the default `quorum`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub durability_origin: Option<DurabilityOrigin>,
}

impl GroupPlacement {
    /// The durability that an administrator has named for the group, if any.
    pub fn named_durability(&self) -> Option<Durability> {
        match self.durability_origin {
            Some(DurabilityOrigin::Named) => Some(self.durability),
            Some(DurabilityOrigin::Failover) => None,
            // Below format level 8, settings may lack the origin. They cannot tell a named `quorum` then.
            None => Some(self.durability).filter(|level| !level.is_quorum()),
        }
    }

    /// Sets the durability to the `named` level, or else to the default of the failover settings.
    ///
    /// INVARIANT: a takeover that nobody has ordered loses no acknowledged write, unless `quorum` was named.
    /// Tested by `automatic_failover_loses_no_acknowledged_write_by_default`.
    pub fn set_durability(&mut self, named: Option<Durability>) {
        (self.durability, self.durability_origin) = match named {
            Some(level) => (level, Some(DurabilityOrigin::Named)),
            None if self.failover.automatic => (Durability::Archive, Some(DurabilityOrigin::Failover)),
            None => (Durability::Quorum, None),
        };
    }

    /// The same settings, with the default durability that their failover settings imply.
    #[must_use]
    pub fn with_default_durability(mut self) -> GroupPlacement {
        self.set_durability(self.named_durability());
        self
    }
}

impl Default for GroupPlacement {
    fn default() -> GroupPlacement {
        GroupPlacement {
            mode: PlacementMode::Manual,
            accepts_moves: true,
            drain: false,
            standby_targets: Vec::new(),
            standby_for: Vec::new(),
            failover: FailoverSettings::default(),
            heartbeats: false,
            home_region: None,
            tenant_window_ms: 600_000,
            concurrent_moves: 32,
            priorities: BTreeMap::new(),
            timings: Timings::default(),
            durability: Durability::default(),
            durability_origin: None,
        }
    }
}

/// Body of `PATCH /groups/{name}/placement`. A field that is absent keeps its value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangePlacement {
    /// Whether databases may move into the group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accepts_moves: Option<bool>,
    /// Starts or stops a drain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain: Option<bool>,
    /// The groups that take over if this group is lost, and that a drain moves databases to, in order of
    /// preference.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<String>>)]
    pub standby_targets: Option<Vec<GroupName>>,
    /// The groups on other servers that this group follows as a standby: at most 32.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<String>>)]
    pub standby_for: Option<Vec<GroupName>>,
    /// Replaces all failover settings. Automatic failover needs `standby_targets` and the log archive, and
    /// both of its times must be at least 1,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover: Option<FailoverSettings>,
    /// Whether the leader archives heartbeats even without `standby_targets`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heartbeats: Option<bool>,
    /// The intended layout of the group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<PlacementMode>,
    /// The region where the group's writes are handled. An empty string removes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub home_region: Option<String>,
    /// For how long another region must have sent most of a database's writes: at least 1,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant_window_ms: Option<u64>,
    /// How many databases leave the group at a time: 1 to 64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub concurrent_moves: Option<u32>,
    /// Replaces the Raft timings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timings: Option<Timings>,
    /// The durability of databases that have none of their own. Until one is named, it is `archive` with
    /// automatic failover, and `quorum` without.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub durability: Option<Durability>,
    /// Accepts a `durability` that the group cannot provide yet. Writes are refused until it can.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force_durability: bool,
}

/// The progress of a drain.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DrainStatus {
    /// Databases that have not left the group yet. The drain is complete at zero.
    pub remaining: u64,
    /// How many of them are moving now.
    pub moving: u64,
    /// Why the drain is blocked. Absent while it makes progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<String>,
}

/// The intended geographic layout of a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum PlacementMode {
    /// All voters are in one region.
    SingleRegion,
    /// The voters are in the home region, and read replicas are elsewhere.
    RegionalPrimary,
    /// No cloud holds half of the voters.
    DualCloudQuorum,
    /// Databases are moved toward the region that writes to them.
    FollowTheTenant,
    /// The voters are in the home region, and every region has a read replica.
    ReadGlobalWriteHome,
    /// No layout is prescribed. Each member has the role that it was given.
    #[default]
    Manual,
}

impl PlacementMode {
    /// All modes.
    pub const ALL: [PlacementMode; 6] = [
        PlacementMode::SingleRegion,
        PlacementMode::RegionalPrimary,
        PlacementMode::DualCloudQuorum,
        PlacementMode::FollowTheTenant,
        PlacementMode::ReadGlobalWriteHome,
        PlacementMode::Manual,
    ];

    /// The name on the wire.
    pub fn as_str(self) -> &'static str {
        match self {
            PlacementMode::SingleRegion => "single_region",
            PlacementMode::RegionalPrimary => "regional_primary",
            PlacementMode::DualCloudQuorum => "dual_cloud_quorum",
            PlacementMode::FollowTheTenant => "follow_the_tenant",
            PlacementMode::ReadGlobalWriteHome => "read_global_write_home",
            PlacementMode::Manual => "manual",
        }
    }
}

/// Body of `POST /groups`: a group on the nodes of the home group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[serde(expecting = "an object with a name")]
pub struct CreateGroup {
    /// Name of the group. It must be unique in the object-store root.
    #[schema(value_type = String, example = "eu")]
    pub name: GroupName,
    /// The intended layout of the group.
    #[serde(default)]
    pub mode: PlacementMode,
    /// Roles by node id; the other nodes become read replicas. If it is empty, each node has the role that
    /// its configuration gives it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(value_type = std::collections::BTreeMap<String, MemberSettings>)]
    pub members: BTreeMap<NodeId, MemberSettings>,
    /// The groups that take over if this group is lost, and that a drain moves databases to, in order of
    /// preference.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<String>)]
    pub standby_targets: Vec<GroupName>,
}

/// The role and priority of one member. Also the body of `PUT /groups/{name}/members/{node}`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MemberSettings {
    /// The role of the member.
    #[serde(default)]
    pub role: Role,
    /// Leader priority. The caught-up voter with the lowest value becomes the leader. Voters without a
    /// priority come last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<u32>,
}

/// The configured location of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Topology {
    /// The cloud, such as `aws`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cloud: Option<String>,
    /// The region, such as `eu-west-1`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// The zone, such as `eu-west-1a`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
}

impl Topology {
    /// Whether no location is configured.
    pub fn is_empty(&self) -> bool {
        *self == Topology::default()
    }
}
