//! The HTTP port of a real node. Nothing here is generic, so the handlers are compiled in this crate.

use super::{Dispatcher, Http, Loopback, Observer, insights, replica, router, usage};
use axum::Router;
use futures::future::{BoxFuture, FutureExt};
use orion_engine::node::Node;
use orion_listener::{Listener, Port, connections};
use orion_session::{Gateway, NodeDatabases};
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

/// What the HTTP port serves.
pub struct Server {
    /// The node behind it.
    pub node: Arc<Node>,
    /// The state of the handlers.
    pub http: Arc<Http<NodeDatabases>>,
    /// The session layer.
    pub gateway: Gateway,
    /// The routes of other crates.
    pub others: Router,
    /// The in-process client that some of those routes use.
    pub loopback: Arc<Loopback<NodeDatabases>>,
}

impl Server {
    /// Serves the node's peers and the in-process client at once. The future serves `listener` until `stop`,
    /// and ends when its last connection has closed.
    pub fn start(self, listener: TcpListener, port: Port, stop: CancellationToken) -> BoxFuture<'static, ()> {
        let Server {
            node,
            http,
            gateway,
            others,
            loopback,
        } = self;
        let others = others
            .merge(replica::router(Arc::clone(&http)))
            .merge(usage::router(Arc::clone(&node)))
            .merge(insights::router(Arc::clone(&http), Arc::clone(&node)));
        let mut router = router(Arc::clone(&http), others);
        if let Some(observer) = gateway.observer() {
            router = Arc::new(Observer(Arc::clone(observer))).instrument(router);
        }
        let dispatcher = Dispatcher::with_gateway(http, router, gateway);
        if let Some(peers) = node.peers() {
            peers.set_router(dispatcher.for_peers());
        }
        loopback.connect(&dispatcher);
        let certificate = port.certificate;
        let listener = Listener {
            listener,
            certificate,
        };
        connections::serve(listener, dispatcher, port.connections, port.loops, stop).boxed()
    }
}
