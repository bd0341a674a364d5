//! PostgreSQL's wire protocol for Orion's databases. The SQL is in one of two [`Dialect`]s.
//!
//! - `wire` reads and writes messages, and `startup` negotiates TLS and logs the client in.
//! - `connection` handles simple and extended queries. `prepared` holds their statements and portals.
//!   `local` is a connection without a socket.
//! - `sql` classifies a statement. In SQLite's dialect it also translates the PostgreSQL syntax that drivers
//!   generate, and infers types. `typed` runs PostgreSQL's dialect, and `copy` its COPY.
//! - `executor` keeps the transaction state and the `settings`. It runs statements on a stream of
//!   `orion-sql-executor`.
//! - `advisory` has the connection's advisory locks, and `channels` its LISTEN and NOTIFY.
//! - `values` converts values, `rows` describes and encodes results, and `catalog` emulates `pg_catalog` in
//!   SQLite's dialect.
//!
//! The crate uses pgwire's messages and value formats, but not its server loop. That loop owns the socket, so
//! the node's limits could not apply. It also cannot look ahead for a Sync, which is how a single statement
//! avoids an explicit transaction and shares its commit with other clients.

mod advisory;
mod catalog;
mod channels;
mod concurrent;
mod connection;
mod copy;
mod error;
mod executor;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
mod local;
mod prepared;
mod rows;
mod settings;
mod sql;
mod startup;
mod typed;
mod values;
mod wire;

pub use local::LocalConnection;

use error::{Error, state};
use futures::future::BoxFuture;
use orion_listener::{Protocol, Socket};
use orion_session::Gateway;
use orion_session::cancel::Registry;
use std::sync::Arc;
use wire::Wire;

/// What the SQL of a connection means.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Dialect {
    /// SQLite's, with the little of PostgreSQL's syntax that drivers generate.
    #[default]
    Sqlite,
    /// PostgreSQL's. A statement gives PostgreSQL's answer or an error.
    Postgres,
}

/// The PostgreSQL front end of a node.
pub struct Server {
    gateway: Gateway,
    registry: Arc<Registry>,
    actions: Arc<orion_actions::Server>,
    /// The dialect in which a connection starts.
    dialect: Dialect,
    caches: Arc<typed::Caches>,
}

impl Server {
    /// Creates the front end.
    pub fn new(
        gateway: Gateway,
        registry: Arc<Registry>,
        actions: Arc<orion_actions::Server>,
        dialect: Dialect,
    ) -> Arc<Server> {
        let caches = typed::Caches::new(|schema, _| schema);
        Arc::new(Server {
            gateway,
            registry,
            actions,
            dialect,
            caches,
        })
    }

    async fn run(&self, wire: &mut Wire) -> Result<(), Error> {
        let Some(startup) = startup::negotiate(wire, &self.registry).await? else {
            return Ok(());
        };
        let executor = startup::log_in(wire, startup, self).await?;
        connection::serve(wire, executor).await
    }
}

impl Protocol for Server {
    fn traffic(&self) -> Option<&'static orion_core::traffic::Traffic> {
        Some(&orion_core::traffic::POSTGRES)
    }

    fn serve(self: Arc<Self>, socket: Socket) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let mut wire = Wire::new(socket);
            let ended = self.run(&mut wire).await;
            wire.close(ended.err()).await;
        })
    }

    fn refuse(self: Arc<Self>, socket: Socket, message: String) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let mut wire = Wire::new(socket);
            let error = match startup::negotiate(&mut wire, &self.registry).await {
                Ok(startup) => startup.map(|_| Error::new(state::TOO_MANY_CONNECTIONS, message)),
                Err(error) => Some(error),
            };
            wire.close(error).await;
        })
    }
}
