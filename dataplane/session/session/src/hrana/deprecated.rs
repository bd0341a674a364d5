//! Former names of released items, kept so that code that uses them still compiles.

use super::{ConnectionPermit, ConnectionPermits, Service, Target};
use orion_core::memory_pool::Reservation;

/// The former name of [`ConnectionPermit`].
#[deprecated(note = "use `ConnectionPermit`")]
pub type Seat = ConnectionPermit;

/// The former name of [`ConnectionPermits`].
#[deprecated(note = "use `ConnectionPermits`")]
pub type Seats = ConnectionPermits;

impl<T: Target> Service<T> {
    /// The former name of [`Self::new_reservation`].
    #[deprecated(note = "use `new_reservation`")]
    pub fn share(&self, database: &T) -> Reservation {
        self.new_reservation(database)
    }
}
