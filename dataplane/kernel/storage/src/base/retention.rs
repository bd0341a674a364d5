//! [`Retention`] decides which checkpoints and which part of the log archive a restore still needs.
//!
//! A restore replays the archive from a checkpoint. A *restore point* is a checkpoint that was the newest at a
//! grid time. Grid times are the whole hours of the last day, and before that each midnight in UTC. The grid
//! starts at the *horizon*, the last grid time that is at least the retention period ago.
//!
//! INVARIANT: every time since the horizon has an earlier restore point, and the archive has every commit
//! after that point. Tested by `retention_keeps_what_every_restorable_second_needs`.
//!
//! The grid is absolute, so that all leaders of all groups keep the same checkpoints without any shared state.

use std::time::Duration;

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// The longest time between the timestamp of an archive snapshot and the capture of its state.
const CAPTURE_MS: u64 = 300_000;

/// [`Retention::next_expiry`] looks this many grid steps ahead, and returns no longer wait.
const STEPS_AHEAD: u64 = 32;

/// How far back a database can be restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention(pub Duration);

impl Retention {
    /// The oldest grid time at `now_ms`.
    pub fn horizon_ms(self, now_ms: u64) -> u64 {
        floor(now_ms.saturating_sub(self.period_ms()), self.widest_step_ms())
    }

    /// The archive must keep a snapshot whose timestamp is at least this old, and all entries after it.
    pub fn archive_age(self, now_ms: u64) -> Duration {
        Duration::from_millis((now_ms - self.horizon_ms(now_ms)).saturating_add(self.capture_ms()))
    }

    /// The longest time for which a commit stays after the horizon.
    pub fn longest(self) -> Duration {
        self.0
            .saturating_add(Duration::from_millis(self.widest_step_ms()))
    }

    /// An archive snapshot has no commit that is later than its timestamp by more than this.
    pub fn capture_ms(self) -> u64 {
        CAPTURE_MS.min(self.period_ms() / 12)
    }

    /// Returns for each checkpoint of a database whether it is a restore point. `made_ms` has their creation
    /// times, oldest first.
    ///
    /// The oldest checkpoint is kept until the horizon passes it, because an import has no earlier state.
    pub fn restore_points(self, made_ms: &[u64], now_ms: u64) -> Vec<bool> {
        let horizon = self.horizon_ms(now_ms);
        let (narrow, wide) = (self.widest_step_ms().min(HOUR_MS), self.widest_step_ms());
        let recent = floor(now_ms.saturating_sub(DAY_MS), narrow).max(horizon);
        let first_grid_time_from = |at: u64| {
            let daily = at.max(horizon).next_multiple_of(wide);
            daily.min(at.max(recent).next_multiple_of(narrow))
        };
        let is_kept = |(index, made): (usize, &u64)| match made_ms.get(index + 1) {
            Some(replaced) => first_grid_time_from(*made) < *replaced || (index == 0 && *made > horizon),
            None => true,
        };
        made_ms.iter().enumerate().map(is_kept).collect()
    }

    /// How long to wait until one of these checkpoints is no longer a restore point, or `None` if only the
    /// newest is kept. The wait is a multiple of the grid's widest step, so that one cleanup deletes the
    /// hourly points of a whole day.
    pub fn next_expiry(self, made_ms: &[u64], now_ms: u64) -> Option<Duration> {
        let kept_after = |steps: u64| {
            let points = self.restore_points(made_ms, now_ms + steps * self.widest_step_ms());
            points.into_iter().filter(|is_kept| *is_kept).count()
        };
        let kept = Some(kept_after(0)).filter(|kept| *kept > 1)?;
        let steps = (1..STEPS_AHEAD).find(|steps| kept_after(*steps) < kept);
        Some(Duration::from_millis(
            steps.unwrap_or(STEPS_AHEAD) * self.widest_step_ms(),
        ))
    }

    fn period_ms(self) -> u64 {
        u64::try_from(self.0.as_millis()).unwrap_or(u64::MAX)
    }

    /// A short period has no daily grid, which would keep many times more than was asked for.
    fn widest_step_ms(self) -> u64 {
        match self.period_ms() {
            period if period > DAY_MS => DAY_MS,
            period => period.clamp(1, HOUR_MS),
        }
    }
}

fn floor(at_ms: u64, step_ms: u64) -> u64 {
    at_ms - at_ms % step_ms
}
