//! [`Cleanups`] decides when the leader runs [`tidy`](super::job::tidy) on a base.
//!
//! There is one rule: a base is cleaned up once this leader has seen it at the same version for a while. That
//! covers the end of a period of writes, an import, a move, a rebuild, a restart and an election alike. Each
//! cleanup reports whether another is needed, and when. A new leader needs no state from the previous one,
//! because a cleanup starts from what the object store has.
//!
//! A base that has changed under this leader goes first. The others are *surveyed* in the order of their ids,
//! from a point that advances with the wall clock, so a new leader continues about where the last one was.
//!
//! INVARIANT: a base without garbage costs each leader one listing and no write. Tested by
//! `a_new_leader_lists_each_clean_base_once_at_a_limited_rate`.
//! LIMIT: no base is cleaned up in a group whose leaders never last for the delay.

use super::job::Left;
use crate::group::{Catalog, Database};
use orion_api::{DatabaseId, Epoch, Version};
use orion_core::clock::now_ms;
use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The time between the starts of two cleanups in a group of up to 9,000 bases.
const STARTS_APART: Duration = Duration::from_millis(400);

/// In a larger group they start more often, so that all bases can be visited in this time.
const ROUND: Duration = Duration::from_secs(3600);

/// The longest time between two scans of the catalog.
const SCANS_APART: Duration = Duration::from_secs(60);

/// This many cleanups are enough for a merge, a new checkpoint and the collections after each. If a base
/// needs more, something is failing, and the delay doubles each time.
const ROUNDS_EXPECTED: u32 = 6;

/// How often the delay doubles. With the default delay, it ends at a day and a half.
const DOUBLINGS_MAX: u32 = 7;

/// LIMIT: the merges of an unchanged base, in case they fail or free nothing. Each rewrites the whole base.
const MERGES_MAX: u32 = 3;

/// The cleanup schedule of a group's bases.
pub(super) struct Cleanups {
    delay: Duration,
    plans: HashMap<DatabaseId, Plan>,
    /// The databases that were due at the last scan. The last one is next.
    due: Vec<DatabaseId>,
    next_scan: Instant,
    next_start: Instant,
    /// The id at which this leader's survey begins, once it has scanned the catalog.
    survey_from: Option<u128>,
}

struct Plan {
    stored: Stored,
    /// `None` if the base is clean, or while its cleanup runs.
    at: Option<Instant>,
    /// The cleanups in a row that have left something to do.
    rounds: u32,
    merges: u32,
    /// Whether the base is as this leader found it, and has not been visited.
    is_survey: bool,
}

/// Identifies the content of a base. A cleanup does not change it, even if it replaces the checkpoint.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Stored {
    epoch: Epoch,
    base: Epoch,
    version: Version,
}

impl Stored {
    fn of(database: &Database) -> Option<Stored> {
        let checkpoint = database.published.load().checkpoint.as_deref().copied()?;
        (database.is_maintained() && !checkpoint.is_packed()).then_some(Stored {
            epoch: database.epoch,
            base: checkpoint.epoch,
            version: checkpoint.version,
        })
    }
}

impl Cleanups {
    /// `delay` must be at least the time for which readers may use a replaced checkpoint.
    pub(super) fn new(delay: Duration) -> Cleanups {
        Cleanups {
            delay,
            plans: HashMap::new(),
            due: Vec::new(),
            next_scan: Instant::now(),
            next_start: Instant::now(),
            survey_from: None,
        }
    }

    /// Forgets all plans, because another leader may change the bases.
    pub(super) fn clear(&mut self) {
        *self = Cleanups::new(self.delay);
    }

    /// Returns a database whose cleanup is to start now. The caller reports the result to
    /// [`Cleanups::ended`].
    pub(super) fn next(
        &mut self,
        catalog: &Catalog,
        is_in_use: impl Fn(DatabaseId) -> bool,
        now: Instant,
    ) -> Option<Arc<Database>> {
        if now >= self.next_scan {
            self.scan(catalog, now);
        }
        while now >= self.next_start {
            let id = self.due.pop()?;
            if let (Some(plan), Some(database)) = (self.plans.get_mut(&id), catalog.maintained(id))
                && Stored::of(&database) == Some(plan.stored)
                && !is_in_use(id)
            {
                (plan.at, plan.is_survey) = (None, false);
                self.next_start = self.next_start_after(now);
                return Some(database);
            }
        }
        None
    }

    fn next_start_after(&self, now: Instant) -> Instant {
        let apart = ROUND / self.plans.len().max(1) as u32;
        match apart < STARTS_APART {
            // The scheduler polls only twice a second, so several may start in one poll.
            true => self.next_start.max(now.checked_sub(STARTS_APART).unwrap_or(now)) + apart,
            false => now + STARTS_APART,
        }
    }

    fn scan(&mut self, catalog: &Catalog, now: Instant) {
        self.next_scan = now + SCANS_APART.min(self.delay / 4);
        let (mut before, mut due) = (std::mem::take(&mut self.plans), Vec::new());
        let is_survey = self.survey_from.is_none();
        let from = *self.survey_from.get_or_insert_with(|| survey_point(now_ms()));
        for database in catalog.all().into_iter().chain(catalog.all_followed()) {
            let Some(stored) = Stored::of(&database) else {
                continue;
            };
            let unchanged = before.remove(&database.id).filter(|plan| plan.stored == stored);
            let plan = unchanged.unwrap_or(Plan {
                stored,
                at: now.checked_add(self.delay),
                rounds: 0,
                merges: 0,
                is_survey,
            });
            let position = u128::from_be_bytes(*database.id.as_bytes()).wrapping_sub(from);
            due.extend(
                plan.at
                    .filter(|at| *at <= now)
                    .map(|at| ((plan.is_survey, at, position), database.id)),
            );
            self.plans.insert(database.id, plan);
        }
        due.sort_by_key(|(rank, _)| Reverse(*rank));
        self.due = due.into_iter().map(|(_, id)| id).collect();
    }

    /// Plans the next cleanup of a database.
    pub(super) fn ended(&mut self, id: DatabaseId, left: Left, now: Instant) {
        let Some(plan) = self.plans.get_mut(&id) else {
            return;
        };
        let doublings = plan.rounds.saturating_sub(ROUNDS_EXPECTED).min(DOUBLINGS_MAX);
        let (rounds, delay) = match left {
            Left::Little => (0, None),
            Left::RestorePoints(expiry) => (0, Some(expiry)),
            Left::More | Left::Unmerged(_) => (plan.rounds + 1, self.delay.checked_mul(1 << doublings)),
        };
        (plan.rounds, plan.at) = (rounds, delay.and_then(|delay| now.checked_add(delay)));
    }

    /// Counts a merge that a cleanup has asked for, and returns whether it may run.
    pub(super) fn admit_merge(&mut self, id: DatabaseId) -> bool {
        self.plans.get_mut(&id).is_some_and(|plan| {
            plan.merges += 1;
            plan.merges <= MERGES_MAX
        })
    }
}

/// The point in the space of ids that a survey has reached at a time. It goes around once in a [`ROUND`].
fn survey_point(now_ms: u64) -> u128 {
    u128::MAX / ROUND.as_millis() * (u128::from(now_ms) % ROUND.as_millis())
}
