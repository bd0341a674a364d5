//! The [`Transport`] that carries calls to a peer.
//!
//! In production it is an HTTP/2 connection that is opened on demand. A scene supplies its
//! own [`Dial`], which delivers the same calls without a network.

use super::{Caller, Error, Threads};
use futures::future::{BoxFuture, Either};
use futures::{FutureExt, TryFutureExt};
use http::{Request, Response};
use std::task::{Context, Poll};
use std::time::Duration;
use tonic::body::Body;
use tonic::transport::channel::ResponseFuture;
use tonic::transport::{Channel, Endpoint};
use tower::Service;

/// Ping interval of a connection with calls in flight. The connection is closed if a ping exceeds
/// [`Caller::peer_timeout`], since TCP alone takes minutes to detect a partition. Request connections are
/// also pinged while idle, so that a request is not sent into a dead connection with an unknown outcome.
/// Raft's connections have heartbeats instead.
const PROBE: Duration = Duration::from_millis(500);

/// Flow-control windows of one response and of the connection, sized so that an unread response blocks no
/// other.
const ANSWER_WINDOW: u32 = 64 << 10;
const WINDOW: u32 = (1 << 31) - 1;

/// The standing stream carries the replies of all clients, and is always read.
const BATCHES_WINDOW: u32 = 4 << 20;

/// What a connection is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Traffic {
    /// Raft messages, handled on Raft's runtime.
    Raft,
    /// Forwarded client requests and other bulk traffic.
    Requests,
    /// The standing stream for small forwarded requests.
    Batches,
}

/// Creates transports to peers.
pub trait Dial: Send + Sync {
    /// Creates a transport to `address` without connecting yet.
    fn dial(&self, address: &str, traffic: Traffic) -> Result<Transport, Error>;

    /// Whether the peer at `address` requires TLS while this node has no certificates.
    fn lacks_tls<'a>(&'a self, _address: &'a str) -> BoxFuture<'a, bool> {
        futures::future::ready(false).boxed()
    }
}

/// Carries calls to one peer.
#[derive(Clone)]
pub enum Transport {
    /// A dedicated HTTP/2 connection.
    Connection(Channel),
    /// A simulated network, for tests.
    #[cfg(any(test, feature = "testing"))]
    Simulated(std::sync::Arc<dyn Simulated>),
}

impl std::fmt::Debug for Transport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Transport")
    }
}

/// A transport over a simulated network.
#[cfg(any(test, feature = "testing"))]
pub trait Simulated: Send + Sync {
    /// Carries a call there and its answer back.
    fn call(&self, request: Request<Body>) -> BoxFuture<'static, Result<Response<Body>, CallError>>;
}

/// A transport-level failure, as opposed to an error that the peer returned.
pub type CallError = Box<dyn std::error::Error + Send + Sync>;

fn boxed(error: tonic::transport::Error) -> CallError {
    error.into()
}

impl Service<Request<Body>> for Transport {
    type Response = Response<Body>;
    type Error = CallError;
    type Future = Either<
        futures::future::MapErr<ResponseFuture, fn(tonic::transport::Error) -> CallError>,
        BoxFuture<'static, Result<Response<Body>, CallError>>,
    >;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), CallError>> {
        match self {
            Transport::Connection(channel) => channel.poll_ready(cx).map_err(boxed),
            #[cfg(any(test, feature = "testing"))]
            Transport::Simulated(_) => Poll::Ready(Ok(())),
        }
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        match self {
            Transport::Connection(channel) => {
                let boxed: fn(tonic::transport::Error) -> CallError = boxed;
                channel.call(request).map_err(boxed).left_future()
            }
            #[cfg(any(test, feature = "testing"))]
            Transport::Simulated(transport) => transport.call(request).right_future(),
        }
    }
}

/// Creates transports over the real network.
pub(super) struct Connections {
    pub(super) caller: Caller,
    pub(super) threads: Threads,
}

impl Dial for Connections {
    fn dial(&self, address: &str, traffic: Traffic) -> Result<Transport, Error> {
        let unusable = |error: tonic::transport::Error| Error::Call {
            address: address.to_owned(),
            detail: orion_core::error_chain::text(&error),
        };
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(unusable)?
            .initial_stream_window_size(ANSWER_WINDOW)
            .initial_connection_window_size(WINDOW)
            // Responses to cancelled calls count as errors. By default, 1,024 of them close the connection
            // and fail all other clients' writes. Tested by
            // `answers_to_cancelled_calls_end_no_connection`.
            .http2_max_local_error_reset_streams(None)
            .http2_keep_alive_interval(PROBE)
            .keep_alive_timeout(self.caller.peer_timeout);
        let (threads, endpoint) = match traffic {
            Traffic::Raft => (&self.threads.raft, endpoint),
            Traffic::Requests => (&self.threads.requests, endpoint.keep_alive_while_idle(true)),
            Traffic::Batches => (
                &self.threads.requests,
                endpoint
                    .keep_alive_while_idle(true)
                    .initial_stream_window_size(BATCHES_WINDOW),
            ),
        };
        // A connection belongs to the threads that made it.
        let _on_these = threads.enter();
        let channel = endpoint.connect_with_connector_lazy(self.caller.service());
        Ok(Transport::Connection(channel))
    }

    fn lacks_tls<'a>(&'a self, address: &'a str) -> BoxFuture<'a, bool> {
        async move {
            let (None, Ok(to)) = (&self.caller.tls, format!("http://{address}").parse()) else {
                return false;
            };
            let answer = tokio::time::timeout(self.caller.handshake(), self.caller.is_tls_wanted(to)).await;
            matches!(answer, Ok(Ok(true)))
        }
        .boxed()
    }
}
