//! A second VFS, through which SQLite opens a [`PrivateFile`] that nothing else uses, such as the copy of a
//! database in an import or a restore. The connection's temporary files are always encrypted.
//!
//! The `SAFETY:` notes rely on the guarantees that `ffi.rs` lists.

#![allow(
    unsafe_code,
    reason = "callbacks of a sqlite3_vfs are C functions over raw pointers"
)]

use super::ffi::{File, TEMP, into_state};
use orion_core::encryption::PrivateFile;
use rusqlite::ffi::{self, sqlite3_file, sqlite3_int64, sqlite3_io_methods, sqlite3_vfs};
use rusqlite::{Connection, OpenFlags};
use std::cell::Cell;
use std::ffi::{CStr, c_char, c_int, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::{io, ptr, slice};

pub(super) const NAME: &CStr = c"orion-private";

thread_local! {
    /// The file of the connection that this thread is opening.
    static OPENING: Cell<Option<Arc<PrivateFile>>> = const { Cell::new(None) };
}

static METHODS: sqlite3_io_methods = sqlite3_io_methods {
    xClose: Some(close),
    xRead: Some(read),
    xWrite: Some(write),
    xTruncate: Some(truncate),
    xFileSize: Some(size),
    ..TEMP
};

/// Opens a connection to `file`.
pub(crate) fn open_private(file: &Arc<PrivateFile>, flags: OpenFlags) -> rusqlite::Result<Connection> {
    super::ffi::register()?;
    OPENING.set(Some(Arc::clone(file)));
    let opened = Connection::open_with_flags_and_vfs("private", flags, NAME);
    OPENING.take();
    opened
}

pub(super) unsafe extern "C" fn open(
    _vfs: *mut sqlite3_vfs,
    _name: *const c_char,
    file: *mut sqlite3_file,
    flags: c_int,
    out_flags: *mut c_int,
) -> c_int {
    let opened = catch_unwind(
        || match flags & (ffi::SQLITE_OPEN_MAIN_DB | ffi::SQLITE_OPEN_WAL) {
            0 => PrivateFile::new_in(&std::env::temp_dir(), true)
                .ok()
                .map(Arc::new),
            _ => OPENING.take(),
        },
    );
    let file = file.cast::<File>();
    // SAFETY: `file` is `szOsFile` bytes of ours, and `out_flags` is null or valid. Without methods SQLite
    // does not call xClose.
    unsafe {
        (*file).base.pMethods = ptr::null();
        let Ok(Some(opened)) = opened else {
            return ffi::SQLITE_CANTOPEN;
        };
        ((*file).state, (*file).base.pMethods) = (into_state(opened), &raw const METHODS);
        if let Some(out) = out_flags.as_mut() {
            *out = flags;
        }
    }
    ffi::SQLITE_OK
}

/// Runs `work`, which returns SQLite's code.
///
/// # Safety
/// `file` was opened with `METHODS` and is not closed.
unsafe fn with(file: *mut sqlite3_file, work: impl FnOnce(&PrivateFile) -> io::Result<c_int>) -> c_int {
    // SAFETY: `open` put an `Arc<PrivateFile>` there.
    let file = unsafe { &*(*file.cast::<File>()).state.cast::<Arc<PrivateFile>>() };
    match catch_unwind(AssertUnwindSafe(|| work(file))) {
        Ok(Ok(code)) => code,
        Ok(Err(error)) if error.kind() == io::ErrorKind::StorageFull => ffi::SQLITE_FULL,
        Ok(Err(_)) | Err(_) => ffi::SQLITE_IOERR,
    }
}

unsafe extern "C" fn close(file: *mut sqlite3_file) -> c_int {
    // SAFETY: `open` made the box, and xClose is the last call with this file.
    drop(unsafe { Box::from_raw((*file.cast::<File>()).state.cast::<Arc<PrivateFile>>()) });
    ffi::SQLITE_OK
}

unsafe extern "C" fn read(
    file: *mut sqlite3_file,
    buffer: *mut c_void,
    amount: c_int,
    at: sqlite3_int64,
) -> c_int {
    // SAFETY: SQLite's buffer has `amount` bytes.
    let out = unsafe { slice::from_raw_parts_mut(buffer.cast::<u8>(), amount as usize) };
    let read = |file: &PrivateFile| {
        let length = file.size()?.saturating_sub(at as u64).min(out.len() as u64);
        let (present, absent) = out.split_at_mut(length as usize);
        absent.fill(0);
        if !present.is_empty() {
            file.read_exact_at(present, at as u64)?;
        }
        Ok(match absent.is_empty() {
            true => ffi::SQLITE_OK,
            false => ffi::SQLITE_IOERR_SHORT_READ,
        })
    };
    // SAFETY: called through `METHODS`.
    unsafe { with(file, read) }
}

unsafe extern "C" fn write(
    file: *mut sqlite3_file,
    buffer: *const c_void,
    amount: c_int,
    at: sqlite3_int64,
) -> c_int {
    // SAFETY: SQLite's buffer has `amount` bytes, and the call comes through `METHODS`.
    unsafe {
        let bytes = slice::from_raw_parts(buffer.cast::<u8>(), amount as usize);
        with(file, |file| {
            file.write_all_at(bytes, at as u64).map(|()| ffi::SQLITE_OK)
        })
    }
}

unsafe extern "C" fn truncate(file: *mut sqlite3_file, length: sqlite3_int64) -> c_int {
    // SAFETY: called through `METHODS`.
    unsafe { with(file, |file| file.set_len(length as u64).map(|()| ffi::SQLITE_OK)) }
}

unsafe extern "C" fn size(file: *mut sqlite3_file, length: *mut sqlite3_int64) -> c_int {
    // SAFETY: called through `METHODS`; `length` is a valid output pointer.
    unsafe {
        with(file, |file| {
            *length = file.size()? as sqlite3_int64;
            Ok(ffi::SQLITE_OK)
        })
    }
}
