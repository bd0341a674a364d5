//! The table `orion_bucket_keys`. A key's `value` and `expires_at_ms` are derived from its `state`.
//!
//! In a shared bucket, an expired set or counter becomes a tombstone whose `state` still has the data.

use super::{Bucket, integer, invalid, select, text};
use crate::state::{Actor, Change, State, Writer};
use crate::{json, now_ms};
use orion_api::{Code, Value};
use orion_engine::database::Position;
use orion_session::{Abort, Transaction};
use serde::Deserialize;

/// LIMIT: the size up to which clients can grow a state. A merge may exceed it, or peers would not converge.
const STATE_BYTES_MAX: usize = 1 << 20;

/// LIMIT: the keys in one message or background transaction.
pub(crate) const BATCH_KEYS_MAX: usize = 256;

/// LIMIT: a batch ends with the key that takes its states beyond this size.
const BATCH_BYTES: usize = 512 << 10;

/// How long an acknowledged tombstone stays, to cancel delayed messages and the data of restored peers.
const TOMBSTONE_MS: i64 = 7 * 24 * 60 * 60 * 1000;

/// The condition for a tombstone `k` that is older than `?1`, and that all peers have acknowledged.
const PURGEABLE: &str = "deleted_at_ms < ?1 AND NOT EXISTS (SELECT 1 FROM orion_bucket_peers AS p \
                         WHERE p.bucket = k.bucket AND acknowledged < sequence)";

/// What a client sees of a key.
#[derive(Debug, Deserialize)]
pub(crate) struct Entry {
    /// JSON text.
    pub value: String,
    pub expires_at_ms: Option<i64>,
}

impl Entry {
    fn of(state: &State, now_ms: i64) -> Option<Entry> {
        if state.is_expired(now_ms) {
            return None;
        }
        Some(Entry {
            value: state.value()?,
            expires_at_ms: state.expires_at_ms,
        })
    }
}

/// A key with its encoded state.
#[derive(Debug, Deserialize)]
pub(crate) struct Row {
    pub key: String,
    pub sequence: i64,
    nonce: i64,
    pub state: String,
}

impl Row {
    fn find(transaction: &mut Transaction<'_>, bucket: &str, key: &str) -> Result<Option<Row>, Abort> {
        let sql = "SELECT key, sequence, nonce, state FROM orion_bucket_keys WHERE bucket = ? AND key = ?";
        Ok(select(transaction, sql, [text(bucket), text(key)])?.pop())
    }

    fn find_or_new(transaction: &mut Transaction<'_>, bucket: &Bucket, key: &str) -> Result<Row, Abort> {
        Ok(Row::find(transaction, &bucket.name, key)?.unwrap_or_else(|| Row {
            key: key.to_owned(),
            sequence: 0,
            nonce: rand::random(),
            state: json::encode(&State::new(bucket.kind)),
        }))
    }

    fn decode(&self) -> Result<State, Abort> {
        serde_json::from_str(&self.state).map_err(|error| {
            let key = &self.key;
            invalid(format!(
                "key {key:?} has an invalid state ({error}); delete its row from orion_bucket_keys"
            ))
        })
    }

    /// Stores a `state` with its encoding and its `entry`. Peers get it only if it has changed.
    fn save(
        self,
        transaction: &mut Transaction<'_>,
        bucket: &mut Bucket,
        state: &State,
        encoded: String,
        entry: Option<&Entry>,
    ) -> Result<(), Abort> {
        if entry.is_none() && !bucket.is_shared {
            return self.delete(transaction, bucket);
        }
        let sequence = match encoded == self.state {
            true => self.sequence,
            false => bucket.advance(transaction)?,
        };
        let deleted_at_ms = match entry {
            Some(_) => None,
            // Hidden data ages from its expiry, so that it becomes purgeable on all sides at once.
            None if state.value().is_some() => state.expires_at_ms,
            None => Some(transaction.clock().latest_ms().cast_signed()),
        };
        let sql = "INSERT INTO orion_bucket_keys VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8) ON CONFLICT DO \
                   UPDATE SET sequence = ?3, expires_at_ms = ?5, deleted_at_ms = ?6, value = ?7, state = ?8";
        let row = [
            text(&bucket.name),
            text(self.key),
            integer(sequence),
            integer(self.nonce),
            integer(entry.and_then(|entry| entry.expires_at_ms)),
            integer(deleted_at_ms),
            entry.map_or(Value::Null, |entry| text(&entry.value)),
            text(encoded),
        ];
        transaction.execute(sql, row).map(drop)
    }

    fn delete(self, transaction: &mut Transaction<'_>, bucket: &Bucket) -> Result<(), Abort> {
        let sql = "DELETE FROM orion_bucket_keys WHERE bucket = ? AND key = ?";
        transaction
            .execute(sql, [text(&bucket.name), text(self.key)])
            .map(drop)
    }
}

/// Returns a key, unless it is missing, deleted or expired.
pub(crate) fn get(
    transaction: &mut Transaction<'_>,
    bucket: &Bucket,
    key: &str,
) -> Result<Option<Entry>, Abort> {
    let sql = "SELECT value, expires_at_ms FROM orion_bucket_keys WHERE bucket = ? AND key = ? \
               AND value IS NOT NULL AND (expires_at_ms IS NULL OR expires_at_ms > ?)";
    Ok(select(
        transaction,
        sql,
        [text(&bucket.name), text(key), integer(now_ms())],
    )?
    .pop())
}

/// Applies a client's change in the database at `position`, and returns the result.
pub(crate) fn change(
    transaction: &mut Transaction<'_>,
    bucket: &mut Bucket,
    key: &str,
    change: &Change,
    position: Position,
) -> Result<Option<Entry>, Abort> {
    let row = Row::find_or_new(transaction, bucket, key)?;
    let mut state = row.decode()?;
    let writer = Writer {
        actor: actor(transaction, position, row.nonce),
        now_ms: transaction.clock().latest_ms().cast_signed(),
        ttl_seconds: bucket.ttl_seconds,
    };
    state
        .apply(change, writer)
        .map_err(|error| invalid(error.to_string()))?;
    let (encoded, entry) = (json::encode(&state), Entry::of(&state, writer.now_ms));
    if encoded.len() > STATE_BYTES_MAX && !matches!(change, Change::Remove(_) | Change::Delete) {
        let message = format!("the state of key {key:?} would be larger than {STATE_BYTES_MAX} bytes");
        return Err(Abort::new(Code::RequestTooLarge, message));
    }
    if encoded != row.state {
        row.save(transaction, bucket, &state, encoded, entry.as_ref())?;
    }
    Ok(entry)
}

/// Merges a peer's state.
///
/// INVARIANT: a merge that adds nothing is not a change, so a state stops travelling once all peers have it.
/// Tested by `changes_travel_along_a_chain_and_come_to_rest`.
pub(crate) fn merge(
    transaction: &mut Transaction<'_>,
    bucket: &mut Bucket,
    key: &str,
    theirs: State,
) -> Result<(), Abort> {
    let (mut row, now_ms) = (
        Row::find_or_new(transaction, bucket, key)?,
        transaction.clock().earliest_ms().cast_signed(),
    );
    let mut state = row.decode()?;
    // The sender may have purged the key and created it again. That must not revive hidden data which is
    // only waiting for this side's next purge.
    if state.is_expired(now_ms) && theirs.is_newer_than(&state) && purge_key(transaction, bucket, key)? {
        row = Row::find_or_new(transaction, bucket, key)?;
        state = row.decode()?;
    }
    state
        .receive(theirs, now_ms)
        .map_err(|error| invalid(format!("key {key:?}: {error}")))?;
    let encoded = json::encode(&state);
    if encoded != row.state {
        row.save(
            transaction,
            bucket,
            &state,
            encoded,
            Entry::of(&state, now_ms).as_ref(),
        )?;
    }
    Ok(())
}

/// Returns the first keys that changed after the number `after`.
pub(crate) fn changed(
    transaction: &mut Transaction<'_>,
    bucket: &str,
    after: i64,
    keys_max: usize,
) -> Result<Vec<Row>, Abort> {
    let sql = "SELECT key FROM orion_bucket_keys WHERE bucket = ? AND sequence > ? ORDER BY sequence LIMIT ?";
    let keys = select(
        transaction,
        sql,
        [text(bucket), integer(after), integer(keys_max as i64)],
    )?;
    batch(transaction, bucket, keys)
}

fn batch(transaction: &mut Transaction<'_>, bucket: &str, keys: Vec<(String,)>) -> Result<Vec<Row>, Abort> {
    let (mut rows, mut bytes) = (Vec::new(), 0);
    for (key,) in keys {
        rows.extend(Row::find(transaction, bucket, &key)?.inspect(|row| bytes += row.state.len()));
        if bytes > BATCH_BYTES {
            break;
        }
    }
    Ok(rows)
}

/// Moves a key behind all other changes, unless it is already the last one.
pub(crate) fn requeue(transaction: &mut Transaction<'_>, bucket: &str, row: &Row) -> Result<(), Abort> {
    let mut bucket = Bucket::get(transaction, bucket)?;
    if row.sequence == bucket.sequence {
        return Ok(());
    }
    let sql = "UPDATE orion_bucket_keys SET sequence = ? WHERE bucket = ? AND key = ?";
    let args = [
        integer(bucket.advance(transaction)?),
        text(bucket.name),
        text(&row.key),
    ];
    transaction.execute(sql, args).map(drop)
}

/// Returns the time and the bucket of the earliest expiry.
pub(crate) fn next_expiry(transaction: &mut Transaction<'_>) -> Result<Option<(i64, String)>, Abort> {
    let sql = "SELECT (SELECT min(expires_at_ms) FROM orion_bucket_keys \
               WHERE bucket = name AND expires_at_ms IS NOT NULL) AS earliest, name \
               FROM orion_buckets WHERE earliest IS NOT NULL ORDER BY earliest LIMIT 1";
    Ok(select(transaction, sql, [])?.pop())
}

/// Deletes one batch of a bucket's expired keys, or turns them into tombstones if the bucket is shared.
pub(crate) fn expire(transaction: &mut Transaction<'_>, name: &str) -> Result<(), Abort> {
    let (mut bucket, now_ms) = (Bucket::get(transaction, name)?, transaction.expired_before_ms(0));
    let sql = "SELECT key FROM orion_bucket_keys WHERE bucket = ? AND expires_at_ms <= ? LIMIT ?";
    let keys = select(
        transaction,
        sql,
        [text(name), integer(now_ms), integer(BATCH_KEYS_MAX as i64)],
    )?;
    for row in batch(transaction, name, keys)? {
        match row.decode() {
            Ok(mut state) => {
                state.expire(now_ms);
                row.save(
                    transaction,
                    &mut bucket,
                    &state,
                    json::encode(&state),
                    Entry::of(&state, now_ms).as_ref(),
                )?;
            }
            // An expired row that SQL has damaged must not hold up the others.
            Err(_) => row.delete(transaction, &bucket)?,
        }
    }
    Ok(())
}

/// Returns whether there is a tombstone that is old enough for [`purge`].
pub(crate) fn has_old_tombstones(transaction: &mut Transaction<'_>) -> Result<bool, Abort> {
    let sql = "SELECT 1 FROM orion_bucket_keys WHERE deleted_at_ms < ? LIMIT 1";
    let args = [integer(transaction.expired_before_ms(TOMBSTONE_MS))];
    Ok(!transaction.query(sql, args)?.is_empty())
}

/// Deletes one batch of old tombstones that all peers have acknowledged. Returns whether more may remain.
pub(crate) fn purge(transaction: &mut Transaction<'_>) -> Result<bool, Abort> {
    let sql = &format!(
        "DELETE FROM orion_bucket_keys WHERE rowid IN \
         (SELECT rowid FROM orion_bucket_keys AS k WHERE {PURGEABLE} LIMIT ?2)"
    );
    let args = [
        integer(transaction.expired_before_ms(TOMBSTONE_MS)),
        integer(BATCH_KEYS_MAX as i64),
    ];
    Ok(transaction.execute(sql, args)? == BATCH_KEYS_MAX as u64)
}

/// Deletes one key if [`purge`] would. Returns whether it did.
fn purge_key(transaction: &mut Transaction<'_>, bucket: &Bucket, key: &str) -> Result<bool, Abort> {
    let sql = &format!("DELETE FROM orion_bucket_keys AS k WHERE {PURGEABLE} AND bucket = ?2 AND key = ?3");
    let args = [
        integer(transaction.expired_before_ms(TOMBSTONE_MS)),
        text(&bucket.name),
        text(key),
    ];
    Ok(transaction.execute(sql, args)? > 0)
}

/// The actor of the row with this `nonce`. A restore in place changes it, because the row's counts go back,
/// and peers would ignore the writes that repeat them.
pub(crate) fn actor(transaction: &Transaction<'_>, position: Position, nonce: i64) -> Actor {
    Actor::new(
        position,
        nonce.wrapping_add_unsigned(transaction.restored_version.0),
    )
}
