//! [`ConcurrencyLimit`] adapts the number of concurrent materializations to the speed of the object store.
//!
//! Concurrency hides the latency of a remote store. It stays low for a local directory, because the Raft log
//! would wait behind the directory's syncs.
//!
//! INVARIANT: the limit for small materializations grows only while they are fast, and shrinks when they are
//! slow (additive increase, multiplicative decrease: Chiu and Jain, 1989). Otherwise an overloaded store
//! would make all of them time out together, repeatedly. Tested by
//! `small_materializations_get_more_concurrency_while_they_are_quick` and
//! `idle_databases_send_no_request_to_the_object_store`.

use super::Options;
use std::collections::{HashMap, HashSet};
use std::hash::Hash;
use std::time::{Duration, Instant};

/// The initial and minimum limit for small materializations.
const SMALL_MIN: usize = 4;

/// The running materializations and their limits.
pub(super) struct ConcurrencyLimit<Id> {
    /// The small ones, with their start times.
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

    /// Whether another materialization of this size may start.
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
            // A fast failure says nothing about the load of the store.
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
    fn small_materializations_get_more_concurrency_while_they_are_quick() {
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
