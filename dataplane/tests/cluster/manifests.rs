//! Manifests on three nodes: any node accepts one, the leader reconciles it, and a new leader resumes the
//! work.

use crate::nodes::{Cluster, TIMEOUT};
use orion_api::client::Client;
use orion_api::{Code, Kind};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const DATABASES: &str = "databases";
const GROUPS: &str = "replicationgroups";

fn wish(name: &str) -> Value {
    json!({
        "apiVersion": "orion-db.dev/v1alpha1", "kind": "Database", "metadata": {"name": name},
        "spec": {"groupRef": {"name": "default"}, "deletionPolicy": "Delete"}
    })
}

/// Applies it; where its answer got lost with the leader, it may be applied again.
pub async fn apply(client: &Client, name: &str) {
    apply_object(client, DATABASES, name, &wish(name)).await;
}

pub async fn apply_object(client: &Client, kind: &str, name: &str, object: &Value) {
    let until = Instant::now() + TIMEOUT;
    while let Err(error) = client.apply_object(kind, name, object).await {
        assert_eq!(error.code(), Some(Code::CommitUnknown), "{error}");
        assert!(Instant::now() < until, "{error}");
    }
}

/// Waits until what it says is done.
pub async fn until_ready(client: &Client, name: &str) -> Value {
    until_status(client, DATABASES, name, |status| status["phase"] == "Ready").await
}

pub async fn until_status(client: &Client, kind: &str, name: &str, is_so: impl Fn(&Value) -> bool) -> Value {
    let until = Instant::now() + TIMEOUT;
    loop {
        let object = client
            .get_object(kind, name)
            .await
            .expect("it is known everywhere");
        if is_so(&object["status"]) {
            return object;
        }
        assert!(Instant::now() < until, "{object:#}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn manifests_are_carried_out_by_the_current_leader() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start(dir.path(), 3).await;
    let clients: Vec<Client> = cluster.nodes.iter().map(|node| node.client()).collect();
    for (client, name) in clients.iter().zip(["a", "b", "c"]) {
        apply(client, name).await;
        // What was acknowledged here is known there, at once.
        for other in &clients {
            other
                .get_object(DATABASES, name)
                .await
                .expect("it is known everywhere");
        }
    }
    let mut ids = Vec::new();
    for name in ["a", "b", "c"] {
        ids.push(until_ready(&clients[0], name).await["status"]["databaseId"].clone());
    }

    // The leader may be in the middle of a reconcile. The next leader finishes it if necessary.
    let leader = cluster.wait_for_leader().await;
    let survivor = clients[(leader + 1) % 3].clone();
    apply(&survivor, "d").await;
    cluster.nodes[leader].kill();
    until_ready(&survivor, "d").await;
    apply(&survivor, "e").await;
    until_ready(&survivor, "e").await;
    for (name, id) in ["a", "b", "c"].into_iter().zip(&ids) {
        let object = until_ready(&survivor, name).await;
        assert_eq!(object["status"]["databaseId"], *id, "{name} is the same");
    }

    cluster.nodes[leader].start();
    cluster.wait_until_ready().await;
    clients[leader]
        .delete_object(DATABASES, "a")
        .await
        .expect("it is marked");
    let until = Instant::now() + TIMEOUT;
    for client in &clients {
        while let Ok(object) = client.get_object(DATABASES, "a").await {
            assert!(Instant::now() < until, "{object:#}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        let gone = client.get_object(DATABASES, "a").await.expect_err("it is gone");
        assert_eq!(gone.kind(), Kind::NotFound, "{gone}");
    }
    let dropped = clients[0]
        .get_database(&"a".parse().expect("a name"))
        .await
        .expect("a tombstone");
    assert!(dropped.deleted_at_ms.is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_groups_status_counts_only_members_that_answer() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start(dir.path(), 3).await;
    let leader = cluster.wait_for_leader().await;
    let (client, follower) = (cluster.nodes[leader].client(), (leader + 1) % 3);
    let group = json!({
        "apiVersion": "orion-db.dev/v1alpha1", "kind": "ReplicationGroup", "metadata": {"name": "default"},
        "spec": {
            "memberSets": [{"name": "a", "replicas": 3, "storage": {"size": "10Gi"}}],
            "objectStore": {"url": "file:///objects"}
        }
    });
    apply_object(&client, GROUPS, "default", &group).await;
    let is_whole = |status: &Value| status["ready"] == "3/3" && status["phase"] == "Ready";
    until_status(&client, GROUPS, "default", is_whole).await;

    cluster.nodes[follower].kill();
    let object = until_status(&client, GROUPS, "default", |status| status["ready"] == "2/3").await;
    let status = &object["status"];
    assert_eq!(status["phase"], "Degraded");
    assert_eq!(status["conditions"][0]["reason"], "MembersNotReady");
    let members = status["members"].as_array().expect("members").iter();
    assert_eq!(members.filter(|it| it["state"] == "Unreachable").count(), 1);

    cluster.nodes[follower].start();
    until_status(&client, GROUPS, "default", is_whole).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drop_that_is_cancelled_in_progress_is_not_done() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::prepare(dir.path(), 1).await;
    cluster.nodes[0].orders = vec![("ORION_SLOW_AT", "manifests::before_act:3000".to_owned())];
    cluster.nodes[0].start();
    cluster.wait_until_ready().await;
    let client = cluster.nodes[0].client();
    apply(&client, "app").await;
    until_ready(&client, "app").await;
    client.delete_object(DATABASES, "app").await.expect("marked");
    // As long as some writes take, the drop is decided.
    for _ in 0..3 {
        crate::checkers::surely(&[cluster.nodes[0].url.clone()], "PRAGMA user_version = 1").await;
    }
    let mut retained = wish("app");
    retained["spec"]["deletionPolicy"] = "Retain".into();
    apply_object(&client, DATABASES, "app", &retained).await;
    let until = Instant::now() + TIMEOUT;
    while client.get_object(DATABASES, "app").await.is_ok() {
        assert!(Instant::now() < until, "it does not go");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let left = client.get_database(&"app".parse().expect("a name")).await;
    assert_eq!(left.expect("it is known").deleted_at_ms, None);
}
