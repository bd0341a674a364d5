//! The time and the result bytes that the statements of one request share.
//!
//! A [`Budget`] limits result bytes twice: by the request's own limit, and by the node's memory pool for
//! replies, from which it reserves as rows arrive. It never waits for the pool, because a waiting statement
//! would hold its thread and its snapshot. [`Watch`] enforces the deadline while a statement runs.

use orion_core::memory_pool::Reservation;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// How long a request's statements are still prepared after the first one that missed the deadline. One of
/// them may be its ROLLBACK.
pub(super) const GRACE: Duration = Duration::from_secs(1);

/// What is left for the statements of one request.
#[derive(Debug)]
pub struct Budget {
    deadline: Instant,
    late_since: OnceLock<Instant>,
    result_bytes: u64,
    taken: u64,
    reservation: Option<Reservation>,
    /// Text values count with the size that they will have in JSON.
    is_for_reply: bool,
    pool_exhausted: bool,
    /// If set, the rows of a read that do not fit go to a file, and its statement has until this time.
    spooling_until: Option<Instant>,
}

impl Budget {
    /// A budget that ends at `deadline`.
    pub fn new(deadline: Instant, result_bytes: u64) -> Budget {
        Budget {
            deadline,
            late_since: OnceLock::new(),
            result_bytes,
            taken: 0,
            reservation: None,
            is_for_reply: false,
            pool_exhausted: false,
            spooling_until: None,
        }
    }

    /// A new budget with the same deadline, remaining bytes and pool, for results that are not sent directly.
    pub fn again(&self) -> Budget {
        Budget {
            reservation: self.reservation.as_ref().map(Reservation::another),
            ..Budget::new(self.deadline, self.result_bytes_left())
        }
    }

    /// Makes the budget also take its bytes from `reservation`.
    pub fn out_of(self, reservation: Reservation) -> Budget {
        Budget {
            reservation: Some(reservation),
            is_for_reply: true,
            ..self
        }
    }

    /// Lets a statement that only reads return any number of rows, in a [`Spool`](super::Spool). Once one
    /// does, the budget ends after `time` instead, if that is later.
    pub fn spooling(self, time: Duration) -> Budget {
        Budget {
            spooling_until: Some(Instant::now() + time),
            ..self
        }
    }

    /// Whether rows may go to a file. That does not help while the node is short of memory for replies.
    pub(super) fn may_spool(&self) -> bool {
        self.spooling_until.is_some() && !self.pool_exhausted
    }

    /// Called when the `bytes` of a statement's rows have moved to a file. Returns the new deadline.
    pub(super) fn begin_spool(&mut self, bytes: u64) -> Instant {
        self.give_back(bytes);
        self.deadline = self.deadline.max(self.spooling_until.unwrap_or(self.deadline));
        self.deadline
    }

    /// The reservation for the results. The caller keeps it for as long as it keeps them.
    pub fn into_reservation(self) -> Option<Reservation> {
        self.reservation
    }

    /// Whether a statement failed since the last call because the memory pool could not hold its result.
    pub fn take_pool_exhausted(&mut self) -> bool {
        std::mem::take(&mut self.pool_exhausted)
    }

    /// A budget that ends after `time`.
    pub fn lasting(time: Duration, result_bytes: u64) -> Budget {
        Budget::new(Instant::now() + time, result_bytes)
    }

    /// When it ends.
    pub fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Extends the deadline by `time`.
    pub fn postpone(&mut self, time: Duration) {
        self.deadline += time;
        self.late_since.take();
    }

    /// Whether a statement that arrives at `now` is past both the deadline and the [`GRACE`] period.
    pub(super) fn is_past_grace(&self, now: Instant) -> bool {
        now >= self.deadline && now >= *self.late_since.get_or_init(|| now) + GRACE
    }

    /// Bytes of results that may still come.
    pub fn result_bytes_left(&self) -> u64 {
        self.result_bytes - self.taken
    }

    /// Bytes of results so far.
    pub fn taken(&self) -> u64 {
        self.taken
    }

    /// Counts how much `text` exceeds the `bytes` already counted for it. Returns false if that is over
    /// budget.
    pub(super) fn take_growth(&mut self, text: &str, bytes: u64) -> bool {
        let grown = match self.is_for_reply {
            true => reply_bytes(text),
            false => text.len() as u64,
        };
        self.take(grown.saturating_sub(bytes))
    }

    /// Releases `bytes` of results that were dropped.
    pub fn give_back(&mut self, bytes: u64) {
        self.taken = self.taken.saturating_sub(bytes);
        if let Some(reservation) = self
            .reservation
            .as_mut()
            .filter(|reservation| !reservation.is_free())
        {
            reservation.cover(self.taken);
        }
    }

    /// Allows no more results. Later errors are not attributed to the memory pool.
    pub(super) fn use_up(&mut self) {
        (self.result_bytes, self.pool_exhausted) = (self.taken, false);
    }

    /// Counts `bytes` of a result; false if they are too many.
    pub fn take(&mut self, bytes: u64) -> bool {
        if bytes > self.result_bytes_left() {
            return false;
        }
        if let Some(reservation) = &mut self.reservation
            && !reservation.try_take(bytes)
        {
            self.pool_exhausted = true;
            return false;
        }
        self.taken += bytes;
        true
    }
}

/// The approximate size of `text` in a JSON reply, where a control character becomes `\u0000`.
///
/// LIMIT: the escapes of quotes, tabs and line breaks are not counted. They are common, and only double in
/// size.
pub fn reply_bytes(text: &str) -> u64 {
    let is_control = |byte: &u8| (*byte < 0x20) & !matches!(byte, b'\t' | b'\n' | b'\r');
    // Unlike the count, this loop is vectorized.
    let has_control = text.bytes().fold(false, |any, byte| any | is_control(&byte));
    let controls = if has_control {
        text.bytes().filter(is_control).count()
    } else {
        0
    };
    (text.len() + 5 * controls) as u64
}

/// Why the running statement was ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ended {
    /// It passed its deadline.
    Deadline,
    /// It took too long to run inline.
    NotInline,
    /// It keeps too many pages.
    Pages,
}

/// Shared by a connection and its progress handler.
#[derive(Debug, Default)]
pub(super) struct Watch {
    state: Mutex<WatchState>,
    inline_until: Mutex<Option<Instant>>,
    cancelled: AtomicBool,
}

#[derive(Debug, Default)]
struct WatchState {
    deadline: Option<Instant>,
    ended: Option<Ended>,
    includes_reads: bool,
}

impl Watch {
    pub(super) fn new() -> Arc<Watch> {
        Arc::default()
    }

    /// Until this is taken back, statements end here at the latest.
    pub(super) fn set_inline(&self, until: Option<Instant>) {
        *self.inline_until.lock() = until;
    }

    /// The deadline of the current statement.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.state.lock().deadline
    }

    /// Whether the current statement is past its deadline. Unlike [`Watch::is_over`], this does not end it.
    pub(super) fn is_late(&self) -> bool {
        self.deadline()
            .is_some_and(|deadline| Instant::now() >= deadline || self.is_inline_time_over())
    }

    /// Whether statements run inline.
    pub(super) fn is_inline(&self) -> bool {
        self.inline_until.lock().is_some()
    }

    /// Whether the time for inline execution is used up, so that no further statement may start.
    pub(super) fn is_inline_time_over(&self) -> bool {
        self.inline_until
            .lock()
            .is_some_and(|until| Instant::now() >= until)
    }

    /// While set, the running statement ends and no new one starts. Any thread may call this.
    pub(super) fn set_cancelled(&self, is_cancelled: bool) {
        self.cancelled.store(is_cancelled, Ordering::Release);
    }

    pub(super) fn is_cancelled(&self) -> bool {
        self.cancelled.load(Ordering::Acquire)
    }

    /// A statement begins that must end at `deadline`.
    pub(super) fn arm(&self, deadline: Instant) {
        *self.state.lock() = WatchState {
            deadline: Some(deadline),
            ..WatchState::default()
        };
    }

    /// Gives the current statement a later deadline.
    pub(super) fn postpone_to(&self, later: Instant) {
        let state = &mut *self.state.lock();
        state.deadline = state.deadline.map(|deadline| deadline.max(later));
    }

    /// Allows the current statement to be interrupted between page reads too.
    pub(super) fn include_reads(&self) {
        self.state.lock().includes_reads = true;
    }

    /// Called by the VFS between page reads. True ends the statement.
    pub(super) fn ends_reads(&self) -> bool {
        let includes_reads = self.state.lock().includes_reads;
        includes_reads && self.is_over()
    }

    /// The statement is over; nothing interrupts what the service itself does.
    pub(super) fn disarm(&self) -> Option<Ended> {
        std::mem::take(&mut *self.state.lock()).ended
    }

    /// Runs `work` without a deadline, and then restores the deadline and the reason why the statement ended.
    pub(super) fn suspended<T>(&self, work: impl FnOnce() -> T) -> T {
        let state = std::mem::take(&mut *self.state.lock());
        let result = work();
        *self.state.lock() = state;
        result
    }

    /// Asked by functions that may take long; true ends the statement.
    pub(super) fn is_over(&self) -> bool {
        self.ends(0, u64::MAX)
    }

    /// Called by SQLite now and then; true ends the statement.
    pub(super) fn ends(&self, cached_bytes: u64, most_bytes: u64) -> bool {
        let mut state = self.state.lock();
        let Some(deadline) = state.deadline else {
            return false;
        };
        if self.is_cancelled() {
            return true;
        }
        if cached_bytes > most_bytes {
            state.ended = Some(Ended::Pages);
        } else {
            let now = Instant::now();
            state.ended = match () {
                () if now >= deadline => Some(Ended::Deadline),
                () if self.is_inline_time_over() => Some(Ended::NotInline),
                () => None,
            };
        }
        state.ended.is_some()
    }
}
