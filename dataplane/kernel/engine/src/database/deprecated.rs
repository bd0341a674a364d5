//! Former names of released items, kept so that code that uses them still compiles.

use super::{Database, ForwardTo, Progress, Stream};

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

#[allow(non_upper_case_globals, reason = "they were variants")]
impl Progress {
    /// The former name of [`Self::NeedsWriteLock`].
    #[deprecated(note = "use `NeedsWriteLock`")]
    pub const NeedsTurn: Progress = Progress::NeedsWriteLock;

    /// The former name of [`Self::MustBlock`].
    #[deprecated(note = "use `MustBlock`")]
    pub const NeedsPatience: Progress = Progress::MustBlock;
}
