//! Large commits under faults, and in the features that read a database's past.

use super::{GROW, LOW, bases, client_of, growth, leader_and_follower, until_members_agree};
use crate::restore::{DIGEST, at, mark, restorable};
use crate::s3::FaultRates;
use crate::site::{Root, Site, eventually, name, output, value};
use futures::future::join_all;
use orion_api::client::SqlOptions;
use orion_api::{Code, Value};
use std::time::Duration;

async fn recover(site: &mut Site) {
    site.archived().await;
    site.destroy();
    let mut recover = site.nodes[0].command("recover");
    recover.arg("--group-is-lost");
    output(recover).await.expect("recovered");
    site.start().await;
}

async fn kill_at(step: &str) {
    let root = Root::new().await;
    let mut site = root.site_with("us", 3, LOW, None).await;
    site.create("app", 2000).await;
    site.sql("app", "CREATE TABLE small (n)")
        .await
        .expect("a small commit");
    let before = bases(&root, &site.database("app").await);
    site.restart_to_die_at(&format!("large_commit::{step}")).await;
    let nodes = site.admin().list_nodes().await.expect("the nodes").nodes;
    let node = nodes
        .iter()
        .find(|it| it.url.starts_with(site.url()))
        .expect("itself")
        .id;
    eventually("it leads", async || {
        site.admin().change_leader(&name("us"), node).await
    })
    .await;
    site.sql("app", GROW).await.expect_err("the leader dies");
    site.nodes[0].exited().await;
    site.start().await;

    let is_applied = step == "after_propose";
    assert_eq!(growth(&site, "app").await, i64::from(is_applied), "{step}");
    until_members_agree(&site, "app").await;
    let database = site.database("app").await;
    eventually("a failed attempt leaves no objects", async || {
        let added = bases(&root, &database).difference(&before).count();
        (added == usize::from(is_applied))
            .then_some(())
            .ok_or((step, added))
    })
    .await;
    site.sql("app", "INSERT INTO small VALUES (1)")
        .await
        .expect("written");
    recover(&mut site).await;
    assert_eq!(growth(&site, "app").await, i64::from(is_applied), "{step}");
    eventually("another attempt", async || site.sql("app", GROW).await).await;
    assert_eq!(growth(&site, "app").await, i64::from(is_applied) + 1, "{step}");
    assert_eq!(
        site.sql("app", "SELECT n FROM small").await.expect("read"),
        Value::Integer(1)
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_large_commit_is_whole_or_absent_after_a_kill_at_each_step() {
    join_all(["after_marker", "after_clone", "after_pages"].map(kill_at)).await;
    join_all(["after_checkpoint", "after_propose"].map(kill_at)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_base_of_a_failed_large_commit_is_no_restore_point() {
    let root = Root::new().await;
    let mut site = root.site_with("us", 1, LOW, None).await;
    site.create("app", 2000).await;
    restorable(&site, "app").await;
    site.archived().await;
    let database = site.database("app").await;
    let before = bases(&root, &database);
    site.restart_to_die_at("large_commit::after_checkpoint").await;
    site.sql("app", GROW).await.expect_err("the server dies");
    site.nodes[0].exited().await;
    // The objects come back after their deletion, as if a former leader had written them late.
    let failed = (&bases(&root, &database) - &before)
        .pop_first()
        .expect("a new base");
    let read = |file: std::path::PathBuf| (std::fs::read(&file).expect("an object"), file);
    let objects = Vec::from_iter(
        root.files(&format!("db/{}/{failed}", database.id))
            .into_iter()
            .map(read),
    );
    site.start().await;
    eventually("the base is deleted", async || {
        (bases(&root, &database) == before).then_some(()).ok_or(())
    })
    .await;
    for (bytes, file) in objects {
        std::fs::create_dir_all(file.parent().expect("a folder")).expect("created");
        std::fs::write(file, bytes).expect("written");
    }
    // This commit gets the version that the failed one would have had.
    site.sql("app", "DELETE FROM t WHERE id = 1")
        .await
        .expect("deleted");
    tokio::time::sleep(Duration::from_millis(1100)).await;
    site.db(&format!("restore app copy --at {}", at(mark().await)))
        .await
        .expect("restored");
    assert_eq!(growth(&site, "copy").await, 0);
    site.owns("copy", 1999).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn restores_moves_and_standbys_follow_large_commits() {
    let (root, other_root) = tokio::join!(Root::new(), Root::new());
    let (mut us, eu, dr) = tokio::join!(
        root.site_with("us", 1, LOW, None),
        root.site_with("eu", 1, LOW, None),
        other_root.site_with("dr", 1, LOW, None)
    );
    us.create("app", 2000).await;
    restorable(&us, "app").await;
    us.fail_over_to(&[&eu], 4000).await;
    let mut history = Vec::new();
    let one_row = "UPDATE t SET filler = randomblob(length(filler)) WHERE id = 8";
    for sql in [
        one_row,
        GROW,
        one_row,
        GROW,
        "DELETE FROM t WHERE id % 2",
        "VACUUM",
        one_row,
    ] {
        us.sql("app", sql).await.expect(sql);
        history.push((mark().await, us.sql("app", DIGEST).await.expect("read")));
    }
    assert!(bases(&root, &us.database("app").await).len() >= 5);
    us.archived().await;
    us.destroy();
    eu.took_over().await;
    for (number, (time_ms, digest)) in history.iter().enumerate() {
        let copy = format!("copy{number}");
        eu.db(&format!("restore app {copy} --at {}", at(*time_ms)))
            .await
            .expect("restored");
        assert_eq!(eu.sql(&copy, DIGEST).await.expect("read"), *digest, "{copy}");
    }
    assert_eq!(growth(&eu, "app").await, 2);
    eu.sql("app", GROW).await.expect("grown");
    eu.db("drop app").await.expect("dropped");
    eu.db("undrop app").await.expect("back");
    eu.sql("app", GROW).await.expect("grown");
    eu.db(&format!("move app --target-group dr --target-url {}", dr.url()))
        .await
        .expect("moved");
    dr.sql("app", GROW).await.expect("grown");
    dr.db("verify app").await.expect("sound");
    assert_eq!(growth(&dr, "app").await, 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_vacuum_keeps_the_idempotency_keys_of_the_base_and_of_the_overlay() {
    let root = Root::new().await;
    let mut site = root.site_with("us", 1, LOW, None).await;
    site.create("app", 2000).await;
    site.sql("app", "CREATE TABLE once (n)").await.expect("created");
    let insert = async |site: &Site, key: &str| {
        let options = SqlOptions {
            idempotency_key: Some(key.to_owned()),
            ..SqlOptions::default()
        };
        let app = site.admin().with_database("app");
        value(&app, "INSERT INTO once VALUES (1) RETURNING n", &options)
            .await
            .expect(key);
    };
    insert(&site, "stored").await;
    site.sql("app", GROW).await.expect("grown");
    insert(&site, "logged").await;
    let digest = site.sql("app", DIGEST).await.expect("read");
    site.sql("app", "VACUUM").await.expect("vacuumed");
    recover(&mut site).await;
    for key in ["stored", "logged"] {
        insert(&site, key).await;
    }
    assert_eq!(
        site.sql("app", "SELECT count(*) FROM once").await.expect("read"),
        Value::Integer(2)
    );
    assert_eq!(site.sql("app", DIGEST).await.expect("read"), digest);
    site.db("verify app").await.expect("sound");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_large_transaction_that_is_refused_leaves_nothing_in_the_cache() {
    let root = Root::new().await;
    let site = root.site_with("us", 1, LOW, None).await;
    // SQLite spills a transaction above 16 MiB.
    site.create("app", 70_000).await;
    let (database, digest) = (
        site.database("app").await,
        site.sql("app", DIGEST).await.expect("read"),
    );
    let before = bases(&root, &database);
    for (limit, setting) in [
        ("--transaction-bytes 18MiB", "transaction_bytes"),
        ("--size-bytes 24MiB", "size"),
    ] {
        site.db(&format!("set-limits app {limit}")).await.expect("set");
        let refused = site
            .sql("app", "UPDATE t SET filler = randomblob(400)")
            .await
            .expect_err("too large");
        assert!(refused.to_string().contains(setting), "{refused}");
        assert_eq!(site.sql("app", DIGEST).await.expect("read"), digest);
        site.db("set-limits app --reset transaction-bytes,size-bytes")
            .await
            .expect("reset");
    }
    let mut stream = site.admin().with_database("app").stream();
    for sql in [
        "BEGIN",
        GROW,
        "SAVEPOINT s",
        "DELETE FROM t",
        "ROLLBACK TO s",
        "ROLLBACK",
    ] {
        stream
            .execute(orion_api::hrana::Statement::new(sql))
            .await
            .expect(sql);
    }
    assert_eq!(site.sql("app", DIGEST).await.expect("read"), digest);
    assert_eq!(bases(&root, &database), before);
    site.sql("app", GROW).await.expect("grown");
    assert_eq!(growth(&site, "app").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_large_commit_fails_cleanly_without_the_store_and_can_be_cancelled() {
    let root = Root::new().await;
    let site = root.site_with("us", 3, LOW, None).await;
    site.create("app", 2000).await;
    site.create("neighbour", 1).await;
    assert_eq!(growth(&site, "app").await, 0);
    // Whichever member leads must be able to run the statement without the store.
    for node in &site.nodes {
        let (app, options) = (client_of(node).with_database("app"), SqlOptions::default());
        eventually("a warm cache", async || value(&app, DIGEST, &options).await).await;
    }
    until_members_agree(&site, "app").await;
    let (database, follower) = (site.database("app").await, leader_and_follower(&site).await.1);
    let (before, follower) = (bases(&root, &database), client_of(&site.nodes[follower]));
    let (app, options) = (follower.with_database("app"), SqlOptions::default());
    site.store.fail_those_with(Some(&database.id.to_string()));
    let failed = value(&app, GROW, &options).await.expect_err("it cannot commit");
    assert!(failed.to_string().contains("nothing was applied"), "{failed}");
    site.store.fail_those_with(None);
    value(&app, DIGEST, &options).await.expect("read");
    site.store.make(FaultRates {
        hung: 1000,
        ..FaultRates::default()
    });
    let cancel = async {
        let read = async || follower.running_write(&database.name).await;
        crate::site::until("it is stored", read, |it| {
            it.write.as_ref().is_some_and(|it| it.total_bytes.is_some())
        })
        .await;
        site.insert("neighbour", 1).await;
        site.db("cancel-write app").await.expect("cancelled")
    };
    let (failed, said) = tokio::join!(value(&app, GROW, &options), cancel);
    let failed = failed.expect_err("it cannot commit");
    assert_ne!(failed.code(), Some(Code::CommitUnknown));
    assert!(failed.to_string().contains("nothing was applied"), "{failed}");
    assert!(said.contains("UPDATE"), "{said}");
    site.reconnect();
    assert_eq!(growth(&site, "app").await, 0);
    eventually("another attempt", async || value(&app, GROW, &options).await).await;
    assert_eq!(growth(&site, "app").await, 1);
    assert_eq!(bases(&root, &database).difference(&before).count(), 1);
}
