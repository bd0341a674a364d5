//! Cursors. A cursor's query runs when it is declared, and its rows wait here.

use crate::error::{Error, state};
use crate::rows::{Column, Output};
use std::collections::BTreeMap;
use std::sync::Arc;

/// LIMIT: the cursors of a connection. The node's pool for replies does not count a small result.
const CURSORS_MAX: usize = 100;

#[derive(Default)]
pub(crate) struct Cursors(BTreeMap<String, Cursor>);

struct Cursor {
    /// It keeps the memory of the rows reserved.
    output: Output,
    rows: std::vec::IntoIter<Vec<orion_api::Value>>,
    /// Whether it outlives its transaction, and whether that has committed.
    holds: bool,
    is_committed: bool,
}

fn missing(name: &str) -> Error {
    Error::new(
        state::INVALID_CURSOR_NAME,
        format!("cursor \"{name}\" does not exist"),
    )
}

impl Cursors {
    pub fn check_free(&self, name: &str) -> Result<(), Error> {
        match self.0.len() {
            _ if self.0.contains_key(name) => Err(Error::new(
                state::DUPLICATE_CURSOR,
                format!("cursor \"{name}\" already exists"),
            )),
            CURSORS_MAX.. => Err(Error::new(
                state::PROGRAM_LIMIT_EXCEEDED,
                format!("a connection can have {CURSORS_MAX} cursors; close some"),
            )),
            _ => Ok(()),
        }
    }

    pub fn declare(&mut self, name: &str, holds: bool, mut output: Output) {
        let rows = std::mem::take(&mut output.result.rows).into_iter();
        self.0.insert(
            name.to_owned(),
            Cursor {
                output,
                rows,
                holds,
                is_committed: false,
            },
        );
    }

    pub fn columns(&self, name: &str) -> Result<Arc<[Column]>, Error> {
        self.0
            .get(name)
            .and_then(|cursor| cursor.output.typed_columns())
            .ok_or_else(|| missing(name))
    }

    /// Takes the next rows. `tag` is FETCH, or MOVE, which drops them.
    pub fn fetch(&mut self, name: &str, count: usize, tag: &'static str) -> Result<Output, Error> {
        let cursor = self.0.get_mut(name).ok_or_else(|| missing(name))?;
        let (mut output, rows) = (Output::done(tag), cursor.rows.by_ref().take(count));
        match tag {
            "MOVE" => output.result.affected_row_count = rows.count() as u64,
            _ => (output.result.rows, output.typed) = (rows.collect(), cursor.output.typed.clone()),
        }
        Ok(output)
    }

    /// Closes one cursor, or all.
    pub fn close(&mut self, name: Option<&str>) -> Result<(), Error> {
        match name {
            Some(name) => self.0.remove(name).map(drop).ok_or_else(|| missing(name)),
            None => {
                self.0.clear();
                Ok(())
            }
        }
    }

    pub fn end_transaction(&mut self, commits: bool) {
        self.0.retain(|_, cursor| {
            cursor.is_committed |= cursor.holds && commits;
            cursor.is_committed
        });
    }
}
