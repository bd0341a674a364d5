//! Types PostgreSQL's SQL by the schema, and generates SQLite's SQL with the same meaning.
//!
//! INVARIANT: a statement is translated whole or refused. No part of the client's text reaches SQLite as it
//! was written. Tested against a real PostgreSQL by `tests/postgres`.
//!
//! - `reader` wraps the `sqlparser` crate, and `statement` chooses what handles a statement.
//! - `analyze` handles queries and writes of rows, `define` changes of the schema, and `copy` the options of
//!   COPY.
//! - `schema` reads the definitions that SQLite stores, and `catalog` shows them as `pg_catalog`.
//!
//! The crate does no I/O. The values and functions that a [`Plan`] uses are those of `orion-pgtypes`.

mod analyze;
mod catalog;
mod copy;
mod define;
mod plan;
mod reader;
mod schema;
mod sql;
mod statement;
#[cfg(test)]
mod tests;

pub use copy::{Copy, CopyFormat};
pub use plan::{Argument, Column, Effect, Plan, SessionCall, Step};
pub use schema::{Object, Schema};
pub use statement::translate;
