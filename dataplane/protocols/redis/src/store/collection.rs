//! What hashes, lists, sets and sorted sets have in common: each is the rows of one key in a table.

use super::{Row, Store, stored};
use crate::error::{Error, Failure};
use crate::resp::Reply;
use bytes::Bytes;
use orion_api::Value::{self, Integer};
use orion_session::Abort;
use std::ops::Range;

/// A key that holds elements. If the key is missing, the collection is empty, and an insert creates it.
pub(crate) struct Collection {
    pub(crate) layout: &'static Layout,
    pub(crate) key: Bytes,
    /// The number of elements when the key was looked up.
    pub(crate) length: i64,
    /// An expired key still has rows, which must stay hidden.
    is_hidden: bool,
}

/// How a type of collection is stored.
#[derive(PartialEq)]
pub(crate) struct Layout {
    /// What `TYPE` returns.
    pub(crate) kind: &'static str,
    pub(crate) table: &'static str,
    /// The columns of [`Element::name`] and [`Element::value`].
    pub(crate) columns: &'static str,
    name: &'static str,
    /// The order from each [`End`].
    order: [&'static str; 2],
}

pub(crate) const HASH: &Layout = &Layout {
    kind: "hash",
    table: "redis_hashes",
    columns: "field, value",
    name: "field",
    order: ["id", "id DESC"],
};

pub(crate) const LIST: &Layout = &Layout {
    kind: "list",
    table: "redis_lists",
    columns: "value, position",
    name: "value",
    order: ["position, id", "position DESC, id DESC"],
};

pub(crate) const SET: &Layout = &Layout {
    kind: "set",
    table: "redis_sets",
    columns: "member",
    name: "member",
    order: ["id", "id DESC"],
};

pub(crate) const SORTED_SET: &Layout = &Layout {
    kind: "zset",
    table: "redis_sorted_sets",
    columns: "member, score",
    name: "member",
    // Without the cast, SQLite would put all text before all blobs.
    order: [
        "score, CAST(member AS BLOB)",
        "score DESC, CAST(member AS BLOB) DESC",
    ],
};

/// The entries of a stream. Only the commands for keys of any type use them as a collection.
pub(crate) const STREAM: &Layout = &Layout {
    kind: "stream",
    table: "redis_stream_entries",
    columns: "entry_id, fields",
    name: "entry_id",
    order: ["entry_id", "entry_id DESC"],
};

impl Layout {
    pub(crate) fn named(kind: &[u8]) -> Option<&'static Layout> {
        [HASH, LIST, SET, SORTED_SET, STREAM]
            .into_iter()
            .find(|layout| layout.kind.as_bytes() == kind)
    }

    pub(crate) fn order(&self, from: End) -> &'static str {
        self.order[from as usize]
    }
}

/// An end of a collection. The front is the left of a list, or the lowest score.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum End {
    Front,
    Back,
}

/// A row of a collection.
#[derive(Clone)]
pub(crate) struct Element {
    pub(crate) id: i64,
    /// A field, a member, or a list's item.
    pub(crate) name: Bytes,
    /// A field's value, a score, or a position in a list.
    pub(crate) value: Value,
}

impl Element {
    pub(crate) fn read(mut row: Row) -> Element {
        Element {
            id: row.integer().unwrap_or(0),
            name: row.bytes(),
            value: row.value(),
        }
    }

    /// A member of a plain set has the score 1.
    pub(crate) fn score(&self) -> f64 {
        match self.value {
            Value::Real(score) => score,
            _ => 1.0,
        }
    }

    pub(crate) fn into_value(self) -> Reply {
        let [_, value] = self.into_pair();
        value
    }

    pub(crate) fn into_pair(self) -> [Reply; 2] {
        match self.value {
            Value::Real(score) => [self.name.into(), score.into()],
            value => [self.name.into(), super::bytes(value).into()],
        }
    }
}

impl From<Element> for Reply {
    fn from(element: Element) -> Reply {
        Reply::Bulk(element.name)
    }
}

impl Store<'_, '_> {
    /// Looks up a key that must be missing or of this type.
    pub(crate) fn open(&mut self, layout: &'static Layout, key: &Bytes) -> Result<Collection, Failure> {
        let length = match self.find(key)? {
            Some(entry) if entry.layout != Some(layout) => return Err(Error::wrong_type().into()),
            entry => entry
                .and_then(|mut entry| entry.rest.integer())
                .unwrap_or(0)
                .max(0),
        };
        let is_hidden = length == 0 && self.access == super::Access::Read;
        Ok(Collection {
            layout,
            key: key.clone(),
            length,
            is_hidden,
        })
    }

    /// Replaces whatever the key holds with these elements.
    pub(crate) fn replace(
        &mut self,
        layout: &'static Layout,
        key: &Bytes,
        elements: &[Element],
    ) -> Result<(), Failure> {
        if elements.is_empty() {
            return Ok(self.delete(key)?);
        }
        self.reset(key, layout.kind)?;
        let collection = self.open(layout, key)?;
        for element in elements {
            collection.insert(
                self,
                &element.name,
                (layout != SET).then(|| element.value.clone()),
            )?;
        }
        Ok(())
    }
}

/// In these methods, `clause` is the SQL that follows `WHERE key = ?`, and `args` are its arguments.
impl Collection {
    fn sql(&self, head: &str, clause: &str) -> String {
        format!("{head} FROM {} WHERE key = ? {clause}", self.layout.table)
    }

    fn args(&self, args: &[Value]) -> Vec<Value> {
        [stored(&self.key)]
            .into_iter()
            .chain(args.iter().cloned())
            .collect()
    }

    pub(crate) fn query(
        &self,
        store: &mut Store,
        columns: &str,
        clause: &str,
        args: &[Value],
    ) -> Result<Vec<Row>, Abort> {
        match self.is_hidden {
            true => Ok(Vec::new()),
            false => store.rows(&self.sql(&format!("SELECT {columns}"), clause), self.args(args)),
        }
    }

    pub(crate) fn select(
        &self,
        store: &mut Store,
        clause: &str,
        args: &[Value],
    ) -> Result<Vec<Element>, Abort> {
        let rows = self.query(store, &format!("id, {}", self.layout.columns), clause, args)?;
        Ok(rows.into_iter().map(Element::read).collect())
    }

    pub(crate) fn count(&self, store: &mut Store, clause: &str, args: &[Value]) -> Result<i64, Abort> {
        Ok(self
            .query(store, "count(*)", clause, args)?
            .first_mut()
            .and_then(Row::integer)
            .unwrap_or(0))
    }

    pub(crate) fn delete(&self, store: &mut Store, clause: &str, args: &[Value]) -> Result<i64, Abort> {
        let sql = format!(
            "DELETE FROM {} WHERE id IN ({})",
            self.layout.table,
            self.sql("SELECT id", clause)
        );
        store.execute(&sql, self.args(args))
    }

    /// The clause for a limit and an offset. With bare parameters, SQLite would prepare it for each run.
    pub(crate) fn window(&self, from: End) -> String {
        format!("ORDER BY {} LIMIT ? + 0 OFFSET ? + 0", self.layout.order(from))
    }

    pub(crate) fn all(&self, store: &mut Store) -> Result<Vec<Element>, Abort> {
        self.first(store, End::Front, i64::MAX)
    }

    pub(crate) fn first(&self, store: &mut Store, from: End, count: i64) -> Result<Vec<Element>, Abort> {
        self.select(store, &self.window(from), &[Integer(count), Integer(0)])
    }

    /// Resolves inclusive indexes, of which negative ones count from the end.
    pub(crate) fn span(&self, start: i64, stop: i64) -> Range<i64> {
        let [start, stop] = [start, stop].map(|index| if index < 0 { index + self.length } else { index });
        let span = start.max(0)..stop.min(self.length - 1) + 1;
        if span.is_empty() { 0..0 } else { span }
    }

    /// Returns a span that is counted from an end. It reads from whichever end is nearer.
    pub(crate) fn slice(
        &self,
        store: &mut Store,
        from: End,
        span: Range<i64>,
    ) -> Result<Vec<Element>, Abort> {
        let (count, after) = (Integer(span.end - span.start), self.length - span.end);
        if span.start <= after {
            return self.select(store, &self.window(from), &[count, Integer(span.start)]);
        }
        let other = if from == End::Front { End::Back } else { End::Front };
        let mut elements = self.select(store, &self.window(other), &[count, Integer(after)])?;
        elements.reverse();
        Ok(elements)
    }

    pub(crate) fn delete_slice(&self, store: &mut Store, from: End, span: Range<i64>) -> Result<i64, Abort> {
        self.delete(
            store,
            &self.window(from),
            &[Integer(span.end - span.start), Integer(span.start)],
        )
    }

    pub(crate) fn get(&self, store: &mut Store, name: &Bytes) -> Result<Option<Element>, Abort> {
        Ok(self
            .select(store, &format!("AND {} = ?", self.layout.name), &[stored(name)])?
            .pop())
    }

    /// Adds an element unless it exists. Returns whether it was added.
    pub(crate) fn insert(
        &self,
        store: &mut Store,
        name: &Bytes,
        value: Option<Value>,
    ) -> Result<bool, Abort> {
        let Layout { table, columns, .. } = self.layout;
        let more = if value.is_some() { ", ?" } else { "" };
        let sql = format!("INSERT INTO {table} (key, {columns}) VALUES (?, ?{more}) ON CONFLICT DO NOTHING");
        let args = Vec::from_iter([stored(&self.key), stored(name)].into_iter().chain(value));
        Ok(store.execute(&sql, args)? > 0)
    }

    /// Returns whether the element existed.
    pub(crate) fn remove(&self, store: &mut Store, name: &Bytes) -> Result<bool, Abort> {
        let sql = self.sql("DELETE", &format!("AND {} = ?", self.layout.name));
        Ok(store.execute(&sql, [stored(&self.key), stored(name)])? > 0)
    }

    /// Removes elements that this transaction has read.
    pub(crate) fn remove_rows(&self, store: &mut Store, elements: &[Element]) -> Result<(), Abort> {
        let sql = format!("DELETE FROM {} WHERE id = ?", self.layout.table);
        elements
            .iter()
            .try_for_each(|element| store.execute(&sql, [Integer(element.id)]).map(drop))
    }

    pub(crate) fn pop(&self, store: &mut Store, from: End, count: i64) -> Result<Vec<Element>, Abort> {
        let elements = self.first(store, from, count)?;
        self.remove_rows(store, &elements)?;
        Ok(elements)
    }
}
