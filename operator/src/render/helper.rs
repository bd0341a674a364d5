//! The template of a pod that runs one command with the image, volumes and environment of a member.

use super::statefulset::{DATA_VOLUME, hash_of, pod_template};
use super::{Context, MemberTemplate, merge};
use crate::names::{self, MemberName};
use orion_crds::group::{MemberSet, Role};
use serde_json::{Value, json};

/// A member that stands for the group's voters.
pub(super) fn first_voter<'a>(context: &Context<'a>) -> Option<(&'a MemberSet, MemberName)> {
    let mut sets = context.group.spec.member_sets.iter();
    let set = sets.find(|set| set.role == Role::Voter)?;
    let member = MemberName {
        set: set.name.clone(),
        number: 0,
    };
    Some((set, member))
}

/// No Service, budget or StatefulSet chooses this pod. `config` is the source of its volume `config`.
pub(super) fn template(context: &Context<'_>, role: &str, args: Vec<String>, config: &Value) -> Value {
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
    if let Some(labels) = pod["metadata"]["labels"].as_object_mut() {
        labels.retain(|label, _| ![names::MEMBER, names::SET].contains(&label.as_str()));
        labels.insert("app.kubernetes.io/name".into(), json!(format!("orion-{role}")));
    }
    let spec = &mut pod["spec"];
    spec["restartPolicy"] = json!("OnFailure");
    // It may share a machine with a member, because there may be no other.
    if let Some(affinity) = spec["affinity"].as_object_mut() {
        affinity.remove("podAntiAffinity");
    }
    spec["topologySpreadConstraints"] = json!([]);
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
        container.insert("args".into(), json!(args));
    }
    if let Some(volumes) = spec["volumes"].as_array_mut() {
        if let Some(volume) = volumes.iter_mut().find(|volume| volume["name"] == "config") {
            *volume = json!({ "name": "config" });
            merge(volume, config.clone());
        }
        volumes.push(json!({ "name": DATA_VOLUME, "emptyDir": {} }));
    }
    pod
}

/// The pod, with the hash of its template.
pub(super) fn pod(context: &Context<'_>, name: &str, mut template: Value) -> Value {
    let hash = hash_of(&template);
    template["metadata"]["annotations"][names::TEMPLATE] = json!(hash);
    context.object("v1", "Pod", name, template)
}
