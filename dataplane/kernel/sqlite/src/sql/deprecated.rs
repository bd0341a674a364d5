//! Former names of released items, kept so that code that uses them still compiles.

use super::{Budget, Connection, Kind};
use orion_core::memory_pool::Reservation;
use std::time::Instant;

/// The former name of `TransactionControl`.
pub use super::TransactionControl as TransactionStep;

impl Budget {
    /// The former name of [`Self::into_reservation`].
    #[deprecated(note = "use `into_reservation`")]
    pub fn into_share(self) -> Option<Reservation> {
        self.into_reservation()
    }

    /// The former name of [`Self::take_pool_exhausted`].
    #[deprecated(note = "use `take_pool_exhausted`")]
    pub fn take_found_no_room(&mut self) -> bool {
        self.take_pool_exhausted()
    }
}

impl Connection {
    /// The former name of [`Self::take_needs_write_lock`].
    #[deprecated(note = "use `take_needs_write_lock`")]
    pub fn take_wants_turn(&mut self) -> bool {
        self.take_needs_write_lock()
    }

    /// The former name of [`Self::set_inline`].
    #[deprecated(note = "use `set_inline`")]
    pub fn set_brief(&mut self, until: Option<Instant>) {
        self.set_inline(until);
    }

    /// The former name of [`Self::take_needs_blocking`].
    #[deprecated(note = "use `take_needs_blocking`")]
    pub fn take_wants_patience(&mut self) -> bool {
        self.take_needs_blocking()
    }
}

#[allow(non_upper_case_globals, reason = "they were variants")]
impl Kind {
    /// The former name of [`Self::NeedsWriteLock`].
    #[deprecated(note = "use `NeedsWriteLock`")]
    pub const NeedsTurn: Kind = Kind::NeedsWriteLock;
}
