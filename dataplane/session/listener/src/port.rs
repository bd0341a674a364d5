//! Serves a front end's port. Its connections share the HTTP port's event loops and connection limit.

use super::{MessageLimits, Socket};
use crate::Certificate;
use crate::connections::{self, Connections, Loops, RawService, Upgraded};
use futures::FutureExt;
use futures::future::BoxFuture;
use orion_core::traffic::Traffic;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

/// A protocol with its own port.
pub trait Protocol: Send + Sync + 'static {
    /// Serves a connection. The future is dropped if the client is too slow, or is evicted while it is idle.
    fn serve(self: Arc<Self>, socket: Socket) -> BoxFuture<'static, ()>;

    /// Where its connections are counted.
    fn traffic(&self) -> Option<&'static Traffic> {
        None
    }

    /// Tells a client that the node has too many connections. This may take two seconds.
    fn refuse(self: Arc<Self>, socket: Socket, message: String) -> BoxFuture<'static, ()>;
}

/// What the connections of a port need from their server.
#[derive(Clone)]
pub struct Port {
    /// The limits on what a client sends.
    pub messages: MessageLimits,
    /// With a certificate that is not optional, a protocol must start TLS before it reads a token.
    pub certificate: Option<Certificate>,
    /// The table of all client connections.
    pub connections: Arc<Connections>,
    /// The event loops.
    pub loops: Arc<Loops>,
}

impl Port {
    /// Serves `protocol` until `stop`, and returns when its last connection has closed.
    pub fn serve(
        self,
        listener: TcpListener,
        protocol: Arc<dyn Protocol>,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let (connections, loops) = (Arc::clone(&self.connections), Arc::clone(&self.loops));
            let (messages, certificate) = (self.messages, self.certificate);
            let serve = move |connection: Upgraded, client: Option<IpAddr>, refusal: Option<String>| {
                let socket = Socket::new(connection, client, certificate.clone(), &messages);
                match refusal {
                    None => {
                        let connected = protocol.traffic().map(Traffic::connect);
                        Arc::clone(&protocol)
                            .serve(socket)
                            .map(|()| drop(connected))
                            .boxed()
                    }
                    Some(message) => Arc::clone(&protocol).refuse(socket, message),
                }
            };
            connections::accept_all(listener, RawService(Arc::new(serve)), connections, loops, stop).await;
        })
    }
}
