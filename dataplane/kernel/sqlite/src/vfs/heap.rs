//! Limits the heap that SQLite uses for one connection.
//!
//! SQLite's own limits apply to the process (`sqlite3_hard_heap_limit64`) or to one value
//! (`SQLITE_LIMIT_LENGTH`). They do not stop a statement with a thousand large values, or a transaction with
//! millions of changed pages. This module therefore installs an allocator before SQLite starts, which charges
//! the connection's [`Meter`](orion_heap::Meter). Beyond the limit allocations fail, and SQLite returns
//! `SQLITE_NOMEM` and rolls back.
//!
//! Memory that one connection frees while another runs on the thread would be miscounted. That cannot happen,
//! because connections share no memory: the shared cache is off, and each has its own page cache.

#![allow(unsafe_code, reason = "an allocator for SQLite is made of C functions")]

use super::allocator;
use orion_heap::with_payer;
use rusqlite::ffi::{self, sqlite3_mem_methods};
use std::ffi::{c_int, c_void};
use std::ptr;

/// Pages that a connection's cache gets at its opening. SQLite's 20 are 88 KiB, of which a small database
/// uses little, and thousands of them are open on a node.
const PAGES_AT_ONCE: c_int = 0;

/// Bytes of a slot of the memory that each connection has for small things of its own, as SQLite's default.
const LOOKASIDE_SLOT: c_int = 1200;

/// Slots of it; SQLite's default of 40 is 48 KiB.
const LOOKASIDE_SLOTS: c_int = 4;

/// Installs the allocator. It must be called once, before any other use of SQLite in the process. Returns
/// false if SQLite had already started, in which case nothing is limited.
pub(super) fn install() -> bool {
    let metered = sqlite3_mem_methods {
        xMalloc: Some(metered_malloc),
        xFree: Some(metered_free),
        xRealloc: Some(metered_realloc),
        xSize: Some(allocator::size),
        xRoundup: Some(allocator::round_up),
        xInit: Some(allocator::init),
        xShutdown: Some(allocator::shutdown),
        pAppData: ptr::null_mut(),
    };
    // SAFETY: SQLite copies the struct. It refuses (MISUSE) if it has started, when memory of another
    // allocator may be in use. The other two take numbers only, and no memory.
    unsafe {
        ffi::sqlite3_config(ffi::SQLITE_CONFIG_MALLOC, &raw const metered) == ffi::SQLITE_OK
            && ffi::sqlite3_config(
                ffi::SQLITE_CONFIG_PAGECACHE,
                ptr::null_mut::<c_void>(),
                0,
                PAGES_AT_ONCE,
            ) == ffi::SQLITE_OK
            && ffi::sqlite3_config(ffi::SQLITE_CONFIG_LOOKASIDE, LOOKASIDE_SLOT, LOOKASIDE_SLOTS)
                == ffi::SQLITE_OK
    }
}

unsafe extern "C" fn metered_malloc(bytes: c_int) -> *mut c_void {
    if !with_payer(true, |meter| meter.allows(bytes.into())) {
        return ptr::null_mut();
    }
    let memory = allocator::allocate(bytes);
    if !memory.is_null() {
        // SAFETY: the allocator made it just now.
        let taken = i64::from(unsafe { allocator::size(memory) });
        with_payer((), |meter| meter.add(taken));
    }
    memory
}

unsafe extern "C" fn metered_free(memory: *mut c_void) {
    // SAFETY: SQLite gives back only what it got from `metered_malloc` or `metered_realloc`, and never null
    // (sqlite3.h, sqlite3_mem_methods).
    unsafe {
        let given = i64::from(allocator::size(memory));
        with_payer((), |meter| meter.add(-given));
        allocator::free(memory);
    }
}

unsafe extern "C" fn metered_realloc(memory: *mut c_void, bytes: c_int) -> *mut c_void {
    // SAFETY: as in `metered_free`; SQLite never passes null here.
    unsafe {
        let before = allocator::size(memory);
        if !with_payer(true, |meter| meter.allows(bytes.saturating_sub(before).into())) {
            return ptr::null_mut();
        }
        let moved = allocator::resize(memory, bytes);
        if !moved.is_null() {
            let change = i64::from(allocator::size(moved)) - i64::from(before);
            with_payer((), |meter| meter.add(change));
        }
        moved
    }
}
