//! Drains of a group whose standby targets run in the same server.

use super::*;
use crate::running::config;
use orion_api::admin::{ChangePlacement, CreateDatabase};
use std::collections::BTreeMap;

async fn databases_by_group(server: &Running) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for database in server.client.all_databases(false).await.expect("listed") {
        *counts.entry(database.group.to_string()).or_default() += 1;
    }
    counts
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drain_fills_its_targets_in_order_within_its_limit_and_keeps_new_databases_out() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = Running::start(config(dir.path(), "limits:\n  databases: 8\n"))
        .await
        .expect("starts");
    wait_for_format(&server.client, "default").await;
    create_group(&server, "first").await;
    create_group(&server, "second").await;
    let create_in = async |group: &str, database: &str| {
        let request = CreateDatabase {
            group: Some(name(group)),
            ..CreateDatabase::named(name(database))
        };
        server.client.create_database(&request).await
    };
    let names: Vec<String> = (0..7).map(|number| format!("app{number}")).collect();
    for database in &names {
        create_in("default", database).await.expect("created");
    }
    for number in 0..4 {
        create_in("first", &format!("resident{number}"))
            .await
            .expect("created");
    }
    let load = Load::start(server.client.with_database("app3")).await;

    let command = "groups drain default --standby-targets first,second --concurrent-moves 2";
    orion_db(&server, command).await.expect("drained");
    load.finish().await;
    assert_eq!(
        databases_by_group(&server).await,
        [("first".into(), 8), ("second".into(), 3)].into()
    );
    let mut spans = Vec::new();
    for database in &names {
        let operations = server
            .client
            .list_operations(&name(database))
            .await
            .expect("listed")
            .operations;
        spans.extend(
            operations
                .iter()
                .map(|operation| operation.created_at_ms..operation.updated_at_ms),
        );
    }
    let most = spans
        .iter()
        .map(|span| spans.iter().filter(|other| other.contains(&span.start)).count());
    assert_eq!(most.max(), Some(2), "{spans:?}");

    let refused = create_in("default", "new").await.expect_err("it is drained");
    assert!(refused.to_string().contains("is being drained"), "{refused}");
    let error = orion_db(&server, "move app0 --target-group default")
        .await
        .expect_err("it is drained");
    assert!(error.contains("is being drained"), "{error}");
    orion_db(&server, "groups drain default --stop")
        .await
        .expect("stopped");
    create_in("default", "new").await.expect("created");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drain_without_targets_says_so_and_goes_on_after_a_restart_once_it_has_one() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = Running::start(config(dir.path(), "more_groups: [eu]\n"))
        .await
        .expect("starts");
    wait_for_format(&server.client, "default").await;
    server.create("app").await;
    let printed = orion_db(&server, "groups drain default --no-wait")
        .await
        .expect("started");
    assert!(
        printed.contains("has no standby targets") && printed.contains("draining"),
        "{printed}"
    );
    server.stop().await;

    let server = Running::start(config(dir.path(), "more_groups: [eu]\n"))
        .await
        .expect("starts");
    let change = ChangePlacement {
        standby_targets: Some(vec![name("eu")]),
        ..ChangePlacement::default()
    };
    server
        .client
        .change_placement(&name("default"), &change)
        .await
        .expect("changed");
    let is_empty = async || {
        let status = server
            .client
            .get_group(&name("default"))
            .await
            .expect("the group")
            .drain;
        (status.expect("still draining").remaining == 0).then_some(())
    };
    eventually("the group is empty", is_empty).await;
    // A request that names no group gets the standby target.
    assert_eq!(server.create("new").await.group.as_str(), "eu");
    assert_eq!(databases_by_group(&server).await, [("eu".into(), 2)].into());
}
