//! Makes `changes()`, `total_changes()` and `last_insert_rowid()` behave as on a fresh connection.
//!
//! SQLite counts for the life of a connection, and cannot reset `changes()`. Clients use a connection one
//! after another, so [`Counters`] installs replacements that count from where the current client began. They
//! also apply in views, triggers, CHECK constraints and defaults, which the authorizer would not report.
//!
//! INVARIANT: a client cannot learn how many rows, or which row, the previous client wrote. Tested by
//! `counters_before_the_first_write_are_those_of_a_fresh_connection`.
//! LIMIT: there is one exception. In a client's first write, a trigger that fires for a second row sees the
//! previous client's count in `changes()` instead of 0.

#![allow(unsafe_code, reason = "SQLite's C interface of functions")]

use parking_lot::Mutex;
use rusqlite::{Connection, ffi};
use std::ffi::{CStr, c_int, c_void};
use std::sync::Arc;

/// The change counters of a connection, as its current client sees them.
#[derive(Debug)]
pub struct Counters(Arc<Mutex<Corrections>>);

/// The values of `total_changes()` and `changes()`.
type Counts = (i64, i64);

/// What a client saw of the counters and of its last rowid at one time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mark {
    counts: Counts,
    rowid: i64,
}

#[derive(Debug, Default)]
struct Corrections {
    /// The changes that earlier clients and the service made.
    foreign: i64,
    /// SQLite's counts after the service's last write, and the client's `changes()` before it.
    replaced: Option<(Counts, i64)>,
}

impl Corrections {
    fn apply(&self, actual: Counts) -> Counts {
        let replaced = self.replaced.filter(|(after, _)| *after == actual);
        (actual.0 - self.foreign, replaced.map_or(actual.1, |(_, own)| own))
    }
}

fn actual(connection: &Connection) -> Counts {
    (connection.total_changes() as i64, connection.changes() as i64)
}

impl Counters {
    /// Puts the functions in the place of SQLite's own, before anything is prepared that calls them.
    pub fn install(connection: &Connection) -> rusqlite::Result<Counters> {
        let corrections = Arc::default();
        add(connection, c"changes", changes, &corrections)?;
        add(connection, c"total_changes", total_changes, &corrections)?;
        Ok(Counters(corrections))
    }

    /// Another user begins. Between two statements.
    pub fn restart(&self, connection: &Connection) {
        // SAFETY: the handle is open as long as `connection` is borrowed.
        let before = unsafe {
            let db = connection.handle();
            ffi::sqlite3_set_last_insert_rowid(db, 0);
            ffi::sqlite3_total_changes64(db)
        };
        self.0.lock().foreign = before;
    }

    /// The rows that the current client has changed.
    pub(crate) fn total_changes(&self, connection: &Connection) -> u64 {
        self.0.lock().apply(actual(connection)).0 as u64
    }

    /// The rows that the client's last write changed.
    pub(crate) fn changes(&self, connection: &Connection) -> u64 {
        self.0.lock().apply(actual(connection)).1 as u64
    }

    /// Called after each INSERT, UPDATE or DELETE of the client, whose count SQLite now has.
    pub(crate) fn note_own_write(&self) {
        self.0.lock().replaced = None;
    }

    /// Runs writes of the service, and keeps them out of the client's counters and its last rowid.
    pub(crate) fn hiding<T>(&self, connection: &Connection, work: impl FnOnce() -> T) -> T {
        let before = self.mark(connection);
        let done = work();
        self.rewind(connection, before);
        done
    }

    pub(crate) fn mark(&self, connection: &Connection) -> Mark {
        Mark {
            counts: self.0.lock().apply(actual(connection)),
            rowid: connection.last_insert_rowid(),
        }
    }

    /// Keeps all writes since `mark` out of the client's counters and its last rowid.
    pub(crate) fn rewind(&self, connection: &Connection, mark: Mark) {
        let now = actual(connection);
        *self.0.lock() = Corrections {
            foreign: now.0 - mark.counts.0,
            replaced: Some((now, mark.counts.1)),
        };
        // SAFETY: the handle is open as long as `connection` is borrowed.
        unsafe { ffi::sqlite3_set_last_insert_rowid(connection.handle(), mark.rowid) };
    }
}

type Function = unsafe extern "C" fn(*mut ffi::sqlite3_context, c_int, *mut *mut ffi::sqlite3_value);

fn add(
    connection: &Connection,
    name: &CStr,
    function: Function,
    corrections: &Arc<Mutex<Corrections>>,
) -> rusqlite::Result<()> {
    let data = Arc::into_raw(Arc::clone(corrections)).cast_mut().cast::<c_void>();
    // SAFETY: the handle is open; `data` is one strong count, which SQLite gives to `forget` when the
    // function goes, or now if it cannot be added. INNOCUOUS, as SQLite's own are: schemas may call them.
    let code = unsafe {
        ffi::sqlite3_create_function_v2(
            connection.handle(),
            name.as_ptr(),
            0,
            ffi::SQLITE_UTF8 | ffi::SQLITE_INNOCUOUS,
            data,
            Some(function),
            None,
            None,
            Some(forget),
        )
    };
    match code {
        ffi::SQLITE_OK => Ok(()),
        code => Err(rusqlite::Error::SqliteFailure(ffi::Error::new(code), None)),
    }
}

unsafe extern "C" fn forget(data: *mut c_void) {
    // SAFETY: the strong count that `add` gave away.
    drop(unsafe { Arc::from_raw(data.cast_const().cast::<Mutex<Corrections>>()) });
}

/// Changes since the present user began, and those of its last statement.
///
/// # Safety
/// `context` is that of a running function of `add`.
unsafe fn counted(context: *mut ffi::sqlite3_context) -> (i64, i64) {
    // SAFETY: the function's data is alive as long as the function, its connection as long as it runs.
    unsafe {
        let corrections = &*ffi::sqlite3_user_data(context)
            .cast_const()
            .cast::<Mutex<Corrections>>();
        let db = ffi::sqlite3_context_db_handle(context);
        let actual = (ffi::sqlite3_total_changes64(db), ffi::sqlite3_changes64(db));
        corrections.lock().apply(actual)
    }
}

unsafe extern "C" fn changes(context: *mut ffi::sqlite3_context, _: c_int, _: *mut *mut ffi::sqlite3_value) {
    // SAFETY: SQLite calls it as the function that `add` made. As long as the total is what it was, its user
    // changed no row, and what SQLite still knows is another's.
    unsafe {
        let (total, last) = counted(context);
        ffi::sqlite3_result_int64(context, if total == 0 { 0 } else { last });
    }
}

unsafe extern "C" fn total_changes(
    context: *mut ffi::sqlite3_context,
    _: c_int,
    _: *mut *mut ffi::sqlite3_value,
) {
    // SAFETY: SQLite calls it as the function that `add` made.
    unsafe {
        let (total, _) = counted(context);
        ffi::sqlite3_result_int64(context, total);
    }
}
