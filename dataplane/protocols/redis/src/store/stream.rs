//! A [`Stream`] and its entries. Unlike other collections, a stream exists without entries, so commands keep
//! its key in step, and no triggers do.

use super::{EntryId, Group, Layout, Row, STREAM, Store, stored};
use crate::error::{Error, Failure};
use crate::resp::{Parser, Reply, put_request};
use crate::store::End;
use bytes::{Bytes, BytesMut};
use orion_api::Value::{self, Blob, Integer, Text};
use orion_core::entry::REDIS_STREAM_FORMAT;
use orion_session::Abort;
use std::ops::RangeInclusive;

/// The tables that have rows of a stream besides its entries, with their columns other than `id` and `key`.
const TABLES: [[&str; 2]; 4] = [
    ["redis_streams", "last_id, max_deleted_id, entries_added"],
    ["redis_stream_groups", "name, last_id, entries_read"],
    ["redis_stream_consumers", "group_name, name, seen_at, active_at"],
    [
        "redis_stream_pending",
        "group_name, entry_id, consumer, delivered_at, deliveries",
    ],
];

/// A key that holds a stream. Changes of the fields take effect with [`Stream::save`].
#[derive(Default)]
pub(crate) struct Stream {
    pub(crate) key: Bytes,
    pub(crate) length: i64,
    /// The highest id that was ever added.
    pub(crate) last_id: EntryId,
    /// The highest id that `XDEL` has removed.
    pub(crate) max_deleted_id: EntryId,
    pub(crate) entries_added: i64,
}

/// An entry of a stream.
pub(crate) struct StreamEntry {
    pub(crate) id: EntryId,
    /// Names and values in turn.
    fields: Vec<Bytes>,
}

impl From<StreamEntry> for Reply {
    fn from(entry: StreamEntry) -> Reply {
        Reply::array([entry.id.into(), Reply::array(entry.fields)])
    }
}

impl Store<'_, '_> {
    /// Looks up a key that must be missing or a stream.
    pub(crate) fn stream(&mut self, key: &Bytes) -> Result<Option<Stream>, Failure> {
        let length = match self.find(key)? {
            None => return Ok(None),
            Some(entry) if entry.layout != Some(STREAM) => return Err(Error::wrong_type().into()),
            Some(mut entry) => entry.rest.integer().unwrap_or(0),
        };
        let sql = "SELECT last_id, max_deleted_id, entries_added FROM redis_streams WHERE key = ?";
        Ok(self.rows(sql, [stored(key)])?.pop().map(|mut row| Stream {
            key: key.clone(),
            length,
            last_id: row.entry_id(),
            max_deleted_id: row.entry_id(),
            entries_added: row.integer().unwrap_or(0),
        }))
    }

    /// Creates an empty stream for a key that is missing.
    ///
    /// INVARIANT: no stream is created while a member of the group could take it for a string. Tested by
    /// `data_of_a_release_without_streams_opens_and_takes_them`.
    pub(crate) fn create_stream(&mut self, key: &Bytes) -> Result<Stream, Failure> {
        let level = self.transaction.format_level;
        if level < REDIS_STREAM_FORMAT {
            return Err(Error::new(format!(
                "streams need format level {REDIS_STREAM_FORMAT}, and the database's group writes level \
                 {level}; finish its upgrade"
            ))
            .into());
        }
        // SQL's REPLACE can leave rows behind. This also creates missing tables before the key exists.
        for table in TABLES.map(|[table, _]| table).into_iter().chain([STREAM.table]) {
            self.execute(&format!("DELETE FROM {table} WHERE key = ?"), [stored(key)])?;
        }
        self.reset(key, STREAM.kind)?;
        let sql =
            "INSERT INTO redis_streams (key, last_id, max_deleted_id, entries_added) VALUES (?1, ?2, ?2, 0)";
        self.execute(sql, [stored(key), EntryId::MIN.stored()])?;
        Ok(Stream {
            key: key.clone(),
            ..Stream::default()
        })
    }

    /// Completes the copy of a stream whose key and entries have been copied.
    pub(crate) fn copy_stream_state(&mut self, from: &Bytes, to: &Bytes) -> Result<(), Abort> {
        for [table, columns] in TABLES {
            let sql = format!(
                "INSERT INTO {table} (key, {columns}) SELECT ?, {columns} FROM {table} WHERE key = ?"
            );
            self.execute(&sql, [stored(to), stored(from)])?;
        }
        let sql =
            "UPDATE redis_keys SET length = (SELECT length FROM redis_keys WHERE key = ?) WHERE key = ?";
        self.execute(sql, [stored(from), stored(to)]).map(drop)
    }
}

impl Stream {
    pub(crate) fn save(&self, store: &mut Store) -> Result<(), Abort> {
        let sql = "UPDATE redis_streams SET last_id = ?, max_deleted_id = ?, entries_added = ? WHERE key = ?";
        let (last, deleted) = (self.last_id.stored(), self.max_deleted_id.stored());
        store.execute(
            sql,
            [last, deleted, Integer(self.entries_added), stored(&self.key)],
        )?;
        let sql = "UPDATE redis_keys SET length = ?, revision = random() >> 16 WHERE key = ?";
        store
            .execute(sql, [Integer(self.length), stored(&self.key)])
            .map(drop)
    }

    pub(crate) fn append(&mut self, store: &mut Store, id: EntryId, fields: &[Bytes]) -> Result<(), Abort> {
        let sql = "INSERT INTO redis_stream_entries (key, entry_id, fields) VALUES (?, ?, ?)";
        store.execute(sql, [stored(&self.key), id.stored(), encode(fields)])?;
        self.last_id = id;
        self.length += 1;
        self.entries_added = self.entries_added.saturating_add(1);
        Ok(())
    }

    /// Returns up to `count` entries.
    pub(crate) fn range(
        &self,
        store: &mut Store,
        ids: RangeInclusive<EntryId>,
        from: End,
        count: i64,
    ) -> Result<Vec<StreamEntry>, Abort> {
        let rows = store.rows(&select("entry_id, fields", from), self.window(ids, count))?;
        let read = |mut row: Row| {
            let (id, fields) = (row.entry_id(), decode(row.value())?);
            store.charge(fields.len() * size_of::<Reply>())?;
            Ok(StreamEntry { id, fields })
        };
        rows.into_iter().map(read).collect()
    }

    pub(crate) fn get(&self, store: &mut Store, id: EntryId) -> Result<Option<StreamEntry>, Abort> {
        Ok(self.range(store, id..=id, End::Front, 1)?.pop())
    }

    /// Counts entries, and stops at `count`.
    pub(crate) fn count(
        &self,
        store: &mut Store,
        ids: RangeInclusive<EntryId>,
        count: i64,
    ) -> Result<i64, Abort> {
        let sql = format!("SELECT count(*) FROM ({})", select("1", End::Front));
        Ok(store.integer(&sql, self.window(ids, count))?.unwrap_or(0))
    }

    /// The id of the entry at an end, or 0-0 if the stream is empty.
    pub(crate) fn edge(&self, store: &mut Store, end: End) -> Result<EntryId, Abort> {
        let mut rows = store.rows(&select("entry_id", end), self.window(EntryId::ALL, 1))?;
        Ok(rows.first_mut().map_or(EntryId::MIN, Row::entry_id))
    }

    /// Deletes up to `count` of the oldest entries in a range, and returns their number.
    pub(crate) fn delete(
        &mut self,
        store: &mut Store,
        ids: RangeInclusive<EntryId>,
        count: i64,
    ) -> Result<i64, Abort> {
        let sql = format!(
            "DELETE FROM redis_stream_entries WHERE id IN ({})",
            select("id", End::Front)
        );
        let deleted = store.execute(&sql, self.window(ids, count))?;
        self.length -= deleted;
        Ok(deleted)
    }

    /// The arguments for [`select`].
    fn window(&self, ids: RangeInclusive<EntryId>, count: i64) -> [Value; 4] {
        [
            stored(&self.key),
            ids.start().stored(),
            ids.end().stored(),
            Integer(count),
        ]
    }

    /// Returns the groups in the order of their names.
    pub(crate) fn groups(&self, store: &mut Store) -> Result<Vec<Group>, Abort> {
        let sql = "SELECT name, last_id, entries_read FROM redis_stream_groups WHERE key = ? \
            ORDER BY CAST(name AS BLOB)";
        let rows = store.rows(sql, [stored(&self.key)])?;
        Ok(rows.into_iter().map(|row| Group::read(&self.key, row)).collect())
    }

    pub(crate) fn group(&self, store: &mut Store, name: &Bytes) -> Result<Option<Group>, Abort> {
        let sql = "SELECT name, last_id, entries_read FROM redis_stream_groups WHERE key = ? AND name = ?";
        let mut rows = store.rows(sql, [stored(&self.key), stored(name)])?;
        Ok(rows.pop().map(|row| Group::read(&self.key, row)))
    }
}

fn select(columns: &str, from: End) -> String {
    let Layout { table, .. } = STREAM;
    let order = STREAM.order(from);
    format!(
        "SELECT {columns} FROM {table} WHERE key = ? AND entry_id BETWEEN ? AND ? \
         ORDER BY {order} LIMIT ? + 0"
    )
}

/// A JSON array if every name and value would be stored as text, and otherwise a BLOB with a RESP array.
fn encode(fields: &[Bytes]) -> Value {
    let text = |field| match stored(field) {
        Text(text) => Some(serde_json::Value::String(text)),
        _ => None,
    };
    if let Some(texts) = fields.iter().map(text).collect::<Option<_>>() {
        return Text(serde_json::Value::Array(texts).to_string());
    }
    let mut encoded = BytesMut::new();
    put_request(&mut encoded, fields);
    Blob(encoded.freeze())
}

fn decode(value: Value) -> Result<Vec<Bytes>, Abort> {
    let fields = match value {
        Text(json) => serde_json::from_str::<Vec<String>>(&json)
            .ok()
            .map(|texts| texts.into_iter().map(Bytes::from).collect()),
        Blob(resp) => Parser::take(&mut &resp[..]).ok().map(|request| request.words),
        _ => None,
    };
    let message = "a row of redis_stream_entries has invalid fields; delete the entry";
    fields.ok_or_else(|| Abort::new(orion_api::Code::InvalidRequest, message))
}
