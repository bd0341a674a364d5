//! The protobuf messages in the frames of a local snapshot. Field tags are never reused.

use bytes::Bytes;
use orion_core::entry::{self, Policy, TokenKeys};
use orion_raft::log::LogIdMessage;

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Head {
    #[prost(message, optional, tag = "1")]
    pub(in crate::group) last: Option<LogIdMessage>,
    #[prost(message, optional, tag = "2")]
    pub(in crate::group) membership_at: Option<LogIdMessage>,
    #[prost(bytes = "bytes", tag = "3")]
    pub(in crate::group) membership: Bytes,
    #[prost(uint32, tag = "4")]
    pub(in crate::group) format_level: u32,
    #[prost(uint64, tag = "5")]
    pub(in crate::group) databases: u64,
    /// Empty if the group has none yet.
    #[prost(bytes = "bytes", tag = "6")]
    pub(in crate::group) signing_key: Bytes,
    /// Node ids that were members and left.
    #[prost(fixed64, repeated, tag = "7")]
    pub(in crate::group) departed: Vec<u64>,
    #[prost(uint64, tag = "8")]
    pub(in crate::group) archived_below: u64,
    #[prost(uint64, tag = "9")]
    pub(in crate::group) objects: u64,
    /// Since level 3.
    #[prost(bool, tag = "10")]
    pub(in crate::group) has_ended: bool,
    /// Since level 5.
    #[prost(message, repeated, tag = "11")]
    pub(super) moves: Vec<super::moves::MoveMessage>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ObjectMessage {
    #[prost(string, tag = "1")]
    pub(in crate::group) kind: String,
    #[prost(string, tag = "2")]
    pub(in crate::group) name: String,
    #[prost(uint64, tag = "3")]
    pub(in crate::group) version: u64,
    #[prost(bytes = "bytes", tag = "4")]
    pub(in crate::group) json: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct DatabaseMessage {
    #[prost(message, optional, tag = "1")]
    pub(in crate::group) create: Option<entry::Create>,
    #[prost(uint64, optional, tag = "2")]
    pub(in crate::group) dropped_at_ms: Option<u64>,
    #[prost(uint64, optional, tag = "3")]
    pub(in crate::group) purged_at_ms: Option<u64>,
    #[prost(uint64, tag = "4")]
    pub(in crate::group) version: u64,
    #[prost(bytes = "bytes", tag = "5")]
    pub(in crate::group) chain: Bytes,
    #[prost(uint32, tag = "6")]
    pub(in crate::group) page_count: u32,
    #[prost(uint32, tag = "7")]
    pub(in crate::group) page_size: u32,
    #[prost(message, optional, tag = "8")]
    pub(in crate::group) checkpoint: Option<CheckpointMessage>,
    #[prost(uint32, tag = "9")]
    pub(in crate::group) base_limit: u32,
    #[prost(message, repeated, tag = "10")]
    pub(in crate::group) shrinks: Vec<ShrinkMessage>,
    #[prost(message, repeated, tag = "11")]
    pub(in crate::group) slots: Vec<SlotMessage>,
    #[prost(message, repeated, tag = "12")]
    pub(in crate::group) records: Vec<RecordMessage>,
    #[prost(message, repeated, tag = "13")]
    pub(in crate::group) parts: Vec<entry::Pages>,
    #[prost(message, repeated, tag = "14")]
    pub(in crate::group) expiries: Vec<ExpiryMessage>,
    #[prost(message, repeated, tag = "15")]
    pub(in crate::group) origins: Vec<OriginMessage>,
    /// Since level 2.
    #[prost(message, optional, tag = "16")]
    pub(in crate::group) token_keys: Option<TokenKeys>,
    /// Since level 3.
    #[prost(message, optional, tag = "17")]
    pub(in crate::group) policy: Option<Policy>,
    /// Absent where it is the owning epoch. Since level 5, as are the fields below.
    #[prost(uint64, optional, tag = "18")]
    pub(in crate::group) base_epoch: Option<u64>,
    /// Empty where the group's secret applies.
    #[prost(bytes = "bytes", tag = "19")]
    pub(in crate::group) secret: Bytes,
    #[prost(bool, tag = "20")]
    pub(in crate::group) is_fenced: bool,
    #[prost(bool, tag = "21")]
    pub(in crate::group) is_released: bool,
    #[prost(message, optional, tag = "22")]
    pub(in crate::group) moved: Option<MovedMessage>,
    #[prost(message, repeated, tag = "23")]
    pub(in crate::group) replicas: Vec<orion_core::replica::Replica>,
    /// Since level 6.
    #[prost(message, optional, tag = "24")]
    pub(in crate::group) last: Option<entry::LastState>,
    /// Present in the copy of another root's database: whether it is leaving. Since level 6.
    #[prost(bool, optional, tag = "25")]
    pub(in crate::group) standby: Option<bool>,
    /// The index and the durability of its newest commit, if that was above `quorum`. Since level 7.
    #[prost(uint64, tag = "26")]
    pub(in crate::group) last_commit: u64,
    /// Since level 7, as is the field below.
    #[prost(message, optional, tag = "27")]
    pub(in crate::group) unclaimed: Option<entry::Unclaimed>,
    #[prost(uint64, tag = "28")]
    pub(in crate::group) left_base_at_ms: u64,
}

/// Where a database went, and when.
#[derive(Clone, PartialEq, prost::Message)]
pub(in crate::group) struct MovedMessage {
    #[prost(uint64, tag = "1")]
    pub(in crate::group) at_ms: u64,
    #[prost(string, tag = "2")]
    pub(in crate::group) group: String,
    #[prost(message, optional, tag = "3")]
    pub(in crate::group) endpoint: Option<entry::Endpoint>,
}

/// With which version an epoch began.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(super) struct OriginMessage {
    #[prost(uint64, tag = "1")]
    pub(in crate::group) epoch: u64,
    #[prost(uint64, tag = "2")]
    pub(in crate::group) start_version: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct CheckpointMessage {
    #[prost(bytes = "bytes", tag = "1")]
    pub(in crate::group) id: Bytes,
    #[prost(uint64, tag = "2")]
    pub(in crate::group) version: u64,
    #[prost(uint32, tag = "3")]
    pub(in crate::group) page_count: u32,
}

#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(super) struct ShrinkMessage {
    #[prost(uint64, tag = "1")]
    pub(in crate::group) version: u64,
    #[prost(uint32, tag = "2")]
    pub(in crate::group) page_count: u32,
}

/// How many records expire at one time.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(super) struct ExpiryMessage {
    #[prost(uint64, tag = "1")]
    pub(in crate::group) at_ms: u64,
    #[prost(uint64, tag = "2")]
    pub(in crate::group) many: u64,
}

/// A page's changes, oldest first. The first is against the base, unless it says otherwise.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct SlotMessage {
    #[prost(uint32, tag = "1")]
    pub(in crate::group) page: u32,
    /// The first difference is against zeros.
    #[prost(bool, tag = "2")]
    pub(in crate::group) from_zeros: bool,
    #[prost(message, repeated, tag = "3")]
    pub(in crate::group) changes: Vec<ChangeMessage>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ChangeMessage {
    #[prost(uint64, tag = "1")]
    pub(in crate::group) version: u64,
    #[prost(message, optional, tag = "2")]
    pub(in crate::group) change: Option<entry::PageChange>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct RecordMessage {
    #[prost(uint64, tag = "1")]
    pub(in crate::group) version: u64,
    #[prost(message, optional, tag = "2")]
    pub(in crate::group) record: Option<entry::Record>,
}
