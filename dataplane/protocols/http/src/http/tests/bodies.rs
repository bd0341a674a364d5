//! Tests with more large concurrent bodies than the memory pool can hold.

use super::client::{Client, post, until};
use super::fixture::{Server, baton, closed, limits, open, plain, serve_impatiently};
use crate::hrana::Service;
use crate::http::{HttpSettings, Pace};
use futures::future::join_all;
use orion_api::NodeId;
use orion_core::memory_pool::{GRAIN, MemoryPool, Reservation};
use orion_engine::database::RequestOptions;
use serde_json::json;
use std::time::Duration;
use tokio::io::AsyncWriteExt;

const MIB: usize = 1 << 20;
/// Two and a half times as many bodies as fit into the memory pool.
const MANY: usize = 40;

async fn server(body_pace: Pace, wait: Duration) -> Server {
    let settings = HttpSettings {
        default_database: Some("main".into()),
        body_bytes_max: MIB,
        body_pace,
        ..HttpSettings::default()
    };
    serve_impatiently(settings, wait).await
}

/// A pipeline of just under a MiB.
fn large() -> String {
    let mut pipeline = closed(&["SELECT 1"]);
    pipeline["padding"] = "x".repeat(MIB - 1000).into();
    post(&pipeline)
}

#[tokio::test]
async fn large_bodies_that_come_by_halves_are_all_answered() {
    let server = server(Pace::default(), Duration::from_secs(30)).await;
    let text = large();
    let (first, second) = text.split_at(MIB * 2 / 3);
    let line = || server.http.bodies.waiter_count() > 0;
    let clients = (0..MANY).map(|_| async {
        let mut client = Client::connect(&server).await;
        // When its pool is full, the server stops reading, and the rest waits in the socket.
        client.send(first).await;
        until("there is no room for all the halves", line).await;
        client.send(second).await;
        client.status().await
    });
    for status in join_all(clients).await {
        assert_eq!(status, "http/1.1 200 ok");
    }
    assert_eq!(server.http.bodies.used(), 0);
    assert!(server.http.bodies.counts().0 > 0, "some had to wait");
}

#[tokio::test(flavor = "multi_thread")]
async fn many_small_parts_reserve_as_much_memory_as_they_fill() {
    let server = server(Pace::default(), Duration::from_secs(30)).await;
    let slow = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 2000000) SELECT count(*) FROM n";
    let mut pipeline = closed(&[slow]);
    let asked = vec![serde_json::json!({"type": "get_autocommit"}); 20_000];
    let requests = pipeline["requests"].as_array_mut().expect("a list");
    requests.splice(1..1, asked);
    let mut client = Client::with(&server, &post(&pipeline)).await;
    until("they are counted", || server.http.bodies.used() > 9 * MIB as u64).await;
    assert_eq!(client.status().await, "http/1.1 200 ok");
    until("all of it comes back", || server.http.bodies.used() == 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn many_small_parts_wait_for_their_reservation() {
    let server = server(Pace::default(), Duration::from_secs(30)).await;
    let pool = &server.http.bodies;
    let mut others = Reservation::of(pool);
    // Other requests hold the reserve, and leave enough memory for the body but not for its parts.
    others.take(15 * MIB as u64 + MIB as u64 / 2).await.expect("room");
    others.cover(14 * MIB as u64 + MIB as u64 / 2);
    let pipeline = json!({"requests": vec![json!({"type": "get_autocommit"}); 10_000]});
    let mut client = Client::with(&server, &post(&pipeline)).await;
    until("it waits", || pool.waiter_count() > 0).await;
    assert!(pool.used() <= pool.limit());
    drop(others);
    assert_eq!(client.status().await, "http/1.1 200 ok");
}

#[tokio::test]
async fn the_parts_of_a_small_body_need_a_reservation_if_they_are_many() {
    let server = server(Pace::default(), Duration::from_secs(30)).await;
    let pool = &server.http.bodies;
    let mut others = Reservation::of(pool);
    others.take(15 * MIB as u64 + MIB as u64 / 2).await.expect("room");
    others.cover(pool.limit());
    let of = |parts: usize| post(&json!({"requests": vec![json!({"type": "get_autocommit"}); parts]}));
    assert_eq!(
        Client::with(&server, &of(100)).await.status().await,
        "http/1.1 200 ok"
    );
    assert!(of(500).len() < GRAIN as usize);
    let mut client = Client::with(&server, &of(500)).await;
    until("it waits", || pool.waiter_count() > 0).await;
    drop(others);
    assert_eq!(client.status().await, "http/1.1 200 ok");
}

#[tokio::test]
async fn half_bodies_hold_up_no_small_request_and_all_end() {
    let stall = Duration::from_millis(700);
    let pace = Pace {
        stall,
        ..Pace::default()
    };
    let server = server(pace, Duration::from_millis(200)).await;
    let text = large();
    let half = &text[..MIB * 2 / 3];
    let halves = (0..MANY).map(|_| async {
        let mut client = Client::connect(&server).await;
        // What the server did not read before it answered may be lost with the connection.
        client.0.write_all(half.as_bytes()).await.expect("sent");
        let (status, _, body) = client.reply().await;
        (status, body)
    });
    let others = async {
        until("there is no room", || server.http.bodies.waiter_count() > 0).await;
        let small = post(&closed(&["SELECT 1"]));
        let status = Client::with(&server, &small).await.status().await;
        (status, server.http.bodies.used())
    };
    let (ends, (small, used)) = tokio::join!(join_all(halves), others);
    assert_eq!(small, "http/1.1 200 ok");
    assert!(used > 0, "it was answered while the halves held their room");
    let mut refused = 0;
    for (status, body) in ends {
        match status.as_str() {
            "http/1.1 408 request timeout" => assert!(body.contains("REQUEST_TIMEOUT"), "{body}"),
            "http/1.1 503 service unavailable" => {
                assert!(body.contains("ORION_OVERLOADED"), "{body}");
                assert!(body.contains("limits.body_bytes_total"), "{body}");
                refused += 1;
            }
            other => panic!("{other}: {body}"),
        }
    }
    assert!(refused > 0, "not all had room");
    until("all of it comes back", || server.http.bodies.used() == 0).await;
}

#[tokio::test]
async fn a_database_pays_for_its_bodies_and_results_whatever_the_outcome() {
    const LARGE: usize = 500_000;
    let server = plain().await;
    let (text, with_key) = ("a".repeat(LARGE), [("x-orion-idempotency-key", "key")]);
    let (large_body, large_result) = (
        format!("SELECT length('{text}')"),
        format!("SELECT zeroblob({LARGE})"),
    );
    let cursor = |sql: &str| json!({"batch": {"steps": [{"stmt": {"sql": sql}}]}});
    for (path, headers, body, status) in [
        ("/app/v2/pipeline", &[][..], closed(&[&large_result]), 200),
        ("/app/v2/pipeline", &[], closed(&[&large_body]), 200),
        ("/app/v2/pipeline", &[], json!({"requests": text}), 400),
        (
            "/app/v2/pipeline",
            &with_key,
            open(Some("baton"), &[&large_body]),
            400,
        ),
        ("/app/v3/cursor", &[], cursor(&large_result), 200),
        ("/app/v3/cursor", &with_key, cursor(&large_body), 400),
        ("/app", &[], json!({"statements": [large_result]}), 200),
        ("/app", &[], json!({"statements": text}), 400),
    ] {
        let reply = server.send("POST", path, headers, body.to_string()).await;
        assert_eq!(reply.status, status, "{path}");
        let paid = server.http.databases.app().take_paid_bytes() as usize;
        assert!((LARGE..LARGE * 3).contains(&paid), "{path}, {status}: {paid}");
    }
}

#[tokio::test]
async fn a_transaction_that_writes_pays_for_nothing() {
    let server = plain().await;
    let begun = server.pipeline(&open(None, &["BEGIN IMMEDIATE"])).await;
    assert!(
        server.http.databases.app().take_paid_bytes() > 0,
        "it had no turn yet"
    );
    let within = open(Some(&baton(&begun)), &["SELECT zeroblob(500000)"]);
    let within = server.pipeline(&within).await;
    assert_eq!(server.http.databases.app().take_paid_bytes(), 0);
    server
        .pipeline(&open(Some(&baton(&within)), &["COMMIT", "SELECT 1"]))
        .await;
    assert!(
        server.http.databases.app().take_paid_bytes() > 0,
        "it has none any more"
    );
}

#[tokio::test]
async fn a_request_for_a_stream_of_another_node_is_not_paid_for_here() {
    let server = plain().await;
    let database = server.http.databases.app();
    let other = Service::new(NodeId(2), limits(), MemoryPool::new(1 << 20, 0, Duration::ZERO));
    let begin = serde_json::from_value(open(None, &["BEGIN IMMEDIATE"])).expect("a pipeline");
    let begun = other.pipeline(database, begin, &RequestOptions::default()).await;
    let baton = begun.expect("it runs").baton;
    database.take_paid_bytes();
    let reply = server.pipeline(&open(baton.as_deref(), &["COMMIT"])).await;
    assert_eq!(reply.code(), "STREAM_EXPIRED", "this node knows no other");
    assert_eq!(database.take_paid_bytes(), 0);
}
