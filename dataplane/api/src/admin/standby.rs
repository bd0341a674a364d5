//! Standbys, promotions and automatic failover between groups.
//!
//! A standby in the source's object-store root follows the source's log archive. A standby in another root
//! keeps a copy of one database, or of all. All requests about a standby go to the standby's group, because
//! the source may be gone.

use super::{OperationId, OperationStatus, RemoteSource};
use crate::{DatabaseId, DatabaseName, GroupName, Version};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The smallest `promote_after_ms` and `max_staleness_ms` of a group with automatic failover.
pub const FAILOVER_MS_MIN: u64 = 1000;

/// The `max_staleness_ms` of a group with automatic failover that sets none.
pub const DEFAULT_MAX_STALENESS_MS: u64 = 10_000;

/// How many groups one group can follow through [`standby_for`](super::GroupPlacement::standby_for).
pub const STANDBY_SOURCES_MAX: usize = 32;

/// What happens when a whole group is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct FailoverSettings {
    /// Whether the first healthy group of `standby_targets` takes over by itself. The group then needs a
    /// lease in the object store, and serves neither writes nor strong reads during an outage of the store.
    /// Its durability is `archive` unless another one was named, so a takeover loses no acknowledged write.
    pub automatic: bool,
    /// How long the group's log archive must stay unchanged before a standby takes over.
    pub promote_after_ms: u64,
    /// The longest period of acknowledged writes that a promotion may lose. If it is absent, manual
    /// promotions have no limit, and automatic failover uses 10,000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_staleness_ms: Option<u64>,
    /// Whether automatic failover goes to the group's standby in another root instead. The lease then comes
    /// from the witness or from that standby, and strong reads outlast an outage of the group's own store.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub between_roots: bool,
}

impl Default for FailoverSettings {
    fn default() -> FailoverSettings {
        FailoverSettings {
            automatic: false,
            promote_after_ms: 30_000,
            between_roots: false,
            max_staleness_ms: None,
        }
    }
}

/// Whether a standby could be promoted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum StandbyState {
    /// The standby is loading the source's log archive.
    Seeding,
    /// The standby has everything that the archive has, and may lack at most `max_staleness_ms` of writes.
    Fresh,
    /// A promotion could lose more than `max_staleness_ms` of writes, or the standby lags behind the archive.
    Stale,
    /// The archive has a gap or damage, a check has failed, or the standby's group cannot take over.
    #[serde(other)]
    Failed,
}

impl StandbyState {
    /// The name on the wire.
    pub fn as_str(self) -> &'static str {
        match self {
            StandbyState::Seeding => "seeding",
            StandbyState::Fresh => "fresh",
            StandbyState::Stale => "stale",
            StandbyState::Failed => "failed",
        }
    }
}

/// One source group, as a member of its standby group sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FollowedGroup {
    /// The group that is followed.
    #[schema(value_type = String, example = "default")]
    pub source_group: GroupName,
    /// Whether the standby could be promoted.
    pub state: StandbyState,
    /// The id of the pair, if the source is in another object-store root.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = "uuid")]
    pub pair: Option<DatabaseId>,
    /// How many databases the source has.
    pub databases: u64,
    /// The standby has every write that the source acknowledged before this Unix time in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub complete_until_ms: Option<u64>,
    /// The time since `complete_until_ms`. It also grows while a source without heartbeats is idle.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag_ms: Option<u64>,
    /// Why the standby is not fresh, or why automatic failover is waiting for an administrator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The standby of one database in one group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Standby {
    /// The id of the database.
    #[schema(value_type = String, format = "uuid")]
    pub database_id: DatabaseId,
    /// The name of the database.
    #[schema(value_type = String, example = "appdb")]
    pub database: DatabaseName,
    /// The group that owns the database.
    #[schema(value_type = String, example = "default")]
    pub source_group: GroupName,
    /// The group that holds the standby.
    #[schema(value_type = String, example = "eu")]
    pub target_group: GroupName,
    /// Whether the standby could be promoted.
    pub state: StandbyState,
    /// Whether the standby was declared for this database, and not only for its whole group.
    #[serde(default)]
    pub declared: bool,
    /// Whether the standby's group answers `local` and `bounded_staleness` reads of the database.
    #[serde(default)]
    pub read_service: bool,
    /// Whether the standby keeps its own copy, because it is in another root than the source.
    #[serde(default)]
    pub copies: bool,
    /// The newest version of the source that this node knows of: its own, if it is a member of the source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u64>)]
    pub source_version: Option<Version>,
    /// The version that the standby has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u64>)]
    pub target_version: Option<Version>,
    /// The standby has every write that the source acknowledged before this Unix time in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub complete_until_ms: Option<u64>,
    /// The time since `complete_until_ms`. It also grows while a source without heartbeats is idle.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag_ms: Option<u64>,
    /// When the standby last read and verified every page of the database, as Unix time in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checked_at_ms: Option<u64>,
    /// Why the standby is not fresh, or what its last check found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// Response of `GET /databases/{name}/standbys`, `GET /standbys` and `POST /standbys/reconcile`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StandbyList {
    /// The standbys that the groups of this node hold, by database name.
    pub standbys: Vec<Standby>,
}

/// Body of `PUT /databases/{name}/standbys/{group}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DeclareStandby {
    /// Applies only to the database with this id, and not to another one that has taken its name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = "uuid")]
    pub database_id: Option<DatabaseId>,
    /// Whether the standby answers reads. If it is absent, an existing standby keeps its setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_service: Option<bool>,
    /// Where a standby in another root copies the database from. It needs `database_id`. If this is absent,
    /// an existing standby keeps its source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<RemoteSource>,
    /// How often a standby in another root copies the source's changes. Default: 10,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refresh_interval_ms: Option<u64>,
}

/// Body of `PUT /databases/{name}/promotions/{operation}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[serde(expecting = "an object with a target_group")]
pub struct StartPromotion {
    /// The group that will own the database. It must run on the server that gets the request.
    #[schema(value_type = String, example = "eu")]
    pub target_group: GroupName,
    /// Promotes only the database with this id, and not another one that has taken its name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = "uuid")]
    pub database_id: Option<DatabaseId>,
    /// The longest period of acknowledged writes that may be lost. Default: the source group's setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_staleness_ms: Option<u64>,
    /// Takes over a dead source even if other databases go along, the data is too stale, the archive has a
    /// gap or damage, or the target has no room. A source that still writes to its archive is never taken.
    /// A standby in another root always needs this, unless its source is healthy.
    #[serde(default)]
    pub force: bool,
    /// The client URL of the target group. If the source is healthy, it forwards requests there afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target_url: Option<String>,
    /// Additional CA certificates (PEM) that the source trusts for `target_url`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target_ca: Option<String>,
}

impl StartPromotion {
    /// A promotion in this group, with all defaults.
    pub fn to(target_group: GroupName) -> StartPromotion {
        StartPromotion {
            target_group,
            database_id: None,
            max_staleness_ms: None,
            force: false,
            target_url: None,
            target_ca: None,
        }
    }
}

/// Marks an [`Operation`](super::Operation) that took its database from a dead group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Promotion {
    /// Whether automatic failover started it.
    pub automatic: bool,
    /// The database has every write that was acknowledged before this Unix time in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub complete_until_ms: Option<u64>,
    /// Whether the source is in another root. Nothing stops such a source, so if it comes back, it and the
    /// promoted database are two separate databases.
    #[serde(default)]
    pub separate: bool,
}

/// The takeover of all databases of a dead group, as the group that takes them has recorded it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Takeover {
    /// The id of the promotion that started it.
    #[schema(value_type = String, format = "uuid")]
    pub id: OperationId,
    /// The group whose databases are taken.
    #[schema(value_type = String, example = "default")]
    pub source_group: GroupName,
    /// The incarnation of that group that the takeover ends.
    pub source_incarnation: u64,
    /// `running`, `completed` or `failed`. A takeover cannot be cancelled.
    pub status: OperationStatus,
    /// Whether automatic failover started it.
    pub automatic: bool,
    /// The databases have every write that was acknowledged before this Unix time in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub complete_until_ms: Option<u64>,
    /// How many databases were taken.
    pub databases: u64,
    /// Why the takeover failed, the last error of a running one, or what a completed one has left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// For a forced takeover: which writes it may have lost although their durability covers them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub may_lose: Option<String>,
    /// When the takeover started, as Unix time in milliseconds.
    pub created_at_ms: u64,
    /// When the record last changed, as Unix time in milliseconds.
    pub updated_at_ms: u64,
}

/// A database of a `follow_the_tenant` group whose writes come from another region than the group's home.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RemoteTenant {
    /// The id of the database.
    #[schema(value_type = String, format = "uuid")]
    pub database_id: DatabaseId,
    /// The name of the database.
    #[schema(value_type = String, example = "appdb")]
    pub database: DatabaseName,
    /// The region that has sent most of its writes for the group's `tenant_window_ms`.
    pub region: String,
}
