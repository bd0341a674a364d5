//! Runs SQL on one database, under Orion's policy and limits, and returns typed results.
//!
//! The Hrana layer supplies the statements, and the database's writer and readers choose the [`Connection`].
//! Calls are synchronous: one runs until SQLite finishes or hits a limit. It therefore belongs on an SQL
//! thread, unless it runs inline ([`Connection::set_inline`]). `vfs::Backend` decides which connection may
//! write. Transports and JSON belong to other crates.
//!
//! INVARIANT: any SQL text stops at the budget's deadline, stays within [`Limits`], and touches only its own
//! database. SQLite's authorizer (`policy`) or the VFS (`vfs::pragma`) refuses forbidden actions. No refusal
//! depends on parsing the text.

mod alter_column;
mod arguments;
mod audit;
pub mod blob;
mod budget;
mod catalog;
mod change_feed;
pub mod compile_options;
mod concurrent;
mod connection;
mod deprecated;
mod dialect;
mod dump;
mod error;
mod expected_panics;
mod facts;
mod file;
mod functions;
#[cfg(any(test, feature = "testing"))]
pub mod fuzzing;
mod guard;
mod insights;
mod integrity;
mod keyed_index;
mod local_file;
mod options;
mod pieces;
mod policy;
mod pragmas;
mod prepare;
mod rebuild;
mod result;
mod rights;
mod row_changes;
mod savepoints;
mod schema;
mod schema_change;
mod script_file;
mod shadow_index;
mod shadow_tables;
mod spatial;
mod splitter;
mod spool;
mod statement;
mod statistics;
mod structure;
mod sync_push;
mod system_views;
mod table_copy;
mod table_info;
mod table_restore;
mod targets;
#[cfg(test)]
mod tests;
mod time_to_live;
mod vector;
mod write_lock;

pub use arguments::Args;
pub use audit::Write;
pub use budget::Budget;
pub use budget::reply_bytes;
pub use change_feed::may_have_table;
pub use concurrent::Replay;
pub use connection::{Connection, InterruptHandle};
pub use deprecated::TransactionStep;
pub use dump::{DumpError, dump};
pub use dump::{copy_schema, dump_tables, terminator};
pub use error::OVERLOADED;
pub use error::{Code, Error, Kind, Loss};
pub use facts::{Classification, TransactionControl};
pub use file::{dump_file, open_file};
pub use insights::{Advice, Improvement, Insights, Profile, advise, advise_on_vectors};
pub use local_file::{LocalFile, check_file, check_integrity, convert_vector_indexes};
pub use options::{Access, Allowance, Limits, Options, Role};
pub use orion_api::Value;
pub use orion_lexer::names::quoted;
pub use result::{Column, Description, Effort, Parameter, StatementResult};
pub use rights::Rights;
pub use script_file::ScriptRunner;
pub use splitter::{Splitter, words};
pub use spool::Spool;
pub use statistics::{Concurrency, Cost, Observer, SHAPES_MAX, Shape, Statistics};
pub use structure::FileError;
pub use system_views::SystemViews;
pub use table_restore::SavedTable;
pub use vector::{INDEXED_SEARCHES as INDEXED_VECTOR_SEARCHES, SCANS as VECTOR_SCANS, vector_search};
