//! The result and the description of a statement.

use super::{Spool, Value};
use std::time::Duration;

/// One column of a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// Its name, or the expression.
    pub name: String,
    /// The type that its table declares, if it is a table's column.
    pub decltype: Option<String>,
}

/// The whole result of one statement.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StatementResult {
    /// Columns, also if there are no rows.
    pub cols: Vec<Column>,
    /// Rows, empty if they were not wanted.
    pub rows: Vec<Vec<Value>>,
    /// All rows instead, if they were too many for a budget that allows this.
    pub spool: Option<Spool>,
    /// Rows that INSERT, UPDATE or DELETE changed itself, not by triggers.
    pub affected_row_count: u64,
    /// Of the last row that this statement inserted.
    pub last_insert_rowid: Option<i64>,
    /// Rows that it returned, also if they were not wanted.
    pub rows_returned: u64,
    /// Rows that it visited in tables, indexes and sorts, in triggers too.
    pub rows_read: u64,
    /// Rows written, by triggers and foreign keys too.
    pub rows_written: u64,
    /// How long it took to prepare and run.
    pub duration: Duration,
    /// What its procedures tell the client.
    pub notes: Vec<String>,
}

/// The sum over statements, including those that failed or were rolled back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Effort {
    /// See [`StatementResult::rows_read`].
    pub rows_read: u64,
    /// See [`StatementResult::rows_written`].
    pub rows_written: u64,
}

impl StatementResult {
    /// The number of its rows, in memory or in the spool.
    pub fn row_count(&self) -> u64 {
        self.spool
            .as_ref()
            .map_or(self.rows.len() as u64, Spool::row_count)
    }
}

/// One parameter of a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parameter {
    /// With its prefix (`:a`, `@a`, `$a`, `?1`); `None` for `?`.
    pub name: Option<String>,
}

/// What a statement is, without running it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    /// Parameters in the order of their numbers.
    pub params: Vec<Parameter>,
    /// Columns of its result.
    pub cols: Vec<Column>,
    /// EXPLAIN or EXPLAIN QUERY PLAN.
    pub is_explain: bool,
    /// It changes nothing in the database.
    pub is_readonly: bool,
}
