//! Decides whether work may block the current thread.
//!
//! Waiting for the disk on a request's own thread is fastest, but it delays other requests on that thread.
//! The code that serves a connection knows whether there are any, and records that with [`scope`]. Code that
//! could block checks [`is_uncontended`]. Long work first hands the thread's other tasks to another thread
//! ([`block_in_place_if`]).

use std::cell::Cell;
use tokio::runtime::{Handle, RuntimeFlavor};

thread_local! {
    static UNCONTENDED: Cell<bool> = const { Cell::new(false) };
}

/// Runs `work` with the given value of [`is_uncontended()`].
pub fn scope<T>(is_uncontended: bool, work: impl FnOnce() -> T) -> T {
    let _before = Restore(UNCONTENDED.replace(is_uncontended));
    work()
}

/// Whether the current request is the only one that needs this thread.
pub fn is_uncontended() -> bool {
    UNCONTENDED.get()
}

/// Runs `work`. If it is large, the runtime first moves this thread's other tasks to another thread.
pub fn block_in_place_if<T>(is_large: bool, work: impl FnOnce() -> T) -> T {
    if !is_large {
        return work();
    }
    match Handle::try_current().map(|handle| handle.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        // Without a multi-threaded runtime there is no other thread to move tasks to.
        _ => work(),
    }
}

struct Restore(bool);

impl Drop for Restore {
    fn drop(&mut self) {
        UNCONTENDED.set(self.0);
    }
}
