//! Types PostgreSQL's or MySQL's SQL by the schema, and generates SQLite's SQL with the same meaning.
//!
//! INVARIANT: a statement is translated whole or refused. No part of the client's text reaches SQLite as it
//! was written. Tested against real servers by `tests/postgres` and `tests/mysql`.
//!
//! - `reader` wraps the `sqlparser` crate, and `statement` chooses what handles a statement.
//! - `analyze` handles queries and writes of rows, `define` changes of the schema, and `copy` the options of
//!   COPY.
//! - `schema` reads the definitions that SQLite stores, and `catalog` shows them as `pg_catalog`.
//! - [`mysql`] is the entry for MySQL's dialect, which shares all of these.
//!
//! A caller limits the memory and the time of a translation with `orion-heap`.
//!
//! The crate does no I/O. The values and functions that a [`Plan`] uses are those of `orion-sql-types`.

mod analyze;
mod catalog;
mod copy;
mod define;
mod depth;
mod grammar;
mod long_insert;
pub mod mysql;
mod plan;
mod reader;
mod schema;
mod sql;
mod statement;
#[cfg(test)]
mod tests;

pub use copy::{Copy, CopyFormat};
pub use plan::{Argument, Assigned, Column, Counting, Effect, Number, Plan, SessionCall, Step};
pub use schema::{Object, Schema};
pub use statement::translate;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Dialect {
    Postgres,
    Mysql,
}
