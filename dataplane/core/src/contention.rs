//! Who else waits for the thread that something runs on.
//!
//! Who serves a connection knows whether anybody else asks anything; who could wait for a disk on the request's own thread, because that
//! is the shortest way, asks here ([`is_uncontended`]). What takes long lets the others go on elsewhere ([`block_in_place_if`]).

use std::cell::Cell;
use tokio::runtime::{Handle, RuntimeFlavor};

thread_local! {
    static UNCONTENDED: Cell<bool> = const { Cell::new(false) };
}

/// Does `work`, for a request that is alone or not.
pub fn scope<T>(is_uncontended: bool, work: impl FnOnce() -> T) -> T {
    let _before = Restore(UNCONTENDED.replace(is_uncontended));
    work()
}

/// True if nobody waits for this thread but the one whose request it runs.
pub fn is_uncontended() -> bool {
    UNCONTENDED.get()
}

/// Does `work`, and if it is large, lets everything else that is to run on this thread go on without it.
pub fn block_in_place_if<T>(is_large: bool, work: impl FnOnce() -> T) -> T {
    if !is_large {
        return work();
    }
    match Handle::try_current().map(|handle| handle.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        // Threads without a runtime, and tests with one thread, have nobody who waits.
        _ => work(),
    }
}

struct Restore(bool);

impl Drop for Restore {
    fn drop(&mut self) {
        UNCONTENDED.set(self.0);
    }
}
