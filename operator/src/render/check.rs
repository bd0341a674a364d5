//! Renders the pod that tries a group's own settings before any member restarts with them.
//!
//! It has the image, volumes, environment and init containers of a member, and runs the server's parser on the
//! configuration. That file comes from an annotation of the pod, because the members read the ConfigMap.

use super::config::CONFIG;
use super::statefulset::hash_of;
use super::{Context, NodeConfig, config_text, helper};
use crate::names;
use orion_crds::ReplicationGroupSpec;
use orion_crds::group::CheckedConfig;
use serde_json::{Value, json};

/// The annotation with the configuration file.
const FILE: &str = "orion-db.dev/config-file";

/// Whether the spec has settings of which the operator cannot know that a pod starts with them.
pub fn needs_check(spec: &ReplicationGroupSpec) -> bool {
    let lists = [
        &spec.env,
        &spec.env_from,
        &spec.volumes,
        &spec.volume_mounts,
        &spec.init_containers,
        &spec.sidecars,
    ];
    spec.config.is_some()
        || spec.tls.client_certificate.is_some()
        || lists.iter().any(|list| !list.is_empty())
}

/// The hash of what the check covers.
pub fn check_hash(context: &Context<'_>) -> String {
    hash_of(&template(context))
}

/// The pod.
pub fn check_pod(context: &Context<'_>) -> Value {
    helper::pod(context, &names::check_pod(context.name()), template(context))
}

fn template(context: &Context<'_>) -> Value {
    let Some((_, member)) = helper::first_voter(context) else {
        return json!({});
    };
    let mut candidate = context.group.clone();
    let status = candidate.status.get_or_insert_default();
    status.checked = Some(CheckedConfig {
        hash: String::new(),
        config: candidate.spec.config.clone(),
    });
    // What nodes reload while they run would repeat the check for nothing.
    status.format_version = None;
    let context = Context {
        group: &candidate,
        public_keys: &[],
        ..context.clone()
    };
    let spec = &candidate.spec;
    let file = format!("{CONFIG}/config.yaml");
    // The other settings also work with an image that cannot check a configuration.
    let args = match spec.config.is_some() || spec.tls.client_certificate.is_some() {
        true => vec!["server", "--check", "--config", &file],
        false => vec!["--version"],
    };
    let item = json!({ "path": "config.yaml", "fieldRef": { "fieldPath": format!("metadata.annotations['{FILE}']") } });
    let volume = json!({ "downwardAPI": { "items": [item], "defaultMode": 0o444 } });
    let mut pod = helper::template(
        &context,
        "check",
        args.into_iter().map(str::to_owned).collect(),
        &volume,
    );
    let node = NodeConfig {
        member: &member,
        joins_as_voter: true,
    };
    pod["metadata"]["annotations"][FILE] = json!(config_text(&context, node, &[]));
    // A full machine has no room for a member's requests.
    pod["spec"]["containers"][0]["resources"] = json!({
        "requests": { "cpu": "10m", "memory": "32Mi" }, "limits": { "cpu": "500m", "memory": "256Mi" }
    });
    pod
}
