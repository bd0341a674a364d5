//! [`Growth`] limits the memory of Rust code that calls SQLite, and so must not unwind.

use crate::allocator::balance;
use crate::{Limits, Meter};
use std::marker::PhantomData;
use std::sync::Arc;

/// Charges what its thread allocates to a quota, at each check and until it is dropped.
pub struct Growth {
    meter: Meter,
    /// The thread's balance up to which the meter has been charged.
    settled: i64,
    _same_thread: PhantomData<*const ()>,
}

impl Limits {
    /// Begins to count the allocations of this thread.
    pub fn growth(&self) -> Growth {
        Growth {
            meter: Meter::new(self.heap.limit(), Some(Arc::clone(&self.heap))),
            settled: balance(),
            _same_thread: PhantomData,
        }
    }
}

impl Growth {
    /// Whether the allocations so far fit, and `bytes` more.
    pub fn has_room_for(&mut self, bytes: usize) -> bool {
        let grown = (balance() - self.settled).max(-self.meter.used().cast_signed());
        self.settled = balance();
        self.meter.add(grown);
        self.meter.has_room_for(i64::try_from(bytes).unwrap_or(i64::MAX))
    }

    /// Runs work whose allocations have another owner, such as the page cache.
    pub fn excluding<T>(&mut self, work: impl FnOnce() -> T) -> T {
        let before = balance();
        let result = work();
        self.settled += balance() - before;
        result
    }
}
