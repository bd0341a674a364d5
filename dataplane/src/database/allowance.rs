//! How much of the cores a database may have for long statements before they rest for others.
//!
//! A heavy statement gives way by itself (`threads.rs`). But many of a few milliseconds each fill the cores just as well, so what they
//! use is summed up by database, in a leaky bucket (Turner, "New directions in communications", 1986). A database that is *greedy* by
//! it is held back only while the node is crowded with those that are not: alone it has all cores, and two of them do not wait for
//! each other.
//!
//! LIMIT: what is short is not counted. Such requests share the cores by connection, not by database.
//! LIMIT: who has the writer's turn is not held back, since the database's other writes wait for it: it has one core at most.

use super::crowd::{Crowd, PARTS, STINT};
use super::threads::HEAVY;
use crate::clock::thread_time;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// CPU time that a database may have at once. In the long run it has one of [`PARTS`] of the cores.
const BURST: Duration = Duration::from_millis(100);

/// LIMIT: of what is held against it, so that it is forgiven soon.
const LEVEL_MAX: Duration = BURST.saturating_mul(2);

/// The mean is of about so many tasks.
const MEAN_OF: u32 = 8;

/// Of one database.
#[derive(Debug, Default)]
pub(super) struct Allowance {
    bucket: Mutex<Bucket>,
    /// Tasks that are being paid for.
    runs: AtomicU32,
}

#[derive(Clone, Copy, Debug, Default)]
struct Bucket {
    /// When it will be empty; none if it was never filled.
    empty_at: Option<Instant>,
    /// CPU time of its latest tasks, each.
    mean: Duration,
}

/// What the thread uses until this is dropped is charged to the database.
pub(super) struct Spending<'a> {
    allowance: &'a Allowance,
    cores: u32,
    before: Duration,
}

impl Allowance {
    /// Whether the database's next task is to rest from its start, as a heavy one does.
    pub(super) fn is_spent(&self, crowd: &Crowd) -> bool {
        let bucket = *self.bucket.lock();
        // That costs a new thread, which is more than a short task does.
        bucket.mean >= STINT && bucket.is_greedy(Instant::now(), crowd.cores()) && crowd.was_crowded_lately()
    }

    /// Whether others are to rest for the database's short requests.
    pub(super) fn is_modest(&self, crowd: &Crowd) -> bool {
        // Raft's thread asks too, and must not wait for one that gives way to everybody.
        let bucket = self.bucket.try_lock().map(|bucket| *bucket);
        bucket.is_some_and(|bucket| !bucket.is_greedy(Instant::now(), crowd.cores()))
    }

    pub(super) fn spend(&self, crowd: &Crowd) -> Spending<'_> {
        self.runs.fetch_add(1, Relaxed);
        Spending {
            allowance: self,
            cores: crowd.cores(),
            before: thread_time(),
        }
    }

    /// How many tasks spend now.
    pub(super) fn runs(&self) -> u32 {
        self.runs.load(Relaxed)
    }

    /// Greedy from now on, whatever the machine gives its tasks, until the next long one has ended.
    #[cfg(test)]
    pub(super) fn overdraw(&self) {
        self.bucket.lock().empty_at = Some(Instant::now() + Duration::from_secs(3600));
    }
}

impl Drop for Spending<'_> {
    fn drop(&mut self) {
        let (used, now) = (thread_time().saturating_sub(self.before), Instant::now());
        self.allowance.bucket.lock().fill(used, now, self.cores);
        self.allowance.runs.fetch_sub(1, Relaxed);
    }
}

impl Bucket {
    fn fill(&mut self, used: Duration, now: Instant, cores: u32) {
        // What it used beyond that, it used while it gave way.
        let used = used.min(HEAVY);
        self.mean = (self.mean * (MEAN_OF - 1) + used) / MEAN_OF;
        if used >= STINT {
            let empty_at = self.empty_at.map_or(now, |at| at.max(now)) + time_to_leak(used, cores);
            self.empty_at = Some(empty_at.min(now + time_to_leak(LEVEL_MAX, cores)));
        }
    }

    fn is_greedy(&self, now: Instant, cores: u32) -> bool {
        self.empty_at
            .is_some_and(|at| at > now + time_to_leak(BURST, cores))
    }
}

fn time_to_leak(used: Duration, cores: u32) -> Duration {
    used * PARTS / cores
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn a_database_is_greedy_while_long_tasks_take_more_than_its_part() {
        for (cores, each, every, expected) in [
            (2, 10 * MS, 90 * MS, false),
            (2, 10 * MS, 70 * MS, true),
            (16, 10 * MS, 11 * MS, false),
            (16, 10 * MS, 5 * MS, true),
            // Short ones, and heavy ones that have given way by themselves.
            (2, STINT / 2, STINT / 2, false),
            (2, 1000 * MS, 1000 * MS, false),
        ] {
            let (mut bucket, mut now) = (Bucket::default(), Instant::now());
            for _ in 0..1000 {
                now += every;
                bucket.fill(each, now, cores);
            }
            let case = format!("{each:?} every {every:?} on {cores} cores");
            assert_eq!(bucket.is_greedy(now, cores), expected, "{case}");
            assert!(!bucket.is_greedy(now + 800 * MS, cores), "forgiven: {case}");
        }
    }

    #[test]
    fn a_burst_is_free_and_quiet_times_are_not_saved_up() {
        let (mut bucket, mut now) = (Bucket::default(), Instant::now());
        for _ in 0..2 {
            for _ in 0..10 {
                bucket.fill(10 * MS, now, 2);
            }
            assert!(!bucket.is_greedy(now, 2));
            bucket.fill(MS, now, 2);
            assert!(bucket.is_greedy(now, 2));
            now += Duration::from_secs(3600);
        }
    }
}
