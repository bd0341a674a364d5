//! [`Numbers`]: the counters from which the connections of one database draw rowids and the numbers of
//! sequences.
//!
//! Concurrent transactions do not see each other's rows, so SQLite would give them all the same rowid. While
//! one is open, every writer therefore draws from these counters. At other times the holder of the write lock
//! gets SQLite's own number. The counter still notes it, because the next concurrent transaction may begin
//! before it can see that commit.
//!
//! INVARIANT: no other statement draws between two numbers of one statement. MySQL's drivers and some ORMs
//! compute the ids of an INSERT from the last one. Tested by `the_ids_of_a_statement_are_consecutive`.

use super::Backend;
use foldhash::fast::RandomState;
use parking_lot::{Condvar, Mutex};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

/// How long a statement without the write lock waits for another one to finish drawing.
const PATIENCE: Duration = Duration::from_millis(100);

/// LIMIT: with this many counters, they are forgotten as soon as no concurrent transaction is open.
const COUNTERS_MAX: usize = 4096;

/// The counters of one database. They are in the leader's memory only.
#[derive(Debug, Default)]
pub struct Numbers {
    state: Mutex<State>,
    released: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// The number of [`Registration`]s.
    open: usize,
    term: u64,
    counters: HashMap<Key, Counter, RandomState>,
    /// The counters from which running statements have drawn.
    claims: Vec<Claim>,
}

/// A hash of the name of a table or sequence. Two names with one hash would only see gaps in their numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Key(u64);

/// Identifies a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Drawer(pub(super) usize);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Claim {
    key: Key,
    drawer: Drawer,
}

/// A request for a number.
#[derive(Clone, Copy)]
pub(super) struct Draw {
    pub(super) key: Key,
    /// The next number in the version that the connection sees.
    pub(super) next: i64,
    pub(super) step: i64,
}

#[derive(Debug, Default)]
struct Counter {
    last: Option<i64>,
    /// The first `next` that a holder of the write lock has seen. Lower numbers may have been given without
    /// the counter.
    floor: Option<i64>,
}

/// Counts as an open concurrent transaction until it is dropped.
#[derive(Debug)]
pub(crate) struct Registration {
    numbers: Arc<Numbers>,
    /// The backend's term at its start.
    pub(crate) term: u64,
}

impl Key {
    /// FNV-1a, without regard to the case of ASCII letters.
    pub(super) fn of(name: &[u8]) -> Key {
        let mix = |hash: u64, byte: &u8| {
            (hash ^ u64::from(byte.to_ascii_lowercase())).wrapping_mul(0x100_0000_01b3)
        };
        Key(name.iter().fold(0xcbf2_9ce4_8422_2325, mix))
    }
}

impl Counter {
    fn advance(&mut self, draw: Draw) -> i64 {
        let after_last = self.last.and_then(|last| last.checked_add(draw.step));
        *self
            .last
            .insert(after_last.map_or(draw.next, |number| number.max(draw.next)))
    }
}

impl Numbers {
    /// Registers a concurrent transaction before it takes its snapshot.
    pub(crate) fn register(self: &Arc<Self>, backend: &dyn Backend) -> Registration {
        let state = &mut *self.state.lock();
        // A lone client then gets the ids that SQLite would give it, also after a rollback or a DELETE.
        if state.open == 0 && backend.is_settled() {
            state.counters.clear();
        }
        let term = backend.term();
        if std::mem::replace(&mut state.term, term) != term {
            state
                .counters
                .values_mut()
                .for_each(|counter| counter.floor = None);
        }
        state.open += 1;
        Registration {
            numbers: Arc::clone(self),
            term,
        }
    }

    /// Draws for the holder of the write lock, which never waits. It takes the counter away from another
    /// statement.
    pub(super) fn draw_locked(&self, drawer: Drawer, draw: Draw) -> i64 {
        let state = &mut *self.state.lock();
        let key = draw.key;
        match state.claims.iter_mut().find(|claim| claim.key == key) {
            Some(claim) => claim.drawer = drawer,
            None => state.claims.push(Claim { key, drawer }),
        }
        if state.open == 0 && state.counters.len() >= COUNTERS_MAX {
            state.counters.clear();
        }
        let counter = state.counters.entry(key).or_default();
        if state.open == 0 {
            *counter = Counter::default();
        }
        counter.floor.get_or_insert(draw.next);
        counter.advance(draw)
    }

    /// Waits until no other statement draws from a counter, and claims it. Nothing is claimed if that takes
    /// too long.
    pub(super) fn claim(&self, drawer: Drawer, key: Key) {
        let mut state = self.state.lock();
        let is_claimed = |state: &mut State| state.claims.iter().any(|claim| claim.key == key);
        self.released.wait_while_for(&mut state, is_claimed, PATIENCE);
        if !is_claimed(&mut state) {
            state.claims.push(Claim { key, drawer });
        }
    }

    /// Draws for a concurrent transaction. `None` if its statement does not have the counter.
    pub(super) fn draw_claimed(&self, drawer: Drawer, draw: Draw) -> Option<i64> {
        let state = &mut *self.state.lock();
        let key = draw.key;
        let has_claim = state.claims.contains(&Claim { key, drawer });
        has_claim.then(|| state.counters.entry(key).or_default().advance(draw))
    }

    /// Whether a `number` that a transaction has drawn is certain to be its own. The caller has the write
    /// lock.
    pub(super) fn confirm(&self, draw: Draw, number: i64) -> bool {
        let state = &mut *self.state.lock();
        let counter = state.counters.entry(draw.key).or_default();
        number >= *counter.floor.get_or_insert(draw.next)
    }

    /// Makes a counter go on after `last`.
    pub(super) fn set(&self, key: Key, last: i64) {
        let counter = Counter {
            last: Some(last),
            floor: None,
        };
        self.state.lock().counters.insert(key, counter);
    }

    /// Called when a statement that has drawn ends.
    pub(super) fn release(&self, drawer: Drawer) {
        self.state.lock().claims.retain(|claim| claim.drawer != drawer);
        self.released.notify_all();
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.numbers.state.lock().open -= 1;
    }
}
