//! Tests that the deletion of a group is blocked when it would lose data.

use crate::stage::{Stage, until};
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::PostParams;
use orion_crds::Database;
use orion_crds::condition::Status;
use orion_crds::group::{condition, reason};
use orion_operator::effects::Writes;
use orion_operator::names;
use serde_json::json;

/// A group of one with a database, which stays in it when its object goes.
async fn with_a_database(stage: &Stage) {
    stage.make_group(1).await;
    stage.make_database("app", json!({})).await;
    until("the group counts it", || async {
        let status = stage.group_is_ready(1).await.status.unwrap_or_default();
        status
            .databases
            .as_ref()
            .filter(|databases| databases.total == Some(1))
            .map(drop)
            .ok_or(status.databases.clone())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_that_keeps_its_data_waits_for_the_object_store() {
    let stage = Stage::new().await;
    let operator = stage.operator(Writes::limited(0));
    with_a_database(&stage).await;
    stage.set_store_away(true);
    stage.delete_database("app").await;
    stage.delete_group().await;
    stage
        .group_has(
            condition::DELETION_BLOCKED,
            Status::True,
            reason::OBJECT_STORE_UNAVAILABLE,
        )
        .await;
    // Nobody leads for a while, and nobody says anything of the store.
    let up = {
        let cluster = &mut *stage.cluster.lock().expect("no panic");
        (cluster.leader, cluster.problems) = (None, Vec::new());
        std::mem::take(&mut cluster.up)
    };
    let reconciles = operator.reconciles();
    until("more reconciles", || async {
        assert!(stage.get("ReplicationGroup", "main").await.is_some(), "it went");
        if operator.reconciles() > reconciles + 2 {
            Ok(())
        } else {
            Err(())
        }
    })
    .await;
    {
        let cluster = &mut *stage.cluster.lock().expect("no panic");
        (cluster.leader, cluster.up) = (up.first().copied(), up);
    }
    stage.is_gone("ReplicationGroup", "main").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_database_that_was_never_let_in_does_not_keep_the_group() {
    let stage = Stage::isolated().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.group_is_ready(1).await;
    let elsewhere = stage
        .own_server()
        .namespace(&stage.client)
        .await
        .expect("a namespace can be made");
    let unknown_nodes: Api<Database> = Api::namespaced(stage.client.clone(), &elsewhere);
    let desired = json!({
        "apiVersion": "orion-db.dev/v1alpha1", "kind": "Database", "metadata": {"name": "app"},
        // Its status is of the source then, and does not name the namespace.
        "spec": {"groupRef": {"name": "main", "namespace": stage.namespace}, "adopt": "Existing", "source": {"branchOf": {"database": "other"}}}
    });
    let desired = serde_json::from_value(desired).expect("a database");
    unknown_nodes
        .create(&PostParams::default(), &desired)
        .await
        .expect("it is taken");
    until("it is refused", || async {
        unknown_nodes
            .get("app")
            .await
            .expect("it is there")
            .status
            .ok_or(())
    })
    .await;
    stage.delete_group().await;
    stage.is_gone("ReplicationGroup", "main").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_group_does_not_trust_the_pods_of_its_predecessor() {
    let stage = Stage::new().await;
    let left = json!({
        "metadata": {"name": "main-a-0-0", "labels": {names::GROUP: "main"}, "annotations": {names::JOINS: "voter"}},
        "spec": {"containers": [{"name": "orion", "image": "orion:1"}]}
    });
    let pods: Api<Pod> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let left = serde_json::from_value(left).expect("a pod");
    pods.create(&PostParams::default(), &left)
        .await
        .expect("it is taken");
    until("it leads", || async {
        stage.cluster.lock().expect("no panic").leader.ok_or(())
    })
    .await;
    stage.make_group_with(1, json!({"auth": {"mode": "None"}})).await;
    let operator = stage.operator(Writes::limited(0));
    until("some reconciles", || async {
        (operator.reconciles() > 3).then_some(()).ok_or(())
    })
    .await;
    assert!(!stage.groups().get("main").await.expect("it is there").has_begun());
}
