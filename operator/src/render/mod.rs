//! Renders the desired Kubernetes objects of a group or a Database from its spec.
//!
//! The functions are pure and deterministic, and their output is applied unchanged. The golden files in
//! `tests/golden` show it.
//!
//! Pod templates are versioned so that an operator upgrade restarts nothing. `status.templateRevision`
//! records the revision of a group's pods. A change of the pod template needs a new revision, which takes
//! effect when the pods restart for another reason. A released revision never changes. Only one revision
//! exists.

mod check;
mod config;
mod database;
mod fleet;
mod group;
mod helper;
mod passthrough;
mod protocol;
mod recovery;
mod service_template;
mod services;
mod statefulset;

pub use check::{check_hash, check_pod, needs_check};
pub use config::{NodeConfig, config_text, restart_hash};
pub use database::{
    DatabaseObjects, Home, TokenSecret, database_keys_secret, database_object, database_objects, group_url,
    read_service, read_service_name, service_name,
};
pub use fleet::{fleet_secret, fleet_service, fleet_token_secret};
pub use group::{
    GroupObjects, authority_secret, claim_growth, group_objects, keys_secret, peers_secret, signer_secret,
    token_secret,
};
pub use passthrough::refused_key;
pub(crate) use protocol::Protocol;
pub use recovery::{recovery_hash, recovery_pod};
pub(crate) use service_template::TEMPLATE_FIELDS;
pub use services::certificate_names;
pub use statefulset::{MemberTemplate, statefulset, template_hash};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use orion_crds::ReplicationGroup;
use orion_crds::group::ClientTls;
use orion_crds::metadata::Metadata;
use serde_json::{Value, json};

use crate::names;

/// The newest revision of pod templates.
pub const TEMPLATE_REVISION: u32 = 1;

/// What all renderers of a group's objects need.
#[derive(Clone, Debug)]
pub struct Context<'a> {
    /// The group.
    pub group: &'a ReplicationGroup,
    /// Its image: the spec's, or the one chosen once.
    pub image: &'a str,
    /// The public keys that verify tokens. Empty if the group requires no tokens.
    pub public_keys: &'a [String],
    /// The cluster's domain in DNS.
    pub domain: &'a str,
    /// How pods are rendered.
    pub revision: u32,
}

impl Context<'_> {
    /// The group's name.
    pub fn name(&self) -> &str {
        self.group.metadata.name.as_deref().unwrap_or_default()
    }

    /// Its namespace.
    pub fn namespace(&self) -> &str {
        self.group.metadata.namespace.as_deref().unwrap_or_default()
    }

    /// The Service that leads to all of its databases: its fleet's, or else its own.
    fn main_service(&self) -> String {
        self.group
            .fleet()
            .map_or_else(|| self.name().to_owned(), names::fleet_service)
    }

    /// The Secret of the certificate for clients outside the cluster, if there is one.
    pub fn client_certificate_secret(&self) -> Option<String> {
        let own = &self.group.spec.tls.client_certificate.as_ref()?.secret;
        Some(own.as_ref().map_or_else(
            || format!("{}-clients", self.name()),
            |secret| secret.name.clone(),
        ))
    }

    fn requires_tls(&self) -> bool {
        self.group.spec.tls.clients == ClientTls::Required
    }

    /// The Secret of the key with which the nodes sign tokens, if they do.
    pub fn signer_secret(&self) -> Option<String> {
        let auth = &self.group.spec.auth;
        let own = auth.signing_key_secret.as_ref().map(|secret| secret.name.clone());
        (auth.mode == orion_crds::group::AuthMode::Token && auth.sign_tokens == Some(true))
            .then(|| own.unwrap_or_else(|| format!("{}-signer", self.main_service())))
    }

    /// The Secret of the nodes' certificate.
    fn certificate_secret(&self) -> String {
        match &self.group.spec.tls.secret {
            Some(secret) => secret.name.clone(),
            None => format!("{}-peers", self.name()),
        }
    }

    /// The names and numbers of the ports for clients.
    fn client_ports(&self) -> impl Iterator<Item = (&'static str, u16)> {
        let optional = Protocol::enabled(self.group.spec.protocols).map(|it| (it.name(), it.port()));
        std::iter::once(("http", names::HTTP_PORT)).chain(optional)
    }

    fn labels(&self) -> Value {
        json!({
            "app.kubernetes.io/name": "orion",
            "app.kubernetes.io/instance": self.name(),
            "app.kubernetes.io/managed-by": names::MANAGER,
            (names::GROUP): self.name()
        })
    }

    fn selector(&self) -> Value {
        json!({ (names::GROUP): self.name(), "app.kubernetes.io/name": "orion" })
    }

    /// An object of the group's, which goes with it.
    pub(crate) fn object(&self, api_version: &str, kind: &str, name: &str, body: Value) -> Value {
        let mut object = json!({
            "apiVersion": api_version,
            "kind": kind,
            "metadata": {
                "name": name,
                "namespace": self.namespace(),
                "labels": self.labels(),
                "ownerReferences": [owner("ReplicationGroup", &self.group.metadata)]
            }
        });
        merge(&mut object, body);
        inherit(&mut object, self.group.spec.inherited_metadata.as_ref());
        object
    }
}

/// Adds the labels and annotations that the object does not have yet.
fn inherit(object: &mut Value, metadata: Option<&Metadata>) {
    let Some(metadata) = metadata else { return };
    for (field, entries) in [
        ("labels", &metadata.labels),
        ("annotations", &metadata.annotations),
    ] {
        for (key, value) in entries {
            let entry = &mut object["metadata"][field][key];
            if entry.is_null() {
                *entry = json!(value);
            }
        }
    }
}

/// The reference that makes an object go with its owner, and says that it is ours.
pub(crate) fn owner(
    kind: &str,
    metadata: &k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta,
) -> Value {
    json!({
        "apiVersion": "orion-db.dev/v1alpha1",
        "kind": kind,
        "name": metadata.name.as_deref().unwrap_or_default(),
        "uid": metadata.uid.as_deref().unwrap_or_default(),
        "controller": true,
        "blockOwnerDeletion": true
    })
}

/// The data of a Secret.
pub(crate) fn encoded<'a>(data: impl IntoIterator<Item = (&'a str, &'a str)>) -> Value {
    let encode = |(key, text): (&str, &str)| (key.to_owned(), json!(STANDARD.encode(text)));
    Value::Object(data.into_iter().map(encode).collect())
}

/// Puts one object's fields into another's; where both are maps, into each other.
pub(crate) fn merge(into: &mut Value, from: Value) {
    match (into, from) {
        (Value::Object(into), Value::Object(from)) => {
            for (key, value) in from {
                merge(into.entry(key).or_insert(Value::Null), value);
            }
        }
        (into, from) => *into = from,
    }
}
