//! `vector_top_k(index, vector, k)`: the keys of the `k` rows that are nearest to a vector, nearest first. Its
//! optional filter is a JSON array of keys, so the caller's own SQL selects the rows, with parameters and rights.
//!
//! The search runs queries on the calling connection, so it sees the statement's snapshot and stays within its
//! limits. An exact search is linear in the number of rows, of which SQLite's sorter keeps only `k`.

use super::format::{Element, Vector};
use super::nearest::{EXACT_MAX, Search};
use super::{VectorError, VectorIndex};
use crate::sql::error::refusal;
use crate::sql::quoted;
use crate::sql::statement::failure;
use crate::sql::table_info::TableInfo;
use crate::vfs::{Held, TableBody, TableFunction, Values};
use rusqlite::types::Value;
use rusqlite::{Connection, ffi};
use std::sync::atomic::{AtomicU64, Ordering};

/// The searches of this process that an approximate index has answered.
pub static INDEXED_SEARCHES: AtomicU64 = AtomicU64::new(0);
/// Those that have read the table instead.
pub static SCANS: AtomicU64 = AtomicU64::new(0);

pub(in crate::sql) static TOP_K: TableFunction = TableFunction {
    name: "vector_top_k",
    columns: &["id"],
    parameters: &["idx", "vector", "k", "ivf_probes", "vector_filter"],
    hidden_columns: &["vector_distance"],
    required: 3,
    estimated_rows: 10,
    estimated_cost: 1.0,
    body: TableBody::Plain(top_k),
};

fn top_k(sqlite: &Connection, arguments: &[Option<Value>]) -> rusqlite::Result<Values> {
    let [Some(Value::Text(name)), Some(vector), Some(count), probes, filter] = arguments else {
        return Err(refusal(
            "the first argument of vector_top_k() must be the name of an index",
        ));
    };
    let vector = match vector {
        Value::Blob(blob) => Vector::from_blob(blob),
        Value::Text(text) => Vector::from_text(text.as_bytes(), Element::F32),
        _ => Err(VectorError::NotVector),
    };
    let vector = vector.map_err(refusal)?;
    let count = whole(count)
        .ok_or_else(|| refusal("the third argument of vector_top_k() must be a non-negative integer"))?;
    let probes = probes
        .as_ref()
        .filter(|probes| **probes != Value::Null)
        .map(|probes| {
            let probes = whole(probes).filter(|it| *it > 0).map(|it| it as usize);
            probes.ok_or_else(|| refusal("the fourth argument of vector_top_k() must be a positive integer"))
        });
    let probes = probes.transpose()?;
    let (schema, index) = find_index(sqlite, name)?;
    sqlite.pragma_update(None, crate::sql::rights::MAY_READ, index.table())?;
    if let Some(column_type) = index.column_type {
        column_type.check(&vector).map_err(refusal)?;
    }
    let filter = match filter {
        None | Some(Value::Null) => None,
        Some(Value::Text(keys)) if keys.trim_start().starts_with('[') => Some(keys),
        Some(_) => {
            return Err(refusal(
                "the filter of vector_top_k() must be a JSON array of keys",
            ));
        }
    };
    let mut held = Held::default();
    if !held.add(filter.map_or(0, |keys| 8 * keys.len())) {
        return Err(failure(ffi::SQLITE_NOMEM));
    }
    let mut among: Option<Vec<i64>> = filter.and_then(|keys| serde_json::from_str(keys).ok());
    among.iter_mut().for_each(|keys| keys.sort_unstable());
    let search = Search {
        vector: &vector,
        count: count as usize,
        probes: probes.or(index.probes),
        among: among.as_deref(),
    };
    let is_selective = filter.is_some() && among.as_ref().is_none_or(|keys| keys.len() <= EXACT_MAX);
    if !is_selective && let Some(rows) = search.run(sqlite, &index)? {
        INDEXED_SEARCHES.fetch_add(1, Ordering::Relaxed);
        return collect(
            rows.into_iter()
                .map(|(id, distance)| Ok([id.into(), distance.into()])),
        );
    }
    SCANS.fetch_add(1, Ordering::Relaxed);
    let mut scan = sqlite.prepare(&search_query(sqlite, schema, &index, filter.is_some())?)?;
    collect(scan.query_map((vector.to_blob(), filter, count), |row| {
        Ok([row.get(0)?, row.get(1)?])
    })?)
}

fn whole(value: &Value) -> Option<i64> {
    match *value {
        Value::Integer(number @ 0..) => Some(number),
        Value::Real(number) if number >= 0.0 && number.fract() == 0.0 => Some(number as i64),
        _ => None,
    }
}

/// Finds an index by its name, which may begin with that of its schema.
fn find_index<'a>(sqlite: &Connection, full_name: &'a str) -> rusqlite::Result<(&'a str, VectorIndex)> {
    let is_schema = |name: &str| ["main", "temp"].iter().any(|it| name.eq_ignore_ascii_case(it));
    let qualified = full_name.split_once('.').filter(|(schema, _)| is_schema(schema));
    let (schema, name) = qualified.unwrap_or(("main", full_name));
    let mut indexes = VectorIndex::all(sqlite, schema)?.into_iter();
    let index = indexes.find(|index| index.definition.name.eq_ignore_ascii_case(name));
    let index = index.ok_or_else(|| refusal(format!("no such vector index: {full_name:.200}")))?;
    Ok((schema, index))
}

/// The query for the keys and distances. Its parameters are the vector, the filter and the number of rows.
fn search_query(
    sqlite: &Connection,
    schema: &str,
    index: &VectorIndex,
    has_filter: bool,
) -> rusqlite::Result<String> {
    let table = TableInfo::of(sqlite, schema, index.table())?;
    let (key, column) = (table.row_key()?, quoted(&index.definition.column));
    let condition = index.definition.condition.as_deref().unwrap_or("1");
    let distance = index.metric.function();
    let filter = match has_filter {
        true => format!("AND {key} IN (SELECT value FROM json_each(?2))"),
        false => String::new(),
    };
    Ok(format!(
        "SELECT {key}, {distance}({column}, ?1) FROM {} WHERE {column} NOT NULL AND ({condition}) {filter}
         ORDER BY 2 NULLS LAST, 1 LIMIT ?3",
        table.qualified_name()
    ))
}

/// Collects the keys and distances, and charges their memory to the connection while the cursor keeps them.
fn collect(rows: impl Iterator<Item = rusqlite::Result<[Value; 2]>>) -> rusqlite::Result<Values> {
    let mut values = Vec::new();
    let mut held = Held::default();
    for row in rows {
        let row = row?;
        let bytes = match &row[0] {
            Value::Text(text) => text.len(),
            Value::Blob(blob) => blob.len(),
            _ => 0,
        };
        if !held.add(size_of_val(&row) + bytes) {
            return Err(failure(ffi::SQLITE_NOMEM));
        }
        values.extend(row);
    }
    Ok(crate::vfs::holding(held, values.into_iter()))
}
