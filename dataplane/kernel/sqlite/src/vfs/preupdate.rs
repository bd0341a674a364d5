//! SQLite's preupdate hook, which reports each row before it changes. rusqlite's wrapper needs libclang.

#![allow(unsafe_code, reason = "SQLite's C interface of hooks")]

use rusqlite::types::ValueRef;
use rusqlite::{Connection, ffi};
use std::ffi::{CStr, c_char, c_int, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::ptr;

/// What happens to a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Insert,
    Update,
    Delete,
}

/// The state of a row before or after its change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Old,
    New,
}

/// A row of the main schema that is about to change. It is valid only during the call of the hook.
pub(crate) struct RowChange<'a> {
    db: *mut ffi::sqlite3,
    pub(crate) operation: Operation,
    pub(crate) table: &'a [u8],
    rowids: [i64; 2],
}

impl RowChange<'_> {
    /// The rowid. It is undefined for a table without rowids.
    pub(crate) fn rowid(&self, side: Side) -> i64 {
        self.rowids[side as usize]
    }

    /// The value of the column at `position` in the table's definition. The column must not be virtual.
    pub(crate) fn value(&self, side: Side, position: usize) -> rusqlite::Result<ValueRef<'_>> {
        let read = match side {
            Side::Old => ffi::sqlite3_preupdate_old,
            Side::New => ffi::sqlite3_preupdate_new,
        };
        let mut value = ptr::null_mut();
        // SAFETY: the hook is running. SQLite checks the side and the position, and keeps the value alive
        // until the hook returns.
        unsafe {
            match read(self.db, position as c_int, &raw mut value) {
                ffi::SQLITE_OK if !value.is_null() => borrow(value),
                ffi::SQLITE_OK => Err(failure(ffi::SQLITE_NOMEM)),
                code => Err(failure(code)),
            }
        }
    }
}

/// # Safety
/// `value` must be a protected value that is not changed during `'a`.
unsafe fn borrow<'a>(value: *mut ffi::sqlite3_value) -> rusqlite::Result<ValueRef<'a>> {
    // SAFETY: the length is read after the pointer, because reading the pointer may convert the value.
    unsafe {
        let bytes = |start: *const u8| match start.is_null() {
            true => Err(failure(ffi::SQLITE_NOMEM)),
            false => Ok(std::slice::from_raw_parts(
                start,
                ffi::sqlite3_value_bytes(value) as usize,
            )),
        };
        Ok(match ffi::sqlite3_value_type(value) {
            ffi::SQLITE_INTEGER => ValueRef::Integer(ffi::sqlite3_value_int64(value)),
            ffi::SQLITE_FLOAT => ValueRef::Real(ffi::sqlite3_value_double(value)),
            ffi::SQLITE_TEXT => ValueRef::Text(bytes(ffi::sqlite3_value_text(value))?),
            ffi::SQLITE_BLOB if ffi::sqlite3_value_bytes(value) == 0 => ValueRef::Blob(&[]),
            ffi::SQLITE_BLOB => ValueRef::Blob(bytes(ffi::sqlite3_value_blob(value).cast())?),
            _ => ValueRef::Null,
        })
    }
}

fn failure(code: c_int) -> rusqlite::Error {
    rusqlite::Error::SqliteFailure(ffi::Error::new(code), None)
}

struct Hook<'a> {
    on_row: &'a mut dyn FnMut(&RowChange<'_>) -> rusqlite::Result<()>,
    /// The first failure. A hook cannot fail its statement.
    outcome: rusqlite::Result<()>,
    /// The hook of an enclosing [`reporting_rows`], or null.
    outer: *mut c_void,
}

/// Makes the statements that are prepared from now on report every row. Without a hook at that time, SQLite
/// compiles `DELETE FROM t` into one operation.
pub(crate) fn enable_row_reports(connection: &Connection) {
    // SAFETY: the handle is open, and `report` ignores calls without data. Present data stays.
    unsafe { set_hook(connection, set_hook(connection, ptr::null_mut())) };
}

/// Returns the data that the hook had before.
///
/// # Safety
/// `data` is null, or a [`Hook`] that lives until it is replaced.
unsafe fn set_hook(connection: &Connection, data: *mut c_void) -> *mut c_void {
    // SAFETY: the handle is open as long as the connection is borrowed.
    unsafe { ffi::sqlite3_preupdate_hook(connection.handle(), Some(report), data) }
}

/// Runs `work`, and calls `on_row` for each row that it changes, until `on_row` fails. Returns the result of
/// `work` and that failure. Any commit during `work` is refused. Calls may nest.
pub(crate) fn reporting_rows<T>(
    connection: &Connection,
    on_row: &mut dyn FnMut(&RowChange<'_>) -> rusqlite::Result<()>,
    work: impl FnOnce() -> T,
) -> (T, rusqlite::Result<()>) {
    struct Unhook<'c>(&'c Connection, *mut c_void);
    impl Drop for Unhook<'_> {
        fn drop(&mut self) {
            // SAFETY: the handle is open as long as the connection is borrowed, and the outer hook outlives this one.
            unsafe {
                set_hook(self.0, self.1);
                if self.1.is_null() {
                    ffi::sqlite3_commit_hook(self.0.handle(), None, ptr::null_mut());
                }
            }
        }
    }

    let mut hook = Hook {
        on_row,
        outcome: Ok(()),
        // SAFETY: the data is null.
        outer: unsafe { set_hook(connection, ptr::null_mut()) },
    };
    let unhook = Unhook(connection, hook.outer);
    // SAFETY: `unhook` removes the pointer before `hook` is used again or dropped, also after a panic.
    unsafe {
        set_hook(connection, (&raw mut hook).cast());
        ffi::sqlite3_commit_hook(connection.handle(), Some(refuse_commit), ptr::null_mut());
    }
    let done = work();
    drop(unhook);
    (done, hook.outcome)
}

extern "C" fn refuse_commit(_: *mut c_void) -> c_int {
    1
}

unsafe extern "C" fn report(
    mut data: *mut c_void,
    db: *mut ffi::sqlite3,
    operation: c_int,
    schema: *const c_char,
    table: *const c_char,
    old_rowid: i64,
    new_rowid: i64,
) {
    // SAFETY: SQLite passes names that end with a NUL.
    let (schema, table) = unsafe { (CStr::from_ptr(schema), CStr::from_ptr(table)) };
    if schema != c"main" {
        return;
    }
    let change = RowChange {
        db,
        operation: match operation {
            ffi::SQLITE_INSERT => Operation::Insert,
            ffi::SQLITE_DELETE => Operation::Delete,
            _ => Operation::Update,
        },
        table: table.to_bytes(),
        rowids: [old_rowid, new_rowid],
    };
    // SAFETY: the data is null or the `Hook` of a running `reporting_rows`, and no hook changes a row.
    while let Some(hook) = unsafe { data.cast::<Hook<'_>>().as_mut() } {
        if hook.outcome.is_ok() {
            let reported = catch_unwind(AssertUnwindSafe(|| (hook.on_row)(&change)));
            hook.outcome = reported.unwrap_or_else(|_| Err(failure(ffi::SQLITE_INTERNAL)));
        }
        data = hook.outer;
    }
}
