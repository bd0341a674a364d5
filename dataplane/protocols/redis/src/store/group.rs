//! A consumer [`Group`] of a stream: its position, its consumers, and the entries that they have not
//! acknowledged.

use super::{EntryId, Row, Store, nullable, stored};
use bytes::Bytes;
use orion_api::Value::{self, Integer};
use orion_session::Abort;
use std::ops::RangeInclusive;

/// Changes of the fields take effect with [`Group::save`].
pub(crate) struct Group {
    pub(crate) key: Bytes,
    pub(crate) name: Bytes,
    /// The newest entry that was delivered.
    pub(crate) last_id: EntryId,
    /// How many entries the stream has ever had up to that one, if that is known.
    pub(crate) entries_read: Option<i64>,
}

/// An entry that was delivered and not acknowledged.
pub(crate) struct Pending {
    pub(crate) id: EntryId,
    pub(crate) consumer: Bytes,
    pub(crate) delivered_at: i64,
    pub(crate) deliveries: i64,
}

/// Selects pending entries.
pub(crate) struct Selection<'a> {
    pub(crate) ids: RangeInclusive<EntryId>,
    pub(crate) consumer: Option<&'a Bytes>,
    pub(crate) delivered_until: i64,
    pub(crate) count: i64,
}

impl Selection<'_> {
    pub(crate) fn first(count: i64, ids: RangeInclusive<EntryId>) -> Self {
        Selection {
            ids,
            consumer: None,
            delivered_until: i64::MAX,
            count,
        }
    }
}

pub(crate) struct Consumer {
    pub(crate) name: Bytes,
    /// When it last tried to read or claim.
    pub(crate) seen_at: i64,
    /// When it last got an entry.
    pub(crate) active_at: Option<i64>,
    pub(crate) pending: i64,
}

/// In the statements of these methods, `?1` is the key and `?2` is the group's name.
impl Group {
    pub(super) fn read(key: &Bytes, mut row: Row) -> Group {
        Group {
            key: key.clone(),
            name: row.bytes(),
            last_id: row.entry_id(),
            entries_read: row.integer(),
        }
    }

    fn args(&self, more: &[Value]) -> Vec<Value> {
        [&[stored(&self.key), stored(&self.name)], more].concat()
    }

    /// Creates or updates the group.
    pub(crate) fn save(&self, store: &mut Store) -> Result<(), Abort> {
        let sql = "INSERT INTO redis_stream_groups (key, name, last_id, entries_read) \
            VALUES (?1, ?2, ?3, ?4) ON CONFLICT DO UPDATE SET last_id = ?3, entries_read = ?4";
        let args = self.args(&[self.last_id.stored(), nullable(self.entries_read)]);
        store.execute(sql, args).map(drop)
    }

    pub(crate) fn destroy(&self, store: &mut Store) -> Result<(), Abort> {
        for sql in [
            "DELETE FROM redis_stream_pending WHERE key = ?1 AND group_name = ?2",
            "DELETE FROM redis_stream_consumers WHERE key = ?1 AND group_name = ?2",
            "DELETE FROM redis_stream_groups WHERE key = ?1 AND name = ?2",
        ] {
            store.execute(sql, self.args(&[]))?;
        }
        Ok(())
    }

    /// Returns the consumers in the order of their names.
    pub(crate) fn consumers(&self, store: &mut Store) -> Result<Vec<Consumer>, Abort> {
        let sql = "SELECT name, seen_at, active_at, (SELECT count(*) FROM redis_stream_pending \
            WHERE key = ?1 AND group_name = ?2 AND consumer = name) \
            FROM redis_stream_consumers WHERE key = ?1 AND group_name = ?2 ORDER BY CAST(name AS BLOB)";
        let read = |mut row: Row| Consumer {
            name: row.bytes(),
            seen_at: row.integer().unwrap_or(0),
            active_at: row.integer(),
            pending: row.integer().unwrap_or(0),
        };
        Ok(store.rows(sql, self.args(&[]))?.into_iter().map(read).collect())
    }

    /// Returns whether the consumer is new.
    pub(crate) fn add_consumer(&self, store: &mut Store, name: &Bytes) -> Result<bool, Abort> {
        let sql = "INSERT INTO redis_stream_consumers (key, group_name, name, seen_at) \
            VALUES (?1, ?2, ?3, ?4) ON CONFLICT DO NOTHING";
        Ok(store.execute(sql, self.args(&[stored(name), Integer(store.now)]))? > 0)
    }

    /// Records that a consumer, which may be new, has asked for entries, and how many are now pending for it
    /// as a result.
    pub(crate) fn note_attempt(&self, store: &mut Store, name: &Bytes, taken: usize) -> Result<(), Abort> {
        let sql = "INSERT INTO redis_stream_consumers (key, group_name, name, seen_at, active_at) \
            VALUES (?1, ?2, ?3, ?4, ?5) \
            ON CONFLICT DO UPDATE SET seen_at = ?4, active_at = coalesce(?5, active_at)";
        let active_at = nullable((taken > 0).then_some(store.now));
        let args = self.args(&[stored(name), Integer(store.now), active_at]);
        store.execute(sql, args).map(drop)
    }

    /// Returns the number of pending entries that are dropped with it.
    pub(crate) fn remove_consumer(&self, store: &mut Store, name: &Bytes) -> Result<i64, Abort> {
        let sql = "DELETE FROM redis_stream_consumers WHERE key = ?1 AND group_name = ?2 AND name = ?3";
        store.execute(sql, self.args(&[stored(name)]))?;
        let sql = "DELETE FROM redis_stream_pending WHERE key = ?1 AND group_name = ?2 AND consumer = ?3";
        store.execute(sql, self.args(&[stored(name)]))
    }

    /// Returns pending entries in the order of their ids.
    pub(crate) fn pending(&self, store: &mut Store, selection: Selection) -> Result<Vec<Pending>, Abort> {
        let sql = format!(
            "SELECT entry_id, consumer, delivered_at, deliveries FROM redis_stream_pending \
             WHERE key = ?1 AND group_name = ?2 AND entry_id BETWEEN ?3 AND ?4 AND delivered_at <= ?5 {} \
             ORDER BY entry_id LIMIT ?6 + 0",
            selection.consumer.map_or("", |_| "AND consumer = ?7")
        );
        let mut args = self.args(&[
            selection.ids.start().stored(),
            selection.ids.end().stored(),
            Integer(selection.delivered_until),
            Integer(selection.count),
        ]);
        args.extend(selection.consumer.map(stored));
        let read = |mut row: Row| Pending {
            id: row.entry_id(),
            consumer: row.bytes(),
            delivered_at: row.integer().unwrap_or(0),
            deliveries: row.integer().unwrap_or(0),
        };
        Ok(store.rows(&sql, args)?.into_iter().map(read).collect())
    }

    /// The lowest and the highest id that is pending, if any is.
    pub(crate) fn pending_bounds(&self, store: &mut Store) -> Result<Option<[EntryId; 2]>, Abort> {
        let sql = "SELECT min(entry_id), max(entry_id) FROM redis_stream_pending \
            WHERE key = ?1 AND group_name = ?2 HAVING count(*) > 0";
        let mut rows = store.rows(sql, self.args(&[]))?;
        Ok(rows.first_mut().map(|row| [row.entry_id(), row.entry_id()]))
    }

    /// Creates or replaces a pending entry.
    pub(crate) fn assign(&self, store: &mut Store, pending: &Pending) -> Result<(), Abort> {
        let sql = "INSERT INTO redis_stream_pending \
            (key, group_name, entry_id, consumer, delivered_at, deliveries) VALUES (?1, ?2, ?3, ?4, ?5, ?6) \
            ON CONFLICT DO UPDATE SET consumer = ?4, delivered_at = ?5, deliveries = ?6";
        let args = self.args(&[
            pending.id.stored(),
            stored(&pending.consumer),
            Integer(pending.delivered_at),
            Integer(pending.deliveries),
        ]);
        store.execute(sql, args).map(drop)
    }

    /// Returns whether the entry was pending.
    pub(crate) fn acknowledge(&self, store: &mut Store, id: EntryId) -> Result<bool, Abort> {
        let sql = "DELETE FROM redis_stream_pending WHERE key = ?1 AND group_name = ?2 AND entry_id = ?3";
        Ok(store.execute(sql, self.args(&[id.stored()]))? > 0)
    }
}
