//! Detects statements that keep running long after their time limit.
//!
//! SQLite checks for a timeout at backward jumps of its program and in its slow functions, and the allocator
//! checks on each call (`vfs/heap.rs` in `orion-sqlite`). Thousands of conversions of one large value, or one
//! pattern match of a Lua script, reach none of these. They cannot be interrupted, so they are isolated:
//!
//! 1. Work on an SQL thread is [`timed`]. After its time limit, the watchdog (`threads.rs`)
//!    [checks](Stopwatch::check) whether it still uses CPU. Waiting for the object store does not count.
//! 2. After [`CHECKS`] positive checks, the statement is *stuck*. Its client gets an error, and so do the
//!    clients that would wait behind it (`lane.rs`).
//! 3. Its thread is written off: it gets the lowest priority and is permanently replaced.
//!
//! The statement keeps its place in the lane, its heap, and the write lock if it holds it. So only its own
//! database is affected.
//!
//! Ending every such statement would need a process for each database. It keeps its slot in the lane so that
//! its database cannot create ever more stuck threads.

use super::lane::{Blockage, Dismissal, Lane};
use orion_api::DatabaseId;
use parking_lot::Mutex;
use std::cell::OnceCell;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// The overrun is divided into this many checks, so that a paused process is not considered stuck.
const CHECKS: u32 = 8;

/// A thread that uses this much CPU time between two checks is computing, not waiting.
const COMPUTES: Duration = Duration::from_millis(1);

thread_local! {
    /// On SQL threads only.
    static OWN: OnceCell<Arc<Stopwatch>> = const { OnceCell::new() };
}

/// Times the current task of one SQL thread. The watchdog reads it.
#[derive(Debug, Default)]
pub(super) struct Stopwatch(Mutex<Option<Begun>>);

/// The task that the thread is at.
#[derive(Debug)]
struct Begun {
    lane: Arc<Lane>,
    waiter: Option<oneshot::Sender<Dismissal>>,
    /// Its waiter was told that it is stuck, or would have been.
    is_dismissed: bool,
    has_committed: bool,
    run: Option<Run>,
}

/// What is [`timed`].
#[derive(Debug)]
struct Run {
    database: DatabaseId,
    check_at: Instant,
    check_interval: Duration,
    /// The thread's CPU time at the last check.
    used: Option<Duration>,
    /// Those that found it computing.
    checks: u32,
    stuck: Option<Blockage>,
}

/// As long as this lives, the thread's work has a time limit.
pub(super) struct Timed(());

/// Starts timing this thread's work for `database`. It is stuck if it computes for `overrun` beyond `time`.
pub(super) fn timed(database: DatabaseId, time: Duration, overrun: Duration) -> Timed {
    let run = Instant::now().checked_add(time).map(|check_at| Run {
        database,
        check_at,
        check_interval: overrun / CHECKS,
        used: None,
        checks: 0,
        stuck: None,
    });
    set_run(run);
    Timed(())
}

/// Lets the work that this thread is timing go on for at least `time`.
pub(super) fn prolong(time: Duration) {
    with_task(|task| {
        if let Some((run, until)) = task
            .and_then(|it| it.run.as_mut())
            .zip(Instant::now().checked_add(time))
        {
            run.check_at = run.check_at.max(until);
        }
    });
}

impl Drop for Timed {
    fn drop(&mut self) {
        set_run(None);
    }
}

fn set_run(run: Option<Run>) {
    with_task(|task| {
        if let Some(task) = task {
            task.run = run;
        }
    });
}

/// Runs `commit`, unless this thread's task was dismissed.
///
/// INVARIANT: a statement that was reported as not applied does not commit days later. The lock makes commit
/// and dismissal mutually exclusive. Tested by `a_stuck_statement_of_a_stream_commits_nothing`.
pub(super) fn unless_dismissed<T>(commit: impl FnOnce() -> T) -> Option<T> {
    with_task(|task| {
        if let Some(task) = task {
            if task.is_dismissed {
                return None;
            }
            task.has_committed = true;
        }
        Some(commit())
    })
}

/// Calls `work` with this thread's task, or with `None` on an event loop.
fn with_task<T>(work: impl FnOnce(Option<&mut Begun>) -> T) -> T {
    OWN.with(|own| match own.get() {
        Some(stopwatch) => work(stopwatch.0.lock().as_mut()),
        None => work(None),
    })
}

impl Stopwatch {
    /// It is this thread's from now on.
    pub(super) fn enlist(self: &Arc<Self>) {
        OWN.with(|own| drop(own.set(Arc::clone(self))));
    }

    /// Does `work`, which is a task of `lane` and does not panic.
    pub(super) fn during(
        &self,
        lane: &Arc<Lane>,
        waiter: Option<oneshot::Sender<Dismissal>>,
        work: impl FnOnce(),
    ) {
        *self.0.lock() = Some(Begun {
            lane: Arc::clone(lane),
            waiter,
            is_dismissed: false,
            has_committed: false,
            run: None,
        });
        work();
        *self.0.lock() = None;
    }

    /// The task's lane, if it is stuck. `used` is the thread's CPU time.
    pub(super) fn check(&self, now: Instant, used: impl FnOnce() -> Option<Duration>) -> Option<Arc<Lane>> {
        // Do not block: the thread may be preempted during a commit, and the caller holds the pool's lock.
        let mut task = self.0.try_lock()?;
        let task = task.as_mut()?;
        let run = task.run.as_mut().filter(|run| now >= run.check_at)?;
        if run.stuck.is_none() {
            if !run.overruns(now, used()?) {
                return None;
            }
            tracing::warn!(database = %run.database, "a statement is stuck and SQLite cannot interrupt it; abandoning its thread");
            run.stuck = Some(task.lane.block());
            task.dismiss();
        }
        Some(Arc::clone(&task.lane))
    }
}

impl Begun {
    /// A driver of a commit queue has no waiter: there the request's own ticket decides (`request.rs`).
    fn dismiss(&mut self) {
        let Some(waiter) = self.waiter.take() else { return };
        self.is_dismissed = true;
        let _ = waiter.send(match self.has_committed {
            true => Dismissal::StuckAfterCommit,
            false => Dismissal::Stuck,
        });
    }
}

impl Run {
    fn overruns(&mut self, now: Instant, used: Duration) -> bool {
        let before = self.used.replace(used);
        self.checks += u32::from(before.is_some_and(|before| used >= before + COMPUTES));
        self.check_at = now + self.check_interval;
        self.checks >= CHECKS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Returns the check at which a run with a limit of 30 s is found stuck. Each check is a time in seconds
    /// and the thread's CPU time in milliseconds.
    fn stuck_at(checks: impl IntoIterator<Item = (u32, u64)> + Send + 'static) -> Option<u32> {
        let find = move || {
            let (stopwatch, mut found) = (Arc::new(Stopwatch::default()), None);
            stopwatch.enlist();
            stopwatch.during(&Lane::new(1, 1), None, || {
                let _timed = timed(DatabaseId::from_bytes([1; 16]), 30 * SECOND, CHECKS * SECOND);
                let began = Instant::now();
                found = checks.into_iter().find(|(second, used)| {
                    let used = || Some(Duration::from_millis(*used));
                    stopwatch.check(began + *second * SECOND, used).is_some()
                });
            });
            found.map(|(second, _)| second)
        };
        std::thread::spawn(find).join().expect("no panic")
    }

    #[test]
    fn only_a_statement_that_keeps_computing_past_its_deadline_is_stuck() {
        let busy = |second: u32| (second, u64::from(second) * 1000);
        assert_eq!(stuck_at((0..100).map(busy)), Some(38));
        let waits = |second: u32| (second, u64::from(second.min(35)) * 1000);
        assert_eq!(stuck_at((0..100).map(waits)), None, "for the object store");
        let stood_still = [0, 1, 5000, 5001, 5002];
        assert_eq!(stuck_at(stood_still.map(busy)), None);
    }
}
