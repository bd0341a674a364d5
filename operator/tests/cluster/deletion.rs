//! What holds up the deletion of a group, because it would cost data.

use crate::stage::{Stage, until};
use orion_crds::condition::Status;
use orion_crds::group::{condition, reason};
use orion_operator::effects::Writes;
use serde_json::json;

/// A group of one with a database, which stays in it when its object goes.
async fn with_a_database(stage: &Stage) {
    stage.make_group(1).await;
    stage.make_database("app", json!({})).await;
    until("the group counts it", || async {
        let status = stage.group_is_ready(1).await.status.unwrap_or_default();
        status
            .databases
            .as_ref()
            .filter(|databases| databases.total == Some(1))
            .map(drop)
            .ok_or(status.databases.clone())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_that_keeps_its_data_waits_for_the_object_store() {
    let stage = Stage::new().await;
    let operator = stage.operator(Writes::limited(0));
    with_a_database(&stage).await;
    stage.set_store_away(true);
    stage.delete_database("app").await;
    stage.delete_group().await;
    stage
        .group_has(
            condition::DELETION_BLOCKED,
            Status::True,
            reason::OBJECT_STORE_UNAVAILABLE,
        )
        .await;
    // Nobody leads for a while, and nobody says anything of the store.
    let up = {
        let cluster = &mut *stage.cluster.lock().expect("no panic");
        (cluster.leader, cluster.troubles) = (None, Vec::new());
        std::mem::take(&mut cluster.up)
    };
    let looks = operator.looks();
    until("some more looks", || async {
        assert!(stage.get("ReplicationGroup", "main").await.is_some(), "it went");
        if operator.looks() > looks + 2 {
            Ok(())
        } else {
            Err(())
        }
    })
    .await;
    {
        let cluster = &mut *stage.cluster.lock().expect("no panic");
        (cluster.leader, cluster.up) = (up.first().copied(), up);
    }
    stage.is_gone("ReplicationGroup", "main").await;
}
