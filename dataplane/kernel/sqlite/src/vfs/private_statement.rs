//! [`PrivateStatement`]: a prepared statement of the service that is kept outside rusqlite's cache.
//!
//! Clients share that cache. A client that sent the same text would get the statement without a check by the
//! authorizer. rusqlite's other statements borrow their connection, and so cannot be stored beside it.

#![allow(unsafe_code, reason = "SQLite's C interface of statements")]

use rusqlite::{Connection, ffi};
use std::ffi::{CStr, c_int};
use std::ptr;

/// A prepared statement. Its owner must own the connection too, and must drop the statement first: SQLite
/// refuses to close a connection that still has statements.
pub(crate) struct PrivateStatement(*mut ffi::sqlite3_stmt);

// SAFETY: the statement moves between threads together with its connection.
unsafe impl Send for PrivateStatement {}

impl PrivateStatement {
    pub(crate) fn prepare(connection: &Connection, sql: &CStr) -> rusqlite::Result<PrivateStatement> {
        let mut statement = ptr::null_mut();
        // SAFETY: the handle is open, and the text ends with a NUL.
        unsafe {
            let (db, flags) = (connection.handle(), ffi::SQLITE_PREPARE_PERSISTENT);
            match ffi::sqlite3_prepare_v3(db, sql.as_ptr(), -1, flags, &raw mut statement, ptr::null_mut()) {
                ffi::SQLITE_OK => Ok(PrivateStatement(statement)),
                code => Err(error_of(db, code)),
            }
        }
    }

    /// Runs the statement with `integers` and then `blob` as its arguments. Returns the first value of the
    /// last row as an integer.
    pub(crate) fn run(&mut self, integers: &[i64], blob: Option<&[u8]>) -> rusqlite::Result<Option<i64>> {
        let (statement, mut value) = (self.0, None);
        // SAFETY: the statement is valid until it is dropped. The blob is unbound before this returns.
        unsafe {
            let mut code = ffi::SQLITE_OK;
            for (index, integer) in (1..).zip(integers) {
                code = code.max(ffi::sqlite3_bind_int64(statement, index, *integer));
            }
            if let Some(blob) = blob {
                let (index, length) = (integers.len() as c_int + 1, blob.len() as u64);
                let start = blob.as_ptr().cast();
                code = code.max(ffi::sqlite3_bind_blob64(
                    statement,
                    index,
                    start,
                    length,
                    ffi::SQLITE_STATIC(),
                ));
            }
            while matches!(code, ffi::SQLITE_OK | ffi::SQLITE_ROW) {
                code = ffi::sqlite3_step(statement);
                if code == ffi::SQLITE_ROW {
                    value = Some(ffi::sqlite3_column_int64(statement, 0));
                }
            }
            let result = match code {
                ffi::SQLITE_DONE => Ok(value),
                code => Err(error_of(ffi::sqlite3_db_handle(statement), code)),
            };
            ffi::sqlite3_reset(statement);
            ffi::sqlite3_clear_bindings(statement);
            result
        }
    }

    /// Whether SQLite has prepared the statement again since the last call. It does so after every change of
    /// the schema, and after the rollback of one.
    pub(crate) fn take_reprepared(&mut self) -> bool {
        // SAFETY: the statement is valid until it is dropped.
        unsafe { ffi::sqlite3_stmt_status(self.0, ffi::SQLITE_STMTSTATUS_REPREPARE, 1) > 0 }
    }
}

impl Drop for PrivateStatement {
    fn drop(&mut self) {
        // SAFETY: nothing uses the statement after this.
        unsafe { ffi::sqlite3_finalize(self.0) };
    }
}

/// # Safety
/// `db` must be open.
unsafe fn error_of(db: *mut ffi::sqlite3, code: c_int) -> rusqlite::Error {
    // SAFETY: the message is never null, and is copied before the next call.
    let message = unsafe { CStr::from_ptr(ffi::sqlite3_errmsg(db)) };
    rusqlite::Error::SqliteFailure(
        ffi::Error::new(code),
        Some(message.to_string_lossy().into_owned()),
    )
}
