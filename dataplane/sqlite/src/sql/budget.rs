//! Time and result bytes that the statements of one request share.
//!
//! The bytes have two limits: the request's own, and the room that the node has for replies, taken as rows come.
//! Nothing waits here: a statement that waited would hold its thread and its snapshot.

use orion_core::memory_pool::Reservation;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// For so long after the first statement that came too late, a request's texts are still prepared: one may be its ROLLBACK.
pub(super) const GRACE: Duration = Duration::from_secs(1);

/// What is left for the statements of one request.
#[derive(Debug)]
pub struct Budget {
    deadline: Instant,
    late_since: OnceLock<Instant>,
    result_bytes: u64,
    taken: u64,
    reservation: Option<Reservation>,
    /// Texts count as they are in JSON.
    is_for_reply: bool,
    pool_exhausted: bool,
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
        }
    }

    /// As much again, and of the same room, for results that are not sent as they are.
    pub fn again(&self) -> Budget {
        Budget {
            reservation: self.reservation.as_ref().map(Reservation::another),
            ..Budget::new(self.deadline, self.result_bytes_left())
        }
    }

    /// The same, with its bytes taken from this share too.
    pub fn out_of(self, reservation: Reservation) -> Budget {
        Budget {
            reservation: Some(reservation),
            is_for_reply: true,
            ..self
        }
    }

    /// What holds the bytes of the results, to be kept as long as they are.
    pub fn into_reservation(self) -> Option<Reservation> {
        self.reservation
    }

    /// Whether a statement ended since the last call because the node had no room for its result.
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

    /// It ends so much later.
    pub fn postpone(&mut self, time: Duration) {
        self.deadline += time;
        self.late_since.take();
    }

    /// A statement comes `now`: whether the [`GRACE`] is over too.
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

    /// Counts what a text of `bytes` in SQLite has grown by, or will in a reply; false if that is too much.
    pub(super) fn take_growth(&mut self, text: &str, bytes: u64) -> bool {
        let grown = match self.is_for_reply {
            true => reply_bytes(text),
            false => text.len() as u64,
        };
        self.take(grown.saturating_sub(bytes))
    }

    /// So many `bytes` of the results are gone.
    pub(super) fn give_back(&mut self, bytes: u64) {
        self.taken = self.taken.saturating_sub(bytes);
        if let Some(reservation) = self
            .reservation
            .as_mut()
            .filter(|reservation| !reservation.is_free())
        {
            reservation.cover(self.taken);
        }
    }

    /// No more results may come, and no error that follows is for want of room.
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

/// About how long a text is in a reply, where a control character is as `\u0000`.
///
/// LIMIT: not quotes, tabs and ends of lines, which are common and only double.
pub fn reply_bytes(text: &str) -> u64 {
    let is_control = |byte: &u8| (*byte < 0x20) & !matches!(byte, b'\t' | b'\n' | b'\r');
    (text.len() + 5 * text.bytes().filter(is_control).count()) as u64
}

/// Why the running statement was ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ended {
    /// Its time was over.
    Deadline,
    /// It is not brief, where only brief statements may run.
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

    /// When the statement that was armed for must end.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.state.lock().deadline
    }

    /// The time of the statement that was armed for is over. Unlike [`Watch::is_over`] this does not end it.
    pub(super) fn is_late(&self) -> bool {
        self.deadline()
            .is_some_and(|deadline| Instant::now() >= deadline || self.is_inline_time_over())
    }

    /// Only what is brief may run now.
    pub(super) fn is_inline(&self) -> bool {
        self.inline_until.lock().is_some()
    }

    /// Nothing more may begin where only what is brief may run.
    pub(super) fn is_inline_time_over(&self) -> bool {
        self.inline_until
            .lock()
            .is_some_and(|until| Instant::now() >= until)
    }

    /// From any thread: what runs ends, and nothing begins until this is taken back.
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

    /// The statement that was armed for may be ended between two pages too.
    pub(super) fn include_reads(&self) {
        self.state.lock().includes_reads = true;
    }

    /// Asked by the file; true ends the statement.
    pub(super) fn ends_reads(&self) -> bool {
        let includes_reads = self.state.lock().includes_reads;
        includes_reads && self.is_over()
    }

    /// The statement is over; nothing interrupts what the service itself does.
    pub(super) fn disarm(&self) -> Option<Ended> {
        std::mem::take(&mut *self.state.lock()).ended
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
