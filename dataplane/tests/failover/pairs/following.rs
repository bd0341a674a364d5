//! What the standby of a whole group follows, and what it refuses.

use super::{Pair, caught_up, follow};
use crate::large::{GROW, LOW};
use crate::restore::{DIGEST, at, mark};
use crate::roots::to;
use crate::site::{Root, eventually, name, until, value};
use orion_api::admin::{OperationStatus, StandbyList, StandbyState};
use orion_api::client::SqlOptions;
use orion_api::hrana::{ReadPolicy, Statement};
use orion_api::{Code, Value};
use std::time::Duration;

async fn assert_same(pair: &Pair, database: &str) {
    caught_up(&pair.dr).await;
    for sql in [DIGEST, "PRAGMA integrity_check"] {
        let (there, here) = tokio::join!(pair.us.sql(database, sql), pair.dr.sql(database, sql));
        assert_eq!(
            here.expect("the standby reads"),
            there.expect("the source reads"),
            "{database}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_follows_every_kind_of_change_and_keeps_it_encrypted() {
    let more = |root: &Root| {
        format!(
            "{LOW}materialize: {{age_seconds: 1}}\n{}",
            root.set_root_keys("A")
        )
    };
    let mut pair = Pair::start((1, 1), more).await;
    pair.us.create("app", 2000).await;
    pair.us.create("gone", 5).await;
    pair.dr.until("it is encrypted", |it| it.encrypted).await;
    follow(&pair.us, &pair.dr, "").await;
    assert_same(&pair, "app").await;

    let secret = "c1f0a8e25b7d4396";
    let marked = format!("UPDATE t SET filler = '{secret}' WHERE id = 7");
    for sql in [&marked, "DELETE FROM t WHERE id % 2 = 0", GROW, "VACUUM", &marked] {
        pair.us.sql("app", sql).await.expect(sql);
        assert_same(&pair, "app").await;
    }
    assert_eq!(pair.roots[1].files_with(secret), Vec::<std::path::PathBuf>::new());
    let before = mark().await;
    pair.us.insert("app", 3).await;
    pair.us.archived().await;
    pair.us
        .db(&format!("restore app --in-place --at {}", at(before)))
        .await
        .expect("restored");
    pair.us.db("branch app twig").await.expect("branched");
    assert_same(&pair, "app").await;
    assert_same(&pair, "twig").await;

    // The name of a dropped database is taken again at once.
    let dropped = pair.us.database("gone").await.id;
    pair.us.db("drop gone").await.expect("dropped");
    pair.us.create("gone", 9).await;
    assert_same(&pair, "gone").await;
    eventually("the dropped copy is deleted", async || {
        let left = pair.roots[1].files(&format!("db/{dropped}"));
        left.is_empty().then_some(()).ok_or(left)
    })
    .await;

    // More changes than a reply has are pulled into a new base.
    pair.dr.kill();
    pair.us.insert("twig", 60_000).await;
    pair.us.insert("app", 5).await;
    pair.us.db("set-limits app --size-bytes 1GiB").await.expect("set");
    pair.dr.start().await;
    assert_same(&pair, "twig").await;
    assert_same(&pair, "app").await;

    let refused = pair
        .dr
        .sql("app", "DELETE FROM t")
        .await
        .expect_err("it only reads");
    assert_eq!(refused.code(), Some(Code::Moved), "{refused}");
    let within = |max_staleness| SqlOptions {
        read_policy: Some(ReadPolicy::BoundedStaleness),
        max_staleness: Some(max_staleness),
        ..SqlOptions::default()
    };
    let app = pair.dr.admin().with_database("app");
    value(&app, DIGEST, &within(Duration::from_secs(5)))
        .await
        .expect("fresh enough");
    let keyed = SqlOptions {
        idempotency_key: Some("once".to_owned()),
        ..SqlOptions::default()
    };
    let insert = Statement::new("INSERT INTO t (filler) VALUES ('once')");
    pair.us
        .admin()
        .with_database("app")
        .execute(insert.clone(), &keyed)
        .await
        .expect("inserted");
    let digest = pair.us.sql("app", DIGEST).await.expect("read");
    caught_up(&pair.dr).await;
    pair.us.kill();
    tokio::time::sleep(Duration::from_millis(600)).await;
    let stale = value(&app, DIGEST, &within(Duration::from_millis(500)))
        .await
        .expect_err("too stale");
    assert_eq!(stale.code(), Some(Code::StaleRead));

    let refused = pair
        .dr
        .db("promote app --target-group dr")
        .await
        .expect_err("it needs force");
    assert!(
        refused.contains("all 3 databases") && refused.contains("without a witness"),
        "{refused}"
    );
    pair.dr
        .db("promote app --target-group dr --force")
        .await
        .expect("promoted");
    assert_eq!(pair.dr.took_over().await.databases, 3);
    app.execute(insert, &keyed).await.expect("replayed");
    assert_eq!(pair.dr.sql("app", DIGEST).await.expect("read"), digest);
    assert_eq!(pair.dr.database("app").await.limits.size_bytes, Some(1 << 30));
    pair.dr.owns("gone", 9).await;

    // The promoted databases are ordinary ones, which a recovery brings back.
    pair.dr.archived().await;
    pair.dr.destroy();
    let mut recover = pair.dr.nodes[0].command("recover");
    recover.arg("--group-is-lost");
    crate::site::output(recover).await.expect("recovered");
    pair.dr.start().await;
    pair.dr.owns("gone", 10).await;
    assert_eq!(pair.dr.sql("app", DIGEST).await.expect("read"), digest);
    pair.dr.db("verify twig").await.expect("sound");

    // Even without a witness, the source stops once its successor reaches it.
    pair.us.start().await;
    pair.us.until("it learns", |it| it.replaced_by.is_some()).await;
    assert_eq!(
        pair.us
            .sql("gone", "SELECT count(*) FROM t")
            .await
            .expect("forwarded"),
        Value::Integer(11)
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_damaged_copy_stops_a_takeover_and_is_copied_again() {
    let mut pair = Pair::witnessed((1, 1)).await;
    pair.us.db("groups set-durability us quorum").await.expect("set");
    // The standby checks a copy soon after it is made, so the damage must come at once.
    pair.dr.kill();
    pair.us.create("large", 3000).await;
    let folder = format!("db/{}", pair.us.database("large").await.id);
    pair.dr.start().await;
    let shown = async || pair.dr.admin().list_standbys(&name("large")).await;
    until("it is copied", shown, |it| {
        it.standbys.iter().any(|it| it.target_version.is_some())
    })
    .await;
    let size = |file: &std::path::PathBuf| file.metadata().map_or(0, |it| it.len());
    let table = pair.roots[1]
        .files(&folder)
        .into_iter()
        .max_by_key(size)
        .expect("a table");
    let mut bytes = std::fs::read(&table).expect("read");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&table, bytes).expect("written");
    let is_checked = |it: &StandbyList| it.standbys[0].checked_at_ms.is_some();
    let checked = until("it is checked", shown, is_checked).await;
    assert_eq!(checked.standbys[0].state, StandbyState::Failed, "{checked:?}");

    pair.us.kill();
    tokio::time::sleep(Duration::from_secs(7)).await;
    let group = pair
        .dr
        .until("it waits", |it| it.following[0].state == StandbyState::Failed)
        .await;
    assert!(
        group.following[0]
            .error
            .as_ref()
            .is_some_and(|it| it.contains("\"large\" is damaged")),
        "{group:?}"
    );
    assert_eq!(group.takeovers, []);
    pair.us.start().await;
    assert_same(&pair, "large").await;
    pair.us.kill();
    assert_eq!(pair.dr.took_over().await.status, OperationStatus::Completed);
    pair.dr.owns("large", 3000).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pair_that_cannot_work_is_refused_and_a_removed_one_leaves_nothing() {
    let pair = Pair::start((1, 1), |_| String::new()).await;
    let (us, dr) = (&pair.us, &pair.dr);
    let refused = async |command: &str, why: &str| {
        let said = us.db(command).await.expect_err(command);
        assert!(said.contains(why), "{command}: {said}");
    };
    us.create("app", 100).await;
    let eu = pair.roots[0].site("eu").await;
    refused(
        &format!("groups set-standby us {}", to(&eu)),
        "share an object-store root",
    )
    .await;
    refused(
        "groups set-failover us --automatic --between-roots",
        "needs a standby in another root",
    )
    .await;
    refused("set-policy app --durability standby", "needs a standby").await;
    refused("groups set-timings us world --lease-ms 400", "three heartbeats").await;

    dr.create("app", 1).await;
    let request = orion_api::admin::FollowSource {
        pair: us
            .admin()
            .name_remote_standby(&name("us"), &name("dr"))
            .await
            .expect("named")
            .pair,
        source: orion_api::admin::RemoteSource {
            url: us.url().to_owned(),
            ca: None,
            token: "guessed".to_owned(),
            bandwidth: None,
        },
        other_source_urls: Vec::new(),
        url: None,
        ca: None,
        discard: false,
    };
    dr.admin()
        .follow_source(&name("dr"), &request)
        .await
        .expect_err("the token is wrong");
    let set = format!("groups set-standby us {}", to(dr));
    let make_way = async {
        let is_taken = |it: &orion_api::admin::Group| {
            it.following
                .iter()
                .flat_map(|it| &it.error)
                .any(|it| it.contains("another database named \"app\""))
        };
        dr.until("the name is taken", is_taken).await;
        let knows = |it: &orion_api::admin::Group| {
            let mut errors = it.remote_standby.iter().flat_map(|it| &it.error);
            errors.any(|it| it.contains("another database named \"app\""))
        };
        us.until("the source shows that", knows).await;
        dr.owns("app", 1).await;
        dr.db("drop app").await.expect("dropped");
    };
    tokio::join!(us.db(&set), make_way).0.expect("paired");
    assert_same(&pair, "app").await;
    super::fail_over(us, dr).await;
    refused("groups set-timings us world", "twice the election timeout").await;
    refused("groups remove-standby us", "turn that off first").await;
    let said = dr
        .db("groups remove-source dr")
        .await
        .expect_err("the source lives");
    assert!(said.contains("following the live group \"us\""), "{said}");
    us.db("groups set-failover us --automatic=false")
        .await
        .expect("set");
    us.db(&format!("groups remove-standby us --target-url {}", dr.url()))
        .await
        .expect("removed");
    dr.until("it follows nothing", |it| it.following.is_empty()).await;
    let mut left = pair.roots[1].files(&format!("db/{}", us.database("app").await.id));
    left.retain(|file| file.parent().is_some_and(|folder| !folder.ends_with("owner")));
    assert_eq!(left, Vec::<std::path::PathBuf>::new());
    dr.create("app", 1).await;
    us.owns("app", 100).await;
}
