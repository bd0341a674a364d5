//! The ReplicationGroup resource: a Raft group of nodes and the databases that it hosts.

mod distance;
mod features;
mod fleet;
mod members;
mod services;
mod settings;
mod status;
mod store;
mod tls;
mod tokens;

pub use distance::{Durability, Timings};
pub use features::{
    Audit, Buckets, Dialect, Encryption, IdentityProvider, Insights, Mcp, Outbound, Protocols, TemplateRule,
    Traces, Webhooks,
};
pub use fleet::{DrainTo, Fleet, Rebalance};
pub use members::{AntiAffinity, Location, MemberSet, OnScaleDown, Pod, Resources, Role, Storage};
pub use services::{
    IpFamily, IpFamilyPolicy, ServiceSettings, ServiceTemplate, ServiceTemplates, ServiceType, Services,
};
pub use settings::{
    AllowedNamespaces, Auth, AuthMode, Automation, Bootstrap, BootstrapPolicy, Cache, Failover, From,
    GroupLimits, Log, Overlay, Peers, RemoteStandby, StandbyGroup, Update,
};
pub use status::{
    CheckedConfig, Databases, Lag, Leader, Member, MemberState, Phase, ReplicationGroupStatus, Takeover,
    reason, type_ as condition,
};
pub use store::{ObjectStore, Sse, WorkloadIdentity};
pub use tls::{AnyIssuerRef, ClientCertificate, ClientTls, Issuer, IssuerKind, IssuerRef, Tls, TlsPolicy};
pub use tokens::{GroupToken, TokenRole};

use crate::metadata::Metadata;
use crate::reference::LocalRef;
use crate::schema::{self, Rule, rule};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Rules over the whole object.
pub(crate) const ROOT_RULES: [Rule; 5] = [
    // Of new objects only: one that is older than the rule could not be let go.
    rule(
        "has(self.status) || self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
        "name: must begin with a letter and contain no dots, because the group's Service has the same name",
    ),
    rule(
        "self.metadata.name.size() <= 30 && !self.metadata.name.matches('-(rw|ro|peers)$')",
        "name: must have at most 30 characters and not end in -rw, -ro or -peers, because Pod and Service names are derived from it",
    ),
    rule(
        "!has(oldSelf.status) || !has(oldSelf.status.groupId) || self.spec.bootstrap == oldSelf.spec.bootstrap || 'RecoverOrCreate' in [self.spec.bootstrap.policy, oldSelf.spec.bootstrap.policy] && self.spec.bootstrap.policy != 'Recover'",
        "bootstrap: cannot change once the group exists, except to RecoverOrCreate and from there to New; create a new group",
    ),
    rule(
        "self.spec.tls.clients == oldSelf.spec.tls.clients || self.spec.tls.clients == 'Optional' || (oldSelf.spec.tls.clients == 'Optional' && (self.spec.tls.clients == 'Disabled' || (has(oldSelf.status) && has(oldSelf.status.servesTls))))",
        "tls: clients cannot change in one step, because applications would lose their URL; set Optional first, and wait until the group is Ready",
    ),
    rule(
        "!has(oldSelf.status) || !has(oldSelf.status.fleet) || (has(self.spec.fleet) && self.spec.fleet.name == oldSelf.status.fleet)",
        "fleet: a group cannot leave its fleet, because other groups send it their requests; drain and delete it",
    ),
];

const RULES: [Rule; 11] = [
    rule(
        "!has(self.fleet) || self.tls.clients != 'Optional'",
        "tls: clients cannot be Optional in a fleet, because its groups must agree on TLS",
    ),
    rule(
        "!has(self.failover.remoteStandby) || !has(self.failover.remoteStandby.url) || has(self.publicUrl)",
        "failover.remoteStandby.url: needs publicUrl, at which the standby reaches this group",
    ),
    rule(
        "!has(self.tokens) || self.tokens.all(t, self.tokens.exists_one(o, o.secretName == t.secretName))",
        "tokens: each token needs its own secretName",
    ),
    rule(
        "!has(self.failover.witness) || self.objectStore.url.startsWith('file:') || self.failover.witness.url.find('^[a-z0-9]+://[^/]*') != self.objectStore.url.find('^[a-z0-9]+://[^/]*') || (has(self.failover.witness.endpoint) ? self.failover.witness.endpoint.find('.*[^/]') : '') != (has(self.objectStore.endpoint) ? self.objectStore.endpoint.find('.*[^/]') : '')",
        "failover.witness: shares a bucket with objectStore, so both would be lost together; use a third place",
    ),
    rule(
        "!has(self.failover.witness) || !has(self.failover.witness.workloadIdentity) || !has(self.objectStore.workloadIdentity) || self.failover.witness.workloadIdentity.serviceAccountName == self.objectStore.workloadIdentity.serviceAccountName",
        "failover.witness.workloadIdentity: must name the ServiceAccount of objectStore, because a pod has only one",
    ),
    rule(
        "has(self.encryption) || !has(oldSelf.encryption)",
        "encryption: cannot be removed, because the group's data needs the key",
    ),
    rule(
        "[1,3,5,7].exists(n, n == self.memberSets.map(m, m.role == 'Voter' ? m.replicas : 0).sum())",
        "memberSets: replicas of all Voter sets together must be 1, 3, 5 or 7",
    ),
    rule(
        "self.mode == 'Manual' || (has(self.home) && self.memberSets.all(m, has(m.location) && has(m.location.region)))",
        "mode: needs home.region and a location.region in every member set; without regions use Manual",
    ),
    rule(
        "!(self.mode in ['SingleRegion','RegionalPrimary','ReadGlobalWriteHome']) || !has(self.home) || self.memberSets.all(m, m.role != 'Voter' || (has(m.location) && has(m.location.region) && m.location.region == self.home.region))",
        "mode: with this mode every Voter set must have location.region equal to home.region",
    ),
    rule(
        "self.mode != 'DualCloudQuorum' || !self.memberSets.all(m, has(m.location) && has(m.location.cloud)) || self.memberSets.all(m, m.role != 'Voter' || 2 * self.memberSets.map(o, o.role == 'Voter' && o.location.cloud == m.location.cloud ? o.replicas : 0).sum() < self.memberSets.map(o, o.role == 'Voter' ? o.replicas : 0).sum())",
        "mode DualCloudQuorum: no cloud may hold half of the voters, so a third cloud needs at least a small Voter set",
    ),
    rule(
        "self.mode != 'DualCloudQuorum' || self.memberSets.all(m, has(m.location) && has(m.location.cloud))",
        "mode DualCloudQuorum: needs location.cloud in every member set",
    ),
];

const URL_RULES: [Rule; 1] = [rule(
    features::IS_HTTP_URL,
    "publicUrl: must be an http:// or https:// URL without a user or a query",
)];

/// The desired state of a group.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "orion-db.dev",
    version = "v1alpha1",
    kind = "ReplicationGroup",
    plural = "replicationgroups",
    shortname = "rg",
    category = "orion",
    namespaced,
    status = "ReplicationGroupStatus",
    derive = "PartialEq",
    doc = "A Raft group of Orion nodes and the SQLite databases that it hosts.",
    printcolumn = r#"{"name":"Phase","type":"string","jsonPath":".status.phase"}"#,
    printcolumn = r#"{"name":"Ready","type":"string","jsonPath":".status.ready"}"#,
    printcolumn = r#"{"name":"Leader","type":"string","jsonPath":".status.leader.pod"}"#,
    printcolumn = r#"{"name":"DBs","type":"integer","jsonPath":".status.databases.total"}"#,
    printcolumn = r#"{"name":"Version","type":"string","jsonPath":".status.version"}"#,
    printcolumn = r#"{"name":"Why","type":"string","jsonPath":".status.message"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#
)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = RULES))]
pub struct ReplicationGroupSpec {
    /// The topology that the member sets must follow. All modes except Manual require regions.
    #[serde(default)]
    pub mode: Mode,
    /// The home location, where writes are handled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub home: Option<Home>,
    /// The image of the nodes. Defaults to the operator's node image, which is chosen once and then kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub image: Option<String>,
    /// The pull policy for the image.
    #[serde(default)]
    pub image_pull_policy: PullPolicy,
    /// Secrets with credentials for the image registry.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub image_pull_secrets: Vec<LocalRef>,
    /// The members of the group, in sets with identical settings.
    #[schemars(length(min = 1, max = 8), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub member_sets: Vec<MemberSet>,
    /// The object store that durably holds all data.
    pub object_store: ObjectStore,
    /// The fleet that the group joins. Its groups serve each other's databases behind one Service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fleet: Option<Fleet>,
    /// Whether the group starts empty or is recovered from the object store.
    #[serde(default)]
    pub bootstrap: Bootstrap,
    /// The namespaces whose Databases may use this group.
    #[serde(default)]
    pub allowed_namespaces: AllowedNamespaces,
    /// TLS between the nodes and for clients.
    #[serde(default)]
    pub tls: Tls,
    /// Token authentication and key rotation.
    #[serde(default)]
    pub auth: Auth,
    /// Tokens for admins and provisioners, each in its own Secret.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub tokens: Vec<GroupToken>,
    /// The URL at which clients outside the cluster reach the group. The Platform API gives tenants its host.
    /// Defaults to the fleet's Service, or else to the group's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512), extend("x-kubernetes-validations" = URL_RULES))]
    pub public_url: Option<String>,
    /// Standby groups, and what happens when the whole group is lost.
    #[serde(default)]
    pub failover: Failover,
    /// A member is replaced when its Node has been unreachable for this long, and the group has a quorum
    /// without it. By default it is never replaced, and in a Fleet after 30m.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replace_unreachable_after: Option<crate::Duration>,
    /// Where a write must be before it is acknowledged, for databases without a durability of their own.
    /// Omit it to leave the setting as it is. At first that is Archive with `failover.automatic`, and Quorum
    /// without.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub durability: Option<Durability>,
    /// Raft's timings, by the distance between the voters. Omit it to leave them as they are, which is Region
    /// at first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timings: Option<Timings>,
    /// Whether Databases may be created here, and whether databases may move here.
    #[serde(default = "yes")]
    pub schedulable: bool,
    /// Moves all databases to `failover.standbyGroups`, or else to the rest of its fleet, and keeps new
    /// databases out.
    #[serde(default)]
    pub drain: bool,
    /// Stops all pods. The volumes and the data in the object store are kept.
    #[serde(default)]
    pub hibernated: bool,
    /// Limits of the group.
    #[serde(default)]
    pub limits: GroupLimits,
    /// Archiving of the log to the object store.
    #[serde(default)]
    pub log: Log,
    /// Limits for committed pages that are not yet in the object store.
    #[serde(default)]
    pub overlay: Overlay,
    /// Each node's cache of the object store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cache: Option<Cache>,
    /// Settings for connections between the members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peers: Option<Peers>,
    /// Query insights, which are statistics about the statements of each database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub insights: Option<Insights>,
    /// Rules by which missing databases are created from templates. The groups of a fleet need the same.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["prefix"]))]
    pub templates: Vec<TemplateRule>,
    /// The Model Context Protocol endpoint of each database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mcp: Option<Mcp>,
    /// The export of OpenTelemetry traces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub traces: Option<Traces>,
    /// Encryption at rest. It cannot be removed again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<Encryption>,
    /// The audit log of admin actions and refused tokens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audit: Option<Audit>,
    /// The client protocols that the nodes serve besides HTTP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protocols: Option<Protocols>,
    /// Settings for the CRDT buckets in the group's databases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub buckets: Option<Buckets>,
    /// Settings for the webhooks of the group's databases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub webhooks: Option<Webhooks>,
    /// Settings for the requests to identity providers and to the receivers of webhooks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outbound: Option<Outbound>,
    /// Further keys of the servers' configuration file. The group's image checks them before any pod restarts.
    /// Keys that the operator sets are refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::any_object")]
    pub config: Option<Value>,
    /// Environment variables of the nodes, as in a container.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::any_objects")]
    pub env: Vec<Value>,
    /// Secrets and ConfigMaps with environment variables of the nodes, as in a container.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::any_objects")]
    pub env_from: Vec<Value>,
    /// Further volumes of the pods.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::any_objects")]
    pub volumes: Vec<Value>,
    /// Where the nodes' container mounts those volumes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::any_objects")]
    pub volume_mounts: Vec<Value>,
    /// Containers that run to their end before a node starts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::any_objects")]
    pub init_containers: Vec<Value>,
    /// Containers that start before a node, run beside it and stop after it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::any_objects")]
    pub sidecars: Vec<Value>,
    /// Labels and annotations for all objects of the group, including its pods. A change restarts the pods one
    /// by one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inherited_metadata: Option<Metadata>,
    /// How updates are rolled out.
    #[serde(default)]
    pub update: Update,
    /// Settings for the group's Services.
    #[serde(default)]
    pub services: Services,
    /// Whether to create a PodDisruptionBudget that protects the quorum.
    #[serde(default = "yes")]
    pub pod_disruption_budget: bool,
    /// Whether to create a NetworkPolicy that restricts the peer port to the group's nodes.
    #[serde(default = "yes")]
    pub network_policy: bool,
    /// Whether to create a ServiceMonitor for the Prometheus operator.
    #[serde(default)]
    pub service_monitor: bool,
    /// What happens to the data when this object is deleted. Retain keeps the object store's data and the
    /// volumes. Delete waits until no database is left and none can be undropped, and then deletes the
    /// group's data in the object store, and its members' volumes.
    #[serde(default)]
    pub deletion_policy: DeletionPolicy,
    /// Whether `deletionPolicy: Delete` purges the dropped databases at once, regardless of their
    /// `tombstoneRetention`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub purge_dropped: bool,
    /// Whether the deletion of this object, and that of its namespace, is refused.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub delete_protection: bool,
}

fn yes() -> bool {
    true
}

/// The topology of voters and read replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Mode {
    /// The member sets alone determine the placement.
    #[default]
    Manual,
    /// Voters in one region.
    SingleRegion,
    /// Voters in the home region, and a read replica elsewhere.
    RegionalPrimary,
    /// No cloud holds half of the voters.
    DualCloudQuorum,
    /// Databases move toward the region that writes.
    FollowTheTenant,
    /// Voters in the home region, a read replica in every region.
    ReadGlobalWriteHome,
}

/// The home location, where writes are handled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Home {
    /// Name of the cloud.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub cloud: Option<String>,
    /// Name of the region.
    #[schemars(length(max = 63))]
    pub region: String,
}

impl ReplicationGroup {
    /// Whether the group has bootstrapped. Once true, this stays true.
    pub fn has_begun(&self) -> bool {
        let status = self.status.as_ref();
        status.is_some_and(|status| status.group_id.is_some())
    }

    /// Whether every node accepts TLS from clients, so that their URLs can name it.
    pub fn serves_tls(&self) -> bool {
        match self.spec.tls.clients {
            ClientTls::Required => true,
            ClientTls::Optional => self.status.as_ref().is_some_and(|status| status.serves_tls),
            ClientTls::Disabled => false,
        }
    }

    /// The fleet that the group has joined.
    pub fn fleet(&self) -> Option<&str> {
        self.status.as_ref()?.fleet.as_deref()
    }
}

/// When an image is pulled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum PullPolicy {
    /// If the image is not on the Node.
    #[default]
    IfNotPresent,
    /// At each start.
    Always,
    /// Never. The image must be on the Node.
    Never,
}

/// What happens to data when its object is deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum DeletionPolicy {
    /// The data stays in the object store.
    #[default]
    Retain,
    /// The data is dropped, and purged after its retention period.
    Delete,
}
