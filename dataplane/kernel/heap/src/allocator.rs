//! The process's allocator, which counts the bytes of each thread.

#![allow(unsafe_code, reason = "the trait of allocators is unsafe")]

use mimalloc::MiMalloc;
use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;

thread_local! {
    static BALANCE: Cell<i64> = const { Cell::new(0) };
}

/// The bytes that this thread has allocated, less those that it has freed. Only differences have a meaning.
pub(crate) fn balance() -> i64 {
    BALANCE.get()
}

fn count(bytes: i64) {
    BALANCE.set(BALANCE.get().wrapping_add(bytes));
}

/// mimalloc, with a count. Many threads allocate and free pages and replies, and glibc's allocator keeps too
/// much of that. In a program with another allocator, only the sizes that are announced count.
#[derive(Debug)]
pub struct Allocator;

// SAFETY: each call goes to mimalloc unchanged. The counter needs no allocation and has no destructor.
unsafe impl GlobalAlloc for Allocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size() as i64);
        // SAFETY: the caller's.
        unsafe { MiMalloc.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(layout.size() as i64);
        // SAFETY: the caller's.
        unsafe { MiMalloc.alloc_zeroed(layout) }
    }

    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        count(-(layout.size() as i64));
        // SAFETY: the caller's.
        unsafe { MiMalloc.dealloc(memory, layout) }
    }

    unsafe fn realloc(&self, memory: *mut u8, layout: Layout, bytes: usize) -> *mut u8 {
        count(bytes as i64 - layout.size() as i64);
        // SAFETY: the caller's.
        unsafe { MiMalloc.realloc(memory, layout, bytes) }
    }
}
