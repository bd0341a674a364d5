//! Redis's protocol for Orion's databases.
//!
//! A `connection` parses requests (`resp`), and collects the data commands that have arrived into a `batch`.
//! A batch is one SQL transaction, in which the `commands` work on ordinary tables (`store`). If it must run
//! on another node, it is sent to that node's `routes`. Scripts (`lua`) run inside a batch. Messages
//! (`pubsub`) are not stored.

mod batch;
mod commands;
mod connection;
mod error;
mod expiry;
mod geohash;
mod glob;
mod hyperloglog;
mod lua;
mod number;
mod pubsub;
mod resp;
mod routes;
mod store;
mod waiters;

pub use resp::{Malformed, Parser, Request};

use connection::{Connection, Gatherings};
use error::Error;
use expiry::Sweeper;
use futures::future::BoxFuture;
use orion_core::tasks::Tasks;
use orion_engine::node::Node;
use orion_listener::{Protocol, Socket};
use orion_session::Gateway;
use pubsub::{Hub, Members};
use std::sync::Arc;
use std::sync::atomic::AtomicI64;
use std::time::Instant;
use waiters::Waiters;

/// A node's Redis front end.
pub struct Server {
    gateway: Gateway,
    gatherings: Gatherings,
    hub: Arc<Hub>,
    members: Arc<Members>,
    proxies: Arc<pubsub::remote::Proxies>,
    sweeper: Arc<Sweeper>,
    waiters: Arc<Waiters>,
    next_client_id: AtomicI64,
    started: Instant,
}

impl Server {
    /// Creates the front end. It starts tasks only once it is used.
    pub fn start(gateway: Gateway, node: Arc<Node>, tasks: Tasks) -> Arc<Server> {
        Arc::new(Server {
            gateway,
            gatherings: Gatherings::default(),
            hub: Arc::default(),
            sweeper: Sweeper::new(Arc::clone(&node.databases), tasks.clone()),
            members: Members::new(&node, tasks),
            proxies: Arc::default(),
            waiters: Arc::default(),
            next_client_id: AtomicI64::new(1),
            started: Instant::now(),
        })
    }
}

impl Protocol for Server {
    fn traffic(&self) -> Option<&'static orion_core::traffic::Traffic> {
        Some(&orion_core::traffic::REDIS)
    }

    fn serve(self: Arc<Self>, mut socket: Socket) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            if socket.accept_tls(None).await.is_ok() {
                Connection::new(self, socket).serve().await;
            }
        })
    }

    fn refuse(self: Arc<Self>, mut socket: Socket, message: String) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            if socket.accept_tls(None).await.is_ok() {
                let error = Error::new(format!("max number of clients reached: {message}"));
                Connection::new(self, socket).close(error.into()).await;
            }
        })
    }
}
