//! Groups, their members, and nodes.

use super::{
    DrainStatus, FollowedGroup, GroupPlacement, RemoteStandby, RemoteTenant, Successor, Takeover, Topology,
};
use crate::{GroupName, LogIndex, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::{IntoParams, ToSchema};

/// A replication group as one of its members sees it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Group {
    /// Name of the group.
    #[schema(value_type = String, example = "default")]
    pub name: GroupName,
    /// Generation of the group's log. Each recovery starts a new incarnation.
    pub incarnation: u64,
    /// Node id of the reporting member. Older releases omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub node: Option<NodeId>,
    /// The Raft state of this member.
    pub state: RaftState,
    /// The current Raft term.
    pub term: u64,
    /// Node id of the leader, if this member knows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub leader: Option<NodeId>,
    /// All members.
    pub members: Vec<Member>,
    /// Whether a change of voters is in progress (joint consensus). Until it completes, every decision also
    /// needs a majority of the old voters.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub changes_voters: bool,
    /// Index of the last entry in this member's log.
    #[schema(value_type = u64)]
    pub last_log_index: LogIndex,
    /// Index of the last committed entry.
    #[schema(value_type = u64)]
    pub committed_index: LogIndex,
    /// Index of the last entry that this member has applied.
    #[schema(value_type = u64)]
    pub applied_index: LogIndex,
    /// Index of the last entry covered by the local snapshot.
    #[schema(value_type = u64)]
    pub snapshot_index: LogIndex,
    /// Index of the last entry purged from the log.
    #[schema(value_type = u64)]
    pub purged_index: LogIndex,
    /// The highest format level that the group writes. A release that does not support this level can no
    /// longer be started.
    pub format_level: u32,
    /// Number of databases that the group owns.
    pub databases: u64,
    /// Problems that prevent this member from working normally. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub troubles: Vec<Problem>,
    /// The public keys (Ed25519, URL-safe base64) that this member currently uses to verify tokens. Absent if
    /// tokens are not required.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_keys: Option<Vec<String>>,
    /// Whether the group was deleted and, as far as this member knows, none of its data remains in the object
    /// store.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ended: bool,
    /// The group's placement settings. Releases that do not support moves omit them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub placement: Option<GroupPlacement>,
    /// Progress of the drain. Present while `placement.drain` is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain: Option<DrainStatus>,
    /// The groups that this group follows as a standby, as this member sees them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub following: Vec<FollowedGroup>,
    /// The latest takeover of each group whose databases this group has taken or tried to take.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub takeovers: Vec<Takeover>,
    /// The databases that should move to another region: at most 100, and none that a move has touched in
    /// the last hour. Only the leader of a `follow_the_tenant` group reports them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remote_tenants: Vec<RemoteTenant>,
    /// Whether the group encrypts the data that it stores.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub encrypted: bool,
    /// The fingerprints of the root keys that open the object store's keyring, as this member last saw it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub root_keys: Vec<String>,
    /// The group's standby in another object-store root.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remote_standby: Option<RemoteStandby>,
    /// Present if that standby has taken over. This group then serves nothing and forwards its clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced_by: Option<Successor>,
    /// The file system of this member's data directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk: Option<DiskSpace>,
}

/// The size of a file system, and the space that is left on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DiskSpace {
    /// Its size.
    pub size_bytes: u64,
    /// The free space, and that of the disk cache, which gives way.
    pub available_bytes: u64,
}

/// The format level that a group needs before it can be deleted.
pub const END_FORMAT: u32 = 3;

/// A problem that an administrator or the operator must fix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = Trouble)]
pub struct Problem {
    /// Machine-readable category.
    pub kind: ProblemKind,
    /// Human-readable description.
    pub message: String,
}

/// The category of a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = TroubleKind)]
pub enum ProblemKind {
    /// The object store is unreachable.
    ObjectStoreUnavailable,
    /// The object store rejects the credentials.
    ObjectStoreDenied,
    /// The disk has no space for the log, or for the local snapshot that allows the log to be purged.
    DiskFull,
    /// A write to the log has neither completed nor failed.
    DiskHangs,
    /// The object store holds a group with this name that was created by an unknown node.
    GroupElsewhere,
    /// This node has not joined its group yet.
    NotInGroup,
    /// The group has automatic failover, and its leader cannot renew the lease in the object store.
    LeaseExpired,
    /// Another group has taken over this group's databases.
    TakenOver,
    /// The group's standby in another root has taken over. The group forwards its clients there.
    Replaced,
    /// The node's clock disagrees with a second clock, so the node deletes nothing that has expired.
    ClockDisagrees,
    /// A problem added in a newer release.
    #[serde(other)]
    Other,
}

/// The current Raft state of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RaftState {
    /// The member is the leader and accepts writes.
    Leader,
    /// The member replicates the leader's log.
    Follower,
    /// The member is requesting votes in an election.
    Candidate,
    /// The member replicates the log but does not vote.
    Learner,
    /// The member has stopped after a failure.
    Stopped,
}

/// A member of a replication group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Member {
    /// Id of the node.
    #[schema(value_type = String, example = "96f67897ef193d31")]
    pub node: NodeId,
    /// The assigned role.
    pub role: Role,
    /// Whether the member currently votes. A new voter does not vote until it has caught up.
    pub votes: bool,
    /// The address at which peers reach the member. Absent if it has no peers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// The highest format level that the member's release can read.
    pub format_level: u32,
    /// Index of the last entry replicated to the member. Only the leader reports it, and only for other
    /// members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u64>)]
    pub matched_index: Option<LogIndex>,
    /// Whether the member responded to the leader within the last 3 s. Only the leader reports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reachable: Option<bool>,
    /// The location in the member's configuration.
    #[serde(default, skip_serializing_if = "Topology::is_empty")]
    pub topology: Topology,
}

/// The role of a member in its group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Votes in elections and counts toward the quorum.
    #[default]
    Voter,
    /// Replicates the log without voting.
    Learner,
    /// A learner that serves reads.
    ReadReplica,
}

/// Response of `GET /groups`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct GroupList {
    /// The groups that have a member on this node, sorted by name.
    pub groups: Vec<Group>,
}

/// One `orion server` process.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Node {
    /// Random id, tied to the node's data directory.
    #[schema(value_type = String, example = "96f67897ef193d31")]
    pub id: NodeId,
    /// The Orion version that the node runs.
    pub version: String,
    /// URL of the node's SQL endpoint.
    pub url: String,
    /// Start time of the process, as Unix time in milliseconds.
    pub started_at_ms: u64,
    /// The groups that the node is a member of.
    #[schema(value_type = Vec<String>)]
    pub groups: Vec<GroupName>,
    /// The location of the node.
    #[serde(default, skip_serializing_if = "Topology::is_empty")]
    pub topology: Topology,
}

/// Response of `GET /nodes`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct NodeList {
    /// The known nodes, sorted by id.
    pub nodes: Vec<Node>,
}

/// Body of `PUT /groups/{name}/members`. Members that are not listed keep their roles.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangeMembers {
    /// New roles by node id. All changes are applied together, in one joint-consensus membership change.
    #[schema(value_type = std::collections::BTreeMap<String, Role>)]
    pub roles: BTreeMap<NodeId, Role>,
}

/// Body of `PUT /groups/{name}/format-level`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangeFormatLevel {
    /// The new format level. Every member must support it, and it can never be lowered.
    pub level: u32,
}

/// Query of `DELETE /groups/{name}`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct EndGroup {
    /// Purge the dropped databases, unless the server has a standby target of the group, or a group that one
    /// of its databases has moved to.
    #[serde(default)]
    pub purge_dropped: bool,
}

/// Body of `PUT /groups/{name}/leader`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangeLeader {
    /// Id of the node that should become the leader.
    #[schema(value_type = String, example = "96f67897ef193d31")]
    pub node: NodeId,
}
