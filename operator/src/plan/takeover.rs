//! A group whose databases a standby group has taken over.
//!
//! The takeover ends the group's incarnation. Members with disks of that incarnation never serve again, and
//! the operator keeps those disks, because they may hold writes that were not archived. A voter with an empty
//! disk starts the next incarnation, an empty group, and the other members join it.

use super::health::first_report;
use super::notices::{Notice, normal, warning};
use super::observed::{ClaimSeen, Observed, PodProblemKind};
use super::status::Report;
use super::view::{Entry, Fate};
use orion_api::admin::ProblemKind;
use orion_crds::condition::{Status, find};
use orion_crds::group::{ReplicationGroupStatus, Role, Takeover, condition, reason};
use orion_plan::{Finding, Seen, unix_ms};

/// The last takeover of the group. The status remembers it after the other group has stopped reporting it.
pub(super) fn last(observed: &Observed) -> Option<&Takeover> {
    let recorded = observed
        .group
        .status
        .as_ref()
        .and_then(|status| status.takeover.as_ref());
    let known = observed.failover.takeover.iter().chain(recorded);
    known.max_by_key(|takeover| takeover.incarnation)
}

/// The incarnation that the group last reported.
pub(super) fn incarnation(observed: &Observed) -> Option<i64> {
    let reported = observed
        .membership
        .known()
        .and_then(|known| i64::try_from(known.incarnation).ok());
    reported.or_else(|| observed.group.status.as_ref()?.incarnation)
}

/// Whether the group was taken over, and has not restarted since.
pub(super) fn has_ended(observed: &Observed) -> bool {
    last(observed).is_some_and(|takeover| incarnation(observed) <= Some(takeover.incarnation))
}

/// Whether the group has ended, and no node reports a membership that still counts.
pub(super) fn awaits_restart(observed: &Observed) -> bool {
    has_ended(observed) && observed.membership == Seen::Unknown
}

/// INVARIANT: the operator deletes no disk from before a takeover, whatever `onScaleDown` says. Tested by
/// `the_disks_of_a_group_that_was_taken_over_are_kept`.
pub(super) fn keeps(observed: &Observed, claim: &ClaimSeen) -> bool {
    let created = claim.created_at.and_then(|seconds| u64::try_from(seconds).ok());
    last(observed).is_some_and(|takeover| created <= Some(unix_ms(&takeover.time) / 1000))
}

/// Only a node that is configured as a voter starts an incarnation, and members that were added later are
/// not. If none is left, one member with an empty disk leaves, and its replacement is configured as a voter.
pub(super) fn make_room_for_a_voter(observed: &Observed, entries: &mut [Entry<'_>]) {
    if !awaits_restart(observed) {
        return;
    }
    let answers = |entry: &Entry<'_>| observed.answers.contains_key(entry.name);
    let has_old_disk = |entry: &Entry<'_>| match answers(entry) {
        true => entry
            .problems
            .iter()
            .any(|problem| problem.kind == ProblemKind::TakenOver),
        false => {
            let problem = entry.seen.pod.as_ref().and_then(|pod| pod.problem.as_ref());
            problem.is_some_and(|problem| problem.kind == PodProblemKind::GroupElsewhere)
        }
    };
    let is_usable = |entry: &Entry<'_>| {
        entry.fate == Fate::Stays && entry.wanted_role() == Role::Voter && !has_old_disk(entry)
    };
    if entries
        .iter()
        .any(|entry| is_usable(entry) && entry.seen.joins_as_voter)
    {
        return;
    }
    if let Some(empty) = entries
        .iter_mut()
        .find(|entry| is_usable(entry) && answers(entry))
    {
        empty.fate = Fate::Leaves;
    }
}

fn describe(takeover: &Takeover) -> String {
    let until = takeover.complete_until.as_ref();
    let until = until.map(|time| format!(", with every write acknowledged before {time}"));
    format!(
        "{} has taken over all databases{}",
        takeover.group.name,
        until.unwrap_or_default()
    )
}

/// The condition TakenOver. None if the group was never taken over.
pub(super) fn finding(report: &Report<'_>) -> Option<Finding> {
    let finding = |status, reason, message| Finding::new(condition::TAKEN_OVER, status, reason, message);
    let observed = report.observed;
    if let Some(message) = observed.failover.pair.replaced.clone() {
        return Some(finding(Status::True, reason::REPLACED, message));
    }
    let what = match last(observed) {
        Some(takeover) if !has_ended(observed) => {
            let message = format!("{}; this group has restarted without them", describe(takeover));
            return Some(finding(Status::False, reason::RESTARTED, message));
        }
        Some(takeover) => describe(takeover),
        None => first_report(report, &[ProblemKind::TakenOver], &[])?,
    };
    let message = format!(
        "{what}; old volumes may hold later writes: save them, then delete them and their pods to restart this group empty"
    );
    Some(finding(Status::True, reason::TAKEN_OVER, message))
}

/// The Events of a takeover, and of the restart that follows it.
pub(super) fn notices(before: &ReplicationGroupStatus, now: &ReplicationGroupStatus) -> Vec<Notice> {
    let has_restarted = |status: &ReplicationGroupStatus| {
        find(&status.conditions, condition::TAKEN_OVER).is_some_and(|taken| taken.reason == reason::RESTARTED)
    };
    let new = now.takeover.as_ref().filter(|_| now.takeover != before.takeover);
    let mut notices =
        Vec::from_iter(new.map(|takeover| warning(reason::TAKEN_OVER, "Failover", describe(takeover))));
    if has_restarted(now) && (new.is_some() || !has_restarted(before)) {
        let note = "the group has restarted without the databases that were taken over";
        notices.push(normal(reason::RESTARTED, "Failover", note));
    }
    notices
}
