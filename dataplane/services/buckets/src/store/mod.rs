//! The tables of buckets. Clients can edit them with SQL, so every row is checked when it is read.
//!
//! Each change gives its key the bucket's next `sequence` number, and each peer has the number up to which it
//! has `acknowledged` the keys. So a backlog takes no space, and has each key at most once.
//!
//! INVARIANT: the tables and the messages change only with [`FORMAT`]. Tested by
//! `the_tables_and_messages_keep_their_format`.

mod bucket;
pub(crate) mod keys;
pub(crate) mod peers;

pub(crate) use bucket::{BUILT_IN, Bucket, Consistency};

use orion_api::{Code, Value};
use orion_session::{Abort, Transaction};
use serde::de::DeserializeOwned;

/// The version of a bucket's rows, and of the messages between peers.
pub(crate) const FORMAT: i64 = 1;

pub(crate) const SCHEMA: &[&str] = &[
    "CREATE TABLE IF NOT EXISTS orion_buckets (name TEXT PRIMARY KEY, format INTEGER NOT NULL, \
     type TEXT NOT NULL, ttl_seconds INTEGER, consistency TEXT NOT NULL, nonce INTEGER NOT NULL, \
     shared INTEGER NOT NULL, sequence INTEGER NOT NULL) WITHOUT ROWID",
    "CREATE TABLE IF NOT EXISTS orion_bucket_keys (bucket TEXT NOT NULL, key TEXT NOT NULL, \
     sequence INTEGER NOT NULL, nonce INTEGER NOT NULL, expires_at_ms INTEGER, deleted_at_ms INTEGER, \
     value TEXT, state TEXT NOT NULL, PRIMARY KEY (bucket, key))",
    "CREATE INDEX IF NOT EXISTS orion_bucket_changes ON orion_bucket_keys (bucket, sequence)",
    "CREATE INDEX IF NOT EXISTS orion_bucket_expiries ON orion_bucket_keys (bucket, expires_at_ms) \
     WHERE expires_at_ms IS NOT NULL",
    "CREATE INDEX IF NOT EXISTS orion_bucket_tombstones ON orion_bucket_keys (deleted_at_ms) \
     WHERE deleted_at_ms IS NOT NULL",
    "CREATE TABLE IF NOT EXISTS orion_bucket_peers (bucket TEXT NOT NULL, url TEXT NOT NULL, \
     credentials BLOB NOT NULL, replica TEXT, acknowledged INTEGER NOT NULL, last_error TEXT, \
     PRIMARY KEY (bucket, url))",
    "CREATE VIEW IF NOT EXISTS orion_bucket_values AS SELECT bucket, key, value, expires_at_ms \
     FROM orion_bucket_keys WHERE value IS NOT NULL \
     AND (expires_at_ms IS NULL OR expires_at_ms > unixepoch('subsec') * 1000)",
];

/// Runs a query, and decodes the columns of each row as the fields of `T`, in order.
fn select<T: DeserializeOwned>(
    transaction: &mut Transaction<'_>,
    sql: &str,
    args: impl Into<Vec<Value>>,
) -> Result<Vec<T>, Abort> {
    let field = |value| match value {
        Value::Null => serde_json::Value::Null,
        Value::Integer(number) => number.into(),
        Value::Real(number) => number.into(),
        Value::Text(text) => text.into(),
        Value::Blob(bytes) => bytes.to_vec().into(),
    };
    let rows = transaction.query(sql, args)?.into_iter();
    rows.map(|row| serde_json::from_value(row.into_iter().map(field).collect()))
        .collect::<Result<_, _>>()
        .map_err(|error| invalid(format!("a row in the tables of buckets is invalid: {error}")))
}

fn text(value: impl Into<String>) -> Value {
    Value::Text(value.into())
}

fn integer(value: impl Into<Option<i64>>) -> Value {
    value.into().map_or(Value::Null, Value::Integer)
}

fn invalid(message: String) -> Abort {
    Abort::new(Code::InvalidRequest, message)
}
