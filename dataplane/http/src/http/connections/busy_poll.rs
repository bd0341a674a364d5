//! A lone client that asks again at once is waited for awake.
//!
//! A core without work halts, and on virtual machines it takes 25 to 100 µs until it runs again, which is as long as a short
//! request. So a connection that was asked again quickly, while nobody else asked anything, does not go to sleep after its
//! reply: its task is run again and again for a moment, and between two runs the runtime asks the system for what has come.
//! It is what a kernel's adaptive halt polling does, where that is switched on.
//!
//! LIMIT: one that is alone on the server. Where several ask, the cores are awake, and a wait like this would take them from
//! others. A guess that was wrong costs [`AWAKE`] of one core; after several in a row more and more requests pass without one.

use super::slot::{Phase, PhaseStamp};
use orion_core::backoff::Backoff;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::task::Context;
use std::time::{Duration, Instant};

/// The most that is waited so.
const AWAKE: Duration = Duration::from_micros(100);

/// A client that needed longer than this, with its core's and ours waking up, is not quick.
const QUICK: Duration = Duration::from_micros(250);

/// The most requests that pass without a guess.
const PAUSE_MAX: u32 = 1024;

/// One connection's waits.
pub(super) struct BusyPoll {
    /// Requests that all connections have answered.
    answered: Arc<AtomicU64>,
    /// The same when this one answered last.
    answered_then: u64,
    stamp: Option<PhaseStamp>,
    since: Instant,
    /// From the last reply until the task was run, which found a request or did not.
    waited: Duration,
    goes_on: bool,
    /// Nobody else was answered between the last two requests.
    was_uncontended: bool,
    /// This stay began awake.
    guesses: bool,
    /// Of guesses that were wrong, in requests.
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

    /// The task is run.
    pub(super) fn on_wake(&mut self, stamp: PhaseStamp) {
        if self.stamp == Some(stamp) {
            self.waited = self.since.elapsed();
        }
    }

    /// Nobody else asks anything, as far as can be seen.
    pub(super) fn is_uncontended(&self) -> bool {
        self.was_uncontended && self.answered.load(Relaxed) == self.answered_then
    }

    /// The task has nothing to do. If it is to be run again soon, it will be.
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
        // Not again in this stay.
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

        /// A request after so long, and whether the next is waited for awake.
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
    fn who_is_a_bit_too_slow_is_waited_for_ever_less() {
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
    fn who_is_not_alone_is_not_waited_for() {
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
