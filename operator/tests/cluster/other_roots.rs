//! Moves and standbys between the group `main` and a group `eu` in another object-store root.

use crate::moves::Two;
use crate::node_moves::attach;
use kube::api::PostParams;
use orion_api::admin::{RemoteSource, TokenKeys};
use orion_crds::condition::Status;
use orion_crds::database::{condition, reason};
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
