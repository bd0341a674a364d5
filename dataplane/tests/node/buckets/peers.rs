//! Buckets that converge between servers.

use super::sites;
use crate::authority::{Authority, write};
use crate::bucket_client::Buckets;
use crate::running::{Running, config};
use futures::StreamExt;
use orion_api::client::Trust;
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn two_servers_agree_after_a_partition() {
    let [a, b] = sites("").await;
    a.app.ok("PUT /kv/gone", r#"{"value":1}"#).await;
    a.app.ok("POST /counter/reset/increment", r#"{"amount":9}"#).await;
    for element in [1, 2] {
        a.app.ok("POST /set/k/add", json!({"element": element})).await;
    }
    for bucket in ["kv", "set", "counter"] {
        a.send_to(bucket, &[&b]).await;
        b.send_to(bucket, &[&a]).await;
    }
    for site in [&a, &b] {
        site.wait_until_sent().await;
    }
    a.cut();
    b.cut();
    for (site, route, body) in [
        (&a, "PUT /kv/k", r#"{"value":"first"}"#),
        (&b, "DELETE /kv/gone", ""),
        (&b, "POST /set/k/add", r#"{"element":1}"#),
        (&a, "POST /set/k/remove", r#"{"element":1}"#),
        (&a, "POST /set/k/remove", r#"{"element":2}"#),
        (&a, "POST /set/k/add", r#"{"element":3}"#),
        (&a, "POST /counter/reset/increment", ""),
        (&b, "DELETE /counter/reset", ""),
        (&b, "POST /counter/0/decrement", r#"{"amount":5}"#),
        (&b, "PUT /kv/k", r#"{"value":"last"}"#),
    ] {
        site.app.ok(route, body).await;
    }
    // More keys than fit into one message.
    let increment = async |key| drop(a.app.ok(&format!("POST /counter/{key}/increment"), "").await);
    futures::stream::iter(0..300)
        .for_each_concurrent(16, increment)
        .await;
    a.app
        .shows("/buckets/counter", r#""backlog":301,"last_error":""#)
        .await;
    assert_eq!(a.app.value("/kv/k").await, "first");

    a.heal();
    b.heal();
    for site in [&a, &b] {
        site.wait_until_sent().await;
    }
    for site in [&a, &b] {
        assert_eq!(site.app.value("/kv/k").await, "last");
        assert_eq!(site.app.send("GET /kv/gone", "").await.status(), 404);
        assert_eq!(site.app.value("/set/k").await, json!([1, 3]));
        assert_eq!(site.app.value("/counter/0").await, -4);
        assert_eq!(site.app.value("/counter/reset").await, 1);
        site.app
            .shows("/buckets/counter", r#""backlog":0,"last_error":null"#)
            .await;
    }
    let states = "SELECT bucket, key, value, state FROM orion_bucket_keys ORDER BY 1, 2";
    assert_eq!(a.sql(states).await, b.sql(states).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_travel_along_a_chain_and_come_to_rest() {
    let [a, b, c] = sites("").await;
    a.send_to("kv", &[&b]).await;
    b.send_to("kv", &[&a, &c]).await;
    c.send_to("kv", &[&b]).await;
    a.app.ok("PUT /kv/k", r#"{"value":1}"#).await;
    c.app.reaches("/kv/k", 1).await;
    for site in [&c, &b, &a] {
        site.wait_until_sent().await;
        site.wait_for_count("orion_buckets WHERE sequence = 1", 1).await;
    }
    for site in [&a, &b, &c] {
        site.app.ok("PATCH /buckets/kv", r#"{"ttl_seconds":1}"#).await;
    }
    c.app.ok("PUT /kv/k", r#"{"value":2}"#).await;
    for site in [&c, &b, &a] {
        site.wait_for_count("orion_bucket_keys WHERE value IS NULL", 1)
            .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_merge_may_exceed_the_size_limit() {
    let [a, b] = sites("").await;
    let element = |letter: &str| json!({"element": letter.repeat(250_000)});
    for (site, letter) in [(&a, "a"), (&a, "b"), (&a, "c"), (&b, "d"), (&b, "e"), (&b, "f")] {
        site.app.ok("POST /set/k/add", element(letter)).await;
    }
    a.send_to("set", &[&b]).await;
    a.wait_until_sent().await;
    assert_eq!(b.app.send("POST /set/k/add", element("g")).await.status(), 413);
    b.app.ok("POST /set/k/remove", element("a")).await;
    b.send_to("set", &[&a]).await;
    a.wait_for_count("orion_bucket_values v, json_each(v.value)", 5)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_key_does_not_hold_up_the_others() {
    let [a, b] = sites("").await;
    for key in 0..8 {
        a.app.ok(&format!("PUT /kv/{key}"), r#"{"value":1}"#).await;
    }
    a.sql("UPDATE orion_bucket_keys SET state = '{}' WHERE key = '2'")
        .await;
    a.send_to("kv", &[&b]).await;
    a.app
        .shows("/buckets/kv", r#""backlog":1,"last_error":"key \"2\""#)
        .await;
    b.wait_for_count("orion_bucket_values", 7).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_peer_needs_trust_and_a_token_that_may_write() {
    const READER: &str = "reader-0123456789";
    const WRITER: &str = "writer-0123456789";
    let (dir, authority) = (tempfile::tempdir().expect("a folder"), Authority::new());
    write(
        dir.path(),
        "web",
        None,
        Some(&authority.certify("127.0.0.1", 3000)),
    );
    let settings = format!(
        "http: {{tls: {{certificate: {0}/web-certificate.pem, key: {0}/web-key.pem}}}}\n\
         auth: {{tokens: [{{token: {READER}, access: ro}}, {{token: {WRITER}}}]}}",
        dir.path().display()
    );
    let mut settings = config(dir.path(), &settings);
    settings.default_database = "app".parse().ok();
    let remote = Running::start(settings).await.expect("starts");
    let (url, ca) = (remote.url().replace("http:", "https:") + "/app", authority.pem());
    let anonymous = Buckets::trusting(&url, &Trust::with_pem(ca.as_bytes()).expect("PEM"));
    let reader = anonymous.with("authorization", &format!("Bearer {READER}"));
    assert_eq!(anonymous.send("GET /kv/k", "").await.status(), 401);
    for route in ["PUT /kv/k", "DELETE /kv/k", "POST /buckets", "PATCH /buckets/kv"] {
        assert_eq!(reader.send(route, "").await.status(), 403, "{route}");
    }

    let [mut site] = sites("").await;
    site.settings = format!("buckets: {{peer_urls: ['{url}']}}");
    let site = site.restart().await;
    site.app.ok("PUT /kv/k", r#"{"value":1}"#).await;
    for (peer, status) in [
        (json!({"url": url, "token": WRITER}), "certificate"),
        (json!({"url": url, "ca": ca}), "401 Unauthorized"),
        (json!({"url": url, "ca": ca, "token": READER}), "may only read"),
        (json!({"url": url, "ca": ca, "token": WRITER}), "\"backlog\":0"),
    ] {
        site.app.ok("PATCH /buckets/kv", json!({"peers": [peer]})).await;
        site.app.shows("/buckets/kv", status).await;
    }
    assert_eq!(reader.value("/kv/k").await, 1);
    let hex = Vec::from_iter(WRITER.bytes().map(|byte| format!("{byte:02x}"))).concat();
    for route in ["GET /buckets", "GET /dump"] {
        let text = site.app.send(route, "").await.into_body().to_lowercase();
        assert!(
            text.contains(&url) && !text.contains(WRITER) && !text.contains(&hex),
            "{text}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_sent_to_a_peer_that_was_edited_or_is_no_longer_allowed() {
    let [mut a, b, c] = sites("").await;
    a.send_to("kv", &[&b]).await;
    a.send_to("set", &[&b]).await;
    a.sql(&format!(
        "UPDATE orion_bucket_peers SET url = '{}' WHERE bucket = 'set'",
        c.peer_url()
    ))
    .await;
    a.settings = format!("buckets: {{peer_urls: ['{}']}}", c.peer_url());
    let a = a.restart().await;
    a.app.ok("PUT /kv/k", r#"{"value":1}"#).await;
    a.app.ok("POST /set/k/add", r#"{"element":1}"#).await;
    // A later write that does arrive shows that the senders have had their turn.
    a.send_to("counter", &[&c]).await;
    a.app.ok("POST /counter/k/increment", "").await;
    c.app.reaches("/counter/k", 1).await;
    a.app.shows("/buckets/kv", "buckets.peer_urls").await;
    a.app.shows("/buckets/set", "paused").await;
    assert_eq!(b.app.send("GET /kv/k", "").await.status(), 404);
    assert_eq!(c.app.send("GET /set/k", "").await.status(), 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn null_clears_the_peers_and_an_absent_field_keeps_them() {
    let [a, b] = sites("").await;
    a.send_to("kv", &[&b]).await;
    let kept = a.app.ok("PATCH /buckets/kv", "{}").await;
    assert_eq!(kept["peers"][0]["url"], b.peer_url());
    let cleared = a.app.ok("PATCH /buckets/kv", r#"{"peers":null}"#).await;
    assert_eq!(cleared["peers"], json!([]));
}
