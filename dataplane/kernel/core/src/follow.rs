//! The messages in which the standby of a whole group follows its source in another root.
//!
//! The standby's leader asks, and the source's leader answers as soon as anything has changed. A *session*
//! begins with a list of what the standby has. Each later request confirms what the standby has logged since.
//! After any failure, the standby begins a new session.

use crate::transfer::Batch;
use bytes::Bytes;

/// One request of the standby.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Request {
    /// A random number.
    #[prost(fixed64, tag = "1")]
    pub session: u64,
    /// The number of earlier requests in the session.
    #[prost(uint64, tag = "2")]
    pub round: u64,
    /// Copies that have changed, or a part of the first list.
    #[prost(message, repeated, tag = "3")]
    pub held: Vec<Held>,
    /// Whether the first list continues in the next request.
    #[prost(bool, tag = "4")]
    pub is_listing: bool,
    /// The standby promises not to take over for one lease, counted from the previous reply.
    #[prost(bool, tag = "5")]
    pub promises: bool,
    /// In answer to [`Reply::lacks_store`]: the standby could take over now, as this successor (JSON).
    #[prost(bytes = "bytes", tag = "6")]
    pub offers: Bytes,
    /// What keeps the standby from copying a database or from taking over, or nothing.
    #[prost(string, tag = "7")]
    pub problem: String,
}

/// The state of one copy in the standby's log.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Held {
    /// Database id, 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub database: Bytes,
    /// The epoch of the version, or 0 if there is no copy.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// The version.
    #[prost(uint64, tag = "3")]
    pub version: u64,
    /// Pages in that version.
    #[prost(uint32, tag = "4")]
    pub page_count: u32,
    /// A hash of the database's settings.
    #[prost(fixed64, tag = "5")]
    pub settings: u64,
    /// Whether the copy is marked as leaving.
    #[prost(bool, tag = "6")]
    pub is_leaving: bool,
    /// The copy must be made anew.
    #[prost(bool, tag = "7")]
    pub is_damaged: bool,
    /// The standby is still pulling pages, and will report the copy again.
    #[prost(bool, tag = "8")]
    pub is_copying: bool,
    /// A hash of the database's recorded usage.
    #[prost(fixed64, tag = "9")]
    pub usage: u64,
    /// The copy is ahead of the source, and takes no updates until an administrator decides.
    #[prost(bool, tag = "10")]
    pub is_ahead: bool,
}

/// One reply of the source.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Reply {
    /// At most one for each database.
    #[prost(message, repeated, tag = "1")]
    pub updates: Vec<Update>,
    /// With these updates, the standby has every write that was acknowledged before this Unix time in
    /// milliseconds. 0 if that is unknown.
    #[prost(uint64, tag = "2")]
    pub complete_until_ms: u64,
    /// The source's wall clock.
    #[prost(uint64, tag = "3")]
    pub at_ms: u64,
    /// What the standby records of the source's group, as JSON.
    #[prost(bytes = "bytes", tag = "4")]
    pub group: Bytes,
    /// The source cannot write to its object store, and wants to hand over.
    #[prost(bool, tag = "5")]
    pub lacks_store: bool,
    /// The source has stopped for good.
    #[prost(bool, tag = "6")]
    pub is_replaced: bool,
}

/// What the standby is to do with one database.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Update {
    /// Database id, 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub database: Bytes,
    /// Whether a move has fenced the database.
    #[prost(bool, tag = "2")]
    pub is_leaving: bool,
    /// The task.
    #[prost(oneof = "Task", tags = "3, 4, 5")]
    pub task: Option<Task>,
    /// Present if the source has lost versions that the copy has: the last version that the two share.
    #[prost(uint64, optional, tag = "6")]
    pub shared_version: Option<u64>,
}

/// See [`Update`].
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Task {
    /// Log these changes since the version that the standby has.
    #[prost(message, boxed, tag = "3")]
    Apply(Box<Batch>),
    /// Pull the database into a new base, because it is new or too much has changed.
    #[prost(message, tag = "4")]
    Pull(Wanted),
    /// Remove the copy. The value says whether the database was dropped, and has not just moved away.
    #[prost(bool, tag = "5")]
    Remove(bool),
}

/// See [`Task::Pull`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct Wanted {
    /// The name of the database.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Its epoch.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
}
