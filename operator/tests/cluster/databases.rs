//! Tests that a Database's status is updated promptly, even if the cause lies in another object. No test
//! relies on the periodic ten-minute reconcile.

use crate::stage::Stage;
use k8s_openapi::api::core::v1::{Namespace, Service};
use kube::Api;
use kube::api::{Patch, PatchParams, PostParams};
use orion_api::DatabaseId;
use orion_crds::condition::Status;
use orion_crds::database::{condition, reason};
use orion_operator::effects::Writes;
use serde_json::json;

async fn is_ready(stage: &Stage) {
    stage
        .database_has("app", condition::READY, Status::True, reason::AS_WISHED)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_cannot_be_made_or_dropped_says_so_and_goes_on_later() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.group_is_ready(1).await;
    let waits = async || {
        let reported = stage
            .database_has("app", condition::READY, Status::False, reason::GROUP_NOT_READY)
            .await;
        assert!(reported.contains("object store"), "{reported}");
        stage.set_store_away(false);
    };
    stage.set_store_away(true);
    stage
        .make_database("app", json!({"deletionPolicy": "Delete"}))
        .await;
    waits().await;
    is_ready(&stage).await;
    stage.set_store_away(true);
    stage.delete_database("app").await;
    waits().await;
    stage.is_gone("Database", "app").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_took_the_name_of_another_is_not_changed_for_it() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    stage.make_database("app", json!({})).await;
    is_ready(&stage).await;
    // As many as before: the operator's list of them stays as it is for a while.
    let other = {
        let mut cluster = stage.cluster.lock().expect("no panic");
        let named = cluster.databases.get_mut("app").expect("it was made");
        named.id = DatabaseId::random();
        named.clone()
    };
    let change = Patch::Merge(json!({"spec": {"limits": {"connections": 3}}}));
    let patched = stage
        .databases()
        .patch("app", &PatchParams::default(), &change)
        .await;
    patched.expect("it is taken");
    stage
        .database_has("app", condition::READY, Status::False, reason::NAME_TAKEN)
        .await;
    assert_eq!(stage.cluster.lock().expect("no panic").databases["app"], other);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_conflicting_service_is_reported_as_a_service_problem() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    let service = json!({"metadata": {"name": "app"}, "spec": {"ports": [{"port": 80}]}});
    let services: Api<Service> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let made = services
        .create(
            &PostParams::default(),
            &serde_json::from_value(service).expect("a Service"),
        )
        .await;
    made.expect("it is taken");
    stage.make_group(1).await;
    stage.make_database("app", json!({})).await;
    stage
        .database_has("app", condition::SERVICE_READY, Status::False, reason::NAME_TAKEN)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_ready_database_learns_that_its_namespace_is_no_longer_allowed() {
    let mut stage = Stage::isolated().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    let selector = json!({"from": "Selector", "matchLabels": {"team": "a"}});
    stage
        .change_group(json!({"spec": {"allowedNamespaces": selector}}))
        .await;
    let groups = stage.groups();
    let tenant = stage
        .own_server()
        .namespace(&stage.client)
        .await
        .expect("a namespace");
    let home = std::mem::replace(&mut stage.namespace, tenant);
    let label = async |team: &str| {
        let change = Patch::Merge(json!({"metadata": {"labels": {"team": team}}}));
        let namespaces: Api<Namespace> = Api::all(stage.client.clone());
        let patched = namespaces
            .patch(&stage.namespace, &PatchParams::default(), &change)
            .await;
        patched.expect("it is taken");
    };
    let is_refused = async || {
        stage
            .database_has("app", condition::READY, Status::False, reason::NAMESPACE_REFUSED)
            .await
    };
    label("a").await;
    let database = json!({
        "apiVersion": "orion-db.dev/v1alpha1", "kind": "Database", "metadata": {"name": "app"},
        "spec": {"groupRef": {"name": "main", "namespace": home}}
    });
    let made = stage
        .databases()
        .create(
            &PostParams::default(),
            &serde_json::from_value(database).expect("a Database"),
        )
        .await;
    made.expect("it is taken");
    is_ready(&stage).await;
    label("b").await;
    is_refused().await;
    label("a").await;
    is_ready(&stage).await;
    let narrowed = Patch::Merge(json!({"spec": {"allowedNamespaces": {"matchLabels": {"team": "c"}}}}));
    let patched = groups.patch("main", &PatchParams::default(), &narrowed).await;
    patched.expect("it is taken");
    is_refused().await;
    label("c").await;
    is_ready(&stage).await;
    let emptied = Patch::Merge(json!({"spec": {"allowedNamespaces": {"matchLabels": {"team": null}}}}));
    let patched = groups.patch("main", &PatchParams::default(), &emptied).await;
    patched.expect("it is taken");
    is_refused().await;
}
