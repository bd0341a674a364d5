//! Keys of one database's own, which travel with it.

use bytes::Bytes;

/// Whose signature counts under tokens that name a database.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct TokenKeys {
    /// Ed25519 public keys of its own, 32 bytes each. None: the group's keys count.
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub own: Vec<Bytes>,
    /// The group's keys count beside them.
    #[prost(bool, tag = "2")]
    pub with_group: bool,
}
