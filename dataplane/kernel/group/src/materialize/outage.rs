//! Limits retries when no database can be materialized, because the object store or the quorum is
//! unreachable.
//!
//! Retrying thousands of databases every two seconds would cause hundreds of requests and log lines per
//! second. So during an [`Outage`] the scheduler tries one database at a time.
//!
//! INVARIANT: databases that fail for their own reasons delay others only until each has failed once. A
//! database that has not failed is tried first, and one success ends the outage. Tested by
//! `a_database_that_has_not_failed_is_tried_first_and_ends_an_outage`.

use orion_api::DatabaseId;
use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

/// How many databases must fail, with no success in between, to count as an outage.
const FAILED_MIN: usize = 8;

/// The interval between attempts during an outage.
const TRIALS_APART: Duration = Duration::from_millis(400);

/// The interval between log lines during an outage.
const REPORTS_APART: Duration = Duration::from_secs(30);

/// Tracks failed materializations.
#[derive(Debug, Default)]
pub(super) struct Outage {
    /// The databases that have not succeeded since they failed, with the time of the last failure or trial.
    /// The start of a trial counts, because its result may never be recorded here.
    failed: HashMap<DatabaseId, Instant>,
    /// The first databases that failed since the last success of any database.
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

    /// Returns the position in `due` of the database to try now, if any.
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

/// Whether `last` is at least `apart` ago. If so, sets it to `now`.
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
    fn a_database_that_has_not_failed_is_tried_first_and_ends_an_outage() {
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
