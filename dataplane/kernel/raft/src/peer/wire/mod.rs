//! The protobuf messages that nodes exchange.
//!
//! The sender, recipient and group of a call are in its metadata ([`FROM`], [`TO`], [`GROUP`]), so a stream
//! does not repeat them in every message. Fields are only ever added, and unknown fields are ignored. A
//! change to the meaning of existing fields needs a new [`PROTOCOL`].

mod discovery;
mod forward;
mod raft;

pub use discovery::{
    Hello, Join, Joined, Known, KnownGroup, KnownMember, ReadAt, ReadIndex, Stored, TryStore,
};
pub(crate) use forward::{
    BatchedReply, BatchedRequest, BodyTicket, Chunk, Header, Part, ReplyHead, RequestHead, part,
};
pub use raft::Ballot;
pub(crate) use raft::{
    Append, Appended, Malformed, SnapshotPart, SnapshotTaken, Transfer, Transferred, Voted,
};

/// The newest protocol version that this release supports. Two nodes use the newest common version. If there
/// is none, they reject each other with an error that names the versions.
pub(crate) const PROTOCOL: u32 = 1;

/// The oldest supported protocol version. Each release must support its predecessor's, to allow rolling
/// upgrades.
pub(crate) const OLDEST_PROTOCOL: u32 = 1;

/// Metadata: node id of the caller, 16 hexadecimal digits.
pub(crate) const FROM: &str = "orion-from";
/// Metadata: node id of the recipient, 16 hexadecimal digits. Any other node rejects the call.
pub(crate) const TO: &str = "orion-to";
/// Metadata: name of the group that the call is about.
pub(crate) const GROUP: &str = "orion-group";
/// Metadata: incarnation of the group, in decimal. Members of different incarnations reject each other.
pub(crate) const INCARNATION: &str = "orion-incarnation";
/// Metadata: the caller's oldest and newest protocol version, as `1-2`. If it is absent, the version is 1.
pub(crate) const PROTOCOLS: &str = "orion-protocols";
