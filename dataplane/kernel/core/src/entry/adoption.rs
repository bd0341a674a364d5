//! The log entries of a takeover that serves databases before it writes their owner records. Since level 7.

use super::SetObject;
use bytes::Bytes;

/// Adds a database of a lost group in its next epoch, with its overlay.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Adopt {
    /// Database id, 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub database: Bytes,
    /// The database, encoded as in a local snapshot.
    #[prost(bytes = "bytes", tag = "2")]
    pub state: Bytes,
    /// The manifest object that travels with it.
    #[prost(message, optional, tag = "3")]
    pub object: Option<SetObject>,
}

/// What the owner record of an adopted database needs, until that record is written.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Unclaimed {
    /// The chain hash at the start of the epoch.
    #[prost(bytes = "vec", tag = "1")]
    pub chain: Vec<u8>,
    /// The operation that claims the epoch, 16 bytes.
    #[prost(bytes = "vec", tag = "2")]
    pub operation: Vec<u8>,
}

/// The owner chain has the epoch of an adopted database.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Claimed {
    /// Database id, 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub database: Bytes,
    /// The epoch.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// The group that the chain names instead. This group then stops serving the database.
    #[prost(string, optional, tag = "3")]
    pub lost_to: Option<String>,
}
