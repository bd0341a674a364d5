//! The [`Meter`] of one SQLite connection, or of one piece of other work.
//!
//! While the work runs on a thread ([`Metered`]), its memory is charged to its meter. Many meters at their limits
//! could still fill the node. Memory beyond [`FREE`] is therefore also charged to the quotas of the database and
//! the node, in steps of [`CHUNK_BYTES`].
//!
//! The allocator is the only callback that SQLite reliably reaches while it prepares a statement. SQLite's depth
//! limits apply per expression and per compound, and multiply when those are nested. So [`Meter::allows`] also
//! refuses memory when the stack is too deep, or when a statement runs long past its deadline.
//!
//! Lower depth limits would refuse real queries and would still multiply. Allocations fail only some time
//! after the deadline, so that most statements are interrupted first, which lets a reader keep its
//! transaction.

#![allow(
    unsafe_code,
    reason = "C callbacks find the meter by a pointer of their thread"
)]

use crate::Quota;
use rustix::time::{ClockId, clock_gettime};
use std::cell::Cell;
use std::marker::PhantomData;
use std::ptr;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

type Question = OnceLock<Box<dyn Fn() -> bool + Send + Sync>>;

/// What each meter may have whatever the others take, so that small statements always run.
pub(crate) const FREE: i64 = 4 << 20;

/// Beyond [`FREE`], a meter takes from the shared quota in steps of this size.
const CHUNK_BYTES: i64 = 4 << 20;

/// The stack size of a thread that runs blocking statements. SQLite may use only a small part, because some
/// of its recursions allocate nothing and are stopped only by a later allocation. Untouched pages take no
/// memory.
pub const STACK_BYTES: usize = 64 << 20;

/// The stack depth beyond which SQLite gets no memory.
const DEPTH_MAX: usize = STACK_BYTES / 32;

/// The same for inline statements, which run on threads with Rust's default stack of 2 MiB.
const INLINE_DEPTH_MAX: usize = 128 << 10;

/// Allocations between two deadline checks: more than most statements need.
const CHECK_INTERVAL: u32 = 256;

/// Deadline checks that an overdue statement survives. A running statement is usually interrupted first,
/// which is better: unlike a failed allocation, an interrupt leaves a reader's transaction open.
const LATE_CHECKS_MAX: u32 = 16;

/// The first allocation in each second checks the deadline too, because a call between two allocations can
/// take seconds. An overdue statement survives this many of those checks.
const LATE_SECONDS_MAX: u32 = 2;

thread_local! {
    /// The meter that is charged for allocations on this thread, or null.
    static PAYER: Cell<*const Meter> = const { Cell::new(ptr::null()) };
}

/// The memory of one connection, or of one piece of work.
pub struct Meter {
    limit: i64,
    /// The quota for its heap beyond [`FREE`].
    shared: Option<Arc<Quota>>,
    /// Bytes that it may use without asking for more. Written as `used` is.
    granted: AtomicI64,
    /// Written only by the thread on which the connection runs.
    used: AtomicI64,
    refused: AtomicBool,
    /// Where the stack was when the connection began to run.
    stack_top: AtomicUsize,
    depth_max: AtomicUsize,
    /// Whether the running statement is past its deadline.
    is_late: Question,
    /// Whether work in Rust must end now. Unlike the above, asking may record why it has ended.
    is_over: Question,
    /// Allocations since the connection began to run, or since the last check before the deadline.
    allocations: AtomicU32,
    /// Seconds in which it allocated since then.
    late_seconds: AtomicU32,
    /// The second of the last deadline check.
    second: AtomicI64,
}

/// An address in the caller's frame, or next to it.
fn stack_address() -> usize {
    let local = 0u8;
    ptr::from_ref(std::hint::black_box(&local)).addr()
}

/// Whole seconds of the kernel's coarse monotonic clock, which is much cheaper to read than `Instant`.
fn coarse_seconds() -> i64 {
    #[cfg(target_os = "linux")]
    const COARSE: ClockId = ClockId::MonotonicCoarse;
    #[cfg(not(target_os = "linux"))]
    const COARSE: ClockId = ClockId::Monotonic;
    clock_gettime(COARSE).tv_sec
}

impl Meter {
    /// A meter for `limit` bytes, which takes them from `shared`.
    pub fn new(limit: u64, shared: Option<Arc<Quota>>) -> Meter {
        Meter {
            limit: i64::try_from(limit).unwrap_or(i64::MAX),
            granted: AtomicI64::new(shared.as_ref().map_or(i64::MAX, |_| FREE)),
            shared,
            used: AtomicI64::new(0),
            refused: AtomicBool::new(false),
            stack_top: AtomicUsize::new(0),
            depth_max: AtomicUsize::new(DEPTH_MAX),
            is_late: OnceLock::new(),
            is_over: OnceLock::new(),
            allocations: AtomicU32::new(0),
            late_seconds: AtomicU32::new(0),
            second: AtomicI64::new(0),
        }
    }

    /// `is_late` is asked now and then. The first one that is given stays.
    pub fn watch(&self, is_late: impl Fn() -> bool + Send + Sync + 'static) {
        self.is_late.get_or_init(|| Box::new(is_late));
    }

    /// The same for the question that a [`checkpoint`](crate::checkpoint) asks.
    pub fn watch_work(&self, is_over: impl Fn() -> bool + Send + Sync + 'static) {
        self.is_over.get_or_init(|| Box::new(is_over));
    }

    pub(crate) fn is_over(&self) -> bool {
        self.is_over.get().is_some_and(|is_over| is_over())
    }

    /// INVARIANT: preparing stops at the statement's deadline, even when SQLite prepares again during a step.
    /// Tested by `a_slow_prepare_ends_at_its_deadline`.
    /// INVARIANT: so does a series of slow calls that allocate, between which SQLite checks no deadline.
    /// Tested by `slow_calls_in_a_row_end_with_their_time`.
    fn is_overdue(&self, second: i64) -> bool {
        let allocations = self.allocations.load(Ordering::Relaxed).wrapping_add(1);
        self.allocations.store(allocations, Ordering::Relaxed);
        let is_new_second = second != self.second.load(Ordering::Relaxed);
        if !is_new_second && !allocations.is_multiple_of(CHECK_INTERVAL) {
            return false;
        }
        self.second.store(second, Ordering::Relaxed);
        if !self.is_late.get().is_some_and(|is_late| is_late()) {
            self.note_in_time();
            return false;
        }
        let late_seconds = self.late_seconds.load(Ordering::Relaxed) + u32::from(is_new_second);
        self.late_seconds.store(late_seconds, Ordering::Relaxed);
        allocations > LATE_CHECKS_MAX * CHECK_INTERVAL || late_seconds > LATE_SECONDS_MAX
    }

    fn note_in_time(&self) {
        self.allocations.store(0, Ordering::Relaxed);
        self.late_seconds.store(0, Ordering::Relaxed);
    }

    /// Sets whether the connection runs inline, on a thread with less stack than [`STACK_BYTES`].
    pub fn set_inline(&self, is_inline: bool) {
        let most = if is_inline { INLINE_DEPTH_MAX } else { DEPTH_MAX };
        self.depth_max.store(most, Ordering::Relaxed);
    }

    /// INVARIANT: no statement overflows the stack, which would abort the process. Tested by
    /// `too_deep_nesting_is_an_error`.
    fn is_too_deep(&self) -> bool {
        let depth = self
            .stack_top
            .load(Ordering::Relaxed)
            .saturating_sub(stack_address());
        depth > self.depth_max.load(Ordering::Relaxed)
    }

    /// Bytes in use.
    pub fn used(&self) -> u64 {
        u64::try_from(self.used.load(Ordering::Relaxed)).unwrap_or(0)
    }

    /// Returns the chunks that the meter does not need now.
    pub(crate) fn trim(&self) {
        self.release_chunks(self.used.load(Ordering::Relaxed) - CHUNK_BYTES);
    }

    /// True if memory was refused since the last call.
    pub fn take_refused(&self) -> bool {
        self.refused.load(Ordering::Relaxed) && self.refused.swap(false, Ordering::Relaxed)
    }

    /// Whether SQLite may allocate `bytes` more. The caller then [adds](Meter::add) them.
    pub fn allows(&self, bytes: i64) -> bool {
        if self.is_too_deep() || self.is_overdue(coarse_seconds()) {
            self.refused.store(true, Ordering::Relaxed);
            return false;
        }
        self.has_room_for(bytes)
    }

    pub(crate) fn has_room_for(&self, bytes: i64) -> bool {
        let needed = self.used.load(Ordering::Relaxed).saturating_add(bytes);
        let fits = needed <= self.limit
            && (needed <= self.granted.load(Ordering::Relaxed) || self.reserve_chunks(needed));
        if !fits {
            self.refused.store(true, Ordering::Relaxed);
        }
        fits
    }

    /// Takes enough chunks from the shared quota for `needed` bytes. Returns false if it has too few left.
    fn reserve_chunks(&self, needed: i64) -> bool {
        let granted = self.granted.load(Ordering::Relaxed);
        let more = (needed - granted + CHUNK_BYTES - 1) / CHUNK_BYTES * CHUNK_BYTES;
        let is_there = self.shared.as_ref().is_none_or(|shared| shared.grow(more as u64));
        if is_there {
            self.granted.store(granted + more, Ordering::Relaxed);
        }
        is_there
    }

    /// Counts memory that was allocated, or with a negative number freed.
    pub fn add(&self, bytes: i64) {
        let used = self.used.load(Ordering::Relaxed) + bytes;
        self.used.store(used, Ordering::Relaxed);
        if bytes < 0 {
            self.release_chunks(used);
        }
    }

    /// Returns unused chunks to the shared quota. One is kept, so that alternating frees and allocations stay
    /// cheap.
    fn release_chunks(&self, used: i64) {
        let granted = self.granted.load(Ordering::Relaxed);
        let spare = (granted - used.max(-CHUNK_BYTES)).div_euclid(CHUNK_BYTES) - 1;
        let back = (spare * CHUNK_BYTES).min(granted - FREE);
        if let Some(shared) = self.shared.as_ref().filter(|_| back > 0) {
            shared.shrink(back as u64);
            self.granted.store(granted - back, Ordering::Relaxed);
        }
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        let taken = self.granted.load(Ordering::Relaxed) - FREE;
        if let Some(shared) = &self.shared {
            shared.shrink(taken as u64);
        }
    }
}

/// As long as it lives, the work on this thread is charged to a meter.
pub struct Metered<'a> {
    before: *const Meter,
    _meter: PhantomData<&'a Meter>,
}

impl<'a> Metered<'a> {
    /// Makes `meter` the payer.
    pub fn begin(meter: &'a Meter) -> Metered<'a> {
        let before = PAYER.replace(ptr::from_ref(meter));
        if !ptr::eq(before, meter) {
            meter.stack_top.store(stack_address(), Ordering::Relaxed);
            meter.note_in_time();
        }
        Metered {
            before,
            _meter: PhantomData,
        }
    }
}

impl Drop for Metered<'_> {
    fn drop(&mut self) {
        PAYER.set(self.before);
    }
}

/// Runs `work` without charging its allocations to a connection, for memory that outlives the current one.
pub fn for_nobody<R>(work: impl FnOnce() -> R) -> R {
    let _metered = Metered {
        before: PAYER.replace(ptr::null()),
        _meter: PhantomData,
    };
    work()
}

/// Calls `work` with the meter that pays on this thread, if there is one.
#[inline]
pub fn with_payer<R>(nobody: R, work: impl FnOnce(&Meter) -> R) -> R {
    let payer = PAYER.get();
    if payer.is_null() {
        return nobody;
    }
    // SAFETY: `Metered` put it there, borrows the meter for as long as it lives, and takes it away when
    // dropped.
    work(unsafe { &*payer })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_overdue_statement_has_a_whole_second_to_be_interrupted() {
        let (meter, is_late) = (Meter::new(1 << 40, None), Arc::new(AtomicBool::new(false)));
        let watched = Arc::clone(&is_late);
        meter.watch(move || watched.load(Ordering::Relaxed));
        for began in [0, 100] {
            is_late.store(false, Ordering::Relaxed);
            assert!((1..10).all(|second| !meter.is_overdue(began + second)));
            is_late.store(true, Ordering::Relaxed);
            let refused = [50, 50, 51, 51, 52].map(|second| meter.is_overdue(began + second));
            assert_eq!(refused, [false, false, false, false, true]);
        }
    }

    #[test]
    fn connections_share_a_quota_for_heap_beyond_their_free_amount() {
        let (mib, step) = (1 << 20, CHUNK_BYTES as u64);
        let shared = Quota::new(3 * step, None);
        let meter = || Meter::new(1 << 40, Some(Arc::clone(&shared)));
        let take = |meter: &Meter, bytes: i64| {
            let allowed = meter.allows(bytes);
            meter.add(i64::from(allowed) * bytes);
            allowed
        };
        let (first, second) = (meter(), meter());
        assert!(take(&first, FREE) && take(&second, mib));
        assert_eq!(shared.used(), 0, "small ones ask nobody");
        assert!(take(&first, 2 * CHUNK_BYTES));
        assert_eq!(shared.used(), 2 * step);
        assert!(!take(&second, FREE + CHUNK_BYTES), "the first has nearly all");
        assert!(second.take_refused());
        assert!(take(&second, FREE - mib), "what is free is always there");
        first.add(-2 * CHUNK_BYTES);
        assert_eq!(shared.used(), step, "one is kept for the next statement");
        assert!(take(&second, 2 * CHUNK_BYTES));
        drop(first);
        assert_eq!(shared.used(), 2 * step);
        drop(second);
        assert_eq!(shared.used(), 0);
    }
}
