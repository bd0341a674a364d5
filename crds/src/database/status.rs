//! The status of a Database. A field whose value is unknown is omitted, never null.

use super::Limits;
use crate::Condition;
use crate::reference::GroupRef;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What a database is now.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DatabaseStatus {
    /// In one word.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<Phase>,
    /// The `metadata.generation` that this is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Why, in one sentence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub message: Option<String>,
    /// In detail.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
    /// Never changes, never used again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 36))]
    pub database_id: Option<String>,
    /// Its name in the group. A move does not change it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    pub database_name: Option<String>,
    /// The group that holds it now, which differs from `spec.groupRef` after a PlacementMove or a drain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<GroupRef>,
    /// The `spec.groupRef` that was carried out last: only another one makes a move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handled_group_ref: Option<GroupRef>,
    /// The target of the move that the spec has requested, until the database is where the spec says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moving_to: Option<GroupRef>,
    /// Ownership counter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<i64>,
    /// Its newest committed version at `versionTime`. A sample, renewed about every ten minutes; `orion db get` has the present one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<i64>,
    /// When `version` was first seen, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub version_time: Option<String>,
    /// URL that clients take as it stands.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub endpoint: Option<String>,
    /// Rounded, at most once a minute.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub size: Option<String>,
    /// Public part of the key that signed the tokens in its Secrets, url-safe base64: the group's, or one of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub token_key_id: Option<String>,
    /// Limits that the spec named last: one that leaves it ends, and one that somebody else set stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<Limits>,
    /// Its copies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 4))]
    pub standbys: Vec<StandbyStatus>,
}

/// A database in one word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum Phase {
    /// Something must be there first.
    Pending,
    /// It is made.
    Creating,
    /// It is filled.
    Importing,
    /// It serves.
    Ready,
    /// It goes to another group.
    Moving,
    /// It serves, with less than was wished.
    Degraded,
    /// It does not serve.
    Unavailable,
    /// It goes.
    Deleting,
    /// A person must look.
    Failed,
}

/// A copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StandbyStatus {
    /// Its group, `namespace/name`.
    #[schemars(length(max = 94))]
    pub group: String,
    /// Whether it could take over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<StandbyState>,
    /// How old it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub behind_seconds: Option<i64>,
}

/// Whether a copy could take over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum StandbyState {
    /// It is made.
    Seeding,
    /// It could.
    Fresh,
    /// It is too old.
    Stale,
    /// It is of no use.
    Failed,
}

/// Types of a database's conditions.
pub mod type_ {
    /// It serves as wished.
    pub const READY: &str = "Ready";
    /// Its group is there and lets it in.
    pub const GROUP_ACCEPTED: &str = "GroupAccepted";
    /// Its name in the group is its own.
    pub const NAME_ACCEPTED: &str = "NameAccepted";
    /// Its changes get into the object store; only where damage keeps them out.
    pub const STORED: &str = "Stored";
    /// Its Secret is there.
    pub const SECRET_READY: &str = "SecretReady";
    /// Its Service is there.
    pub const SERVICE_READY: &str = "ServiceReady";
    /// It holds what `source` says.
    pub const SOURCE_LOADED: &str = "SourceLoaded";
    /// It is in the group that the spec names.
    pub const PLACEMENT_MATCHES_SPEC: &str = "PlacementMatchesSpec";
    /// The annotation `orion-db.dev/rotate-token` was carried out, to the end of the overlap; only where it is set, or a lost key cannot be replaced.
    pub const TOKENS_ROTATED: &str = "TokensRotated";
    /// Its copies could take over.
    pub const STANDBYS_FRESH: &str = "StandbysFresh";
    /// All that the spec asks for is carried out; only where something is not, and the database serves without it.
    pub const SPEC_SUPPORTED: &str = "SpecSupported";
}

/// Reasons of a database's conditions. Each has a chapter in docs/runbook.md, and a test says so.
/// PlacementMatchesSpec also uses the reasons of a PlacementMove.
pub mod reason {
    /// Nothing is to be done.
    pub const AS_WISHED: &str = "AsWished";
    /// There is no such group.
    pub const GROUP_MISSING: &str = "GroupMissing";
    /// The group does not let this namespace in.
    pub const NAMESPACE_REFUSED: &str = "NamespaceRefused";
    /// The group takes no new databases.
    pub const GROUP_CLOSED: &str = "GroupClosed";
    /// The group does not serve.
    pub const GROUP_NOT_READY: &str = "GroupNotReady";
    /// Another database, or another object, has this name.
    pub const NAME_TAKEN: &str = "NameTaken";
    /// No database has the id in `adopt`, or it is not to be had from here.
    pub const ADOPTION_REFUSED: &str = "AdoptionRefused";
    /// The group refused the wish.
    pub const REFUSED: &str = "Refused";
    /// The script in `source` did not run yet: it is not there, or has an error.
    pub const SOURCE_NOT_LOADED: &str = "SourceNotLoaded";
    /// The database is there, and its Secret is made next.
    pub const SECRET_PENDING: &str = "SecretPending";
    /// What the object store has of it is damaged or gone.
    pub const CORRUPT: &str = "Corrupt";
    /// The spec asks for what this version cannot do.
    pub const NOT_SUPPORTED: &str = "NotSupported";
    /// It is in another group than the spec names.
    pub const MOVED: &str = "Moved";
    /// Another key is to sign its tokens, or does, and those of before are still good.
    pub const ROTATING_KEYS: &str = "RotatingKeys";
    /// The group still writes a format that does not know what is wished.
    pub const FORMAT_PENDING: &str = "FormatPending";
    /// It is being deleted.
    pub const DELETING: &str = "Deleting";
}
