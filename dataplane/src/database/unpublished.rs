//! Pages that SQLite has committed and the group has not applied yet, of all databases of the node. They have left SQLite's heap and
//! are in no overlay, so neither's limit counts them. Members get what the leader has, and are bounded with it.
//!
//! LIMIT: only those of more than one entry's bytes count; what is small beside the limit is never refused, nor is who is alone. Tested by
//! `large_commits_of_all_databases_have_a_limit_together`.

use parking_lot::Mutex;
use std::sync::Arc;

/// Up to this part of the limit a share is small.
const SMALL_PARTS: u64 = 32;

/// Their bytes.
#[derive(Debug, Default)]
pub(super) struct Unpublished(Mutex<u64>);

/// Those of one layer, until this is dropped.
#[derive(Debug)]
pub(super) struct Charge {
    all: Arc<Unpublished>,
    bytes: u64,
}

impl Charge {
    /// Of nothing yet.
    pub(super) fn new(all: &Arc<Unpublished>) -> Charge {
        Charge {
            all: Arc::clone(all),
            bytes: 0,
        }
    }

    /// It is of so many `bytes` from now on; false, and as before, if all together would be more than `limit`.
    pub(super) fn try_set(&mut self, bytes: u64, limit: u64) -> bool {
        let all = &mut *self.all.0.lock();
        let others = *all - self.bytes;
        let fits = bytes <= self.bytes.max(limit / SMALL_PARTS) || others == 0 || others + bytes <= limit;
        if fits {
            (*all, self.bytes) = (others + bytes, bytes);
        }
        fits
    }

    /// It is of no more than so many `bytes`.
    pub(super) fn shrink_to(&mut self, bytes: u64) {
        let less = self.bytes.saturating_sub(bytes);
        *self.all.0.lock() -= less;
        self.bytes -= less;
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

#[cfg(test)]
impl Unpublished {
    pub(super) fn bytes(&self) -> u64 {
        *self.0.lock()
    }
}
