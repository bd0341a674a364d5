//! The Services of a group.

use crate::metadata::Metadata;
use crate::schema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

/// The Services for clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Services {
    /// The type of the Service that has the group's name and reaches every node.
    #[serde(default, rename = "type")]
    pub type_: ServiceType,
    /// The annotations of that Service. With the type ClusterIP they are also the default for `-rw` and
    /// `-ro`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::annotations")]
    pub annotations: BTreeMap<String, String>,
    /// The Service `<group>-rw`, which reaches the leader. By default its type is ClusterIP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_write: Option<ServiceSettings>,
    /// The Service `<group>-ro`, which reaches the followers. By default its type is ClusterIP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_only: Option<ServiceSettings>,
    /// The `ipFamilyPolicy` of all Services. With a dual stack, the nodes listen on IPv6 too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ip_family_policy: Option<IpFamilyPolicy>,
    /// The `ipFamilies` of all Services. In a cluster whose first family is IPv6, name it here.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 2))]
    pub ip_families: Vec<IpFamily>,
    /// Further settings for each Service. They take precedence over the fields above.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub templates: Option<ServiceTemplates>,
}

impl Services {
    /// Whether connections may arrive over IPv6.
    pub fn use_ipv6(&self) -> bool {
        let is_dual = self
            .ip_family_policy
            .is_some_and(|policy| policy != IpFamilyPolicy::SingleStack);
        is_dual || self.ip_families.contains(&IpFamily::IPv6)
    }
}

/// How many IP families a Service has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum IpFamilyPolicy {
    /// One.
    SingleStack,
    /// Both, if the cluster has them.
    PreferDualStack,
    /// Both.
    RequireDualStack,
}

/// A version of IP.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum IpFamily {
    /// Version 4.
    IPv4,
    /// Version 6.
    IPv6,
}

/// A template for each Service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceTemplates {
    /// For the Service `<group>`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<ServiceTemplate>,
    /// For the Service `<group>-rw`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_write: Option<ServiceTemplate>,
    /// For the Service `<group>-ro`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_only: Option<ServiceTemplate>,
    /// For the headless Service `<group>-peers`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peers: Option<ServiceTemplate>,
    /// For the Service `<fleet>-fleet`. The oldest group that has this template decides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fleet: Option<ServiceTemplate>,
}

/// Parts of a Service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ServiceTemplate {
    /// Labels and annotations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Metadata>,
    /// Fields of the Service's spec, except for its selector. A port with the name of one of Orion's adds
    /// fields to that port, such as `nodePort`. Other ports are added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::any_object")]
    pub spec: Option<Value>,
}

/// The settings of one Service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ServiceSettings {
    /// The type of the Service.
    #[serde(default, rename = "type")]
    pub type_: ServiceType,
    /// The annotations of the Service.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::annotations")]
    pub annotations: BTreeMap<String, String>,
}

/// The type of a Service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ServiceType {
    /// Reachable only inside the cluster.
    #[default]
    ClusterIP,
    /// Also reachable from outside the cluster.
    LoadBalancer,
}
