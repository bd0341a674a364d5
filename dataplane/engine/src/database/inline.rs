//! Running on a thread that serves connections: for a short while, and without waiting for the object store.
//!
//! SQLite cannot be stopped everywhere: a text of 4 KB with a thousand terms of ORDER BY takes it 30 ms to prepare, and a view can hide that
//! behind a few bytes. Who is served on that thread stands still meanwhile. So a database pays for such [`Stalls`]: for a while none of its
//! requests is tried there, and on SQL threads its CPU quota applies (`throttle.rs`).

use super::Progress;
use super::backend::ConnectionBackend;
use orion_core::clock::{thread_time, thread_time_about};
use orion_core::token_bucket::TokenBucket;
use orion_sqlite::sql::Connection;
use std::time::{Duration, Instant};

/// How long a request may hold up the thread that serves its connection.
pub(super) const INLINE_TIME_MAX: Duration = Duration::from_micros(300);

/// CPU time of one try beyond which it is a stall. Cold caches and fresh pages of memory stay below.
const STALLS_FROM: Duration = Duration::from_millis(1);

/// A stall is forgiven after so many times its length, so that those of one database hold up well under a hundredth of others' requests.
const FORGIVEN_AFTER: u32 = 256;

/// So much of them costs nothing: an application's first statements, or a stop of the machine that was taken for CPU time.
pub(super) const TOLERATED: Duration = Duration::from_millis(20);

/// LIMIT: of what is held against a database. One that is idle for so long is closed, and forgets it anyway.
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

    /// Does `work`, and charges for it. A thread that loses its core does not stall by that.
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

/// Runs `work` on the connection, which gives up at `until` and where a page is not in memory ([`Progress::NeedsPatience`]).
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
    fn stalls_add_up_and_are_forgiven_in_time() {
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
