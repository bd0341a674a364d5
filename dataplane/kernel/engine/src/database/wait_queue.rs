//! [`WaitQueue`], a FIFO queue from which a cancelled waiter can be removed, so that its memory is freed at
//! once.

use std::collections::BTreeMap;

/// The waiters, ordered by their place numbers.
#[derive(Debug)]
pub(super) struct WaitQueue<T> {
    next: u64,
    waiting: BTreeMap<u64, T>,
}

impl<T> Default for WaitQueue<T> {
    fn default() -> WaitQueue<T> {
        WaitQueue {
            next: 0,
            waiting: BTreeMap::new(),
        }
    }
}

impl<T> WaitQueue<T> {
    /// Appends a waiter, and returns its place number.
    pub(super) fn join(&mut self, who: T) -> u64 {
        let place = self.next;
        self.next += 1;
        self.waiting.insert(place, who);
        place
    }

    /// Removes the first waiter.
    pub(super) fn pop(&mut self) -> Option<T> {
        self.waiting.pop_first().map(|(_, who)| who)
    }

    /// Removes the waiter at `place`. Returns `None` if it has already been popped.
    pub(super) fn leave(&mut self, place: u64) -> Option<T> {
        self.waiting.remove(&place)
    }

    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_waiter_that_leaves_does_not_affect_the_others() {
        let mut line = WaitQueue::default();
        let places = ["a", "b", "c"].map(|who| line.join(who));
        assert_eq!(line.leave(places[1]), Some("b"));
        assert_eq!((line.pop(), line.len()), (Some("a"), 1));
        assert_eq!(line.leave(places[0]), None, "its turn has come");
        assert_eq!((line.pop(), line.pop()), (Some("c"), None));
        assert!(line.is_empty());
    }
}
