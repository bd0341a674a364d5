//! The SQLite VFS. SQLite reads the pages of one pinned version, and hands over exactly the pages that a
//! transaction changed.
//!
//! [`open`] opens a connection with a [`Link`], which holds its [`Backend`] and limits. The link reaches the
//! file through a single-use token in a registry, so that no SQL text can name another connection's database.
//!
//! A write has four steps:
//! 1. `xLock(SHARED)` gets a [`View`] from the backend and pins it. All reads use that view.
//! 2. `xLock(RESERVED)` calls `Backend::reserve`, which may refuse with BUSY_SNAPSHOT, READONLY or FULL.
//! 3. The pager keeps changed pages and their originals in memory. The file reports
//!    `SQLITE_IOCAP_BATCH_ATOMIC`, so a commit is `BEGIN_ATOMIC_WRITE`, one `xWrite` per changed page, and
//!    `COMMIT_ATOMIC_WRITE`.
//! 4. `COMMIT_ATOMIC_WRITE` calls `Backend::commit` with one [`Batch`]. Reads use the returned view until the
//!    lock is released.
//!
//! A transaction that outgrows the pager's cache uses no batch, and neither does the first one of a database.
//! SQLite then writes its journal to a temporary file, and its pages go to a `spill`, which only this
//! transaction reads. `COMMIT_PHASETWO` commits the spill, and the end of the write lock discards it.
//!
//! A *private* transaction skips the backend in step 2, and cannot take step 4. A concurrent transaction runs
//! as one until its replay.
//!
//! INVARIANT: only `Backend::commit` changes a database. No journal outlives its transaction, WAL files
//! cannot be opened, and pragmas that would need them are refused (`pragma`). Tested by
//! `a_write_outside_of_a_batch_is_private_until_its_commit`.
//! INVARIANT: a refused batch returns a code after which SQLite rolls back (FULL, BUSY_SNAPSHOT, READONLY,
//! ABORT). It never returns an IOERR, after which SQLite would write the pages again. It never returns plain
//! BUSY, which would leave the transaction open after a COMMIT.
//! INVARIANT: a refused spill returns FULL. SQLite's journal is gone by then, and only FULL and IOERR make it
//! drop its cache. Tested by `a_large_transaction_that_is_refused_leaves_nothing_in_the_cache`.
//! INVARIANT: no panic unwinds into SQLite. A panic becomes an error and poisons the connection.
//!
//! `main_file`, `spill`, `temp_file`, `scratch`, `pragma`, `inputs`, `numbers` and `link` are safe code and
//! make the decisions. `ffi`, `allocator`, `control`, `counters`, `function`, `heap`, `matches`, `on_demand`,
//! `preupdate`, `private_file`, `private_statement`, `table` and `table_function` use the C interface, and
//! are the only unsafe code of the product.

mod allocator;
mod control;
mod counters;
mod deprecated;
mod ffi;
mod function;
mod heap;
mod inputs;
mod link;
mod main_file;
mod matches;
#[cfg(any(test, feature = "testing"))]
pub mod memory;
mod numbers;
mod on_demand;
mod pragma;
mod preupdate;
mod private_file;
mod private_statement;
mod procedures;
mod registry;
mod sandbox;
mod scratch;
mod spill;
mod table;
mod table_function;
mod temp_file;
mod temp_space;
#[cfg(test)]
mod tests;
mod triggers;

pub(crate) use control::{cached_bytes, failure_kept_changes};
pub use control::{
    is_keyword, memory_used, reset_cache, rows_visited, set_authorizer, statement_bytes, watch,
};
pub use counters::Counters;
pub(crate) use counters::Mark;
#[cfg(test)]
pub(crate) use function::without_sqlites_chance;
pub use function::{Answer, Answers, Argument, Buffer, Call, Failure, Function, IsOver, Reads, add_function};
pub(crate) use inputs::{Inputs, Tape, fill_random, random_bytes, taped_time_ms};
pub use link::{Fault, Link, Settings};
pub(crate) use main_file::code_of_refusal;
#[allow(deprecated, reason = "released API")]
pub use matches::{Auxiliary, FoundRow, Match, add_auxiliaries};
pub use numbers::Numbers;
pub(crate) use numbers::Registration;
pub(crate) use on_demand::{Caller, add_functions_on_demand};
pub use orion_core::backend::{Backend, Batch, ReadError, Refusal, SpilledPages, View};
pub use orion_heap::{Held, Quota, STACK_BYTES, for_nobody};
pub(crate) use preupdate::{Operation, RowChange, Side, enable_row_reports, reporting_rows};
pub(crate) use private_file::open_private;
pub(crate) use private_statement::PrivateStatement;
pub(crate) use procedures::{Surroundings, add_procedures};
pub use registry::open;
pub use sandbox::{Sandbox, SandboxOptions};
pub use scratch::ScratchFile;
pub use table::fail_scan;
pub(crate) use table::remove_table;
pub use table::{Rows, Table, add_table};
pub(crate) use table_function::{TableBody, TableFunction, Values, add_table_function, holding};
pub(crate) use temp_file::failed as scratch_failed;
pub use temp_space::TempSpace;
pub(crate) use triggers::{Triggers, set_triggers};

/// Starts SQLite with the VFS and the heap limit. It must be called before any other use of SQLite in the
/// process, and [`open`] calls it too. Returns false if SQLite had already started, in which case the heap is
/// not limited.
pub fn start() -> rusqlite::Result<bool> {
    ffi::register()
}
