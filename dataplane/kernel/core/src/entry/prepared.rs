//! A database's part of a transaction across databases, between its two phases. Since level 6.
//!
//! A commit *prepares* a transaction by two records, and changes none of its pages. The marker names the
//! transaction, and the other record holds the pages. The next commit must *resolve* it by deleting both
//! records. It has those pages if the transaction commits. Records are replicated, archived and materialized like
//! pages, so a prepared transaction survives whatever a commit does.

use super::Record;
use bytes::Bytes;
use prost::Message;
use uuid::Uuid;

/// The marker of a prepared transaction.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Prepared {
    #[prost(fixed64, tag = "1")]
    id_high: u64,
    #[prost(fixed64, tag = "2")]
    id_low: u64,
    /// The version that the preparing commit has created. The record leaves it out.
    #[prost(uint64, tag = "3")]
    pub version: u64,
}

impl Prepared {
    /// The key of the marker's record. That record is never sealed, because the state machine reads it.
    pub const KEY: &[u8] = b"p/marker";

    /// The record that marks a transaction as prepared.
    pub fn record(transaction: Uuid) -> Record {
        let (id_high, id_low) = transaction.as_u64_pair();
        let marker = Prepared {
            id_high,
            id_low,
            version: 0,
        };
        lasting(Prepared::KEY, marker.encode_to_vec().into())
    }

    /// The records of the commit that resolves a transaction.
    pub fn resolution() -> [Record; 2] {
        [Prepared::KEY, PreparedPages::KEY].map(|key| lasting(key, Bytes::new()))
    }

    /// The transaction that a commit with these records prepares.
    pub fn among(records: &[Record]) -> Option<Prepared> {
        let marker = records
            .iter()
            .find(|it| it.key == Prepared::KEY && !it.value.is_empty())?;
        Prepared::decode(marker.value.clone()).ok()
    }

    /// Whether a commit with these records resolves a transaction.
    pub fn is_resolved_by(records: &[Record]) -> bool {
        records
            .iter()
            .any(|it| it.key == Prepared::KEY && it.value.is_empty())
    }

    /// The id of the transaction.
    pub fn transaction(&self) -> Uuid {
        Uuid::from_u64_pair(self.id_high, self.id_low)
    }
}

/// What a prepared transaction changes if it commits.
#[derive(Clone, PartialEq, Message)]
pub struct PreparedPages {
    /// The pages in the database afterwards.
    #[prost(uint32, tag = "1")]
    pub page_count: u32,
    /// Whole images by page number.
    #[prost(btree_map = "uint32, bytes", tag = "2")]
    pub images: std::collections::BTreeMap<u32, Bytes>,
}

impl PreparedPages {
    /// The key of its record.
    pub const KEY: &[u8] = b"p/pages";

    /// Its record, which is not sealed yet.
    pub fn record(&self) -> Record {
        lasting(PreparedPages::KEY, self.encode_to_vec().into())
    }
}

fn lasting(key: &'static [u8], value: Bytes) -> Record {
    Record {
        key: Bytes::from_static(key),
        value,
        expires_at_ms: 0,
    }
}
