//! How many materializations go at once.
//!
//! INVARIANT: more small ones only while they are quick, and fewer when they are not (additive increase, multiplicative decrease: Chiu and Jain,
//! 1989). A store that is slow because it is busy would let all of them run out of their time together, again and again. Tested by
//! `small_ones_get_more_places_while_they_are_quick` and `idle_databases_send_no_request_to_the_object_store`.

use super::Options;
use std::collections::{HashMap, HashSet};
use std::hash::Hash;
use std::time::{Duration, Instant};

/// For small ones, at first and at least.
const SMALL_MIN: usize = 4;

/// Who has one.
pub(super) struct ConcurrencyLimit<Id> {
    /// With when they began.
    small: HashMap<Id, Instant>,
    large: HashSet<Id>,
    for_small: usize,
    at_once: usize,
    large_at_once: usize,
    quick: Duration,
}

impl<Id: Eq + Hash> ConcurrencyLimit<Id> {
    pub(super) fn new(options: &Options) -> ConcurrencyLimit<Id> {
        ConcurrencyLimit {
            small: HashMap::new(),
            large: HashSet::new(),
            for_small: SMALL_MIN,
            at_once: options.at_once,
            large_at_once: options.large_at_once,
            quick: options.quick,
        }
    }

    /// Whether there is one for such a materialization.
    pub(super) fn has(&self, is_small: bool) -> bool {
        match is_small {
            true => self.small.len() < self.for_small,
            false => self.large.len() < self.large_at_once,
        }
    }

    pub(super) fn take(&mut self, id: Id, is_small: bool, now: Instant) {
        match is_small {
            true => drop(self.small.insert(id, now)),
            false => drop(self.large.insert(id)),
        }
    }

    pub(super) fn free(&mut self, id: &Id, has_failed: bool, now: Instant) {
        self.large.remove(id);
        let Some(began) = self.small.remove(id) else {
            return;
        };
        let next = match (now - began <= self.quick, has_failed) {
            (true, false) => (self.for_small + 1).min(self.at_once),
            // For a reason of its own.
            (true, true) => self.for_small,
            (false, false) => self.for_small - 1,
            (false, true) => self.for_small / 2,
        };
        self.for_small = next.max(SMALL_MIN);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_ones_get_more_places_while_they_are_quick() {
        let options = Options::new(&orion_storage::store::Config::new(
            "s3://bucket".parse().expect("a url"),
        ));
        let (mut places, now) = (ConcurrencyLimit::new(&options), Instant::now());
        let mut after = |many: usize, took: Duration, has_failed: bool| {
            for id in 0..many {
                places.take(id, true, now);
                places.free(&id, has_failed, now + took);
            }
            places.for_small
        };
        let (quick, slow) = (options.quick, 2 * options.quick);
        assert_eq!(after(1, quick, false), SMALL_MIN + 1);
        assert_eq!(after(100, quick, false), 32);
        assert_eq!(after(100, quick, true), 32);
        assert_eq!(after(2, slow, false), 30);
        assert_eq!(after(1, slow, true), 15);
        assert_eq!(after(100, slow, true), SMALL_MIN);
    }
}
