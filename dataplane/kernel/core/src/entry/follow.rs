//! The log entry of a group that is the standby of a whole group in another root. Since level 6.

use super::{CommitBody, Endpoint, Offer, Pages, TokenKeys};
use bytes::Bytes;

/// Steps of any number of databases. A refused step does not affect the others.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Follow {
    /// The steps, in order.
    #[prost(message, repeated, tag = "1")]
    pub steps: Vec<FollowStep>,
    /// Recorded if no step is refused.
    #[prost(message, optional, tag = "2")]
    pub progress: Option<FollowProgress>,
}

/// How far a standby is. The times are the source's, in Unix milliseconds.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct FollowProgress {
    /// The standby has every write that was acknowledged before this time. 0 if that is unknown.
    #[prost(uint64, tag = "1")]
    pub complete_until_ms: u64,
    /// When the source last answered. 0 discards all earlier progress.
    #[prost(uint64, tag = "2")]
    pub heard_ms: u64,
    /// The standby's incarnation. A recovery keeps no copies, so earlier progress is void.
    #[prost(uint64, tag = "3")]
    pub incarnation: u64,
}

/// One step of one database.
#[derive(Clone, PartialEq, prost::Message)]
pub struct FollowStep {
    /// Database id, 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub database: Bytes,
    /// What happens.
    #[prost(oneof = "FollowAction", tags = "2, 3, 4, 5, 6, 7")]
    pub action: Option<FollowAction>,
}

/// See [`FollowStep`].
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum FollowAction {
    /// A chunk of the next update.
    #[prost(message, tag = "2")]
    Part(Pages),
    /// The copy reaches a version of its source.
    #[prost(message, boxed, tag = "3")]
    Update(Box<CopyUpdate>),
    /// The copy is given up.
    #[prost(message, tag = "4")]
    Remove(()),
    /// The copy becomes a database of this group in the next epoch, with these keys for its tokens.
    #[prost(message, tag = "5")]
    Promote(TokenKeys),
    /// A replaced group gives up a database of its own, which its successor serves at this address.
    #[prost(message, tag = "6")]
    Discard(Endpoint),
    /// Replaces `Promote` since level 7.
    #[prost(message, tag = "7")]
    PromoteAs(CopyPromotion),
}

/// A copy becomes a database of this group.
#[derive(Clone, PartialEq, prost::Message)]
pub struct CopyPromotion {
    /// The keys for its tokens.
    #[prost(message, required, tag = "1")]
    pub keys: TokenKeys,
    /// The epoch that begins. The copy of a database that has moved on skips the epochs of its later owners.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// Whether the copy may lack acknowledged writes.
    #[prost(bool, tag = "3")]
    pub is_lossy: bool,
}

/// See [`FollowAction::Update`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct CopyUpdate {
    /// The epoch, the version and the settings at the source.
    #[prost(message, required, tag = "1")]
    pub offer: Offer,
    /// The pages and records that differ from the copy's version. Without this, the offer names a new base in
    /// this root that has the whole database.
    #[prost(message, optional, tag = "2")]
    pub changes: Option<CommitBody>,
    /// Whether a move has fenced the database at the source, so that a third group may own it by now.
    #[prost(bool, tag = "3")]
    pub is_leaving: bool,
}
