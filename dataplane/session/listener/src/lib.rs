//! Accepts the connections of clients for all protocols.
//!
//! [`connections`] limits their number, times them out, and runs them on event loops. It serves HTTP/1.1
//! itself, for any [`Routes`](connections::Routes). Another [`Protocol`] gets a [`Port`], and a [`Socket`]
//! for each client. Both kinds use TLS if the node has a [`Certificate`].

mod certificate;
pub mod connections;
mod https;
mod pace;
mod port;
mod socket;

pub use certificate::{Certificate, CertificateError};
pub use https::{Encrypted, Listener};
pub use pace::Pace;
pub use port::{Port, Protocol};
pub use socket::{Ended, MessageLimits, Socket};
