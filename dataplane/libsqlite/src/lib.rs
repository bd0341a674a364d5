//! SQLite's C library, as `build.rs` compiles it. A program that uses `rusqlite` must link this crate.

#![allow(unsafe_code, reason = "a declaration of a C function")]

unsafe extern "C" {
    /// The rows that the statements of a connection have visited since it was opened.
    pub fn orion_rows_visited(db: *mut libsqlite3_sys::sqlite3) -> u64;
}
