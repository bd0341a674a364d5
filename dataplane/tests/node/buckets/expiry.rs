//! Expiry in buckets that have peers.

use super::{Site, sites};
use serde_json::json;

const INCREMENT: &str = "POST /counter/k/increment";
const HIDDEN: &str = "orion_bucket_keys WHERE value IS NULL";

async fn set_ttl(site: &Site, seconds: Option<u32>) {
    site.app
        .ok("PATCH /buckets/counter", json!({"ttl_seconds": seconds}))
        .await;
}

/// Two mutual peers that both have a counter at 100.
async fn pair(ttl_seconds: Option<u32>) -> [Site; 2] {
    let [a, b] = sites("").await;
    set_ttl(&a, ttl_seconds).await;
    set_ttl(&b, ttl_seconds).await;
    a.send_to("counter", &[&b]).await;
    b.send_to("counter", &[&a]).await;
    a.app.ok(INCREMENT, r#"{"amount":100}"#).await;
    a.wait_until_sent().await;
    b.wait_until_sent().await;
    [a, b]
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_peer_that_missed_a_renewal_erases_nothing() {
    let [a, b] = pair(Some(5)).await;
    b.cut();
    set_ttl(&a, Some(3600)).await;
    assert_eq!(a.app.ok(INCREMENT, "").await["value"], 101);
    set_ttl(&b, Some(3600)).await;
    b.wait_for_count(HIDDEN, 1).await;
    assert_eq!(b.app.send("GET /counter/k", "").await.status(), 404);
    // The stale side sends its old state again, as a restored backup can.
    b.send_to("counter", &[]).await;
    b.send_to("counter", &[&a]).await;
    b.wait_until_sent().await;
    b.heal();
    a.wait_until_sent().await;
    b.wait_until_sent().await;
    for site in [&a, &b] {
        assert_eq!(site.app.value("/counter/k").await, 101);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_counter_starts_again_even_if_only_one_side_has_purged_it() {
    for is_purged in [false, true] {
        let [mut a, b] = pair(Some(1)).await;
        for site in [&a, &b] {
            site.wait_for_count(HIDDEN, 1).await;
            set_ttl(site, None).await;
        }
        if is_purged {
            for site in [&a, &b] {
                site.sql("UPDATE orion_bucket_keys SET deleted_at_ms = 0").await;
            }
            a = a.restart().await;
            a.wait_for_count("orion_bucket_keys", 0).await;
        }
        assert_eq!(a.app.ok(INCREMENT, "").await["value"], 1);
        a.wait_until_sent().await;
        assert_eq!(b.app.value("/counter/k").await, 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_peer_with_another_ttl_is_refused_until_both_agree() {
    let [a, b] = pair(None).await;
    set_ttl(&b, Some(3600)).await;
    b.app
        .shows("/buckets/counter", "ttl_seconds null, but the sender's has 3600")
        .await;
    b.app.ok(INCREMENT, "").await;
    a.app.ok("POST /counter/other/increment", "").await;
    a.app
        .shows("/buckets/counter", "ttl_seconds 3600, but the sender's has null")
        .await;
    assert_eq!(a.app.value("/counter/k").await, 100);
    assert_eq!(b.app.send("GET /counter/other", "").await.status(), 404);
    set_ttl(&a, Some(3600)).await;
    a.app.reaches("/counter/k", 101).await;
    b.app.reaches("/counter/other", 1).await;
    for site in [&a, &b] {
        site.app
            .shows("/buckets/counter", r#""backlog":0,"last_error":null"#)
            .await;
    }
}
