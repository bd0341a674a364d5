//! SQLite's C library, as `build.rs` compiles it. A program that uses `rusqlite` must link this crate.

#![allow(unsafe_code, reason = "declarations of C functions")]

use std::ffi::c_int;

/// A code for the authorizer: a FROM clause names this table. SQLite itself reports no read of the columns in
/// a USING clause.
pub const USES_TABLE: c_int = 100;

/// A code for the authorizer: a write may delete rows of this table, by REPLACE or as a command to a module.
pub const MAY_DELETE: c_int = 101;

unsafe extern "C" {
    /// Whether the statement that is being prepared is one that SQLite or a module runs for another statement.
    /// Triggers and the actions of foreign keys are parts of their statement.
    pub fn orion_is_nested(db: *mut libsqlite3_sys::sqlite3) -> c_int;

    /// The rows that the statements of a connection have visited since it was opened.
    pub fn orion_rows_visited(db: *mut libsqlite3_sys::sqlite3) -> u64;
}
