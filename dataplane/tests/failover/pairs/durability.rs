//! Writes that wait for the archive or the standby.

use super::{Pair, follow};
use crate::roots::to;
use crate::site::{Root, eventually, name, output, value};
use futures::future::join_all;
use orion_api::admin::{ChangeDatabase, Durability};
use orion_api::client::{Client, SqlOptions};
use orion_api::{Code, Value};
use std::time::{Duration, Instant};

const INSERT: &str = "INSERT INTO t (filler) VALUES (randomblob(100))";

#[tokio::test(flavor = "multi_thread")]
async fn writes_at_archive_durability_survive_the_loss_of_all_nodes() {
    let root = Root::new().await;
    let more = "archive: {interval_ms: 60000}\ntransactions: {commit_deadline_ms: 3000}\n";
    let mut site = root.site_with("us", 1, more, None).await;
    site.create("app", 1).await;
    site.create("other", 1).await;
    site.db("set-policy app --durability archive").await.expect("set");
    site.cut_off();
    let unknown = site.sql("app", INSERT).await.expect_err("it is not archived");
    assert_eq!(unknown.code(), Some(Code::CommitUnknown), "{unknown}");
    site.sql("other", INSERT).await.expect("it does not wait");
    site.reconnect();
    eventually("the archive is back", async || {
        site.sql("app", "DELETE FROM t").await
    })
    .await;

    site.store.take_requests();
    for written in join_all((0..64).map(|_| site.sql("app", INSERT))).await {
        written.expect("acknowledged");
    }
    let requests = site.store.take_requests().len();
    assert!(
        requests < 32,
        "the writes did not share their objects: {requests}"
    );
    let mut stream = site.admin().with_database("app").stream();
    for sql in ["BEGIN", INSERT, "COMMIT"] {
        stream
            .execute(orion_api::hrana::Statement::new(sql))
            .await
            .expect(sql);
    }
    site.destroy();
    let mut recover = site.nodes[0].command("recover");
    recover.arg("--group-is-lost");
    output(recover).await.expect("recovered");
    site.start().await;
    site.owns("app", 65).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_its_standby_a_database_at_standby_durability_serves_only_reads() {
    let mut pair = Pair::start((1, 1), |_| String::new()).await;
    pair.us.create("other", 1).await;
    follow(&pair.us, &pair.dr, "").await;
    let us = &pair.us;
    us.db("groups set-durability us standby").await.expect("set");
    us.db("set-policy other --durability quorum").await.expect("set");
    // The first write of a new database waits until the standby knows it.
    us.create("app", 1).await;
    us.sql("app", INSERT).await.expect("acknowledged");
    let count = "SELECT count(*) FROM t";
    assert_eq!(pair.dr.sql("app", count).await.expect("read"), Value::Integer(2));

    pair.dr.kill();
    tokio::time::sleep(Duration::from_millis(3200)).await;
    let refused = us.sql("app", INSERT).await.expect_err("no standby");
    assert_eq!(refused.code(), Some(Code::Unavailable), "{refused}");
    assert!(refused.to_string().contains("serves only reads"), "{refused}");
    assert_eq!(us.sql("app", count).await.expect("read"), Value::Integer(2));
    let began = Instant::now();
    us.sql("other", INSERT).await.expect("acknowledged");
    assert!(began.elapsed() < Duration::from_secs(2));
    us.db("set-policy app --durability archive")
        .await
        .expect("lowered");
    us.owns("app", 2).await;
    us.db("set-policy app --reset-durability").await.expect("raised");
    pair.dr.start().await;
    eventually("the standby is back", async || us.sql("app", INSERT).await).await;
    assert_eq!(pair.dr.sql("app", count).await.expect("read"), Value::Integer(4));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_standby_follows_through_the_loss_of_any_member_of_the_source() {
    let mut pair = Pair::start((3, 1), |_| String::new()).await;
    pair.us.create("app", 1).await;
    let urls = Vec::from_iter(pair.us.nodes.iter().map(|node| node.url.as_str())).join(",");
    let wrong = format!(
        "groups set-standby us {} --source-url {urls},{}",
        to(&pair.dr),
        pair.dr.url()
    );
    let refused = pair.us.db(&wrong).await.expect_err("the last is no member");
    assert!(
        refused.contains(&format!("the source at {}", pair.dr.url())),
        "{refused}"
    );
    follow(&pair.us, &pair.dr, &format!(" --source-url {urls}")).await;
    pair.us.db("groups set-durability us standby").await.expect("set");
    pair.us.nodes[0].kill();
    let (app, options) = (
        Client::new(&pair.us.nodes[1].url, None)
            .expect("a client")
            .with_database("app"),
        SqlOptions::default(),
    );
    let update = "UPDATE t SET filler = 7";
    eventually("a write is acknowledged", async || {
        value(&app, update, &options).await
    })
    .await;
    let read = pair.dr.sql("app", "SELECT filler FROM t").await;
    assert_eq!(read.expect("read"), Value::Integer(7));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_never_lowers_the_durability() {
    let root = Root::new().await;
    let (us, eu) = tokio::join!(root.site("us"), root.site("eu"));
    us.create("app", 1).await;
    let moved = async || us.db(&format!("move app {}", to(&eu))).await;
    us.db("groups set-durability us archive").await.expect("set");
    let refused = moved().await.expect_err("the target has a lower level");
    assert!(refused.contains("durability `archive`"), "{refused}");

    // A manifest sets a level before the group can provide it.
    let change = ChangeDatabase {
        durability: Some(Some(Durability::Standby)),
        force_durability: true,
        ..ChangeDatabase::default()
    };
    us.admin()
        .change_database(&name("app"), &change)
        .await
        .expect("set");
    let refused = us.sql("app", INSERT).await.expect_err("no standby");
    assert!(refused.to_string().contains("serves only reads"), "{refused}");
    let refused = moved().await.expect_err("the target has no standby");
    assert!(refused.contains("durability `standby`"), "{refused}");

    us.db("set-policy app --durability archive").await.expect("set");
    moved().await.expect("its own level moves with it");
    assert_eq!(eu.database("app").await.durability, Some(Durability::Archive));
    eu.owns("app", 1).await;
}
