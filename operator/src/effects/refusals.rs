//! Remembers the actions that the API server refused in each group's last reconcile. The next plan reports
//! these [`Refusals`] and does not let other actions wait for them.

use crate::cache::ObjectKey;
use crate::plan::{Action, Refusal};
use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// After each restart the disruption budget is behind for a moment. What it refuses for longer a person must
/// hear.
const BUDGET: Duration = Duration::from_secs(30);

/// Of all groups.
#[derive(Default)]
pub(super) struct Refusals {
    kept: Mutex<HashMap<ObjectKey, Vec<Refusal>>>,
    /// Evictions that a disruption budget does not let pass, and since when.
    waiting: Mutex<HashMap<ObjectKey, (Action, Instant)>>,
}

impl Refusals {
    pub(super) fn of(&self, group: &ObjectKey) -> Vec<Refusal> {
        let kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        kept.get(group).cloned().unwrap_or_default()
    }

    /// A disruption budget does not let this pass now. A refusal once that lasts.
    pub(super) fn wait(&self, group: &ObjectKey, action: &Action, why: &str) -> Option<Refusal> {
        let mut waiting = self.waiting();
        let known = waiting.get(group).filter(|(known, _)| known == action);
        let since = known.map_or_else(Instant::now, |(_, since)| *since);
        waiting.insert(group.clone(), (action.clone(), since));
        (since.elapsed() >= BUDGET).then(|| Refusal {
            action: action.clone(),
            why: why.to_owned(),
        })
    }

    /// It passed, or is not to be done any more.
    pub(super) fn go_on(&self, group: &ObjectKey) {
        self.waiting().remove(group);
    }

    /// Whether something waits for a disruption budget.
    pub(super) fn waits(&self, group: &ObjectKey) -> bool {
        self.waiting().contains_key(group)
    }

    fn waiting(&self) -> MutexGuard<'_, HashMap<ObjectKey, (Action, Instant)>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The group is gone.
    pub(super) fn forget(&self, group: &ObjectKey) {
        self.go_on(group);
        self.keep(group.clone(), Vec::new());
    }

    /// In the place of those before.
    pub(super) fn keep(&self, group: ObjectKey, refusals: Vec<Refusal>) {
        let mut kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        match refusals.is_empty() {
            true => drop(kept.remove(&group)),
            false => drop(kept.insert(group, refusals)),
        }
    }
}
