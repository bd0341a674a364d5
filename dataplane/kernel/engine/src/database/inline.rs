//! Inline execution: runs a short request on its event loop, without waiting for the object store.
//!
//! SQLite cannot be interrupted everywhere. A 4 KB statement with a thousand ORDER BY terms takes 30 ms to
//! prepare, and a view can hide it behind a few bytes. All other clients of the event loop wait meanwhile. So
//! each database is charged for its [`Stalls`]. After too many, its requests run only on SQL threads for a
//! while, where its CPU quota applies (`throttle.rs`).
//!
//! A limit on the length of SQL text would not prevent stalls, because a view can hide the expensive part.
//! Stalls are measured in CPU time, so that a pause of the host is not blamed on a database.

use super::Progress;
use super::backend::ConnectionBackend;
use orion_core::clock::{thread_time, thread_time_about};
use orion_core::token_bucket::TokenBucket;
use orion_sqlite::sql::Connection;
use std::time::{Duration, Instant};

/// How long a request may run on its event loop.
pub(super) const INLINE_TIME_MAX: Duration = Duration::from_micros(300);

/// CPU time of one inline run above which it counts as a stall. Cold caches and page faults stay below this.
const STALLS_FROM: Duration = Duration::from_millis(1);

/// A stall expires after this multiple of its length, so one database's stalls delay well under 1% of other
/// requests.
const FORGIVEN_AFTER: u32 = 256;

/// This much stall time is free. It covers an application's first statements, or a pause of the machine that
/// was counted as CPU time.
pub(super) const TOLERATED: Duration = Duration::from_millis(20);

/// LIMIT: the longest time for which stalls count against a database. A database that is idle for this long
/// is closed, which resets them anyway.
const HELD_FOR_MOST: Duration = Duration::from_secs(60);

/// The stalls that one database has caused recently.
#[derive(Debug)]
pub(super) struct Stalls(TokenBucket);

impl Stalls {
    pub(super) fn new() -> Stalls {
        let capacity = TOLERATED * FORGIVEN_AFTER;
        Stalls(TokenBucket::new(capacity, HELD_FOR_MOST - capacity))
    }

    /// Whether the database's requests may run inline.
    pub(super) fn are_tolerated(&self, now: Instant) -> bool {
        self.0.debt(now).is_zero()
    }

    /// Charges for an inline run that has `used` this much CPU time.
    fn charge(&self, used: Duration, now: Instant) {
        self.0
            .take(used.saturating_sub(STALLS_FROM) * FORGIVEN_AFTER, now);
    }

    /// Runs `work` and charges for its CPU time. Time during which the thread was preempted does not count.
    fn measure<T>(&self, work: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        let before = thread_time_about(began, STALLS_FROM);
        let done = work();
        let ended = Instant::now();
        if ended - began > STALLS_FROM {
            self.charge(thread_time().saturating_sub(before), ended);
        }
        done
    }
}

/// Runs `work` inline. The connection stops with [`Progress::MustBlock`] at `until`, or when it needs a
/// page that is not in memory.
pub(super) fn run_inline(
    connection: &mut Connection,
    backend: &ConnectionBackend,
    until: Instant,
    work: impl FnOnce(&mut Connection) -> Progress,
) -> Progress {
    backend.set_inline(true);
    connection.set_inline(Some(until));
    let progress = backend.stalls().measure(|| work(connection));
    connection.set_inline(None);
    backend.set_inline(false);
    progress
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn stalls_add_up_and_decay_over_time() {
        let (stalls, began) = (Stalls::new(), Instant::now());
        let tolerates_after = |time: Duration| stalls.are_tolerated(began + time);
        for _ in 0..1000 {
            stalls.charge(STALLS_FROM, began);
        }
        stalls.charge(STALLS_FROM + TOLERATED, began);
        assert!(tolerates_after(Duration::ZERO));
        stalls.charge(STALLS_FROM + 4 * MS, began);
        assert_eq!([1023 * MS, 1024 * MS].map(tolerates_after), [false, true]);
        stalls.charge(Duration::from_secs(3600), began);
        assert!(tolerates_after(HELD_FOR_MOST));
    }

    #[test]
    fn a_thread_that_waits_does_not_stall() {
        let (stalls, (_sender, silent)) = (Stalls::new(), std::sync::mpsc::channel::<()>());
        assert!(stalls.measure(|| silent.recv_timeout(5 * TOLERATED)).is_err());
        assert!(stalls.are_tolerated(Instant::now()));
    }
}
