//! The Database resource: one SQLite database in a group, with its own Secret and Service.

mod controls;
mod migrations;
mod source;
mod status;

pub use controls::{Block, BlockScope, Quotas};
pub use migrations::{MigrationSource, MigrationSummary};
pub use source::{BranchOf, Restore, RestoreInPlace, Source, SqlDump, Template};
pub use status::{
    DatabaseStatus, Phase, PlacementStatus, StandbyState, StandbyStatus, reason, type_ as condition,
};

use crate::group::{AllowedNamespaces, DeletionPolicy, Durability};
use crate::metadata::Metadata;
use crate::reference::{FleetRef, GroupRef};
use crate::schema::{Rule, rule};
use crate::{Duration, Quantity};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The CEL expression that all Secret names differ. Two tokens in one Secret would overwrite each other
/// forever.
macro_rules! secrets_are_apart {
    () => {
        "!has(self.spec.tokens) || (self.spec.tokens.all(t, self.spec.tokens.exists_one(o, o.secretName == t.secretName)) && ![self.metadata.name + '-db', self.metadata.name + '-db-keys'].exists(n, self.spec.tokens.exists(t, t.secretName == n)) && !(has(self.spec.connection.secretName) && self.spec.tokens.exists(t, t.secretName == self.spec.connection.secretName)))"
    };
}

const SECRETS: &str = "tokens: each token needs its own secretName, different from <name>-db, <name>-db-keys and connection.secretName";

/// Rules over the whole object. The Secret rule exists twice: for new objects, and for changes of the spec.
/// Otherwise an object that predates the rule could neither get a status nor lose its finalizer.
pub(crate) const ROOT_RULES: [Rule; 3] = [
    rule(
        "self.metadata.name.size() <= 63 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
        "name: must be a DNS label, because its Service has this name",
    ),
    rule(concat!("has(self.status) || ", secrets_are_apart!()), SECRETS),
    rule(
        concat!("self.spec == oldSelf.spec || ", secrets_are_apart!()),
        SECRETS,
    ),
];

const NAME_RULES: [Rule; 1] = [rule(
    "self.matches('^[a-z0-9]([-_.a-z0-9]*[a-z0-9])?$')",
    "must contain only a to z, 0 to 9, '-', '_' and '.', and must begin and end with a letter or digit",
)];

/// The value of [`adopt`](DatabaseSpec::adopt) that adopts whichever database has the name.
pub const EXISTING: &str = "Existing";

const ADOPT_RULES: [Rule; 1] = [rule(
    "self == 'Existing' || self.matches('^[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}$')",
    "adopt: must be the id of a database (see orion db list), or Existing",
)];

const SERVICE_RULES: [Rule; 1] = [rule(
    "self.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
    "a Service's name must contain only a to z, 0 to 9 and '-', begin with a letter and end with a letter or digit",
)];

const SECRET_RULES: [Rule; 1] = [rule(
    "self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')",
    "a Secret's name must contain only a to z, 0 to 9, '-' and '.', and begin and end with a letter or digit",
)];

const RULES: [Rule; 3] = [
    rule(
        "has(self.groupRef) != has(self.fleet)",
        "set exactly one of groupRef and fleet",
    ),
    rule(
        "has(self.name) == has(oldSelf.name) && (!has(self.name) || self.name == oldSelf.name)",
        "name: cannot change",
    ),
    rule(
        "has(self.source) == has(oldSelf.source) && (!has(self.source) || self.source == oldSelf.source)",
        "source: cannot change; to start from another source, delete the Database and create it again",
    ),
];

/// The desired state of a database.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "orion-db.dev",
    version = "v1alpha1",
    kind = "Database",
    shortname = "db",
    category = "orion",
    namespaced,
    status = "DatabaseStatus",
    derive = "PartialEq",
    doc = "One SQLite database in a ReplicationGroup, with a Secret and a Service of its own.",
    printcolumn = r#"{"name":"Phase","type":"string","jsonPath":".status.phase"}"#,
    printcolumn = r#"{"name":"Group","type":"string","jsonPath":".status.group.name"}"#,
    printcolumn = r#"{"name":"Endpoint","type":"string","jsonPath":".status.endpoint"}"#,
    printcolumn = r#"{"name":"Size","type":"string","jsonPath":".status.size"}"#,
    printcolumn = r#"{"name":"Why","type":"string","jsonPath":".status.message"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#
)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = RULES))]
pub struct DatabaseSpec {
    /// The group that hosts the database. A change moves the database to the new group. A group in another
    /// object-store root copies it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group_ref: Option<GroupRef>,
    /// In place of `groupRef`: the fleet that chooses a group for the database, and may move it later. The
    /// Secret then names the fleet's Service, and stays the same through moves and failovers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fleet: Option<FleetRef>,
    /// Whether the database moves back to `groupRef` after a PlacementMove or a drain has moved it away.
    #[serde(default)]
    pub placement: Placement,
    /// The name of the database in its group. Defaults to this object's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128), extend("x-kubernetes-validations" = NAME_RULES))]
    pub name: Option<String>,
    /// Adopts an existing database. Either its id, or `Existing`, which adopts the database with this name if
    /// no other object manages it, and creates one if none exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 36), extend("x-kubernetes-validations" = ADOPT_RULES))]
    pub adopt: Option<String>,
    /// Whether the data is retained or dropped when this object is deleted.
    #[serde(default)]
    pub deletion_policy: DeletionPolicy,
    /// The time to live: the group drops the database this long after this field was set or last changed,
    /// whatever `deletionPolicy` says. This object then reports Expired.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Duration>,
    /// How long a dropped database's objects stay in the object store. Until then, `source.restore` of a
    /// new Database can bring it back.
    #[serde(default = "week")]
    pub tombstone_retention: Duration,
    /// The consistency of reads that do not specify their own. Session without a session token behaves as
    /// Local. BoundedStaleness returns data at most 10 s old.
    #[serde(default)]
    pub read_policy: ReadPolicy,
    /// Where a write must be before it is acknowledged. Omit it to leave the setting as it is, which is the
    /// group's at first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub durability: Option<Durability>,
    /// Limits that override the group's defaults.
    #[serde(default)]
    pub limits: Limits,
    /// Labels of the database in its group, by which `orion db list` and `orion db migrate` filter.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 32, "additionalProperties" = {"type": "string", "maxLength": 128}))]
    pub labels: BTreeMap<String, String>,
    /// Monthly quotas on rows, and a limit on requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quotas: Option<Quotas>,
    /// Blocks the database's clients until this field is removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub block: Option<Block>,
    /// Whether a drop is refused, also that of `deletionPolicy: Delete` or `ttl`, and a `restoreInPlace`.
    /// Omit it to leave the protection as it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delete_protection: Option<bool>,
    /// Standbys in other groups, in addition to the group's `standbyGroups`. A standby in another
    /// object-store root keeps its own copy of the database.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 4))]
    pub standbys: Vec<Standby>,
    /// Overrides of the group's failover settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover: Option<Failover>,
    /// The initial contents. Omit it for an empty database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Source>,
    /// The namespaces whose Databases may start as a branch of this one, or use it as their template. They
    /// can read all of its data and its past. By default only its own namespace may.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allowed_namespaces: Option<AllowedNamespaces>,
    /// Restores the database to an earlier state, or resets it to its parent, once for each `id`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore_in_place: Option<RestoreInPlace>,
    /// Schema migrations. Each file is applied once, after `source` and `changeFeed`. Files that are added to
    /// the ConfigMap later are applied too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub migrations: Option<MigrationSource>,
    /// Turns the change feed on or off. Turning it off deletes its events. Omit it to leave the feed as
    /// it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change_feed: Option<bool>,
    /// The names of the Secret and the Service that applications use.
    #[serde(default)]
    pub connection: Connection,
    /// Additional tokens, each in its own Secret.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub tokens: Vec<Token>,
    /// Labels and annotations for the database's Secrets and Services.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inherited_metadata: Option<Metadata>,
}

fn week() -> Duration {
    "168h".into()
}

/// Whether a database that was moved away is moved back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Placement {
    /// The database stays in the group that it was moved to.
    #[default]
    Sticky,
    /// The database moves back to `groupRef`.
    Enforce,
}

/// The consistency level of reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ReadPolicy {
    /// A read sees every write that was acknowledged before it.
    #[default]
    Strong,
    /// Like Strong, but never relies on a leader lease.
    RevocationSafe,
    /// A read sees at least what its session has seen.
    Session,
    /// A read may be stale by a bounded time.
    BoundedStaleness,
    /// A read sees whatever the local node has.
    Local,
}

const LIMITS_RULES: [Rule; 2] = [
    rule(
        "!has(self.size) || !isQuantity(string(self.size)) || quantity(string(self.size)).compareTo(quantity('1')) >= 0",
        "limits.size: must be at least one byte (500m is half a byte; write 500M or 500Mi); omit it to use the group's limit",
    ),
    rule(
        "!has(self.statementTimeout) || self.statementTimeout.matches('[1-9]')",
        "limits.statementTimeout: must be more than 0; omit it to use the node's default",
    ),
];

/// Limits of a database.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = LIMITS_RULES))]
pub struct Limits {
    /// The maximum size as SQLite sees it. Writes beyond it are rejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<Quantity>,
    /// The maximum number of open streams.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 10000))]
    pub connections: Option<u32>,
    /// The maximum total time for the statements of one request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub statement_timeout: Option<Duration>,
}

/// A warm standby copy in another group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Standby {
    /// The group that hosts the standby.
    pub group_ref: GroupRef,
    /// Whether the standby answers reads, at the URL in `status.standbys[].readEndpoint`. A standby in
    /// another object-store root cannot.
    #[serde(default)]
    pub read_service: bool,
}

/// Overrides of the group's failover settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Failover {
    /// Has no effect, because failover takes a whole group. Set `failover.automatic` of the group instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub automatic: Option<bool>,
    /// The longest period of acknowledged writes that a PlacementMove of type Promote may lose.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_staleness: Option<Duration>,
}

/// Names of the Secret and the Service that an application uses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Connection {
    /// The name of the Secret. Defaults to <name>-db.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253), extend("x-kubernetes-validations" = SECRET_RULES))]
    pub secret_name: Option<String>,
    /// The name of the Service. Defaults to <name>.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63), extend("x-kubernetes-validations" = SERVICE_RULES))]
    pub service_name: Option<String>,
    /// The type of the database's Service, or None for no Service.
    #[serde(default)]
    pub service: DatabaseService,
}

/// Whether a database has a Service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum DatabaseService {
    /// An alias for the group's Service.
    #[default]
    ExternalName,
    /// No Service is created.
    None,
}

const PERMISSION: &str = "^.+:((data_(read|add|update|delete)|schema_(add|update|delete)),)*(data_(read|add|update|delete)|schema_(add|update|delete))$";

/// An additional token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Token {
    /// The name of this entry.
    #[schemars(length(min = 1, max = 32))]
    pub name: String,
    /// The access that the token grants.
    #[serde(default)]
    pub access: Access,
    /// Rights by table, such as `notes:data_read,data_add` or `all:data_read`. They narrow `access`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 300), regex(pattern = PERMISSION)), extend("x-kubernetes-list-type" = "atomic"))]
    pub permissions: Vec<String>,
    /// The name of the Secret that holds the token.
    #[schemars(length(min = 1, max = 253), extend("x-kubernetes-validations" = SECRET_RULES))]
    pub secret_name: String,
}

/// The access that a token grants.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Access {
    /// Reads only.
    #[default]
    ReadOnly,
    /// Reads and writes.
    ReadWrite,
}
