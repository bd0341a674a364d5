//! The keys of a database, as one transaction sees them.
//!
//! A command looks up each key before it uses the key's elements. The lookup hides an expired key, and in a
//! transaction that writes, also deletes it.

mod collection;
mod entry_id;
mod group;
mod row;
mod schema;
mod stream;

pub(crate) use collection::{Collection, Element, End, HASH, LIST, Layout, SET, SORTED_SET, STREAM};
pub(crate) use entry_id::EntryId;
pub(crate) use group::{Consumer, Group, Pending, Selection};
pub(crate) use row::{Row, bytes, stored};
pub(crate) use schema::SCHEMA;
pub(crate) use stream::{Stream, StreamEntry};

use crate::error::{Error, Failure};
use crate::pubsub::{Hub, Message};
use bytes::Bytes;
use orion_api::Value::{self, Integer};
use orion_engine::database::Access;
use orion_session::{Abort, Transaction};
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The condition for keys that have not expired at the time `?1`.
pub(crate) const IS_LIVE: &str = "(expires_at IS NULL OR expires_at > ?1)";

/// A transaction on the Redis tables.
pub(crate) struct Store<'a, 'c> {
    pub(crate) transaction: &'a mut Transaction<'c>,
    access: Access,
    /// Milliseconds since 1970. No key expires in the middle of a transaction.
    pub(crate) now: i64,
    /// This node's subscriptions, if a script may publish.
    pub(crate) hub: Option<Arc<Hub>>,
    /// What scripts have published. It is sent after the commit.
    pub(crate) messages: Vec<Message>,
}

/// A key that exists.
pub(crate) struct Entry {
    /// `None` for a string.
    pub(crate) layout: Option<&'static Layout>,
    pub(crate) expires_at: Option<i64>,
    /// The further columns that the lookup selected.
    pub(crate) rest: Row,
}

impl<'a, 'c> Store<'a, 'c> {
    pub(crate) fn new(transaction: &'a mut Transaction<'c>, access: Access) -> Self {
        Store {
            transaction,
            access,
            now: orion_core::clock::now_ms() as i64,
            hub: None,
            messages: Vec::new(),
        }
    }

    /// Returns the number of the message's subscribers on this node.
    pub(crate) fn publish(&mut self, message: Message) -> usize {
        let database = self.transaction.catalog_id;
        let receivers = self
            .hub
            .as_ref()
            .map_or(0, |hub| hub.receivers(database, &message).len());
        self.messages.push(message);
        receivers
    }

    pub(crate) fn rows(&mut self, sql: &str, args: impl Into<Vec<Value>>) -> Result<Vec<Row>, Abort> {
        let rows = self.transaction.query(sql, args)?;
        Ok(rows.into_iter().map(|row| Row(row.into_iter())).collect())
    }

    /// Runs a query for a single integer.
    pub(crate) fn integer(&mut self, sql: &str, args: impl Into<Vec<Value>>) -> Result<Option<i64>, Abort> {
        Ok(self.rows(sql, args)?.first_mut().and_then(Row::integer))
    }

    /// Returns the number of changed rows, without those of triggers.
    pub(crate) fn execute(&mut self, sql: &str, args: impl Into<Vec<Value>>) -> Result<i64, Abort> {
        Ok(self.transaction.execute(sql, args)? as i64)
    }

    /// The time from which a new time to live counts. It is later than `now` while the wall clock is behind.
    pub(crate) fn lifetime_start(&self) -> i64 {
        match self.transaction.clock().agreed_ms() {
            Some(_) => self.now,
            None => self.transaction.clock().latest_ms().cast_signed(),
        }
    }

    /// Counts bytes toward the result limit before they are allocated.
    pub(crate) fn charge(&mut self, bytes: usize) -> Result<(), Abort> {
        self.transaction.charge(bytes as u64)
    }

    fn look_up(&mut self, sql: &str, key: &Bytes) -> Result<Option<Entry>, Abort> {
        let Some(mut row) = self.rows(sql, [stored(key)])?.pop() else {
            return Ok(None);
        };
        let (layout, expires_at) = (Layout::named(&row.bytes()), row.integer());
        if expires_at.is_none_or(|time| time > self.now) {
            return Ok(Some(Entry {
                layout,
                expires_at,
                rest: row,
            }));
        }
        if self.access == Access::Write {
            self.delete(key)?;
        }
        Ok(None)
    }

    /// Finds a key of any type, with its number of elements.
    pub(crate) fn find(&mut self, key: &Bytes) -> Result<Option<Entry>, Abort> {
        self.look_up(
            "SELECT type, expires_at, length FROM redis_keys WHERE key = ?",
            key,
        )
    }

    /// Returns a string's value and expiry time.
    pub(crate) fn string(&mut self, key: &Bytes) -> Result<(Option<Bytes>, Option<i64>), Failure> {
        match self.look_up(
            "SELECT type, expires_at, value FROM redis_keys WHERE key = ?",
            key,
        )? {
            None => Ok((None, None)),
            Some(entry) if entry.layout.is_some() => Err(Error::wrong_type().into()),
            Some(mut entry) => Ok((Some(entry.rest.bytes()), entry.expires_at)),
        }
    }

    /// Writes a string in place of whatever the key holds.
    pub(crate) fn set(&mut self, key: &Bytes, value: &Bytes, expires_at: Option<i64>) -> Result<(), Abort> {
        const SQL: &str = "INSERT INTO redis_keys (key, value, expires_at) VALUES (?1, ?2, ?3) \
            ON CONFLICT (key) DO UPDATE SET value = ?2, expires_at = ?3, revision = excluded.revision \
            WHERE type = 'string'";
        let args = || [stored(key), stored(value), nullable(expires_at)];
        if self.execute(SQL, args())? == 0 {
            self.reset(key, "string")?;
            self.execute(SQL, args())?;
        }
        Ok(())
    }

    /// Makes the key an empty value of a type, which the caller then fills.
    ///
    /// INVARIANT: an overwritten key keeps its id, so that a scan does not miss it. Tested by
    /// `a_scan_returns_every_key_that_stays`.
    pub(crate) fn reset(&mut self, key: &Bytes, kind: &str) -> Result<(), Abort> {
        let id = self.integer("SELECT id FROM redis_keys WHERE key = ?", [stored(key)])?;
        self.delete(key)?;
        let args = [nullable(id), stored(key), Value::Text(kind.to_owned())];
        self.execute("INSERT INTO redis_keys (id, key, type) VALUES (?, ?, ?)", args)
            .map(drop)
    }

    pub(crate) fn delete(&mut self, key: &Bytes) -> Result<(), Abort> {
        self.execute("DELETE FROM redis_keys WHERE key = ?", [stored(key)])
            .map(drop)
    }

    pub(crate) fn set_expiry(&mut self, key: &Bytes, expires_at: Option<i64>) -> Result<(), Abort> {
        if expires_at.is_some_and(|time| time <= self.now) {
            return self.delete(key);
        }
        let sql = "UPDATE redis_keys SET expires_at = ?, revision = random() >> 16 WHERE key = ?";
        self.execute(sql, [nullable(expires_at), stored(key)]).map(drop)
    }

    /// Returns a number that changes with the key. It covers the value and the expiry time too, because SQL
    /// can change those without changing the revision.
    pub(crate) fn fingerprint(&mut self, key: &Bytes) -> Result<u64, Abort> {
        let sql = "SELECT type, expires_at, revision, value FROM redis_keys WHERE key = ?";
        Ok(self.look_up(sql, key)?.map_or(0, |mut entry| {
            let seed = entry.rest.integer().unwrap_or(0) ^ entry.expires_at.unwrap_or(0);
            xxh3_64_with_seed(&entry.rest.bytes(), seed as u64)
        }))
    }
}

fn nullable(integer: Option<i64>) -> Value {
    integer.map_or(Value::Null, Integer)
}
