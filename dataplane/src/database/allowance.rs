//! How much of the cores a database may have for long statements and for large bodies, results and commits before they rest for others.
//!
//! A heavy statement gives way by itself (`threads.rs`). But many things of a few milliseconds each fill the cores just as well, so what they
//! use is summed up by database, in a leaky bucket (Turner, "New directions in communications", 1986). A database that is *greedy* by
//! it is held back only for those that are not, and for heavy queries: alone it has all cores, and two of them do not wait for
//! each other.
//!
//! What is short is not counted: such requests take turns where they are served (`http/fair.rs`).

use super::crowd::{self, Crowd};
use super::moment::Moment;
use super::threads::HEAVY;
use crate::pause;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// CPU time that a database may have at once. In the long run it has its [part](Crowd::part) of the cores.
const BURST: Duration = Duration::from_millis(100);

/// LIMIT: of what is held against it, so that it is forgiven soon.
const LEVEL_MAX: Duration = BURST.saturating_mul(2);

/// About what a MiB of a body or of results costs on its way between the socket and SQLite. Measured: 2 to 4 ms.
const COST_OF_MIB: Duration = Duration::from_millis(3);

/// About what a MiB of a commit costs until it is merged into the base.
const COST_OF_MIB_WRITTEN: Duration = Duration::from_millis(20);

/// Bytes of a request's commit from which it is charged: as much work as a task that counts.
const WRITTEN_FROM: usize = 16 << 10;

/// Of one database.
///
/// It has no lock: event loops, Raft's thread and the writer must not wait for a thread that gives way to everybody.
#[derive(Debug)]
pub(super) struct Allowance {
    since: Instant,
    bucket: Bucket,
    /// Of large bodies and replies.
    transfers: Pace,
    /// INVARIANT: apart from those: all of the database's writes would wait for its readers' results. Tested by
    /// `commits_do_not_wait_behind_bodies_and_results`.
    commits: Pace,
    /// Tasks that are being paid for.
    runs: AtomicU32,
}

/// It leaks `part` seconds of CPU time a second.
#[derive(Debug, Default)]
struct Bucket {
    empty_at: Moment,
}

/// Lets things go on one after the other.
#[derive(Debug, Default)]
struct Pace {
    next_at: Moment,
}

/// Until this is dropped, what the thread uses is charged to the database, and it may have to rest.
pub(super) struct Spending<'a> {
    allowance: &'a Allowance,
    crowd: &'a Crowd,
    charged_most: Duration,
}

impl Allowance {
    pub(super) fn new() -> Allowance {
        Allowance {
            since: Instant::now(),
            bucket: Bucket::default(),
            transfers: Pace::default(),
            commits: Pace::default(),
            runs: AtomicU32::new(0),
        }
    }

    /// Whether the database's long tasks are to rest.
    pub(super) fn is_spent(&self, crowd: &Crowd) -> bool {
        self.is_greedy(crowd) && crowd.needs_room()
    }

    /// A short request of the database was served: large work rests for that, unless the database is greedy.
    pub(super) fn note_served(&self, crowd: &Crowd) {
        crowd.note_served(|| !self.is_greedy(crowd));
    }

    pub(super) fn is_greedy(&self, crowd: &Crowd) -> bool {
        self.bucket.is_greedy(self.since.elapsed(), crowd.part())
    }

    /// On an SQL thread, for one task; with the writer's turn or without.
    pub(super) fn spend<'a>(&'a self, crowd: &'a Crowd, holds_turn: bool) -> Spending<'a> {
        self.runs.fetch_add(1, Relaxed);
        crowd::begin_stints();
        Spending {
            allowance: self,
            crowd,
            // Beyond that a read rests by itself.
            charged_most: if holds_turn { LEVEL_MAX } else { HEAVY },
        }
    }

    /// Charges for a body or for results of so many bytes. Answers how long they are to wait, if at all; `most` at most.
    pub(super) fn pay_for(&self, bytes: u64, most: Duration, crowd: &Crowd) -> Option<Duration> {
        if bytes < pause::LARGE as u64 {
            return None;
        }
        self.pay(&self.transfers, cost(bytes, COST_OF_MIB), most, crowd)
    }

    /// The same for an entry of so many bytes, of which each request had about `each`; and how long the next one is to wait.
    pub(super) fn pay_for_written(
        &self,
        bytes: usize,
        each: usize,
        most: Duration,
        crowd: &Crowd,
    ) -> Option<Duration> {
        if each < WRITTEN_FROM {
            return None;
        }
        self.pay(
            &self.commits,
            cost(bytes as u64, COST_OF_MIB_WRITTEN),
            most,
            crowd,
        )
    }

    fn pay(&self, pace: &Pace, costs: Duration, most: Duration, crowd: &Crowd) -> Option<Duration> {
        let now = self.since.elapsed();
        self.bucket.fill(costs, now, crowd.part());
        if !self.bucket.is_greedy(now, crowd.part()) {
            return None;
        }
        let wait = pace.line_up(crowd.spacing(costs), most, now);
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
        let later = self.since.elapsed() + Duration::from_secs(3600);
        self.bucket.empty_at.replace(|_| later);
    }
}

impl Drop for Spending<'_> {
    fn drop(&mut self) {
        let (allowance, crowd, used) = (self.allowance, self.crowd, crowd::end_stints());
        if !used.is_zero() {
            let used = used.min(self.charged_most);
            allowance
                .bucket
                .fill(used, allowance.since.elapsed(), crowd.part());
        }
        if used < HEAVY {
            allowance.note_served(crowd);
        }
        allowance.runs.fetch_sub(1, Relaxed);
    }
}

impl Bucket {
    /// INVARIANT: a database that becomes greedy stays so for a while. At the edge its own short requests would count every other moment,
    /// and it would rest for them, and so stay at the edge. Tested by `a_burst_is_free_and_who_exceeds_it_is_greedy_for_a_while`.
    fn fill(&self, used: Duration, now: Duration, part: f64) {
        let (edge, full) = (edge_of_greed(now, part), now + LEVEL_MAX.div_f64(part));
        self.empty_at
            .replace(|was| match was.max(now) + used.div_f64(part) {
                at if was <= edge && at > edge => full,
                at => at.min(full),
            });
    }

    fn is_greedy(&self, now: Duration, part: f64) -> bool {
        self.empty_at.get() > edge_of_greed(now, part)
    }
}

impl Pace {
    /// How long until it is one's turn, which lasts for `spacing`. Where nobody needs the cores that is zero, and so is the wait.
    fn line_up(&self, spacing: Duration, most: Duration, now: Duration) -> Duration {
        let most = if spacing.is_zero() { Duration::ZERO } else { most };
        let wait = |next_at: Duration| next_at.saturating_sub(now).min(most);
        wait(self.next_at.replace(|at| now + wait(at) + spacing))
    }
}

fn cost(bytes: u64, of_mib: Duration) -> Duration {
    (of_mib / 1024).saturating_mul(u32::try_from(bytes >> 10).unwrap_or(u32::MAX))
}

/// A bucket that is not empty by then holds more than a burst.
fn edge_of_greed(now: Duration, part: f64) -> Duration {
    now + BURST.div_f64(part)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::work_for;
    use std::sync::Arc;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn a_database_is_greedy_while_long_tasks_take_more_than_its_part() {
        for (cores, each, every, expected) in [
            (2, 10 * MS, 90 * MS, false),
            (2, 10 * MS, 70 * MS, true),
            (16, 10 * MS, 11 * MS, false),
            (16, 10 * MS, 5 * MS, true),
        ] {
            let (bucket, mut now) = (Bucket::default(), Duration::ZERO);
            let part = Crowd::new(cores).part();
            for _ in 0..1000 {
                now += every;
                bucket.fill(each, now, part);
            }
            let case = format!("{each:?} every {every:?} on {cores} cores");
            assert_eq!(bucket.is_greedy(now, part), expected, "{case}");
            assert!(!bucket.is_greedy(now + 800 * MS, part), "forgiven: {case}");
        }
    }

    #[test]
    fn short_tasks_cost_nothing_and_heavy_reads_only_their_beginning() {
        crowd::enlist(Arc::default());
        for (works, holds_turn, costs) in [
            (Duration::ZERO, true, Duration::ZERO),
            (BURST + HEAVY, false, HEAVY),
            (BURST + HEAVY, true, LEVEL_MAX),
        ] {
            let (allowance, crowd) = (Allowance::new(), Crowd::new(2));
            let spending = allowance.spend(&crowd, holds_turn);
            work_for(works);
            crowd::end_stint(false);
            let before = allowance.since.elapsed();
            drop(spending);
            let level = |now| {
                allowance
                    .bucket
                    .empty_at
                    .get()
                    .saturating_sub(now)
                    .mul_f64(crowd.part())
            };
            let about = level(allowance.since.elapsed())..=level(before);
            assert!(about.contains(&costs), "{works:?}, {holds_turn}: {about:?}");
        }
    }

    #[test]
    fn a_burst_is_free_and_who_exceeds_it_is_greedy_for_a_while() {
        let (bucket, mut now) = (Bucket::default(), Duration::ZERO);
        let part = Crowd::new(2).part();
        for _ in 0..2 {
            for _ in 0..10 {
                bucket.fill(10 * MS, now, part);
            }
            assert!(!bucket.is_greedy(now, part));
            bucket.fill(MS, now, part);
            assert!(bucket.is_greedy(now + 700 * MS, part));
            // Quiet times are not saved up.
            now += Duration::from_secs(3600);
        }
    }

    #[test]
    fn large_bodies_go_one_after_the_other_but_never_wait_long() {
        let (pace, now) = (Pace::default(), 5 * MS);
        let waits =
            [400, 400, 400, 400, 400, 0, 400].map(|ms| pace.line_up(ms * MS, 1000 * MS, now).as_millis());
        assert_eq!(waits, [0, 400, 800, 1000, 1000, 0, 0]);
    }

    #[test]
    fn bytes_wait_only_if_they_are_many_and_others_need_the_cores() {
        for (bytes, is_crowded, expected) in [
            (8 << 20, true, true),
            (8 << 20, false, false),
            (63 << 10, true, false),
        ] {
            let (allowance, crowd) = (Allowance::new(), Crowd::new(2));
            crowd.stay_crowded(is_crowded);
            assert_eq!(allowance.pay_for(bytes, 1000 * MS, &crowd), None, "a burst");
            let waits = (0..10_000).any(|_| allowance.pay_for(bytes, 1000 * MS, &crowd).is_some());
            assert_eq!(waits, expected, "{bytes} bytes, crowded: {is_crowded}");
        }
    }

    #[test]
    fn commits_do_not_wait_behind_bodies_and_results() {
        let (allowance, crowd) = (Allowance::new(), Crowd::new(2));
        let (bytes, most) = (1 << 30, Duration::from_secs(3600));
        crowd.stay_crowded(true);
        allowance.pay_for(bytes as u64, most, &crowd);
        assert!(allowance.pay_for(bytes as u64, most, &crowd).is_some());
        assert_eq!(allowance.pay_for_written(bytes, bytes, most, &crowd), None);
        assert!(allowance.pay_for_written(bytes, bytes, most, &crowd).is_some());
    }

    #[test]
    fn others_rest_for_a_task_on_an_sql_thread_unless_its_database_is_greedy() {
        for is_greedy in [false, true] {
            let (allowance, crowd) = (Allowance::new(), Crowd::new(2));
            if is_greedy {
                allowance.overdraw();
            }
            drop(allowance.spend(&crowd, false));
            let mut is_first = false;
            crowd.note_served(|| std::mem::replace(&mut is_first, true));
            assert_eq!(is_first, is_greedy);
        }
    }
}
