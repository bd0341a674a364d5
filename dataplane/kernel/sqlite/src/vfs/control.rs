//! The few calls on an open connection that rusqlite does not offer.

#![allow(unsafe_code, reason = "raw calls of SQLite's C interface")]

use super::Link;
use rusqlite::hooks::{AuthContext, Authorization};
use rusqlite::{Connection, ffi};
use std::ffi::{CStr, c_char, c_int, c_void};
use std::ptr;
use std::sync::atomic::{AtomicPtr, Ordering};

/// Drops all pages that the connection's page cache holds. Has no effect inside of a transaction.
pub fn reset_cache(connection: &Connection) -> rusqlite::Result<()> {
    // SAFETY: the handle is open as long as `connection` is borrowed; RESET_CACHE takes no argument.
    let code = unsafe {
        ffi::sqlite3_file_control(
            connection.handle(),
            c"main".as_ptr(),
            ffi::SQLITE_FCNTL_RESET_CACHE,
            ptr::null_mut(),
        )
    };
    match code {
        ffi::SQLITE_OK => Ok(()),
        code => Err(rusqlite::Error::SqliteFailure(ffi::Error::new(code), None)),
    }
}

/// Whether `word` is one of SQLite's keywords, in any case.
pub fn is_keyword(word: &str) -> bool {
    // SAFETY: SQLite reads only `length` bytes.
    c_int::try_from(word.len())
        .is_ok_and(|length| unsafe { ffi::sqlite3_keyword_check(word.as_ptr().cast(), length) != 0 })
}

/// Bytes of heap that the connection holds: page cache, schema, statements.
pub fn memory_used(connection: &Connection) -> u64 {
    // SAFETY: the handle is open as long as `connection` is borrowed, and this thread is the only one to use
    // it.
    let db = unsafe { connection.handle() };
    [
        ffi::SQLITE_DBSTATUS_CACHE_USED,
        ffi::SQLITE_DBSTATUS_SCHEMA_USED,
        ffi::SQLITE_DBSTATUS_STMT_USED,
    ]
    .into_iter()
    .map(|status| read_status(db, status))
    .sum()
}

/// Bytes of heap of its prepared statements. SQLite goes through all of them.
pub fn statement_bytes(connection: &Connection) -> u64 {
    // SAFETY: as above.
    read_status(unsafe { connection.handle() }, ffi::SQLITE_DBSTATUS_STMT_USED)
}

/// Bytes of its page cache, which has the pages that the open transaction has changed.
pub(crate) fn cached_bytes(connection: &Connection) -> u64 {
    // SAFETY: as above.
    read_status(unsafe { connection.handle() }, ffi::SQLITE_DBSTATUS_CACHE_USED)
}

/// Lets the inputs of `link` choose the generated rowids of the connection that was opened on it.
pub(super) fn choose_rowids(connection: &Connection, link: &Link) {
    unsafe extern "C" fn choose(link: *mut c_void, table: *const c_char, next: i64) -> i64 {
        // SAFETY: the connection's main file holds the link until the connection is closed.
        let inputs = unsafe { &*link.cast_const().cast::<Link>() }.inputs();
        if table.is_null() {
            inputs.rowid_is_taken();
            return next;
        }
        // SAFETY: the name is part of the schema, and ends with NUL.
        inputs.rowid(unsafe { CStr::from_ptr(table) }.to_bytes(), next)
    }
    // SAFETY: the handle is open as long as `connection` is borrowed.
    unsafe {
        orion_libsqlite::orion_on_rowid(connection.handle(), choose, ptr::from_ref(link).cast_mut().cast())
    }
}

/// The rows that the connection's statements have visited since it was opened.
pub fn rows_visited(connection: &Connection) -> u64 {
    // SAFETY: the handle is open as long as `connection` is borrowed.
    unsafe { orion_libsqlite::orion_rows_visited(connection.handle()) }
}

/// Whether the last statement that failed did so under FAIL, which keeps its earlier changes.
pub(crate) fn failure_kept_changes(connection: &Connection) -> bool {
    // SAFETY: the handle is open as long as `connection` is borrowed.
    unsafe { orion_libsqlite::orion_failure_kept_changes(connection.handle()) != 0 }
}

/// Calls `handler` with the size of the page cache about every `operations` steps of SQLite's virtual
/// machine. If it returns true, the running statement is interrupted.
pub fn watch(
    connection: &mut Connection,
    operations: c_int,
    mut handler: impl FnMut(u64) -> bool + Send + 'static,
) -> rusqlite::Result<()> {
    // SAFETY: only the address is taken here.
    let db = Handle(unsafe { connection.handle() });
    connection.progress_handler(
        operations,
        Some(move || {
            let db = &db;
            handler(read_status(db.0, ffi::SQLITE_DBSTATUS_CACHE_USED))
        }),
    )
}

/// The connection inside of its own progress handler.
struct Handle(*mut ffi::sqlite3);

// SAFETY: SQLite calls a progress handler only on the thread that steps a statement of that connection, and
// frees it when the connection closes; so the handle is open, and no other thread uses it, when it is read.
unsafe impl Send for Handle {}

fn read_status(db: *mut ffi::sqlite3, status: c_int) -> u64 {
    let (mut now, mut most) = (0_i64, 0_i64);
    // SAFETY: `db` is open (see the callers); both results outlive the call.
    let code = unsafe { ffi::sqlite3_db_status64(db, status, &raw mut now, &raw mut most, 0) };
    if code == ffi::SQLITE_OK {
        u64::try_from(now).unwrap_or(0)
    } else {
        0
    }
}

/// Sets the authorizer. Its second argument says whether the statement is SQLite's or a module's own.
pub fn set_authorizer(
    connection: &mut Connection,
    authorize: impl Fn(&AuthContext<'_>, bool) -> Authorization + Send + 'static,
) -> rusqlite::Result<()> {
    // SAFETY: the handle is open as long as `connection` is borrowed.
    let handle = AtomicPtr::new(unsafe { connection.handle() });
    connection.authorizer(Some(move |context: AuthContext<'_>| {
        // SAFETY: only the open connection of this handle calls its authorizer.
        let is_nested = unsafe { orion_libsqlite::orion_is_nested(handle.load(Ordering::Relaxed)) };
        authorize(&context, is_nested != 0)
    }))
}
