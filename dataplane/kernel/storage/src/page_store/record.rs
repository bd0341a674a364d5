//! The records of the page store, and their encoding as protobuf messages. Field tags are never reused.

use crate::base::Checkpoint;
use prost::Message;
use xxhash_rust::xxh3::xxh3_128;

/// A release drops a generation whose records have another format.
const FORMAT: u32 = 1;

/// A statement about checkpoints that stays true forever.
#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum Record {
    #[prost(message, tag = "1")]
    Page(Page),
    #[prost(message, tag = "2")]
    Advance(Advance),
}

/// Page `no` of `checkpoint` has the image that is stored at this record's [`Location`].
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct Page {
    #[prost(message, required, tag = "1")]
    pub(super) checkpoint: CheckpointId,
    #[prost(uint32, tag = "2")]
    pub(super) no: u32,
    #[prost(fixed64, tag = "3")]
    pub(super) checksum: u64,
    #[prost(uint32, tag = "4")]
    pub(super) len: u32,
}

/// The first `page_count` pages of `to` equal those of `from`, except for the `changed` ones.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Advance {
    #[prost(message, required, tag = "1")]
    pub(super) from: CheckpointId,
    #[prost(message, required, tag = "2")]
    pub(super) to: CheckpointId,
    #[prost(uint32, tag = "3")]
    pub(super) page_count: u32,
    #[prost(uint32, repeated, tag = "4")]
    pub(super) changed: Vec<u32>,
}

/// A 128-bit hash of a [`Checkpoint`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message)]
pub(super) struct CheckpointId(#[prost(fixed64, tag = "1")] u64, #[prost(fixed64, tag = "2")] u64);

impl CheckpointId {
    pub(super) fn of(at: &Checkpoint) -> CheckpointId {
        let position = u128::from(at.epoch.0) << 64 | u128::from(at.version.0);
        let parts = [*at.database.as_bytes(), *at.id.as_bytes(), position.to_be_bytes()];
        let hash = xxh3_128(parts.as_flattened());
        CheckpointId((hash >> 64) as u64, hash as u64)
    }
}

/// The number of a segment, and the position of a record in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Location {
    pub(super) segment: u32,
    pub(super) position: u32,
}

#[derive(Message)]
struct RecordList {
    #[prost(uint32, tag = "1")]
    format: u32,
    #[prost(message, repeated, tag = "2")]
    items: Vec<Item>,
}

#[derive(Message)]
struct Item {
    #[prost(oneof = "Record", tags = "1, 2")]
    record: Option<Record>,
}

/// Encodes the records of a segment. Fjall protects the result with a checksum.
pub(super) fn encode(records: impl Iterator<Item = Record>) -> Vec<u8> {
    let items = records.map(|record| Item { record: Some(record) }).collect();
    RecordList {
        format: FORMAT,
        items,
    }
    .encode_to_vec()
}

/// Returns `None` if the records are malformed or have an unknown format.
pub(super) fn decode(bytes: &[u8]) -> Option<Vec<Record>> {
    let list = RecordList::decode(bytes)
        .ok()
        .filter(|list| list.format == FORMAT)?;
    list.items.into_iter().map(|item| item.record).collect()
}
