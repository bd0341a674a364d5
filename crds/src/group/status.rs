//! The status of a ReplicationGroup. A field whose value is unknown is omitted, never null.

use super::Role;
use crate::Condition;
use crate::reference::GroupRef;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The observed state of a group.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplicationGroupStatus {
    /// A one-word summary of the state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<Phase>,
    /// The `metadata.generation` that this status is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// A one-sentence explanation of the phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub message: Option<String>,
    /// The detailed state.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 24), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
    /// The id of the group. It is set once, when the group has bootstrapped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 36))]
    pub group_id: Option<String>,
    /// The fleet that the group has joined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 30))]
    pub fleet: Option<String>,
    /// The number of ready and desired members, such as `3/3`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub ready: Option<String>,
    /// The Raft leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<Leader>,
    /// The number of the next member. Numbers are never reused, so an address always refers to the same disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_member: Option<u32>,
    /// All members, including those that are joining or leaving.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["pod"]))]
    pub members: Vec<Member>,
    /// The databases in the group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub databases: Option<Databases>,
    /// The image that is used if the spec names none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub image: Option<String>,
    /// The version that all members run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub version: Option<String>,
    /// The format level that the group writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format_version: Option<u32>,
    /// The revision of the operator's pod template. A newer revision takes effect when the pods restart for
    /// another reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template_revision: Option<u32>,
    /// The earliest expiry of the group's certificates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub certificate_expires: Option<String>,
    /// Whether `spec.drain` started the group's drain. The spec does not stop a drain that the CLI started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handled_drain: Option<bool>,
    /// Until when a deleted group stays, to forward the requests for databases that have moved away.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub forwards_until: Option<String>,
    /// When a hibernated or deleted group stops its pods, after it has turned automatic failover off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub stops_after: Option<String>,
    /// The generation of the group's log. It increases with each recovery, and after each takeover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incarnation: Option<i64>,
    /// The last time that another group took over this group's databases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub takeover: Option<Takeover>,
    /// The group that `failover.remoteStandby` has paired this one with, until that pairing is removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub remote_standby: Option<String>,
    /// How that group is reached, if it is in another cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_standby: Option<super::RemoteStandby>,
    /// Whether every node accepts TLS from clients.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub serves_tls: bool,
    /// The last `spec.config` that has passed its check. The nodes' configuration files have this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checked: Option<CheckedConfig>,
}

/// What has passed the check that precedes a rolling restart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CheckedConfig {
    /// The hash of the pod that has run the check.
    #[schemars(length(max = 64))]
    pub hash: String,
    /// The value of `spec.config`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "crate::schema::any_object")]
    pub config: Option<serde_json::Value>,
}

/// The takeover of all databases of a group by one of its standby groups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Takeover {
    /// The group that has taken the databases.
    pub group: GroupRef,
    /// The incarnation that the takeover has ended.
    pub incarnation: i64,
    /// When the takeover started.
    #[schemars(extend("format" = "date-time"))]
    pub time: String,
    /// The databases have every write that was acknowledged before this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub complete_until: Option<String>,
}

/// A one-word summary of a group's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum Phase {
    /// The group waits for a prerequisite, such as a Secret.
    Pending,
    /// The first members are forming the group.
    Bootstrapping,
    /// The group is being recovered from the object store.
    Recovering,
    /// The group matches its spec.
    Ready,
    /// Members are being added or removed.
    Scaling,
    /// Pods are being restarted, one at a time.
    Updating,
    /// The group serves requests with fewer members than desired.
    Degraded,
    /// Databases are being moved away.
    Draining,
    /// All pods are stopped by `spec.hibernated`.
    Hibernated,
    /// The group is being deleted.
    Deleting,
    /// The group does not serve requests.
    Failed,
}

/// The Raft leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Leader {
    /// The leader's pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub pod: Option<String>,
    /// The leader's node id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 20))]
    pub node_id: Option<String>,
    /// The current Raft term.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub term: Option<i64>,
}

/// One member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Member {
    /// The member's pod.
    #[schemars(length(max = 253))]
    pub pod: String,
    /// The member set that it belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 12))]
    pub set: Option<String>,
    /// The member's node id, which is tied to its disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 20))]
    pub node_id: Option<String>,
    /// The member's current Raft role.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    /// The zone of the member's Node, if Kubernetes copies that label to pods (PodTopologyLabelsAdmission).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub zone: Option<String>,
    /// The member's lifecycle state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<MemberState>,
    /// Whether the member lags behind the committed log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<Lag>,
    /// The Orion version that the member runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub version: Option<String>,
}

/// The lifecycle state of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum MemberState {
    /// The member is not in the Raft group yet.
    Joining,
    /// The member is replicating the entries that it is missing.
    CatchingUp,
    /// The member serves requests.
    Ready,
    /// The member cannot be reached.
    Unreachable,
    /// The member is being removed.
    Leaving,
    /// The member's disk is lost.
    Lost,
    /// The member is stopped by the annotation `orion-db.dev/fence`.
    Fenced,
    /// The member is stopped because its group is hibernated.
    Hibernated,
}

/// Whether a member lags behind the committed log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum Lag {
    /// The member has caught up.
    None,
    /// The member lags.
    Behind,
    /// The lag is unknown.
    Unknown,
}

/// The databases in a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Databases {
    /// The number of databases, excluding dropped ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total: Option<u32>,
    /// The number of databases without a Database object. They were created through the API, and the operator
    /// never deletes them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unmanaged: Option<u32>,
    /// The names of the first hundred unmanaged databases.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100), inner(length(max = 253)))]
    pub unmanaged_sample: Vec<String>,
}

/// Types of a group's conditions.
pub mod type_ {
    /// The group serves requests as specified.
    pub const READY: &str = "Ready";
    /// A change is in progress.
    pub const PROGRESSING: &str = "Progressing";
    /// The group has bootstrapped. Once true, this stays true.
    pub const BOOTSTRAPPED: &str = "Bootstrapped";
    /// A quorum of the voters is ready.
    pub const QUORUM_HEALTHY: &str = "QuorumHealthy";
    /// Nodes reach the object store.
    pub const OBJECT_STORE_REACHABLE: &str = "ObjectStoreReachable";
    /// The Secrets that the spec names exist and have the required keys.
    pub const CREDENTIALS_VALID: &str = "CredentialsValid";
    /// The certificates exist and are valid.
    pub const CERTIFICATES_VALID: &str = "CertificatesValid";
    /// The members are scheduled, and their locations satisfy `spec.mode`.
    pub const PLACEMENT_SATISFIED: &str = "PlacementSatisfied";
    /// A disk is full, or does not answer.
    pub const DISK_PRESSURE: &str = "DiskPressure";
    /// All members run the desired version and write its format level.
    pub const UPDATE_FINALIZED: &str = "UpdateFinalized";
    /// All databases have left the group. Present only while the group is set to drain.
    pub const DRAINED: &str = "Drained";
    /// A standby group could take over now. Present only if the group has one.
    pub const FAILOVER_READY: &str = "FailoverReady";
    /// Another group has taken the databases, and this one has not restarted. Present only after a takeover.
    pub const TAKEN_OVER: &str = "TakenOver";
    /// The group cannot be deleted yet.
    pub const DELETION_BLOCKED: &str = "DeletionBlocked";
    /// The whole spec is supported. Present only if a setting is not, and the group serves without it.
    pub const SPEC_SUPPORTED: &str = "SpecSupported";
    /// The pods' own settings have passed their check. Present only if the spec has such settings.
    pub const CONFIG_VALID: &str = "ConfigValid";
    /// The group has room for more databases. Present only if `limits.databases` needs attention.
    pub const LIMITS_SUFFICIENT: &str = "LimitsSufficient";
}

/// Reasons of a group's conditions. Each has a chapter in docs/operate/runbook.md, and a test says so.
pub mod reason {
    /// The state matches the spec.
    pub const AS_WISHED: &str = "AsWished";
    /// An object with a required name has another owner.
    pub const NAME_TAKEN: &str = "NameTaken";
    /// A Secret that the spec names does not exist.
    pub const SECRET_MISSING: &str = "SecretMissing";
    /// A Secret is missing a key, or its contents cannot be parsed.
    pub const SECRET_INVALID: &str = "SecretInvalid";
    /// The initial members are not all ready.
    pub const WAITING_FOR_MEMBERS: &str = "WaitingForMembers";
    /// The group is being recovered from the object store. Its members start afterwards.
    pub const RECOVERING: &str = "Recovering";
    /// The recovery failed, and is being retried.
    pub const RECOVERY_FAILED: &str = "RecoveryFailed";
    /// Fewer than a majority of the voters are available.
    pub const QUORUM_LOST: &str = "QuorumLost";
    /// Fewer members are ready than desired.
    pub const MEMBERS_NOT_READY: &str = "MembersNotReady";
    /// Members are being added or removed.
    pub const SCALING: &str = "Scaling";
    /// Pods are being restarted.
    pub const ROLLING: &str = "Rolling";
    /// A restarted pod does not become ready, so no other pod is restarted.
    pub const ROLL_HALTED: &str = "RollHalted";
    /// A pod checks the new settings before any member restarts.
    pub const CHECKING_CONFIG: &str = "CheckingConfig";
    /// The new settings have failed their check, so no member restarts.
    pub const CONFIG_REFUSED: &str = "ConfigRefused";
    /// The group has the default limit of databases of an earlier release.
    pub const EARLIER_LIMIT: &str = "EarlierLimit";
    /// The group has nearly as many databases as its limit allows.
    pub const NEAR_LIMIT: &str = "NearLimit";
    /// `spec.deleteProtection` keeps the group.
    pub const DELETE_PROTECTED: &str = "DeleteProtected";
    /// A token key rotation is in progress.
    pub const ROTATING_KEYS: &str = "RotatingKeys";
    /// All members support a newer format level than the group writes. A downgrade is possible until the
    /// level is raised.
    pub const FORMAT_PENDING: &str = "FormatPending";
    /// A user has paused reconciliation.
    pub const PAUSED: &str = "Paused";
    /// Some pods are stopped by the annotation `orion-db.dev/fence`.
    pub const FENCED: &str = "Fenced";
    /// All pods are stopped by `spec.hibernated`.
    pub const HIBERNATED: &str = "Hibernated";
    /// Database objects refer to the group.
    pub const DATABASES_REFER: &str = "DatabasesRefer";
    /// The group still contains databases.
    pub const DATABASES_REMAIN: &str = "DatabasesRemain";
    /// Databases are moving to the standby groups.
    pub const DRAINING: &str = "Draining";
    /// No standby group takes the remaining databases.
    pub const DRAIN_BLOCKED: &str = "DrainBlocked";
    /// The group still forwards requests for databases that have moved away.
    pub const FORWARDING: &str = "Forwarding";
    /// The standby is loading the log archive of its source.
    pub const STANDBY_SEEDING: &str = "StandbySeeding";
    /// A promotion of the standby could lose more than `maxStaleness` of writes.
    pub const STANDBY_STALE: &str = "StandbyStale";
    /// The standby cannot be promoted, for example because the log archive is damaged.
    pub const STANDBY_FAILED: &str = "StandbyFailed";
    /// The group has automatic failover, and cannot renew its lease in the object store.
    pub const LEASE_EXPIRED: &str = "LeaseExpired";
    /// Another group has taken over this group's databases.
    pub const TAKEN_OVER: &str = "TakenOver";
    /// The standby in another root has taken over, and this group still has its outdated databases.
    pub const REPLACED: &str = "Replaced";
    /// The group has started again, without the databases that another group took over.
    pub const RESTARTED: &str = "Restarted";
    /// The actual locations of the members violate `spec.mode`.
    pub const MODE_VIOLATED: &str = "ModeViolated";
    /// The group is being deleted.
    pub const DELETING: &str = "Deleting";
    /// The nodes could not be queried.
    pub const UNKNOWN: &str = "Unknown";
    /// The spec asks for what this version cannot do.
    pub const NOT_SUPPORTED: &str = "NotSupported";
    /// The object store does not answer the nodes.
    pub const OBJECT_STORE_UNAVAILABLE: &str = "ObjectStoreUnavailable";
    /// The object store refuses the credentials.
    pub const OBJECT_STORE_DENIED: &str = "ObjectStoreDenied";
    /// The object store already holds another group with this name.
    pub const GROUP_EXISTS: &str = "GroupExistsInObjectStore";
    /// An image cannot be pulled.
    pub const IMAGE_UNAVAILABLE: &str = "ImageUnavailable";
    /// A pod cannot be scheduled on any Node.
    pub const UNSCHEDULABLE: &str = "Unschedulable";
    /// A node crashes repeatedly.
    pub const CRASHING: &str = "Crashing";
    /// A disk has no space for the log.
    pub const DISK_FULL: &str = "DiskFull";
    /// A disk does not answer.
    pub const DISK_HANGS: &str = "DiskHangs";
    /// A certificate has expired.
    pub const CERTIFICATE_EXPIRED: &str = "CertificateExpired";
    /// The API server refused an object that the spec asks for.
    pub const REFUSED: &str = "Refused";
}
