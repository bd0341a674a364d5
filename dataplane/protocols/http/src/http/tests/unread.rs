//! Tests of replies that clients do not read. The memory pool in these tests holds two of the maximum size.

use super::client::{Client, TIMEOUT, post, until};
use super::fixture::{Server, baton, closed, open, plain, serve_impatiently};
use crate::http::HttpSettings;
use orion_core::memory_pool::Reservation;
use std::time::Duration;

/// Twenty million bytes, and a third more as base64.
const LARGE: &str = "SELECT zeroblob(20000000)";

/// Clients whose replies are made and wait to be read.
async fn unread(server: &Server, many: u64) -> Vec<Client> {
    let mut clients = Vec::new();
    for number in 1..=many {
        clients.push(Client::with(server, &post(&closed(&[LARGE]))).await);
        let replies = server.http.service.replies();
        until("the reply is there", || replies.used() > number * 26_000_000).await;
    }
    clients
}

#[tokio::test]
async fn a_large_read_waits_for_those_before_it_and_a_small_one_does_not() {
    let server = plain().await;
    let mut first = unread(&server, 2).await;
    let replies = server.http.service.replies();
    let mut third = Client::with(&server, &post(&closed(&[LARGE]))).await;
    until("it waits", || replies.waiter_count() == 1).await;
    let mut small = Client::with(&server, &post(&closed(&["SELECT 1"]))).await;
    assert_eq!(small.status().await, "http/1.1 200 ok");
    assert_eq!(replies.waiter_count(), 1);
    let (status, _, body) = first.remove(0).reply().await;
    assert_eq!(
        (status.as_str(), body.len() > 26_000_000),
        ("http/1.1 200 ok", true)
    );
    let (status, _, body) = tokio::time::timeout(TIMEOUT, third.reply())
        .await
        .expect("its turn comes");
    assert_eq!(
        (status.as_str(), body.len() > 26_000_000),
        ("http/1.1 200 ok", true)
    );
    // A client that leaves gives it back too.
    drop(first);
    until("all of it comes back", || replies.used() == 0).await;
}

#[tokio::test]
async fn a_request_that_gets_no_memory_in_time_fails_with_advice() {
    let server = serve_impatiently(HttpSettings::default(), Duration::from_millis(20)).await;
    let _clients = unread(&server, 2).await;
    for (method, path, body) in [
        ("POST", "/app/v2/pipeline", closed(&[LARGE]).to_string()),
        (
            "POST",
            "/app/v3/cursor",
            serde_json::json!({"batch": {"steps": [{"stmt": {"sql": LARGE}}]}}).to_string(),
        ),
        (
            "POST",
            "/app",
            serde_json::json!({"statements": [LARGE]}).to_string(),
        ),
    ] {
        let reply = server.send(method, path, &[], body).await;
        assert_eq!(
            (reply.status, reply.code().as_str()),
            (503, "ORION_OVERLOADED"),
            "{path}"
        );
        assert!(reply.body.contains("limits.reply_bytes_total"), "{}", reply.body);
    }
}

#[tokio::test]
async fn a_write_or_stream_request_is_rolled_back_and_not_run_twice() {
    let server = serve_impatiently(HttpSettings::default(), Duration::from_millis(20)).await;
    server.pipeline(&closed(&["CREATE TABLE t(a)"])).await;
    let _clients = unread(&server, 2).await;
    let write = "INSERT INTO t VALUES (1) RETURNING zeroblob(20000000)";
    let reply = server.pipeline(&closed(&[write, "SELECT count(*) FROM t"])).await;
    assert_eq!(reply.status, 200, "{}", reply.body);
    let results = reply.json()["results"].clone();
    assert_eq!(results[0]["error"]["code"], "ORION_OVERLOADED");
    let count = &results[1]["response"]["result"]["rows"][0][0]["value"];
    assert_eq!(count, "0", "the statement was undone");
    let on_stream = server.pipeline(&open(None, &["BEGIN", LARGE, "SELECT 7"])).await;
    let results = on_stream.json()["results"].clone();
    assert_eq!(results[1]["error"]["code"], "ORION_OVERLOADED");
    assert_eq!(results[2]["response"]["result"]["rows"][0][0]["value"], "7");
}

#[tokio::test]
async fn a_replayed_reply_waits_for_no_memory() {
    let server = plain().await;
    server.pipeline(&closed(&["CREATE TABLE t (a)"])).await;
    let keyed = closed(&["INSERT INTO t VALUES (1) RETURNING zeroblob(100000)"]).to_string();
    let send = || {
        server.send(
            "POST",
            "/app/v2/pipeline",
            &[("x-orion-idempotency-key", "k")],
            keyed.clone(),
        )
    };
    assert_eq!(send().await.status, 200);
    let replies = server.http.service.replies();
    let mut others = Reservation::of(replies);
    others.cover(replies.limit());
    let refused = send().await;
    assert_eq!(
        (refused.status, refused.code().as_str()),
        (503, "ORION_OVERLOADED")
    );
    assert!(refused.body.contains("was already committed"), "{}", refused.body);
    assert_eq!(replies.counts().0, 0, "nobody has waited");
    drop(others);
    assert_eq!(send().await.status, 200);
}

#[tokio::test]
async fn a_dump_needs_no_more_memory_than_its_text() {
    let server = plain().await;
    let fill = "CREATE TABLE t AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 100) \
        SELECT printf('%.*c', 60000, 'x') FROM n";
    server.pipeline(&closed(&[fill])).await;
    let replies = server.http.service.replies();
    let mut others = Reservation::of(replies);
    others.cover(replies.limit() - 7_000_000);
    let reply = server.send("GET", "/app/dump", &[], "").await;
    assert_eq!((reply.status, reply.body.len() > 6_000_000), (200, true));
}

#[tokio::test]
async fn a_dump_uses_the_same_memory_pool() {
    let server = serve_impatiently(HttpSettings::default(), Duration::from_millis(20)).await;
    let fill = "CREATE TABLE t AS SELECT zeroblob(8000000) AS a";
    server.pipeline(&closed(&[fill])).await;
    let reply = server.send("GET", "/app/dump", &[], "").await;
    assert_eq!(reply.status, 200);
    let _clients = unread(&server, 2).await;
    let reply = server.send("GET", "/app/dump", &[], "").await;
    assert_eq!((reply.status, reply.code().as_str()), (503, "ORION_OVERLOADED"));
}

#[tokio::test]
async fn a_pipeline_with_too_many_requests_for_the_pool_is_refused_as_a_whole() {
    let server = serve_impatiently(HttpSettings::default(), Duration::from_millis(20)).await;
    let _clients = unread(&server, 2).await;
    let many = vec![serde_json::json!({"type": "get_autocommit"}); 5000];
    let begun = baton(&server.pipeline(&open(None, &["BEGIN"])).await);
    for baton in [None, Some(begun)] {
        let body = serde_json::json!({"baton": baton, "requests": many});
        let reply = server.pipeline(&body).await;
        assert_eq!((reply.status, reply.code().as_str()), (503, "ORION_OVERLOADED"));
        assert_eq!(reply.json().to_string().contains("rolled back"), baton.is_some());
    }
}
