//! Batches the INSERTs of a script's transaction into few requests.
//!
//! With one round trip for each row, a dump of some hundred thousand rows would exceed the transaction
//! timeout. [`Rows`] buffers the statements and sends them as one Hrana batch.

use orion_api::hrana::{Batch, Condition, Statement, Step};
use orion_sqlite::sql::words;

/// LIMIT: the SQL bytes of one request. The last statement may exceed it.
const BYTES_MAX: usize = 256 << 10;

/// LIMIT: the statements of one request. Each counts 256 bytes against the request's result limit.
const STATEMENTS_MAX: usize = 1000;

/// Statements that are not sent yet.
#[derive(Default)]
pub(super) struct Rows {
    /// Each with the number of the line in which it ends.
    inserts: Vec<(usize, String)>,
    bytes: usize,
}

impl Rows {
    /// Whether a statement can be buffered: an INSERT that returns no rows and runs no query.
    pub(super) fn takes(sql: &str) -> bool {
        let mut words = words(sql);
        let is_more = |word: &str| {
            ["RETURNING", "SELECT"]
                .iter()
                .any(|more| word.eq_ignore_ascii_case(more))
        };
        sql.len() < BYTES_MAX
            && words
                .next()
                .is_some_and(|word| word.eq_ignore_ascii_case("INSERT"))
            && !words.any(is_more)
    }

    pub(super) fn add(&mut self, line: usize, sql: String) {
        self.bytes += sql.len();
        self.inserts.push((line, sql));
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes >= BYTES_MAX || self.inserts.len() >= STATEMENTS_MAX
    }

    /// Takes all buffered statements as a batch, with their line numbers.
    ///
    /// INVARIANT: no statement runs after one that failed, because the failure may have ended the
    /// transaction. Tested by `rows_go_together_up_to_the_first_that_fails`.
    pub(super) fn take(&mut self) -> (Vec<usize>, Batch) {
        let inserts = std::mem::take(self).inserts.into_iter().zip(0u32..);
        let step = |((line, sql), number): ((usize, String), u32)| {
            let (condition, stmt) = (number.checked_sub(1).map(Condition::Ok), Statement::new(sql));
            (line, Step { condition, stmt })
        };
        let (lines, steps) = inserts.map(step).unzip();
        (lines, Batch { steps })
    }
}
