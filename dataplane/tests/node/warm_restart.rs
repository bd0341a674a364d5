//! A restarted node serves its databases from the local page store, and never serves stale pages from it.

use crate::observed::sum;
use crate::running::{Running, config};
use orion_api::Value;
use std::path::Path;
use std::process::Command;

const ROWS: i64 = 1000;

async fn start(dir: &Path) -> Running {
    let settings = config(dir, "materialize:\n  age_seconds: 1\n");
    Running::start(settings).await.expect("the node starts")
}

async fn write(node: &Running, sql: &str) {
    node.run("app", sql).await.expect("written");
    node.materialized().await;
}

async fn start_with_table(dir: &Path) -> Running {
    let node = start(dir).await;
    node.create("app").await;
    let rows = format!("SELECT 10 AS n, randomblob(3900) FROM generate_series(1, {ROWS})");
    write(&node, &format!("CREATE TABLE t AS {rows}")).await;
    node
}

/// Checks the table's total, and returns the page store's hits and misses.
async fn scan(node: &Running, added: i64) -> [i64; 2] {
    let total = node.run("app", "SELECT sum(n) FROM t").await;
    assert_eq!(total.expect("read"), [[Value::Integer(10 * ROWS + added)]]);
    let metrics = node.client.text("/metrics").await.expect("metrics");
    ["hits", "misses"].map(|name| sum(&metrics, &format!("orion_disk_cache_{name}_total")) as i64)
}

fn replace(from: &Path, to: &Path) {
    if to.exists() {
        std::fs::remove_dir_all(to).expect("deleted");
    }
    let copied = Command::new("cp").arg("-a").args([from, to]).status();
    assert!(copied.expect("cp runs").success());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_node_reads_no_page_from_the_object_store() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut node = start_with_table(dir.path()).await;
    for round in 1..=2 {
        write(&node, "UPDATE t SET n = n + 1 WHERE rowid % 100 = 0").await;
        node.stop().await;
        node = start(dir.path()).await;
        let [hits, misses] = scan(&node, round * ROWS / 100).await;
        assert!(hits >= ROWS && misses == 0, "{hits} hits, {misses} misses");
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_store_from_a_backup_serves_no_stale_page() {
    let dir = tempfile::tempdir().expect("a folder");
    let (store, backup) = (dir.path().join("data/pages"), dir.path().join("backup"));
    start_with_table(dir.path()).await.stop().await;
    replace(&store, &backup);
    let node = start(dir.path()).await;
    write(&node, "UPDATE t SET n = n + 1").await;
    node.stop().await;
    replace(&backup, &store);
    let node = start(dir.path()).await;
    let [_, misses] = scan(&node, ROWS).await;
    assert!(misses > 0);
    node.stop().await;
}
