//! The work queue that decides which object is reconciled when.
//!
//! A [`Queue`] holds each object once, at the earliest requested time. An object is never reconciled twice
//! concurrently: a change during a reconcile queues it again. Objects are partitioned into lanes, such as one
//! per group.
//!
//! INVARIANT: among the objects that are due, the lane with the fewest running reconciles goes first. A group
//! whose object store is down needs ten seconds per Database, and the tokens of other groups would expire
//! behind it. Tested by `a_lane_whose_reconciles_hang_blocks_no_other`.

use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// After the first failure; each further one in a row doubles it.
const BACK_OFF: Duration = Duration::from_millis(500);

/// The longest time between two attempts.
const BACK_OFF_MAX: Duration = Duration::from_secs(30);

/// LIMIT: concurrent reconciles in one lane.
pub(super) const LANE_MAX: usize = 16;

/// The result of a reconcile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// Again then, at the latest.
    Again(Duration),
    /// It failed: again soon, and later each time.
    Failed,
    /// The object is gone.
    Gone,
}

/// Objects that wait.
pub(super) struct Queue<K> {
    inner: Mutex<Inner<K>>,
    changed: Notify,
}

struct Inner<K> {
    /// Those that have an object, by what their objects belong to.
    lanes: HashMap<Option<K>, Lane<K>>,
    places: HashMap<K, Place<K>>,
    next: u64,
}

struct Lane<K> {
    /// By time; the number keeps those of one time apart, and in order.
    due: BTreeMap<(Instant, u64), K>,
    running: usize,
}

impl<K> Lane<K> {
    fn is_empty(&self) -> bool {
        self.running == 0 && self.due.is_empty()
    }
}

struct Place<K> {
    lane: Option<K>,
    due: Option<(Instant, u64)>,
    is_running: bool,
    failures: u32,
}

impl<K> Default for Queue<K> {
    fn default() -> Queue<K> {
        let inner = Inner {
            lanes: HashMap::new(),
            places: HashMap::new(),
            next: 0,
        };
        Queue {
            inner: Mutex::new(inner),
            changed: Notify::new(),
        }
    }
}

impl<K: Clone + Eq + Hash> Queue<K> {
    fn lock(&self) -> MutexGuard<'_, Inner<K>> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues the object now. If `lane` is None, the object keeps its lane.
    pub(super) fn add(&self, key: K, lane: Option<K>) {
        self.lock().add(key, lane, Instant::now());
        self.changed.notify_one();
    }

    /// How many are due.
    pub(super) fn depth(&self) -> usize {
        let now = Instant::now();
        let due = |lane: &Lane<K>| lane.due.range(..(now, u64::MAX)).count();
        self.lock().lanes.values().map(due).sum()
    }

    /// Waits for the next one, and says how long its time had come.
    pub(super) async fn next(&self) -> (K, Duration) {
        loop {
            let changed = self.changed.notified();
            let time = match self.lock().take(Instant::now()) {
                Ok(taken) => return taken,
                Err(time) => time,
            };
            match time {
                None => changed.await,
                Some(time) => {
                    tokio::select! {
                        () = changed => {}
                        () = tokio::time::sleep_until(time.into()) => {}
                    }
                }
            }
        }
    }

    /// Records the end of a reconcile.
    pub(super) fn done(&self, key: &K, outcome: Outcome) {
        self.lock().done(key, outcome, Instant::now());
        self.changed.notify_one();
    }
}

impl<K: Clone + Eq + Hash> Inner<K> {
    fn add(&mut self, key: K, lane: Option<K>, time: Instant) {
        let place = self.places.entry(key.clone()).or_insert(Place {
            lane: None,
            due: None,
            is_running: false,
            failures: 0,
        });
        // What a Database owns may be listed before it, and one that is not made yet may be given another
        // group.
        if lane.is_some() && lane != place.lane && !place.is_running {
            let before = std::mem::replace(&mut place.lane, lane);
            if let Some((due, left)) = place.due.take().zip(self.lanes.get_mut(&before)) {
                left.due.remove(&due);
                if left.is_empty() {
                    self.lanes.remove(&before);
                }
            }
        }
        let lane = self.lanes.entry(place.lane.clone()).or_insert(Lane {
            due: BTreeMap::new(),
            running: 0,
        });
        if let Some(due) = place.due {
            if due.0 <= time {
                return;
            }
            lane.due.remove(&due);
        }
        let due = (time, self.next);
        self.next += 1;
        place.due = Some(due);
        // One that runs comes back when it is done.
        if !place.is_running {
            lane.due.insert(due, key);
        }
    }

    fn take(&mut self, now: Instant) -> Result<(K, Duration), Option<Instant>> {
        let open = self.lanes.values_mut().filter(|lane| lane.running < LANE_MAX);
        let firsts = open.filter_map(|lane| Some((*lane.due.first_key_value()?.0, lane)));
        // Where no time has come, the earliest.
        let first = firsts.min_by_key(|(due, lane)| (due.0.max(now), lane.running, *due));
        let Some(((time, _), lane)) = first else {
            return Err(None);
        };
        if time > now {
            return Err(Some(time));
        }
        let (_, key) = lane.due.pop_first().ok_or(None)?;
        lane.running += 1;
        if let Some(place) = self.places.get_mut(&key) {
            place.is_running = true;
            place.due = None;
        }
        Ok((key, now - time))
    }

    fn done(&mut self, key: &K, outcome: Outcome, now: Instant) {
        let Some(place) = self.places.get_mut(key) else {
            return;
        };
        let Some(lane) = self.lanes.get_mut(&place.lane) else {
            return;
        };
        lane.running -= 1;
        place.is_running = false;
        let asked = place.due;
        place.failures = match outcome {
            Outcome::Failed => place.failures.saturating_add(1),
            Outcome::Again(_) | Outcome::Gone => 0,
        };
        let again = match outcome {
            Outcome::Again(time) => Some(now + time),
            Outcome::Failed => Some(now + back_off(place.failures)),
            Outcome::Gone => None,
        };
        // What was asked for meanwhile does not shorten a back-off: it would be no back-off.
        let next = match (outcome, asked, again) {
            (Outcome::Failed, _, again) => again.map(|time| (time, self.next)),
            (_, Some(asked), Some(again)) if asked.0 > again => Some((again, self.next)),
            (_, Some(asked), _) => Some(asked),
            (_, None, again) => again.map(|time| (time, self.next)),
        };
        self.next += 1;
        place.due = next;
        if let Some(due) = next {
            lane.due.insert(due, key.clone());
            return;
        }
        if lane.is_empty() {
            self.lanes.remove(&place.lane);
        }
        self.places.remove(key);
    }
}

fn back_off(failures: u32) -> Duration {
    let factor = 2u32.saturating_pow(failures.saturating_sub(1).min(16));
    (BACK_OFF * factor).min(BACK_OFF_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn inner() -> (Inner<&'static str>, Instant) {
        let queue = Queue::default();
        (queue.inner.into_inner().expect("no panic"), Instant::now())
    }

    #[test]
    fn an_object_is_there_once_at_its_earliest_time() {
        let (mut queue, now) = inner();
        queue.add("a", None, now + 5 * SECOND);
        queue.add("b", None, now + SECOND);
        queue.add("a", None, now);
        queue.add("a", None, now + 9 * SECOND);
        assert_eq!(queue.take(now), Ok(("a", Duration::ZERO)));
        assert_eq!(queue.take(now), Err(Some(now + SECOND)));
        assert_eq!(queue.take(now + 3 * SECOND), Ok(("b", 2 * SECOND)));
        assert_eq!(queue.take(now + 3 * SECOND), Err(None), "both are reconciled");
    }

    #[test]
    fn a_change_during_a_reconcile_requeues_without_running_concurrently() {
        let (mut queue, now) = inner();
        queue.add("a", None, now);
        assert!(queue.take(now).is_ok());
        queue.add("a", None, now);
        assert_eq!(queue.take(now), Err(None));
        queue.done(&"a", Outcome::Again(60 * SECOND), now);
        assert_eq!(queue.take(now), Ok(("a", Duration::ZERO)));
        queue.done(&"a", Outcome::Again(60 * SECOND), now);
        assert_eq!(queue.take(now), Err(Some(now + 60 * SECOND)));
    }

    #[test]
    fn a_lane_whose_reconciles_hang_blocks_no_other() {
        let (mut queue, now) = (
            Queue::default().inner.into_inner().expect("no panic"),
            Instant::now(),
        );
        let (affected, healthy) = (Some(1000), Some(2000));
        (0..100).for_each(|key| queue.add(key, affected, now));
        let taken = Vec::from_iter(std::iter::from_fn(|| Some(queue.take(now).ok()?.0)));
        assert_eq!(taken, Vec::from_iter(0..LANE_MAX));
        let later = now + SECOND;
        queue.add(500, None, now);
        queue.add(500, affected, now);
        queue.add(500, healthy, later);
        assert_eq!((queue.take(now), queue.lanes.len()), (Err(Some(later)), 2));
        queue.done(&0, Outcome::Failed, later);
        assert_eq!(queue.take(later), Ok((500, Duration::ZERO)));
        assert_eq!(queue.take(later), Ok((LANE_MAX, SECOND)));
    }

    #[test]
    fn failures_in_a_row_wait_longer_each_time_and_a_success_ends_it() {
        let (mut queue, now) = inner();
        let mut waits = Vec::new();
        let mut time = now;
        queue.add("a", None, now);
        for _ in 0..8 {
            assert!(queue.take(time).is_ok());
            queue.add("a", None, time);
            queue.done(&"a", Outcome::Failed, time);
            let next = queue.take(time).expect_err("not yet").expect("later");
            waits.push((next - time).as_millis());
            time = next;
        }
        assert_eq!(waits, [500, 1000, 2000, 4000, 8000, 16_000, 30_000, 30_000]);
        assert!(queue.take(time).is_ok());
        queue.done(&"a", Outcome::Gone, time);
        assert!(
            queue.places.is_empty() && queue.lanes.is_empty(),
            "nothing is kept of what is gone"
        );
    }
}
