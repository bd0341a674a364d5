//! Restores in place and resets.

use super::digest;
use crate::restore::{EAGER, at, mark, restorable};
use crate::site::{Root, Site, eventually, name, until, value};
use futures::future::join_all;
use orion_api::Value;
use orion_api::admin::{JobPhase, OperationId, RestoreInPlace};
use orion_api::client::SqlOptions;
use orion_api::hrana::Statement;
use orion_testkit::event_stream::EventStream;

async fn restore(site: &Site, database: &str, at: impl std::fmt::Display) {
    let restored = site.db(&format!("restore {database} --in-place --at {at}")).await;
    restored.expect("restored");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_connection_keeps_the_pages_or_the_schema_from_before_a_restore() {
    let root = Root::new().await;
    // The restore must end the open transactions, also where it takes longer than the default timeout.
    let patient = format!("{EAGER}transactions: {{idle_timeout_ms: 60000}}\n");
    let site = root.site_with("us", 3, &patient, None).await;
    site.create("app", 2000).await;
    let (before, start) = (site.database("app").await, digest(&site, "app").await);
    let app = site.admin().with_database("app");
    let (mut idle, mut reading, mut writing) = (app.stream(), app.stream(), app.stream());
    idle.sequence("PRAGMA foreign_keys = OFF")
        .await
        .expect("its own connection");
    // Each round makes as many commits and schema changes as the one before.
    for column in ["first", "second"] {
        let change = format!("CREATE TABLE notes AS SELECT '{column}' AS {column}");
        site.sql("app", &change).await.expect("created");
        let read = idle
            .execute(Statement::new("SELECT * FROM notes"))
            .await
            .expect("read");
        assert_eq!(read.cols[0].name.as_deref(), Some(column));
        assert_eq!(read.rows, [[Value::Text(column.into())]]);
        restore(&site, "app", format_args!("v{}", before.version)).await;
    }
    site.sql("app", "DELETE FROM t WHERE id > 5")
        .await
        .expect("deleted");
    let (damaged, replaced) = (digest(&site, "app").await, site.database("app").await.version);
    reading
        .sequence("BEGIN; SELECT count(*) FROM t")
        .await
        .expect("begun");
    writing.sequence("BEGIN; DELETE FROM t").await.expect("begun");
    restore(&site, "app", format_args!("v{}", before.version)).await;
    writing.sequence("COMMIT").await.expect_err("it was rolled back");
    let lost = reading
        .sequence("SELECT count(*) FROM t")
        .await
        .expect_err("it was rolled back");
    assert!(lost.to_string().contains("restored"), "{lost}");
    for node in &site.nodes {
        let client = orion_api::client::Client::new(&node.url, None).expect("a client");
        let read = value(
            &client.with_database("app"),
            crate::restore::DIGEST,
            &SqlOptions::default(),
        )
        .await;
        assert_eq!(read.expect("read"), start);
    }
    let after = site.database("app").await;
    assert_eq!(
        (after.id, after.epoch, after.version),
        (before.id, before.epoch, replaced.next())
    );

    restore(&site, "app", format_args!("v{replaced}")).await;
    assert_eq!(digest(&site, "app").await, damaged, "the restore is undone");
    restore(&site, "app", "v0").await;
    assert_eq!(
        site.sql("app", "SELECT count(*) FROM sqlite_schema")
            .await
            .expect("read"),
        Value::Integer(0)
    );
    site.sql("app", "CREATE TABLE again (n)").await.expect("created");
    site.db("verify app").await.expect("sound");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reset_takes_the_parents_present_and_keeps_the_idempotency_keys() {
    let root = Root::new().await;
    let site = root.site_with("us", 1, EAGER, None).await;
    site.db("groups create eu").await.expect("created");
    site.create("app", 2000).await;
    let once = SqlOptions {
        idempotency_key: Some("once".into()),
        ..SqlOptions::default()
    };
    let insert = async |database| {
        let client = site.admin().with_database(database);
        value(&client, "INSERT INTO t (filler) VALUES ('keyed')", &once)
            .await
            .expect("written");
    };
    insert("app").await;
    site.materialized().await;
    site.db("branch app dev --group eu").await.expect("branched");
    insert("dev").await;
    site.owns("dev", 2002).await;
    site.materialized().await;
    site.insert("app", 9).await;
    for _ in 0..2 {
        site.db("reset dev --idempotency-key monday")
            .await
            .expect("reset");
        insert("dev").await;
        site.insert("dev", 1).await;
    }
    site.owns("dev", 2012).await;
    site.owns("app", 2010).await;
    let refused = site.db("reset app").await.expect_err("it has no parent");
    assert!(refused.contains("not a branch"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_with_more_changes_than_memory_goes_through_a_file() {
    let root = Root::new().await;
    let small = "materialize: {flush_bytes: 1048576, database_overlay_bytes: 1048576}\n";
    let site = root.site_with("us", 1, small, None).await;
    site.create("app", 1).await;
    for _ in 0..8 {
        site.insert("app", 2000).await;
    }
    let (version, expected) = (site.database("app").await.version, digest(&site, "app").await);
    site.sql("app", "DELETE FROM t").await.expect("deleted");
    // These force a flush, so that the rebuilt base is newer than the version.
    for _ in 0..6 {
        site.insert("app", 2000).await;
    }
    // Without its checkpoints, the history starts with the empty database.
    site.db("rebuild app").await.expect("rebuilt");
    let first = format!("db/{}/{:020}", site.database("app").await.id, 1);
    std::fs::remove_dir_all(root.object(&first)).expect("deleted");
    let (id, request) = (
        OperationId::new_v4(),
        RestoreInPlace {
            version: Some(version),
            ..RestoreInPlace::default()
        },
    );
    let poll = async || site.admin().restore_in_place(&name("app"), id, &request).await;
    let job = until("it ends", poll, |job| job.phase.has_ended()).await;
    assert_eq!(
        (job.phase, job.shares_objects),
        (JobPhase::Completed, false),
        "{job:?}"
    );
    assert_eq!(digest(&site, "app").await, expected);
    site.db("verify app").await.expect("sound");
}

async fn kill_at(step: &str) {
    let root = Root::new().await;
    let mut site = root.site_with("us", 1, EAGER, None).await;
    site.create("app", 2000).await;
    site.materialized().await;
    let request = RestoreInPlace {
        version: Some(site.database("app").await.version),
        ..RestoreInPlace::default()
    };
    site.insert("app", 50).await;
    site.restart_to_die_at(&format!("large_commit::{step}")).await;
    let (client, id) = (site.admin(), OperationId::new_v4());
    let poll = async || client.restore_in_place(&name("app"), id, &request).await;
    while poll().await.is_ok_and(|job| !job.phase.has_ended()) {}
    site.nodes[0].exited().await;
    site.start().await;
    let is_applied = step == "after_propose";
    site.owns("app", if is_applied { 2000 } else { 2050 }).await;
    let job = until("it ends", poll, |job| job.phase.has_ended()).await;
    assert_eq!(job.phase, JobPhase::Completed, "{step}: {job:?}");
    site.owns("app", 2000 + i64::from(is_applied)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_in_place_is_whole_or_absent_after_a_kill_at_each_step() {
    join_all(["after_marker", "after_clone", "after_checkpoint", "after_propose"].map(kill_at)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_in_another_root_and_an_embedded_replica_follow_a_restore_in_place() {
    let (root, other_root) = tokio::join!(Root::new(), Root::new());
    let (mut us, dr) = tokio::join!(root.site_with("us", 1, EAGER, None), other_root.site("dr"));
    us.create("app", 3000).await;
    us.sql("app", "PRAGMA change_feed = on").await.expect("on");
    us.materialized().await;
    restorable(&us, "app").await;
    let (time_ms, expected) = (mark().await, digest(&us, "app").await);
    let changes = format!("{}/app/changes?after=now", us.url());
    let mut feed = EventStream::open(&changes, &[]).await.expect("status 200");
    us.sql("app", "UPDATE t SET filler = randomblob(300) WHERE id % 100 = 0")
        .await
        .expect("updated");
    let standby = format!(
        "refresh-standby app --target-group dr --target-url {} --refresh-interval-ms 200",
        dr.url()
    );
    us.db(&standby).await.expect("declared");
    let has_newest = async |us: &Site| {
        let version = us.database("app").await.version;
        let read = async || dr.admin().list_standbys(&name("app")).await;
        until("the standby has it", read, |all| {
            all.standbys.iter().any(|it| it.target_version == Some(version))
        })
        .await;
    };
    has_newest(&us).await;
    let mut replica = crate::replicas::Replica::new(us.url()).await;
    replica.sync(us.url(), &us).await;

    restore(&us, "app", at(time_ms)).await;
    assert!(replica.sync(us.url(), &us).await > 200, "every page is sent");
    let ended = loop {
        if let Err(error) = feed.next_event().await.expect("an event") {
            break error;
        }
    };
    assert!(ended.contains("POSITION_GONE"), "{ended}");
    has_newest(&us).await;
    us.destroy();
    eventually("a promotion", async || {
        dr.db("promote app --target-group dr --force").await
    })
    .await;
    assert_eq!(digest(&dr, "app").await, expected);
    dr.db("verify app").await.expect("sound");
}
