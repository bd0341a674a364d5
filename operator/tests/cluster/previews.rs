//! A namespace of its own for a branch of another namespace's Database.

use crate::stage::{Stage, until};
use k8s_openapi::api::core::v1::Namespace;
use kube::Api;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use orion_api::admin::{DatabaseState, RestoreSource};
use orion_crds::Database;
use orion_crds::database::Phase;
use orion_operator::effects::Writes;
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn a_branch_from_another_namespace_needs_the_consent_of_its_source() {
    let stage = Stage::isolated().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.cluster.lock().expect("no panic").restores.completes = true;
    stage
        .make_group_with(1, json!({"allowedNamespaces": {"from": "All"}}))
        .await;
    stage.make_database("app", json!({})).await;
    let preview = stage
        .own_server()
        .namespace(&stage.client)
        .await
        .expect("a namespace");
    let databases: Api<Database> = Api::namespaced(stage.client.clone(), &preview);
    let object = json!({
        "apiVersion": "orion-db.dev/v1alpha1", "kind": "Database", "metadata": {"name": "app"},
        "spec": {
            "groupRef": {"name": "main", "namespace": stage.namespace}, "deletionPolicy": "Delete",
            "source": {"branchOf": {"database": "app", "namespace": stage.namespace}}
        }
    });
    let object = serde_json::from_value(object).expect("a database");
    databases
        .create(&PostParams::default(), &object)
        .await
        .expect("it is taken");
    let status = async || {
        databases
            .get("app")
            .await
            .expect("it exists")
            .status
            .unwrap_or_default()
    };
    until("it waits for the consent", || async {
        let message = status().await.message;
        message
            .as_ref()
            .is_some_and(|it| it.contains("allowedNamespaces"))
            .then_some(())
            .ok_or(message)
    })
    .await;
    assert_eq!(stage.cluster.lock().expect("no panic").restores.requests, []);

    let labels = json!({"kubernetes.io/metadata.name": preview});
    let consent =
        Patch::Merge(json!({"spec": {"allowedNamespaces": {"from": "Selector", "matchLabels": labels}}}));
    stage
        .databases()
        .patch("app", &PatchParams::default(), &consent)
        .await
        .expect("it is taken");
    until("the branch is ready", || async {
        let status = status().await;
        (status.phase == Some(Phase::Ready)).then_some(()).ok_or(status)
    })
    .await;
    let name = format!("{preview}.app");
    {
        let cluster = stage.cluster.lock().expect("no panic");
        assert_eq!(
            cluster.restores.requests[0].source,
            RestoreSource::Id(cluster.databases["app"].id)
        );
        assert!(cluster.databases.contains_key(&name));
    }

    // The group stays, so `deletionPolicy: Delete` holds.
    let namespaces: Api<Namespace> = Api::all(stage.client.clone());
    namespaces
        .delete(&preview, &DeleteParams::default())
        .await
        .expect("it can be deleted");
    // The namespace controller may have been faster.
    drop(databases.delete("app", &DeleteParams::default()).await);
    until("the object is gone", || async {
        databases
            .get_opt("app")
            .await
            .expect("an answer")
            .map_or(Ok(()), Err)
    })
    .await;
    let cluster = stage.cluster.lock().expect("no panic");
    assert_eq!(cluster.databases[&name].state, DatabaseState::Dropped);
    assert_ne!(cluster.databases["app"].state, DatabaseState::Dropped);
}
