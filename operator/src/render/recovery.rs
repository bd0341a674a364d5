//! Renders the pod that recovers a group from its object store before the first member starts.

use super::config::{CONFIG, recovery_text};
use super::statefulset::hash_of;
use super::{Context, NodeConfig, helper};
use crate::names;
use orion_crds::group::BootstrapPolicy;
use serde_json::{Value, json};

/// Its configuration in the group's ConfigMap.
const FILE: &str = "recovery.yaml";

/// How long a group must have no heartbeat before RecoverOrCreate takes it for lost. That outlasts an election
/// and the restart of a group's only pod.
const SILENT_SECONDS: u32 = 60;

/// The recovery's configuration, while it may be needed. It is that of a voter which is not a member.
pub(super) fn config_file(context: &Context<'_>) -> Option<(String, Value)> {
    let group = context.group;
    let is_requested = group.spec.bootstrap.policy != BootstrapPolicy::New && !group.has_begun();
    let (_, member) = helper::first_voter(context).filter(|_| is_requested)?;
    let node = NodeConfig {
        member: &member,
        joins_as_voter: true,
    };
    Some((FILE.into(), json!(recovery_text(context, node))))
}

/// Hash of what makes a recovery that did not get to its end outdated.
pub fn recovery_hash(context: &Context<'_>) -> String {
    hash_of(&template(context))
}

/// The pod.
pub fn recovery_pod(context: &Context<'_>) -> Value {
    helper::pod(context, &names::recovery_pod(context.name()), template(context))
}

fn template(context: &Context<'_>) -> Value {
    let bootstrap = &context.group.spec.bootstrap;
    let uid = context.group.metadata.uid.as_deref().unwrap_or_default();
    let file = format!("{CONFIG}/config.yaml");
    let args = [
        "recover",
        "--config",
        &file,
        "--group-is-lost",
        "--gone-from-dns",
        "--operation",
        uid,
    ];
    let mut args = Vec::from(args.map(str::to_owned));
    args.extend(
        bootstrap
            .drop_lost
            .iter()
            .flat_map(|name| ["--drop-lost".to_owned(), name.clone()]),
    );
    args.extend(bootstrap.force.then(|| "--force".to_owned()));
    let is_conditional = bootstrap.policy == BootstrapPolicy::RecoverOrCreate;
    args.extend(is_conditional.then(|| format!("--if-silent-for={SILENT_SECONDS}")));
    let items = json!([{ "key": FILE, "path": "config.yaml" }]);
    let volume = json!({ "configMap": { "name": context.name(), "items": items, "defaultMode": 0o444 } });
    let mut pod = helper::template(context, "recovery", args, &volume);
    if is_conditional {
        pod["metadata"]["annotations"][names::CONDITIONAL] = json!("true");
    }
    pod
}
