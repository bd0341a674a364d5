//! Migrations against a real server: the runner, `orion db migrate`, and manifests.

mod command;
mod layouts;
mod manifests;
mod runner;
mod time_to_live;

use crate::running::{Running, config};
use orion_api::Value;
use std::path::Path;
use tempfile::TempDir;

/// A server with the groups `default` and `eu`, and these databases.
async fn start(databases: &[&str]) -> (TempDir, Running) {
    let dir = tempfile::tempdir().expect("a folder");
    let server = Running::start(config(dir.path(), "more_groups: [eu]\n"))
        .await
        .expect("it starts");
    for name in databases {
        server.create(name).await;
    }
    (dir, server)
}

fn write(dir: &Path, name: &str, text: &str) {
    let path = dir.join(name);
    std::fs::create_dir_all(path.parent().expect("a folder")).expect("it is created");
    std::fs::write(path, text).expect("it is written");
}

/// The number of rows in `from`, which is a table with an optional WHERE clause.
async fn count(server: &Running, database: &str, from: &str) -> i64 {
    let rows = server
        .run(database, &format!("SELECT count(*) FROM {from}"))
        .await;
    match rows.expect("the query runs")[0][0] {
        Value::Integer(count) => count,
        ref other => panic!("{other:?} is not a count"),
    }
}
