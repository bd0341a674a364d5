//! What keeps a node from doing its part, for those who run it: what it knows already, so that nobody waits for the answer.

use super::{Hosted, Node};
use orion_api::admin::{Problem, ProblemKind};
use orion_storage::store::{Kind, Probe};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// What a start has to wait for anyway is no trouble yet.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Why this node is not settled in its group, and since when.
#[derive(Debug, Default)]
pub(super) struct Unsettled {
    why: Mutex<Option<(Instant, Problem)>>,
}

impl Unsettled {
    /// It is settled.
    pub(super) fn clear(&self) {
        *self.why.lock() = None;
    }

    /// It is not, because of this.
    pub(super) fn note(&self, problem: Problem) {
        let mut why = self.why.lock();
        let since = why.as_ref().map_or_else(Instant::now, |(since, _)| *since);
        *why = Some((since, problem));
    }

    fn problem(&self, now: Instant) -> Option<Problem> {
        let why = self.why.lock();
        let (since, problem) = why.as_ref()?;
        (now.saturating_duration_since(*since) >= TIMEOUT).then(|| problem.clone())
    }
}

impl Node {
    /// Reads a small object if the store was not asked for a while, or writes one where that failed: whoever watches an idle group hears
    /// the next time of an outage, or of its end. While all is well only the leader does. Tested by
    /// `an_idle_node_that_is_watched_says_an_outage_and_its_end` and `a_store_that_takes_no_writes_is_said_until_it_takes_one`.
    pub fn probe_store(&self, hosted: &Hosted) {
        let metrics = self.store().metrics();
        let is_of_interest = hosted.group.serves() || metrics.problem().is_some();
        let Some(due) = is_of_interest.then(|| metrics.take_probe()).flatten() else {
            return;
        };
        let (chains, group) = (hosted.chains.clone(), Arc::clone(&hosted.group));
        // The store's health notes the answer.
        let probe = async move {
            match due {
                Probe::Read => _ = chains.founder(&group.name, group.incarnation).await,
                Probe::Write => _ = group.write_probe().await,
            }
        };
        self.shared
            .tasks
            .spawn(self.shared.stop.clone().run_until_cancelled_owned(probe));
    }

    /// All that is known to be wrong here with a group.
    pub fn problems(&self, hosted: &Hosted) -> Vec<Problem> {
        // Without a leader it may be the log that has not said enough.
        let is_asked = !hosted.trusted.initialized() && hosted.group.leader().is_some();
        let unanswered = is_asked.then_some(Kind::Unavailable);
        let of_store = self
            .store()
            .metrics()
            .problem()
            .or(unanswered)
            .map(|kind| match kind {
                Kind::Denied => problem(
                    ProblemKind::ObjectStoreDenied,
                    "the object store refuses the credentials",
                ),
                _ => problem(ProblemKind::ObjectStoreUnavailable, Kind::Unavailable.describe()),
            });
        let snapshot_lacks_space = &hosted.group.catalog.snapshot_lacks_space;
        let of_disk = match (
            self.disk().is_writable(),
            snapshot_lacks_space.load(Ordering::Relaxed),
        ) {
            (false, _) => Some("the disk has no room for the log: nothing is written"),
            (true, true) => {
                Some("the disk has no room for a local snapshot: the log grows until there is one")
            }
            (true, false) => None,
        };
        let of_disk = of_disk.map(|message| problem(ProblemKind::DiskFull, message));
        let hangs = || {
            problem(
                ProblemKind::DiskHangs,
                "the disk does not answer: a write of the log does not end",
            )
        };
        let of_disk = of_disk.or_else(|| self.disk().hangs().then(hangs));
        let retired = hosted
            .group
            .retired()
            .map(|why| problem(ProblemKind::NotInGroup, why));
        let of_group = retired.or_else(|| hosted.unsettled.problem(Instant::now()));
        of_store.into_iter().chain(of_disk).chain(of_group).collect()
    }
}

fn problem(kind: ProblemKind, message: &str) -> Problem {
    Problem {
        kind,
        message: message.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_start_waits_for_is_trouble_only_when_it_lasts() {
        let (unsettled, now) = (Unsettled::default(), Instant::now());
        let why = problem(ProblemKind::NotInGroup, "nobody leads");
        unsettled.note(why.clone());
        assert_eq!(unsettled.problem(now), None);
        let other = problem(ProblemKind::GroupElsewhere, "begun by another one");
        unsettled.note(other.clone());
        let late = Instant::now() + TIMEOUT;
        assert_eq!(unsettled.problem(late), Some(other), "since it was not settled");
        unsettled.clear();
        assert_eq!(unsettled.problem(late), None);
    }
}
