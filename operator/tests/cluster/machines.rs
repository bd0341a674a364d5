//! Tests that a member is replaced if the machine with its disk is permanently gone, and kept if the machine
//! is only unavailable.

use crate::stage::{Operator, Stage, until};
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use orion_crds::ReplicationGroup;
use orion_crds::group::{MemberState, reason};
use orion_operator::effects::Writes;
use serde_json::json;

/// Gives each member a disk in its machine, as a provisioner of local disks would.
async fn make_disks(stage: &Stage) {
    let volumes: Api<PersistentVolume> = Api::all(stage.client.clone());
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let pods: Api<Pod> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let pods = pods.list(&ListParams::default()).await;
    for pod in pods.expect("the server answers") {
        let name = pod.name_any();
        let machine = pod.spec.and_then(|spec| spec.node_name).expect("it has one");
        let here = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [machine]});
        let volume = json!({"metadata": {"name": name}, "spec": {
            "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "local": {"path": "/disk"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [here]}]}}
        }});
        let volume = serde_json::from_value(volume).expect("a volume");
        let made = volumes.create(&PostParams::default(), &volume).await;
        made.expect("it is taken");
        let bound = Patch::Merge(json!({"spec": {"volumeName": name}}));
        let bound = claims
            .patch(&format!("data-{name}"), &PatchParams::default(), &bound)
            .await;
        bound.expect("it is taken");
    }
}

/// Three machines with a member each.
async fn three_machines() -> (Stage, Operator, Api<Node>) {
    let stage = Stage::isolated().await;
    let nodes: Api<Node> = Api::all(stage.client.clone());
    for name in ["n1", "n2", "n3"] {
        let node = serde_json::from_value(json!({"metadata": {"name": name, "labels": {"topology.kubernetes.io/zone": format!("zone-{name}")}}})).expect("a Node");
        nodes
            .create(&PostParams::default(), &node)
            .await
            .expect("it is taken");
        stage.cluster.lock().expect("no panic").machines.push(name.into());
    }
    let operator = stage.operator(Writes::limited(0));
    stage.make_group(3).await;
    let members = stage.group_is_ready(3).await.status.expect("it has one").members;
    let mut zones: Vec<String> = members.into_iter().filter_map(|member| member.zone).collect();
    zones.sort();
    assert_eq!(zones, ["zone-n1", "zone-n2", "zone-n3"]);
    make_disks(&stage).await;
    (stage, operator, nodes)
}

fn pods_of(group: &ReplicationGroup) -> Vec<String> {
    let members = group.status.iter().flat_map(|status| &status.members);
    members.map(|member| member.pod.clone()).collect()
}

/// A machine ends; nobody says that it is gone. The operator sees it, and waits.
async fn a_machine_ends(stage: &Stage, operator: &Operator, machine: &str) {
    stage
        .cluster
        .lock()
        .expect("no panic")
        .dead
        .insert(machine.into());
    stage.group_reports(reason::MEMBERS_NOT_READY).await;
    let reconciles = operator.reconciles();
    until("more reconciles", || async {
        let now = operator.reconciles();
        if now > reconciles + 3 { Ok(()) } else { Err(now) }
    })
    .await;
    let group = stage.groups().get("main").await.expect("it is there");
    let status = group.status.expect("it has one");
    assert_eq!(status.next_member, Some(3), "a machine that is away is not gone");
    assert!(
        status
            .members
            .iter()
            .all(|member| member.state != Some(MemberState::Lost))
    );
}

async fn another_member_takes_its_place(stage: &Stage, before: &[String]) {
    let after = until("another member is there", || async {
        let group = stage.groups().get("main").await.expect("it is there");
        let pods = pods_of(&group);
        if pods.len() == 3 && pods != before {
            Ok(pods)
        } else {
            Err(group.status)
        }
    })
    .await;
    assert!(after.contains(&"main-a-3-0".to_owned()), "{after:?}");
    stage.group_is_ready(3).await;
    let cluster = stage.cluster.lock().expect("no panic");
    assert!(cluster.violations.is_empty(), "{:?}", cluster.violations);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_node_that_is_deleted_takes_its_member_with_it() {
    let (stage, operator, nodes) = three_machines().await;
    let before = pods_of(&stage.groups().get("main").await.expect("it is there"));
    a_machine_ends(&stage, &operator, "n2").await;
    nodes
        .delete("n2", &DeleteParams::default())
        .await
        .expect("it can be deleted");
    another_member_takes_its_place(&stage, &before).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_node_that_is_out_of_service_takes_its_member_with_it() {
    let (stage, operator, nodes) = three_machines().await;
    let before = pods_of(&stage.groups().get("main").await.expect("it is there"));
    a_machine_ends(&stage, &operator, "n3").await;
    let taint = json!({"spec": {"taints": [
        {"key": "node.kubernetes.io/out-of-service", "value": "nodeshutdown", "effect": "NoExecute"}
    ]}});
    nodes
        .patch("n3", &PatchParams::default(), &Patch::Merge(taint))
        .await
        .expect("it is taken");
    another_member_takes_its_place(&stage, &before).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_node_that_stays_unreachable_loses_its_member_after_the_set_time() {
    let (stage, operator, nodes) = three_machines().await;
    let before = pods_of(&stage.groups().get("main").await.expect("it is there"));
    stage
        .change_group(json!({"spec": {"replaceUnreachableAfter": "1h"}}))
        .await;
    let since = orion_plan::text_of(orion_plan::unix_ms(&orion_plan::now()) - 600_000);
    let taint = json!({"key": "node.kubernetes.io/unreachable", "effect": "NoExecute", "timeAdded": since});
    let patch = Patch::Merge(json!({"spec": {"taints": [taint]}}));
    nodes
        .patch("n3", &PatchParams::default(), &patch)
        .await
        .expect("it is taken");
    a_machine_ends(&stage, &operator, "n3").await;
    stage
        .change_group(json!({"spec": {"replaceUnreachableAfter": "5m"}}))
        .await;
    another_member_takes_its_place(&stage, &before).await;
}
