//! Types PostgreSQL's or MySQL's SQL by the schema, and generates SQLite's SQL with the same meaning.
//!
//! INVARIANT: a statement is translated whole or refused. No part of the client's text reaches SQLite as it
//! was written. Tested against real servers by `tests/postgres` and `tests/mysql`.
//!
//! - `reader` wraps the `sqlparser` crate, and `statement` chooses what handles a statement.
//! - `analyze` turns queries and writes of rows into a `tree`, and `define` handles changes of the schema.
//! - `schema` reads the definitions that SQLite stores.
//! - [`routine`] reads the bodies of functions and triggers.
//! - `postgres` and [`mysql`] have the rules and the catalog of each `dialect`.
//!
//! A caller limits the memory and the time of a translation with `orion-heap`.
//!
//! The crate does no I/O. The values and functions that a [`Plan`] uses are those of `orion-sql-types`.

mod analyze;
mod define;
mod depth;
mod dialect;
mod grammar;
pub mod literals;
mod long_insert;
pub mod mysql;
mod plan;
mod postgres;
mod reader;
pub mod routine;
mod schema;
mod sql;
mod statement;
#[cfg(test)]
mod tests;
mod tree;

pub use plan::{Argument, Assigned, Column, Counting, Effect, Invocation, Number, Plan, SessionCall, Step};
pub use postgres::catalog::is_catalog_relation;
pub use postgres::copy::{Copy, CopyFormat};
pub use schema::definitions::{Routine, Sequence, Trigger};
pub use schema::{Counter, Object, Schema};
pub use statement::translate;

use mysql::dialect::Mysql;
use postgres::Postgres;

type Dialect = &'static dyn dialect::Dialect;
