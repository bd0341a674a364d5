//! The smaller sections of a ReplicationGroup's spec. All of them are optional.

use crate::reference::LocalRef;
use crate::schema::{self, Rule, rule};
use crate::{Duration, Quantity};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// How a group begins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = BOOTSTRAP_RULES))]
pub struct Bootstrap {
    /// What is to become of a group that began in this object store under the same name.
    #[serde(default)]
    pub policy: BootstrapPolicy,
    /// With `policy: Recover`: databases that are given up if the object store does not have their pages any more. One that
    /// is not named stops the recovery.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100), inner(length(min = 1, max = 253)))]
    pub drop_lost: Vec<String>,
}

/// How a group begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum BootstrapPolicy {
    /// As a new one. One that is there is left alone, and said.
    #[default]
    New,
    /// From what the object store has of it: its disks are lost, or are not used again. Whatever only they have is lost.
    Recover,
}

const BOOTSTRAP_RULES: [Rule; 1] = [rule(
    "!has(self.dropLost) || self.dropLost.size() == 0 || self.policy == 'Recover'",
    "bootstrap: dropLost needs policy Recover",
)];

/// From where Databases may refer to a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AllowedNamespaces {
    /// Which namespaces.
    #[serde(default)]
    pub from: From,
    /// With `from: Selector`: labels that a namespace must have. Without any, no other namespace is let in.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::labels")]
    pub match_labels: BTreeMap<String, String>,
}

/// Which namespaces.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum From {
    /// The group's own.
    #[default]
    Same,
    /// Those with certain labels.
    Selector,
    /// All.
    All,
}

/// The second: while nodes learn of another authority, one after the other, they would not believe each other.
const TLS_RULES: [Rule; 4] = [
    rule(
        "(self.issuer == 'CertManager') == has(self.issuerRef) && (self.issuer == 'Secret') == has(self.secret)",
        "tls: set issuerRef if and only if issuer is CertManager, and secret if and only if issuer is Secret",
    ),
    rule(
        "(!has(self.peers) || !has(oldSelf.peers) || self.peers == oldSelf.peers) && (!has(self.issuer) || !has(oldSelf.issuer) || self.issuer == oldSelf.issuer) && has(self.issuerRef) == has(oldSelf.issuerRef) && (!has(self.issuerRef) || self.issuerRef == oldSelf.issuerRef)",
        "tls: peers, issuer and issuerRef cannot change, because nodes would not trust each other during the change; create a new group",
    ),
    rule(
        "!has(self.clients) || self.clients == 'Disabled' || !has(self.peers) || self.peers == 'Required'",
        "tls: clients: Required needs peers: Required, because nodes present the peer certificate to clients too",
    ),
    rule(
        "!has(self.clients) || !has(oldSelf.clients) || self.clients == oldSelf.clients",
        "tls: clients cannot change, because that would change the URL that applications use; create a new group",
    ),
];

/// Encryption.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = TLS_RULES))]
pub struct Tls {
    /// Between the nodes, both sides with certificates.
    #[serde(default = "required")]
    pub peers: TlsPolicy,
    /// Towards clients: nodes show them the same certificate as each other, for the names of the group's Services. One of `issuer: Secret` must have
    /// these names too.
    #[serde(default = "disabled")]
    pub clients: TlsPolicy,
    /// Who makes certificates.
    #[serde(default)]
    pub issuer: Issuer,
    /// With `issuer: CertManager`: which of its issuers. One with an authority of its own (`ca`, `vault`, ...): whoever has a
    /// certificate of it for the name `orion-peer` is believed to be a node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer_ref: Option<IssuerRef>,
    /// With `issuer: Secret`: a Secret with `ca.crt`, `tls.crt` and `tls.key`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<LocalRef>,
}

impl Default for Tls {
    fn default() -> Tls {
        Tls {
            peers: required(),
            clients: disabled(),
            issuer: Issuer::default(),
            issuer_ref: None,
            secret: None,
        }
    }
}

fn required() -> TlsPolicy {
    TlsPolicy::Required
}

fn disabled() -> TlsPolicy {
    TlsPolicy::Disabled
}

/// Whether connections are encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TlsPolicy {
    /// Always.
    Required,
    /// Never.
    Disabled,
}

/// Who makes certificates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Issuer {
    /// The operator, with an authority of the group's own.
    #[default]
    Operator,
    /// cert-manager.
    CertManager,
    /// A person.
    Secret,
}

/// An issuer of cert-manager.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct IssuerRef {
    /// Its name.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// Its kind.
    #[serde(default)]
    pub kind: IssuerKind,
}

/// Kinds of issuers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum IssuerKind {
    /// Of the group's namespace.
    #[default]
    Issuer,
    /// Of all namespaces.
    ClusterIssuer,
}

/// Nodes learn of another mode only by a restart, and until then the operator could not ask them what a roll needs to know.
const AUTH_RULES: [Rule; 1] = [rule(
    "!has(self.mode) || !has(oldSelf.mode) || self.mode == oldSelf.mode",
    "auth: mode cannot change, because nodes, operator and applications would disagree about tokens during the change; create a new group",
)];

/// Who may do what.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = AUTH_RULES))]
pub struct Auth {
    /// Whether requests need a token.
    #[serde(default)]
    pub mode: AuthMode,
    /// Secrets with `token.pub`: further keys whose tokens are believed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub trusted_keys: Vec<LocalRef>,
    /// The names by which a token's `aud` claim may address this group. A token for any other audience is refused.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), inner(length(min = 1, max = 253)))]
    pub audience: Vec<String>,
    /// How long tokens of the operator live, ten minutes at least; absent for ever.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_lifetime: Option<Duration>,
    /// How long a key signs tokens before another one takes its place, an hour at least; absent until the annotation `orion-db.dev/rotate-token` asks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_lifetime: Option<Duration>,
    /// How long an old key is believed when all Secrets have tokens of its successor.
    #[serde(default = "day")]
    pub rotation_overlap: Duration,
}

impl Default for Auth {
    fn default() -> Auth {
        Auth {
            mode: AuthMode::default(),
            trusted_keys: Vec::new(),
            audience: Vec::new(),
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
    /// They do.
    #[default]
    Token,
    /// Whoever reaches the address may do everything.
    None,
}

/// What happens when a whole group is gone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Failover {
    /// Promote standbys without a person. Costs writes while the object store is away.
    #[serde(default)]
    pub automatic: bool,
    /// How long the group must be gone before.
    #[serde(default = "promote_after")]
    pub promote_after: Duration,
    /// How far a standby may lag to be promoted.
    #[serde(default = "staleness")]
    pub max_staleness: Duration,
    /// The groups that a drain moves databases to, in order of preference.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 4))]
    pub standby_groups: Vec<StandbyGroup>,
}

impl Default for Failover {
    fn default() -> Failover {
        Failover {
            automatic: false,
            promote_after: promote_after(),
            max_staleness: staleness(),
            standby_groups: Vec::new(),
        }
    }
}

fn promote_after() -> Duration {
    "30s".into()
}

fn staleness() -> Duration {
    "10s".into()
}

/// A group that may take over.
pub type StandbyGroup = crate::reference::GroupRef;

/// INVARIANT: here and in [`OVERLAY_RULES`], [`CACHE_RULES`] and [`PEERS_RULES`] nothing is taken that a node would not start with: each member gets
/// the new configuration at once, and reads it at its next restart. Tested by `the_least_that_a_group_may_ask_for_is_the_least_that_a_node_takes`.
const LIMITS_RULES: [Rule; 1] = [rule(
    "!has(self.databaseSize) || !isQuantity(string(self.databaseSize)) || quantity(string(self.databaseSize)).compareTo(quantity('64Ki')) >= 0",
    "limits.databaseSize: must be at least 64Ki (500m is half a byte; write 500M or 500Mi)",
)];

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

/// What a group takes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = LIMITS_RULES))]
pub struct GroupLimits {
    /// Most databases.
    #[serde(default = "databases")]
    #[schemars(range(min = 1, max = 100000))]
    pub databases: u32,
    /// Size of a database that names no limit of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database_size: Option<Quantity>,
    /// How many databases leave the group at a time, also during a drain.
    #[serde(default = "moves")]
    #[schemars(range(min = 1, max = 64))]
    pub concurrent_moves: u32,
}

impl Default for GroupLimits {
    fn default() -> GroupLimits {
        GroupLimits {
            databases: databases(),
            database_size: None,
            concurrent_moves: moves(),
        }
    }
}

fn databases() -> u32 {
    10_000
}

fn moves() -> u32 {
    4
}

/// The log's archive in the object store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Log {
    /// What may be lost if all disks are.
    #[serde(default = "archive_interval")]
    pub archive_interval: Duration,
    /// How far back any point can be restored.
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

/// Pages that are committed and not yet in the object store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = OVERLAY_RULES))]
pub struct Overlay {
    /// Most of one database; then its writes wait.
    #[serde(default = "of_a_database")]
    pub database_bytes: Quantity,
    /// Most of one node.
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

/// What each node keeps of the object store. A change restarts the members, one by one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = CACHE_RULES))]
pub struct Cache {
    /// Pages of all databases; 128Mi where it is left out. The pods' memory needs room for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub page_bytes: Option<Quantity>,
    /// Pages that memory has no room for, on the member's disk, as far as 3Gi of that stay free; 4Gi where it is left out, 0 for none. Best twice what is in use. The pods'
    /// memory needs a hundredth of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_bytes: Option<Quantity>,
    /// A cold database of up to half of this is read whole, and so much in five seconds; 64Mi where it is left out. 0 where the
    /// link to the object store has 100 Mbit/s or less.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waking_bytes: Option<Quantity>,
}

/// Connections between the members. A change restarts them, one by one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("x-kubernetes-validations" = PEERS_RULES))]
pub struct Peers {
    /// A connection is given up when a probe takes longer; 500ms where it is left out. 3s where members are 100 ms and more apart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Duration>,
}

/// How new versions come.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Update {
    /// Whether pods are restarted when the spec wants it, or when a person says so.
    #[serde(default)]
    pub strategy: Automation,
    /// Whether new formats are written once every member knows them. There is no way back after that.
    #[serde(default)]
    pub finalize: Automation,
}

/// Who begins it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Automation {
    /// The operator.
    #[default]
    Automatic,
    /// A person.
    Manual,
}

/// The Services for clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Services {
    /// The type of the Service that has the group's name and reaches every node.
    #[serde(default, rename = "type")]
    pub type_: ServiceType,
    /// The annotations of that Service. With the type ClusterIP they are also the default for `-rw` and `-ro`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::annotations")]
    pub annotations: BTreeMap<String, String>,
    /// The Service `<group>-rw`, which reaches the leader. By default its type is ClusterIP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_write: Option<ServiceSettings>,
    /// The Service `<group>-ro`, which reaches the followers. By default its type is ClusterIP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_only: Option<ServiceSettings>,
}

/// The settings of one Service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ServiceSettings {
    /// Its type.
    #[serde(default, rename = "type")]
    pub type_: ServiceType,
    /// Its annotations.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::annotations")]
    pub annotations: BTreeMap<String, String>,
}

/// From where Services are reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ServiceType {
    /// From inside.
    #[default]
    ClusterIP,
    /// From outside too.
    LoadBalancer,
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
        same::<Tls>();
        same::<Auth>();
        same::<Failover>();
        same::<GroupLimits>();
        same::<Log>();
        same::<Overlay>();
        same::<Update>();
        same::<Services>();
        same::<crate::group::Pod>();
    }
}
