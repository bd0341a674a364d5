//! The smaller sections of a ReplicationGroup's spec. All of them are optional.

use crate::reference::{KeyRef, LocalRef};
use crate::schema::{self, Rule, rule};
use crate::{Duration, Quantity};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// How a group is bootstrapped.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = BOOTSTRAP_RULES))]
pub struct Bootstrap {
    /// What to do if the object store already holds a group with this name. New leaves it untouched and
    /// reports it. Recover restores it. RecoverOrCreate restores it only if it has stopped, and starts an empty
    /// group if there is none.
    #[serde(default)]
    pub policy: BootstrapPolicy,
    /// With `policy: Recover`: the databases to drop if their pages are missing from the object store. Any
    /// other database with missing pages stops the recovery.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100), inner(length(min = 1, max = 253)))]
    pub drop_lost: Vec<String>,
    /// With `policy: Recover`: recover even if the log archive may lack writes that a database's durability
    /// covers. This also skips the check that the old members are gone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

/// How a group is bootstrapped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum BootstrapPolicy {
    /// Start an empty group. An existing group in the object store is left untouched and reported.
    #[default]
    New,
    /// Restore the group from the object store. Its old disks are not used, so data that only they hold is
    /// lost.
    Recover,
    /// Restore the group if its heartbeats in the object store have stopped. Otherwise act as New does.
    RecoverOrCreate,
}

const BOOTSTRAP_RULES: [Rule; 2] = [
    rule(
        "!has(self.dropLost) || self.dropLost.size() == 0 || self.policy == 'Recover'",
        "bootstrap: dropLost needs policy Recover",
    ),
    rule(
        "!has(self.force) || !self.force || self.policy != 'RecoverOrCreate'",
        "bootstrap: force needs policy Recover",
    ),
];

/// The namespaces whose Databases may use a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AllowedNamespaces {
    /// Which namespaces are admitted: Same, Selector or All.
    #[serde(default)]
    pub from: From,
    /// With `from: Selector`: the labels that a namespace must have. If empty, no other namespace is
    /// admitted.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::labels")]
    pub match_labels: BTreeMap<String, String>,
}

/// Which namespaces are admitted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum From {
    /// Only the group's namespace.
    #[default]
    Same,
    /// The group's namespace, and those that match `matchLabels`.
    Selector,
    /// All namespaces.
    All,
}

/// Nodes learn of a new mode only by a restart, and until then the operator could not query them for the
/// rolling restart.
const AUTH_RULES: [Rule; 2] = [
    rule(
        "!has(self.keySecret) || !has(self.signingKeySecret) || self.keySecret.name != self.signingKeySecret.name || self.keySecret.key != self.signingKeySecret.key",
        "auth: signingKeySecret needs another key than keySecret, because the nodes must not be able to sign admin tokens",
    ),
    rule(
        "!has(self.mode) || !has(oldSelf.mode) || self.mode == oldSelf.mode",
        "auth: mode cannot change, because nodes, operator and applications would disagree about tokens during the change; create a new group",
    ),
];

/// Token authentication.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = AUTH_RULES))]
pub struct Auth {
    /// Whether requests need a token.
    #[serde(default)]
    pub mode: AuthMode,
    /// Your own key for the operator's tokens, as `orion token keys` writes it. It outlives the group. A new
    /// key in the Secret starts a rotation, and nothing else does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_secret: Option<KeyRef>,
    /// With `signTokens`: your own key for the nodes, as `orion token keys server` writes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signing_key_secret: Option<KeyRef>,
    /// Secrets with a `token.pub` entry: additional public keys whose tokens are trusted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub trusted_keys: Vec<LocalRef>,
    /// The names by which a token's `aud` claim may address this group. A token for any other audience is
    /// refused.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), inner(length(min = 1, max = 253)))]
    pub audience: Vec<String>,
    /// Whether to refuse a token that names no database and is not an admin token. The tokens that the
    /// operator issues are not affected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub require_scope: Option<bool>,
    /// Whether the nodes sign tokens for databases on request. The operator gives them a key for that, in the
    /// Secret `<group>-signer`, or in one that the fleet shares. Deleting the Secret revokes those tokens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sign_tokens: Option<bool>,
    /// Identity providers whose tokens the nodes accept.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["issuer"]))]
    pub jwks: Vec<super::IdentityProvider>,
    /// The lifetime of the tokens that the operator issues, at least ten minutes. By default they do not
    /// expire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_lifetime: Option<Duration>,
    /// How long a key signs tokens before it is rotated, at least one hour. By default only the annotation
    /// `orion-db.dev/rotate-token` starts a rotation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_lifetime: Option<Duration>,
    /// How long the old key stays trusted after all Secrets have tokens of the new one.
    #[serde(default = "day")]
    pub rotation_overlap: Duration,
}

impl Default for Auth {
    fn default() -> Auth {
        Auth {
            mode: AuthMode::default(),
            key_secret: None,
            signing_key_secret: None,
            trusted_keys: Vec::new(),
            audience: Vec::new(),
            require_scope: None,
            sign_tokens: None,
            jwks: Vec::new(),
            token_lifetime: None,
            key_lifetime: None,
            rotation_overlap: day(),
        }
    }
}

fn day() -> Duration {
    "24h".into()
}

/// Whether requests need a token.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum AuthMode {
    /// Requests need a token.
    #[default]
    Token,
    /// Any client that can connect has full access.
    None,
}

/// What happens when a whole group is lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Failover {
    /// Whether the first healthy standby group takes over by itself. Writes and strong reads then fail during
    /// an object store outage. With a `witness`, the standby in another root takes over instead.
    #[serde(default)]
    pub automatic: bool,
    /// How long the group must be silent before an automatic failover: at least 1s.
    #[serde(default = "promote_after")]
    pub promote_after: Duration,
    /// The longest period of acknowledged writes that a promotion may lose without `force`.
    #[serde(default = "staleness")]
    pub max_staleness: Duration,
    /// The groups that keep a standby of every database, and that a drain moves databases to, in order of
    /// preference. They must have the same `objectStore.url`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 4))]
    pub standby_groups: Vec<StandbyGroup>,
    /// A group in another object-store root that keeps a copy of every database. It is in this namespace, or
    /// at `url`. Removing this field deletes the copies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remote_standby: Option<RemoteStandby>,
    /// A third object store, which decides an automatic failover between roots. Give the source and its
    /// standby the same one. A change restarts the pods one by one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub witness: Option<super::ObjectStore>,
}

impl Default for Failover {
    fn default() -> Failover {
        Failover {
            automatic: false,
            promote_after: promote_after(),
            max_staleness: staleness(),
            standby_groups: Vec::new(),
            remote_standby: None,
            witness: None,
        }
    }
}

fn promote_after() -> Duration {
    "30s".into()
}

fn staleness() -> Duration {
    "10s".into()
}

const REMOTE_RULES: [Rule; 2] = [
    rule(
        "has(self.url) == has(self.tokenSecret) && (has(self.url) || !has(self.caBundleSecret))",
        "remoteStandby: url and tokenSecret need each other, and caBundleSecret needs both",
    ),
    rule(
        "!has(self.url) || self.url.matches('^https?://[^ ?#@]+$')",
        "remoteStandby.url: must be an http:// or https:// URL without a user or a query",
    ),
];

/// The standby of a whole group in another object-store root.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = REMOTE_RULES))]
pub struct RemoteStandby {
    /// The name of the group.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// The client URL of a group in another cluster. That group reaches this one at `publicUrl`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub url: Option<String>,
    /// The entry of a Secret with an admin token of that group, which may write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_secret: Option<KeyRef>,
    /// A Secret with `ca.crt`: CA certificates to trust for `url` in addition to the system's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_bundle_secret: Option<LocalRef>,
}

/// A group that may take over.
pub type StandbyGroup = crate::reference::GroupRef;

/// INVARIANT: these rules, [`OVERLAY_RULES`], [`CACHE_RULES`] and [`PEERS_RULES`] accept no value that a node
/// would refuse to start with. Every member gets the new configuration at once, and reads it at its next
/// restart. Tested by `the_least_that_a_group_may_ask_for_is_the_least_that_a_node_takes`.
const LIMITS_RULES: [Rule; 2] = [
    rule(
        "!has(self.databaseSize) || !isQuantity(string(self.databaseSize)) || quantity(string(self.databaseSize)).compareTo(quantity('64Ki')) >= 0",
        "limits.databaseSize: must be at least 64Ki (500m is half a byte; write 500M or 500Mi)",
    ),
    rule(
        "!has(self.backgroundIoBytesPerSecond) || !isQuantity(string(self.backgroundIoBytesPerSecond)) || quantity(string(self.backgroundIoBytesPerSecond)).compareTo(quantity('0')) == 0 || quantity(string(self.backgroundIoBytesPerSecond)).compareTo(quantity('1Mi')) >= 0",
        "limits.backgroundIoBytesPerSecond: must be at least 1Mi, or 0 for no limit",
    ),
];

const OVERLAY_RULES: [Rule; 2] = [
    rule(
        "!has(self.databaseBytes) || !isQuantity(string(self.databaseBytes)) || quantity(string(self.databaseBytes)).compareTo(quantity('8Mi')) >= 0",
        "overlay.databaseBytes: must be at least 8Mi, the size at which pages are written to the object store",
    ),
    rule(
        "!has(self.databaseBytes) || !has(self.nodeBytes) || !isQuantity(string(self.databaseBytes)) || !isQuantity(string(self.nodeBytes)) || quantity(string(self.nodeBytes)).compareTo(quantity(string(self.databaseBytes))) >= 0",
        "overlay.nodeBytes: must be at least overlay.databaseBytes; the default is 512Mi",
    ),
];

const CACHE_RULES: [Rule; 2] = [
    rule(
        "!has(self.pageBytes) || !isQuantity(string(self.pageBytes)) || quantity(string(self.pageBytes)).compareTo(quantity('1Mi')) >= 0",
        "cache.pageBytes: must be at least 1Mi (500m is half a byte; write 500M or 500Mi)",
    ),
    rule(
        "!has(self.wakingBytes) || !isQuantity(string(self.wakingBytes)) || quantity(string(self.wakingBytes)).compareTo(quantity('2Gi')) <= 0",
        "cache.wakingBytes: must be at most 2Gi",
    ),
];

const PEERS_RULES: [Rule; 1] = [rule(
    "!has(self.timeout) || (duration(self.timeout) >= duration('100ms') && duration(self.timeout) <= duration('5s'))",
    "peers.timeout: must be from 100ms to 5s",
)];

/// Limits of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = LIMITS_RULES))]
pub struct GroupLimits {
    /// The maximum number of databases.
    #[serde(default = "databases")]
    #[schemars(range(min = 1, max = 100000))]
    pub databases: u32,
    /// The default size limit of a database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database_size: Option<Quantity>,
    /// How many databases leave the group at a time, also during a drain.
    #[serde(default = "moves")]
    #[schemars(range(min = 1, max = 64))]
    pub concurrent_moves: u32,
    /// The percentage of a node's cores that one database may use while other databases are active. Defaults
    /// to 10; 0 turns the quota off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 100))]
    pub cpu_percent: Option<u32>,
    /// The rate at which a node writes snapshots and preallocates its log. Defaults to 128Mi; 0 means no
    /// limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub background_io_bytes_per_second: Option<Quantity>,
    /// A node is restarted when stuck statements hold more threads than this. Defaults to 8; 0 means never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 500))]
    pub stuck_threads: Option<u32>,
}

impl Default for GroupLimits {
    fn default() -> GroupLimits {
        GroupLimits {
            databases: databases(),
            database_size: None,
            concurrent_moves: moves(),
            cpu_percent: None,
            background_io_bytes_per_second: None,
            stuck_threads: None,
        }
    }
}

fn databases() -> u32 {
    100_000
}

fn moves() -> u32 {
    4
}

/// Archiving of the log to the object store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Log {
    /// How often the log is archived. This bounds the data loss if all disks fail.
    #[serde(default = "archive_interval")]
    pub archive_interval: Duration,
    /// How far back a point-in-time restore is possible.
    #[serde(default = "archive_retention")]
    pub archive_retention: Duration,
}

impl Default for Log {
    fn default() -> Log {
        Log {
            archive_interval: archive_interval(),
            archive_retention: archive_retention(),
        }
    }
}

fn archive_interval() -> Duration {
    "1s".into()
}

fn archive_retention() -> Duration {
    "168h".into()
}

/// Limits for committed pages that are not yet in the object store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = OVERLAY_RULES))]
pub struct Overlay {
    /// The limit per database. When it is reached, the database's writes wait.
    #[serde(default = "of_a_database")]
    pub database_bytes: Quantity,
    /// The limit per node.
    #[serde(default = "of_a_node")]
    pub node_bytes: Quantity,
}

impl Default for Overlay {
    fn default() -> Overlay {
        Overlay {
            database_bytes: of_a_database(),
            node_bytes: of_a_node(),
        }
    }
}

fn of_a_database() -> Quantity {
    "64Mi".into()
}

fn of_a_node() -> Quantity {
    "512Mi".into()
}

/// Each node's cache of the object store. A change restarts the members one by one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = CACHE_RULES))]
pub struct Cache {
    /// The in-memory page cache for all databases. Defaults to an eighth of the pod's memory limit, or else
    /// of its request or the machine's memory, and to at most 8Gi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub page_bytes: Option<Quantity>,
    /// The page cache on the member's disk, used while 3Gi of the disk stay free. Defaults to 4Gi; 0 disables
    /// it. Twice the working set is a good size. It needs 2% of its size in memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_bytes: Option<Quantity>,
    /// The prefetch budget per five seconds. A cold database of up to half this size is read whole. Defaults
    /// to 64Mi. Set it to 0 if the link to the object store has 100 Mbit/s or less.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waking_bytes: Option<Quantity>,
}

/// Connections between the members. A change restarts them, one by one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("x-kubernetes-validations" = PEERS_RULES))]
pub struct Peers {
    /// A connection is closed if a probe takes longer than this. Defaults to 500ms. Use 3s if members are 100
    /// ms or more apart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Duration>,
}

/// How updates are rolled out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Update {
    /// Whether pods restart automatically after a change of the spec, or only when the annotation
    /// `orion-db.dev/restart` changes.
    #[serde(default)]
    pub strategy: Automation,
    /// Whether a new format level is written as soon as every member supports it. After that, a downgrade is
    /// impossible.
    #[serde(default)]
    pub finalize: Automation,
}

/// Whether a step starts automatically.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Automation {
    /// The step starts automatically.
    #[default]
    Automatic,
    /// A user starts the step.
    Manual,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_in_code_are_those_of_an_empty_object() {
        fn same<T: Default + PartialEq + std::fmt::Debug + for<'de> Deserialize<'de>>() {
            assert_eq!(
                serde_json::from_str::<T>("{}").expect("all may be left out"),
                T::default()
            );
        }
        same::<Bootstrap>();
        same::<AllowedNamespaces>();
        same::<crate::group::Tls>();
        same::<Auth>();
        same::<Failover>();
        same::<GroupLimits>();
        same::<Log>();
        same::<Overlay>();
        same::<Update>();
        same::<crate::group::Services>();
        same::<crate::group::Pod>();
    }
}
