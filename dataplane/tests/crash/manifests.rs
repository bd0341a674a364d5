//! Kills the server at each step of reconciling a manifest. After the restart, the manifest takes effect
//! exactly once.

use crate::server::{Server, TIMEOUT};
use orion_api::client::Client;
use serde_json::{Value, json};
use std::path::Path;
use std::time::{Duration, Instant};

/// Where it dies, and how often it comes by before.
const POINTS: [(&str, u64); 7] = [
    ("manifests::before_write", 2),
    ("manifests::before_act", 1),
    ("lifecycle::before_claim", 1),
    ("lifecycle::before_create", 1),
    ("manifests::after_act", 1),
    ("lifecycle::before_drop", 1),
    ("lifecycle::after_drop", 1),
];

fn wish() -> Value {
    json!({
        "apiVersion": "orion-db.dev/v1alpha1", "kind": "Database", "metadata": {"name": "app"},
        "spec": {"groupRef": {"name": "default"}, "deletionPolicy": "Delete"}
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_manifest_is_carried_out_once_whenever_its_server_dies() {
    for (point, n) in POINTS {
        let dir = tempfile::tempdir().expect("a folder");
        // Without orders: the default database goes the same way.
        Server::start(dir.path(), None).await.kill();
        let mut server = Server::start(dir.path(), Some(&format!("{point}:{n}"))).await;
        let client = Client::new(&server.url, None).expect("a client");
        // The server may die before it accepts the manifest. The test then applies it again, as a user would.
        let _ = client.apply_object("databases", "app", &wish()).await;
        let is_of_end = point.ends_with("_drop");
        if is_of_end {
            until_ready(&client, point).await;
            // It is marked when the server dies of it, which may be before its reply.
            let _ = client.delete_object("databases", "app").await;
        }
        tokio::time::timeout(TIMEOUT, server.wait_until_ended())
            .await
            .expect("it dies");
        server.kill();
        if point == "lifecycle::before_drop" {
            assert_eq!(
                owners(dir.path()),
                [1, 1],
                "what the log does not say is no tombstone"
            );
        }

        let mut server = Server::start(dir.path(), None).await;
        let client = Client::new(&server.url, None).expect("a client");
        if point == "manifests::after_act" {
            // The database was created but not recorded. The restarted server must begin by deleting it.
            client
                .delete_object("databases", "app")
                .await
                .expect("it is marked");
        } else if !is_of_end {
            client
                .apply_object("databases", "app", &wish())
                .await
                .expect("it is taken");
            let object = until_ready(&client, point).await;
            let made = client
                .get_database(&"app".parse().expect("a name"))
                .await
                .expect("it is made");
            assert_eq!(object["status"]["databaseId"], made.id.to_string(), "{point}");
            client
                .delete_object("databases", "app")
                .await
                .expect("it is marked");
        }
        until_gone(&client, point).await;
        let all = client.all_databases(true).await.expect("a list");
        let named: Vec<_> = all
            .iter()
            .filter(|database| database.name.as_str() == "app")
            .collect();
        assert_eq!(named.len(), 1, "{point}: one was made, and dropped: {named:?}");
        assert!(named[0].deleted_at_ms.is_some(), "{point}");
        server.kill();
    }
}

/// How many owners each database had, by the object store.
fn owners(dir: &Path) -> Vec<usize> {
    let in_folder = |path: &Path| std::fs::read_dir(path).expect("a folder");
    let databases = in_folder(&dir.join("objects/db")).map(|database| database.expect("an entry").path());
    databases
        .map(|database| in_folder(&database.join("owner")).count())
        .collect()
}

async fn until_ready(client: &Client, point: &str) -> Value {
    let end = Instant::now() + TIMEOUT;
    loop {
        let object = client.get_object("databases", "app").await.expect("it is there");
        if object["status"]["phase"] == "Ready" {
            return object;
        }
        assert!(Instant::now() < end, "{point}: {object:#}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

async fn until_gone(client: &Client, point: &str) {
    let end = Instant::now() + TIMEOUT;
    while client.get_object("databases", "app").await.is_ok() {
        assert!(Instant::now() < end, "{point}: it is not gone");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
