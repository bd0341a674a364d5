//! ConfigMaps, `spec.migrations` and `spec.changeFeed` without Kubernetes.

use super::{count, start};
use crate::manifest_moves::{DATABASES, condition};
use crate::manifests::{database, printed, run};
use crate::running::Running;
use orion_api::admin::Outcome;
use serde_json::{Value, json};

fn config_map(data: &Value) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "schema"}, "data": data})
}

fn migrated(name: &str, mut spec: Value) -> Value {
    spec["migrations"] = json!({"configMap": {"name": "schema"}});
    database(name, spec)
}

async fn until_applied(server: &Running, name: &str, files: u32) {
    let is_done = |object: &Value| object["status"]["migrations"]["files"] == files;
    let object = server
        .until(DATABASES, name, "the files are applied", is_done)
        .await;
    assert_eq!(condition(&object, "Migrated")["status"], "True");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_in_any_group_follows_its_config_map() {
    let (dir, server) = start(&[]).await;
    let orion = async |line: &str| printed(&run(&server.url(), dir.path(), line).await);
    let failure = async || server.until_phase("app", "Degraded").await["status"]["message"].to_string();
    let insert = "INSERT INTO seed VALUES (1); CREATE TABLE users (id)";
    let mut files = json!({"seed": "CREATE TABLE seed (v)", "auth--1.sql": insert});
    let source = json!({"sqlDump": {"configMap": {"name": "schema", "key": "seed"}}});
    let mut app = migrated("app", json!({"groupRef": {"name": "eu"}, "source": source}));
    let branch = database("branch", json!({"source": {"branchOf": {"database": "app"}}}));
    std::fs::write(
        dir.path().join("all.yaml"),
        format!("{app}\n---\n{branch}\n---\n{}", config_map(&files)),
    )
    .expect("written");
    assert!(
        orion("apply -f all.yaml")
            .await
            .starts_with("configmap/schema created\ndatabase/app created\n")
    );
    for name in ["app", "branch"] {
        server.until_phase(name, "Ready").await;
        assert_eq!(count(&server, name, "seed").await, 1);
    }
    assert!(orion("describe cm schema").await.contains("auth--1.sql"));

    // The command and the ConfigMap share one history.
    std::fs::create_dir_all(dir.path().join("m/auth")).expect("created");
    std::fs::write(dir.path().join("m/auth/1.sql"), insert).expect("written");
    assert_eq!(orion("db migrate app m").await, "Databases: 1 up to date\n");

    files["shop--2.sql"] = "DROP TABLE users".into();
    server.apply(&config_map(&files)).await;
    assert!(
        failure()
            .await
            .contains(r#"shop/2.sql, line 1: table \"users\" is owned by feature \"auth\""#)
    );
    files["shop--2.sql"] = "INSERT INTO seed VALUES (2)".into();
    server.apply(&config_map(&files)).await;
    until_applied(&server, "app", 2).await;

    app["spec"]["groupRef"]["name"] = "default".into();
    server.apply(&app).await;
    files["shop--3.sql"] = "INSERT INTO seed VALUES (3)".into();
    server.apply(&config_map(&files)).await;
    server.until_app_is_in("default", 2).await;
    until_applied(&server, "app", 3).await;
    assert_eq!(count(&server, "app", "seed").await, 3);

    orion("delete cm schema").await;
    assert!(failure().await.contains("ConfigMap schema does not exist"));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_config_map_has_the_layouts_of_a_folder() {
    let (_dir, server) = start(&[]).await;
    let mut files = json!({
        "1_a--up.sql": "CREATE TABLE t (v)",
        "1_a--down.sql": "DROP TABLE t",
        "2_b--up.sql": "ALTER TABLE t ADD w; INSERT INTO t VALUES (1, 2)",
    });
    server.apply(&config_map(&files)).await;
    server.apply(&migrated("app", json!({}))).await;
    until_applied(&server, "app", 2).await;

    files["3_c--up.sql"] = "INSERT INTO t VALUES (3, 4);\n-- ROLLBACK\nDELETE FROM t".into();
    server.apply(&config_map(&files)).await;
    let message = server.until_phase("app", "Degraded").await["status"]["message"].to_string();
    assert!(
        message.contains(r#"3_c/up.sql, line 2: \"-- ROLLBACK\" looks like"#),
        "{message}"
    );
    assert_eq!(count(&server, "app", "t").await, 1);
    files["3_c--up.sql"] = "INSERT INTO t VALUES (3, 4)".into();
    server.apply(&config_map(&files)).await;
    until_applied(&server, "app", 3).await;
    assert_eq!(count(&server, "app", "t").await, 2);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn more_databases_than_slots_share_a_config_map() {
    let (_dir, server) = start(&[]).await;
    let names: Vec<String> = (0..24).map(|n| format!("db{n}")).collect();
    for name in &names {
        server.apply(&migrated(name, json!({}))).await;
    }
    let mut binary = config_map(&Value::Null);
    // `CREATE TABLE t (v)` in UTF-16.
    binary["binaryData"] = json!({"1.sql": "//5DAFIARQBBAFQARQAgAFQAQQBCAEwARQAgAHQAIAAoAHYAKQA="});
    server.apply(&binary).await;
    for name in &names {
        until_applied(&server, name, 1).await;
        assert_eq!(count(&server, name, "t").await, 0);
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_config_map_is_validated() {
    let (_dir, server) = start(&[]).await;
    let mut valid = config_map(&json!({"a": "text"}));
    valid["immutable"] = true.into();
    server.apply(&valid).await;
    let stored = server.client.get_object("cm", "schema").await.expect("it exists");
    assert_eq!(server.apply(&stored).await, Outcome::Unchanged);
    for (field, value, expected) in [
        ("data", json!({"a/1.sql": ""}), "write feature--file.sql"),
        ("data", json!({"a": 1}), "must be of type string"),
        ("data", json!({"a": "other"}), "immutable"),
        ("binaryData", json!({"b": "?"}), "binaryData.b"),
        ("binaryData", json!({"a": ""}), "the same key"),
        ("spec", json!({}), "unknown field \"spec\""),
    ] {
        let mut invalid = valid.clone();
        invalid[field] = value;
        let refusal = server.refusal(&invalid).await;
        assert!(refusal.contains(expected), "{refusal}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_change_feed_follows_the_spec_and_is_on_before_migrations() {
    const FEED: &str = "sqlite_schema WHERE name = '_orion_changes'";
    let (_dir, server) = start(&[]).await;
    server
        .apply(&config_map(
            &json!({"1.sql": format!("CREATE TABLE seen AS SELECT name FROM {FEED}")}),
        ))
        .await;
    let mut feeds = Vec::new();
    for wanted in [Some(true), None, Some(false), None, Some(true)] {
        server
            .apply(&migrated("app", json!({"changeFeed": wanted})))
            .await;
        server.until_phase("app", "Ready").await;
        let is_recorded = |object: &Value| object["status"]["changeFeed"].as_bool() == wanted;
        server
            .until(DATABASES, "app", "the feed is recorded", is_recorded)
            .await;
        feeds.push(count(&server, "app", FEED).await);
    }
    assert_eq!(feeds, [1, 1, 0, 0, 1]);
    assert_eq!(
        count(&server, "app", "seen").await,
        1,
        "the feed was on during the migration"
    );
    server.stop().await;
}
