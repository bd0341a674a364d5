//! Remembers used batons whose streams no longer exist. Any node may replace a stream without state, so the
//! table of streams alone cannot recognize a repeated request.
//!
//! LIMIT: [`UsedBatons`] holds only this node's most recent batons. A request that is repeated later, or on
//! another node, runs again like a request without a baton. Clients need an idempotency key to prevent that.

use super::baton::Baton;
use std::collections::{HashSet, VecDeque};

/// About a MiB of them.
const BATONS_MAX: usize = 16_384;

/// The newest batons that were used.
#[derive(Default)]
pub(super) struct UsedBatons {
    known: HashSet<Baton>,
    order: VecDeque<Baton>,
}

impl UsedBatons {
    /// Marks a baton as used. Returns false if it was already used.
    pub(super) fn insert(&mut self, baton: Baton) -> bool {
        if !self.known.insert(baton) {
            return false;
        }
        self.order.push_back(baton);
        if self.order.len() > BATONS_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.known.remove(&oldest);
        }
        true
    }

    /// Makes a baton usable again, because its request was not applied.
    pub(super) fn remove(&mut self, baton: &Baton) {
        self.known.remove(baton);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hrana::baton::Holds;
    use orion_api::NodeId;

    fn baton(stream: u64) -> Baton {
        Baton {
            node: NodeId(1),
            stream,
            sequence: 0,
            holds: Holds::Nothing,
        }
    }

    #[test]
    fn a_baton_is_known_until_many_others_were_used() {
        let mut spent = UsedBatons::default();
        assert!(spent.insert(baton(0)));
        assert!(!spent.insert(baton(0)));
        spent.remove(&baton(0));
        assert!(spent.insert(baton(0)));
        let many = BATONS_MAX as u64;
        for stream in 1..=many {
            assert!(spent.insert(baton(stream)));
        }
        assert!(!spent.insert(baton(many)), "the newest");
        assert!(spent.insert(baton(0)), "the oldest");
        assert!(spent.known.len() <= BATONS_MAX && spent.order.len() <= BATONS_MAX);
    }
}
