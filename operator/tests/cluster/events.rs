//! Tests the Events that `kubectl describe` shows.

use crate::stage::{Stage, until};
use k8s_openapi::api::events::v1::Event;
use kube::Api;
use kube::api::ListParams;
use orion_operator::effects::Writes;
use serde_json::json;
use std::collections::BTreeMap;

/// How often each reason was told of the group or of a database, with the series of each Event.
async fn published(stage: &Stage) -> BTreeMap<String, i32> {
    let events: Api<Event> = Api::namespaced(stage.client.clone(), &stage.namespace);
    let found = events
        .list(&ListParams::default())
        .await
        .expect("the server answers");
    let mut published = BTreeMap::new();
    for event in found {
        if event.reporting_controller.as_deref() != Some("orion-operator") {
            continue;
        }
        let kind = event.regarding.and_then(|object| object.kind).unwrap_or_default();
        let of = format!("{kind}/{}", event.reason.unwrap_or_default());
        *published.entry(of).or_default() += event.series.map_or(1, |series| series.count);
    }
    published
}

/// Waits until all these were told, as often as it says.
pub async fn are_published(stage: &Stage, wanted: &[(&str, i32)]) {
    until("Events are published", || async {
        let published = published(stage).await;
        let is_published = |(of, count): &(&str, i32)| published.get(*of) == Some(count);
        if wanted.iter().all(is_published) {
            Ok(())
        } else {
            Err(published)
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_event_is_published_once() {
    let stage = Stage::new().await;
    let operator = stage.operator(Writes::limited(0));
    stage.make_group(3).await;
    stage.group_is_ready(3).await;
    are_published(
        &stage,
        &[
            ("ReplicationGroup/Bootstrapped", 1),
            ("ReplicationGroup/MemberAdded", 3),
            ("ReplicationGroup/Ready", 1),
        ],
    )
    .await;
    stage.change_group(json!({"spec": {"image": "orion:2"}})).await;
    stage.group_is_ready(3).await;
    stage
        .make_database("app", json!({"deletionPolicy": "Delete"}))
        .await;
    are_published(
        &stage,
        &[
            ("ReplicationGroup/RollBegun", 1),
            ("ReplicationGroup/PodRestarted", 3),
            ("ReplicationGroup/RollDone", 1),
            ("Database/DatabaseMade", 1),
        ],
    )
    .await;

    // Reconciles that find no change.
    let before = published(&stage).await;
    for touch in 0..5 {
        let reconciles = operator.reconciles();
        stage
            .change_group(json!({"metadata": {"annotations": {"touched": touch.to_string()}}}))
            .await;
        until("it was reconciled", || async {
            let now = operator.reconciles();
            if now > reconciles { Ok(()) } else { Err(now) }
        })
        .await;
    }

    stage.delete_group().await;
    are_published(&stage, &[("ReplicationGroup/DatabasesRefer", 1)]).await;
    let mut after = published(&stage).await;
    after.remove("ReplicationGroup/DatabasesRefer");
    assert_eq!(before, after, "idle reconciles published Events");
    stage.delete_database("app").await;
    are_published(&stage, &[("Database/DatabaseDropped", 1)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_goes_without_its_drop_says_where_its_data_lies() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    stage.make_group(1).await;
    for name in ["dropped", "abandoned"] {
        stage
            .make_database(name, json!({"deletionPolicy": "Delete"}))
            .await;
    }
    are_published(&stage, &[("Database/DatabaseMade", 2)]).await;
    let abandon =
        kube::api::Patch::Merge(json!({"metadata": {"annotations": {"orion-db.dev/abandon": "true"}}}));
    let patched = stage
        .databases()
        .patch("abandoned", &Default::default(), &abandon)
        .await;
    patched.expect("it is taken");
    for name in ["dropped", "abandoned"] {
        stage.delete_database(name).await;
        stage.is_gone("Database", name).await;
    }
    are_published(
        &stage,
        &[("Database/DatabaseDropped", 1), ("Database/DatabaseRetained", 1)],
    )
    .await;
}
