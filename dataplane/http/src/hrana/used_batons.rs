//! Batons that were used and whose streams are gone. Of a stream that held nothing any node may begin a new one, so the table of streams
//! alone would not know a request that comes twice.
//!
//! LIMIT: the newest ones of this node; a request that comes again later, or to a node that did not run it, is run again, as one
//! without a baton would be. An idempotency key is for that.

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
    /// This one is used now; false if it was before.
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

    /// Nothing was done for it: it may be used.
    pub(super) fn remove(&mut self, baton: &Baton) {
        self.known.remove(baton);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use orion_api::NodeId;

    fn baton(stream: u64) -> Baton {
        Baton {
            node: NodeId(1),
            stream,
            sequence: 0,
            is_empty: true,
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
