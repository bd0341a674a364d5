//! Restores and branches by manifests.

use crate::manifest_moves::{DATABASES, condition, with_app};
use crate::manifests::database;
use crate::running::TIMEOUT;
use orion_api::Value as Sql;
use serde_json::json;
use std::time::{Duration, Instant};

#[tokio::test(flavor = "multi_thread")]
async fn a_database_is_branched_and_restored_and_a_refused_one_is_not_created() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = with_app(dir.path(), json!({})).await;
    let insert = async |name| {
        server
            .run(name, "INSERT INTO t VALUES (1)")
            .await
            .expect("it serves")
    };
    insert("app").await;
    let app = server.client.get_database(&"app".parse().expect("a name")).await;
    let app = app.expect("it exists");
    insert("app").await;

    let branch = json!({"groupRef": {"name": "eu"}, "source": {"branchOf": {"database": "app"}}});
    let restore =
        json!({"source": {"restore": {"databaseId": app.id.to_string(), "version": app.version.0}}});
    for (name, spec) in [("branch", branch), ("restored", restore)] {
        server.apply(&database(name, spec)).await;
        let object = server.until_phase(name, "Ready").await;
        assert_eq!(condition(&object, "SourceLoaded")["status"], "True");
    }
    insert("branch").await;
    for (name, count) in [("restored", 1), ("app", 2), ("branch", 3)] {
        let rows = server.run(name, "SELECT count(*) FROM t").await;
        assert_eq!(rows.expect("it serves"), [[Sql::Integer(count)]], "{name}");
    }

    let early = json!({"source": {"branchOf": {"database": "app", "time": "2020-01-01T00:00:00Z"}}});
    server.apply(&database("early", early)).await;
    let object = server
        .until_reason((DATABASES, "early"), "SourceLoaded", "RestoreFailed")
        .await;
    let message = object["status"]["message"].as_str().expect("a text");
    assert!(message.contains("cannot be restored to"), "{message}");
    let absent = server
        .client
        .get_database(&"early".parse().expect("a name"))
        .await;
    assert!(absent.is_err(), "{absent:?}");

    // The status gets a sample at the object's next reconcile, which each change of a limit causes.
    let end = Instant::now() + TIMEOUT;
    for connections in 100.. {
        server
            .apply(&database("app", json!({"limits": {"connections": connections}})))
            .await;
        if server.until_phase("app", "Ready").await["status"]["earliestRestorableTime"].is_string() {
            break;
        }
        assert!(Instant::now() < end, "the status has no earliest restorable time");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_database_comes_from_a_template_and_goes_at_the_end_of_its_time_to_live() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = with_app(dir.path(), json!({})).await;
    server
        .run("app", "INSERT INTO t VALUES (1)")
        .await
        .expect("it serves");
    let preview = |ttl: Option<&str>| {
        database(
            "preview",
            json!({"source": {"template": {"database": "app"}}, "ttl": ttl}),
        )
    };
    let expires = |object: &serde_json::Value| object["status"]["expiresAt"].is_string();
    server.apply(&preview(Some("1h"))).await;
    server.until(DATABASES, "preview", "it has an end", expires).await;
    let rows = server.run("preview", "SELECT count(*) FROM t").await;
    assert_eq!(rows.expect("it serves"), [[Sql::Integer(1)]]);
    server.apply(&preview(None)).await;
    server
        .until(DATABASES, "preview", "it has no end", |object| !expires(object))
        .await;

    server.apply(&preview(Some("2s"))).await;
    server
        .until_reason((DATABASES, "preview"), "Stalled", "Expired")
        .await;
    // The same manifest does not bring it back.
    server.apply(&preview(Some("2s"))).await;
    server.run("preview", "SELECT 1").await.expect_err("it is gone");
    server.run("app", "SELECT 1").await.expect("the template stays");
}
