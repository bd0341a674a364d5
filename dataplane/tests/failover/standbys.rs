//! Declared standbys: their status, their checks and their reads.

use crate::promotion::protected;
use crate::site::{Root, Site, name, until, value};
use orion_api::admin::{Standby, StandbyList, StandbyState};
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::ReadPolicy;
use orion_api::{Code, Value};
use std::time::Duration;

const COUNT: &str = "SELECT count(*) FROM t";

async fn standby(site: &Site, what: &str, wanted: impl Fn(&Standby) -> bool) -> Standby {
    let read = async || site.admin().list_standbys(&name("app")).await;
    until(what, read, |all| all.standbys.iter().any(&wanted))
        .await
        .standbys
        .remove(0)
}

fn within(ms: u64) -> SqlOptions {
    SqlOptions {
        max_staleness: Some(Duration::from_millis(ms)),
        ..SqlOptions::default()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_shows_its_lag_and_answers_reads_until_it_is_promoted() {
    let root = Root::new().await;
    let ((mut us, token), (eu, _)) = tokio::join!(protected(&root, "us"), protected(&root, "eu"));
    us.create("app", 500).await;
    let refresh = format!(
        "refresh-standby app --target-group eu --target-url {} --target-token {}",
        eu.url(),
        eu.token()
    );
    us.db(&refresh).await.expect("declared");
    assert_eq!(
        eu.sql("app", COUNT).await.expect_err("no reads yet").code(),
        Some(Code::DatabaseNotFound)
    );
    us.db(&format!("{refresh} --read-service"))
        .await
        .expect("declared");

    let reader = Client::new(eu.url(), Some(&token))
        .expect("a client")
        .with_database("app");
    us.insert("app", 1).await;
    let read = async || value(&reader, COUNT, &SqlOptions::default()).await;
    until("the standby has the row", read, |rows| {
        *rows == Value::Integer(501)
    })
    .await;
    let version = us
        .admin()
        .get_database(&name("app"))
        .await
        .expect("known")
        .version;
    let shown = standby(&eu, "it is checked", |it| it.checked_at_ms.is_some()).await;
    assert_eq!(
        (shown.state, shown.target_version, shown.error),
        (StandbyState::Fresh, Some(version), None)
    );
    let view = "SELECT source_group_id || target_version FROM database_standbys WHERE age_ms < 10000";
    assert_eq!(
        eu.sql("_orion", view).await.expect("read"),
        Value::Text(format!("us{version}"))
    );
    assert!(eu.db("standbys app").await.expect("listed").contains("fresh"));
    let metrics = eu.admin().text("/metrics").await.expect("scraped");
    assert!(
        metrics.contains("orion_standby_databases{group=\"eu\",source=\"us\"} 1"),
        "{metrics}"
    );

    let strong = SqlOptions {
        read_policy: Some(ReadPolicy::Strong),
        ..SqlOptions::default()
    };
    for (sql, options) in [(COUNT, &strong), ("DELETE FROM t", &SqlOptions::default())] {
        assert_eq!(
            value(&reader, sql, options).await.expect_err(sql).code(),
            Some(Code::Moved)
        );
    }
    let unauthorized = Client::new(eu.url(), Some("guessed"))
        .expect("a client")
        .with_database("app");
    assert_eq!(
        value(&unauthorized, COUNT, &within(60_000))
            .await
            .expect_err("refused")
            .code(),
        Some(Code::AuthInvalid)
    );
    // Heartbeats keep an idle source's standby within the bound.
    tokio::time::sleep(Duration::from_secs(7)).await;
    assert_eq!(
        value(&reader, COUNT, &within(6000)).await.expect("fresh"),
        Value::Integer(501)
    );

    us.destroy();
    tokio::time::sleep(Duration::from_millis(600)).await;
    assert_eq!(
        value(&reader, COUNT, &within(500))
            .await
            .expect_err("too old")
            .code(),
        Some(Code::StaleRead)
    );
    assert_eq!(read().await.expect("a local read"), Value::Integer(501));
    eu.db("promote app --target-group eu").await.expect("promoted");
    eu.owns("app", 501).await;
    assert_eq!(eu.admin().all_standbys().await.expect("listed").standbys, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_follows_its_database_to_another_group_and_ends_with_it() {
    let root = Root::new().await;
    let (us, eu, asia) = tokio::join!(root.site("us"), root.site("eu"), root.site("asia"));
    us.create("app", 2).await;
    let own = us
        .db("refresh-standby app --target-group us")
        .await
        .expect_err("it owns the database");
    assert!(own.contains("owns database"), "{own}");
    let elsewhere = us
        .db("refresh-standby app --target-group eu")
        .await
        .expect_err("another server");
    assert!(elsewhere.contains("--target-url"), "{elsewhere}");
    eu.db("refresh-standby app --target-group eu --read-service")
        .await
        .expect("declared");
    us.db(&format!(
        "move app --target-group asia --target-url {}",
        asia.url()
    ))
    .await
    .expect("moved");
    asia.insert("app", 1).await;
    standby(&eu, "it follows the new owner", |it| {
        it.source_group.as_str() == "asia"
    })
    .await;
    until(
        "it has the row",
        async || eu.sql("app", COUNT).await,
        |rows| *rows == Value::Integer(3),
    )
    .await;
    asia.db("drop app").await.expect("dropped");
    let is_empty = |all: &StandbyList| all.standbys.is_empty();
    until(
        "the standby is gone",
        async || eu.admin().all_standbys().await,
        is_empty,
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_without_tokens_neither_serves_nor_takes_a_protected_database() {
    let root = Root::new().await;
    let ((mut us, _), open) = tokio::join!(protected(&root, "us"), root.site("open"));
    us.create("app", 1).await;
    us.archived().await;
    let failed = open
        .db("refresh-standby app --target-group open --read-service")
        .await
        .expect_err("unusable");
    assert!(failed.contains("requires tokens"), "{failed}");
    assert_eq!(
        open.sql("app", COUNT).await.expect_err("hidden").code(),
        Some(Code::DatabaseNotFound)
    );
    us.destroy();
    let refused = open
        .db("promote app --target-group open --force")
        .await
        .expect_err("refused");
    assert!(refused.contains("requires tokens"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_that_failed_its_check_is_promoted_only_by_force() {
    let root = Root::new().await;
    let (mut us, eu) = tokio::join!(
        root.site_with("us", 1, crate::restore::EAGER_BASES, None),
        root.site("eu")
    );
    us.create("app", 2000).await;
    let is_stored = |it: &orion_api::admin::Metrics| it.storage.overlay_bytes == 0;
    until(
        "the pages are stored",
        async || us.admin().metrics().await,
        is_stored,
    )
    .await;
    us.archived().await;
    let largest = files(&root.object("db")).into_iter().max().expect("a table").1;
    let mut bytes = std::fs::read(&largest).expect("read");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&largest, bytes).expect("written");
    eu.db("groups set-failover eu --standby-for us")
        .await
        .expect("set");
    let shown = standby(&eu, "it is checked", |it| it.checked_at_ms.is_some()).await;
    assert_eq!(shown.state, StandbyState::Failed, "{shown:?}");
    assert!(shown.error.expect("a reason").contains("damage"));
    let automatic = "groups set-failover us --standby-targets eu --automatic --promote-after-ms 1000";
    us.db(automatic).await.expect("set");
    us.archived().await;
    us.kill();
    let refused = eu
        .db("promote app --target-group eu")
        .await
        .expect_err("it is damaged");
    assert!(
        refused.contains("\"app\" is damaged") && refused.contains("force"),
        "{refused}"
    );
    let group = eu
        .until("automatic failover waits", |it| it.following[0].error.is_some())
        .await;
    assert_eq!(group.takeovers, []);
}

/// The size and the path of each file below a folder.
fn files(folder: &std::path::Path) -> Vec<(u64, std::path::PathBuf)> {
    let entries = std::fs::read_dir(folder)
        .expect("a folder")
        .map(|entry| entry.expect("an entry").path());
    let each = entries.flat_map(|path| match path.is_dir() {
        true => files(&path),
        false => vec![(path.metadata().expect("a file").len(), path)],
    });
    each.collect()
}
