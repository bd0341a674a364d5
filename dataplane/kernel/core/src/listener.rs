//! Handling of `accept` errors, shared by the client and peer listeners.

use std::io;
use std::time::Duration;

/// How long to wait after the system ran out of descriptors or memory. New connections stay in the listen
/// queue meanwhile.
pub const PAUSE: Duration = Duration::from_millis(100);

/// Whether the error affects only one connection, for example because its client has disconnected.
pub fn is_of_the_connection(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset, Interrupted, TimedOut};
    matches!(
        error.kind(),
        ConnectionAborted | ConnectionRefused | ConnectionReset | Interrupted | TimedOut
    )
}
