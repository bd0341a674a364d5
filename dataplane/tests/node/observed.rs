//! What a node reports through `/metrics` and `/readyz`.

use crate::running::{Running, config};

/// The sum of the samples whose line begins so.
pub fn sum(metrics: &str, beginning: &str) -> f64 {
    let lines = metrics.lines().filter(|line| line.starts_with(beginning));
    let values = lines.map(|line| line.rsplit_once(' ').expect("a value").1.parse::<f64>());
    values.map(|value| value.expect("a number")).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_follow_what_the_node_does() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Running::start(config(dir.path(), "")).await.expect("starts");
    let before = node.client.text("/metrics").await.expect("metrics");
    node.create("app").await;
    for sql in [
        "CREATE TABLE t (v)",
        "INSERT INTO t VALUES (1)",
        "SELECT * FROM t",
    ] {
        node.run("app", sql).await.expect("it runs");
    }
    node.run("app", "SELECT * FROM nowhere")
        .await
        .expect_err("no such table");
    node.run("other", "SELECT 1").await.expect_err("no such database");
    let mut after = node.client.text("/metrics").await.expect("metrics");
    let (lag, until) = (
        "orion_materialization_lag_milliseconds",
        std::time::Instant::now() + crate::running::TIMEOUT,
    );
    // A quick machine does all of this within a millisecond.
    while sum(&after, lag) == 0.0 && std::time::Instant::now() < until {
        after = node.client.text("/metrics").await.expect("metrics");
    }
    for name in [
        lag,
        "orion_commit_seconds_sum",
        "orion_commit_entry_requests_sum",
        "orion_log_flushes_total",
        "orion_log_flush_microseconds_total",
        "orion_overlay_bytes",
        "orion_page_cache_hits_total",
        "orion_object_store_requests_total{operation=\"put\"",
        "orion_databases_open",
        "orion_statement_errors_total{code=",
        "orion_http_errors_total{code=\"DATABASE_NOT_FOUND\"",
    ] {
        assert!(sum(&after, name) > sum(&before, name), "{name} in\n{after}");
    }
    // As clients ask that leave their stream open.
    let open = serde_json::json!({"requests": [{"type": "execute", "stmt": {"sql": "SELEC 1"}}]});
    let open = serde_json::from_value(open).expect("a pipeline");
    let app = node.client.with_database("app");
    app.pipeline(&open, &Default::default()).await.expect("answered");
    let (last, errors) = (
        node.client.text("/metrics").await,
        "orion_statement_errors_total{code=",
    );
    assert_eq!(sum(&last.expect("metrics"), errors), sum(&after, errors) + 1.0);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_stays_ready_when_its_default_database_is_dropped() {
    let dir = tempfile::tempdir().expect("a folder");
    let name = "main".parse().expect("a name");
    let mut config = config(dir.path(), "");
    config.default_database = Some("main".parse().expect("a name"));
    let node = Running::start(config).await.expect("starts");
    node.client.drop_database(&name).await.expect("dropped");
    node.client.text("/readyz").await.expect("the others are served");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_starts_though_its_default_database_cannot_be_made_again() {
    let dir = tempfile::tempdir().expect("a folder");
    let name = "main".parse().expect("a name");
    let mut config = config(dir.path(), "limits:\n  databases: 1\n");
    config.default_database = Some("main".parse().expect("a name"));
    let node = Running::start(config.clone()).await.expect("starts");
    node.client.drop_database(&name).await.expect("dropped");
    node.create("appdb").await;
    node.stop().await;
    let node = Running::start(config).await.expect("starts again");
    node.run("appdb", "CREATE TABLE t (x)")
        .await
        .expect("it is served");
    node.stop().await;
}
