//! Renders the objects of a group that do not belong to a single member.

use super::recovery::config_file;
use super::services::{
    clients_certificate, disruption_budget, network_policy, peers_certificate, service_monitor, services,
};
use super::{Context, NodeConfig, config_text, encoded, group_url};
use crate::names::MemberName;
use orion_crds::group::{GroupToken, Role};
use serde_json::{Map, Value, json};

/// What is applied, and what is to be gone.
#[derive(Clone, Debug, PartialEq)]
pub struct GroupObjects {
    /// In the order in which they are applied.
    pub wanted: Vec<Value>,
    /// Kind, API version and name of what a spec without it leaves behind.
    pub unwanted: Vec<Value>,
}

/// A member whose configuration is rendered: its name, and whether its node asks to vote by itself.
pub type Configured = (MemberName, bool);

/// The objects. `members` are those that have a StatefulSet, or get one now; `voters` is how many vote now.
pub fn group_objects(context: &Context<'_>, members: &[Configured], voters: u32) -> GroupObjects {
    let spec = &context.group.spec;
    let voters_wanted: u32 = spec
        .member_sets
        .iter()
        .filter(|set| set.role == Role::Voter)
        .map(|set| set.replicas)
        .sum();
    let mut objects = GroupObjects {
        wanted: Vec::new(),
        unwanted: Vec::new(),
    };
    if spec.object_store.workload_identity.is_none() {
        let body = json!({ "automountServiceAccountToken": false });
        objects
            .wanted
            .push(context.object("v1", "ServiceAccount", context.name(), body));
    }
    objects.wanted.extend(peers_certificate(context));
    objects.wanted.extend(clients_certificate(context));
    objects.wanted.push(config_map(context, members));
    let all: u32 = spec.member_sets.iter().map(|set| set.replicas).sum();
    objects.wanted.extend(services(context, all > 1));
    let optional = [
        (
            // Those that leave vote until Raft has let them go.
            spec.pod_disruption_budget && voters_wanted.max(voters) > 1,
            disruption_budget(context, voters),
        ),
        (spec.network_policy, network_policy(context)),
        (spec.service_monitor, service_monitor(context)),
    ];
    for (is_wanted, object) in optional {
        match is_wanted {
            true => objects.wanted.push(object),
            false => objects.unwanted.push(object),
        }
    }
    objects
}

fn config_map(context: &Context<'_>, members: &[Configured]) -> Value {
    let peers: Vec<MemberName> = members.iter().map(|(member, _)| member.clone()).collect();
    let files = members.iter().map(|(member, joins_as_voter)| {
        let node = NodeConfig {
            member,
            joins_as_voter: *joins_as_voter,
        };
        let name = format!("{}.yaml", member.statefulset(context.name()));
        (name, json!(config_text(context, node, &peers)))
    });
    let data: Map<String, Value> = files.chain(config_file(context)).collect();
    context.object("v1", "ConfigMap", context.name(), json!({ "data": data }))
}

/// The Secret with the keys of tokens, which no pod mounts.
pub fn keys_secret(context: &Context<'_>, files: &[(&str, String)]) -> Value {
    let data = encoded(files.iter().map(|(name, text)| (*name, text.as_str())));
    let body = json!({ "type": "Opaque", "data": data });
    context.object("v1", "Secret", &format!("{}-keys", context.name()), body)
}

/// The Secret with the key by which the nodes of a group outside a fleet sign tokens.
pub fn signer_secret(context: &Context<'_>, name: &str, key: &str) -> Value {
    let body = json!({ "type": "Opaque", "data": encoded([(crate::names::SIGNER_KEY, key)].into_iter()) });
    context.object("v1", "Secret", name, body)
}

/// The Secret with a token that the group declares. `authority` is the nodes' CA, if they use HTTPS.
pub fn token_secret(
    context: &Context<'_>,
    declared: &GroupToken,
    token: &str,
    authority: Option<&str>,
) -> Value {
    let url = group_url((&context.main_service(), context.namespace()), authority);
    let data = [("ORION_URL", url.as_str()), ("ORION_AUTH_TOKEN", token)];
    let body = json!({
        "metadata": { "labels": { (crate::names::TOKEN): "true" } },
        "type": "Opaque",
        "data": encoded(data.into_iter().chain(authority.map(|pem| ("ca.crt", pem))))
    });
    context.object("v1", "Secret", &declared.secret_name, body)
}

/// The Secret with the key of the peers' authority, which no pod mounts.
pub fn authority_secret(context: &Context<'_>, files: &[(&str, String)]) -> Value {
    let data = encoded(files.iter().map(|(name, text)| (*name, text.as_str())));
    let body = json!({ "type": "Opaque", "data": data });
    context.object("v1", "Secret", &format!("{}-authority", context.name()), body)
}

/// The Secret with the peer certificate and the trusted CAs.
pub fn peers_secret(context: &Context<'_>, files: &[(&str, String)]) -> Value {
    let data = encoded(files.iter().map(|(name, text)| (*name, text.as_str())));
    let body = json!({ "type": "Opaque", "data": data });
    context.object("v1", "Secret", &format!("{}-peers", context.name()), body)
}

/// What makes a disk grow.
pub fn claim_growth(size: &str) -> Value {
    json!({"spec": {"resources": {"requests": {"storage": size}}}})
}
