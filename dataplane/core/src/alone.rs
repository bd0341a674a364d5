//! Who else waits for the thread that something runs on.
//!
//! Who serves a connection knows whether anybody else asks anything; who could wait for a disk on the request's own thread, because that
//! is the shortest way, asks here ([`is_alone`]). What takes long lets the others go on elsewhere ([`aside_if`]).

use std::cell::Cell;
use tokio::runtime::{Handle, RuntimeFlavor};

thread_local! {
    static ALONE: Cell<bool> = const { Cell::new(false) };
}

/// Does `work`, for a request that is alone or not.
pub fn during<T>(is_alone: bool, work: impl FnOnce() -> T) -> T {
    let _before = Before(ALONE.replace(is_alone));
    work()
}

/// True if nobody waits for this thread but the one whose request it runs.
pub fn is_alone() -> bool {
    ALONE.get()
}

/// Does `work`, and if it is large, lets everything else that is to run on this thread go on without it.
pub fn aside_if<T>(is_large: bool, work: impl FnOnce() -> T) -> T {
    if !is_large {
        return work();
    }
    match Handle::try_current().map(|handle| handle.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        // Threads without a runtime, and tests with one thread, have nobody who waits.
        _ => work(),
    }
}

struct Before(bool);

impl Drop for Before {
    fn drop(&mut self) {
        ALONE.set(self.0);
    }
}
