//! The parts of a large transaction, which the state machine keeps until its commit. `database/chunked_commit.rs` sends them.

use orion_core::entry::{self, PageChange};

/// Parts of the transaction that is on its way: of one writer's term there is at most one.
#[derive(Debug, Default)]
pub(super) struct Parts {
    transaction: u64,
    arrived: Vec<entry::Pages>,
    /// Over the parts so far: as each comes, because all of them at the commit would hold up the group's other entries.
    hash: PartsHash,
}

impl Parts {
    /// Takes the part if it is the next one of its transaction. A first one without pages says that the transaction failed.
    ///
    /// INVARIANT: that drops the parts of no other transaction: it may arrive late (`deferred.rs`), when the next one is on its
    /// way. Tested by `an_end_that_arrives_late_costs_the_next_transaction_no_parts`.
    pub(super) fn add(&mut self, part: entry::Pages) -> bool {
        if part.part == 0 && part.pages.is_empty() {
            if part.transaction == self.transaction {
                *self = Parts::default();
            }
            return true;
        }
        // A first part says that the writer began anew: what an earlier one left will never be committed.
        if part.part == 0 {
            *self = Parts {
                transaction: part.transaction,
                ..Parts::default()
            };
        }
        let is_next = part.transaction == self.transaction && part.part as usize == self.arrived.len();
        if is_next {
            self.hash.add(&part);
            self.arrived.push(part);
        }
        is_next
    }

    /// Those that are here, to be kept.
    pub(super) fn arrived(&self) -> &[entry::Pages] {
        &self.arrived
    }

    /// All parts of a transaction, if there are `count` and they hash to `hash`; none are left.
    pub(super) fn take(&mut self, transaction: u64, count: u32, hash: &[u8]) -> Option<Vec<PageChange>> {
        let parts = std::mem::take(self);
        if count == 0 {
            return Some(Vec::new());
        }
        let is_complete = parts.transaction == transaction
            && parts.arrived.len() == count as usize
            && parts.hash.finish() == hash;
        is_complete.then(|| parts.arrived.into_iter().flat_map(|part| part.pages).collect())
    }
}

/// First 16 bytes of BLAKE3 over the encoded parts, in order.
///
/// The state is 1.9 KiB, and hardly any database has parts: made with the first.
#[derive(Clone, Debug, Default)]
pub struct PartsHash(Option<Box<blake3::Hasher>>);

impl PartsHash {
    pub fn of(parts: &[entry::Pages]) -> PartsHash {
        let mut hash = PartsHash::default();
        parts.iter().for_each(|part| hash.add(part));
        hash
    }

    fn add(&mut self, part: &entry::Pages) {
        self.0
            .get_or_insert_default()
            .update(&prost::Message::encode_to_vec(part));
    }

    pub fn finish(&self) -> [u8; 16] {
        let mut hash = [0; 16];
        let whole = self
            .0
            .as_deref()
            .map_or_else(|| blake3::hash(&[]), blake3::Hasher::finalize);
        hash.copy_from_slice(&whole.as_bytes()[..16]);
        hash
    }
}
