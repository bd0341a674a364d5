//! Reports the problems of a node to its operators. Reports use only state that the node already has, so they
//! never wait for the network.

use super::{Hosted, Node, clock};
use orion_api::admin::{Problem, ProblemKind};
use orion_group::group;
use orion_storage::store::{Kind, Probe};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// How long a node may be unsettled before that is reported. A normal start also takes a moment.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Why this node is not settled in its group, and since when.
#[derive(Debug, Default)]
pub(super) struct Unsettled {
    why: Mutex<Option<(Instant, Problem)>>,
}

impl Unsettled {
    /// Records that the node is settled.
    pub(super) fn clear(&self) {
        *self.why.lock() = None;
    }

    /// Records why the node is not settled.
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
    /// Probes an idle object store, so that a later report shows the start or end of an outage. The probe
    /// reads a small object, or writes one if writes were failing. While the store is healthy, only the
    /// leader probes. Tested by `an_idle_node_that_is_watched_reports_an_outage_and_its_end` and
    /// `a_store_that_takes_no_writes_is_reported_until_it_takes_one`.
    pub fn probe_store(&self, hosted: &Hosted) {
        let metrics = self.store().metrics();
        let is_of_interest = hosted.group.serves() || metrics.problem().is_some();
        let Some(due) = is_of_interest.then(|| metrics.take_probe()).flatten() else {
            return;
        };
        let (chains, group) = (hosted.chains.clone(), Arc::clone(&hosted.group));
        // The store's health tracking records the result.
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

    /// Returns all known problems of a group on this node.
    pub fn problems(&self, hosted: &Hosted) -> Vec<Problem> {
        // Without a leader, the lineage check may be waiting for the log instead of the store.
        let is_asked =
            hosted.group.awaits_store() || (!hosted.trusted.initialized() && hosted.group.leader().is_some());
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
            (false, _) => Some("the disk has no space for the log: writes are refused"),
            (true, true) => {
                Some("the disk has no space for a local snapshot: the log grows until one can be written")
            }
            (true, false) => None,
        };
        let of_disk = of_disk.map(|message| problem(ProblemKind::DiskFull, message));
        let hangs = || {
            problem(
                ProblemKind::DiskHangs,
                "the disk is not responding: a write to the log hangs",
            )
        };
        let of_disk = of_disk.or_else(|| self.disk().hangs().then(hangs));
        let group = &hosted.group;
        let kind = match group.superseded().is_some_and(|it| it.successor.is_some()) {
            true => ProblemKind::TakenOver,
            false => ProblemKind::NotInGroup,
        };
        let retired = group.retired().map(|why| problem(kind, why));
        let retired = retired.or_else(|| {
            let successor = group.catalog.replaced_by()?.group;
            let message = format!(
                "group \"{successor}\" in another root has taken over; this group forwards its clients there; see \
                 docs/operate/two-clouds.md#the-way-back"
            );
            Some(problem(ProblemKind::Replaced, &message))
        });
        let of_lease = (group.serves() && !group.has_lease())
            .then(|| problem(ProblemKind::LeaseExpired, &group::Error::NoLease.to_string()));
        let of_group = retired.or_else(|| hosted.unsettled.problem(Instant::now()));
        let disagreement = self.store().clock().disagreement();
        let of_clock = disagreement.map(|it| problem(ProblemKind::ClockDisagrees, &clock::describe(it)));
        of_store
            .into_iter()
            .chain(of_disk)
            .chain(of_group)
            .chain(of_lease)
            .chain(of_clock)
            .collect()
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
    fn a_wait_at_startup_is_a_problem_only_when_it_lasts() {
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
