//! A server whose wall clock is wrong keeps serving, and deletes nothing that has not expired.

use crate::actions::Api;
use crate::resp::Redis;
use crate::site::{Root, Site, eventually, until};
use orion_api::Value;
use orion_core::port::free_address;
use serde_json::json;
use std::path::Path;
use std::time::Duration;

const MONTH_MS: i64 = 30 * 86_400_000;

/// Sets the server's wall clock, which is in the file `clocks`, so far ahead.
fn set_clock(clocks: &Path, ahead_ms: i64) {
    let written = clocks.with_extension("new");
    std::fs::write(&written, format!("0 {ahead_ms}")).expect("written");
    std::fs::rename(written, clocks).expect("renamed");
}

async fn restart(site: &mut Site, clocks: &Path, ahead_ms: i64) {
    site.kill();
    set_clock(clocks, ahead_ms);
    site.nodes[0].spawn_with(Some(("ORION_CLOCKS", clocks.display().to_string())));
    site.start().await;
}

async fn until_reported(site: &Site, disagrees: bool) {
    let metric = format!("orion_clock_disagrees {}", u8::from(disagrees));
    let read = async || site.admin().text("/metrics").await.map(|it| it.contains(&metric));
    until(&metric, read, |has| *has).await;
    let runtime = site.db("groups runtime").await.expect("read");
    assert_eq!(runtime.contains("clock"), disagrees, "{runtime}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clock_that_is_ahead_ends_nothing_and_delays_no_erasure() {
    let (root, redis, dir) = (
        Root::new().await,
        free_address(),
        tempfile::tempdir().expect("a folder"),
    );
    let settings = format!("redis: {{listen: '{redis}'}}\n");
    let mut site = root.site_with("us", 1, &settings, None).await;
    let connect = async || {
        let mut client = Redis::connect(redis.port()).await;
        client.check("AUTH app none", "+OK").await;
        client
    };
    let clocks = dir.path().join("clocks");
    restart(&mut site, &clocks, 0).await;
    for database in ["app", "dropped", "erased", "preview"] {
        site.create(database, 3).await;
    }
    site.db("drop dropped").await.expect("dropped");
    site.db("set-policy preview --ttl 1d").await.expect("set");
    let events = "CREATE TABLE events AS SELECT unixepoch() AS at";
    site.sql("app", events).await.expect("a table");
    let ttl = json!({"column": "at", "seconds": 86_400, "format": "seconds"});
    Api::at(site.url(), None).ok("PUT /app/ttl/events", ttl).await;
    connect().await.check("SET k v EX 86400", "+OK").await;
    let (api, clear) = (
        Api::at(site.url(), None),
        json!({"statements": ["DELETE FROM t"]}),
    );
    api.ok("PUT /preview/procedures/clear", clear).await;
    let in_a_week = "SELECT strftime('%FT%TZ', 'now', '+7 days')";
    let Ok(Value::Text(in_a_week)) = site.sql("app", in_a_week).await else {
        panic!("no time");
    };
    let schedule = json!({"procedure": "clear", "at": in_a_week});
    api.ok("PUT /preview/schedules/clear", schedule).await;

    set_clock(&clocks, MONTH_MS);
    until_reported(&site, true).await;
    // A new leader looks for expired databases at once.
    restart(&mut site, &clocks, MONTH_MS).await;
    until_reported(&site, true).await;
    connect().await.check("SET other v", "+OK").await;
    let expired = "INSERT INTO events VALUES (unixepoch() - 40 * 86400)";
    site.sql("app", expired).await.expect("it serves");
    let erased = site.database("erased").await.id;
    site.db("drop erased --erase --yes").await.expect("erased");
    assert!(root.files(&format!("db/{erased}")).is_empty());
    // Nothing shows that a pass has found nothing. The slowest of them runs every five seconds.
    tokio::time::sleep(Duration::from_secs(6)).await;
    let events = async || site.sql("app", "SELECT count(*) FROM events").await;
    assert_eq!(events().await.expect("read"), Value::Integer(2));

    set_clock(&clocks, 0);
    until_reported(&site, false).await;
    until("the old row expires", events, |it| *it == Value::Integer(1)).await;
    connect().await.check("GET k", "v").await;
    site.db("undrop dropped").await.expect("undropped");
    site.owns("dropped", 3).await;
    site.owns("preview", 3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drop_under_a_clock_that_is_behind_keeps_its_whole_retention() {
    let (root, dir) = (Root::new().await, tempfile::tempdir().expect("a folder"));
    let (mut site, clocks) = (root.site("us").await, dir.path().join("clocks"));
    for database in ["kept", "purged"] {
        site.create(database, 3).await;
    }
    site.db("set-policy purged --dropped-retention-ms 1")
        .await
        .expect("set");
    let purged = format!("db/{}", site.database("purged").await.id);
    restart(&mut site, &clocks, -MONTH_MS).await;
    until_reported(&site, true).await;
    site.db("drop kept").await.expect("dropped");
    site.db("drop purged").await.expect("dropped");
    assert!(!root.files(&purged).is_empty());
    restart(&mut site, &clocks, 0).await;
    eventually("a pass has run", async || {
        root.files(&purged).is_empty().then_some(()).ok_or(())
    })
    .await;
    site.db("undrop kept").await.expect("undropped");
    site.owns("kept", 3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_branch_has_a_past_although_older_archive_objects_claim_a_later_time() {
    let root = Root::new().await;
    let dir = tempfile::tempdir().expect("a folder");
    let mut site = root.site("us").await;
    let clocks = dir.path().join("clocks");
    restart(&mut site, &clocks, MONTH_MS).await;
    site.create("app", 3).await;
    site.archived().await;
    set_clock(&clocks, 0);
    until_reported(&site, false).await;

    site.db("branch app copy").await.expect("branched");
    site.insert("copy", 1).await;
    // The past of a database begins at a whole second.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let view = format!("copy@{}", orion_core::clock::now_ms());
    tokio::time::sleep(Duration::from_millis(5)).await;
    site.insert("copy", 1).await;
    let count = site.sql(view.as_str(), "SELECT count(*) FROM t").await;
    assert_eq!(count.expect("read"), Value::Integer(4));
}
