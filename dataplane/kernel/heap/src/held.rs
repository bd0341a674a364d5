//! Charges the memory of Rust code to the meter of its thread.

use crate::allocator::balance;
use crate::with_payer;
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

/// Smaller changes of the memory wait for a later checkpoint.
const GRAIN: i64 = 64 << 10;

/// Steps between two checks of the deadline: about 100 µs.
const STEPS_BETWEEN_CHECKS: usize = 1 << 14;

thread_local! {
    static COUNTING: Cell<Option<Counting>> = const { Cell::new(None) };
}

/// The state of [`Held::count`].
#[derive(Clone, Copy)]
struct Counting {
    /// The thread's balance up to which the meter has been charged.
    settled: i64,
    steps: usize,
}

/// The limit that has ended a piece of work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Exceeded {
    /// Its meter has refused memory.
    #[error(
        "the statement needs more memory than is available to its connection, its database, or the node (limits.heap_bytes_total)"
    )]
    Memory,
    /// It has passed its deadline.
    #[error("the statement took longer than its time limit (limits.statement_time_ms)")]
    Time,
}

/// Memory outside of SQLite's heap. It is charged to the thread's meter until this is dropped, which must happen
/// under the same meter.
#[derive(Debug, Default)]
pub struct Held {
    bytes: AtomicI64,
}

impl Held {
    /// Counts more; false if they are too many, and then they must not be taken.
    pub fn add(&mut self, bytes: usize) -> bool {
        let Ok(bytes) = i32::try_from(bytes).map(i64::from) else {
            return false;
        };
        if !with_payer(true, |meter| meter.allows(bytes)) {
            return false;
        }
        with_payer((), |meter| meter.add(bytes));
        *self.bytes.get_mut() += bytes;
        true
    }

    /// Runs `work`, and ends it at a [`checkpoint`] if it exceeds a limit. The memory that it leaves allocated
    /// is added to this, and the memory that it frees is subtracted.
    ///
    /// `work` must not call SQLite, because it may unwind. Within another such call, it just runs.
    pub fn count<T>(&self, work: impl FnOnce() -> T) -> Result<T, Exceeded> {
        let Some(start) = begin_counting() else {
            return Ok(work());
        };
        let outcome = catch_unwind(AssertUnwindSafe(work));
        let fits = self.end_counting(start);
        match outcome.map_err(|cause| cause.downcast::<Exceeded>()) {
            Ok(result) if fits => Ok(result),
            Ok(_) => Err(Exceeded::Memory),
            Err(Ok(exceeded)) => Err(*exceeded),
            Err(Err(panic)) => resume_unwind(panic),
        }
    }

    /// Returns false if the memory that remains is too much.
    fn end_counting(&self, start: i64) -> bool {
        let settled = COUNTING.take().map_or(start, |counting| counting.settled);
        let before = self.bytes.load(Relaxed);
        // The work may have freed memory that others have allocated.
        let kept = (balance() - start).max(-before);
        self.bytes.store(before + kept, Relaxed);
        with_payer(true, |meter| {
            meter.add(kept - (settled - start));
            meter.has_room_for(0) || kept <= 0
        })
    }

    /// Leaves the memory charged until the meter is dropped.
    pub(crate) fn leave(mut self) {
        *self.bytes.get_mut() = 0;
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        let bytes = *self.bytes.get_mut();
        with_payer((), |meter| meter.add(-bytes));
    }
}

/// Returns the thread's balance, unless it is counting already.
fn begin_counting() -> Option<i64> {
    if COUNTING.get().is_some() {
        return None;
    }
    let settled = balance();
    COUNTING.set(Some(Counting { settled, steps: 0 }));
    Some(settled)
}

/// Counts `steps` of a few nanoseconds each. Within [`Held::count`], it ends the work if that has taken too much
/// memory or time. Call it in each loop whose cost can be much more than the size of its input.
pub fn checkpoint(steps: usize) {
    check(steps, 0);
}

/// A [`checkpoint`] that also ends the work unless `bytes` more are available.
pub fn reserve(bytes: usize) {
    check(bytes / 8, i64::try_from(bytes).unwrap_or(i64::MAX));
}

fn check(steps: usize, wanted: i64) {
    let Some(mut counting) = COUNTING.get() else {
        return;
    };
    let mut exceeded = None;
    let unsettled = balance() - counting.settled;
    if unsettled.abs().max(wanted) > GRAIN {
        counting.settled += unsettled;
        with_payer((), |meter| meter.add(unsettled));
        if !with_payer(true, |meter| meter.has_room_for(wanted)) {
            exceeded = Some(Exceeded::Memory);
        }
    }
    counting.steps = counting.steps.saturating_add(steps);
    if counting.steps > STEPS_BETWEEN_CHECKS {
        counting.steps = 0;
        if with_payer(false, |meter| meter.is_over()) {
            exceeded = Some(Exceeded::Time);
        }
    }
    COUNTING.set(Some(counting));
    if let Some(exceeded) = exceeded {
        resume_unwind(Box::new(exceeded));
    }
}
