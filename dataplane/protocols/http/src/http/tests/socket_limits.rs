//! Tests of sockets whose clients misbehave.

use super::client::until;
use super::fixture::{plain, serve, serve_within};
use super::socket_client::{Socket, execute};
use crate::auth::Auth;
use crate::http::connections::Limits;
use crate::http::{HttpSettings, Pace};
use futures::SinkExt;
use orion_api::Code;
use serde_json::json;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tungstenite::Message;

const SHORT: Pace = Pace {
    stall: Duration::from_millis(200),
    bytes_per_second: 1 << 20,
};

#[tokio::test]
async fn bad_frames_and_messages_close_only_their_socket() {
    let settings = HttpSettings {
        body_bytes_max: 1 << 20,
        body_pace: SHORT,
        ..HttpSettings::default()
    };
    let server = serve(settings, Auth::Disabled).await;
    let mut bystander = Socket::ready(&server, "hrana3").await;
    let text = |payload: &[u8]| [&[0x81, 0x80 | payload.len() as u8, 0, 0, 0, 0], payload].concat();
    let huge = [&[0x81, 0xff][..], &(1_u64 << 40).to_be_bytes(), &[0; 4]].concat();
    for (bytes, code, reason) in [
        (huge, 1009, "larger than the limit of 1048576 bytes"),
        (vec![0x80, 0x80, 0, 0, 0, 0], 1002, "out of order"),
        (
            text(b"{\"type\":\"hello\"}")[..10].to_vec(),
            1008,
            "did not arrive in time",
        ),
        (text(b"{\"type\":"), 1007, "malformed message"),
        (text(b"\"\xff\""), 1007, "malformed message"),
        (
            text(br#"{"type":"request","request_id":1}"#),
            1007,
            "missing field `request`",
        ),
    ] {
        let mut socket = Socket::ready(&server, "hrana3").await;
        socket.stream.get_mut().write_all(&bytes).await.expect("sent");
        let closed = socket.closed().await;
        assert!(closed.0 == code && closed.1.contains(reason), "{closed:?}");
        assert_eq!(bystander.run(1, "SELECT 1").await, "1");
    }
    assert_eq!(server.http.bodies.used(), 0);
}

#[tokio::test]
async fn a_socket_gets_little_before_its_hello() {
    let server = serve_within(Limits {
        head: Duration::from_millis(300),
        ..Limits::default()
    })
    .await;
    let connect = async || Socket::connect(&server, "/app", &[]).await.expect("upgraded");
    let mut socket = connect().await;
    socket.feed(json!({"type": "open_stream", "stream_id": 1})).await;
    assert_eq!(socket.closed().await.0, 1002);
    let mut socket = connect().await;
    socket.send(" ".repeat(20 << 10).into()).await;
    assert_eq!(socket.closed().await.0, 1009);
    let _silent = connect().await;
    until("it times out", || {
        server.connections.counters().slow.load(Relaxed) == 1
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_socket_that_is_not_read_holds_bounded_memory() {
    let server = serve_within(Limits {
        reply: Pace {
            stall: Duration::from_secs(2),
            ..SHORT
        },
        ..Limits::default()
    })
    .await;
    let mut socket = Socket::ready(&server, "hrana3").await;
    for _ in 0..400 {
        socket.feed(execute(1, "SELECT zeroblob(1000000)")).await;
    }
    socket.stream.flush().await.expect("sent");
    let (replies, most) = (server.http.service.replies(), std::cell::Cell::new(0));
    until("it is disconnected", || {
        most.set(most.get().max(replies.used()));
        server.connections.counters().slow.load(Relaxed) == 1
    })
    .await;
    assert!((1..4 << 20).contains(&most.get()), "{}", most.get());
    assert_eq!((replies.used(), server.http.bodies.used()), (0, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_message_and_a_ping_are_answered() {
    let server = plain().await;
    let mut socket = Socket::ready(&server, "hrana3").await;
    let text = "é".repeat(1 << 20);
    let echo = json!({"type": "execute", "stream_id": 1, "stmt": {"sql": "SELECT ?", "args": [text]}});
    assert!(socket.request(echo).await["response"]["result"]["rows"][0][0]["value"] == text);
    socket.send(Message::Ping("there?".into())).await;
    assert_eq!(socket.next().await, Message::Pong("there?".into()));
}

#[tokio::test]
async fn a_stored_text_counts_toward_the_size_of_each_request_that_uses_it() {
    let settings = HttpSettings {
        body_bytes_max: 1 << 20,
        ..HttpSettings::default()
    };
    let server = serve(settings, Auth::Disabled).await;
    let mut socket = Socket::ready(&server, "hrana2").await;
    let sql = format!("SELECT '{}'", "a".repeat(50_000));
    socket
        .request(json!({"type": "store_sql", "sql_id": 1, "sql": sql}))
        .await;
    let steps = vec![json!({"stmt": {"sql_id": 1}}); 100];
    let batch = json!({"type": "batch", "stream_id": 1, "batch": {"steps": steps}});
    assert_eq!(
        socket.request(batch).await["error"]["code"],
        Code::RequestTooLarge.as_str()
    );
}

#[tokio::test]
async fn an_idle_socket_outlives_the_idle_timeout_of_connections() {
    let idle = Duration::from_millis(200);
    let server = serve_within(Limits {
        idle,
        ..Limits::default()
    })
    .await;
    let mut socket = Socket::ready(&server, "hrana3").await;
    let _plain = super::client::Client::connect(&server).await;
    until("the other one is closed", || {
        server.connections.counters().idle.load(Relaxed) > 0
    })
    .await;
    assert_eq!(socket.run(1, "SELECT 1").await, "1");
}
