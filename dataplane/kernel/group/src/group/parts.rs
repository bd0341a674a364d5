//! A large transaction arrives in chunks, which the state machine keeps in [`Parts`] until the commit.
//! `database/chunked_commit.rs` in `orion_engine` sends them.

use orion_core::entry::{self, PageChange};

/// The chunks of a database's uncommitted transaction. There is at most one such transaction at a time.
#[derive(Debug, Default)]
pub(super) struct Parts {
    transaction: u64,
    arrived: Vec<entry::Pages>,
    /// Updated with each chunk, because hashing all chunks at the commit would delay the group's other
    /// entries.
    hash: PartsHash,
}

impl Parts {
    /// Accepts a chunk if it is the next one of its transaction. An empty first chunk aborts the transaction.
    ///
    /// INVARIANT: an abort never drops the chunks of another transaction. It may arrive late (`deferred.rs`),
    /// after the next transaction has begun. Tested by
    /// `an_end_that_arrives_late_costs_the_next_transaction_no_chunks`.
    pub(super) fn add(&mut self, part: entry::Pages) -> bool {
        if part.part == 0 && part.pages.is_empty() {
            if part.transaction == self.transaction {
                *self = Parts::default();
            }
            return true;
        }
        // A first chunk starts a new transaction, so earlier chunks will never be committed.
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

    /// The chunks received so far, for a snapshot.
    pub(super) fn arrived(&self) -> &[entry::Pages] {
        &self.arrived
    }

    /// Removes all chunks. Returns their pages if there are `count` chunks of `transaction` that match
    /// `hash`.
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

/// The first 16 bytes of BLAKE3 over the encoded chunks, in order.
///
/// The hasher takes 1.9 KiB and few databases have chunks, so it is allocated with the first chunk.
#[derive(Clone, Debug, Default)]
pub struct PartsHash(Option<Box<blake3::Hasher>>);

impl PartsHash {
    /// Hashes all of `parts`, in order.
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

    /// Returns the hash of the chunks so far.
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
