//! A [`Row`] with its cells, and the key by which rows are stored and ordered.
//!
//! A key is the partition's token, its escaped partition key, and a byte that is 0 for the row of static
//! columns. For other rows that byte is 1, and the sort keys of the clustering columns follow. This is a
//! stored format.

use crate::error::invalid;
use crate::table::{Column, Table};
use crate::types::{Type, escape, token};
use crate::wire::Put;
use orion_graph::Result;
use serde::{Deserialize, Serialize};

/// When a cell was written in microseconds, and when it expires in seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Life(pub i64, pub Option<i64>);

impl Life {
    pub fn lasts(self, now: i64) -> bool {
        self.1.is_none_or(|end| end > now)
    }
}

/// The value of a frozen column, or one element of a collection.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cell {
    /// Its place among its column's cells: the sort key of a set's element or a map's key, or a list's
    /// position.
    pub path: Vec<u8>,
    /// A map's key.
    pub key: Option<Vec<u8>>,
    pub value: Vec<u8>,
    pub life: Life,
    /// Whether the running batch has written it.
    pub is_fresh: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Row {
    pub key: Vec<u8>,
    /// An `INSERT` has left this, so the row exists even without values.
    pub marker: Option<Life>,
    /// The cells of each of the table's columns, in the order of their paths.
    pub columns: Vec<Vec<Cell>>,
}

pub(crate) fn list_path(position: i64) -> Vec<u8> {
    (position ^ i64::MIN).to_be_bytes().into()
}

impl Column {
    /// The cells of a valid value. Those of a list get the positions from `first` on.
    pub fn cells(&self, value: Vec<u8>, life: Life, first: i64) -> Vec<Cell> {
        let cell = |path, key, value| Cell {
            path,
            key,
            value,
            life,
            is_fresh: false,
        };
        if self.is_frozen {
            return vec![cell(Vec::new(), None, value)];
        }
        let parts = Vec::from_iter(
            self.type_
                .split(&value)
                .map(|(_, bytes)| bytes.unwrap_or_default()),
        );
        let entries = parts
            .chunks_exact(self.type_.parts().len())
            .zip(first..)
            .map(|(entry, position)| {
                let path = if matches!(self.type_, Type::List(_)) {
                    list_path(position)
                } else {
                    self.type_.parts()[0].key(entry[0])
                };
                cell(
                    path,
                    (entry.len() == 2).then(|| entry[0].to_vec()),
                    entry[entry.len() - 1].to_vec(),
                )
            });
        entries.collect()
    }

    /// The value of these cells.
    pub fn value(&self, cells: &[Cell]) -> Option<Vec<u8>> {
        let first = cells.first()?;
        let parts = || {
            Vec::from_iter(
                cells
                    .iter()
                    .flat_map(|cell| cell.key.iter().chain([&cell.value]).map(Some)),
            )
        };
        Some(if self.is_frozen {
            first.value.clone()
        } else {
            self.type_.join(&parts())
        })
    }

    /// Appends a clustering column's part of a row's key.
    pub fn put_key(&self, value: &[u8], key: &mut Vec<u8>) {
        let start = key.len();
        self.type_.put_key(value, key);
        key[start..]
            .iter_mut()
            .filter(|_| self.is_descending)
            .for_each(|byte| *byte = !*byte);
    }
}

/// The bytes that a partition's token is computed from.
pub(crate) fn partition_bytes<B: AsRef<[u8]>>(values: &[B]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for value in values.iter().map(B::as_ref) {
        if values.len() == 1 {
            return value.to_vec();
        }
        bytes.short_bytes(value);
        bytes.push(0);
    }
    bytes
}

pub(crate) fn token_key(token: i64) -> Vec<u8> {
    list_path(token)
}

/// The start of all keys of a partition.
pub(crate) fn partition_prefix<B: AsRef<[u8]>>(values: &[B]) -> Result<Vec<u8>> {
    let bytes = partition_bytes(values);
    if bytes.is_empty() || bytes.len() > u16::MAX.into() {
        return invalid("Key may not be empty, or be longer than the maximum of 65535 bytes");
    }
    let mut key = token_key(token(&bytes));
    escape(&bytes, &mut key);
    Ok(key)
}

/// The first key after all that start with `prefix`.
pub(crate) fn after(prefix: &[u8]) -> Vec<u8> {
    let mut key = prefix[..prefix
        .iter()
        .rposition(|byte| *byte != 0xff)
        .map_or(0, |last| last + 1)]
        .to_vec();
    match key.last_mut() {
        Some(last) => *last += 1,
        None => key = vec![0xff; 64],
    }
    key
}

/// The part of a row's key that [`partition_prefix`] has made.
pub(crate) fn partition_of(key: &[u8]) -> &[u8] {
    let end = key.windows(2).skip(8).position(|pair| pair == [0, 0]);
    end.map_or(key, |end| &key[..end + 10])
}

impl Row {
    /// A row without values. With only a partition key, it is the row of the static columns if the table has
    /// such.
    pub fn new<B: AsRef<[u8]>>(table: &Table, keys: &[B]) -> Result<Row> {
        let partition = table.partition_keys();
        let mut key = partition_prefix(&keys[..partition])?;
        key.push((keys.len() == table.keys()).into());
        for (column, value) in table.columns.iter().zip(keys).skip(partition) {
            if value.as_ref().len() > u16::MAX.into() {
                return invalid("Key length is longer than the maximum of 65535 bytes");
            }
            column.put_key(value.as_ref(), &mut key);
        }
        let mut columns = Vec::from_iter(keys.iter().map(|value| {
            vec![Cell {
                value: value.as_ref().to_vec(),
                ..Cell::default()
            }]
        }));
        columns.resize(table.columns.len(), Vec::new());
        Ok(Row {
            key,
            marker: None,
            columns,
        })
    }

    pub fn is_static(&self) -> bool {
        self.key.get(partition_of(&self.key).len()) == Some(&0)
    }

    pub fn exists(&self, table: &Table) -> bool {
        self.marker.is_some() || self.columns[table.keys()..].iter().any(|cells| !cells.is_empty())
    }

    pub fn value(&self, table: &Table, column: usize) -> Option<Vec<u8>> {
        table.columns[column].value(&self.columns[column])
    }

    /// Takes the static columns from the row that has them.
    pub fn adopt(&mut self, table: &Table, statics: &Row) {
        let all = self.columns.iter_mut().zip(&statics.columns).skip(table.keys());
        all.filter(|(_, cells)| !cells.is_empty())
            .for_each(|(own, cells)| own.clone_from(cells));
    }
}
