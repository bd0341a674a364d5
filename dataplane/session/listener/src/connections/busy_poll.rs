//! Busy polling for a single client that sends requests back to back.
//!
//! An idle core halts. On a virtual machine it needs 25 to 100 µs to resume, which is as long as a short
//! request takes. So if a connection's last request came quickly and no other connection was active, its task
//! does not sleep after the reply. [`BusyPoll`] reschedules the task for a moment, and the runtime polls the
//! sockets between two runs. This resembles the kernel's adaptive halt polling.
//!
//! LIMIT: only a client that is alone on the server gets this. With several clients the cores stay awake, and
//! polling would take CPU time from the others. A poll that finds no request costs [`AWAKE`] on one core.
//! After several such misses in a row, polling backs off for a growing number of requests.

use super::slot::{Phase, PhaseStamp};
use orion_core::backoff::Backoff;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::task::Context;
use std::time::{Duration, Instant};

/// The longest time that a connection busy-polls.
const AWAKE: Duration = Duration::from_micros(100);

/// A client that takes longer than this between requests, including the wake-up of both cores, is not polled.
const QUICK: Duration = Duration::from_micros(250);

/// The longest backoff, in requests.
const PAUSE_MAX: u32 = 1024;

/// The busy-polling state of one connection.
pub(super) struct BusyPoll {
    /// The number of requests that all connections have completed.
    answered: Arc<AtomicU64>,
    /// The value of `answered` at this connection's last reply.
    answered_then: u64,
    stamp: Option<PhaseStamp>,
    since: Instant,
    /// The time from the last reply to the task's latest wake-up.
    waited: Duration,
    goes_on: bool,
    /// Whether no other connection completed a request between this one's last two.
    was_uncontended: bool,
    /// Whether the current idle phase began with busy polling.
    guesses: bool,
    /// The backoff after polls that found no request, counted in requests.
    backoff: Backoff<2, PAUSE_MAX>,
}

impl BusyPoll {
    pub(super) fn new(answered: Arc<AtomicU64>) -> BusyPoll {
        BusyPoll {
            answered,
            answered_then: 0,
            stamp: None,
            since: Instant::now(),
            waited: Duration::MAX,
            goes_on: false,
            was_uncontended: false,
            guesses: false,
            backoff: Backoff::default(),
        }
    }

    /// Records that the task was woken.
    pub(super) fn on_wake(&mut self, stamp: PhaseStamp) {
        if self.stamp == Some(stamp) {
            self.waited = self.since.elapsed();
        }
    }

    /// Whether this connection appears to be the only active one.
    pub(super) fn is_uncontended(&self) -> bool {
        self.was_uncontended && self.answered.load(Relaxed) == self.answered_then
    }

    /// Called when the task has nothing to do. Reschedules it if it should busy-poll.
    pub(super) fn spin_before_sleep(&mut self, stamp: PhaseStamp, context: &mut Context<'_>) {
        if stamp.phase() == Phase::Idle && stamp.has_served() && self.should_poll(stamp) {
            // Wakes the task after the runtime has polled for events.
            let _ = pin!(tokio::task::yield_now()).poll(context);
        }
    }

    fn should_poll(&mut self, stamp: PhaseStamp) -> bool {
        if self.stamp != Some(stamp) {
            let answered = self.answered.fetch_add(1, Relaxed) + 1;
            let now = Instant::now();
            if self.guesses {
                self.backoff.tried(self.waited >= AWAKE);
            }
            self.was_uncontended = answered == self.answered_then + 1;
            self.guesses = self.backoff.allows() && self.waited < QUICK && self.was_uncontended;
            self.goes_on = self.guesses;
            (self.answered_then, self.stamp) = (answered, Some(stamp));
            (self.since, self.waited) = (now, Duration::ZERO);
        }
        // Once polling has stopped, it does not resume in the same idle phase.
        self.goes_on &= self.waited < AWAKE && self.answered.load(Relaxed) == self.answered_then;
        self.goes_on
    }
}

#[cfg(test)]
mod tests {
    use super::super::slot::Slot;
    use super::*;

    /// A connection, and its client.
    struct Asked {
        slot: Slot,
        busy_poll: BusyPoll,
    }

    impl Asked {
        fn new(answered: &Arc<AtomicU64>) -> Asked {
            Asked {
                slot: Slot::new(),
                busy_poll: BusyPoll::new(Arc::clone(answered)),
            }
        }

        /// Simulates a request after `waited`, and returns whether the connection then busy-polls.
        fn asks_after(&mut self, waited: Duration) -> bool {
            self.busy_poll.waited = waited;
            for phase in [Phase::Head, Phase::Request, Phase::Reply, Phase::Idle] {
                self.slot.enter(phase);
            }
            self.busy_poll.should_poll(self.slot.stamp())
        }
    }

    #[test]
    fn only_a_quick_client_is_waited_for() {
        let mut one = Asked::new(&Arc::default());
        assert!(
            !one.asks_after(Duration::MAX),
            "the first says nothing of the next"
        );
        assert!(one.asks_after(QUICK / 2));
        assert!(!one.asks_after(QUICK));
        assert!(one.asks_after(QUICK / 2));
    }

    #[test]
    fn the_wait_ends_and_does_not_begin_again() {
        let mut one = Asked::new(&Arc::default());
        one.asks_after(Duration::ZERO);
        assert!(one.asks_after(Duration::ZERO));
        let stamp = one.slot.stamp();
        one.busy_poll.waited = AWAKE / 2;
        assert!(one.busy_poll.should_poll(stamp));
        one.busy_poll.waited = AWAKE;
        assert!(!one.busy_poll.should_poll(stamp));
        one.busy_poll.waited = Duration::ZERO;
        assert!(!one.busy_poll.should_poll(stamp));
    }

    #[test]
    fn a_slightly_slow_client_is_busy_polled_less_and_less() {
        let mut one = Asked::new(&Arc::default());
        let between = (AWAKE + QUICK) / 2;
        let guesses = (0..10_000).filter(|_| one.asks_after(between)).count();
        assert!((10..30).contains(&guesses), "{guesses}");
        let until_a_guess = (0..=PAUSE_MAX).position(|_| one.asks_after(Duration::ZERO));
        assert!(until_a_guess.is_some());
        assert!(
            (0..10).all(|_| one.asks_after(Duration::ZERO)),
            "it is quick again"
        );
    }

    #[test]
    fn there_is_no_busy_polling_under_contention() {
        let answered = Arc::default();
        let (mut one, mut other) = (Asked::new(&answered), Asked::new(&answered));
        for _ in 0..10 {
            assert!(!one.asks_after(Duration::ZERO) || other.busy_poll.answered_then == 0);
            other.asks_after(Duration::ZERO);
            assert!(
                !one.busy_poll.should_poll(one.slot.stamp()),
                "another one asked meanwhile"
            );
        }
        assert!(!one.asks_after(Duration::ZERO), "the other was in between");
        assert!(one.asks_after(Duration::ZERO), "the other is gone");
    }
}
