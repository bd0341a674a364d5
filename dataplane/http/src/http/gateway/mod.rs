//! The interface for front ends in other crates: the PostgreSQL protocol, the Redis protocol and buckets.
//!
//! Their requests are authorized, limited and forwarded by the code that serves Hrana.
//!
//! - A front end with its own port implements [`Protocol`]. It reads from a [`Socket`], and gets a
//!   [`Session`] from [`Gateway::log_in`].
//! - A front end with HTTP routes calls [`Gateway::receive`]. If a handler returns an error unchanged, the
//!   dispatcher forwards the request where that can help.
//! - Work is either a Hrana pipeline, or a [`Procedure`]: Rust code that runs as one transaction.

mod authorized;
mod listener;
mod procedure;
mod session;
mod socket;

pub use super::client::Reply;
pub use authorized::Authorized;
pub use listener::{Port, Protocol};
pub use procedure::{Abort, Called, Procedure, Transaction, call};
pub use session::{Login, Session};
pub use socket::{Ended, Socket};

use super::{Dispatcher, HttpError, Loopback};
use orion_engine::database::Databases;
use std::sync::Arc;

/// A front end's handle to its server.
#[derive(Clone, Debug)]
pub struct Gateway(Arc<Loopback<Arc<Databases>>>);

impl Gateway {
    /// Creates a gateway, which works once `loopback` is connected.
    pub fn new(loopback: Arc<Loopback<Arc<Databases>>>) -> Gateway {
        Gateway(loopback)
    }

    fn dispatcher(&self) -> Result<Arc<Dispatcher<Arc<Databases>>>, HttpError> {
        self.0.dispatcher()
    }
}
