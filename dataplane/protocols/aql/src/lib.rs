//! ArangoDB's HTTP API and its language AQL, for Orion's databases.
//!
//! The `front` reads a request, and sends it as a `call` to the node that has its database. There the `api`
//! answers it in one transaction, on the collections and graphs of the `store`. A `query` is compiled to the
//! operators of `orion-graph`. What is left of its result waits among the `cursors` of the database's leader.

mod api;
mod call;
mod cursors;
mod error;
mod front;
mod json;
mod query;
mod store;
#[cfg(test)]
mod tests;
mod value;

use cursors::Cursors;
use futures::future::BoxFuture;
use orion_api::client::Client;
use orion_core::traffic::{AQL, Traffic};
use orion_listener::{Protocol, Socket};
use orion_session::Gateway;
use std::sync::Arc;

/// A node's AQL front end.
pub struct Server {
    gateway: Gateway,
    /// Reaches this server's admin API, without a token.
    client: Client,
    cursors: Arc<Cursors>,
}

impl Server {
    /// Creates the front end. `client` reaches this server, without a token.
    pub fn new(gateway: Gateway, client: Client) -> Arc<Server> {
        Arc::new(Server {
            gateway,
            client,
            cursors: Arc::default(),
        })
    }
}

impl Protocol for Server {
    fn traffic(&self) -> Option<&'static Traffic> {
        Some(&AQL)
    }

    fn serve(self: Arc<Self>, socket: Socket) -> BoxFuture<'static, ()> {
        Box::pin(front::serve(self, socket, None))
    }

    fn refuse(self: Arc<Self>, socket: Socket, message: String) -> BoxFuture<'static, ()> {
        Box::pin(front::serve(self, socket, Some(message)))
    }
}

/// Parses a query and runs it without parameters, for a fuzzer. Returns whether that has succeeded.
pub fn is_valid_query(text: &str, context: &mut orion_graph::Context<'_>) -> bool {
    query::parse(text)
        .and_then(|parsed| query::run(&parsed, &Default::default(), context, &mut |_, _| Ok(())))
        .is_ok()
}
