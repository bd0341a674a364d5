//! Peers across restarts, moves, copies and the loss of data.

use super::sites;
use crate::moves::{move_to, wait_for_format};
use serde_json::json;

const INCREMENT: &str = "POST /counter/k/increment";

#[tokio::test(flavor = "multi_thread")]
async fn a_backlog_is_sent_after_a_restart_and_after_a_move() {
    let [a, b] = sites("more_groups: [other]").await;
    b.cut();
    a.send_to("counter", &[&b]).await;
    a.app.ok(INCREMENT, "").await;
    let a = a.restart().await;
    b.heal();
    b.app.reaches("/counter/k", 1).await;

    b.cut();
    a.app.ok(INCREMENT, "").await;
    for group in ["default", "other"] {
        wait_for_format(&a.running.client, group).await;
    }
    let database = a
        .running
        .client
        .all_databases(false)
        .await
        .expect("a list")
        .remove(0);
    let target = if database.group.as_str() == "other" {
        "default"
    } else {
        "other"
    };
    move_to(&a.running.client, "app", target).await;
    b.heal();
    b.app.reaches("/counter/k", 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_is_a_new_actor_and_sends_nothing_until_asked() {
    let [a, b] = sites("").await;
    wait_for_format(&a.running.client, "default").await;
    a.send_to("counter", &[&b]).await;
    a.app.ok(INCREMENT, "").await;
    a.orion_db("branch app branched").await;
    // A database can be restored from the first full second of its life.
    let rows = a.sql("SELECT strftime('%FT%TZ', 'now', '+1 second')").await;
    let orion_api::Value::Text(time) = &rows[0][0] else {
        panic!("{rows:?}")
    };
    a.wait_for_count(&format!("(SELECT 1 WHERE unixepoch() >= unixepoch('{time}'))"), 1)
        .await;
    a.orion_db(&format!("restore app restored --at {time}")).await;
    a.orion_db("export app app.db").await;
    a.orion_db("import imported app.db").await;
    let copies = ["branched", "restored", "imported"].map(|name| a.database(name));
    for copy in &copies {
        assert_eq!(copy.ok(INCREMENT, r#"{"amount":10}"#).await["value"], 11);
        copy.shows("/buckets/counter", "paused").await;
    }
    a.app.ok(INCREMENT, "").await;
    a.wait_until_sent().await;
    assert_eq!(b.app.value("/counter/k").await, 2);
    for copy in &copies {
        copy.ok("PATCH /buckets/counter", json!({"peers": [b.peer_url()]}))
            .await;
    }
    b.app.reaches("/counter/k", 32).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_peer_that_went_back_in_time_catches_up_without_a_write() {
    let [a, b] = sites("").await;
    wait_for_format(&b.running.client, "default").await;
    a.send_to("counter", &[&b]).await;
    for command in ["branch app earlier", "drop app"] {
        a.app.ok(INCREMENT, "").await;
        a.wait_until_sent().await;
        b.orion_db(command).await;
    }
    b.orion_db("branch earlier app").await;
    b.app.reaches("/counter/k", 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recreated_bucket_gets_everything_again() {
    let [a, b] = sites("").await;
    let bucket = |peer: String| json!({"name": "b", "type": "pn_counter", "peers": [peer]});
    b.app.ok("POST /buckets", r#"{"name":"b","type":"lww"}"#).await;
    a.app.ok("POST /buckets", bucket(b.peer_url())).await;
    a.app.shows("/buckets/b", "has the type lww").await;
    a.app.ok("POST /bucket/b/old/increment", "").await;
    for total in [1, 2] {
        assert_eq!(b.app.ok("DELETE /buckets/b", "").await["deleted"], true);
        b.app.ok("POST /buckets", bucket(a.peer_url())).await;
        b.app.ok("POST /bucket/b/k/increment", "").await;
        a.app.reaches("/bucket/b/k", total).await;
        b.app.reaches("/bucket/b/k", total).await;
        b.app.reaches("/bucket/b/old", 1).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn old_tombstones_are_purged_once_they_are_acknowledged() {
    let [a, b] = sites("").await;
    a.send_to("counter", &[&b]).await;
    for key in ["k", "recent", "unsent"] {
        a.app.ok(&format!("POST /counter/{key}/increment"), "").await;
    }
    a.app.ok("DELETE /counter/k", "").await;
    a.app.ok("DELETE /counter/recent", "").await;
    a.wait_until_sent().await;
    b.cut();
    a.app.ok("DELETE /counter/unsent", "").await;
    a.sql("UPDATE orion_bucket_keys SET deleted_at_ms = 0 WHERE key != 'recent'")
        .await;
    let a = a.restart().await;
    a.wait_for_count("orion_bucket_keys", 2).await;
    // The peer still has the tombstone, which must not cancel the new count.
    a.app.ok(INCREMENT, "").await;
    b.heal();
    a.wait_until_sent().await;
    assert_eq!(b.app.value("/counter/k").await, 1);
    assert_eq!(b.app.send("GET /counter/unsent", "").await.status(), 404);
}
