//! A [`Port`] whose requests the test answers.

use super::{Answered, Connections, Limits, Loops, RelayStreams, Routes, serve};
use axum::body::{Body, to_bytes};
use bytes::Bytes;
use http::request::Parts;
use http::{Request, Response};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

pub(super) struct Port {
    pub address: SocketAddr,
    pub connections: Arc<Connections>,
    /// A request to `/wait` hands over the sender of its reply.
    pub waiting: mpsc::UnboundedReceiver<oneshot::Sender<Response<Body>>>,
    pub stop: CancellationToken,
    pub serving: JoinHandle<()>,
}

/// Any other request gets its body back, behind the word "simple" or "general".
#[derive(Clone)]
struct Echo {
    waiting: mpsc::UnboundedSender<oneshot::Sender<Response<Body>>>,
    streams: Option<Arc<RelayStreams>>,
}

impl Port {
    pub(super) async fn start(limits: Limits, streams: Option<RelayStreams>) -> Port {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("bound");
        let (sender, waiting) = mpsc::unbounded_channel();
        let routes = Echo {
            waiting: sender,
            streams: streams.map(Arc::new),
        };
        let connections = Connections::new(limits);
        let stop = CancellationToken::new();
        let loops = Arc::new(Loops::none());
        let serving = tokio::spawn(serve(
            listener,
            routes,
            Arc::clone(&connections),
            loops,
            stop.clone(),
        ));
        Port {
            address,
            connections,
            waiting,
            stop,
            serving,
        }
    }

    pub(super) async fn next_waiter(&mut self) -> oneshot::Sender<Response<Body>> {
        self.waiting.recv().await.expect("a request arrives")
    }
}

impl Echo {
    async fn wait(&self) -> Response<Body> {
        let (sender, reply) = oneshot::channel();
        self.waiting.send(sender).expect("the test waits");
        reply.await.expect("the test lets this handler panic")
    }
}

impl Routes for Echo {
    async fn answer(&self, request: Request<Body>) -> Response<Body> {
        if let Some(streams) = self
            .streams
            .as_ref()
            .filter(|_| RelayStreams::is_handshake(&request))
        {
            return streams.accept(self.clone(), None);
        }
        if request.uri() == "/wait" {
            return self.wait().await;
        }
        let body = to_bytes(request.into_body(), usize::MAX).await.expect("a body");
        Response::new([b"general ", &body[..]].concat().into())
    }

    fn is_simple(&self, head: &Parts) -> bool {
        head.uri != "/general"
    }

    async fn answer_simple(&self, head: &Parts, body: Bytes) -> Answered {
        if head.uri != "/wait" {
            return Answered::Json([b"simple ", &body[..]].concat());
        }
        Answered::Other(self.wait().await)
    }
}
