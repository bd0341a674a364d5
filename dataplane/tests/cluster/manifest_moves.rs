//! Moves by manifests on three nodes, between groups that have different leaders.

use crate::groups::{SECOND, lead_apart, of_two};
use crate::manifests::{apply, apply_object, until_ready, until_status};
use serde_json::{Value, json};

#[tokio::test(flavor = "multi_thread")]
async fn a_manifest_moves_a_database_between_groups_with_different_leaders() {
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = of_two(dir.path()).await;
    let (first, second) = lead_apart(&cluster).await;
    let client = cluster.nodes[3 - first - second].client();
    apply(&client, "app").await;
    let mut database = until_ready(&client, "app").await;
    let is_in = |group: &'static str, epoch: u64| {
        move |status: &Value| {
            status["group"]["name"] == group && status["epoch"] == epoch && status["phase"] == "Ready"
        }
    };

    let object = json!({
        "apiVersion": "orion-db.dev/v1alpha1", "kind": "PlacementMove", "metadata": {"name": "away"},
        "spec": {"databaseRef": {"name": "app"}, "target": {"name": SECOND}}
    });
    apply_object(&client, "placementmoves", "away", &object).await;
    until_status(&client, "placementmoves", "away", |status| {
        status["phase"] == "Completed"
    })
    .await;
    until_status(&client, "databases", "app", is_in(SECOND, 2)).await;

    database["spec"]["placement"] = "Enforce".into();
    apply_object(&client, "databases", "app", &database).await;
    for node in &cluster.nodes {
        let back = until_status(&node.client(), "databases", "app", is_in("default", 3)).await;
        assert_eq!(back["metadata"]["uid"], database["metadata"]["uid"]);
        assert_eq!(back["status"]["databaseId"], database["status"]["databaseId"]);
    }
}
