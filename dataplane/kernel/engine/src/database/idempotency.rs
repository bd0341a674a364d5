//! The record that is stored under an idempotency key. It commits atomically with the request's pages.

use super::{Error, IdempotencyKey, Recorded};
use bytes::Bytes;
use orion_api::Code;
use orion_core::checked_clock::CheckedClock;
use orion_core::encryption::{Key, open_record};
use orion_core::entry::Record;
use prost::Message;
use std::time::Duration;

/// The number of distinct expiry times per retention period. Expiries are rounded up, to a full minute with a
/// retention of 24 hours.
const ENDS: u64 = 24 * 60;

/// The largest reply that is stored. For a larger one, the record says only that the request ran.
const REPLY_BYTES_MAX: usize = 256 << 10;

#[derive(Clone, PartialEq, prost::Message)]
struct Stored {
    #[prost(bytes = "bytes", tag = "1")]
    request_hash: Bytes,
    #[prost(bytes = "bytes", optional, tag = "2")]
    reply: Option<Bytes>,
    #[prost(uint64, tag = "3")]
    expires_at_ms: u64,
}

/// Where a key's record lies among the database's records.
pub(super) fn record_key(key: &IdempotencyKey) -> Bytes {
    [b"i/", key.key.as_bytes()].concat().into()
}

/// The record for a request that committed something. It is sealed with `cipher`, if there is one.
///
/// INVARIANT: no record ends before `kept_for` is over, by the clock of the leader that wrote it.
pub(super) fn remember(
    key: &IdempotencyKey,
    reply: Option<Bytes>,
    kept_for: Duration,
    cipher: Option<&Key>,
    clock: &CheckedClock,
) -> (Record, Recorded) {
    let reply = reply.filter(|reply| reply.len() <= REPLY_BYTES_MAX);
    let recorded = if reply.is_some() {
        Recorded::Stored
    } else {
        Recorded::StoredWithoutReply
    };
    let kept_ms = kept_for.as_millis() as u64;
    let expires_at_ms = (clock.latest_ms() + kept_ms).next_multiple_of((kept_ms / ENDS).max(1));
    let stored = Stored {
        request_hash: Bytes::copy_from_slice(&key.request_hash),
        reply,
        expires_at_ms,
    };
    let mut record = Record {
        key: record_key(key),
        value: stored.encode_to_vec().into(),
        expires_at_ms,
    };
    if let Some(cipher) = cipher {
        cipher.seal_record(&mut record);
    }
    (record, recorded)
}

/// Compares a record with a new request that has the same key. Returns `None` if the record has expired.
pub(super) fn recall(
    key: &IdempotencyKey,
    value: &Bytes,
    cipher: Option<&Key>,
    clock: &CheckedClock,
) -> Result<Option<Recorded>, Error> {
    let sealed = || Error::new(Code::Corrupt, "cannot decrypt the record of the idempotency key");
    let value = open_record(cipher, &record_key(key), value).ok_or_else(sealed)?;
    let stored = Stored::decode(value).map_err(|error| {
        Error::new(
            Code::Corrupt,
            format!("cannot decode the record of the idempotency key: {error}"),
        )
    })?;
    if stored.expires_at_ms <= clock.earliest_ms() {
        return Ok(None);
    }
    if stored.request_hash != key.request_hash[..] {
        let message = "this idempotency key was used for another request; use a new key for a new request";
        return Err(Error::new(Code::IdempotencyConflict, message));
    }
    Ok(Some(
        stored
            .reply
            .map_or(Recorded::ReplayedWithoutReply, Recorded::Replayed),
    ))
}
