//! The memory of a connection's prepared statements.

use crate::error::{Error, state};
use orion_core::memory_pool::Reservation;
use parking_lot::Mutex;
use std::sync::Arc;

/// Counts what a connection keeps toward the node's memory pool for request bodies.
#[derive(Clone)]
pub struct Memory(Arc<Mutex<(Reservation, u64)>>);

/// A part of [`Memory`], which is released when this is dropped.
pub struct Charge(Memory, u64);

impl Memory {
    /// Starts with nothing.
    pub fn new(reservation: Reservation) -> Memory {
        Memory(Arc::new(Mutex::new((reservation, 0))))
    }

    /// Fails if the pool is full, or the connection has half of it.
    pub fn charge(&self, bytes: usize) -> Result<Charge, Error> {
        let ((reservation, total), bytes) = (&mut *self.0.lock(), bytes as u64);
        if *total + bytes > reservation.pool().limit() / 2 || !reservation.try_take(bytes) {
            let message = "the node has no memory for more prepared statements, portals or variables (limits.body_bytes_total); close some";
            return Err(Error::new(state::OUT_OF_MEMORY, message));
        }
        *total += bytes;
        Ok(Charge(self.clone(), bytes))
    }
}

impl Charge {
    /// The memory that it is a part of.
    pub fn memory(&self) -> &Memory {
        &self.0
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        let (reservation, total) = &mut *self.0.0.lock();
        *total -= self.1;
        reservation.cover(*total);
    }
}
