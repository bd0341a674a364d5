//! SQL on one database: connections with the product's policy and limits around SQLite, and typed results.
//!
//! Called by the Hrana layer (statements) and by the database's writer and readers (which connection runs).
//! Synchronous: a call runs until SQLite is done or a limit ends it, so it belongs on an SQL thread.
//! Not here: who may write when (`vfs::Backend` decides), transports, JSON.
//!
//! INVARIANT: whatever SQL text comes in, it ends after the budget's deadline, within the limits of
//! [`Limits`], and touches nothing but its own database. What it may not do is refused by SQLite's authorizer
//! (`policy`) or by the file (`vfs::pragma`), never by looking at the text.

mod arguments;
mod budget;
mod catalog;
pub mod compile_options;
mod connection;
mod deprecated;
mod dump;
mod error;
mod expected_panics;
mod facts;
mod file;
mod functions;
mod options;
mod pieces;
mod policy;
mod pragmas;
mod prepare;
mod rebuild;
mod result;
mod savepoints;
mod schema;
mod shadow_tables;
mod splitter;
mod statement;
mod statistics;
mod structure;
mod table_copy;
mod targets;
#[cfg(test)]
mod tests;
mod write_lock;

pub use arguments::Args;
pub use budget::Budget;
pub use budget::reply_bytes;
pub use connection::{Connection, InterruptHandle};
pub use deprecated::TransactionStep;
pub use dump::{DumpError, dump};
pub use dump::{dump_tables, quoted, terminator};
pub use error::OVERLOADED;
pub use error::{Code, Error, Kind, Loss};
pub use facts::{Classification, TransactionControl};
pub use file::{dump_file, open_file};
pub use options::{Access, Limits, Options, Role};
pub use orion_api::Value;
pub use result::{Column, Description, Parameter, StatementResult};
pub use splitter::{Splitter, words};
pub use statistics::{Cost, Observer, SHAPES_MAX, Shape, Statistics};
pub use structure::{FileError, check_file};
