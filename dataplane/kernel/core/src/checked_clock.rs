//! [`CheckedClock`] is the gate for everything that is deleted because time has passed. It compares the wall
//! clock with a *second clock* and with the object store's time, and gives no time for deletions while either
//! of them disagrees.
//!
//! The second clock runs with the monotonic clock, which cannot be set, so a jump of the wall clock shows at
//! once. A machine's sleep is a gap too: its length comes from the same hardware as the wall clock. After a
//! restart, it continues from the time that the node has [saved](Saved). A jump of the wall clock then looks
//! the same as the time for which the machine was off. So the second clock crosses a gap only after a wait, in
//! which an operator or NTP can correct a wrong clock. It then adopts the store's time, or the wall clock if
//! the store tells none.
//!
//! The store's time can close the gate, but it shortens no wait. A store on the same machine, or with the same
//! time service, is wrong whenever the wall clock is.
//!
//! INVARIANT: no deletion gets a time that is more than [`TOLERANCE`] ahead of the second clock. Tested by
//! `a_jump_closes_the_gate_at_once_and_its_correction_opens_it` and
//! `a_store_that_shares_the_jump_shortens_no_wait`.
//! LIMIT: a wall clock that stays wrong for the whole wait is believed, unless the store contradicts it.

use crate::clock::now_ms;
use crate::injected_bug::{self, InjectedBug};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

/// Clocks that differ by at most this much agree. It is far below the age at which garbage is collected.
pub const TOLERANCE: Duration = Duration::from_secs(120);

/// The wait is this fraction of the gap: half an hour after a night.
const GAP_PER_WAIT: u32 = 24;

/// LIMIT: the wait after a gap of any length.
const WAIT_MAX: Duration = Duration::from_secs(24 * 3600);

/// The store's origin until it has told its time.
const UNTOLD: i64 = i64::MIN;

/// The wall clock of a node, with its second clock. Cheap to clone and to read.
#[derive(Clone, Debug)]
pub struct CheckedClock(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    /// The second clock's Unix time minus the monotonic time, in milliseconds.
    origin_ms: AtomicI64,
    /// The same for the store's time, or [`UNTOLD`].
    store_origin_ms: AtomicI64,
    wait: Mutex<Wait>,
}

/// The progress of the wait after a gap.
#[derive(Debug, Default)]
struct Wait {
    waited_ms: u64,
    /// The monotonic time of the last tick, if the clocks disagreed then.
    ticked_ms: Option<i64>,
}

/// What a node keeps of its second clock across restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saved {
    /// The second clock's time, in Unix milliseconds.
    pub time_ms: u64,
    /// How long the node has waited since the clocks last agreed.
    pub waited_ms: u64,
}

/// How the wall clock differs from the store's time, or else from the second clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Disagreement {
    /// How far the wall clock is ahead. Negative if it is behind.
    pub ahead_ms: i64,
    /// The rest of the wait. `None` if the store disagrees, which no wait overrules.
    pub wait: Option<Duration>,
}

/// The machine's clocks at one moment.
#[derive(Clone, Copy)]
struct Reading {
    wall_ms: i64,
    monotonic_ms: i64,
}

impl Reading {
    fn now() -> Reading {
        static START: LazyLock<Instant> = LazyLock::new(Instant::now);
        Reading {
            wall_ms: now_ms().cast_signed(),
            monotonic_ms: START.elapsed().as_millis() as i64,
        }
    }
}

/// A clock whose second clock starts at the wall clock.
impl Default for CheckedClock {
    fn default() -> CheckedClock {
        CheckedClock::starting_at(Reading::now())
    }
}

impl CheckedClock {
    fn starting_at(now: Reading) -> CheckedClock {
        CheckedClock(Arc::new(Inner {
            origin_ms: AtomicI64::new(now.wall_ms - now.monotonic_ms),
            store_origin_ms: AtomicI64::new(UNTOLD),
            wait: Mutex::default(),
        }))
    }

    /// The Unix time by which deletions are decided, or `None` while nothing may be deleted.
    pub fn agreed_ms(&self) -> Option<u64> {
        let now = Reading::now();
        let agrees = self.dissent(now).next().is_none() || injected_bug::is_active(InjectedBug::TrustedClock);
        agrees.then_some(now.wall_ms.cast_unsigned())
    }

    /// Whether all clocks have reached a time.
    pub fn has_passed(&self, at_ms: u64) -> bool {
        self.agreed_ms().is_some_and(|now_ms| at_ms <= now_ms)
    }

    /// The time for a stamp from which a retention counts: that of the latest clock, if they disagree. A stamp
    /// from a clock that is behind would look expired once that clock is corrected.
    pub fn latest_ms(&self) -> u64 {
        let now = Reading::now();
        self.dissent(now).fold(now.wall_ms, i64::max).cast_unsigned()
    }

    /// The time of the earliest clock, if they disagree. It is for decisions that cannot wait.
    pub fn earliest_ms(&self) -> u64 {
        let now = Reading::now();
        self.dissent(now).fold(now.wall_ms, i64::min).cast_unsigned()
    }

    /// The time for work that must be neither early nor late: the store's, if the wall clock disagrees with
    /// it. A gap to the second clock alone may be a real downtime, so the wall clock counts then.
    pub fn likeliest_ms(&self) -> u64 {
        let now = Reading::now();
        self.dissent_of_store(now).unwrap_or(now.wall_ms).cast_unsigned()
    }

    /// The store's Unix time, if it has ever told it.
    pub fn store_ms(&self) -> Option<u64> {
        self.store_ms_at(Reading::now()).map(i64::cast_unsigned)
    }

    /// How the clocks disagree, if they do.
    pub fn disagreement(&self) -> Option<Disagreement> {
        self.disagreement_at(Reading::now())
    }

    /// Records the time of a response that has just arrived from the object store.
    pub fn follow_store(&self, time_ms: u64) {
        self.follow_store_at(time_ms.cast_signed(), Reading::now());
    }

    /// Continues from what an earlier process has saved.
    pub fn resume(&self, saved: Saved) {
        self.resume_at(saved, Reading::now());
    }

    /// Advances the wait after a gap, and returns what to save. The node calls this every few seconds.
    pub fn tick(&self) -> Saved {
        self.tick_at(Reading::now())
    }

    fn follow_store_at(&self, time_ms: i64, now: Reading) {
        self.0.store_origin_ms.store(time_ms - now.monotonic_ms, Relaxed);
    }

    fn resume_at(&self, saved: Saved, now: Reading) {
        let mut wait = self.0.wait.lock();
        wait.waited_ms = saved.waited_ms;
        self.set(i64::try_from(saved.time_ms).unwrap_or(0), now);
    }

    fn tick_at(&self, now: Reading) -> Saved {
        let mut wait = self.0.wait.lock();
        let ticked_ms = wait
            .ticked_ms
            .replace(now.monotonic_ms)
            .unwrap_or(now.monotonic_ms);
        wait.waited_ms = wait
            .waited_ms
            .saturating_add(now.monotonic_ms.abs_diff(ticked_ms));
        let target_ms = self.dissent_of_store(now).unwrap_or(now.wall_ms);
        let second_ms = self.second_ms(now);
        if !are_apart(target_ms, second_ms) || wait.rest(target_ms - second_ms).is_zero() {
            *wait = Wait::default();
            self.set(target_ms, now);
        }
        Saved {
            time_ms: self.second_ms(now).cast_unsigned(),
            waited_ms: wait.waited_ms,
        }
    }

    fn disagreement_at(&self, now: Reading) -> Option<Disagreement> {
        if let Some(store_ms) = self.dissent_of_store(now) {
            let ahead_ms = now.wall_ms - store_ms;
            return Some(Disagreement { ahead_ms, wait: None });
        }
        let ahead_ms = self.gap_ms(now)?;
        let wait = Some(self.0.wait.lock().rest(ahead_ms));
        Some(Disagreement { ahead_ms, wait })
    }

    /// The times of the clocks that disagree with the wall clock.
    fn dissent(&self, now: Reading) -> impl Iterator<Item = i64> {
        let second_ms = self.gap_ms(now).map(|gap_ms| now.wall_ms - gap_ms);
        second_ms.into_iter().chain(self.dissent_of_store(now))
    }

    fn dissent_of_store(&self, now: Reading) -> Option<i64> {
        self.store_ms_at(now)
            .filter(|store_ms| are_apart(now.wall_ms, *store_ms))
    }

    /// How far the wall clock is ahead of the second clock, if that is beyond the tolerance.
    fn gap_ms(&self, now: Reading) -> Option<i64> {
        let second_ms = self.second_ms(now);
        are_apart(now.wall_ms, second_ms).then_some(now.wall_ms - second_ms)
    }

    fn store_ms_at(&self, now: Reading) -> Option<i64> {
        let origin_ms = self.0.store_origin_ms.load(Relaxed);
        (origin_ms != UNTOLD).then(|| origin_ms.saturating_add(now.monotonic_ms))
    }

    fn second_ms(&self, now: Reading) -> i64 {
        self.0.origin_ms.load(Relaxed).saturating_add(now.monotonic_ms)
    }

    fn set(&self, time_ms: i64, now: Reading) {
        self.0.origin_ms.store(time_ms - now.monotonic_ms, Relaxed);
    }
}

fn are_apart(one_ms: i64, other_ms: i64) -> bool {
    Duration::from_millis(one_ms.abs_diff(other_ms)) > TOLERANCE
}

impl Wait {
    fn rest(&self, gap_ms: i64) -> Duration {
        let whole = (Duration::from_millis(gap_ms.unsigned_abs()) / GAP_PER_WAIT).min(WAIT_MAX);
        whole.saturating_sub(Duration::from_millis(self.waited_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: i64 = 60_000;
    const HOUR: i64 = 60 * MINUTE;
    const DAY: i64 = 24 * HOUR;
    const START: i64 = 20_000 * DAY;

    /// The clocks at `monotonic_ms` after the start, if the wall clock is `ahead_ms` off.
    fn at(monotonic_ms: i64, ahead_ms: i64) -> Reading {
        let wall_ms = START + monotonic_ms + ahead_ms;
        Reading {
            wall_ms,
            monotonic_ms,
        }
    }

    /// Ticks each minute from `from_ms` on, and returns how long the clocks disagree.
    fn wait_of(clock: &CheckedClock, from_ms: i64, ahead_ms: i64) -> i64 {
        let agrees = |waited_ms: &i64| {
            let now = at(from_ms + waited_ms, ahead_ms);
            clock.tick_at(now);
            clock.gap_ms(now).is_none()
        };
        let mut waits = (0..2 * DAY).step_by(MINUTE as usize);
        waits.find(agrees).expect("the wait ends")
    }

    #[test]
    fn a_jump_closes_the_gate_at_once_and_its_correction_opens_it() {
        for jump_ms in [30 * DAY, -30 * DAY, 3 * MINUTE] {
            let clock = CheckedClock::starting_at(at(0, 0));
            assert_eq!(clock.gap_ms(at(DAY, MINUTE)), None);
            assert_eq!(clock.gap_ms(at(DAY, jump_ms)), Some(jump_ms));
            // The day before the jump does not count as waiting.
            clock.tick_at(at(DAY, jump_ms));
            assert_eq!(clock.gap_ms(at(DAY, jump_ms)), Some(jump_ms));
            assert_eq!(clock.gap_ms(at(DAY + MINUTE, 0)), None);
        }
    }

    #[test]
    fn the_wait_grows_with_the_gap_up_to_a_day() {
        for (gap_ms, wait_ms) in [(MINUTE, 0), (12 * HOUR, HOUR / 2), (-DAY, HOUR), (900 * DAY, DAY)] {
            let clock = CheckedClock::starting_at(at(0, 0));
            assert_eq!(wait_of(&clock, 0, gap_ms), wait_ms, "after {gap_ms} ms");
        }
    }

    #[test]
    fn a_restart_neither_ends_the_wait_nor_begins_it_again() {
        let first = CheckedClock::starting_at(at(0, 0));
        first.tick_at(at(0, DAY));
        let saved = first.tick_at(at(20 * MINUTE, DAY));
        let second = CheckedClock::starting_at(at(20 * MINUTE, DAY));
        second.resume_at(saved, at(20 * MINUTE, DAY));
        assert_eq!(wait_of(&second, 20 * MINUTE, DAY), 40 * MINUTE);
    }

    #[test]
    fn a_store_that_shares_the_jump_shortens_no_wait() {
        for jump_ms in [30 * DAY, -30 * DAY] {
            let saved = CheckedClock::starting_at(at(0, 0)).tick_at(at(0, 0));
            let now = at(MINUTE, jump_ms);
            let running = CheckedClock::starting_at(at(0, 0));
            let restarted = CheckedClock::starting_at(now);
            restarted.resume_at(saved, now);
            for clock in [running, restarted] {
                clock.follow_store_at(now.wall_ms, now);
                assert_eq!(wait_of(&clock, MINUTE, jump_ms), DAY);
            }
        }
    }

    #[test]
    fn a_store_that_is_wrong_for_a_while_leaves_no_wait_behind() {
        let clock = CheckedClock::starting_at(at(0, 0));
        clock.follow_store_at(START + 30 * DAY, at(0, 0));
        clock.tick_at(at(0, 0));
        clock.tick_at(at(HOUR, 0));
        assert!(clock.disagreement_at(at(HOUR, 0)).is_some());
        clock.follow_store_at(START + HOUR, at(HOUR, 0));
        assert_eq!(clock.disagreement_at(at(HOUR, 0)), None);
    }

    #[test]
    fn no_wait_overrules_the_store_and_stamps_take_the_later_clock() {
        for ahead_ms in [30 * DAY, -30 * DAY] {
            let (clock, wall_ms) = (CheckedClock::default(), now_ms());
            let store_ms = wall_ms.saturating_add_signed(-ahead_ms);
            clock.follow_store(store_ms);
            let now = Reading::now();
            let later = Reading {
                wall_ms: now.wall_ms + 2 * DAY,
                monotonic_ms: now.monotonic_ms + 2 * DAY,
            };
            clock.tick_at(now);
            clock.tick_at(later);
            assert_eq!(clock.disagreement_at(later).map(|it| it.wait), Some(None));
            assert!(clock.agreed_ms().is_none() && !clock.has_passed(0));
            assert!(clock.latest_ms().abs_diff(wall_ms.max(store_ms)) < 60_000);
            assert!(clock.earliest_ms().abs_diff(wall_ms.min(store_ms)) < 60_000);
            assert!(clock.likeliest_ms().abs_diff(store_ms) < 60_000);
            // After so long, the second clock has adopted the store's time, and needs a wait to come back.
            clock.follow_store(wall_ms);
            assert!(!clock.has_passed(wall_ms));
            clock.tick_at(now);
            clock.tick_at(later);
            assert!(clock.has_passed(wall_ms));
        }
    }
}
