//! The C callbacks of the VFS. They convert pointers into `MainFile` and `TempFile`, and results into
//! SQLite's codes. They make no decisions.
//!
//! Every `SAFETY:` note below relies on these guarantees (sqlite3.h, "sqlite3_vfs" and "sqlite3_io_methods"):
//! - A file is `szOsFile` bytes that SQLite allocated, aligned for a pointer.
//! - After an xOpen that set `pMethods`, callbacks receive that file until xClose, which is the last.
//! - Calls for one file never overlap.
//! - Buffers are as long as the stated amount, and strings end with NUL.

#![allow(
    unsafe_code,
    reason = "callbacks of a sqlite3_vfs are C functions over raw pointers"
)]

use super::heap;
use super::main_file::MainFile;
use super::pragma::{self, Answer, Known};
use super::registry;
use super::scratch::BUFFER_BYTES;
use super::temp_file::TempFile;
use rusqlite::ffi::{self, sqlite3_file, sqlite3_int64, sqlite3_io_methods, sqlite3_vfs};
use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::OnceLock;
use std::time::SystemTime;
use std::{mem, ptr, slice};

/// The VFS's name.
pub(super) const NAME: &CStr = c"orion";

/// What SQLite allocates for a file: its own head and our state.
#[repr(C)]
pub(super) struct File {
    pub(super) base: sqlite3_file,
    pub(super) state: *mut c_void,
}

/// Registers the VFS with SQLite, once per process. Returns whether the heap is limited.
pub(super) fn register() -> rusqlite::Result<bool> {
    static REGISTERED: OnceLock<(c_int, bool)> = OnceLock::new();
    let (code, limited) = *REGISTERED.get_or_init(|| {
        let limited = heap::install();
        (register_once(), limited)
    });
    match code {
        ffi::SQLITE_OK => Ok(limited),
        code => Err(rusqlite::Error::SqliteFailure(ffi::Error::new(code), None)),
    }
}

fn register_once() -> c_int {
    // SAFETY: a null name asks for the default VFS, which lives as long as the process.
    let Some(default) = (unsafe { ffi::sqlite3_vfs_find(ptr::null()).as_ref() }) else {
        return ffi::SQLITE_ERROR;
    };
    // The default's sleep and randomness use nothing but their arguments.
    let vfs = Box::leak(Box::new(sqlite3_vfs {
        iVersion: 2,
        szOsFile: mem::size_of::<File>() as c_int,
        mxPathname: 512,
        pNext: ptr::null_mut(),
        zName: NAME.as_ptr(),
        pAppData: default.pAppData,
        xOpen: Some(open),
        xDelete: Some(delete),
        xAccess: Some(access),
        xFullPathname: Some(full_pathname),
        xDlOpen: None,
        xDlError: None,
        xDlSym: None,
        xDlClose: None,
        xRandomness: default.xRandomness,
        xSleep: default.xSleep,
        xCurrentTime: default.xCurrentTime,
        xGetLastError: default.xGetLastError,
        xCurrentTimeInt64: Some(current_time),
        xSetSystemCall: None,
        xGetSystemCall: None,
        xNextSystemCall: None,
    }));
    let private = Box::leak(Box::new(sqlite3_vfs {
        zName: super::private_file::NAME.as_ptr(),
        xOpen: Some(super::private_file::open),
        ..*vfs
    }));
    // SAFETY: both were leaked, so that SQLite may keep them for ever; neither is the new default.
    unsafe { ffi::sqlite3_vfs_register(vfs, 0).max(ffi::sqlite3_vfs_register(private, 0)) }
}

/// Gives the Julian day in milliseconds.
unsafe extern "C" fn current_time(_vfs: *mut sqlite3_vfs, out: *mut sqlite3_int64) -> c_int {
    const UNIX_EPOCH_MS: i64 = 210_866_760_000_000;
    let since_epoch = || SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
    let now_ms = super::taped_time_ms().unwrap_or_else(since_epoch);
    // SAFETY: SQLite passes the address of an integer.
    unsafe { out.write(UNIX_EPOCH_MS + now_ms.cast_signed()) };
    ffi::SQLITE_OK
}

static MAIN: sqlite3_io_methods = sqlite3_io_methods {
    iVersion: 3,
    xClose: Some(main_close),
    xRead: Some(main_read),
    xWrite: Some(main_write),
    xTruncate: Some(main_truncate),
    xSync: Some(sync),
    xFileSize: Some(main_size),
    xLock: Some(main_lock),
    xUnlock: Some(main_unlock),
    xCheckReservedLock: Some(not_reserved),
    xFileControl: Some(main_control),
    xSectorSize: Some(sector_size),
    xDeviceCharacteristics: Some(main_characteristics),
    xShmMap: None,
    xShmLock: None,
    xShmBarrier: None,
    xShmUnmap: None,
    xFetch: Some(main_fetch),
    xUnfetch: Some(main_unfetch),
};

pub(super) static TEMP: sqlite3_io_methods = sqlite3_io_methods {
    iVersion: 1,
    xClose: Some(temp_close),
    xRead: Some(temp_read),
    xWrite: Some(temp_write),
    xTruncate: Some(temp_truncate),
    xFileSize: Some(temp_size),
    xLock: Some(no_lock),
    xUnlock: Some(no_lock),
    xFileControl: Some(no_control),
    xDeviceCharacteristics: Some(temp_characteristics),
    ..MAIN
};

unsafe extern "C" fn open(
    _vfs: *mut sqlite3_vfs,
    name: *const c_char,
    file: *mut sqlite3_file,
    flags: c_int,
    out_flags: *mut c_int,
) -> c_int {
    let file = file.cast::<File>();
    // SAFETY: `file` is `szOsFile` bytes of ours. Without methods SQLite does not call xClose.
    unsafe { (*file).base.pMethods = ptr::null() };
    let opened = catch_unwind(|| {
        if flags & ffi::SQLITE_OPEN_MAIN_DB != 0 {
            // SAFETY: the name of a main database is a C string, or null.
            let token = unsafe { name.as_ref().map(|name| CStr::from_ptr(name)) };
            let link = token
                .and_then(|token| token.to_str().ok())
                .and_then(registry::take);
            let link = link.ok_or(ffi::SQLITE_CANTOPEN)?;
            Ok((into_state(MainFile::new(link)), &raw const MAIN))
        } else if flags & (ffi::SQLITE_OPEN_MAIN_JOURNAL | ffi::SQLITE_OPEN_SUBJOURNAL) != 0 {
            Ok((into_state(TempFile::open(BUFFER_BYTES)?), &raw const TEMP))
        } else if flags & ffi::SQLITE_OPEN_DELETEONCLOSE != 0 {
            // One statement can have thousands of these, so they get no buffer.
            Ok((into_state(TempFile::open(0)?), &raw const TEMP))
        } else {
            // A WAL or a super-journal.
            Err(ffi::SQLITE_CANTOPEN)
        }
    });
    match opened.unwrap_or(Err(ffi::SQLITE_CANTOPEN)) {
        Ok((state, methods)) => {
            // SAFETY: as above; `out_flags` is null or valid.
            unsafe {
                (*file).state = state;
                (*file).base.pMethods = methods;
                if let Some(out) = out_flags.as_mut() {
                    *out = flags;
                }
            }
            ffi::SQLITE_OK
        }
        Err(code) => code,
    }
}

unsafe extern "C" fn delete(_vfs: *mut sqlite3_vfs, _name: *const c_char, _sync: c_int) -> c_int {
    // A journal is gone once it is closed.
    ffi::SQLITE_OK
}

unsafe extern "C" fn access(
    _vfs: *mut sqlite3_vfs,
    _name: *const c_char,
    _flags: c_int,
    exists: *mut c_int,
) -> c_int {
    // SAFETY: SQLite passes a valid output pointer. No journal has a name, so none is ever hot.
    unsafe { *exists = 0 };
    ffi::SQLITE_OK
}

unsafe extern "C" fn full_pathname(
    _vfs: *mut sqlite3_vfs,
    name: *const c_char,
    capacity: c_int,
    out: *mut c_char,
) -> c_int {
    // SAFETY: `name` is a C string, `out` has `capacity` bytes, and the two do not overlap.
    unsafe {
        let bytes = CStr::from_ptr(name).to_bytes_with_nul();
        if bytes.len() > capacity as usize {
            return ffi::SQLITE_CANTOPEN;
        }
        ptr::copy_nonoverlapping(bytes.as_ptr().cast(), out, bytes.len());
    }
    ffi::SQLITE_OK
}

pub(super) fn into_state<T>(state: T) -> *mut c_void {
    Box::into_raw(Box::new(state)).cast()
}

/// Runs `work` on the database file. A panic poisons the connection and returns `on_panic`.
///
/// # Safety
/// `file` was opened with `MAIN` and is not closed.
unsafe fn with_main(
    file: *mut sqlite3_file,
    on_panic: c_int,
    work: impl FnOnce(&mut MainFile) -> Result<(), c_int>,
) -> c_int {
    // SAFETY: `open` put a `MainFile` there, and calls for one file never overlap.
    let state = unsafe { &mut *(*file.cast::<File>()).state.cast::<MainFile>() };
    match catch_unwind(AssertUnwindSafe(|| work(state))) {
        Ok(Ok(())) => ffi::SQLITE_OK,
        Ok(Err(code)) => code,
        Err(_) => {
            state.link().poison();
            on_panic
        }
    }
}

/// Runs `work` on a temporary file.
///
/// # Safety
/// `file` was opened with `TEMP` and is not closed.
unsafe fn with_temp(file: *mut sqlite3_file, work: impl FnOnce(&mut TempFile) -> Result<(), c_int>) -> c_int {
    // SAFETY: `open` put a `TempFile` there, and calls for one file never overlap.
    let state = unsafe { &mut *(*file.cast::<File>()).state.cast::<TempFile>() };
    match catch_unwind(AssertUnwindSafe(|| work(state))) {
        Ok(Ok(())) => ffi::SQLITE_OK,
        Ok(Err(code)) => code,
        Err(_) => {
            state.link().poison();
            ffi::SQLITE_IOERR
        }
    }
}

unsafe extern "C" fn main_close(file: *mut sqlite3_file) -> c_int {
    let file = file.cast::<File>();
    // SAFETY: `open` made the box, and xClose is the last call with this file.
    let state = unsafe { Box::from_raw((*file).state.cast::<MainFile>()) };
    let _ = catch_unwind(AssertUnwindSafe(|| drop(state)));
    ffi::SQLITE_OK
}

unsafe extern "C" fn main_read(
    file: *mut sqlite3_file,
    buffer: *mut c_void,
    amount: c_int,
    offset: sqlite3_int64,
) -> c_int {
    // SAFETY: SQLite's buffer has `amount` bytes, and was initialised or may be overwritten as bytes.
    let out = unsafe { slice::from_raw_parts_mut(buffer.cast::<u8>(), amount as usize) };
    // SAFETY: called through `MAIN`.
    unsafe { with_main(file, ffi::SQLITE_IOERR_READ, |main| main.read(offset as u64, out)) }
}

unsafe extern "C" fn main_fetch(
    file: *mut sqlite3_file,
    offset: sqlite3_int64,
    amount: c_int,
    out: *mut *mut c_void,
) -> c_int {
    // SAFETY: called through `MAIN`; `out` is a valid output pointer. The page lives until xUnfetch, and
    // SQLite never writes to it, because its own VFS maps such pages read-only. It reads past the end only of
    // a page with a corrupt b-tree, which the checksums and the check of each import rule out.
    unsafe {
        *out = ptr::null_mut();
        with_main(file, ffi::SQLITE_IOERR_READ, |main| {
            if let Some(page) = main.lend(offset as u64, amount as usize)? {
                *out = page.as_ptr().cast_mut().cast();
            }
            Ok(())
        })
    }
}

unsafe extern "C" fn main_unfetch(
    file: *mut sqlite3_file,
    _offset: sqlite3_int64,
    page: *mut c_void,
) -> c_int {
    // SAFETY: called through `MAIN`.
    unsafe {
        with_main(file, ffi::SQLITE_IOERR_READ, |main| {
            main.take_back(page.cast());
            Ok(())
        })
    }
}

unsafe extern "C" fn main_write(
    file: *mut sqlite3_file,
    buffer: *const c_void,
    amount: c_int,
    offset: sqlite3_int64,
) -> c_int {
    // SAFETY: SQLite's buffer has `amount` bytes.
    let bytes = unsafe { slice::from_raw_parts(buffer.cast::<u8>(), amount as usize) };
    // SAFETY: called through `MAIN`. ABORT, because after an IOERR SQLite would write past the batch.
    unsafe { with_main(file, ffi::SQLITE_ABORT, |main| main.write(offset as u64, bytes)) }
}

unsafe extern "C" fn main_truncate(file: *mut sqlite3_file, size: sqlite3_int64) -> c_int {
    // SAFETY: called through `MAIN`.
    unsafe {
        with_main(file, ffi::SQLITE_IOERR_TRUNCATE, |main| {
            main.truncate(size as u64)
        })
    }
}

unsafe extern "C" fn main_size(file: *mut sqlite3_file, size: *mut sqlite3_int64) -> c_int {
    // SAFETY: called through `MAIN`; `size` is a valid output pointer.
    unsafe {
        with_main(file, ffi::SQLITE_IOERR_FSTAT, |main| {
            *size = main.size()? as sqlite3_int64;
            Ok(())
        })
    }
}

unsafe extern "C" fn main_lock(file: *mut sqlite3_file, level: c_int) -> c_int {
    // SAFETY: called through `MAIN`.
    unsafe { with_main(file, ffi::SQLITE_IOERR_LOCK, |main| main.lock(level)) }
}

unsafe extern "C" fn main_unlock(file: *mut sqlite3_file, level: c_int) -> c_int {
    // SAFETY: called through `MAIN`.
    unsafe {
        with_main(file, ffi::SQLITE_IOERR_UNLOCK, |main| {
            main.unlock(level);
            Ok(())
        })
    }
}

unsafe extern "C" fn main_control(file: *mut sqlite3_file, op: c_int, argument: *mut c_void) -> c_int {
    // SAFETY: called through `MAIN`; the argument of PRAGMA is described at `pragma_control`. ABORT, because
    // after an IOERR SQLite would write past the batch.
    unsafe {
        let on_panic = match op {
            ffi::SQLITE_FCNTL_COMMIT_PHASETWO => ffi::SQLITE_FULL,
            _ => ffi::SQLITE_ABORT,
        };
        with_main(file, on_panic, |main| match op {
            ffi::SQLITE_FCNTL_BEGIN_ATOMIC_WRITE => main.begin_batch(),
            ffi::SQLITE_FCNTL_COMMIT_ATOMIC_WRITE => main.commit_batch(),
            ffi::SQLITE_FCNTL_ROLLBACK_ATOMIC_WRITE => {
                main.drop_batch();
                Ok(())
            }
            ffi::SQLITE_FCNTL_COMMIT_PHASETWO => main.commit_spill(),
            ffi::SQLITE_FCNTL_PRAGMA => pragma_control(main, argument.cast()),
            ffi::SQLITE_FCNTL_MMAP_SIZE => {
                // The argument holds the requested size and receives the actual one. Nothing is mapped.
                *argument.cast::<sqlite3_int64>() = 0;
                Ok(())
            }
            _ => Err(ffi::SQLITE_NOTFOUND),
        })
    }
}

/// `argument` is [result, name, value or null]: C strings, the first an out parameter that SQLite frees.
///
/// # Safety
/// `argument` is that of `SQLITE_FCNTL_PRAGMA`.
unsafe fn pragma_control(main: &MainFile, argument: *mut *mut c_char) -> Result<(), c_int> {
    // SAFETY: name and value are C strings for as long as this call, the value may be null.
    let (name, value) = unsafe {
        let name = CStr::from_ptr(*argument.add(1)).to_string_lossy();
        let value = (*argument.add(2)).cast_const();
        (
            name,
            value
                .as_ref()
                .map(|value| CStr::from_ptr(value).to_string_lossy()),
        )
    };
    let known = Known {
        page_bytes: match &value {
            Some(_) => main.page_bytes()?,
            None => None,
        },
        cache_bytes: main.link().settings().cache_bytes,
    };
    let (text, code) = match pragma::decide(&name, value.as_deref(), &known) {
        Answer::Pass => return Err(ffi::SQLITE_NOTFOUND),
        Answer::Refuse(text) => (text, Err(ffi::SQLITE_ERROR)),
        Answer::Nothing => return Ok(()),
        Answer::BusyTimeout(requested) => {
            if let Some(milliseconds) = requested {
                main.link().set_busy_timeout_ms(milliseconds);
            }
            (main.link().busy_timeout_ms().to_string(), Ok(()))
        }
    };
    let text = CString::new(text).unwrap_or_default();
    // SAFETY: the format takes one C string; SQLite frees the copy with sqlite3_free.
    unsafe { *argument = ffi::sqlite3_mprintf(c"%s".as_ptr(), text.as_ptr()) };
    code
}

unsafe extern "C" fn main_characteristics(_file: *mut sqlite3_file) -> c_int {
    ffi::SQLITE_IOCAP_BATCH_ATOMIC
        | ffi::SQLITE_IOCAP_POWERSAFE_OVERWRITE
        | ffi::SQLITE_IOCAP_SAFE_APPEND
        | ffi::SQLITE_IOCAP_SEQUENTIAL
}

unsafe extern "C" fn temp_close(file: *mut sqlite3_file) -> c_int {
    let file = file.cast::<File>();
    // SAFETY: `open` made the box, and xClose is the last call with this file.
    let state = unsafe { Box::from_raw((*file).state.cast::<TempFile>()) };
    let _ = catch_unwind(AssertUnwindSafe(|| drop(state)));
    ffi::SQLITE_OK
}

unsafe extern "C" fn temp_read(
    file: *mut sqlite3_file,
    buffer: *mut c_void,
    amount: c_int,
    offset: sqlite3_int64,
) -> c_int {
    // SAFETY: SQLite's buffer has `amount` bytes.
    let out = unsafe { slice::from_raw_parts_mut(buffer.cast::<u8>(), amount as usize) };
    // SAFETY: called through `TEMP`.
    unsafe { with_temp(file, |temp| temp.read(offset as u64, out)) }
}

unsafe extern "C" fn temp_write(
    file: *mut sqlite3_file,
    buffer: *const c_void,
    amount: c_int,
    offset: sqlite3_int64,
) -> c_int {
    // SAFETY: SQLite's buffer has `amount` bytes.
    let bytes = unsafe { slice::from_raw_parts(buffer.cast::<u8>(), amount as usize) };
    // SAFETY: called through `TEMP`.
    unsafe { with_temp(file, |temp| temp.write(offset as u64, bytes)) }
}

unsafe extern "C" fn temp_truncate(file: *mut sqlite3_file, size: sqlite3_int64) -> c_int {
    // SAFETY: called through `TEMP`.
    unsafe { with_temp(file, |temp| temp.truncate(size as u64)) }
}

unsafe extern "C" fn temp_size(file: *mut sqlite3_file, size: *mut sqlite3_int64) -> c_int {
    // SAFETY: called through `TEMP`; `size` is a valid output pointer.
    unsafe {
        with_temp(file, |temp| {
            *size = temp.size() as sqlite3_int64;
            Ok(())
        })
    }
}

unsafe extern "C" fn temp_characteristics(_file: *mut sqlite3_file) -> c_int {
    ffi::SQLITE_IOCAP_UNDELETABLE_WHEN_OPEN
}

unsafe extern "C" fn sync(_file: *mut sqlite3_file, _flags: c_int) -> c_int {
    ffi::SQLITE_OK
}

unsafe extern "C" fn not_reserved(_file: *mut sqlite3_file, reserved: *mut c_int) -> c_int {
    // SAFETY: `reserved` is a valid output pointer. SQLite asks only about a hot journal, and there is none.
    unsafe { *reserved = 0 };
    ffi::SQLITE_OK
}

unsafe extern "C" fn no_lock(_file: *mut sqlite3_file, _level: c_int) -> c_int {
    ffi::SQLITE_OK
}

unsafe extern "C" fn no_control(_file: *mut sqlite3_file, _op: c_int, _argument: *mut c_void) -> c_int {
    ffi::SQLITE_NOTFOUND
}

unsafe extern "C" fn sector_size(_file: *mut sqlite3_file) -> c_int {
    4096
}
