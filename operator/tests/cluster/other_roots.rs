//! Moves and standbys between the group `main` and a group `eu` in another object-store root.

use crate::moves::Two;
use crate::node_moves::attach;
use crate::stage::until;
use kube::api::{DeleteParams, PostParams};
use orion_api::admin::{RemoteSource, TokenKeys};
use orion_crds::condition::Status;
use orion_crds::database::{condition, reason};
use orion_crds::placement_move::reason::NAMESPACE_REFUSED;
use serde_json::{Value, json};

const ROOT: &str = "s3://other-bucket/orion";

/// Asserts that `eu` copies from the Service of `main`, with a grant.
fn source_of_eu(two: &Two) -> RemoteSource {
    let source = two.eu.lock().expect("no panic").moves().source.clone();
    let source = source.expect("eu has a source");
    assert_eq!(
        source.url,
        format!("http://main.{}.svc:8091", two.stage.namespace)
    );
    assert_eq!(source.token, "granted");
    source
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_moves_to_another_root_within_its_bandwidth() {
    let two = Two::with_root(Some(ROOT)).await;
    let object = json!({
        "apiVersion": "orion-db.dev/v1alpha1", "kind": "PlacementMove", "metadata": {"name": "to-eu"},
        "spec": {"databaseRef": {"name": "app"}, "target": two.target, "bandwidth": "1Mi"}
    });
    let object = serde_json::from_value(object).expect("an object");
    let created = two
        .stage
        .api("PlacementMove")
        .create(&PostParams::default(), &object)
        .await;
    created.expect("it is taken");
    let arrives = two.release(&two.stage.cluster).await;
    assert_eq!(source_of_eu(&two).bandwidth, Some(1 << 20));
    attach(&two.eu, arrives);
    two.app_is_in("eu").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_in_another_root_is_declared_removed_and_promoted_while_its_source_answers() {
    let two = Two::with_root(Some(ROOT)).await;
    let mut copy = two.stage.cluster.lock().expect("no panic").databases["app"].clone();
    copy.token_keys = TokenKeys {
        own: vec![two.key.clone()],
        with_group: true,
    };
    two.eu.lock().expect("no panic").standbys.archived = Some((copy, "eu".parse().expect("a name")));
    let declare = async || {
        two.change("Database", "app", json!({"standbys": [{"groupRef": two.target}]}))
            .await;
        two.stage
            .database_has("app", condition::STANDBYS_FRESH, Status::True, reason::AS_WISHED)
            .await;
    };
    let has_grant = || {
        two.stage
            .cluster
            .lock()
            .expect("no panic")
            .moves()
            .grants
            .contains("eu")
    };

    declare().await;
    assert!(has_grant() && source_of_eu(&two).bandwidth.is_none());
    two.change("Database", "app", json!({"standbys": []})).await;
    two.status("Database", "app", |status: &Value| status["standbys"].is_null())
        .await;
    assert!(!has_grant());

    declare().await;
    two.promote("forced", true, "Completed").await;
    two.app_is_in("eu").await;
    assert_eq!(two.served_by().await, "eu");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_deleted_database_leaves_no_copy_in_another_root() {
    let two = Two::with_root(Some(ROOT)).await;
    let copy = two.stage.cluster.lock().expect("no panic").databases["app"].clone();
    two.eu.lock().expect("no panic").standbys.archived = Some((copy, "eu".parse().expect("a name")));
    two.change("Database", "app", json!({"standbys": [{"groupRef": two.target}]}))
        .await;
    two.stage
        .database_has("app", condition::STANDBYS_FRESH, Status::True, reason::AS_WISHED)
        .await;
    let databases = two.stage.api("Database");
    databases
        .delete("app", &DeleteParams::default())
        .await
        .expect("deleted");
    until("the object is gone", || async {
        two.stage
            .get("Database", "app")
            .await
            .map_or(Ok(()), |it| Err(it.data))
    })
    .await;
    assert!(two.eu.lock().expect("no panic").standbys.declared.is_none());
    assert!(
        two.stage
            .cluster
            .lock()
            .expect("no panic")
            .moves()
            .grants
            .is_empty()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_cannot_take_a_name_of_another_namespace() {
    let two = Two::with_root(Some(ROOT)).await;
    let spec = json!({"name": "victim.orders", "standbys": [{"groupRef": two.target}]});
    two.stage.make_database("planted", spec).await;
    two.stage
        .database_has(
            "planted",
            condition::STANDBYS_FRESH,
            Status::False,
            NAMESPACE_REFUSED,
        )
        .await;
    two.change("Database", "planted", json!({"groupRef": two.target}))
        .await;
    let is_refused = |status: &Value| {
        let mut conditions = status["conditions"].as_array().into_iter().flatten();
        conditions.any(|it| it["type"] != condition::STANDBYS_FRESH && it["reason"] == NAMESPACE_REFUSED)
    };
    two.status("Database", "planted", is_refused).await;
    assert!(two.eu.lock().expect("no panic").moves().source.is_none());
}
