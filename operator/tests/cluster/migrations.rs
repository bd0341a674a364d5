//! `spec.migrations` and `spec.changeFeed`.

use crate::stage::{Stage, until};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::{Patch, PatchParams};
use orion_crds::condition::Status;
use orion_crds::database::{DatabaseStatus, Phase, condition, reason};
use orion_operator::effects::Writes;
use serde_json::{Value, json};

async fn set_files(stage: &Stage, data: &Value) {
    let object =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "schema"}, "data": data});
    let api = stage.api("ConfigMap");
    api.patch("schema", &PatchParams::apply("test"), &Patch::Apply(object))
        .await
        .expect("it is accepted");
}

async fn ready_with(stage: &Stage, files: u32) -> DatabaseStatus {
    until("the files are applied", || async {
        let database = stage.databases().get("app").await.expect("it exists");
        let status = database.status.unwrap_or_default();
        let is_done = status.phase == Some(Phase::Ready)
            && status.observed_generation == database.metadata.generation
            && status
                .migrations
                .as_ref()
                .is_some_and(|applied| applied.files == files);
        is_done.then(|| status.clone()).ok_or(format!("{status:?}"))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_feed_and_the_migrations_follow_the_spec_and_the_config_map() {
    let stage = Stage::new().await;
    let operator = stage.operator(Writes::limited(0));
    let requests = || stage.cluster.lock().expect("no panic").sql.requests.clone();
    let failure = || {
        stage.database_has(
            "app",
            condition::MIGRATED,
            Status::False,
            reason::MIGRATION_FAILED,
        )
    };
    stage.make_group(1).await;
    stage
        .make_database(
            "app",
            json!({"changeFeed": true, "migrations": {"configMap": {"name": "schema"}}}),
        )
        .await;
    assert_eq!(failure().await, "ConfigMap schema does not exist");

    let mut files = json!({"auth--1.sql": "CREATE TABLE users (id); INSERT INTO users VALUES (1)"});
    set_files(&stage, &files).await;
    assert_eq!(ready_with(&stage, 1).await.change_feed, Some(true));
    assert!(requests()[0].1.contains("PRAGMA change_feed = on"));

    files["auth--2.sql"] = "INSERT INTO users VALUES (10);\nINSERT INTO nowhere VALUES (1)".into();
    set_files(&stage, &files).await;
    let message = failure().await;
    assert!(
        message.starts_with("database \"app\": auth/2.sql, line 2: no such table"),
        "{message}"
    );
    files["auth--2.sql"] = "INSERT INTO users VALUES (100)".into();
    set_files(&stage, &files).await;
    assert_eq!(
        ready_with(&stage, 2).await.migrations.expect("a record").last,
        "auth/2.sql"
    );
    let sum = stage.cluster.lock().expect("no panic").sql.databases["app"].query_row(
        "SELECT sum(id) FROM users",
        [],
        |row| row.get(0),
    );
    assert_eq!(sum, Ok(101));

    let secrets = Api::<Secret>::namespaced(stage.client.clone(), &stage.namespace);
    let secret = secrets
        .get("app-db")
        .await
        .expect("it exists")
        .data
        .expect("it has data");
    let own = format!(
        "Bearer {}",
        String::from_utf8_lossy(&secret["LIBSQL_AUTH_TOKEN"].0)
    );
    assert!(requests().iter().all(|(authorization, _)| *authorization == own));

    // A new operator knows from the status alone that nothing is left to do.
    let before = requests();
    operator.stop.cancel();
    operator.task.await.expect("it stops");
    files["README.md"] = "not a migration".into();
    set_files(&stage, &files).await;
    let _operator = stage.operator(Writes::limited(0));
    let unset = Patch::Merge(json!({"spec": {"changeFeed": null}}));
    stage
        .databases()
        .patch("app", &PatchParams::default(), &unset)
        .await
        .expect("it is accepted");
    assert_eq!(ready_with(&stage, 2).await.change_feed, None);
    assert_eq!(requests(), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollout_follows_its_spec_and_its_config_map() {
    let stage = Stage::new().await;
    let _operator = stage.operator(Writes::limited(0));
    let (api, parameters) = (stage.api("MigrationRollout"), PatchParams::apply("test"));
    let declare = async |paused: bool, max_failures: u32| {
        let object = json!({
            "apiVersion": "orion-db.dev/v1alpha1", "kind": "MigrationRollout", "metadata": {"name": "v2.app"},
            "spec": {
                "groupRef": {"name": "main"}, "migrations": {"configMap": {"name": "schema"}},
                "selector": {"matchLabels": {"plan": "pro"}}, "waves": [{"percent": 5}],
                "paused": paused, "maxFailures": max_failures,
            }
        });
        api.patch("v2.app", &parameters, &Patch::Apply(object))
            .await
            .expect("it is accepted");
    };
    let reaches = async |reason: &str, revision: Value| {
        until(reason, || async {
            let status = api.get("v2.app").await.expect("it exists").data["status"].take();
            let is_there = status["conditions"][0]["reason"] == reason && status["revision"] == revision;
            is_there.then(|| status.clone()).ok_or(status)
        })
        .await
    };
    let rollouts = || Vec::from_iter(stage.cluster.lock().expect("no panic").rollouts.values().cloned());
    declare(false, 0).await;
    reaches("GroupMissing", Value::Null).await;
    stage.make_group(1).await;
    reaches("MigrationFailed", Value::Null).await;
    set_files(&stage, &json!({"1.sql": "CREATE TABLE users (id)"})).await;
    until("it starts", || async { rollouts().pop().ok_or(()) }).await;
    declare(true, 3).await;
    let status = reaches("RolloutPaused", json!(1)).await;
    assert_eq!(
        (&status["done"], &status["waves"][0]["name"]),
        (&json!("0/10"), &json!("5%"))
    );
    let plan = rollouts().remove(0).plan;
    assert_eq!(
        (plan.select.labels.as_deref(), plan.max_failures),
        (Some("plan=pro"), 3)
    );
    declare(false, 3).await;
    reaches("RollingOut", json!(1)).await;

    set_files(
        &stage,
        &json!({"1.sql": "CREATE TABLE users (id)", "2.sql": "DROP TABLE users"}),
    )
    .await;
    until("the next one starts", || async {
        rollouts().get(1).cloned().ok_or(())
    })
    .await;
    let states = || Vec::from_iter(rollouts().into_iter().map(|rollout| rollout.state.as_str()));
    assert_eq!(states(), ["cancelled", "running"]);
    api.delete("v2.app", &Default::default())
        .await
        .expect("it is deleted");
    stage.is_gone("MigrationRollout", "v2.app").await;
    assert_eq!(states(), ["cancelled", "cancelled"]);
}
