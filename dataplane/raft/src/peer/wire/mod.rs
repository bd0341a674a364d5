//! What travels between nodes, as protobuf.
//!
//! Who a call is from, for and about stands in its metadata ([`FROM`], [`TO`], [`GROUP`]), not in every message of a stream.
//! Fields are only ever added; what a release does not know it ignores. What changes the meaning of the rest needs a new
//! [`PROTOCOL`].

mod discovery;
mod forward;
mod raft;

pub use discovery::{
    Hello, Join, Joined, Known, KnownGroup, KnownMember, ReadAt, ReadIndex, Stored, TryStore,
};
pub(crate) use forward::{Chunk, Header, Part, ReplyHead, RequestHead, part};
pub use raft::Ballot;
pub(crate) use raft::{
    Append, Appended, Malformed, SnapshotPart, SnapshotTaken, Transfer, Transferred, Voted,
};

/// The newest protocol that this release speaks. Two nodes use the newest that both speak; without one they refuse each other by
/// name.
pub(crate) const PROTOCOL: u32 = 1;

/// The oldest that it speaks still: a release goes on with the one of the release before, or a group could not be replaced node by
/// node.
pub(crate) const OLDEST_PROTOCOL: u32 = 1;

/// Metadata: node id of the caller, 16 hexadecimal digits.
pub(crate) const FROM: &str = "orion-from";
/// Metadata: node id of the node that is meant, 16 hexadecimal digits. Whoever is another one refuses.
pub(crate) const TO: &str = "orion-to";
/// Metadata: name of the group that the call is about.
pub(crate) const GROUP: &str = "orion-group";
/// Metadata: which life of that group, as a decimal number. Members of different ones refuse each other.
pub(crate) const INCARNATION: &str = "orion-incarnation";
/// Metadata: the oldest and the newest protocol that the caller speaks, as `1-2`. A caller that does not say speaks 1.
pub(crate) const PROTOCOLS: &str = "orion-protocols";
