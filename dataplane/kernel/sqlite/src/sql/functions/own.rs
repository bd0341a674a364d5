//! Lets a replacement function call the SQLite built-in that it replaced.
//!
//! Each thread opens an in-memory connection without replacements on first use. That connection belongs to no
//! database and keeps no data. The memory for a call is charged to the client's connection.

use crate::vfs::{self, Argument, Call, Failure};
use rusqlite::limits::Limit;
use rusqlite::types::{Assign, ToSql, ValueRef};
use rusqlite::{Connection, Row, ffi, params_from_iter};
use std::cell::OnceCell;

/// A query that calls one built-in function.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Question(&'static str);

pub(super) const GEOPOLY_OVERLAP: Question = Question("SELECT geopoly_overlap(?1, ?2)");
pub(super) const GEOPOLY_WITHIN: Question = Question("SELECT geopoly_within(?1, ?2)");

const QUESTIONS: [Question; 2] = [GEOPOLY_OVERLAP, GEOPOLY_WITHIN];

thread_local! {
    static CONNECTION: OnceCell<Connection> = const { OnceCell::new() };
}

/// Runs the query and passes its row to `read`.
pub(super) fn ask<R>(
    call: &Call<'_>,
    question: Question,
    arguments: &[Argument<'_>],
    read: impl FnOnce(&Row<'_>) -> Result<R, Failure>,
) -> Result<R, Failure> {
    CONNECTION.with(|connection| {
        let connection = match connection.get() {
            Some(connection) => connection,
            None => {
                let opened = vfs::for_nobody(open)?;
                connection.get_or_init(|| opened)
            }
        };
        let most = i32::try_from(call.value_bytes).unwrap_or(i32::MAX);
        connection.set_limit(Limit::SQLITE_LIMIT_LENGTH, most)?;
        let mut statement = connection.prepare_cached(question.0)?;
        let mut rows = statement.query(params_from_iter(arguments))?;
        match rows.next()? {
            Some(row) => read(row),
            None => Err(Failure::Refused(
                "the built-in function returned no row".to_owned(),
            )),
        }
    })
}

/// Prepares the queries too, so that their memory is not charged to the first caller.
fn open() -> rusqlite::Result<Connection> {
    let connection = Connection::open_in_memory()?;
    for question in QUESTIONS {
        connection.prepare_cached(question.0)?;
    }
    Ok(connection)
}

impl ToSql for Argument<'_> {
    fn to_sql(&self, to: Assign) -> rusqlite::Result<()> {
        let value = match self {
            Argument::Null => ValueRef::Null,
            Argument::Integer(number) => ValueRef::Integer(*number),
            Argument::Text(bytes) => ValueRef::Text(bytes),
            Argument::Blob(bytes) => ValueRef::Blob(bytes),
        };
        value.to_sql(to)
    }
}

impl From<rusqlite::Error> for Failure {
    fn from(error: rusqlite::Error) -> Failure {
        match error {
            rusqlite::Error::SqliteFailure(error, words) => match error.extended_code.get() {
                ffi::SQLITE_TOOBIG => Failure::TooBig,
                ffi::SQLITE_NOMEM => Failure::NoMemory,
                _ => Failure::Refused(words.unwrap_or_else(|| error.to_string())),
            },
            other => Failure::Refused(other.to_string()),
        }
    }
}
