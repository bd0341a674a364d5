//! Renders one single-pod StatefulSet per member.
//!
//! A StatefulSet with several pods can remove only its highest ordinal. One per member lets the operator
//! remove any member, and ties each name to one disk permanently.
//!
//! INVARIANT: only the operator restarts a pod on purpose (`OnDelete`), and only the operator deletes a disk
//! (both retention policies are `Retain`). Tested by `statefulsets_never_restart_or_delete_by_themselves`.

use super::config::{CLIENTS, CONFIG, DATA, PEERS, SECRETS, stores};
use super::{Context, NodeConfig, inherit, merge, restart_hash};
use crate::names::{self, MemberName, PEER_PORT};
use orion_crds::group::{AntiAffinity, MemberSet, OnScaleDown, TlsPolicy, Traces};
use serde_json::{Map, Value, json};

/// What a member's StatefulSet is made from.
#[derive(Clone, Copy, Debug)]
pub struct MemberTemplate<'a> {
    /// Its set, as the spec has it.
    pub set: &'a MemberSet,
    /// Which member.
    pub member: &'a MemberName,
    /// See [`NodeConfig::joins_as_voter`].
    pub joins_as_voter: bool,
    /// Whether its pod is to run.
    pub runs: bool,
    /// Whether it is marked as leaving.
    pub is_leaving: bool,
}

/// The volume of a member's disk.
pub(super) const DATA_VOLUME: &str = "data";

/// In this time kube-proxy of every machine has heard that a pod ends.
const FORGOTTEN_SECONDS: u32 = 5;

/// 128 bits in hexadecimal. Keys are in order, so that the same content has the same hash.
pub(super) fn hash_of(value: &Value) -> String {
    blake3::hash(value.to_string().as_bytes()).to_hex()[..32].to_owned()
}

/// Hash of what makes a running pod outdated: its template as this revision renders it, and its
/// configuration.
pub fn template_hash(context: &Context<'_>, member: MemberTemplate<'_>) -> String {
    hash_of(&pod_template(context, member))
}

/// The StatefulSet.
pub fn statefulset(context: &Context<'_>, member: MemberTemplate<'_>) -> Value {
    let name = member.member.statefulset(context.name());
    let mut template = pod_template(context, member);
    let hash = hash_of(&template);
    merge(
        &mut template,
        json!({"metadata": {"annotations": {(names::TEMPLATE): hash}}}),
    );
    let joins = if member.joins_as_voter {
        "voter"
    } else {
        "read_replica"
    };
    let mut annotations = json!({ (names::TEMPLATE): hash, (names::JOINS): joins });
    if member.is_leaving {
        annotations[names::LEAVING] = json!("true");
    }
    let body = json!({
        "metadata": { "labels": member_labels(member), "annotations": annotations },
        "spec": {
            "replicas": if member.runs { 1 } else { 0 },
            "serviceName": format!("{}-peers", context.name()),
            "podManagementPolicy": "Parallel",
            "updateStrategy": { "type": "OnDelete" },
            "persistentVolumeClaimRetentionPolicy": { "whenDeleted": "Retain", "whenScaled": "Retain" },
            "selector": { "matchLabels": { (names::GROUP): context.name(), (names::MEMBER): name } },
            "template": template,
            "volumeClaimTemplates": [claim_template(context, member)]
        }
    });
    let mut object = context.object("apps/v1", "StatefulSet", &name, body);
    object["metadata"]["labels"][names::MEMBER] = json!(name);
    object
}

fn member_labels(member: MemberTemplate<'_>) -> Value {
    json!({ (names::SET): member.set.name })
}

fn claim_template(context: &Context<'_>, member: MemberTemplate<'_>) -> Value {
    let storage = &member.set.storage;
    let mut spec = json!({
        "accessModes": ["ReadWriteOnce"],
        "resources": { "requests": { "storage": storage.size.0 } }
    });
    if let Some(class) = &storage.storage_class_name {
        spec["storageClassName"] = json!(class);
    }
    let mut claim = json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {
            "name": DATA_VOLUME,
            "labels": {
                (names::GROUP): context.name(),
                (names::MEMBER): member.member.statefulset(context.name())
            },
            "annotations": { "orion-db.dev/on-scale-down": match storage.on_scale_down {
                OnScaleDown::Retain => "Retain",
                OnScaleDown::Delete => "Delete",
            } }
        },
        "spec": spec
    });
    inherit(&mut claim, context.group.spec.inherited_metadata.as_ref());
    claim
}

pub(super) fn pod_template(context: &Context<'_>, member: MemberTemplate<'_>) -> Value {
    // The first revision is the only one yet. A second one is chosen here by `context.revision`; the first
    // stays as it is.
    debug_assert_eq!(context.revision, super::TEMPLATE_REVISION);
    revision_1(context, member)
}

fn revision_1(context: &Context<'_>, member: MemberTemplate<'_>) -> Value {
    let (set, spec) = (member.set, &context.group.spec);
    let node = NodeConfig {
        member: member.member,
        joins_as_voter: member.joins_as_voter,
    };
    let mut labels = json!(set.pod.labels);
    merge(&mut labels, context.labels());
    merge(&mut labels, member_labels(member));
    labels[names::MEMBER] = json!(member.member.statefulset(context.name()));
    if let Some(fleet) = context.group.fleet() {
        labels[names::FLEET] = json!(fleet);
    }
    let mut annotations = json!(set.pod.annotations);
    annotations["orion-db.dev/config"] = json!(restart_hash(context, node));
    // The pod has the annotation too, because it is all that remains while its StatefulSet is recreated.
    annotations[names::JOINS] = json!(if member.joins_as_voter {
        "voter"
    } else {
        "read_replica"
    });
    let restart = context
        .group
        .metadata
        .annotations
        .as_ref()
        .and_then(|all| all.get(names::RESTART));
    if let Some(restart) = restart {
        annotations[names::RESTART] = json!(restart);
    }
    let identity = stores(spec).find_map(|(_, store)| store.workload_identity.as_ref());
    let account = match identity {
        Some(identity) => identity.service_account_name.as_str(),
        None => context.name(),
    };
    let mut pod = json!({
        "serviceAccountName": account,
        "automountServiceAccountToken": identity.is_some(),
        "enableServiceLinks": false,
        "terminationGracePeriodSeconds": set.pod.termination_grace_period_seconds,
        "securityContext": {
            "runAsNonRoot": true, "runAsUser": 65532, "runAsGroup": 65532, "fsGroup": 65532,
            "fsGroupChangePolicy": "OnRootMismatch",
            "seccompProfile": { "type": "RuntimeDefault" }
        },
        "containers": [container(context, member)],
        "volumes": volumes(context, member),
        "affinity": affinity(context, member),
        "topologySpreadConstraints": spread(context, member)
    });
    for (field, value) in optional(context, member) {
        pod[field] = value;
    }
    let mut template = json!({ "metadata": { "labels": labels, "annotations": annotations }, "spec": pod });
    inherit(&mut template, spec.inherited_metadata.as_ref());
    template
}

fn optional(context: &Context<'_>, member: MemberTemplate<'_>) -> Map<String, Value> {
    let pod = &member.set.pod;
    let mut fields = Map::new();
    if !pod.node_selector.is_empty() {
        fields.insert("nodeSelector".into(), json!(pod.node_selector));
    }
    if !pod.tolerations.is_empty() {
        fields.insert("tolerations".into(), json!(pod.tolerations));
    }
    if !context.group.spec.image_pull_secrets.is_empty() {
        fields.insert(
            "imagePullSecrets".into(),
            json!(context.group.spec.image_pull_secrets),
        );
    }
    // Sidecars come first, because an init container may need one, such as a proxy.
    let sidecars = context.group.spec.sidecars.iter().cloned().map(|mut sidecar| {
        merge(&mut sidecar, json!({ "restartPolicy": "Always" }));
        sidecar
    });
    let before = Vec::from_iter(sidecars.chain(context.group.spec.init_containers.iter().cloned()));
    if !before.is_empty() {
        fields.insert("initContainers".into(), json!(before));
    }
    if let Some(security) = &pod.security_context {
        fields.insert("securityContext".into(), security.clone());
    }
    let texts = [
        ("priorityClassName", &pod.priority_class_name),
        ("runtimeClassName", &pod.runtime_class_name),
        ("schedulerName", &pod.scheduler_name),
    ];
    for (field, text) in texts {
        if let Some(text) = text {
            fields.insert(field.into(), json!(text));
        }
    }
    fields
}

fn container(context: &Context<'_>, member: MemberTemplate<'_>) -> Value {
    let spec = &context.group.spec;
    let probe = |path: &str, period: u32, failures: u32| {
        let mut get = json!({ "path": path, "port": "http" });
        if context.requires_tls() {
            get["scheme"] = json!("HTTPS");
        }
        json!({
            "httpGet": get,
            "periodSeconds": period, "timeoutSeconds": 3, "failureThreshold": failures
        })
    };
    let ports = context.client_ports().chain([("peers", PEER_PORT)]);
    let ports = ports.map(|(name, port)| json!({ "name": name, "containerPort": port, "protocol": "TCP" }));
    let mut container = json!({
        "name": names::CONTAINER,
        "image": context.image,
        "imagePullPolicy": spec.image_pull_policy,
        "args": ["server", "--config", format!("{CONFIG}/config.yaml")],
        "ports": Value::from_iter(ports),
        // The operator tells people why a node ended: its last line, where it wrote no other message.
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "livenessProbe": probe("/livez", 10, 6),
        "readinessProbe": probe("/readyz", 2, 3),
        // Reading back a long log is no reason to be killed.
        "startupProbe": probe("/livez", 2, 150),
        // Services forget the pod while its node still serves: a connection that is sent here meanwhile is
        // not refused.
        "lifecycle": { "preStop": { "sleep": { "seconds": FORGOTTEN_SECONDS } } },
        "securityContext": {
            "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true,
            "capabilities": { "drop": ["ALL"] }
        },
        "volumeMounts": mounts(context)
    });
    if let Some(resources) = &member.set.resources {
        container["resources"] = json!(resources);
    }
    let of_traces = spec
        .traces
        .iter()
        .flat_map(|traces| trace_variables(context, member, traces));
    let variables = Vec::from_iter(of_traces.chain(spec.env.iter().cloned()));
    for (field, list) in [("env", &variables), ("envFrom", &spec.env_from)] {
        if !list.is_empty() {
            container[field] = json!(list);
        }
    }
    container
}

fn trace_variables(context: &Context<'_>, member: MemberTemplate<'_>, traces: &Traces) -> Vec<Value> {
    let (namespace, set) = (context.namespace(), member.member.statefulset(context.name()));
    let attributes = format!("k8s.namespace.name={namespace},k8s.statefulset.name={set}");
    let mut variables = vec![json!({ "name": "OTEL_RESOURCE_ATTRIBUTES", "value": attributes })];
    if let Some(secret) = &traces.headers_secret {
        // Optional, because a missing Secret for traces must not keep a node from starting.
        let entry = json!({ "name": secret.name, "key": secret.key, "optional": true });
        variables
            .push(json!({ "name": "OTEL_EXPORTER_OTLP_HEADERS", "valueFrom": { "secretKeyRef": entry } }));
    }
    variables
}

/// The volumes with the credentials and the CA certificates of outside services, and the names of their Secrets.
fn store_secrets<'a>(context: &Context<'a>) -> impl Iterator<Item = (String, &'a str)> {
    let all = stores(&context.group.spec).flat_map(|(volume, store)| {
        [
            (volume.to_owned(), &store.credentials_secret),
            (format!("{volume}-ca"), &store.ca_bundle_secret),
        ]
    });
    let outbound = context.group.spec.outbound.iter();
    let outbound =
        outbound.map(|outbound| ("outbound-ca".to_owned(), outbound.ca_bundle_secret.name.as_str()));
    all.filter_map(|(volume, secret)| Some((volume, secret.as_ref()?.name.as_str())))
        .chain(outbound)
}

fn mounts(context: &Context<'_>) -> Value {
    let spec = &context.group.spec;
    let read_only = |name: &str, path: &str| json!({ "name": name, "mountPath": path, "readOnly": true });
    let mut mounts = vec![
        json!({ "name": DATA_VOLUME, "mountPath": DATA }),
        json!({ "name": "tmp", "mountPath": "/tmp" }),
        read_only("config", CONFIG),
    ];
    for (volume, _) in store_secrets(context) {
        mounts.push(read_only(&volume, &format!("{SECRETS}/{volume}")));
    }
    if spec.tls.peers == TlsPolicy::Required {
        mounts.push(read_only("peers", PEERS));
    }
    mounts.extend(
        context
            .signer_secret()
            .map(|_| read_only("signer", super::config::SIGNER)),
    );
    mounts.extend(
        spec.encryption
            .iter()
            .map(|_| read_only("encryption", super::config::ROOT_KEY)),
    );
    mounts.extend(
        context
            .client_certificate_secret()
            .map(|_| read_only("clients", CLIENTS)),
    );
    mounts.extend(spec.volume_mounts.iter().cloned());
    json!(mounts)
}

fn volumes(context: &Context<'_>, member: MemberTemplate<'_>) -> Value {
    let spec = &context.group.spec;
    let name = member.member.statefulset(context.name());
    // Readable by the node's user only, through the pod's group.
    let secret = |volume: &str, secret: &str| json!({ "name": volume, "secret": { "secretName": secret, "defaultMode": 0o440 } });
    let file = json!([{ "key": format!("{name}.yaml"), "path": "config.yaml" }]);
    let mut volumes = vec![
        json!({ "name": "tmp", "emptyDir": {} }),
        json!({ "name": "config", "configMap": { "name": context.name(), "items": file, "defaultMode": 0o444 } }),
    ];
    volumes.extend(store_secrets(context).map(|(volume, name)| secret(&volume, name)));
    if spec.tls.peers == TlsPolicy::Required {
        volumes.push(secret("peers", &context.certificate_secret()));
    }
    if let Some(name) = context.signer_secret() {
        let mut volume = secret("signer", &name);
        // The same Secret may hold the key that signs admin tokens.
        if let Some(own) = &spec.auth.signing_key_secret {
            volume["secret"]["items"] = json!([{ "key": own.key, "path": names::SIGNER_KEY }]);
        }
        volumes.push(volume);
    }
    volumes.extend(
        spec.encryption
            .iter()
            .map(|it| secret("encryption", &it.key_secret.name)),
    );
    volumes.extend(
        context
            .client_certificate_secret()
            .map(|name| secret("clients", &name)),
    );
    volumes.extend(spec.volumes.iter().cloned());
    json!(volumes)
}

fn affinity(context: &Context<'_>, member: MemberTemplate<'_>) -> Value {
    let term = json!({
        "topologyKey": "kubernetes.io/hostname",
        "labelSelector": { "matchLabels": context.selector() }
    });
    let apart = match member.set.anti_affinity {
        AntiAffinity::Required => json!({ "requiredDuringSchedulingIgnoredDuringExecution": [term] }),
        AntiAffinity::Preferred => {
            json!({ "preferredDuringSchedulingIgnoredDuringExecution": [{ "weight": 100, "podAffinityTerm": term }] })
        }
    };
    let mut affinity = json!({ "podAntiAffinity": apart });
    if let Some(machines) = location(member.set) {
        affinity["nodeAffinity"] = machines;
    }
    if let Some(desired_value) = &member.set.pod.affinity {
        let desired_value = with_own_rules(desired_value.clone(), &affinity);
        merge(&mut affinity, desired_value);
    }
    affinity
}

/// Combines a set's rules with the group's own. A plain merge would replace the group's lists.
fn with_own_rules(mut desired_value: Value, own: &Value) -> Value {
    const TERMS: &str = "/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/nodeSelectorTerms";
    let place = own
        .pointer(TERMS)
        .and_then(|terms| terms[0]["matchExpressions"].as_array());
    if let (Some(place), Some(terms)) = (
        place,
        desired_value.pointer_mut(TERMS).and_then(Value::as_array_mut),
    ) {
        // One of the terms must hold, so the place is a part of each.
        for term in terms.iter_mut().filter_map(Value::as_object_mut) {
            let expressions = term.entry("matchExpressions").or_insert_with(|| json!([]));
            if let Some(expressions) = expressions.as_array_mut() {
                expressions.extend(place.iter().cloned());
            }
        }
    }
    for kind in ["required", "preferred"] {
        let rules = format!("/podAntiAffinity/{kind}DuringSchedulingIgnoredDuringExecution");
        let apart = own.pointer(&rules).and_then(Value::as_array);
        let desired_value = desired_value.pointer_mut(&rules).and_then(Value::as_array_mut);
        if let (Some(apart), Some(desired_value)) = (apart, desired_value) {
            desired_value.extend(apart.iter().cloned());
        }
    }
    desired_value
}

fn location(set: &MemberSet) -> Option<Value> {
    let location = set.location.as_ref()?;
    let one = |key: &str, value: &Option<String>| {
        value
            .as_ref()
            .map(|value| json!({ "key": key, "operator": "In", "values": [value] }))
    };
    let zones = (!location.zones.is_empty())
        .then(|| json!({ "key": "topology.kubernetes.io/zone", "operator": "In", "values": location.zones }));
    let requested: Vec<Value> = [
        one(crate::cache::CLOUD, &location.cloud),
        one(crate::cache::REGION, &location.region),
        zones,
    ]
    .into_iter()
    .flatten()
    .collect();
    (!requested.is_empty()).then(|| {
        json!({ "requiredDuringSchedulingIgnoredDuringExecution": { "nodeSelectorTerms": [{ "matchExpressions": requested }] } })
    })
}

fn spread(context: &Context<'_>, member: MemberTemplate<'_>) -> Value {
    let desired_value = &member.set.pod.topology_spread_constraints;
    if !desired_value.is_empty() {
        return json!(desired_value);
    }
    json!([{
        "maxSkew": 1,
        "topologyKey": "topology.kubernetes.io/zone",
        "whenUnsatisfiable": "ScheduleAnyway",
        "labelSelector": { "matchLabels": context.selector() }
    }])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rules_of_a_set_do_not_replace_those_of_the_group() {
        let zones = json!([{ "key": "zone", "operator": "In", "values": ["a"] }]);
        let own = json!({
            "podAntiAffinity": { "preferredDuringSchedulingIgnoredDuringExecution": [{ "weight": 100 }] },
            "nodeAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": { "nodeSelectorTerms": [{ "matchExpressions": zones }] } }
        });
        let fast = json!({ "key": "disk", "operator": "In", "values": ["fast"] });
        let desired_value = json!({
            "podAntiAffinity": { "preferredDuringSchedulingIgnoredDuringExecution": [{ "weight": 1 }] },
            "nodeAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": { "nodeSelectorTerms": [
                { "matchExpressions": [fast] }, { "matchFields": [] }
            ] } }
        });
        let both = with_own_rules(desired_value, &own);
        let terms =
            &both["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"];
        assert_eq!(terms[0]["matchExpressions"], json!([fast, zones[0]]));
        assert_eq!(terms[1]["matchExpressions"], zones);
        let apart = &both["podAntiAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"];
        assert_eq!(*apart, json!([{ "weight": 1 }, { "weight": 100 }]));
        let nothing = json!({ "podAffinity": {} });
        assert_eq!(with_own_rules(nothing.clone(), &own), nothing);
    }
}
