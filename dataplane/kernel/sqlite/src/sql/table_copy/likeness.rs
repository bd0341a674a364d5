//! A [`Likeness`] compares the values of a table with those of a possible copy.
//!
//! It pairs some of their rows by a key. A column is *carried* if one column of the copy, under any name, has
//! its value in most pairs. A rebuild may rename, drop, add and convert columns, and still carries the others.
//! Two unrelated tables can agree in a flag or a default, so the columns with many different values are the
//! *telling* ones.

use super::tables::{Table, list};
use crate::sql::statement::value_of;
use rusqlite::types::ValueRef;
use rusqlite::{Connection, Result};
use std::collections::HashSet;
use xxhash_rust::xxh3::xxh3_64;

/// LIMIT: the rows of the copy for which a partner is sought. A sweep may have deleted 1,000 of the original's.
const SOUGHT_ROWS: u32 = 2000;

/// LIMIT: the pairs of rows that are compared.
const PAIRS_MAX: u32 = 100;

/// LIMIT: the columns of each table that are compared.
const COLUMNS_MAX: usize = 256;

pub(super) struct Likeness {
    has_pairs: bool,
    original: Vec<Sample>,
    copy: Vec<Sample>,
}

/// The values of one column in the pairs. Only a column that has a value has a sample.
struct Sample {
    column: String,
    /// Hashes, and `None` for NULL.
    values: Vec<Option<u64>>,
}

/// A table, and those of its columns that are compared.
#[derive(Clone, Copy)]
pub(super) struct Compared<'a> {
    pub(super) table: &'a Table,
    pub(super) columns: &'a [String],
}

impl Likeness {
    /// Pairs the rows by the columns `key`, which both tables have. It does not compare those in `identity`.
    pub(super) fn of(
        sqlite: &Connection,
        original: Compared<'_>,
        copy: Compared<'_>,
        key: &[String],
        identity: &[String],
    ) -> Result<Likeness> {
        let compared = |side: Compared<'_>| {
            let columns = side.columns.iter().filter(|column| !identity.contains(column));
            Vec::from_iter(columns.take(COLUMNS_MAX).cloned())
        };
        let of_original = compared(original);
        let of_copy = compared(copy);
        let mut selected = vec![list("p", &of_original), list("k", &of_copy), "1".to_owned()];
        selected.retain(|columns| !columns.is_empty());
        let mut query = sqlite.prepare(&format!(
            "SELECT {} FROM (SELECT * FROM {} LIMIT {SOUGHT_ROWS}) k JOIN {} p ON ({}) IS ({}) LIMIT {PAIRS_MAX}",
            selected.join(", "),
            copy.table.path(),
            original.table.path(),
            list("p", key),
            list("k", key),
        ))?;
        let first_of_copy = of_original.len();
        let mut samples = Vec::from_iter(of_original.into_iter().chain(of_copy).map(|column| Sample {
            column,
            values: Vec::new(),
        }));
        let mut has_pairs = false;
        let mut rows = query.raw_query();
        while let Some(row) = rows.next()? {
            has_pairs = true;
            for (index, sample) in samples.iter_mut().enumerate() {
                sample.values.push(hash(value_of(row, index)?));
            }
        }
        let mut copy = samples.split_off(first_of_copy);
        copy.retain(|sample| sample.variety() > 0);
        samples.retain(|sample| sample.variety() > 0);
        Ok(Likeness {
            has_pairs,
            original: samples,
            copy,
        })
    }

    /// Whether the tables share keys, and one of them has no other values.
    pub(super) fn has_only_keys(&self) -> bool {
        self.has_pairs && (self.original.is_empty() || self.copy.is_empty())
    }

    /// Whether the tables share keys, and the original has no other values.
    pub(super) fn has_nothing_to_carry(&self) -> bool {
        self.has_pairs && self.original.is_empty()
    }

    pub(super) fn carries_under_its_name(&self) -> bool {
        self.of_one_name().any(|(sample, other)| other.carries(sample))
    }

    /// Whether both tables have a column of one name, with different values.
    pub(super) fn contradicts(&self) -> bool {
        self.of_one_name().any(|(sample, other)| !other.carries(sample))
    }

    pub(super) fn carries_any(&self) -> bool {
        self.original.iter().any(|sample| self.is_carried(sample))
    }

    pub(super) fn carries_a_telling_column(&self) -> bool {
        self.telling().any(|sample| self.is_carried(sample))
    }

    pub(super) fn carries_most_telling_columns(&self) -> bool {
        2 * self.telling().filter(|sample| self.is_carried(sample)).count() > self.telling().count()
    }

    /// The columns of the original that a column of the copy carries best.
    pub(super) fn sources_of(&self, column: &str) -> Vec<&str> {
        let Some(copied) = self.copy.iter().find(|sample| sample.column == column) else {
            return Vec::new();
        };
        let carried = self.original.iter().filter(|sample| copied.carries(sample));
        let best = carried.clone().map(|sample| copied.agreement(sample)).max();
        carried
            .filter(|sample| Some(copied.agreement(sample)) == best)
            .map(|sample| sample.column.as_str())
            .collect()
    }

    /// Each column of the original, with the copy's column of that name.
    fn of_one_name(&self) -> impl Iterator<Item = (&Sample, &Sample)> {
        self.original.iter().filter_map(|sample| {
            let other = self.copy.iter().find(|other| other.column == sample.column)?;
            Some((sample, other))
        })
    }

    fn is_carried(&self, sample: &Sample) -> bool {
        self.copy.iter().any(|other| other.carries(sample))
    }

    fn telling(&self) -> impl Iterator<Item = &Sample> {
        let most = self.original.iter().map(Sample::variety).max().unwrap_or(0);
        self.original
            .iter()
            .filter(move |sample| 2 * sample.variety() > most)
    }
}

impl Sample {
    /// The number of different values.
    fn variety(&self) -> usize {
        self.values.iter().flatten().collect::<HashSet<_>>().len()
    }

    /// A rebuild often replaces NULL with a default, so those pairs do not count.
    fn carries(&self, original: &Sample) -> bool {
        2 * self.agreement(original) > original.values.iter().flatten().count()
    }

    /// The number of pairs in which both have the same value.
    fn agreement(&self, original: &Sample) -> usize {
        let pairs = original.values.iter().zip(&self.values);
        pairs
            .filter(|(value, copied)| value.is_some() && value == copied)
            .count()
    }
}

/// A number and its text have the same hash, because a new type of the column converts one into the other.
/// Case and surrounding spaces do not count either, because rebuilds often normalize them.
fn hash(value: ValueRef<'_>) -> Option<u64> {
    match value {
        ValueRef::Null => None,
        ValueRef::Integer(number) => Some((number as f64).to_bits()),
        ValueRef::Real(number) => Some(number.to_bits()),
        ValueRef::Text(bytes) | ValueRef::Blob(bytes) => {
            let number = str::from_utf8(bytes).ok().and_then(|text| text.parse().ok());
            let of_text = || xxh3_64(&bytes.trim_ascii().to_ascii_lowercase());
            Some(number.map_or_else(of_text, f64::to_bits))
        }
    }
}
