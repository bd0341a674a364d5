//! What outlives a drop and the end or loss of a group: the last writes, the history, and revocations.

use crate::automatic::PROMOTE_AFTER_MS;
use crate::restore::{at, mark, restorable};
use crate::site::{Root, Site, eventually, name, until, value};
use orion::auth::{Claims, SigningKey};
use orion::entry::FORMAT_LEVEL;
use orion_api::admin::Durability;
use orion_api::client::{Client, SqlOptions};
use orion_core::clock::now_ms;
use rustix::process::Signal;
use std::time::Duration;
use tokio::time::sleep;

/// Waits until a group of the site writes the newest format.
async fn raised(site: &Site, group: &str) {
    let read = async || site.admin().get_group(&name(group)).await;
    until("the level is raised", read, |it| it.format_level == FORMAT_LEVEL).await;
}

/// Returns a time at which the database has `rows` rows, and then adds five.
async fn with_past(site: &Site, database: &str, rows: u32) -> String {
    site.create(database, rows).await;
    restorable(site, database).await;
    let time = at(mark().await);
    site.insert(database, 5).await;
    time
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undrop_has_the_writes_that_were_acknowledged_during_the_drop() {
    let root = Root::new().await;
    let mut site = root.site("us").await;
    site.create("app", 10).await;
    // A move flushes the database, so its newest checkpoint has the version that the drop starts from.
    site.db("groups create eu").await.expect("created");
    raised(&site, "eu").await;
    site.db("move app --target-group eu").await.expect("moved");
    site.kill();
    site.nodes[0].spawn_with(Some(("ORION_SLOW_AT", "lifecycle::before_drop:3000".to_owned())));
    site.start().await;
    let write = async {
        sleep(Duration::from_millis(1500)).await;
        site.insert("app", 1).await;
    };
    tokio::join!(site.db("drop app"), write).0.expect("dropped");
    site.db("undrop app --as first").await.expect("undropped");
    site.owns("first", 11).await;

    // After a clean stop, the last version comes from the local snapshot.
    site.nodes[0].signal(Signal::TERM);
    site.nodes[0].exited().await;
    site.start().await;
    site.db("undrop app").await.expect("undropped");
    site.owns("app", 11).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_group_that_dies_right_after_its_first_database_arrived_is_taken_over() {
    let root = Root::new().await;
    let (us, mut eu, mut asia) = tokio::join!(root.site("us"), root.site("eu"), root.site("asia"));
    us.create("moved", 3).await;
    eu.fail_over_to(&[&us], PROMOTE_AFTER_MS).await;
    let to_eu = format!("move moved --target-group eu --target-url {}", eu.url());
    us.db(&to_eu).await.expect("moved");
    eu.destroy();
    us.took_over().await;
    us.owns("moved", 3).await;

    asia.fail_over_to(&[&us], PROMOTE_AFTER_MS).await;
    asia.db("create created").await.expect("created");
    asia.destroy();
    eventually("it is served", async || {
        us.sql("created", "CREATE TABLE t (x)").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_takeover_keeps_dropped_databases_and_history_until_they_are_purged() {
    let root = Root::new().await;
    let (mut us, eu) = tokio::join!(root.site("us"), root.site("eu"));
    raised(&eu, "eu").await;
    let (of_app, of_shop) = tokio::join!(with_past(&us, "app", 2), with_past(&us, "shop", 3));
    let shop = us.database("shop").await.id;
    us.fail_over_to(&[&eu], PROMOTE_AFTER_MS).await;
    us.db("drop shop").await.expect("dropped");
    us.destroy();
    eu.took_over().await;

    // The old group comes back and ends. That must not affect what it has lost.
    us.start().await;
    us.db("groups end us").await.expect("ended");
    assert!(root.files("archive/us").is_empty());
    eu.db("undrop shop").await.expect("undropped");
    eu.owns("shop", 8).await;
    for (source, time, rows) in [("app", of_app, 2), ("shop", of_shop, 3)] {
        let restore = format!("restore {source} {source}-copy --at {time}");
        eu.db(&restore).await.expect("restored");
        eu.owns(&format!("{source}-copy"), rows).await;
    }

    for database in ["app", "shop", "app-copy", "shop-copy"] {
        eu.db(&format!("drop {database}")).await.expect("dropped");
    }
    assert!(!root.files(&format!("db/{shop}")).is_empty());
    eu.db("groups end eu --purge-dropped").await.expect("ended");
    for area in ["db", "archive", "history"] {
        assert_eq!(root.files(area), Vec::<std::path::PathBuf>::new(), "{area}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_with_only_dropped_databases_is_taken_over() {
    let root = Root::new().await;
    let (mut us, eu) = tokio::join!(root.site("us"), root.site("eu"));
    raised(&eu, "eu").await;
    us.create("app", 4).await;
    us.fail_over_to(&[&eu], PROMOTE_AFTER_MS).await;
    us.db("drop app").await.expect("dropped");
    us.destroy();
    assert_eq!(eu.took_over().await.databases, 0);
    eu.db("undrop app").await.expect("undropped");
    eu.owns("app", 4).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drained_group_ends_without_the_loss_of_history_or_dropped_databases() {
    let root = Root::new().await;
    let site = root.site_with("us", 3, "", None).await;
    site.db("groups create eu").await.expect("created");
    tokio::join!(raised(&site, "us"), raised(&site, "eu"));
    let (of_app, of_shop) = tokio::join!(with_past(&site, "app", 2), with_past(&site, "shop", 3));
    site.db("drop shop").await.expect("dropped");
    site.db("groups drain us --standby-targets eu")
        .await
        .expect("drained");
    // The two groups get different leaders.
    let members = site.until("a leader", |it| it.leader.is_some()).await.members;
    for (group, member) in ["us", "eu"].into_iter().zip(&members) {
        let change = async || site.admin().change_leader(&name(group), member.node).await;
        eventually("it leads", change).await;
    }
    site.db("groups end us").await.expect("ended");
    assert!(root.files("archive/us").is_empty());

    site.db("undrop shop").await.expect("undropped");
    site.owns("shop", 8).await;
    for (source, time, rows) in [("app", of_app, 2), ("shop", of_shop, 3)] {
        let restore = format!("restore {source} {source}-copy --at {time}");
        site.db(&restore).await.expect("restored");
        site.owns(&format!("{source}-copy"), rows).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn any_group_of_the_server_inherits_the_dropped_databases_and_the_last_one_keeps_them() {
    let root = Root::new().await;
    let site = root.site("us").await;
    site.db("groups create eu").await.expect("created");
    tokio::join!(raised(&site, "us"), raised(&site, "eu"));
    site.db("groups set-durability eu archive").await.expect("set");
    site.db("create shop --group eu").await.expect("created");
    let table = "CREATE TABLE t (id INTEGER PRIMARY KEY, filler BLOB)";
    site.sql("shop", table).await.expect("a table");
    site.insert("shop", 3).await;
    site.db("drop shop").await.expect("dropped");
    site.db("groups end eu").await.expect("ended");
    let refused = site.admin().end_group(&name("us")).await;
    let refusal = refused.expect_err("it would purge a database").to_string();
    assert!(refusal.contains("\"shop\""), "{refusal}");
    site.db("undrop shop").await.expect("undropped");
    site.owns("shop", 3).await;
    assert_eq!(site.database("shop").await.durability, Some(Durability::Archive));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_group_with_the_name_of_an_ended_one_does_not_hide_its_history() {
    let root = Root::new().await;
    let (mut us, eu) = tokio::join!(root.site("us"), root.site("eu"));
    let first = with_past(&us, "app", 2).await;
    let to = |site: &Site| {
        format!(
            "move app --target-group {} --target-url {}",
            site.group,
            site.url()
        )
    };
    us.create("gone", 1).await;
    us.db("drop gone").await.expect("dropped");
    let drain = format!("groups drain us --standby-targets eu --target-url {}", eu.url());
    us.db(&drain).await.expect("drained");
    let refusal = us
        .db("groups end us")
        .await
        .expect_err("it would purge a database");
    assert!(
        refusal.contains("\"gone\"") && refusal.contains("--purge-dropped"),
        "{refusal}"
    );
    us.db("groups end us --purge-dropped").await.expect("ended");
    us.destroy();
    us.start().await;
    raised(&us, "us").await;
    eu.db(&to(&us)).await.expect("moved");
    us.insert("app", 1).await;
    let second = at(mark().await);
    us.insert("app", 1).await;
    for (copy, time, rows) in [("first", first, 2), ("second", second, 8)] {
        us.db(&format!("restore app {copy} --at {time}"))
            .await
            .expect("restored");
        us.owns(copy, rows).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_that_a_dropped_database_revoked_do_not_open_the_next_one() {
    let (root, key) = (Root::new().await, SigningKey::generate().expect("a key"));
    let auth = format!("auth: {{public_keys: [{}]}}\n", key.public().to_base64());
    let token = |id: Option<&str>, issued_ms: Option<u64>| {
        let claims = Claims {
            id: id.map(str::to_owned),
            admin: id.is_none(),
            iat: issued_ms.map(|at_ms| (at_ms / 1000) as f64),
            ..Claims::default()
        };
        claims.sign(&key).expect("signed")
    };
    let us = root.site_with("us", 1, &auth, Some(token(None, None))).await;
    let eu = root.site_with("eu", 1, &auth, Some(token(None, None))).await;
    tokio::join!(raised(&us, "us"), raised(&eu, "eu"));
    let opens = async |site: &Site, token: &str| {
        let client = Client::new(site.url(), Some(token)).expect("a client");
        value(&client.with_database("app"), "SELECT 1", &SqlOptions::default())
            .await
            .is_ok()
    };
    us.create("app", 1).await;
    let revoked = [token(Some("app"), None), token(Some("app"), Some(now_ms()))];
    assert!(opens(&us, &revoked[0]).await);
    let own = SigningKey::generate().expect("a key").public().to_base64();
    us.db(&format!("set-token-keys app -- {own}")).await.expect("set");
    us.db("drop app").await.expect("dropped");

    // Another group takes the name, so only the object store can tell it.
    eu.create("app", 1).await;
    let id = eu.database("app").await.id.to_string();
    let valid = [token(Some("app"), Some(now_ms())), token(Some(&id), None)];
    let check = async |site: &Site| {
        for (tokens, is_valid) in [(&revoked, false), (&valid, true)] {
            for token in tokens {
                assert_eq!(opens(site, token).await, is_valid, "{}", site.group);
            }
        }
    };
    check(&eu).await;
    eu.db(&format!("set-token-keys app --with-group -- {own}"))
        .await
        .expect("set");
    check(&eu).await;
    let to_us = format!(
        "move app --target-group us --target-url {} --target-token {}",
        us.url(),
        us.token()
    );
    eu.db(&to_us).await.expect("moved");
    check(&us).await;
    us.db("drop app").await.expect("dropped");
    us.db("undrop app").await.expect("undropped");
    assert!(!opens(&us, &revoked[1]).await && opens(&us, &valid[0]).await);
    us.db("set-token-keys app --reset").await.expect("reset");
    assert!(opens(&us, &revoked[0]).await);
}
