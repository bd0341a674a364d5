//! How calls get to a peer: over connections, which are made when they are needed. A simulation of several nodes has another
//! way ([`Dial`]): the same calls, without a network under them.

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

/// A connection with calls under way is probed so often, and is lost without an answer in its [time](Caller::peer_timeout): TCP alone would wait
/// for minutes for a peer that was cut off. Connections for requests are probed also while idle, so that none is sent
/// where nobody can say whether it arrived; those of Raft have heartbeats.
const PROBE: Duration = Duration::from_millis(500);

/// What may be under way of one answer before it is taken, and of all together: one that nobody reads holds up no other.
const ANSWER_WINDOW: u32 = 64 << 10;
const WINDOW: u32 = (1 << 31) - 1;

/// What a connection is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Traffic {
    /// Of Raft: its threads.
    Raft,
    /// Of clients.
    Requests,
}

/// Makes ways to peers.
pub trait Dial: Send + Sync {
    /// A way to whoever is at `address`. Nothing is connected yet.
    fn dial(&self, address: &str, traffic: Traffic) -> Result<Transport, Error>;

    /// Whether this node has no certificates, and who is at `address` asks for one.
    fn lacks_tls<'a>(&'a self, _address: &'a str) -> BoxFuture<'a, bool> {
        futures::future::ready(false).boxed()
    }
}

/// Calls take this way.
#[derive(Clone)]
pub enum Transport {
    /// Over a connection of its own.
    Connection(Channel),
    #[cfg(any(test, feature = "testing"))]
    Simulated(std::sync::Arc<dyn Simulated>),
}

impl std::fmt::Debug for Transport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Way")
    }
}

/// A way through a simulated network.
#[cfg(any(test, feature = "testing"))]
pub trait Simulated: Send + Sync {
    /// Carries a call there and its answer back.
    fn call(&self, request: Request<Body>) -> BoxFuture<'static, Result<Response<Body>, CallError>>;
}

/// Why a call did not come through, below what a peer says.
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

/// Ways over the network.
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
            // Answers to calls that were taken back count as errors. By default 1,024 in a connection's life end it, with the writes of all
            // clients who have not hung up. Tested by `answers_to_calls_that_were_taken_back_end_no_connection`.
            .http2_max_local_error_reset_streams(None)
            .http2_keep_alive_interval(PROBE)
            .keep_alive_timeout(self.caller.peer_timeout);
        let (threads, endpoint) = match traffic {
            Traffic::Raft => (&self.threads.raft, endpoint),
            Traffic::Requests => (&self.threads.requests, endpoint.keep_alive_while_idle(true)),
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
