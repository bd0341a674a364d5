//! Room: bytes of memory that many requests share. Bodies that arrive have one, replies that are not yet read
//! another.
//!
//! A [`Reservation`] is what one request has of a [`MemoryPool`]. It takes bytes as they come, not the most that there could be,
//! and gives all of them back when it is dropped, on whatever way out. The first [`GRAIN`] bytes of each are free:
//! they are bounded by the number of requests, and a small request waits for nobody.
//!
//! Who finds no room waits in line, first come, first served. Many that hold a part and wait for the rest would wait
//! for each other for ever; so a part of the room, the *reserve*, is for one share alone, the *elder*: the first in
//! line when the common part is full. It gets all that it asks for until it is dropped; then the next in line is the
//! elder.
//!
//! INVARIANT: shares that are not the elder's hold at most `limit - reserve` together, and the elder takes at most
//! `reserve` after it became it, if no request is larger than the reserve. So the elder never waits, and as long as
//! elders end, everybody's turn comes. Test: `halves_that_wait_for_each_other_all_get_their_turn`.
//!
//! INVARIANT: a database that holds half of the room gets more only as the elder, and others pass it in the line: its slow clients
//! hold up its own requests. Test: `one_database_leaves_room_for_others`.
//!
//! Bytes that are there already and must be counted ([`Reservation::cover`]) may pass the limit; then nobody gets more until
//! they are gone.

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

/// Bytes that each share has for nothing, and the least that is taken at a time.
pub const GRAIN: u64 = 16 << 10;

/// There is no room, and none came in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no room within the time")]
pub struct Full;

/// Bytes that requests share.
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
    /// What each share holds.
    held: HashMap<Holder, u64>,
    line: VecDeque<Waiter>,
    elder: Option<Holder>,
    next: u64,
}

/// Names a share that holds more than the free bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Holder {
    number: u64,
    database: Option<DatabaseId>,
}

#[derive(Debug)]
struct Waiter {
    reservation: Holder,
    bytes: u64,
    /// Wakes it. What it got is in `held` by then.
    granted: oneshot::Sender<()>,
}

enum Asked {
    Granted,
    Waits(oneshot::Receiver<()>),
}

impl MemoryPool {
    /// Room for `limit` bytes, of which `reserve` are the elder's; nobody waits for longer than `wait` at a time.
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

    /// Without a limit, for those who count nothing.
    pub fn unlimited() -> Arc<MemoryPool> {
        MemoryPool::new(u64::MAX, 0, Duration::ZERO)
    }

    /// Bytes that can be had at all.
    pub fn limit(&self) -> u64 {
        self.limit
    }

    /// Bytes taken, the free ones not counted.
    pub fn used(&self) -> u64 {
        self.state.lock().used.all()
    }

    /// Times that somebody waited, and times that somebody got nothing.
    pub fn counts(&self) -> (u64, u64) {
        (self.waited.load(Relaxed), self.refused.load(Relaxed))
    }

    /// Requests in line.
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

    /// Leaves the line; false if its turn had come.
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

    /// The share holds so much from now on, whatever the limit.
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

    /// Never of a database's only share: one request may be as large as the room.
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

    /// Gives those in line what they can have now, in their order.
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
                // Whoever does not hear it any more gives it back when its share is dropped.
                let _ = next.granted.send(());
            }
        }
    }
}
