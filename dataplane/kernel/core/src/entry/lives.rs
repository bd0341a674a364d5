//! What an undropped database remembers of the databases that it continues. Since level 8.
//!
//! An id is never reused, so an undrop creates a database with a new id, whose epochs and versions start
//! again. Each stretch from a create or an undrop to the next drop is one *life*. Tokens, branches and the
//! database's own rows still name the ids of the earlier lives, and webhooks and locks rely on numbers that
//! only rise.

use orion_api::DatabaseId;

/// The level since which a database has [`EarlierLives`], an inherited tombstone has its secret, and a policy
/// tells a tenant from a branch.
pub const UNDROP_FORMAT: u32 = 8;

/// The earlier lives of an undropped database. Epochs and versions are counted across all of them.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct EarlierLives {
    /// Their ids, oldest first, 16 bytes each.
    #[prost(bytes = "vec", tag = "1")]
    pub packed_ids: Vec<u8>,
    /// The number of their epochs.
    #[prost(uint64, tag = "2")]
    pub epochs: u64,
    /// The number of their versions.
    #[prost(uint64, tag = "3")]
    pub versions: u64,
    /// The last epoch that may have begun with the loss of acknowledged writes, or 0.
    #[prost(uint64, tag = "4")]
    pub lossy_epoch: u64,
    /// The version that the last restore in place created, or 0.
    #[prost(uint64, tag = "5")]
    pub restored_version: u64,
    /// When the last of them was dropped, in Unix milliseconds.
    #[prost(uint64, tag = "6")]
    pub dropped_at_ms: u64,
    /// The sum of the times between each drop and its undrop.
    #[prost(uint64, tag = "7")]
    pub dropped_for_ms: u64,
}

impl EarlierLives {
    /// Their ids, oldest first.
    pub fn ids(&self) -> impl Iterator<Item = DatabaseId> {
        let (ids, _) = self.packed_ids.as_chunks::<16>();
        ids.iter().copied().map(DatabaseId::from_bytes)
    }
}
