//! Per-database token keys, which move with the database.

use bytes::Bytes;

/// The keys that verify tokens for one database.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct TokenKeys {
    /// The database's own Ed25519 public keys, 32 bytes each. If there are none, the group's keys apply.
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub own: Vec<Bytes>,
    /// Whether the group's keys are accepted too.
    #[prost(bool, tag = "2")]
    pub with_group: bool,
}
