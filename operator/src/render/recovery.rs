//! Renders the pod that recovers a group from its object store before the first member starts.

use super::statefulset::{DATA_VOLUME, hash_of, pod_template};
use super::{Context, MemberTemplate, NodeConfig, config_text, merge};
use crate::names::{self, MemberName};
use orion_crds::group::{BootstrapPolicy, MemberSet, Role};
use serde_json::{Value, json};

/// Its configuration in the group's ConfigMap.
const FILE: &str = "recovery.yaml";

/// The recovery's configuration, while it may be needed. It is that of a voter which is not a member.
pub(super) fn config_file(context: &Context<'_>) -> Option<(String, Value)> {
    let group = context.group;
    let is_requested = group.spec.bootstrap.policy == BootstrapPolicy::Recover && !group.has_begun();
    let (_, member) = first_voter(context).filter(|_| is_requested)?;
    let node = NodeConfig {
        member: &member,
        joins_as_voter: true,
    };
    Some((FILE.into(), json!(config_text(context, node, &[]))))
}

fn first_voter<'a>(context: &Context<'a>) -> Option<(&'a MemberSet, MemberName)> {
    let mut sets = context.group.spec.member_sets.iter();
    let set = sets.find(|set| set.role == Role::Voter)?;
    let member = MemberName {
        set: set.name.clone(),
        number: 0,
    };
    Some((set, member))
}

/// Hash of what makes a recovery that did not get to its end outdated.
pub fn recovery_hash(context: &Context<'_>) -> String {
    hash_of(&template(context))
}

/// The pod. It is a member's with another command, and no Service, budget or StatefulSet chooses it.
pub fn recovery_pod(context: &Context<'_>) -> Value {
    let mut pod = template(context);
    let hash = hash_of(&pod);
    merge(
        &mut pod,
        json!({ "metadata": { "annotations": { (names::TEMPLATE): hash } } }),
    );
    context.object("v1", "Pod", &names::recovery_pod(context.name()), pod)
}

fn template(context: &Context<'_>) -> Value {
    let Some((set, member)) = first_voter(context) else {
        return json!({});
    };
    let member = MemberTemplate {
        set,
        member: &member,
        joins_as_voter: true,
        runs: true,
        is_leaving: false,
    };
    let mut pod = pod_template(context, member);
    let uid = context.group.metadata.uid.as_deref().unwrap_or_default();
    let mut args = json!([
        "recover",
        "--config",
        format!("{}/config.yaml", super::config::CONFIG),
        "--group-is-lost",
        "--gone-from-dns",
        "--operation",
        uid
    ]);
    let dropped = context.group.spec.bootstrap.drop_lost.iter();
    if let Some(args) = args.as_array_mut() {
        args.extend(dropped.flat_map(|name| [json!("--drop-lost"), json!(name)]));
        args.extend(context.group.spec.bootstrap.force.then(|| json!("--force")));
    }
    if let Some(labels) = pod["metadata"]["labels"].as_object_mut() {
        labels.retain(|label, _| ![names::MEMBER, names::SET].contains(&label.as_str()));
        labels.insert("app.kubernetes.io/name".into(), json!("orion-recovery"));
    }
    let spec = &mut pod["spec"];
    spec["restartPolicy"] = json!("OnFailure");
    if let Some(container) = spec["containers"][0].as_object_mut() {
        for of_servers in [
            "ports",
            "livenessProbe",
            "readinessProbe",
            "startupProbe",
            "lifecycle",
        ] {
            container.remove(of_servers);
        }
        container.insert("args".into(), args);
    }
    if let Some(volumes) = spec["volumes"].as_array_mut() {
        for volume in volumes.iter_mut().filter(|volume| volume["name"] == "config") {
            volume["configMap"]["items"] = json!([{ "key": FILE, "path": "config.yaml" }]);
        }
        volumes.push(json!({ "name": DATA_VOLUME, "emptyDir": {} }));
    }
    pod
}
