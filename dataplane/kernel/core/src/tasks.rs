//! [`Tasks`] owns the background tasks of a server, so that none outlives it. [`Duties`] owns those of one term of a
//! leader.

use futures::future::BoxFuture;
use std::collections::{HashMap, HashSet};
use std::hash::Hash;
use std::time::Duration;
use tokio::task::{self, JoinHandle, JoinSet};
use tokio::time::{Interval, MissedTickBehavior};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Ticks now, and then once in each period. After a pause, as of a virtual machine, it ticks only once. Tokio's
/// default would repeat the work for each period that was missed.
pub fn every(period: Duration) -> Interval {
    let mut ticks = tokio::time::interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

/// A set of tasks that end together. Clones refer to the same set.
#[derive(Clone, Debug)]
pub struct Tasks {
    tracker: TaskTracker,
    stop: CancellationToken,
}

impl Tasks {
    /// Creates an empty set, whose tasks end when `stop` is cancelled.
    pub fn new(stop: CancellationToken) -> Tasks {
        let tracker = TaskTracker::new();
        Tasks { tracker, stop }
    }

    /// The token that ends the tasks.
    pub fn stop_token(&self) -> &CancellationToken {
        &self.stop
    }

    /// Runs `work`, and drops it at the stop. The handle only tells when it has ended, and may be dropped.
    pub fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        let stop = self.stop.clone();
        self.spawn_to_its_end(async move {
            stop.run_until_cancelled(work).await;
        })
    }

    /// Runs `work`, which watches the [token](Tasks::stop_token) itself, and finishes what it has begun.
    pub fn spawn_to_its_end(&self, work: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        // Boxed, so that the runtime's task code is compiled once.
        self.spawn_boxed(Box::pin(work))
    }

    fn spawn_boxed(&self, work: std::pin::Pin<Box<dyn Future<Output = ()> + Send>>) -> JoinHandle<()> {
        self.tracker.spawn(work)
    }

    /// Stops the tasks, and waits until all have ended.
    pub async fn end(&self) {
        self.stop.cancel();
        self.tracker.close();
        self.tracker.wait().await;
    }
}

/// The pause after a duty has panicked, before it counts as ended.
const AFTER_PANIC: Duration = Duration::from_secs(1);

/// At most one task for each key. Dropping the set ends them.
pub struct Duties<K> {
    set: JoinSet<()>,
    keys: HashMap<task::Id, K>,
    running: HashSet<K>,
}

impl<K> Default for Duties<K> {
    fn default() -> Duties<K> {
        Duties {
            set: JoinSet::new(),
            keys: HashMap::new(),
            running: HashSet::new(),
        }
    }
}

impl<K: Copy + Eq + Hash> Duties<K> {
    /// Starts `work`, unless a task for `key` is running.
    pub fn ensure(&mut self, key: K, work: impl FnOnce() -> BoxFuture<'static, ()>) {
        if self.running.insert(key) {
            self.keys.insert(self.set.spawn(work()).id(), key);
        }
    }

    /// Waits for a task to end, and returns its key. It waits for ever if none runs, and is safe to cancel.
    pub async fn next_ended(&mut self) -> K {
        loop {
            let id = match self.set.join_next_with_id().await {
                Some(Ok((id, ()))) => id,
                Some(Err(error)) => {
                    tracing::error!(%error, "a leader's task has panicked, and is started again");
                    if let Some(key) = self.keys.remove(&error.id()) {
                        self.keys
                            .insert(self.set.spawn(tokio::time::sleep(AFTER_PANIC)).id(), key);
                    }
                    continue;
                }
                None => std::future::pending().await,
            };
            if let Some(key) = self.keys.remove(&id) {
                self.running.remove(&key);
                return key;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[tokio::test(start_paused = true)]
    async fn the_ticks_that_a_pause_has_missed_are_not_made_up_for() {
        let mut ticks = every(Duration::from_secs(1));
        tokio::time::advance(Duration::from_secs(3600)).await;
        ticks.tick().await;
        assert_eq!(ticks.tick().now_or_never(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_duty_runs_once_at_a_time_and_ends_late_after_a_panic() {
        let (mut duties, began) = (Duties::default(), tokio::time::Instant::now());
        duties.ensure(1, || async { panic!("in a test") }.boxed());
        duties.ensure(1, || unreachable!("it is running"));
        duties.ensure(2, || async {}.boxed());
        assert_eq!((duties.next_ended().await, began.elapsed()), (2, Duration::ZERO));
        assert_eq!((duties.next_ended().await, began.elapsed()), (1, AFTER_PANIC));
        duties.ensure(1, || async {}.boxed());
        assert_eq!(duties.next_ended().await, 1);
    }
}
