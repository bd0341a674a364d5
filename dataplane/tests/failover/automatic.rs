//! Automatic failover on good and bad days.

use crate::site::{Root, eventually, name, until, value};
use orion_api::Value;
use orion_api::admin::{Durability, Group, OperationStatus, ProblemKind, StandbyState};
use orion_api::client::SqlOptions;
use orion_api::hrana::ReadPolicy;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Long enough for a source on a busy machine to keep its lease.
pub const PROMOTE_AFTER_MS: u64 = 4000;
const PROMOTE_AFTER: Duration = Duration::from_millis(PROMOTE_AFTER_MS);

fn lacks_lease(group: &Group) -> bool {
    group
        .troubles
        .iter()
        .any(|it| it.kind == ProblemKind::LeaseExpired)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn the_first_healthy_standby_takes_over_and_the_old_group_becomes_its_standby() {
    let root = Root::new().await;
    let (mut us, mut first, second) = tokio::join!(root.site("us"), root.site("first"), root.site("second"));
    us.create("app", 20).await;
    let refused = us
        .db("groups set-failover us --automatic")
        .await
        .expect_err("it has no standby");
    assert!(refused.contains("standby_targets"), "{refused}");
    us.fail_over_to(&[&first, &second], PROMOTE_AFTER_MS).await;
    sleep(PROMOTE_AFTER * 2).await;
    assert_eq!(
        first.until("it answers", |_| true).await.takeovers,
        [],
        "an idle source is not dead"
    );

    first.kill();
    us.destroy();
    assert!(second.took_over().await.automatic);
    second.owns("app", 20).await;
    first.start().await;
    first
        .until("it sees the empty group", |it| {
            it.following
                .iter()
                .any(|it| it.state == StandbyState::Fresh && it.databases == 0)
        })
        .await;

    us.start().await;
    let mut second = second;
    second.fail_over_to(&[&us], PROMOTE_AFTER_MS).await;
    second.destroy();
    us.took_over().await;
    us.owns("app", 21).await;
    assert_eq!(first.until("it answers", |_| true).await.takeovers, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn automatic_failover_loses_no_acknowledged_write_by_default() {
    let root = Root::new().await;
    // Only a write that waits for the archive gets there.
    let lazy = "archive: {interval_ms: 60000}\n";
    let (mut us, eu) = tokio::join!(root.site_with("us", 1, lazy, None), root.site("eu"));
    for database in ["app", "leaving"] {
        us.create(database, 1).await;
    }
    us.fail_over_to(&[&eu], PROMOTE_AFTER_MS).await;
    let moved = us.db(&format!("move leaving {}", crate::roots::to(&eu))).await;
    moved.expect("a group without automatic failover needs no `archive`");
    us.create("late", 1).await;
    for _ in 0..20 {
        us.insert("app", 1).await;
    }
    us.kill();
    assert!(eu.took_over().await.automatic);
    eu.owns("app", 21).await;
    eu.owns("late", 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_named_level_outlasts_changes_of_automatic_failover() {
    let root = Root::new().await;
    let us = root.site("us").await;
    for (command, level) in [
        (
            "set-failover us --standby-targets eu --automatic",
            Durability::Archive,
        ),
        ("set-failover us --automatic=false", Durability::Quorum),
        ("set-durability us quorum", Durability::Quorum),
        ("set-failover us --automatic", Durability::Quorum),
        ("set-durability us archive", Durability::Archive),
        ("set-failover us --automatic=false", Durability::Archive),
    ] {
        us.db(&format!("groups {command}")).await.expect(command);
        let settings = us.until("it answers", |_| true).await.placement;
        assert_eq!(settings.expect("settings").durability, level, "{command}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outage_of_the_store_stops_the_group_but_causes_no_failover() {
    let root = Root::new().await;
    let (us, eu) = tokio::join!(root.site("us"), root.site("eu"));
    us.create("app", 1).await;
    us.fail_over_to(&[&eu], 8000).await;
    us.cut_off();
    eu.cut_off();
    us.until("the lease expires", lacks_lease).await;
    for sql in ["SELECT count(*) FROM t", "DELETE FROM t"] {
        let refused = us.sql("app", sql).await.expect_err(sql).to_string();
        assert!(
            refused.contains("lease") && refused.contains("nothing was done"),
            "{refused}"
        );
    }
    let local = SqlOptions {
        read_policy: Some(ReadPolicy::Local),
        ..SqlOptions::default()
    };
    let rows = value(&us.admin().with_database("app"), "SELECT count(*) FROM t", &local).await;
    assert_eq!(rows.expect("a local read"), Value::Integer(1));
    eu.until("the standby is stale", |it| {
        it.following[0].state == StandbyState::Stale
    })
    .await;

    eu.reconnect();
    sleep(Duration::from_secs(1)).await;
    us.reconnect();
    eventually("the group serves again", async || us.sql("app", "SELECT 1").await).await;
    us.owns("app", 1).await;
    assert_eq!(
        eu.until("it is fresh", |it| it.following[0].state == StandbyState::Fresh)
            .await
            .takeovers,
        []
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_store_that_refuses_only_writes_causes_no_failover() {
    let root = Root::new().await;
    let (us, eu) = tokio::join!(root.site("us"), root.site("eu"));
    us.create("app", 1).await;
    us.fail_over_to(&[&eu], 8000).await;
    for site in [&us, &eu] {
        site.store.fail_those_with(Some("PUT "));
    }
    eu.until("a takeover is attempted", |it| !it.takeovers.is_empty())
        .await;
    sleep(Duration::from_secs(3)).await;
    eu.store.fail_those_with(None);
    sleep(Duration::from_secs(2)).await;
    us.store.fail_those_with(None);
    let ended = eu
        .until("it ends", |it| it.takeovers[0].status != OperationStatus::Running)
        .await;
    assert_eq!(ended.takeovers[0].status, OperationStatus::Failed, "{ended:?}");
    us.owns("app", 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn turning_failover_off_counts_only_when_it_is_archived() {
    let root = Root::new().await;
    let (mut us, mut eu) = tokio::join!(root.site("us"), root.site("eu"));
    us.create("app", 1).await;
    us.fail_over_to(&[&eu], 60_000).await;
    eu.kill();
    us.store.fail_those_with(Some("PUT "));
    us.db("groups set-failover us --automatic=false")
        .await
        .expect("the lease is still held");
    us.sql("app", "SELECT 1")
        .await
        .expect_err("the standby may take over by the old settings");
    us.kill();
    us.start().await;
    us.sql("app", "SELECT 1")
        .await
        .expect_err("a restart changes nothing");
    us.store.fail_those_with(None);
    eventually("the change is archived", async || us.sql("app", "SELECT 1").await).await;
    us.cut_off();
    us.owns("app", 1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn automatic_failover_waits_for_a_person_if_the_archive_is_damaged() {
    let root = Root::new().await;
    let (mut us, mut eu) = tokio::join!(root.site("us"), root.site("eu"));
    us.create("app", 1).await;
    us.fail_over_to(&[&eu], PROMOTE_AFTER_MS).await;
    eu.kill();
    let objects = || {
        let folder = std::fs::read_dir(root.object(&format!("archive/us/{:020}", 1))).expect("an archive");
        let mut paths = Vec::from_iter(
            folder
                .map(|entry| entry.expect("an entry").path())
                .filter(|path| path.is_file()),
        );
        paths.sort();
        paths
    };
    let whole = objects().len();
    while objects().len() < whole + 3 {
        us.insert("app", 1).await;
        sleep(Duration::from_millis(200)).await;
    }
    us.destroy();
    std::fs::write(&objects()[whole], "not an archive object").expect("written");

    eu.start().await;
    let shown = eu
        .until("the damage is reported", |it| {
            it.following[0].state == StandbyState::Failed
        })
        .await;
    assert!(
        shown.following[0]
            .error
            .as_ref()
            .expect("a reason")
            .contains("damaged"),
        "{shown:?}"
    );
    sleep(PROMOTE_AFTER * 2).await;
    assert_eq!(eu.until("it answers", |_| true).await.takeovers, []);
    let refused = eu
        .db("promote app --target-group eu")
        .await
        .expect_err("not forced");
    assert!(refused.contains("damaged"), "{refused}");
    eu.db("promote app --target-group eu --force")
        .await
        .expect("promoted");
    eu.owns("app", 1).await;
}

/// Measures a failover: ten databases under load, and a source that is killed.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_failover_of_ten_databases_loses_no_write() {
    const PROMOTE_AFTER_MS: u64 = 10_000;
    let root = Root::new().await;
    let (mut us, eu) = tokio::join!(
        root.site_with("us", 1, "materialize: {age_seconds: 2}\n", None),
        root.site("eu")
    );
    let names = Vec::from_iter((0..10).map(|number| format!("app{number}")));
    for database in &names {
        us.create(database, 3000).await;
    }
    us.fail_over_to(&[&eu], PROMOTE_AFTER_MS).await;
    let (source, target) = (us.admin(), eu.admin());
    let client = async |database: &String| {
        let (insert, options) = (
            "INSERT INTO t (filler) VALUES (randomblob(100)) RETURNING id",
            SqlOptions::default(),
        );
        let (source, target, mut acknowledged) = (
            source.with_database(database),
            target.with_database(database),
            Vec::new(),
        );
        while let Ok(Value::Integer(id)) = value(&source, insert, &options).await {
            acknowledged.push((id, Instant::now()));
            sleep(Duration::from_millis(20)).await;
        }
        let next = until(
            "a write succeeds",
            async || value(&target, insert, &options).await,
            |_| true,
        )
        .await;
        let first_lost = acknowledged
            .into_iter()
            .find(|(id, _)| matches!(next, Value::Integer(next) if *id >= next));
        (Instant::now(), first_lost.map(|(_, at)| at))
    };
    let death = async {
        sleep(Duration::from_millis(rand::random_range(4000..6000))).await;
        us.destroy();
        Instant::now()
    };
    let (clients, died_at) = tokio::join!(futures::future::join_all(names.iter().map(client)), death);
    let resumed = Vec::from_iter(clients.iter().map(|(at, _)| *at - died_at));
    println!(
        "next write after {:?} to {:?}",
        resumed.iter().min(),
        resumed.iter().max()
    );
    assert!(
        clients.iter().all(|(_, first_lost)| first_lost.is_none()),
        "{clients:?}"
    );
    assert_eq!(
        eu.admin().get_group(&name("eu")).await.expect("known").databases,
        10
    );
}
