//! [`Link`] is the state that a connection shares with its VFS file: the backend, limits and the last error.
//!
//! SQLite passes only an error code from the file to the caller. The link keeps the cause as a [`Fault`],
//! from which `sql::Error` is built.

use super::{Backend, Inputs, Numbers, Quota, ReadError, Refusal, TempSpace};
use orion_core::page::PageNo;
use orion_heap::{Meter, Metered};
use parking_lot::Mutex;
use std::cell::RefCell;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

thread_local! {
    /// The connection that runs on this thread: SQLite opens temporary files without saying for whom.
    static CURRENT: RefCell<Option<Arc<Link>>> = const { RefCell::new(None) };
}

const NO_COOKIE: u64 = u64::MAX;

/// Why a VFS call failed.
#[derive(Clone, Debug)]
pub enum Fault {
    /// A page or a version could not be read.
    Read(ReadError),
    /// The backend, or the limit of a transaction, refused a write.
    Refused(Refusal),
    /// The statement was ended between two pages.
    Interrupted,
    /// SQLite would take more heap than the limit.
    HeapFull,
    /// Temporary files would exceed their quota.
    TempFull,
    /// Temporary files would take the disk's reserve.
    DiskFull,
    /// A temporary file failed on the local disk.
    TempDisk(String),
    /// SQLite did what it never should, for example wrote without the write lock.
    Protocol(&'static str),
    /// Our own code panicked in a callback; the connection serves nothing any more.
    Panicked,
}

/// Limits of one connection that the file enforces.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Bytes of changed pages in one transaction.
    pub transaction_bytes: u64,
    /// A transaction with more bytes of changed pages is committed from a file.
    pub large_transaction_bytes: u64,
    /// What `PRAGMA cache_size` may ask for at most, and what a connection begins with.
    pub cache_bytes: u64,
    /// Bytes of heap that SQLite may take for it.
    pub heap_bytes: u64,
    /// What it shares of that with others.
    pub heap: Option<Arc<Quota>>,
    /// Where temporary files go and how large they may become.
    pub temp: TempSpace,
}

/// One connection's end of the VFS.
pub struct Link {
    backend: Arc<dyn Backend>,
    settings: Settings,
    /// The limit of `settings`, unless the current request is free of it.
    transaction_bytes: AtomicU64,
    meter: Meter,
    fault: Mutex<Option<Fault>>,
    /// Spares every statement the lock.
    has_fault: AtomicBool,
    pinned: AtomicBool,
    /// The schema cookie of the pinned version, or [`NO_COOKIE`] until SQLite has read its header.
    pinned_cookie: AtomicU64,
    read_only: AtomicBool,
    is_private: AtomicBool,
    inputs: Inputs,
    needs_write_lock: AtomicBool,
    needs_blocking: AtomicBool,
    lacked_page: AtomicBool,
    committed: AtomicBool,
    poisoned: AtomicBool,
    busy_timeout_ms: AtomicU32,
    is_tracking: AtomicBool,
    /// The pages that were read while `is_tracking` was set.
    tracked: Mutex<Vec<u32>>,
    ends_reads: OnceLock<Box<dyn Fn() -> bool + Send + Sync>>,
}

/// Reads and clears a flag. Each statement reads several that are rarely set, and a load is cheaper than a
/// swap.
fn take_flag(flag: &AtomicBool) -> bool {
    flag.load(Ordering::Relaxed) && flag.swap(false, Ordering::Relaxed)
}

impl Link {
    /// A link that no file uses yet.
    pub fn new(backend: Arc<dyn Backend>, settings: Settings) -> Arc<Link> {
        Link::sharing(backend, settings, Arc::default())
    }

    /// The same for a connection that shares the `numbers` of its database with others.
    pub(crate) fn sharing(backend: Arc<dyn Backend>, settings: Settings, numbers: Arc<Numbers>) -> Arc<Link> {
        Arc::new(Link {
            inputs: Inputs::new(numbers),
            is_private: AtomicBool::new(false),
            backend,
            meter: Meter::new(settings.heap_bytes, settings.heap.clone()),
            transaction_bytes: AtomicU64::new(settings.transaction_bytes),
            settings,
            fault: Mutex::new(None),
            has_fault: AtomicBool::new(false),
            pinned: AtomicBool::new(false),
            pinned_cookie: AtomicU64::new(NO_COOKIE),
            read_only: AtomicBool::new(false),
            needs_write_lock: AtomicBool::new(false),
            needs_blocking: AtomicBool::new(false),
            lacked_page: AtomicBool::new(false),
            committed: AtomicBool::new(false),
            poisoned: AtomicBool::new(false),
            busy_timeout_ms: AtomicU32::new(0),
            is_tracking: AtomicBool::new(false),
            tracked: Mutex::default(),
            ends_reads: OnceLock::new(),
        })
    }

    /// Runs `work` as this connection: temporary files opened meanwhile on this thread are its own.
    pub fn run<R>(self: &Arc<Link>, work: impl FnOnce() -> R) -> R {
        let before = CURRENT.with_borrow_mut(|current| current.replace(Arc::clone(self)));
        let _restore = Restore(before);
        let _metered = Metered::begin(&self.meter);
        work()
    }

    /// Starts or stops to record the pages that SQLite reads. Returns those that were recorded so far, or `None`
    /// if they were too many.
    pub fn track_reads(&self, is_on: bool) -> Option<Vec<u32>> {
        let is_complete = self.is_tracking.swap(is_on, Ordering::Relaxed);
        is_complete.then_some(std::mem::take(&mut *self.tracked.lock()))
    }

    pub(super) fn note_read(&self, page: u32) {
        /// LIMIT: the recorded pages.
        const TRACKED_MAX: usize = 2048;
        if self.is_tracking.load(Ordering::Relaxed) {
            let tracked = &mut *self.tracked.lock();
            tracked.push(page);
            self.is_tracking
                .store(tracked.len() < TRACKED_MAX, Ordering::Relaxed);
        }
    }

    /// Sets a callback that is called every few pages. If it returns true, the read fails with
    /// `SQLITE_INTERRUPT`. Only the first callback is kept.
    pub fn watch_reads(&self, ends: impl Fn() -> bool + Send + Sync + 'static) {
        self.ends_reads.get_or_init(|| Box::new(ends));
    }

    /// Makes allocations fail soon after `is_late` becomes true, unless the statement has committed.
    pub fn watch_heap(self: &Arc<Link>, is_late: impl Fn() -> bool + Send + Sync + 'static) {
        let link = Arc::downgrade(self);
        self.meter
            .watch(move || is_late() && link.upgrade().is_some_and(|link| !link.has_committed()));
    }

    /// Makes a function that is written in Rust end as soon as `is_over` returns true.
    pub(crate) fn watch_functions(&self, is_over: impl Fn() -> bool + Send + Sync + 'static) {
        self.meter.watch_work(is_over);
    }

    pub(super) fn ends_reads(&self) -> bool {
        !self.has_committed() && self.ends_reads.get().is_some_and(|ends| ends())
    }

    /// The connection that runs on this thread.
    pub(super) fn current() -> Option<Arc<Link>> {
        CURRENT.with_borrow(Clone::clone)
    }

    /// Calls `work` with the connection that runs on this thread, if there is one.
    pub(super) fn with_current<T>(work: impl FnOnce(&Link) -> Option<T>) -> Option<T> {
        CURRENT.with_borrow(|current| work(current.as_deref()?))
    }

    pub(crate) fn inputs(&self) -> &Inputs {
        &self.inputs
    }

    /// Sets whether the open transaction may change pages without the write lock. It then cannot commit them.
    pub(crate) fn set_private(&self, is_private: bool) {
        self.is_private.store(is_private, Ordering::Relaxed);
    }

    pub(crate) fn is_private(&self) -> bool {
        self.is_private.load(Ordering::Relaxed)
    }

    /// Where the connection reads from and commits to.
    pub fn backend(&self) -> &Arc<dyn Backend> {
        &self.backend
    }

    /// Its limits.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The limit on the changed pages of a transaction that applies now.
    pub fn transaction_bytes(&self) -> u64 {
        self.transaction_bytes.load(Ordering::Relaxed)
    }

    /// Replaces that limit.
    pub fn set_transaction_bytes(&self, bytes: u64) {
        self.transaction_bytes.store(bytes, Ordering::Relaxed);
    }

    /// Takes the reason of the last failure.
    pub fn take_fault(&self) -> Option<Fault> {
        let out_of_memory = self.meter.take_refused().then_some(Fault::HeapFull);
        match take_flag(&self.has_fault) {
            true => self.fault.lock().take(),
            false => out_of_memory,
        }
    }

    /// Whether it runs on a thread that serves requests, and has a small stack.
    pub fn set_inline(&self, is_inline: bool) {
        self.meter.set_inline(is_inline);
    }

    /// Bytes of heap that SQLite took for this connection.
    pub fn heap_used(&self) -> u64 {
        self.meter.used()
    }

    /// Whether the connection may write, but does not hold the write lock.
    pub fn lacks_write_lock(&self) -> bool {
        !self.is_read_only() && self.backend.lacks_turn()
    }

    /// Records the refusal that the VFS would give to a write without the write lock.
    pub fn request_write_lock(&self) {
        self.set_fault(Fault::Refused(Refusal::NoWriteLock));
    }

    /// True if the last write was refused with `Refusal::NoWriteLock`; reading it clears it.
    pub fn take_needs_write_lock(&self) -> bool {
        take_flag(&self.needs_write_lock)
    }

    /// The backend took a commit since the last [`Link::take_committed`].
    pub fn has_committed(&self) -> bool {
        self.committed.load(Ordering::Relaxed)
    }

    /// The same; reading it clears it.
    pub fn take_committed(&self) -> bool {
        take_flag(&self.committed)
    }

    /// A read transaction holds a view.
    pub fn is_pinned(&self) -> bool {
        self.pinned.load(Ordering::Relaxed)
    }

    /// Bytes of the pages that the newest version uses, free ones not counted; `None` if they cannot be read.
    pub fn bytes_in_use(&self) -> Option<u64> {
        let view = self.backend.begin().ok()?;
        let extent = view.extent();
        let size = extent.page_size.filter(|_| extent.page_count > 0)?;
        let header = view.page(PageNo::FIRST).ok()?;
        // SQLite file format, 1.3: offset 36, pages on the freelist.
        let free = u32::from_be_bytes(header.get(36..40)?.try_into().ok()?);
        Some(u64::from(extent.page_count.saturating_sub(free)) * u64::from(size.bytes()))
    }

    /// From now on (until false) the connection may not write: `SQLITE_READONLY`.
    pub fn set_read_only(&self, read_only: bool) {
        self.read_only.store(read_only, Ordering::Relaxed);
    }

    /// A callback panicked: the connection must be closed.
    pub fn is_poisoned(&self) -> bool {
        self.poisoned.load(Ordering::Relaxed)
    }

    pub(crate) fn is_read_only(&self) -> bool {
        self.read_only.load(Ordering::Relaxed)
    }

    /// Records that the running statement cannot run inline.
    pub fn set_needs_blocking(&self) {
        self.needs_blocking.store(true, Ordering::Relaxed);
    }

    /// Whether the last statement was aborted because it cannot run inline.
    pub fn needs_blocking(&self) -> bool {
        self.needs_blocking.load(Ordering::Relaxed)
    }

    /// Like [`Link::needs_blocking`], and clears the flag.
    pub fn take_needs_blocking(&self) -> bool {
        take_flag(&self.needs_blocking)
    }

    pub(super) fn set_pinned(&self, pinned: bool) {
        self.pinned.store(pinned, Ordering::Relaxed);
        self.pinned_cookie.store(NO_COOKIE, Ordering::Relaxed);
    }

    /// Records page 1 of the pinned version. SQLite reads it at the start of every transaction.
    pub(super) fn note_header(&self, page: &[u8]) {
        let cookie = cookie_of(page).map_or(NO_COOKIE, u64::from);
        self.pinned_cookie.store(cookie, Ordering::Relaxed);
    }

    /// The schema cookie of the version that the open transaction began on, or else of the newest version.
    /// `None` if the header cannot be read.
    pub(crate) fn schema_cookie(&self) -> Option<u32> {
        if self.is_pinned() {
            return self.pinned_cookie.load(Ordering::Relaxed).try_into().ok();
        }
        let view = self.backend.begin().ok()?;
        match view.extent().page_count {
            0 => Some(0),
            _ => cookie_of(&view.page(PageNo::FIRST).ok()?),
        }
    }

    /// Whether a read met [`ReadError::Unavailable`] since the last call.
    pub fn take_lacked_page(&self) -> bool {
        take_flag(&self.lacked_page)
    }

    pub(super) fn set_committed(&self) {
        self.committed.store(true, Ordering::Relaxed);
    }

    pub(crate) fn set_fault(&self, fault: Fault) {
        if matches!(fault, Fault::Refused(Refusal::NoWriteLock)) {
            self.needs_write_lock.store(true, Ordering::Relaxed);
        }
        if matches!(fault, Fault::Read(ReadError::WouldWait { .. })) {
            self.set_needs_blocking();
        }
        if matches!(
            fault,
            Fault::Read(ReadError::Unavailable { .. } | ReadError::Corrupt { .. })
        ) {
            self.lacked_page.store(true, Ordering::Relaxed);
        }
        // The first failure is the reason; what follows while SQLite rolls back is its consequence.
        self.fault.lock().get_or_insert(fault);
        self.has_fault.store(true, Ordering::Relaxed);
    }

    pub(super) fn poison(&self) {
        self.poisoned.store(true, Ordering::Relaxed);
        self.set_fault(Fault::Panicked);
    }

    /// What `PRAGMA busy_timeout` was set to.
    pub fn busy_timeout_ms(&self) -> u32 {
        self.busy_timeout_ms.load(Ordering::Relaxed)
    }

    /// Stores the value of `PRAGMA busy_timeout`. It has no effect, because SQLite never waits for locks
    /// here.
    pub fn set_busy_timeout_ms(&self, milliseconds: u32) {
        self.busy_timeout_ms.store(milliseconds, Ordering::Relaxed);
    }
}

/// SQLite file format, 1.3: offset 40.
fn cookie_of(header: &[u8]) -> Option<u32> {
    Some(u32::from_be_bytes(header.get(40..44)?.try_into().ok()?))
}

/// Puts the connection back that ran on this thread before.
struct Restore(Option<Arc<Link>>);

impl Drop for Restore {
    fn drop(&mut self) {
        let before = self.0.take();
        CURRENT.with_borrow_mut(|current| *current = before);
    }
}
