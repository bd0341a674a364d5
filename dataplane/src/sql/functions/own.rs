//! SQLite's own functions, for those that took their place and still need them.
//!
//! Each thread that asks has a connection in memory for it, on which nothing was replaced. It is made when it is first
//! needed, belongs to no database and keeps no data; what an answer takes counts for the connection that runs.

use crate::sql::statement::value_of;
use crate::vfs::{self, Argument, Buffer, Call, Failure};
use rusqlite::limits::Limit;
use rusqlite::types::{Assign, ToSql, ValueRef};
use rusqlite::{Connection, Row, ffi, params_from_iter};
use std::cell::OnceCell;

/// What is asked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Question(&'static str);

pub(super) const JSON_PATCH: Question = Question("SELECT json_patch(?1, ?2)");
pub(super) const JSONB_PATCH: Question = Question("SELECT jsonb_patch(?1, ?2)");
pub(super) const BOTH_AS_JSONB: Question = Question("SELECT jsonb(?1), jsonb(?2)");
pub(super) const JSON: Question = Question("SELECT json(?1)");
pub(super) const GEOPOLY_OVERLAP: Question = Question("SELECT geopoly_overlap(?1, ?2)");
pub(super) const GEOPOLY_WITHIN: Question = Question("SELECT geopoly_within(?1, ?2)");

const QUESTIONS: [Question; 6] = [
    JSON_PATCH,
    JSONB_PATCH,
    BOTH_AS_JSONB,
    JSON,
    GEOPOLY_OVERLAP,
    GEOPOLY_WITHIN,
];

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

/// The bytes of a text or a blob; none of NULL.
pub(super) fn bytes<'r>(row: &'r Row<'_>, column: usize) -> Result<Option<&'r [u8]>, Failure> {
    Ok(match value_of(row, column)? {
        ValueRef::Text(bytes) | ValueRef::Blob(bytes) => Some(bytes),
        _ => None,
    })
}

/// A copy of them.
pub(super) fn copy(row: &Row<'_>, column: usize) -> Result<Option<Buffer>, Failure> {
    let Some(bytes) = bytes(row, column)? else {
        return Ok(None);
    };
    let mut copy = Buffer::with_room(bytes.len())?;
    copy.push(bytes)?;
    Ok(Some(copy))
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
