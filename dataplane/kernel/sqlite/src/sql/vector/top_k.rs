//! `vector_top_k(index, vector, k)`: the keys of the `k` rows that are nearest to a vector, nearest first.
//!
//! The search runs queries on the calling connection, so it sees the statement's snapshot and stays within its
//! limits. An exact search is linear in the number of rows, of which SQLite's sorter keeps only `k`.

use super::distance::Metric;
use super::format::{Element, Vector};
use super::{VectorError, VectorIndex, nearest};
use crate::sql::error::refusal;
use crate::sql::quoted;
use crate::sql::table_info::TableInfo;
use crate::vfs::{Held, TableBody, TableFunction, Values};
use rusqlite::types::Value;
use rusqlite::{Connection, ffi};

pub(in crate::sql) static TOP_K: TableFunction = TableFunction {
    name: "vector_top_k",
    columns: &["id"],
    parameters: &["idx", "vector", "k", "ivf_probes"],
    required: 3,
    estimated_rows: 10,
    estimated_cost: 1.0,
    body: TableBody::Plain(top_k),
};

fn top_k(sqlite: &Connection, arguments: &[Option<Value>]) -> rusqlite::Result<Values> {
    let [Some(Value::Text(name)), Some(vector), Some(count), probes] = arguments else {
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
    let probes = probes.as_ref().map(|probes| {
        let probes = whole(probes).filter(|it| *it > 0).map(|it| it as usize);
        probes.ok_or_else(|| refusal("the fourth argument of vector_top_k() must be a positive integer"))
    });
    let probes = probes.transpose()?;
    let (schema, index) = find_index(sqlite, name)?;
    sqlite.pragma_update(None, crate::sql::rights::MAY_READ, index.table())?;
    if let Some(column_type) = index.column_type {
        column_type.check(&vector).map_err(refusal)?;
    }
    if let Some(keys) = nearest::search(sqlite, &index, &vector, count as usize, probes.or(index.probes))? {
        return collect(keys.into_iter().map(|key| Ok(key.into())));
    }
    let mut search = sqlite.prepare(&search_query(sqlite, schema, &index)?)?;
    collect(search.query_map((vector.to_blob(), count), |row| row.get(0))?)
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

/// The query for the keys. Its parameters are the vector and the number of rows.
fn search_query(sqlite: &Connection, schema: &str, index: &VectorIndex) -> rusqlite::Result<String> {
    let table = TableInfo::of(sqlite, schema, index.table())?;
    let (key, column) = (table.row_key()?, quoted(&index.definition.column));
    let condition = index.definition.condition.as_deref().unwrap_or("1");
    let distance = match index.metric {
        Metric::Cosine => "vector_distance_cos",
        Metric::L2 => "vector_distance_l2",
    };
    Ok(format!(
        "SELECT {key} FROM {} WHERE {column} NOT NULL AND ({condition})
         ORDER BY {distance}({column}, ?1) NULLS LAST, {key} LIMIT ?2",
        table.qualified_name()
    ))
}

/// Collects the keys, and charges their memory to the connection for as long as the cursor keeps them.
fn collect(rows: impl Iterator<Item = rusqlite::Result<Value>>) -> rusqlite::Result<Values> {
    let (mut keys, mut held) = (Vec::new(), Held::default());
    for key in rows {
        let key = key?;
        let bytes = match &key {
            Value::Text(text) => text.len(),
            Value::Blob(blob) => blob.len(),
            _ => 0,
        };
        if !held.add(size_of::<Value>() + bytes) {
            return Err(rusqlite::Error::SqliteFailure(
                ffi::Error::new(ffi::SQLITE_NOMEM),
                None,
            ));
        }
        keys.push(key);
    }
    Ok(crate::vfs::holding(held, keys.into_iter()))
}
