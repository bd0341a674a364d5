//! A [`Tie`] says that two commits of different databases are parts of one transaction. Since level 8.
//!
//! A commit of such a transaction writes one record for each other database, which replaces the record of their
//! previous transaction. Records reach every checkpoint. So a recovery whose archive has lost the transaction
//! still learns from the payer's image that the payee must have its part too.

use super::Record;
use bytes::Bytes;
use orion_api::{DatabaseId, Epoch, Version};
use prost::Message;
use serde::{Deserialize, Serialize};

/// The level since which the commits of a transaction across databases record their ties.
pub const TIE_FORMAT: u32 = 8;

const HOUR_MS: u64 = 3_600_000;

/// A recovery starts from a snapshot of the archive that is at most six hours old, or twelve if the newest is
/// damaged. It needs no tie from before that snapshot.
const KEPT_MS: u64 = 48 * HOUR_MS;

/// The commit of one database in a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionPart {
    /// The database.
    pub database: DatabaseId,
    /// Its epoch at the commit.
    pub epoch: Epoch,
    /// The version that the commit creates.
    pub version: Version,
}

/// Two parts of one transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tie {
    /// The part of the database that has written the record. A branch also has the records of its parent.
    pub own: TransactionPart,
    /// The part of the other database.
    pub other: TransactionPart,
}

/// The value of a record, with `own` and then `other`. It is never sealed, because it
/// has no content of a database.
#[derive(Message)]
struct Stored {
    #[prost(message, repeated, tag = "1")]
    parts: Vec<StoredPart>,
}

#[derive(Message)]
struct StoredPart {
    #[prost(bytes = "bytes", tag = "1")]
    database: Bytes,
    #[prost(uint64, tag = "2")]
    epoch: u64,
    #[prost(uint64, tag = "3")]
    version: u64,
}

impl Tie {
    /// How the keys of the records begin. The id of the other database follows.
    pub const KEY_PREFIX: &[u8] = b"p/tie/";

    /// The records that `database` writes for a transaction with these parts.
    pub fn records(database: DatabaseId, parts: &[TransactionPart], now_ms: u64) -> Vec<Record> {
        let Some(own) = parts.iter().find(|part| part.database == database) else {
            return Vec::new();
        };
        let record = |other: &TransactionPart| {
            let parts = vec![StoredPart::of(own), StoredPart::of(other)];
            Record {
                key: [Tie::KEY_PREFIX, other.database.as_bytes()].concat().into(),
                value: Stored { parts }.encode_to_vec().into(),
                expires_at_ms: (now_ms + KEPT_MS).next_multiple_of(HOUR_MS),
            }
        };
        let others = parts.iter().filter(|part| part.database != database);
        others.map(record).collect()
    }

    /// The tie in a record, if it has one.
    pub fn of(record: &Record) -> Option<Tie> {
        record.key.strip_prefix(Tie::KEY_PREFIX)?;
        let Stored { parts } = Stored::decode(record.value.clone()).ok()?;
        Some(Tie {
            own: parts.first()?.read()?,
            other: parts.get(1)?.read()?,
        })
    }
}

impl StoredPart {
    fn of(part: &TransactionPart) -> StoredPart {
        StoredPart {
            database: Bytes::copy_from_slice(part.database.as_bytes()),
            epoch: part.epoch.0,
            version: part.version.0,
        }
    }

    fn read(&self) -> Option<TransactionPart> {
        Some(TransactionPart {
            database: DatabaseId::from_bytes(self.database[..].try_into().ok()?),
            epoch: Epoch(self.epoch),
            version: Version(self.version),
        })
    }
}
