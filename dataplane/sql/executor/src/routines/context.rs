//! What a front end and the routines within SQLite tell each other.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The state of a client's connection, which is the last argument of a statement that needs it.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Context {
    /// When the transaction began, in microseconds.
    pub now: i64,
    /// When the statement began.
    pub statement_time: i64,
    /// The name of the time zone.
    pub zone: String,
    /// The name of the database, for MySQL's dialect.
    pub database: String,
    /// The tables that the statement changes only by foreign keys, which fires none of MySQL's triggers.
    pub cascaded_tables: Vec<String>,
    /// The value of [`Argument::Session`](orion_sql_compiler::Argument::Session).
    pub session: String,
    /// The `search_path`.
    pub path: Option<String>,
    /// The sender of notifications.
    pub pid: i32,
    /// What `currval` returns, by the names of the sequences in SQLite.
    pub numbers: BTreeMap<String, i64>,
    /// The sequence whose number `lastval` returns.
    pub last_drawn: Option<String>,
    /// The sequence that stands for the rowids which the statement generates.
    pub numbered: Option<String>,
}

impl Context {
    /// The argument.
    pub fn text(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

/// What a statement's routines have done that its rows do not show.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Note {
    /// A severity, an SQLSTATE code and a message.
    Notice(String, String, String),
    /// The last number of a sequence, and whether `nextval` has given it.
    Number(String, i64, bool),
}

impl Note {
    /// Reads one of the notes of a result.
    pub fn read(text: &str) -> Option<Note> {
        serde_json::from_str(text).ok()
    }

    pub(super) fn text(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}
