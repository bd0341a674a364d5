//! How much of the cores a database may have for long statements, large bodies and large results before they rest for others.
//!
//! A heavy statement gives way by itself (`threads.rs`). But many things of a few milliseconds each fill the cores just as well, so what they
//! use is summed up by database, in a leaky bucket (Turner, "New directions in communications", 1986). A database that is *greedy* by
//! it is held back only for those that are not, and for heavy queries: alone it has all cores, and two of them do not wait for
//! each other.
//!
//! LIMIT: what is short is not counted. Such requests share the cores by connection, not by database.
//! LIMIT: who has the writer's turn is not held back, since the database's other writes wait for it: it has one core at most.

use super::crowd::{self, Crowd, STINT};
use super::threads::HEAVY;
use crate::clock::thread_time;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// CPU time that a database may have at once. In the long run it has its [part](Crowd::part) of the cores.
const BURST: Duration = Duration::from_millis(100);

/// LIMIT: of what is held against it, so that it is forgiven soon.
const LEVEL_MAX: Duration = BURST.saturating_mul(2);

/// About what a MiB of a body or of results costs on its way between the socket and SQLite. Measured: 2 to 4 ms.
const COST_OF_MIB: Duration = Duration::from_millis(3);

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
    /// When the next large body or reply may go on.
    next_at: Option<Instant>,
}

/// Until this is dropped, what the thread uses is charged to the database, and it may have to rest.
pub(super) struct Spending<'a> {
    allowance: &'a Allowance,
    crowd: &'a Crowd,
    before: Duration,
}

impl Allowance {
    /// Whether the database's long tasks are to rest.
    pub(super) fn is_spent(&self, crowd: &Crowd) -> bool {
        self.is_greedy(crowd) == Some(true) && crowd.needs_room()
    }

    /// A short request of the database was served: large work rests for that, unless the database is greedy.
    pub(super) fn note_served(&self, crowd: &Crowd) {
        crowd.note_served(|| self.is_greedy(crowd) == Some(false));
    }

    /// None if that cannot be said at once: event loops and Raft's thread must not wait for one that gives way to everybody.
    pub(super) fn is_greedy(&self, crowd: &Crowd) -> Option<bool> {
        let bucket = *self.bucket.try_lock()?;
        Some(bucket.is_greedy(Instant::now(), crowd.part()))
    }

    /// On an SQL thread, for one task.
    pub(super) fn spend<'a>(&'a self, crowd: &'a Crowd) -> Spending<'a> {
        self.runs.fetch_add(1, Relaxed);
        let before = thread_time();
        crowd::begin_stints(before);
        Spending {
            allowance: self,
            crowd,
            before,
        }
    }

    /// Charges for a body or for results of so many bytes. Answers how long they are to wait, if at all; `most` at most.
    pub(super) fn pay_for(&self, bytes: u64, most: Duration, crowd: &Crowd) -> Option<Duration> {
        let costs = (COST_OF_MIB / 1024).saturating_mul(u32::try_from(bytes >> 10).unwrap_or(u32::MAX));
        if costs < STINT {
            return None;
        }
        // Rather for nothing than after a wait for the lock.
        let (mut bucket, now) = (self.bucket.try_lock()?, Instant::now());
        bucket.fill(costs, now, crowd.part());
        if !bucket.is_greedy(now, crowd.part()) {
            return None;
        }
        let wait = bucket.line_up(crowd.spacing(costs), most, now);
        crowd.note_rest(wait);
        (!wait.is_zero()).then_some(wait)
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
        let used = thread_time().saturating_sub(self.before);
        crowd::end_stints();
        if let Some(costs) = costs_of_task(used) {
            let bucket = &mut *self.allowance.bucket.lock();
            bucket.fill(costs, Instant::now(), self.crowd.part());
        }
        if used < HEAVY {
            self.allowance.note_served(self.crowd);
        }
        self.allowance.runs.fetch_sub(1, Relaxed);
    }
}

/// What a task used beyond [`HEAVY`], it used while it gave way.
fn costs_of_task(used: Duration) -> Option<Duration> {
    (used >= STINT).then(|| used.min(HEAVY))
}

/// It leaks `part` seconds of CPU time a second.
impl Bucket {
    fn fill(&mut self, used: Duration, now: Instant, part: f64) {
        let empty_at = self.empty_at.map_or(now, |at| at.max(now)) + used.div_f64(part);
        self.empty_at = Some(empty_at.min(now + LEVEL_MAX.div_f64(part)));
    }

    /// How long until it is one's turn, which lasts for `spacing`. Where nobody needs the cores that is zero, and so is the wait.
    fn line_up(&mut self, spacing: Duration, most: Duration, now: Instant) -> Duration {
        let next_at = self.next_at.filter(|_| !spacing.is_zero());
        let wait = next_at.map_or(Duration::ZERO, |at| at.saturating_duration_since(now).min(most));
        self.next_at = Some(now + wait + spacing);
        wait
    }

    fn is_greedy(&self, now: Instant, part: f64) -> bool {
        self.empty_at.is_some_and(|at| at > now + BURST.div_f64(part))
    }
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
            let part = Crowd::new(cores).part();
            for _ in 0..1000 {
                now += every;
                if let Some(costs) = costs_of_task(each) {
                    bucket.fill(costs, now, part);
                }
            }
            let case = format!("{each:?} every {every:?} on {cores} cores");
            assert_eq!(bucket.is_greedy(now, part), expected, "{case}");
            assert!(!bucket.is_greedy(now + 800 * MS, part), "forgiven: {case}");
        }
    }

    #[test]
    fn a_burst_is_free_and_quiet_times_are_not_saved_up() {
        let (mut bucket, mut now) = (Bucket::default(), Instant::now());
        let part = Crowd::new(2).part();
        for _ in 0..2 {
            for _ in 0..10 {
                bucket.fill(10 * MS, now, part);
            }
            assert!(!bucket.is_greedy(now, part));
            bucket.fill(MS, now, part);
            assert!(bucket.is_greedy(now, part));
            now += Duration::from_secs(3600);
        }
    }

    #[test]
    fn large_bodies_go_one_after_the_other_but_never_wait_long() {
        let (mut bucket, now) = (Bucket::default(), Instant::now());
        let waits =
            [400, 400, 400, 400, 400, 0, 400].map(|ms| bucket.line_up(ms * MS, 1000 * MS, now).as_millis());
        assert_eq!(waits, [0, 400, 800, 1000, 1000, 0, 0]);
    }

    #[test]
    fn bytes_wait_only_if_they_are_many_and_others_need_the_cores() {
        for (bytes, is_crowded, expected) in [
            (8 << 20, true, true),
            (8 << 20, false, false),
            (64 << 10, true, false),
        ] {
            let (allowance, crowd) = (Allowance::default(), Crowd::new(2));
            crowd.stay_crowded(is_crowded);
            assert_eq!(allowance.pay_for(bytes, 1000 * MS, &crowd), None, "a burst");
            let waits = (0..10_000).any(|_| allowance.pay_for(bytes, 1000 * MS, &crowd).is_some());
            assert_eq!(waits, expected, "{bytes} bytes, crowded: {is_crowded}");
        }
    }

    #[test]
    fn others_rest_for_a_task_on_an_sql_thread_unless_its_database_is_greedy() {
        for is_greedy in [false, true] {
            let (allowance, crowd) = (Allowance::default(), Crowd::new(2));
            if is_greedy {
                allowance.overdraw();
            }
            drop(allowance.spend(&crowd));
            let mut is_first = false;
            crowd.note_served(|| std::mem::replace(&mut is_first, true));
            assert_eq!(is_first, is_greedy);
        }
    }
}
