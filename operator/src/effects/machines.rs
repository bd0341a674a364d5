//! Detects members whose Kubernetes Node is permanently gone, together with its local disk.
//!
//! A Node that is merely not ready does not count, because it may return. A member whose volume can be
//! attached elsewhere is not lost either, because its pod is rescheduled. With
//! `spec.replaceUnreachableAfter`, a Node that stays unreachable counts too, whatever the volume: Kubernetes
//! never reschedules a StatefulSet's pod from such a Node.

use super::{Shared, unix_now};
use crate::cache::{MachineSeen, ObjectKey, Scope};
use crate::names::MemberName;
use crate::plan::{MemberSeen, PodProblemKind};
use k8s_openapi::api::core::v1::{Node, NodeSelectorTerm, PersistentVolume};
use kube::Api;
use kube::api::ListParams;
use orion_crds::ReplicationGroup;
use std::collections::BTreeMap;

/// Label by which volumes are tied to a machine.
const HOSTNAME: &str = "kubernetes.io/hostname";

/// Marks members whose machines are gone, and notes the locations of the others.
pub(super) async fn observe(
    shared: &Shared,
    group: &ReplicationGroup,
    members: &mut BTreeMap<MemberName, MemberSeen>,
) {
    // Without access to Nodes and volumes, users report a loss with `orion-db.dev/replace`.
    if shared.caches.scope != Scope::Cluster {
        return;
    }
    let patience = group
        .spec
        .replace_unreachable_after
        .as_ref()
        .and_then(|after| after.std());
    for seen in members.values_mut() {
        if let Some(pod) = &mut seen.pod {
            let key = pod.machine.as_deref().map(|name| ObjectKey::new("", name));
            let machine = key.and_then(|key| shared.caches.machines.get(&key));
            pod.location = machine.as_ref().map(|machine| machine.location.clone());
            let silent_for =
                machine.and_then(|machine| u64::try_from(unix_now() - machine.unreachable_since?).ok());
            seen.machine_is_overdue =
                (silent_for.zip(patience)).is_some_and(|(seconds, most)| seconds >= most.as_secs());
            pod.zone = pod.zone.take().or_else(|| pod.location.as_ref()?.zone.clone());
        }
        if let Some((machine, volume)) = in_question(seen) {
            seen.machine_is_gone = match machine {
                Some(machine) => is_gone(shared, machine).await && is_tied(shared, volume, machine).await,
                None => has_lost_its_machine(shared, volume).await,
            };
        }
    }
}

/// The machine without which a member might not run, and its volume: the pod's machine, or the one that the
/// disk was made for where the pod finds no other. No claim says that of a volume that a person made.
fn in_question(seen: &MemberSeen) -> Option<(Option<&str>, &str)> {
    let pod = seen.pod.as_ref().filter(|pod| !pod.is_ready)?;
    let is_unschedulable = pod
        .problem
        .as_ref()
        .is_some_and(|problem| problem.kind == PodProblemKind::Unschedulable);
    let claim = seen.claim.as_ref()?;
    let machine = match pod.machine.as_deref() {
        Some(machine) => Some(machine),
        None if is_unschedulable => claim.machine.as_deref(),
        None => return None,
    };
    Some((machine, claim.volume.as_deref()?))
}

/// INVARIANT: a volume that can be used elsewhere is not lost with a machine. Tested by
/// `a_volume_is_lost_with_its_machine_only_if_it_is_tied_to_it`.
async fn is_tied(shared: &Shared, volume: &str, machine: &str) -> bool {
    host_of(shared, volume).await.as_deref() == Some(machine)
}

/// Whether it is tied to a host name that no Node in service has. By the label: a Node may be called
/// otherwise.
async fn has_lost_its_machine(shared: &Shared, volume: &str) -> bool {
    let Some(host) = host_of(shared, volume).await else {
        return false;
    };
    let of_host = ListParams::default().labels(&format!("{HOSTNAME}={host}"));
    match Api::<Node>::all(shared.client.clone()).list(&of_host).await {
        Ok(nodes) => nodes.iter().all(|node| MachineSeen::of(node).is_out_of_service),
        Err(error) => {
            tracing::warn!(%error, host, "failed to list Nodes");
            false
        }
    }
}

async fn host_of(shared: &Shared, volume: &str) -> Option<String> {
    let found = Api::<PersistentVolume>::all(shared.client.clone())
        .get_opt(volume)
        .await;
    let found =
        found.inspect_err(|error| tracing::warn!(%error, volume, "failed to read a PersistentVolume"));
    only_host(&found.ok()??).map(str::to_owned)
}

/// LIMIT: only the hostname label is recognized. Users must report the loss of other volumes.
fn only_host(volume: &PersistentVolume) -> Option<&str> {
    fn host(term: &NodeSelectorTerm) -> Option<&str> {
        let mut expressions = term.match_expressions.iter().flatten();
        expressions.find_map(|expression| match expression.values.as_deref()? {
            [host] if expression.key == HOSTNAME && expression.operator == "In" => Some(host.as_str()),
            _ => None,
        })
    }
    let required = volume.spec.as_ref()?.node_affinity.as_ref()?.required.as_ref()?;
    // One of the terms is enough for a machine.
    let mut hosts = required.node_selector_terms.iter().map(host);
    let first = hosts.next()??;
    hosts.all(|other| other == Some(first)).then_some(first)
}

/// INVARIANT: a machine is gone only if the API server itself says that it has no such Node: the cache may
/// not have a new one yet. Tested by `a_machine_that_the_cache_does_not_know_is_asked_for`.
async fn is_gone(shared: &Shared, machine: &str) -> bool {
    if let Some(seen) = shared.caches.machines.get(&ObjectKey::new("", machine)) {
        return seen.is_out_of_service;
    }
    match Api::<Node>::all(shared.client.clone()).get_opt(machine).await {
        Ok(Some(node)) => MachineSeen::of(&node).is_out_of_service,
        Ok(None) => true,
        Err(error) => {
            tracing::warn!(%error, machine, "failed to read a Node");
            false
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cache::Entry;
    use crate::plan::{ClaimSeen, PodProblem, PodSeen};
    use http::{Request, Response};
    use kube::api::Patch;
    use kube::client::Body;
    use orion_apiserver::{ApiServer, Controllers};
    use serde_json::{Value, json};

    /// A server that answers this to whatever it is asked.
    fn world(status: u16, body: Value) -> Shared {
        let server = tower::service_fn(move |_: Request<Body>| {
            let answer = Response::builder()
                .status(status)
                .body(Body::from(body.to_string().into_bytes()));
            futures::future::ready(Ok::<_, tower::BoxError>(answer.expect("an answer")))
        });
        Shared::of_tests(kube::Client::new(server, "ns"))
    }

    fn node(taints: Value) -> Value {
        json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}, "spec": {"taints": taints}})
    }

    fn failure(code: u16, reason: &str) -> Value {
        json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": code, "reason": reason})
    }

    #[tokio::test]
    async fn a_machine_that_the_cache_does_not_know_is_asked_for() {
        let out = json!([{"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}]);
        let away = json!([{"key": "node.kubernetes.io/unreachable", "effect": "NoExecute"}]);
        for (status, body, is_lost) in [
            (200, node(json!([])), false),
            (200, node(away), false),
            (200, node(out), true),
            (404, failure(404, "NotFound"), true),
            (403, failure(403, "Forbidden"), false),
            (500, failure(500, "InternalError"), false),
        ] {
            let shared = world(status, body.clone());
            assert_eq!(is_gone(&shared, "n1").await, is_lost, "{status}: {body}");
        }
        // What the cache knows is not asked for.
        let shared = world(404, failure(404, "NotFound"));
        let there = MachineSeen::default();
        let key = ObjectKey::new("", "n1");
        shared
            .caches
            .machines
            .put(key, Entry::new(&Default::default(), there));
        assert!(!is_gone(&shared, "n1").await);
    }

    #[test]
    fn a_volume_is_lost_with_its_machine_only_if_it_is_tied_to_it() {
        let term = |key: &str, values: &[&str]| json!({"matchExpressions": [{"key": key, "operator": "In", "values": values}]});
        let (zone, host) = ("topology.kubernetes.io/zone", HOSTNAME);
        for (terms, is_tied) in [
            (vec![term(host, &["n1"])], true),
            (vec![term(host, &["n2"])], false),
            (vec![term(host, &["n1", "n2"])], false),
            (vec![term(host, &["n1"]), term(host, &["n2"])], false),
            (vec![term(zone, &["n1"])], false),
            (vec![], false),
        ] {
            let affinity = json!({"required": {"nodeSelectorTerms": terms}});
            let volume = json!({"metadata": {"name": "v"}, "spec": {"nodeAffinity": affinity}});
            let volume = serde_json::from_value(volume).expect("a volume");
            assert_eq!(only_host(&volume) == Some("n1"), is_tied, "{affinity}");
        }
        assert_eq!(
            only_host(&PersistentVolume::default()),
            None,
            "it can be anywhere"
        );
    }

    #[tokio::test]
    async fn a_volume_that_a_person_made_is_lost_when_no_node_in_service_has_its_host_name() {
        let server = ApiServer::start(Controllers::Off).expect("the API server starts");
        let shared = Shared::of_tests(server.client().await.expect("it answers"));
        let term = json!({"matchExpressions": [{"key": HOSTNAME, "operator": "In", "values": ["host"]}]});
        let volume = json!({"metadata": {"name": "v"}, "spec": {
            "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "local": {"path": "/disk"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}
        }});
        let volume = serde_json::from_value(volume).expect("a volume");
        let volumes = Api::<PersistentVolume>::all(shared.client.clone());
        volumes
            .create(&Default::default(), &volume)
            .await
            .expect("it is taken");
        let nodes = Api::<Node>::all(shared.client.clone());
        for (name, host) in [("n1", "host"), ("n2", "other")] {
            let node = json!({"metadata": {"name": name, "labels": {(HOSTNAME): host}}});
            let node = serde_json::from_value(node).expect("a Node");
            nodes
                .create(&Default::default(), &node)
                .await
                .expect("it is taken");
        }
        assert!(!has_lost_its_machine(&shared, "v").await);
        let out = json!({"spec": {"taints": [{"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}]}});
        nodes
            .patch("n1", &Default::default(), &Patch::Merge(out))
            .await
            .expect("it is there");
        assert!(has_lost_its_machine(&shared, "v").await);
        nodes
            .delete("n1", &Default::default())
            .await
            .expect("it is there");
        assert!(has_lost_its_machine(&shared, "v").await);
    }

    #[tokio::test]
    async fn a_member_is_not_lost_if_its_volume_cannot_be_read() {
        for (status, reason) in [(403, "Forbidden"), (404, "NotFound")] {
            let shared = world(status, failure(status, reason));
            assert!(!is_tied(&shared, "v", "n1").await, "{reason}");
            assert!(!has_lost_its_machine(&shared, "v").await, "{reason}");
        }
    }

    #[test]
    fn a_member_that_runs_or_may_yet_run_on_another_node_needs_no_machine() {
        let on = |machine: Option<&str>, is_ready, kind: Option<PodProblemKind>| MemberSeen {
            pod: Some(PodSeen {
                is_ready,
                machine: machine.map(str::to_owned),
                problem: kind.map(|kind| PodProblem {
                    kind,
                    message: String::new(),
                }),
                ..PodSeen::default()
            }),
            claim: Some(ClaimSeen {
                machine: Some("n1".into()),
                volume: Some("v".into()),
                ..ClaimSeen::default()
            }),
            ..MemberSeen::default()
        };
        let unschedulable = Some(PodProblemKind::Unschedulable);
        assert_eq!(in_question(&on(Some("n2"), true, None)), None, "it is ready");
        assert_eq!(in_question(&on(Some("n2"), false, None)), Some((Some("n2"), "v")));
        assert_eq!(in_question(&on(None, false, None)), None, "it may find a place");
        assert_eq!(
            in_question(&on(None, false, unschedulable)),
            Some((Some("n1"), "v")),
            "its disk may be there"
        );
        let mut made_by_hand = on(None, false, unschedulable);
        made_by_hand.claim.get_or_insert_default().machine = None;
        assert_eq!(in_question(&made_by_hand), Some((None, "v")));
        let no_pod = MemberSeen {
            pod: None,
            ..on(None, false, None)
        };
        assert_eq!(in_question(&no_pod), None, "its pod comes");
        let mut no_volume = on(Some("n2"), false, None);
        no_volume.claim.get_or_insert_default().volume = None;
        assert_eq!(in_question(&no_volume), None, "there is nothing to lose yet");
    }
}
