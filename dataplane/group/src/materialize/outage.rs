//! When no database can be materialized, because the object store is away or no majority answers: one at a time is tried.
//!
//! Thousands that were each tried every two seconds made hundreds of requests and of lines in the log a second.
//!
//! INVARIANT: databases that fail for reasons of their own hold up others only until each has failed once: who has not failed is tried first, and one
//! success ends it. Tested by `who_has_not_failed_is_tried_first_and_ends_an_outage`.

use orion_api::DatabaseId;
use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

/// Databases that fail, with no success in between, before it is taken for an outage.
const FAILED_MIN: usize = 8;

/// Between two attempts during one.
const TRIALS_APART: Duration = Duration::from_millis(400);

/// Between two lines in the log.
const REPORTS_APART: Duration = Duration::from_secs(30);

/// What has failed.
#[derive(Debug, Default)]
pub(super) struct Outage {
    /// Those that have not succeeded since, with when each failed last, or had its trial: what that ends with may not be noted here.
    failed: HashMap<DatabaseId, Instant>,
    /// The first of those that failed since the last success of any.
    in_a_row: HashSet<DatabaseId>,
    tried: Option<Instant>,
    reported: Option<Instant>,
}

impl Outage {
    pub(super) fn is_on(&self) -> bool {
        self.in_a_row.len() >= FAILED_MIN
    }

    /// Whether its last attempt failed.
    pub(super) fn has_failed(&self, database: DatabaseId) -> bool {
        self.failed.contains_key(&database)
    }

    pub(super) fn succeeded(&mut self, database: DatabaseId) {
        self.failed.remove(&database);
        self.in_a_row.clear();
    }

    /// Notes a failure. True if it is to be logged.
    pub(super) fn failed(&mut self, database: DatabaseId, now: Instant) -> bool {
        let is_first = self.failed.insert(database, now).is_none();
        if !self.is_on() {
            self.in_a_row.insert(database);
        }
        (is_first && !self.is_on()) || is_time(&mut self.reported, REPORTS_APART, now)
    }

    /// Forgets those that have nothing to store any more.
    pub(super) fn retain(&mut self, is_dirty: impl Fn(DatabaseId) -> bool) {
        self.failed.retain(|database, _| is_dirty(*database));
    }

    /// Which of those that are `due` is to be tried now, if any: its position.
    pub(super) fn trial(
        &mut self,
        due: impl Iterator<Item = (usize, DatabaseId)>,
        now: Instant,
    ) -> Option<usize> {
        if !is_time(&mut self.tried, TRIALS_APART, now) {
            return None;
        }
        let (position, database) = due.min_by_key(|(_, database)| self.failed.get(database))?;
        self.failed.insert(database, now);
        Some(position)
    }
}

/// Whether `last` is long enough ago; then it is now.
fn is_time(last: &mut Option<Instant>, apart: Duration, now: Instant) -> bool {
    let is_time = last.is_none_or(|last| now >= last + apart);
    if is_time {
        *last = Some(now);
    }
    is_time
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_has_not_failed_is_tried_first_and_ends_an_outage() {
        let (mut outage, began) = (Outage::default(), Instant::now());
        let ids: Vec<DatabaseId> = (0..=FAILED_MIN).map(|_| DatabaseId::random()).collect();
        let later = |trials: u32| began + trials * TRIALS_APART;
        let logged = ids[..FAILED_MIN].iter().filter(|id| outage.failed(**id, began));
        assert_eq!(logged.count(), FAILED_MIN);
        assert!(outage.is_on() && !outage.failed(ids[0], later(1)));
        let due = || ids.iter().copied().enumerate();
        assert_eq!(outage.trial(due(), later(1)), Some(FAILED_MIN));
        assert_eq!(outage.trial(due(), later(1)), None);
        assert_eq!(
            outage.trial(due(), later(2)),
            Some(1),
            "then who failed longest ago"
        );
        assert_eq!(outage.trial(due(), later(3)), Some(2), "whatever became of that");
        assert!(outage.failed(ids[1], began + REPORTS_APART));
        outage.succeeded(ids[FAILED_MIN]);
        assert!(!outage.is_on());
        let again = began + REPORTS_APART;
        assert!((0..100).all(|_| !outage.failed(ids[0], again)), "it was said");
        assert!(!outage.is_on(), "one alone is none");
        assert_eq!(
            outage.trial(due(), again),
            Some(FAILED_MIN),
            "who failed is still known"
        );
    }
}
