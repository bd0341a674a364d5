//! Builds the parts of a group's status that describe its members: the leader, each member's state and the
//! quorum.

use super::status::Report;
use super::view::{Entry, Fate};
use crate::render::Context;
use orion_crds::condition::{Status, find};
use orion_crds::group::{Lag, Leader, Member, MemberState, Phase, Role, condition, reason};
use orion_plan::Finding;

/// Whether a follower is healthy according to itself and the leader, though the kubelet has not probed it
/// yet. A new voter votes that early. Counting it as missing would make a growing group appear to have lost
/// its quorum.
pub(super) fn is_arriving(report: &Report<'_>, entry: &Entry<'_>) -> bool {
    let observed = report.observed;
    let leads = observed
        .membership
        .known()
        .is_some_and(|membership| entry.leads(membership));
    let is_well = entry.has_pod() && observed.answers.get(entry.name).is_some_and(Vec::is_empty);
    is_well && !leads && entry.is_reachable() == Some(true)
}

/// Whether it did not serve yet, or not since it hibernated: then no majority is nothing that was lost.
pub(super) fn is_young(report: &Report<'_>) -> bool {
    let Some(before) = &report.observed.group.status else {
        return true;
    };
    let ready = find(&before.conditions, condition::READY);
    let waits = [
        reason::HIBERNATED,
        reason::WAITING_FOR_MEMBERS,
        reason::NOT_SUPPORTED,
    ];
    matches!(
        before.phase,
        None | Some(Phase::Pending | Phase::Bootstrapping | Phase::Recovering)
    ) || ready.is_some_and(|ready| waits.contains(&ready.reason.as_str()))
}

pub(super) fn quorum(report: &Report<'_>) -> Finding {
    let finding =
        |status, reason, message: String| Finding::new(condition::QUORUM_HEALTHY, status, reason, message);
    let Some(membership) = report.observed.membership.known() else {
        return finding(
            Status::Unknown,
            reason::UNKNOWN,
            "no node could be queried".into(),
        );
    };
    let voters = membership.members.values().filter(|node| node.votes).count();
    let ready = report
        .entries
        .iter()
        .filter(|entry| entry.votes() && (entry.is_ready() || is_arriving(report, entry)))
        .count();
    match membership.leader.is_some() && 2 * ready > voters {
        true => finding(
            Status::True,
            reason::AS_WISHED,
            format!("{ready} of {voters} voters are ready"),
        ),
        false if is_young(report) => finding(
            Status::False,
            reason::WAITING_FOR_MEMBERS,
            format!("{ready} of {voters} voters are ready so far"),
        ),
        false if 2 * ready > voters => finding(
            Status::False,
            reason::QUORUM_LOST,
            "the group has no leader; writes are unavailable".into(),
        ),
        false => finding(
            Status::False,
            reason::QUORUM_LOST,
            format!("{ready} of {voters} voters are ready; writes are unavailable"),
        ),
    }
}

pub(super) fn leader(report: &Report<'_>, context: &Context<'_>) -> Option<Leader> {
    let membership = report.observed.membership.known()?;
    let id = membership.leader?;
    let pod = membership.members.get(&id).and_then(|node| node.member.as_ref());
    Some(Leader {
        pod: pod.map(|member| member.pod(context.name())),
        node_id: Some(id.to_string()),
        term: i64::try_from(membership.term).ok(),
    })
}

pub(super) fn members(report: &Report<'_>, context: &Context<'_>) -> Vec<Member> {
    let is_known = report.observed.membership.known().is_some();
    let before = report.observed.group.status.as_ref();
    let member = |entry: &Entry<'_>| {
        let pod = entry.name.pod(context.name());
        // While no node answers, the member keeps its last known values.
        let old = before
            .and_then(|status| status.members.iter().find(|old| old.pod == pod))
            .filter(|_| !is_known);
        let node_id = entry.node.map(|(id, _)| id.to_string());
        Member {
            set: Some(entry.name.set.clone()),
            node_id: node_id.or_else(|| old.and_then(|old| old.node_id.clone())),
            role: entry
                .node
                .map(|(_, node)| role_now(node))
                .or(old.and_then(|old| old.role)),
            zone: entry.seen.pod.as_ref().and_then(|pod| pod.zone.clone()),
            state: Some(state(report, entry)),
            lag: Some(lag(entry)),
            version: entry.seen.pod.as_ref().and_then(|pod| pod.version.clone()),
            pod,
        }
    };
    report.entries.iter().take(64).map(member).collect()
}

pub(super) fn role_now(node: &super::RaftMember) -> Role {
    match (node.votes, node.role) {
        (true, _) => Role::Voter,
        // It is to vote and does not yet.
        (false, Role::Voter) => Role::Learner,
        (false, role) => role,
    }
}

fn lag(entry: &Entry<'_>) -> Lag {
    match entry.node.and_then(|(_, node)| node.is_caught_up) {
        Some(true) => Lag::None,
        Some(false) => Lag::Behind,
        None => Lag::Unknown,
    }
}

fn state(report: &Report<'_>, entry: &Entry<'_>) -> MemberState {
    let is_known = report.observed.membership.known().is_some();
    let is_stopped = entry.seen.has_statefulset && !entry.seen.runs;
    match (entry.fate, entry.node, entry.is_ready()) {
        (Fate::Lost, ..) => MemberState::Lost,
        (Fate::Leaves, ..) => MemberState::Leaving,
        (Fate::Stays, ..) if is_stopped && report.observed.group.spec.hibernated => MemberState::Hibernated,
        (Fate::Stays, ..) if is_stopped => MemberState::Fenced,
        (Fate::Stays, None, _) if is_known => MemberState::Joining,
        (Fate::Stays, Some((_, node)), true) if node.role == Role::Voter && !node.votes => {
            MemberState::CatchingUp
        }
        (Fate::Stays, _, true) => MemberState::Ready,
        (Fate::Stays, _, false) if is_arriving(report, entry) => MemberState::CatchingUp,
        (Fate::Stays, _, false) => MemberState::Unreachable,
    }
}

/// The version of all, if it is one.
pub(super) fn version(entries: &[Entry<'_>]) -> Option<String> {
    let mut versions = entries
        .iter()
        .filter_map(|entry| entry.seen.pod.as_ref().and_then(|pod| pod.version.as_ref()));
    let first = versions.next()?;
    versions.all(|version| version == first).then(|| first.clone())
}
