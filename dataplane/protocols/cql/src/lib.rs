//! Cassandra's native protocol and its language CQL, for Orion's databases. A keyspace is a database.
//!
//! The `front` reads frames, parses their statements (`syntax`), and answers for the system tables. It sends
//! all other statements as `job`s to the node that has their database. There `statements` runs them on the
//! `row`s of a `table`, which the `store` keeps in an ordinary table. A value is the bytes that the protocol
//! has for its `types`.

mod error;
mod front;
mod job;
mod row;
mod statements;
mod store;
mod syntax;
mod table;
#[cfg(test)]
mod tests;
mod types;
mod wire;

use front::{Connection, Prepared};
use futures::future::BoxFuture;
use orion_api::client::Client;
use orion_core::traffic::{CQL, Traffic};
use orion_listener::{Protocol, Socket};
use orion_session::Gateway;
use std::sync::Arc;

/// A node's CQL front end.
pub struct Server {
    gateway: Gateway,
    /// Reaches this server's admin API, without a token.
    client: Client,
    prepared: Prepared,
}

impl Server {
    /// Creates the front end. `client` reaches this server, without a token.
    pub fn new(gateway: Gateway, client: Client) -> Arc<Server> {
        Arc::new(Server {
            gateway,
            client,
            prepared: Prepared::default(),
        })
    }
}

impl Protocol for Server {
    fn traffic(&self) -> Option<&'static Traffic> {
        Some(&CQL)
    }

    fn serve(self: Arc<Self>, socket: Socket) -> BoxFuture<'static, ()> {
        Box::pin(Connection::serve(self, socket, None))
    }

    fn refuse(self: Arc<Self>, socket: Socket, message: String) -> BoxFuture<'static, ()> {
        Box::pin(Connection::serve(self, socket, Some(message)))
    }
}

/// Parses the body of a request and its statements, for a fuzzer. Returns whether they are valid.
pub fn is_valid_request(opcode: u8, body: &[u8]) -> bool {
    job::Job::read(opcode, &bytes::Bytes::copy_from_slice(body), &Prepared::default()).is_ok()
}
