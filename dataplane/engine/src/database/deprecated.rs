//! Former names of released items, kept so that code that uses them still compiles.

use super::{Database, ForwardTo, Stream};

/// The former name of `ForwardTo`.
pub use super::ForwardTo as Elsewhere;

impl Database {
    /// The former name of [`Self::remote_leader`].
    #[deprecated(note = "use `remote_leader`")]
    pub fn leader_elsewhere(&self) -> Option<ForwardTo> {
        self.remote_leader()
    }
}

impl Stream {
    /// The former name of [`Self::holds_write_lock`].
    #[deprecated(note = "use `holds_write_lock`")]
    pub fn holds_turn(&self) -> bool {
        self.holds_write_lock()
    }
}
