//! Limits the memory of pages that SQLite has committed and the group has not applied, across all databases
//! of the node. These pages have left SQLite's heap and are in no overlay, so no other limit counts them.
//! Each large batch holds a [`Charge`]. Followers receive only what the leader holds, so the limit bounds
//! them too.
//!
//! LIMIT: only batches larger than one entry are charged. Small charges may exceed the limit by half. The
//! oldest charge is never rejected, so one of several growing commits always finishes. Tested by
//! `large_commits_of_all_databases_have_a_limit_together`.

use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Up to this part of the limit a charge is small.
const SMALL_PARTS: u64 = 32;

/// All charges.
#[derive(Debug, Default)]
pub(super) struct Unpublished(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    bytes: u64,
    /// The numbers of those that have any.
    holders: BTreeSet<u64>,
    made: u64,
}

impl Unpublished {
    pub(super) fn bytes(&self) -> u64 {
        self.0.lock().bytes
    }
}

/// The pages of one layer, until this is dropped.
#[derive(Debug)]
pub(super) struct Charge {
    all: Arc<Unpublished>,
    number: u64,
    bytes: u64,
}

impl Charge {
    /// Creates an empty charge.
    pub(super) fn new(all: &Arc<Unpublished>) -> Charge {
        Charge {
            all: Arc::clone(all),
            number: 0,
            bytes: 0,
        }
    }

    /// Grows the charge to at least `bytes`. Returns false and changes nothing if the total would exceed
    /// `limit`.
    pub(super) fn try_grow_to(&mut self, bytes: u64, limit: u64) -> bool {
        let more = bytes.saturating_sub(self.bytes);
        let all = &mut *self.all.0.lock();
        let is_oldest = all.holders.first().is_none_or(|first| *first == self.number);
        let beyond = if bytes <= limit / SMALL_PARTS {
            limit / 2
        } else {
            0
        };
        let fits = more == 0 || is_oldest || all.bytes + more <= limit.saturating_add(beyond);
        if fits && more > 0 {
            if self.bytes == 0 {
                all.made += 1;
                self.number = all.made;
                all.holders.insert(self.number);
            }
            all.bytes += more;
            self.bytes = bytes;
        }
        fits
    }

    /// Shrinks the charge to at most `bytes`.
    pub(super) fn shrink_to(&mut self, bytes: u64) {
        let less = self.bytes.saturating_sub(bytes);
        let all = &mut *self.all.0.lock();
        all.bytes -= less;
        self.bytes -= less;
        if self.bytes == 0 {
            all.holders.remove(&self.number);
        }
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_charge_may_grow_past_the_shared_limit() {
        let all = Arc::default();
        let [mut first, mut second, mut third] = [(); 3].map(|()| Charge::new(&all));
        assert!(first.try_grow_to(50, 100) && second.try_grow_to(50, 100));
        assert!(!second.try_grow_to(51, 100) && !third.try_grow_to(10, 100));
        assert!(first.try_grow_to(200, 100));
        drop(first);
        assert!(second.try_grow_to(200, 100));
        assert_eq!(all.bytes(), 200);
    }

    #[test]
    fn many_small_charges_have_a_limit_too() {
        let all = Arc::default();
        let mut charges = [(); 100].map(|()| Charge::new(&all));
        for charge in &mut charges {
            charge.try_grow_to(3, 100);
        }
        assert_eq!(all.bytes(), 150);
    }
}
