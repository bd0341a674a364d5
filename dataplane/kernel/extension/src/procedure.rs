//! Functions that run statements on their own connection.

use crate::{Fingerprint, Host};
use rusqlite::Connection;
use rusqlite::types::{Value, ValueRef};
use std::any::Any;
use std::sync::Mutex;

/// A function that takes any number of arguments, also NULLs.
pub struct Procedure {
    /// Its name in lower case.
    pub name: &'static str,
    /// Whether an index or a check may call it.
    pub is_deterministic: bool,
    /// Computes the result.
    pub run: fn(&[ValueRef<'_>], &dyn Site) -> rusqlite::Result<Value>,
}

/// The connection that calls a [`Procedure`].
pub trait Site: Host {
    /// The connection, for statements that need no rights.
    fn unchecked(&self) -> &Connection;

    /// Fails unless the client's token has a right, such as `data_update`, on a table.
    fn check_right(&self, right: &str, table: &str) -> rusqlite::Result<()>;

    /// A number that no other connection of the process has.
    fn id(&self) -> u64;

    /// The format level that the database's group writes.
    fn format_level(&self) -> u32;

    /// Returns the number that a rising sequence gives, which is `next` unless concurrent transactions draw
    /// from it too. The sequence of a table's rowids has the table's name.
    fn draw_number(&self, sequence: &str, next: i64, step: i64) -> i64;

    /// Makes those transactions go on after `last`.
    fn set_number(&self, sequence: &str, last: i64);

    /// What lasts as long as the client's statement.
    fn scope(&self) -> &Mutex<Scope>;
}

/// What the procedures of one statement share.
#[derive(Default)]
pub struct Scope {
    /// The schema that the statement was translated for.
    pub fingerprint: Option<Fingerprint>,
    /// The argument after those that such a statement has parameters for.
    pub context: Option<String>,
    /// What the client learns with the result, if it has sent a context.
    pub notes: Vec<String>,
    /// The extension's own state.
    pub state: Option<Box<dyn Any + Send>>,
}
