//! Standbys, promotions, failover settings and modes by manifests.

use crate::manifest_moves::{DATABASES, GROUPS, MOVES, condition, default_group, placement_move, with_app};
use crate::manifests::database;
use crate::running::{Running, config};
use orion_api::Value as Sql;
use orion_api::admin::{ChangePlacement, GroupPlacement, PlacementMode, Standby};
use serde_json::{Value, json};

impl Running {
    async fn settings_of(&self, group: &str) -> GroupPlacement {
        let group = self.client.get_group(&group.parse().expect("a name")).await;
        group.expect("it exists").placement.expect("it has settings")
    }

    async fn standbys_of_app(&self) -> Vec<Standby> {
        let list = self.client.list_standbys(&"app".parse().expect("a name")).await;
        list.expect("a list").standbys
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_declares_and_removes_its_standby_and_is_promoted_from_a_healthy_group() {
    let dir = tempfile::tempdir().expect("a folder");
    let standbys = json!([{"groupRef": {"name": "eu"}, "readService": true}]);
    let server = with_app(dir.path(), json!({"standbys": standbys})).await;
    let object = server
        .until_reason((DATABASES, "app"), "StandbysFresh", "AsWished")
        .await;
    let entry = &object["status"]["standbys"][0];
    assert!(entry["group"] == "eu" && entry["state"] == "Fresh", "{entry}");
    assert!(matches!(&server.standbys_of_app().await[..], [only] if only.declared && only.read_service));
    assert!(server.settings_of("default").await.heartbeats);

    server.apply(&database("app", json!({}))).await;
    let has_none = |object: &Value| object["status"]["standbys"].is_null();
    server.until(DATABASES, "app", "no standbys", has_none).await;
    assert_eq!(server.standbys_of_app().await, []);

    server
        .apply(&placement_move("promote", json!({"type": "Promote"})))
        .await;
    let status = server.until_move("promote", "Completed").await["status"].take();
    assert!(
        status["pause"].is_string() && status["completeUntil"].is_null(),
        "{status:#}"
    );
    server.until_app_is_in("eu", 2).await;
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_gets_its_failover_settings_and_reports_its_mode() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = Running::start(config(
        dir.path(),
        "more_groups: [eu]\ntopology: {region: us-1}\n",
    ))
    .await;
    let server = server.expect("it starts");
    let failover =
        |after: &str| json!({"automatic": true, "promoteAfter": after, "standbyGroups": [{"name": "eu"}]});
    server
        .apply(&default_group(json!({"failover": failover("10ms")})))
        .await;
    let object = server
        .until_reason((GROUPS, "default"), "SpecSupported", "NotSupported")
        .await;
    let message = condition(&object, "SpecSupported")["message"].to_string();
    assert!(message.contains("promoteAfter to 1s"), "{message}");
    assert!(!server.settings_of("default").await.failover.automatic);

    let sets =
        json!([{"name": "a", "replicas": 1, "storage": {"size": "10Gi"}, "location": {"region": "eu-1"}}]);
    let spec = json!({"failover": failover("1m"), "mode": "SingleRegion", "home": {"region": "eu-1"}, "memberSets": sets});
    server.apply(&default_group(spec)).await;
    let is_automatic = |object: &Value| {
        condition(object, "FailoverReady")["message"]
            .to_string()
            .contains("after 1m of silence")
    };
    let object = server
        .until(GROUPS, "default", "automatic failover", is_automatic)
        .await;
    assert_eq!(condition(&object, "PlacementSatisfied")["reason"], "ModeViolated");
    assert_eq!(*condition(&object, "SpecSupported"), Value::Null);
    let settings = server.settings_of("default").await;
    assert_eq!(
        (settings.failover.promote_after_ms, settings.mode),
        (60_000, PlacementMode::SingleRegion)
    );
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_placement_move_promotes_the_standby_of_a_dead_server() {
    let dir = tempfile::tempdir().expect("a folder");
    let source = Running::start(config(dir.path(), "")).await.expect("it starts");
    let mut settings = config(dir.path(), "group: eu\n");
    settings.data_dir = dir.path().join("eu");
    let target = Running::start(settings).await.expect("it starts");
    source.apply(&database("app", json!({}))).await;
    source.until_phase("app", "Ready").await;
    source
        .run("app", "CREATE TABLE t AS SELECT 42")
        .await
        .expect("it serves");
    let follow = ChangePlacement {
        standby_for: Some(vec!["default".parse().expect("a name")]),
        ..ChangePlacement::default()
    };
    let eu = "eu".parse().expect("a name");
    target
        .client
        .change_placement(&eu, &follow)
        .await
        .expect("it is accepted");
    source.stop().await;

    target
        .apply(&placement_move(
            "strict",
            json!({"type": "Promote", "maxStaleness": "1ms"}),
        ))
        .await;
    target
        .until_reason((MOVES, "strict"), "Complete", "Refused")
        .await;
    target
        .apply(&placement_move("promote", json!({"type": "Promote"})))
        .await;
    let status = target.until_move("promote", "Completed").await["status"].take();
    assert!(
        status["fencedVersion"].is_number() && status["completeUntil"].is_string(),
        "{status:#}"
    );
    assert_eq!(status["source"]["name"], "default");
    target.until_app_is_in("eu", 2).await;
    assert_eq!(
        target.run("app", "SELECT * FROM t").await.expect("it serves"),
        [[Sql::Integer(42)]]
    );
    target.stop().await;
}
