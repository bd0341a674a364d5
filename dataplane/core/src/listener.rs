//! What the ports of clients and of peers do when a connection cannot be accepted.

use std::io;
use std::time::Duration;

/// Pause after the system had no descriptor or memory for a connection: some may be free by then, and the
/// connections that wait are kept in the listener's queue.
pub const PAUSE: Duration = Duration::from_millis(100);

/// The client left before it was let in.
pub fn is_of_the_connection(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset, Interrupted, TimedOut};
    matches!(
        error.kind(),
        ConnectionAborted | ConnectionRefused | ConnectionReset | Interrupted | TimedOut
    )
}
