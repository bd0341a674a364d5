//! Limits the memory that concurrent requests use. Request bodies share one pool, and unread replies another.
//!
//! A [`Reservation`] is one request's part of a [`MemoryPool`]. It grows as bytes arrive, and releases them
//! all when it is dropped. The first [`GRAIN`] bytes of a reservation are not counted. The number of requests
//! bounds them, and a small request never waits.
//!
//! When the pool is full, requests wait in a FIFO queue. Requests that each hold some memory and wait for
//! more could deadlock. A part of the pool, the *reserve*, is therefore set aside for one reservation, the
//! *elder*: the first waiter when the rest is full. The elder gets all that it requests until it is dropped.
//! The next waiter then becomes the elder.
//!
//! INVARIANT: the other reservations together hold at most `limit - reserve`. If no request is larger than
//! the reserve, the elder takes at most `reserve` more. So the elder never waits, and every waiter is served
//! as long as elders finish. Tested by `partial_reservations_do_not_deadlock`.
//!
//! INVARIANT: a database that holds half of the pool gets more only as the elder, and other databases
//! overtake it in the queue. Its slow clients delay only its own requests. Tested by
//! `one_database_leaves_pool_memory_for_others`.
//!
//! Memory that is already allocated ([`Reservation::cover`]) may exceed the limit. No request then gets more
//! until that memory is released.

mod deprecated;
mod reservation;
mod tally;
#[cfg(test)]
mod tests;

use orion_api::DatabaseId;
use parking_lot::Mutex;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::oneshot;

#[allow(deprecated, reason = "re-exports the former names")]
pub use deprecated::{Room, Share};
pub use reservation::Reservation;
pub use tally::Tally;

/// The uncounted bytes of each reservation, and the smallest amount by which it grows.
pub const GRAIN: u64 = 16 << 10;

/// The pool stayed full until the timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("timed out waiting for memory")]
pub struct Full;

/// A memory budget that requests share.
#[derive(Debug)]
pub struct MemoryPool {
    limit: u64,
    reserve: u64,
    wait: Duration,
    state: Mutex<State>,
    waited: AtomicU64,
    refused: AtomicU64,
}

#[derive(Debug, Default)]
struct State {
    used: Tally,
    /// The bytes that each reservation holds.
    held: HashMap<Holder, u64>,
    line: VecDeque<Waiter>,
    elder: Option<Holder>,
    next: u64,
}

/// Identifies a reservation that has outgrown its uncounted bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Holder {
    number: u64,
    database: Option<DatabaseId>,
}

#[derive(Debug)]
struct Waiter {
    reservation: Holder,
    bytes: u64,
    /// Wakes the waiter, after its bytes were added to `held`.
    granted: oneshot::Sender<()>,
}

enum Asked {
    Granted,
    Waits(oneshot::Receiver<()>),
}

impl MemoryPool {
    /// A pool of `limit` bytes, of which `reserve` are set aside for the elder. Each wait times out after
    /// `wait`.
    pub fn new(limit: u64, reserve: u64, wait: Duration) -> Arc<MemoryPool> {
        Arc::new(MemoryPool {
            limit,
            wait,
            reserve: reserve.min(limit),
            state: Mutex::default(),
            waited: AtomicU64::new(0),
            refused: AtomicU64::new(0),
        })
    }

    /// A pool without a limit.
    pub fn unlimited() -> Arc<MemoryPool> {
        MemoryPool::new(u64::MAX, 0, Duration::ZERO)
    }

    /// The size of the pool in bytes.
    pub fn limit(&self) -> u64 {
        self.limit
    }

    /// Reserved bytes, without the first [`GRAIN`] of each reservation.
    pub fn used(&self) -> u64 {
        self.state.lock().used.all()
    }

    /// How many requests had to wait, and how many were refused.
    pub fn counts(&self) -> (u64, u64) {
        (self.waited.load(Relaxed), self.refused.load(Relaxed))
    }

    /// The number of waiting requests.
    pub fn waiter_count(&self) -> usize {
        self.state.lock().line.len()
    }

    fn holder(&self, database: Option<DatabaseId>) -> Holder {
        let mut state = self.state.lock();
        state.next += 1;
        Holder {
            number: state.next,
            database,
        }
    }

    fn try_take(&self, reservation: Holder, bytes: u64) -> bool {
        let mut state = self.state.lock();
        let granted = state.can_have(self, reservation, bytes);
        if granted {
            state.grant(reservation, bytes);
        } else {
            self.refused.fetch_add(1, Relaxed);
        }
        granted
    }

    fn take(&self, reservation: Holder, bytes: u64) -> Asked {
        let mut state = self.state.lock();
        if state.can_have(self, reservation, bytes) {
            state.grant(reservation, bytes);
            return Asked::Granted;
        }
        let (granted, waits) = oneshot::channel();
        state.line.push_back(Waiter {
            reservation,
            bytes,
            granted,
        });
        state.serve(self);
        self.waited.fetch_add(1, Relaxed);
        Asked::Waits(waits)
    }

    /// Removes a waiter from the queue. Returns false if it was already served.
    fn withdraw(&self, reservation: Holder) -> bool {
        let mut state = self.state.lock();
        let before = state.line.len();
        state.line.retain(|waiter| waiter.reservation != reservation);
        let was_in_line = state.line.len() < before;
        if was_in_line {
            self.refused.fetch_add(1, Relaxed);
            state.serve(self);
        }
        was_in_line
    }

    /// Sets the size of a reservation, even beyond the limit.
    fn set(&self, reservation: Holder, bytes: u64) {
        let mut state = self.state.lock();
        state.release(reservation);
        state.grant(reservation, bytes);
        state.serve(self);
    }

    fn give_back(&self, reservation: Holder) {
        let mut state = self.state.lock();
        state.release(reservation);
        state.line.retain(|waiter| waiter.reservation != reservation);
        if state.elder == Some(reservation) {
            state.elder = None;
        }
        state.serve(self);
    }
}

impl State {
    fn can_have(&self, pool: &MemoryPool, reservation: Holder, bytes: u64) -> bool {
        let wanted = self.used.all().saturating_add(bytes);
        if self.elder == Some(reservation) {
            return wanted <= pool.limit;
        }
        let is_next = self
            .line
            .iter()
            .all(|waiter| self.has_its_half(pool, waiter.reservation));
        is_next && !self.has_its_half(pool, reservation) && wanted <= pool.limit - pool.reserve
    }

    /// Whether the reservation's database holds half of the pool. This is never true for a database's only
    /// reservation, because one request may use the whole pool.
    fn has_its_half(&self, pool: &MemoryPool, reservation: Holder) -> bool {
        let used = reservation.database.map_or(0, |database| self.used.of(database));
        used >= pool.limit / 2 && used > self.held.get(&reservation).copied().unwrap_or(0)
    }

    fn grant(&mut self, reservation: Holder, bytes: u64) {
        self.used.add(reservation.database, bytes);
        *self.held.entry(reservation).or_default() += bytes;
    }

    fn release(&mut self, reservation: Holder) {
        let held = self.held.remove(&reservation).unwrap_or(0);
        self.used.remove(reservation.database, held);
    }

    /// Serves as many waiters as possible, in order.
    fn serve(&mut self, pool: &MemoryPool) {
        let mut place = 0;
        while let Some(next) = self.line.get(place) {
            let (reservation, wanted) = (next.reservation, self.used.all().saturating_add(next.bytes));
            let has_its_half = self.has_its_half(pool, reservation);
            let is_tight = has_its_half || wanted > pool.limit - pool.reserve;
            if is_tight && (*self.elder.get_or_insert(reservation) != reservation || wanted > pool.limit) {
                if !has_its_half {
                    return;
                }
                place += 1;
            } else if let Some(next) = self.line.remove(place) {
                self.grant(reservation, next.bytes);
                // A waiter that has gone releases the bytes when its reservation is dropped.
                let _ = next.granted.send(());
            }
        }
    }
}
