//! Cursors. A cursor's query runs when it is declared, and its rows wait here.

use crate::error::{Error, state};
use crate::rows::{Column, Output};
use crate::values;
use std::collections::BTreeMap;
use std::sync::Arc;

/// LIMIT: the cursors of a connection. The node's pool for replies does not count a small result.
const CURSORS_MAX: usize = 100;

/// LIMIT: the rows of a FETCH with a count, which are collected in memory.
const FETCH_BYTES_MAX: usize = 256 << 20;

#[derive(Default)]
pub(crate) struct Cursors(BTreeMap<String, Cursor>);

struct Cursor {
    output: Output,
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

    pub fn declare(&mut self, name: &str, holds: bool, output: Output) {
        self.0.insert(
            name.to_owned(),
            Cursor {
                output,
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
    pub async fn fetch(&mut self, name: &str, count: usize, tag: &'static str) -> Result<Output, Error> {
        let cursor = &mut self.0.get_mut(name).ok_or_else(|| missing(name))?.output;
        if tag == "FETCH" && count == usize::MAX {
            return Ok(cursor.take_rest(tag));
        }
        let (mut output, mut bytes) = (Output::done(tag), 0);
        while output.result.affected_row_count < count as u64
            && let Some(row) = cursor.next_row().await?
        {
            output.result.affected_row_count += 1;
            if tag == "FETCH" {
                bytes += row
                    .iter()
                    .map(|value| size_of_val(value) + values::size(value))
                    .sum::<usize>();
                output.result.rows.push(row);
            }
            if bytes > FETCH_BYTES_MAX {
                let message = format!(
                    "one FETCH can return {} MiB; fetch fewer rows, or all",
                    FETCH_BYTES_MAX >> 20
                );
                return Err(Error::new(state::PROGRAM_LIMIT_EXCEEDED, message));
            }
        }
        output.typed = cursor.typed.clone().filter(|_| tag == "FETCH");
        output.styles = cursor.styles;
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
