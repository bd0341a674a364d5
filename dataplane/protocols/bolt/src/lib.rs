//! Neo4j's protocol Bolt for Orion's databases.
//!
//! A `connection` agrees on a `version`, cuts its input into messages (`frames`) and reads their
//! `packstream`. It sends each query as a `call` to the node that has the database. There the `query` runs as
//! a procedure, and writes its records as the client will read them. The connection hands those out as the
//! client pulls.

mod call;
mod connection;
mod error;
mod frames;
mod packstream;
mod query;
mod version;

pub use packstream::decode;

use connection::Connection;
use futures::future::BoxFuture;
use orion_core::traffic::{BOLT, Traffic};
use orion_listener::{Protocol, Socket};
use orion_session::Gateway;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

/// A node's Bolt front end.
pub struct Server {
    gateway: Gateway,
    next_connection_id: AtomicU64,
}

impl Server {
    /// Creates the front end.
    pub fn new(gateway: Gateway) -> Arc<Server> {
        Arc::new(Server {
            gateway,
            next_connection_id: AtomicU64::new(1),
        })
    }
}

impl Protocol for Server {
    fn traffic(&self) -> Option<&'static Traffic> {
        Some(&BOLT)
    }

    fn serve(self: Arc<Self>, socket: Socket) -> BoxFuture<'static, ()> {
        Box::pin(Connection::serve(self, socket, None))
    }

    fn refuse(self: Arc<Self>, socket: Socket, message: String) -> BoxFuture<'static, ()> {
        Box::pin(Connection::serve(self, socket, Some(message)))
    }
}
