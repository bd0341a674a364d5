//! The status of a Database. A field whose value is unknown is omitted, never null.

use super::{Limits, MigrationSummary};
use crate::Condition;
use crate::reference::GroupRef;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The observed state of a database.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DatabaseStatus {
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
    /// The id of the database. It never changes and is never reused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 36))]
    pub database_id: Option<String>,
    /// The name of the database in its group. A move does not change it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    pub database_name: Option<String>,
    /// The group that hosts the database now. It differs from `spec.groupRef` after a PlacementMove or a
    /// drain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<GroupRef>,
    /// Why the database is in that group. Present only if the group is in a fleet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub placement: Option<PlacementStatus>,
    /// The `spec.groupRef` that was last applied. Only a different value starts a move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handled_group_ref: Option<GroupRef>,
    /// The target of the move that the spec has requested, until the database is where the spec says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moving_to: Option<GroupRef>,
    /// The ownership epoch, which increases with each move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<i64>,
    /// The newest committed version at `versionTime`. It is sampled about every ten minutes; `orion db get`
    /// shows the current one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<i64>,
    /// When `version` was first seen, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub version_time: Option<String>,
    /// The earliest time that `source.restore` and `source.branchOf` of another Database can name. It is a
    /// sample that advances in steps of six hours; `orion db get` shows the current one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub earliest_restorable_time: Option<String>,
    /// The last `spec.restoreInPlace.id` that was carried out or refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 36))]
    pub handled_restore: Option<String>,
    /// The ids before `handledRestore`, oldest first. None of them is carried out again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 512), inner(length(max = 36)))]
    pub earlier_restores: Vec<String>,
    /// The value of `spec.ttl` that has been applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handled_ttl: Option<crate::Duration>,
    /// When the group drops the database, if that has a time to live.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub expires_at: Option<String>,
    /// The version that the last restore in place has replaced. A restore of this version undoes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced_version: Option<i64>,
    /// The URL that clients connect to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub endpoint: Option<String>,
    /// The rounded size, updated at most once a minute.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub size: Option<String>,
    /// The public key that verifies the tokens in the Secrets, in URL-safe base64. It is the group's key or
    /// the database's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub token_key_id: Option<String>,
    /// The limits last applied from the spec. A limit that is removed from the spec is lifted, and one that
    /// was set by other means stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<Limits>,
    /// The labels, quotas and block that the spec has set. They too are lifted when they are removed from it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 68), inner(length(max = 512)), extend("x-kubernetes-list-type" = "set"))]
    pub controls: Vec<String>,
    /// The applied files of `spec.migrations`. It is absent while a file is pending or has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub migrations: Option<MigrationSummary>,
    /// The value of `spec.changeFeed` that has been applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change_feed: Option<bool>,
    /// The standbys that the spec or the group's `failover.standbyGroups` asks for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub standbys: Vec<StandbyStatus>,
}

/// Why a database is in its group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PlacementStatus {
    /// The cause in one word, such as `placed`, `load` or `failover`. Absent if none was recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub cause: Option<String>,
    /// The cause as a sentence.
    #[schemars(length(max = 256))]
    pub message: String,
    /// The epoch that this describes.
    pub epoch: i64,
    /// Whether the spec left the choice to the fleet. Otherwise the database was pinned to its group.
    pub by_fleet: bool,
}

/// A one-word summary of a database's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum Phase {
    /// The database waits for a prerequisite, such as its group.
    Pending,
    /// The database is being created.
    Creating,
    /// The initial contents are being loaded.
    Importing,
    /// The database serves requests.
    Ready,
    /// The database is moving to another group.
    Moving,
    /// The database serves requests, but does not fully match its spec.
    Degraded,
    /// The database does not serve requests.
    Unavailable,
    /// The database is being deleted.
    Deleting,
    /// The database needs manual intervention.
    Failed,
}

/// The state of one standby copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StandbyStatus {
    /// The standby's group, as `namespace/name`.
    #[schemars(length(max = 94))]
    pub group: String,
    /// Whether the standby could be promoted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<StandbyState>,
    /// The standby's lag in seconds. It is a sample; `orion db standbys` shows the current value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub behind_seconds: Option<i64>,
    /// When the standby last read and verified every page of the database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub checked_at: Option<String>,
    /// The URL at which the standby answers reads, with the tokens of the database's Secrets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub read_endpoint: Option<String>,
    /// Whether `spec.standbys` has declared this standby. The spec removes no standby that the CLI declared.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub declared: bool,
}

/// Whether a standby could be promoted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum StandbyState {
    /// The standby is being created.
    Seeding,
    /// The standby could be promoted.
    Fresh,
    /// The standby lags too far.
    Stale,
    /// The standby is unusable.
    Failed,
}

/// Types of a database's conditions.
pub mod type_ {
    /// The database serves requests as specified.
    pub const READY: &str = "Ready";
    /// The group exists and accepts the database.
    pub const GROUP_ACCEPTED: &str = "GroupAccepted";
    /// The name in the group belongs to this object.
    pub const NAME_ACCEPTED: &str = "NameAccepted";
    /// Changes reach the object store. Present only when damage prevents that.
    pub const STORED: &str = "Stored";
    /// The Secret exists.
    pub const SECRET_READY: &str = "SecretReady";
    /// The Service exists.
    pub const SERVICE_READY: &str = "ServiceReady";
    /// The database contains what `source` specifies.
    pub const SOURCE_LOADED: &str = "SourceLoaded";
    /// The request in `restoreInPlace` was carried out. Present only if that field is set.
    pub const RESTORED: &str = "Restored";
    /// All files of `migrations` are applied. Present only if that field is set.
    pub const MIGRATED: &str = "Migrated";
    /// The change feed has been set as `changeFeed` specifies. Present only if that field is set.
    pub const CHANGE_FEED_APPLIED: &str = "ChangeFeedApplied";
    /// The database is in the group that the spec names.
    pub const PLACEMENT_MATCHES_SPEC: &str = "PlacementMatchesSpec";
    /// The rotation requested by `orion-db.dev/rotate-token` is complete, including the overlap. Present only
    /// if the annotation is set, or a lost key cannot be replaced.
    pub const TOKENS_ROTATED: &str = "TokensRotated";
    /// All standbys could be promoted. Present only if the database has standbys.
    pub const STANDBYS_FRESH: &str = "StandbysFresh";
    /// The whole spec is supported. Present only if a setting is not, and the database serves without it.
    pub const SPEC_SUPPORTED: &str = "SpecSupported";
}

/// Reasons of a database's conditions. Each has a chapter in docs/operate/runbook.md, and a test says so.
/// PlacementMatchesSpec and StandbysFresh also use the reasons of a PlacementMove and of a group.
pub mod reason {
    /// The state matches the spec.
    pub const AS_WISHED: &str = "AsWished";
    /// The group does not exist.
    pub const GROUP_MISSING: &str = "GroupMissing";
    /// The group does not admit this namespace.
    pub const NAMESPACE_REFUSED: &str = "NamespaceRefused";
    /// The group accepts no new databases.
    pub const GROUP_CLOSED: &str = "GroupClosed";
    /// The group is not ready.
    pub const GROUP_NOT_READY: &str = "GroupNotReady";
    /// Another database, or another object, has this name.
    pub const NAME_TAKEN: &str = "NameTaken";
    /// No database has the id in `adopt`, or this namespace may not adopt it.
    pub const ADOPTION_REFUSED: &str = "AdoptionRefused";
    /// The request was refused.
    pub const REFUSED: &str = "Refused";
    /// The script in `source` has not run yet: it is missing, or has an error.
    pub const SOURCE_NOT_LOADED: &str = "SourceNotLoaded";
    /// The restore or branch in `source` or `restoreInPlace` is running, or waits for its source.
    pub const RESTORING: &str = "Restoring";
    /// The restore or branch in `source` or `restoreInPlace` was refused or has failed, and has changed
    /// nothing.
    pub const RESTORE_FAILED: &str = "RestoreFailed";
    /// Migrations are being applied, or wait for their turn.
    pub const MIGRATING: &str = "Migrating";
    /// The migrations cannot be read, or one of them was refused or rolled back.
    pub const MIGRATION_FAILED: &str = "MigrationFailed";
    /// The change feed is being turned on or off.
    pub const CHANGE_FEED_PENDING: &str = "ChangeFeedPending";
    /// The database refused to turn its change feed on or off.
    pub const CHANGE_FEED_FAILED: &str = "ChangeFeedFailed";
    /// The database exists, and its Secret is created next.
    pub const SECRET_PENDING: &str = "SecretPending";
    /// The database's objects in the object store are damaged or missing.
    pub const CORRUPT: &str = "Corrupt";
    /// The spec asks for what this version cannot do.
    pub const NOT_SUPPORTED: &str = "NotSupported";
    /// The database is in a different group than the spec names.
    pub const MOVED: &str = "Moved";
    /// The database is in the only group that was named as its standby.
    pub const NO_STANDBY: &str = "NoStandby";
    /// A key rotation is in progress, and older tokens are still valid.
    pub const ROTATING_KEYS: &str = "RotatingKeys";
    /// The group's format level does not support the requested feature yet.
    pub const FORMAT_PENDING: &str = "FormatPending";
    /// The group has dropped the database at the end of its time to live.
    pub const EXPIRED: &str = "Expired";
    /// The database is being deleted.
    pub const DELETING: &str = "Deleting";
}

impl DatabaseStatus {
    /// The phase without regard to migrations and the change feed. A database keeps serving when those fail,
    /// so its standbys, tokens and history still need attention.
    pub fn serving_phase(&self) -> Option<Phase> {
        let ready = crate::condition::find(&self.conditions, super::condition::READY);
        let is_about_sql = matches!(
            ready.map(|ready| ready.reason.as_str()),
            Some(
                reason::MIGRATING
                    | reason::MIGRATION_FAILED
                    | reason::CHANGE_FEED_PENDING
                    | reason::CHANGE_FEED_FAILED
            )
        );
        match self.phase {
            Some(Phase::Degraded) if is_about_sql => Some(Phase::Ready),
            phase => phase,
        }
    }
}
