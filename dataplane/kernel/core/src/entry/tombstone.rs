//! What a group keeps of a dropped database, so that it can be undropped until it is purged. Since level 6.

use super::{Create, Policy};

/// The version that a database had when its drop was applied.
///
/// INVARIANT: the state machine records this, because commits can precede the drop in the log after the drop
/// was proposed. Tested by `an_undrop_has_the_writes_that_were_acknowledged_during_the_drop`.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct LastState {
    /// The version.
    #[prost(uint64, tag = "1")]
    pub version: u64,
    /// The chain hash at that version.
    #[prost(bytes = "vec", tag = "2")]
    pub chain: Vec<u8>,
    /// The id of the newest checkpoint, 16 bytes. Empty if the database was never materialized.
    #[prost(bytes = "vec", tag = "3")]
    pub checkpoint: Vec<u8>,
    /// The number of that checkpoint's base.
    #[prost(uint64, tag = "4")]
    pub base: u64,
    /// The version of that checkpoint.
    #[prost(uint64, tag = "5")]
    pub stored_version: u64,
}

/// A dropped database of another group.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Tombstone {
    /// Its id, name, limits and token keys, and the epoch in which it was dropped.
    #[prost(message, required, tag = "1")]
    pub create: Create,
    /// Its policies.
    #[prost(message, optional, tag = "2")]
    pub policy: Option<Policy>,
    /// When it was dropped. Retention counts from this time.
    #[prost(uint64, tag = "3")]
    pub dropped_at_ms: u64,
    /// Absent if the other group did not record it.
    #[prost(message, optional, tag = "4")]
    pub last: Option<LastState>,
}

/// Adds the dropped databases of a group that was lost or has ended. This group purges them.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Inherit {
    /// Those that the catalog already has are skipped.
    #[prost(message, repeated, tag = "1")]
    pub tombstones: Vec<Tombstone>,
}
