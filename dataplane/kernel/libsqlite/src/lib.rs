//! SQLite's C library, as `build.rs` compiles it. A program that uses `rusqlite` must link this crate.

#![allow(unsafe_code, reason = "declarations of C functions")]

use std::ffi::{c_char, c_int, c_void};

/// A code for the authorizer: a FROM clause names this table. SQLite itself reports no read of the columns in
/// a USING clause.
pub const USES_TABLE: c_int = 100;

/// A code for the authorizer: a write may delete rows of this table, by REPLACE or as a command to a module.
pub const MAY_DELETE: c_int = 101;

/// A code for the authorizer: CREATE INDEX or REINDEX fills an index of this table.
pub const BUILDS_INDEX: c_int = 102;

/// A BEFORE trigger whose last step is `SELECT orion_assign(NEW.a, 1), orion_assign(NEW.b, 2)` changes the row that
/// is written. Anywhere else, this is an ordinary function.
pub const ASSIGN: &str = "orion_assign";

/// A statement that calls the function of this name is a write, so the function may change rows.
pub const WRITE: &str = "orion_write";

/// Asks to register the function with a name. The answer is 1 if there is one, and else 0.
pub const ASK_FUNCTION: c_int = 0;

/// The same for a table function.
pub const ASK_MODULE: c_int = 1;

/// Asks for the fixed frame of a window function: 0 for none, 1 for the rows up to the current one, and 2 for
/// those from it on.
pub const ASK_FRAME: c_int = 2;

/// Answers a question about a name.
pub type OnDemand = unsafe extern "C" fn(*mut libsqlite3_sys::sqlite3, *const c_char, c_int) -> c_int;

/// Gets its own argument, the name of a table and the rowid that SQLite would generate. Returns the rowid to
/// use.
pub type OnRowid = unsafe extern "C" fn(*mut c_void, *const c_char, i64) -> i64;

unsafe extern "C" {
    /// Sets the callback that chooses generated rowids in the application's tables. If a row has the chosen
    /// rowid, SQLite uses its own, and reports that by a second call with a null name.
    pub fn orion_on_rowid(db: *mut libsqlite3_sys::sqlite3, callback: OnRowid, argument: *mut c_void);

    /// Sets the callback for the names of functions that the connection does not know.
    pub fn orion_on_demand(db: *mut libsqlite3_sys::sqlite3, callback: OnDemand);

    /// While this is on, the triggers of tables and the actions of foreign keys leave out their writes, and
    /// RAISE(IGNORE) skips no row.
    pub fn orion_triggers_check_only(db: *mut libsqlite3_sys::sqlite3, is_on: c_int);

    /// Counts steps of a running function, and calls the progress handler now and then. Returns whether the
    /// statement must end.
    pub fn orion_is_over(db: *mut libsqlite3_sys::sqlite3, steps: u64) -> c_int;

    /// While this is on, a statement that the running function prepares does not count as nested.
    pub fn orion_prepare_for_client(db: *mut libsqlite3_sys::sqlite3, is_on: c_int);

    /// Whether the statement that is being prepared is one that SQLite or a module runs for another statement.
    /// Triggers and the actions of foreign keys are parts of their statement.
    pub fn orion_is_nested(db: *mut libsqlite3_sys::sqlite3) -> c_int;

    /// Whether the last statement that failed did so under FAIL, which keeps its earlier changes.
    pub fn orion_failure_kept_changes(db: *mut libsqlite3_sys::sqlite3) -> c_int;

    /// The rows that the statements of a connection have visited since it was opened.
    pub fn orion_rows_visited(db: *mut libsqlite3_sys::sqlite3) -> u64;
}
