//! Tests of both ends of a relay stream.

use super::RelayStreams;
use crate::connections::Limits;
use crate::connections::fixture::Port;
use axum::body::{Body, to_bytes};
use bytes::Bytes;
use futures::future::join_all;
use futures::stream;
use http::{Request, Response, StatusCode};
use orion_api::{DatabaseId, client};
use orion_session::forward::{Redirect, Relays};
use orion_testkit::wait::until;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

type Call = JoinHandle<Result<Response<Body>, client::Error>>;

struct Pair {
    port: Port,
    relays: Arc<Relays>,
    /// The requests that run on streams.
    running: Arc<AtomicUsize>,
}

impl Pair {
    async fn with(streams: Option<RelayStreams>) -> Pair {
        Pair {
            running: streams
                .as_ref()
                .map(|streams| Arc::clone(&streams.running))
                .unwrap_or_default(),
            port: Port::start(Limits::default(), streams).await,
            relays: Arc::new(Relays::new(None)),
        }
    }

    async fn start() -> Pair {
        let mut pair = Pair::with(Some(RelayStreams::default())).await;
        pair.open().await;
        pair
    }

    /// Sends requests until one takes the stream.
    async fn open(&mut self) {
        for _ in 0..1000 {
            let (call, waiter) = self.wait().await;
            let is_streamed = self.running.load(Relaxed) > 0;
            waiter.send(Response::default()).expect("it waits");
            content(call).await;
            if is_streamed {
                return;
            }
        }
        panic!("no stream was opened");
    }

    fn send(&self, path: &str, body: String) -> Call {
        let request = Request::post(path).body(Body::from(body)).expect("a request");
        let relays = Arc::clone(&self.relays);
        let to = Redirect {
            id: DatabaseId::random(),
            name: "app".to_owned(),
            group: "other".parse().expect("a name"),
            url: format!("http://{}", self.port.address),
            ca: None,
        };
        tokio::spawn(async move { relays.send(&to, request).await })
    }

    async fn echo(&self, text: String) {
        assert!(
            content(self.send("/", text.clone()))
                .await
                .ends_with(format!(" {text}").as_bytes())
        );
    }

    async fn wait(&mut self) -> (Call, oneshot::Sender<Response<Body>>) {
        (self.send("/wait", String::new()), self.port.next_waiter().await)
    }
}

async fn reply(call: Call) -> Response<Body> {
    call.await.expect("no panic").expect("a reply")
}

async fn content(call: Call) -> Bytes {
    to_bytes(reply(call).await.into_body(), usize::MAX)
        .await
        .expect("a body")
}

#[tokio::test]
async fn each_relayed_request_gets_its_own_reply_while_another_waits() {
    let mut pair = Pair::start().await;
    let connections = pair.port.connections.count();
    let (slow, waiter) = pair.wait().await;
    join_all((0..300).map(|number: usize| pair.echo(number.to_string()))).await;
    assert_eq!(content(pair.send("/general", "a".into())).await, "general a");
    assert_eq!(
        pair.port.connections.count(),
        connections,
        "they share the stream"
    );
    pair.echo("a body that needs a connection".repeat(2000)).await;
    let late = Response::builder()
        .status(StatusCode::CONFLICT)
        .header("x-a", "b");
    waiter
        .send(late.body("late".into()).expect("a reply"))
        .expect("it waits");
    let (head, body) = reply(slow).await.into_parts();
    assert_eq!(head.status, StatusCode::CONFLICT);
    assert_eq!(head.headers["x-a"], "b");
    assert_eq!(to_bytes(body, usize::MAX).await.expect("a body"), "late");
}

#[tokio::test]
async fn a_server_without_streams_gets_plain_requests() {
    let pair = Pair::with(None).await;
    for number in 0..20 {
        pair.echo(number.to_string()).await;
    }
}

#[tokio::test]
async fn a_large_relayed_reply_waits_for_its_client_and_delays_no_other() {
    let mut pair = Pair::start().await;
    let large = Bytes::from_iter((0..4 << 20).map(|place: u32| (place % 251) as u8));
    let (call, waiter) = pair.wait().await;
    waiter
        .send(Response::new(large.clone().into()))
        .expect("it waits");
    let unread = reply(call).await;
    for number in 0..100 {
        pair.echo(number.to_string()).await;
    }
    assert!(!large.is_unique());
    assert_eq!(unread.headers()["content-length"], large.len().to_string());
    assert!(to_bytes(unread.into_body(), usize::MAX).await.expect("a body") == large);
    until("the reply is released", || large.is_unique()).await;
}

#[tokio::test]
async fn a_relayed_request_or_reply_is_cancelled_when_its_client_leaves() {
    let mut pair = Pair::start().await;
    let (call, waiter) = pair.wait().await;
    call.abort();
    until("the handler is dropped", || waiter.is_closed()).await;
    let large = Bytes::from(vec![7; 4 << 20]);
    let (call, waiter) = pair.wait().await;
    waiter
        .send(Response::new(large.clone().into()))
        .expect("it waits");
    drop(reply(call).await);
    until("the reply is released", || {
        large.is_unique() && pair.running.load(Relaxed) == 0
    })
    .await;
}

#[tokio::test]
async fn a_panic_or_a_broken_body_fails_only_its_own_relayed_request() {
    let mut pair = Pair::start().await;
    let (panics, never) = pair.wait().await;
    let (breaks, waiter) = pair.wait().await;
    drop(never);
    assert!(matches!(panics.await, Ok(Err(client::Error::Lost { .. }))));
    let broken = Body::from_stream(stream::iter([Ok("a"), Err(std::io::Error::other("cut"))]));
    waiter.send(Response::new(broken)).expect("it waits");
    assert!(
        to_bytes(reply(breaks).await.into_body(), usize::MAX)
            .await
            .is_err()
    );
    pair.echo("next".into()).await;
}

#[tokio::test]
async fn a_broken_relay_stream_leaves_the_outcome_unknown() {
    let server = orion_core::cores::runtime("server", 1)
        .build()
        .expect("a runtime");
    let mut pair = server
        .spawn(Pair::with(Some(RelayStreams::default())))
        .await
        .expect("it starts");
    pair.open().await;
    let (call, _waiter) = pair.wait().await;
    server.shutdown_background();
    assert!(matches!(call.await, Ok(Err(client::Error::Lost { .. }))));
}

#[tokio::test]
async fn a_request_beyond_the_limit_of_the_streams_gets_a_connection() {
    let mut pair = Pair::start().await;
    pair.running.fetch_add(super::RUNNING_MAX, Relaxed);
    let (call, waiter) = pair.wait().await;
    assert_eq!(pair.running.load(Relaxed), super::RUNNING_MAX);
    waiter.send(Response::new("done".into())).expect("it waits");
    assert_eq!(content(call).await, "done");
}

#[tokio::test]
async fn a_stopping_server_finishes_its_relayed_requests_and_takes_no_new_ones() {
    let mut pair = Pair::start().await;
    let (call, waiter) = pair.wait().await;
    pair.port.stop.cancel();
    let refusal = loop {
        if let Err(error) = pair.send("/", "new".into()).await.expect("no panic") {
            break error;
        }
    };
    assert!(!matches!(refusal, client::Error::Lost { .. }), "{refusal}");
    waiter.send(Response::new("late".into())).expect("it waits");
    assert_eq!(content(call).await, "late");
    pair.port.serving.await.expect("it ends");
}
