//! Read-only virtual tables whose rows come from a function of the service.
//!
//! A scan fetches all rows when it begins, so it sees a consistent snapshot. The tables are eponymous-only:
//! SQL cannot create or drop them, and they never appear in a schema. A stored view or trigger cannot read
//! them.
//!
//! INVARIANT: a panic of a row source never unwinds into SQLite. It ends the statement with an error.
//! LIMIT: a scan's rows do not count towards the connection's heap limit, so the source must bound them.

#![allow(unsafe_code, reason = "rusqlite's traits of virtual tables are unsafe")]

use rusqlite::types::Value;
use rusqlite::vtab::{
    Context, Filters, IndexInfo, Module, VTab, VTabConfig, VTabConnection, VTabCursor, sqlite3_vtab,
    sqlite3_vtab_cursor,
};
use rusqlite::{Connection, Error, Result, ffi};
use std::borrow::Cow;
use std::ffi::{CStr, CString, c_int};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::ptr;
use std::sync::Arc;

/// What gives the rows of a table, each as long as its columns.
pub type Rows = dyn Fn() -> Vec<Vec<Value>> + Send + Sync;

/// A table of the service's own.
#[derive(Clone)]
pub struct Table {
    /// Its name.
    pub name: &'static str,
    /// Its columns as in CREATE TABLE.
    pub columns: &'static str,
    /// Its rows at this moment.
    pub rows: Arc<Rows>,
}

struct ScanFailure(String);

/// Makes the statement that has called a table's [`Rows`] fail with this message.
pub fn fail_scan(message: String) -> ! {
    std::panic::resume_unwind(Box::new(ScanFailure(message)))
}

/// Makes the table known to a connection. A table of the database with the same name wins over it.
pub fn add_table(connection: &Connection, table: Table) -> Result<()> {
    const MODULE: Module<Served> = Module::eponymous_only_module();
    connection.create_module(table.name, &MODULE, Some(AssertUnwindSafe(table)))
}

/// Removes a table that [`add_table`] added. A statement that is already prepared keeps it.
pub(crate) fn remove_table(connection: &Connection, name: &str) -> Result<()> {
    let name = CString::new(name)?;
    // SAFETY: the handle is open. A null module removes the one with this name, and SQLite frees that module
    // only when no statement uses it any more.
    let code = unsafe {
        ffi::sqlite3_create_module_v2(
            connection.handle(),
            name.as_ptr(),
            ptr::null(),
            ptr::null_mut(),
            None,
        )
    };
    match code {
        ffi::SQLITE_OK => Ok(()),
        code => Err(Error::SqliteFailure(ffi::Error::new(code), None)),
    }
}

#[repr(C)]
struct Served {
    /// Must be first.
    base: sqlite3_vtab,
    rows: Arc<Rows>,
}

// SAFETY: the pointers in `base` are SQLite's, which uses them on whichever thread has the connection.
unsafe impl Send for Served {}

// SAFETY: `repr(C)` with SQLite's struct first.
unsafe impl VTab for Served {
    type Aux = AssertUnwindSafe<Table>;
    type Cursor<'a> = Scan;

    fn connect(
        connection: &mut VTabConnection,
        aux: Option<&Self::Aux>,
        _module_name: &str,
        _database_name: &str,
        _table_name: &str,
        _args: &[&str],
    ) -> Result<(Cow<'static, CStr>, Served)> {
        let table = aux.ok_or_else(|| Error::ModuleError("a table without rows".to_owned()))?;
        connection.config(VTabConfig::DirectOnly)?;
        let declaration = CString::new(format!("CREATE TABLE x({})", table.columns))?;
        let served = Served {
            base: sqlite3_vtab::default(),
            rows: Arc::clone(&table.rows),
        };
        Ok((Cow::Owned(declaration), served))
    }

    fn best_index(&self, info: &mut IndexInfo) -> Result<bool> {
        info.set_estimated_cost(1000.0);
        Ok(true)
    }

    fn open(&self) -> Result<Scan> {
        Ok(Scan {
            base: sqlite3_vtab_cursor::default(),
            source: Arc::clone(&self.rows),
            rows: Vec::new(),
            at: 0,
        })
    }
}

#[repr(C)]
struct Scan {
    /// Must be first.
    base: sqlite3_vtab_cursor,
    source: Arc<Rows>,
    rows: Vec<Vec<Value>>,
    at: usize,
}

// SAFETY: `repr(C)` with SQLite's struct first.
unsafe impl VTabCursor for Scan {
    fn filter(&mut self, _idx_num: c_int, _idx_str: Option<&CStr>, _args: &Filters<'_>) -> Result<()> {
        self.at = 0;
        self.rows = catch_unwind(AssertUnwindSafe(|| (self.source)())).map_err(|payload| match payload
            .downcast::<ScanFailure>(
        ) {
            Ok(failure) => Error::ModuleError(failure.0),
            Err(_) => Error::ModuleError("cannot read the rows of this table".to_owned()),
        })?;
        Ok(())
    }

    fn next(&mut self) -> Result<()> {
        self.at += 1;
        Ok(())
    }

    fn eof(&self) -> bool {
        self.at >= self.rows.len()
    }

    fn column(&self, context: &mut Context, index: c_int) -> Result<()> {
        let row = self.rows.get(self.at);
        let value = row
            .zip(usize::try_from(index).ok())
            .and_then(|(row, i)| row.get(i));
        context.set_result(value.unwrap_or(&Value::Null))
    }

    fn rowid(&self) -> Result<i64> {
        Ok(self.at as i64 + 1)
    }
}
