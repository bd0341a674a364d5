//! TLS between a group's nodes and for its clients.

use crate::reference::LocalRef;
use crate::schema::{Rule, rule};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The second rule exists because nodes learn of a new CA one after the other, and would not trust each other
/// meanwhile.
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
        "!has(self.clientCertificate) || (has(self.clients) && self.clients != 'Disabled')",
        "tls: clientCertificate needs clients: Optional or Required",
    ),
];

/// TLS settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = TLS_RULES))]
pub struct Tls {
    /// Whether connections between nodes use mutual TLS.
    #[serde(default = "required")]
    pub peers: TlsPolicy,
    /// Whether client connections use TLS. Nodes present the peer certificate, which then covers the names of
    /// the group's Services. With `issuer: Secret` your certificate must cover these names too. A change
    /// between Disabled and Required goes by way of Optional.
    #[serde(default)]
    pub clients: ClientTls,
    /// A separate certificate for clients that connect by a name outside the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_certificate: Option<ClientCertificate>,
    /// The issuer of the certificates: Operator, CertManager or Secret.
    #[serde(default)]
    pub issuer: Issuer,
    /// With `issuer: CertManager`: the cert-manager issuer. Use one with a private CA (`ca`, `vault`, ...),
    /// because any holder of its certificate for the name `orion-peer` is trusted as a node.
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
            clients: ClientTls::Disabled,
            client_certificate: None,
            issuer: Issuer::default(),
            issuer_ref: None,
            secret: None,
        }
    }
}

fn required() -> TlsPolicy {
    TlsPolicy::Required
}

/// Whether clients must use TLS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ClientTls {
    /// They must.
    Required,
    /// They may, and each port also accepts plain connections.
    Optional,
    /// They cannot.
    #[default]
    Disabled,
}

const CLIENT_RULES: [Rule; 1] = [rule(
    "has(self.secret) != has(self.issuerRef) && has(self.issuerRef) == has(self.dnsNames)",
    "clientCertificate: set either secret, or issuerRef and dnsNames",
)];

/// The certificate for the names that the peer certificate does not cover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = CLIENT_RULES))]
pub struct ClientCertificate {
    /// A Secret with `tls.crt` and `tls.key`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<LocalRef>,
    /// Any cert-manager issuer. It writes the Secret `<group>-clients`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer_ref: Option<AnyIssuerRef>,
    /// With `issuerRef`: the names that the certificate covers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 32), inner(length(min = 1, max = 253)))]
    pub dns_names: Vec<String>,
}

/// An issuer of cert-manager, or an external one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AnyIssuerRef {
    /// The name of the issuer.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// The kind of the issuer. Defaults to Issuer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub kind: Option<String>,
    /// The API group of the issuer. Defaults to cert-manager.io.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub group: Option<String>,
}

/// Whether connections are encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TlsPolicy {
    /// TLS is required.
    Required,
    /// TLS is not used.
    Disabled,
}

/// The issuer of a group's certificates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Issuer {
    /// The operator, with a separate CA for each group.
    #[default]
    Operator,
    /// cert-manager.
    CertManager,
    /// The user, who provides a Secret.
    Secret,
}

/// A cert-manager issuer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct IssuerRef {
    /// The name of the issuer.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// The kind of the issuer.
    #[serde(default)]
    pub kind: IssuerKind,
}

/// The kinds of cert-manager issuers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum IssuerKind {
    /// An issuer in the group's namespace.
    #[default]
    Issuer,
    /// A cluster-wide issuer.
    ClusterIssuer,
}
