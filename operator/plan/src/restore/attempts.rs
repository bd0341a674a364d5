//! Remembers the last request of each restore between reconciles.
//!
//! A group reports a failure once, and the next request starts the job again. [`RestoreAttempts`] keeps the
//! failure until a retry is due. It also keeps the origin of a running job, so that a poll needs no lookup.

use super::{RestoreOutcome, RestoreSeen};
use crate::place::present_group;
use orion_crds::Database;
use orion_crds::reference::GroupRef;
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// A group cancels a job that is not polled for this long.
const JOB_IDLE_MAX: Duration = Duration::from_secs(120);

/// The recent attempts, by the uid of their object. Losing them causes only an early retry.
#[derive(Debug, Default)]
pub struct RestoreAttempts(Mutex<HashMap<String, Attempt>>);

#[derive(Debug)]
struct Attempt {
    seen: RestoreSeen,
    group: GroupRef,
    /// The generation that failed. None for a running job, which outlasts changes of the spec.
    generation: Option<i64>,
    until: Instant,
}

impl RestoreAttempts {
    /// Records the answer to a request.
    pub fn note(&self, database: &Database, seen: &RestoreSeen, now: Instant) {
        let (generation, kept) = match &seen.outcome {
            Some(RestoreOutcome::Progress(_)) => (None, JOB_IDLE_MAX),
            Some(failure) => (database.metadata.generation, failure.again()),
            None => return,
        };
        let attempt = Attempt {
            seen: seen.clone(),
            group: present_group(database),
            generation,
            until: now + kept,
        };
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, attempt| now < attempt.until);
        all.insert(database.metadata.uid.clone().unwrap_or_default(), attempt);
    }

    /// The running job or the recent failure of this object.
    ///
    /// INVARIANT: an origin counts only in the group that it was looked up for, because the group decides
    /// whose reports are trusted. Tested by `an_attempt_is_recalled_only_for_its_group_and_until_a_retry`.
    pub fn recall(&self, database: &Database, now: Instant) -> Option<RestoreSeen> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let attempt = all.get(database.metadata.uid.as_deref()?)?;
        let is_same_spec = attempt.generation.is_none() || attempt.generation == database.metadata.generation;
        let counts = now < attempt.until && attempt.group == present_group(database) && is_same_spec;
        counts.then(|| attempt.seen.clone())
    }
}
