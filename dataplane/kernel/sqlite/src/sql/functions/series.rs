//! `generate_series(start, stop, step)`, as in libSQL and SQLite's shell.
//!
//! The values are computed one at a time, so a long series needs no memory and stops at the deadline.
//! rusqlite's version is not used: it overflows near the limits of an integer, and rejects the floats that
//! JavaScript clients send for numbers.

use crate::vfs::{TableBody, TableFunction, Values};
use rusqlite::Connection;
use rusqlite::types::Value;

pub(super) static GENERATE_SERIES: TableFunction = TableFunction {
    name: "generate_series",
    columns: &["value"],
    parameters: &["start", "stop", "step"],
    hidden_columns: &[],
    required: 1,
    estimated_rows: 1000,
    estimated_cost: 1.0,
    body: TableBody::Plain(series),
};

const DEFAULTS: [i64; 3] = [0, u32::MAX as i64, 1];

fn series(sqlite: &Connection, arguments: &[Option<Value>]) -> rusqlite::Result<Values> {
    let mut numbers = DEFAULTS;
    for (number, argument) in numbers.iter_mut().zip(arguments) {
        *number = match argument {
            None => continue,
            Some(Value::Null) => return Ok(Box::new(std::iter::empty())),
            Some(Value::Integer(integer)) => *integer,
            Some(Value::Real(real)) => *real as i64,
            Some(other) => sqlite.query_row("SELECT CAST(?1 AS INTEGER)", [other], |row| row.get(0))?,
        };
    }
    let [start, stop, step] = numbers;
    let step = if step == 0 { 1 } else { step };
    let values = std::iter::successors(Some(start), move |value| value.checked_add(step));
    let is_in_range = move |value: &i64| if step > 0 { *value <= stop } else { *value >= stop };
    Ok(Box::new(values.take_while(is_in_range).map(Value::Integer)))
}
