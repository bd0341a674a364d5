//! Plans rolling restarts. Pods whose template differs from their StatefulSet's are restarted one at a time,
//! the leader last.

use super::action::{Action, Restart};
use super::observed::Membership;
use super::view::{Entry, Fate};
use orion_crds::group::Role;

/// How the roll stands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Roll {
    /// All pods run what they should.
    Done,
    /// This is next.
    Next(Action),
    /// Something else must happen first.
    Waiting,
    /// A pod with the newest template does not become ready: the next one would not either.
    Halted {
        /// That pod's member.
        by: String,
    },
}

/// The next restart.
///
/// INVARIANT: a running pod is restarted only when all others are ready, the Raft membership is known and
/// settled, and there is a leader. An unready non-voter may also be restarted while others are in the same
/// state. A pod that is not running may be deleted at any time, unless it [keeps its
/// template](keeps_old_template), so a bad image can always be reverted. Tested by
/// `a_bad_image_halts_the_roll_and_can_be_taken_back` and `members_that_cannot_join_get_the_fixed_template`.
pub(super) fn step(entries: &[Entry<'_>], membership: Option<&Membership>, is_settled: bool) -> Roll {
    // Broken and outdated: nothing is taken away. Those that leave too: the others may need its vote to let
    // it go.
    let broken = entries
        .iter()
        .filter(|entry| entry.fate != Fate::Lost && is_outdated(entry))
        .find(|entry| {
            let is_broken = |pod: &super::PodSeen| !pod.is_running && !pod.is_terminating;
            entry
                .seen
                .pod
                .as_ref()
                .is_some_and(|pod| is_broken(pod) && !keeps_old_template(pod, entries))
        });
    if let Some(entry) = broken {
        return restart(entry, Restart::Delete);
    }
    let staying: Vec<&Entry<'_>> = entries.iter().filter(|entry| entry.fate == Fate::Stays).collect();
    let outdated: Vec<&&Entry<'_>> = staying.iter().filter(|entry| is_outdated(entry)).collect();
    if outdated.is_empty() {
        return Roll::Done;
    }
    // One that is ready outside of Raft serves a group of its own.
    let unready: Vec<&&Entry<'_>> = staying
        .iter()
        .filter(|entry| entry.seen.runs && (!entry.is_ready() || entry.node.is_none()))
        .collect();
    if let Some(entry) = unready.iter().find(|entry| is_failing(entry)) {
        return Roll::Halted {
            by: entry.name.to_string(),
        };
    }
    // A member that cannot reach the store is still ready, and the new template may be the cause. If the
    // outdated members cannot reach it either, the new template may be the fix.
    let lost_its_store = staying
        .iter()
        .any(|entry| entry.has_store_problem() && !is_outdated(entry));
    if lost_its_store && outdated.iter().any(|entry| !entry.has_store_problem()) {
        return Roll::Waiting;
    }
    let Some(membership) = membership.filter(|membership| membership.leader.is_some()) else {
        return Roll::Waiting;
    };
    // Those that run and are not ready, and have the old template: the new one may be their remedy.
    let may_be_cured = |entry: &&&Entry<'_>| {
        let has_begun = entry.seen.pod.as_ref().is_some_and(|pod| !pod.is_terminating);
        is_outdated(entry) && has_begun && (!entry.votes() || unready.len() == 1)
    };
    let candidates: Vec<&&Entry<'_>> = match unready.is_empty() {
        true if is_settled => outdated,
        false if unready.iter().all(may_be_cured) => unready.clone(),
        _ => return Roll::Waiting,
    };
    next(&staying, &candidates, membership)
}

/// Whether an outdated pod that is not running keeps its template, because that one is known to work and the
/// newest has only failed.
///
/// INVARIANT: a halted roll does not take down a second voter, even if that voter's container exits once.
/// Tested by `a_halted_roll_leaves_a_pod_that_restarts_alone`.
fn keeps_old_template(pod: &super::PodSeen, entries: &[Entry<'_>]) -> bool {
    let ready = || entries.iter().filter(|entry| entry.is_ready());
    let only_fails =
        |failing: &Entry<'_>| !ready().any(|entry| entry.name.set == failing.name.set && !is_outdated(entry));
    let own_works = pod.problem.is_none() || ready().any(is_outdated);
    own_works && entries.iter().any(|entry| is_failing(entry) && only_fails(entry))
}

fn next(staying: &[&Entry<'_>], candidates: &[&&Entry<'_>], membership: &Membership) -> Roll {
    let candidates: Vec<&&Entry<'_>> = candidates
        .iter()
        .filter(|entry| leaves_majority(entry, staying, membership))
        .copied()
        .collect();
    let follower = candidates
        .iter()
        .filter(|entry| !entry.leads(membership))
        .min_by_key(|entry| (entry.votes(), entry.name.number));
    if let Some(entry) = follower {
        return restart(entry, Restart::Evict);
    }
    let Some(leader) = candidates.first() else {
        return Roll::Waiting;
    };
    let successor = staying
        .iter()
        .filter(|entry| entry.name != leader.name && entry.votes() && entry.is_ready())
        .filter(|entry| entry.wanted_role() == Role::Voter)
        .min_by_key(|entry| entry.problems.len());
    match successor.and_then(|entry| entry.node) {
        Some((node, _)) => Roll::Next(Action::ChangeLeader { node }),
        // The only voter has no successor.
        None if membership.members.values().filter(|node| node.votes).count() == 1 => {
            restart(leader, Restart::Evict)
        }
        None => Roll::Waiting,
    }
}

/// Whether the ready voters are still a majority without this member. During a joint change the answer is no,
/// because the old voters are not reported. A group of one is always allowed.
fn leaves_majority(entry: &Entry<'_>, staying: &[&Entry<'_>], membership: &Membership) -> bool {
    let voters = membership.members.values().filter(|node| node.votes).count();
    let others = staying
        .iter()
        .filter(|other| other.name != entry.name && other.votes() && other.is_ready());
    // This applies to an unready voter too. If there is a leader although the ready voters are no majority,
    // that voter is needed.
    !entry.votes() || voters == 1 || (!membership.is_changing && 2 * others.count() > voters)
}

fn restart(entry: &Entry<'_>, how: Restart) -> Roll {
    match &entry.seen.pod {
        Some(pod) if !pod.is_terminating => Roll::Next(Action::RestartPod {
            member: entry.name.clone(),
            uid: pod.uid.clone(),
            how,
        }),
        _ => Roll::Waiting,
    }
}

/// Whether a member's pod has another template than its StatefulSet.
pub(super) fn is_outdated(entry: &Entry<'_>) -> bool {
    let pod = entry.seen.pod.as_ref();
    pod.is_some_and(|pod| pod.template != entry.seen.template && entry.seen.template.is_some())
}

/// Whether a pod has the newest template and does not run, for a reason that the kubelet names.
fn is_failing(entry: &Entry<'_>) -> bool {
    let pod = entry.seen.pod.as_ref();
    pod.is_some_and(|pod| {
        !pod.is_running && !pod.is_terminating && pod.problem.is_some() && !is_outdated(entry)
    })
}
