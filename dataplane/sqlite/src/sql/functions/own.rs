//! SQLite's own functions, for those that took their place and still need them.
//!
//! Each thread that asks has a connection in memory for it, on which nothing was replaced. It is made when it is first
//! needed, belongs to no database and keeps no data; what an answer takes counts for the connection that runs.

use crate::vfs::{self, Argument, Call, Failure};
use rusqlite::limits::Limit;
use rusqlite::types::{Assign, ToSql, ValueRef};
use rusqlite::{Connection, Row, ffi, params_from_iter};
use std::cell::OnceCell;

/// What is asked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Question(&'static str);

pub(super) const GEOPOLY_OVERLAP: Question = Question("SELECT geopoly_overlap(?1, ?2)");
pub(super) const GEOPOLY_WITHIN: Question = Question("SELECT geopoly_within(?1, ?2)");

const QUESTIONS: [Question; 2] = [GEOPOLY_OVERLAP, GEOPOLY_WITHIN];

thread_local! {
    static CONNECTION: OnceCell<Connection> = const { OnceCell::new() };
}

/// Asks, and has the row of the answer read.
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
            None => Err(Failure::Refused("no answer".to_owned())),
        }
    })
}

/// Also prepares what will be asked: later it would count for whoever asks first.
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
