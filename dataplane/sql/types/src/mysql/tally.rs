//! Counts the rows that an update really changes, which MySQL reports and SQLite does not.
//!
//! `mysql_tally(is_changed, value)` counts a row and returns the value. `mysql_tally()` returns the counts and
//! resets them. A translation calls it before and after its write, in one transaction.

use crate::sqlite::{Output, failure};
use crate::{Raw, Value, raw};
use rusqlite::Connection;
use rusqlite::functions::FunctionFlags;
use std::cell::Cell;

/// The name of the function.
pub const TALLY: &str = "mysql_tally";

/// The counts of one statement.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tally {
    /// The rows that were updated.
    pub matched: u32,
    /// Those of them that got another value.
    pub changed: u32,
}

impl Tally {
    /// Reads the result of `mysql_tally()`.
    pub fn of(packed: i64) -> Tally {
        Tally {
            matched: (packed >> 32) as u32,
            changed: packed as u32,
        }
    }
}

pub(super) fn install(connection: &Connection) -> rusqlite::Result<()> {
    let (counts, flags) = (
        Cell::new(0_i64),
        FunctionFlags::SQLITE_UTF8 | FunctionFlags::SQLITE_DIRECTONLY,
    );
    connection.create_scalar_function(TALLY, -1, flags, move |context| {
        if context.len() != 2 {
            return Ok(Output(Value::Integer(counts.take())));
        }
        let is_changed = context.get_raw(0) == Raw::Integer(1);
        counts.update(|it| it.wrapping_add(1 << 32 | i64::from(is_changed)));
        raw::owned(context.get_raw(1)).map(Output).map_err(failure)
    })
}
