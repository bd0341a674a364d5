//! The log entries of a move between groups, and the offer that hands a database over. Since level 5.
//!
//! `orion-placement` describes the protocol. `group/moves` in `orion-group` applies the steps.

use super::{Create, Policy, SetObject, TokenKeys};
use bytes::Bytes;

/// One step of one move.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Move {
    /// Operation id, 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub operation: Bytes,
    /// Database id, 16 bytes.
    #[prost(bytes = "bytes", tag = "2")]
    pub database: Bytes,
    /// The proposer's wall clock, for the history of the move.
    #[prost(uint64, tag = "3")]
    pub at_ms: u64,
    /// What happens.
    #[prost(oneof = "MoveStep", tags = "4, 5, 6, 7, 8, 9, 10, 11, 12, 13")]
    pub step: Option<MoveStep>,
}

/// The steps of a move.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum MoveStep {
    /// The source records the move.
    #[prost(message, tag = "4")]
    Begin(MoveTerms),
    /// The target records the move, which reserves capacity for the database.
    #[prost(message, tag = "5")]
    Expect(MoveTerms),
    /// The source stops committing to the database.
    #[prost(message, tag = "6")]
    Fence(Fence),
    /// The source stops serving the database. Refused unless every commit is materialized.
    #[prost(message, tag = "7")]
    Release(()),
    /// The target is about to claim the next epoch, and can no longer withdraw.
    #[prost(message, tag = "8")]
    Claim(()),
    /// The group that won the next epoch serves the database: the target, or the source after a cancel.
    #[prost(message, boxed, tag = "9")]
    Attach(Box<Offer>),
    /// The source has seen that the target won the next epoch.
    #[prost(message, tag = "10")]
    Complete(()),
    /// The move is given up.
    #[prost(message, tag = "11")]
    Abort(Abort),
    /// A step failed with this error and is tried again.
    #[prost(string, tag = "12")]
    Retry(String),
    /// The source records how far a target in another root has copied the database.
    #[prost(message, tag = "13")]
    Progress(Progress),
}

/// See [`MoveStep::Progress`].
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Progress {
    /// The bytes of the database that the first pass has copied.
    #[prost(uint64, tag = "1")]
    pub copied_bytes: u64,
    /// The size of the database.
    #[prost(uint64, tag = "2")]
    pub total_bytes: u64,
}

/// What both groups record when a move starts.
#[derive(Clone, PartialEq, prost::Message)]
pub struct MoveTerms {
    /// The name of the database.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Its epoch in the source.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// The other group of the move.
    #[prost(string, tag = "3")]
    pub peer: String,
    /// Where the source forwards requests afterwards. Absent if its nodes are members of the target.
    #[prost(message, optional, tag = "4")]
    pub endpoint: Option<Endpoint>,
    /// How long an open transaction may delay the fence.
    #[prost(uint64, tag = "5")]
    pub drain_timeout_ms: u64,
    /// How long the move may take.
    #[prost(uint64, tag = "6")]
    pub timeout_ms: u64,
    /// Present if the target takes the database from a dead group. The target has written the offer itself,
    /// so its record starts as if it had logged [`MoveStep::Claim`].
    #[prost(message, optional, tag = "7")]
    pub promotion: Option<Promotion>,
    /// The groups are in different object-store roots, so the target copies the database.
    #[prost(bool, tag = "8")]
    pub copies: bool,
}

/// See [`MoveTerms::promotion`].
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Promotion {
    /// Whether automatic failover started it.
    #[prost(bool, tag = "1")]
    pub automatic: bool,
    /// The database has every write that was acknowledged before this Unix time in milliseconds.
    #[prost(uint64, optional, tag = "2")]
    pub complete_until_ms: Option<u64>,
}

/// The client address of a group.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct Endpoint {
    /// Its base URL, without a slash at the end.
    #[prost(string, tag = "1")]
    pub url: String,
    /// Additional CA certificates to trust (PEM).
    #[prost(string, optional, tag = "2")]
    pub ca: Option<String>,
    /// The group is in another object-store root, so a local group of the same name is a different one.
    #[prost(bool, tag = "3")]
    pub in_other_root: bool,
}

/// See [`MoveStep::Fence`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct Fence {
    /// The name of the Database manifest object that travels with the database, if it has one.
    #[prost(string, optional, tag = "1")]
    pub object: Option<String>,
}

/// See [`MoveStep::Abort`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct Abort {
    /// Why, for people.
    #[prost(string, tag = "1")]
    pub reason: String,
    /// A user asked for it.
    #[prost(bool, tag = "2")]
    pub is_cancel: bool,
    /// The owner chain shows that the target has lost the next epoch. Only this ends a move at the target
    /// after [`MoveStep::Claim`].
    #[prost(bool, tag = "3")]
    pub is_epoch_lost: bool,
}

/// Everything of a released database that is not in its base. The source writes it to the object store.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Offer {
    /// Id, name, creation time and limits, with the epoch that the source released.
    #[prost(message, optional, tag = "1")]
    pub create: Option<Create>,
    /// The epoch in the path of the base.
    #[prost(uint64, tag = "2")]
    pub base_epoch: u64,
    /// The last version.
    #[prost(uint64, tag = "3")]
    pub version: u64,
    /// The chain hash at that version.
    #[prost(bytes = "bytes", tag = "4")]
    pub chain: Bytes,
    /// The id of the checkpoint at that version, 16 bytes. Empty if the database was never written to.
    #[prost(bytes = "bytes", tag = "5")]
    pub checkpoint: Bytes,
    /// Pages in the database.
    #[prost(uint32, tag = "6")]
    pub page_count: u32,
    /// Bytes in a page; 0 if the database was never written to.
    #[prost(uint32, tag = "7")]
    pub page_size: u32,
    /// Its policies.
    #[prost(message, optional, tag = "8")]
    pub policy: Option<Policy>,
    /// Its token keys at the source, which it keeps if the move is cancelled.
    #[prost(message, optional, tag = "9")]
    pub source_token_keys: Option<TokenKeys>,
    /// Its token keys at the target.
    #[prost(message, optional, tag = "10")]
    pub target_token_keys: Option<TokenKeys>,
    /// The secret that signs its batons and session tokens, 32 bytes.
    #[prost(bytes = "bytes", tag = "11")]
    pub secret: Bytes,
    /// The first version of each epoch that began with a recovery, by epoch.
    #[prost(btree_map = "uint64, uint64", tag = "12")]
    pub origins: std::collections::BTreeMap<u64, u64>,
    /// How many idempotency records in the base expire at each time.
    #[prost(btree_map = "uint64, uint64", tag = "13")]
    pub expiries: std::collections::BTreeMap<u64, u64>,
    /// The manifest object that travels with the database.
    #[prost(message, optional, tag = "14")]
    pub object: Option<SetObject>,
    /// The state of its embedded replicas.
    #[prost(message, repeated, tag = "15")]
    pub replicas: Vec<crate::replica::Replica>,
    /// The group that keeps a copy until the target's standby has one. Since level 7.
    #[prost(string, optional, tag = "16")]
    pub kept_by: Option<String>,
}
