//! MySQL's wire protocol for Orion's databases. The SQL is in MySQL's dialect, which `orion-sql-compiler` types.
//!
//! - `wire` reads and writes packets, and `handshake` negotiates TLS and logs the client in.
//! - `connection` handles the commands, and `prepared` holds prepared statements and decodes their
//!   parameters. `local` is a connection without a socket.
//! - `executor` keeps the transaction state, the named locks and the `variables`, and runs statements on a
//!   stream of `orion-sql-executor`.
//! - `rows` encodes results, `counts` computes what an OK packet reports, and `error` has MySQL's error
//!   numbers.
//!
//! The protocol is written here because the crates for it own the socket, and panic on malformed parameters.

mod connection;
mod counts;
mod error;
mod executor;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
mod handshake;
mod local;
mod prepared;
mod rows;
mod variables;
mod wire;

pub use local::LocalConnection;

use futures::future::BoxFuture;
use orion_listener::{Protocol, Socket};
use orion_session::Gateway;
use orion_session::cancel::Registry;
use orion_sql_compiler::Schema;
use orion_sql_executor::{Caches, Error, state};
use std::sync::Arc;
use wire::Wire;

/// The MySQL front end of a node.
pub struct Server {
    gateway: Gateway,
    registry: Arc<Registry>,
    actions: Arc<orion_actions::Server>,
    caches: Arc<Caches<()>>,
}

impl Server {
    /// Creates the front end.
    pub fn new(
        gateway: Gateway,
        registry: Arc<Registry>,
        actions: Arc<orion_actions::Server>,
    ) -> Arc<Server> {
        Arc::new(Server {
            gateway,
            registry,
            actions,
            caches: Caches::new(Schema::for_mysql),
        })
    }
}

impl Protocol for Server {
    fn traffic(&self) -> Option<&'static orion_core::traffic::Traffic> {
        Some(&orion_core::traffic::MYSQL)
    }

    fn serve(self: Arc<Self>, socket: Socket) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let mut wire = Wire::new(socket);
            let ended = connection::serve(&mut wire, &self).await;
            wire.close(ended.err()).await;
        })
    }

    fn refuse(self: Arc<Self>, socket: Socket, message: String) -> BoxFuture<'static, ()> {
        Box::pin(Wire::new(socket).close(Some(Error::new(state::TOO_MANY_CONNECTIONS, message))))
    }
}
