//! Former names of released items, kept so that code that uses them still compiles.

use super::{MemoryPool, Reservation};
use std::sync::Arc;

/// The former name of [`MemoryPool`].
#[deprecated(note = "use `MemoryPool`")]
pub type Room = MemoryPool;

/// The former name of [`Reservation`].
#[deprecated(note = "use `Reservation`")]
pub type Share = Reservation;

impl MemoryPool {
    /// The former name of [`Self::waiter_count`].
    #[deprecated(note = "use `waiter_count`")]
    pub fn line(&self) -> usize {
        self.waiter_count()
    }
}

impl Reservation {
    /// The former name of [`Self::pool`].
    #[deprecated(note = "use `pool`")]
    pub fn room(&self) -> &Arc<MemoryPool> {
        self.pool()
    }
}
