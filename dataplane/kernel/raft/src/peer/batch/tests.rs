//! Tests of the standing stream between two peers on loopback.

use crate::peer::testing::peer;
use crate::peer::{ForwardError, Link, Peers, forward_request};
use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::routing::post;
use futures::future::join_all;
use http::{Request, Response};
use orion_api::NodeId;
use orion_testkit::wait::until;
use std::sync::Arc;
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio_util::sync::DropGuard;

struct Pair {
    link: Arc<Link>,
    leader: Arc<Peers>,
    /// A request to `/wait` hands over a sender, and replies with the bytes that the test sends.
    waiting: Mutex<mpsc::UnboundedReceiver<oneshot::Sender<Bytes>>>,
    _running: ([DropGuard; 2], tempfile::TempDir),
}

type Call = JoinHandle<Result<Response<Body>, ForwardError>>;

impl Pair {
    async fn start() -> Pair {
        let dir = tempfile::tempdir().expect("a folder");
        let (follower, _, stop_follower) = peer(1, dir.path(), None).await;
        let (leader, address, stop_leader) = peer(2, dir.path(), None).await;
        let (arrived, waiting) = mpsc::unbounded_channel();
        let wait = async move || {
            let (sender, reply) = oneshot::channel::<Bytes>();
            arrived.send(sender).expect("the test waits");
            reply.await.expect("the test lets this handler panic")
        };
        leader.set_router(
            Router::new()
                .route("/wait", post(wait))
                .fallback(async |body: Bytes| body),
        );
        follower.links.learn_from_itself(NodeId(2), &address);
        let pair = Pair {
            link: follower.links.to(NodeId(2)).expect("known"),
            leader,
            waiting: Mutex::new(waiting),
            _running: ([stop_follower, stop_leader], dir),
        };
        pair.open().await;
        pair
    }

    async fn open(&self) {
        self.echo("without a stream".into()).await;
        until("the stream is open", || self.link.batches.is_open()).await;
    }

    fn send(&self, path: &str, body: String) -> Call {
        let request = Request::post(path).body(Body::from(body)).expect("a request");
        let link = Arc::clone(&self.link);
        tokio::spawn(async move { forward_request(&link, request).await })
    }

    async fn echo(&self, text: String) {
        assert_eq!(content(self.send("/", text.clone())).await, text);
    }

    async fn wait(&self) -> (Call, oneshot::Sender<Bytes>) {
        let call = self.send("/wait", String::new());
        (call, self.waiting.lock().await.recv().await.expect("it arrives"))
    }
}

async fn content(call: Call) -> Bytes {
    let reply = call.await.expect("no panic").expect("a reply");
    to_bytes(reply.into_body(), usize::MAX).await.expect("a body")
}

#[tokio::test]
async fn each_request_gets_its_own_reply_while_another_waits() {
    let pair = Pair::start().await;
    let (slow, reply) = pair.wait().await;
    // The largest of these bodies need a call of their own.
    join_all((0..300).map(|number: usize| pair.echo(number.to_string().repeat(20 * number)))).await;
    reply.send("late".into()).expect("it still waits");
    assert_eq!(content(slow).await, "late");
}

#[tokio::test]
async fn a_large_reply_stays_with_the_peer_and_delays_no_other() {
    let (pair, large) = (Pair::start().await, Bytes::from(vec![7; 16 << 20]));
    let (call, reply) = pair.wait().await;
    reply.send(large.clone()).expect("it waits");
    until("the head arrives", || call.is_finished()).await;
    pair.echo("small".into()).await;
    assert!(!large.is_unique());
    assert!(content(call).await == large);
    until("the reply is released", || {
        large.is_unique() && pair.leader.forwarded.is_empty()
    })
    .await;
}

#[tokio::test]
async fn a_request_is_cancelled_when_its_client_leaves() {
    let pair = Pair::start().await;
    let (call, reply) = pair.wait().await;
    call.abort();
    until("the handler is dropped", || reply.is_closed()).await;
    pair.echo("next".into()).await;
}

#[tokio::test]
async fn a_broken_stream_leaves_the_outcome_unknown_and_is_opened_again() {
    let pair = Pair::start().await;
    let (call, reply) = pair.wait().await;
    pair.link.batches.break_stream();
    assert!(matches!(call.await, Ok(Err(ForwardError::Broken(..)))));
    until("the handler is dropped", || reply.is_closed()).await;
    pair.open().await;
    pair.echo("with a new stream".into()).await;
}

#[tokio::test]
async fn a_panic_fails_only_its_own_request() {
    let pair = Pair::start().await;
    let ((panics, never), (call, reply)) = (pair.wait().await, pair.wait().await);
    drop(never);
    assert!(matches!(panics.await, Ok(Err(ForwardError::Broken(..)))));
    reply.send("fine".into()).expect("it waits");
    assert_eq!(content(call).await, "fine");
}

#[tokio::test]
async fn a_stopping_peer_finishes_its_requests_and_refuses_new_ones() {
    let (pair, large) = (Pair::start().await, Bytes::from(vec![7; 1 << 20]));
    let (call, reply) = pair.wait().await;
    let mut stopping = std::pin::pin!(pair.leader.finish_forwarded());
    assert!(futures::poll!(&mut stopping).is_pending());
    let refused = pair.send("/", "new".into()).await;
    assert!(matches!(refused, Ok(Err(ForwardError::NotSent(..)))));
    reply.send(large.clone()).expect("it waits");
    assert!(content(call).await == large);
    stopping.await;
}
