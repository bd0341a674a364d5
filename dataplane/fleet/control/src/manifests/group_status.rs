//! Computes the status of a ReplicationGroup without Kubernetes: the group's state, and how it differs from
//! the spec. Users start and stop the member processes themselves, so differences in membership are only
//! reported.

use orion_api::NodeId;
use orion_api::admin::{DrainStatus, Group, MOVE_FORMAT, Role as MemberRole};
use orion_crds::condition::Status;
use orion_crds::group::{Databases, Leader, Member, Phase, ReplicationGroupStatus, Role, condition, reason};
use orion_crds::{ReplicationGroup, group::MemberState};
use orion_plan::{
    Finding, Follower, Located, SettingsPlan, drain_finding, failover_finding, mode_finding, timed,
};
use std::collections::BTreeSet;

/// Most names of unmanaged databases that a status holds.
const SAMPLE_MAX: usize = 100;

/// What the leader knows of its group.
#[derive(Clone, Copy)]
pub(super) struct Observed<'a> {
    pub(super) group: &'a Group,
    /// The members that the leader can reach.
    pub(super) reached: &'a BTreeSet<NodeId>,
    /// How many databases the group has.
    pub(super) databases: usize,
    /// The names of those that no object manages.
    pub(super) unmanaged: &'a BTreeSet<String>,
    /// How its placement settings differ from the spec.
    pub(super) settings: &'a SettingsPlan,
    /// Its standby groups.
    pub(super) followers: &'a [Follower],
}

/// Computes the status from the spec and the observed state.
pub(super) fn status(object: &ReplicationGroup, observed: Observed<'_>, now: &str) -> ReplicationGroupStatus {
    let Observed {
        group,
        reached,
        databases,
        unmanaged,
        settings,
        followers,
    } = observed;
    let before = object.status.clone().unwrap_or_default();
    let generation = object.metadata.generation;
    let desired = |role: Role| -> u32 {
        let sets = object.spec.member_sets.iter().filter(|set| set.role == role);
        sets.map(|set| set.replicas).sum()
    };
    let there = |role: Role| {
        group
            .members
            .iter()
            .filter(|member| role_of(member) == role)
            .count()
    };
    let differences: Vec<String> = [Role::Voter, Role::Learner, Role::ReadReplica]
        .into_iter()
        .filter(|role| there(*role) != desired(*role) as usize)
        .map(|role| {
            format!(
                "the spec has {} of role {role:?}, but the group has {}",
                desired(role),
                there(role)
            )
        })
        .collect();
    let members: Vec<Member> = group.members.iter().map(|one| member(one, reached)).collect();
    let voters = group.members.iter().filter(|member| member.votes);
    let voters_ready = voters.filter(|voter| reached.contains(&voter.node)).count();
    let ready = readiness(group, &members);
    let located: Vec<Located> = group.members.iter().map(located).collect();
    let placed = match differences.is_empty() {
        true if let Some(finding) = mode_finding(&object.spec, &located) => finding,
        true => Finding::new(
            condition::PLACEMENT_SATISFIED,
            Status::True,
            reason::AS_WISHED,
            "the group has the members that the spec asks for",
        ),
        false => Finding::new(
            condition::PLACEMENT_SATISFIED,
            Status::False,
            reason::NOT_SUPPORTED,
            format!(
                "{}; without Kubernetes, start or stop the servers yourself and use `orion group`",
                differences.join(", ")
            ),
        ),
    };
    let drained = settings.is_draining.then(|| drain(group, databases));
    let is_draining = drained
        .as_ref()
        .is_some_and(|drained| drained.status != Status::True);
    let phase = match (
        group.leader,
        differences.is_empty() && ready.status == Status::True,
    ) {
        (None, _) => Phase::Failed,
        (Some(_), true) if is_draining => Phase::Draining,
        (Some(_), true) => Phase::Ready,
        (Some(_), false) => Phase::Degraded,
    };
    let failover = failover_finding(object, group.placement.as_ref(), &group.troubles, followers);
    let unsupported = (!settings.unsupported.is_empty()).then(|| {
        let message = format!("{}; the group serves without it", settings.unsupported.join("; "));
        Finding::new(
            condition::SPEC_SUPPORTED,
            Status::False,
            reason::NOT_SUPPORTED,
            message,
        )
    });
    let optional = [drained, unsupported, failover].into_iter().flatten();
    let mut findings: Vec<Finding> = [ready, placed].into_iter().chain(optional).collect();
    findings.extend(orion_plan::group_progress(&findings));
    let failing = findings.iter().find(|finding| finding.status == Status::False);
    let message = failing.map(|finding| orion_plan::shortened(&finding.message, 256));
    ReplicationGroupStatus {
        phase: Some(phase),
        observed_generation: generation,
        message,
        conditions: timed(findings, &before.conditions, generation, now),
        ready: Some(format!("{voters_ready}/{}", desired(Role::Voter))),
        leader: group.leader.map(|leader| Leader {
            pod: None,
            node_id: Some(leader.to_string()),
            term: i64::try_from(group.term).ok(),
        }),
        members,
        databases: Some(Databases {
            total: u32::try_from(databases).ok(),
            unmanaged: u32::try_from(unmanaged.len()).ok(),
            unmanaged_sample: unmanaged.iter().take(SAMPLE_MAX).cloned().collect(),
        }),
        version: Some(env!("CARGO_PKG_VERSION").to_owned()),
        format_version: Some(group.format_level),
        handled_drain: settings.handled_drain,
        ..before
    }
}

/// The condition Drained. The group reports no progress until it has taken the setting.
fn drain(group: &Group, databases: usize) -> Finding {
    let is_too_old = group.format_level < MOVE_FORMAT;
    drain_finding(&group.drain.clone().unwrap_or_else(|| DrainStatus {
        remaining: databases as u64,
        moving: 0,
        waiting: is_too_old.then(|| "the group's format level does not support moves".to_owned()),
    }))
}

fn readiness(group: &Group, members: &[Member]) -> Finding {
    let silent = members
        .iter()
        .filter(|member| member.state == Some(MemberState::Unreachable));
    let silent: Vec<&str> = silent.map(|member| member.pod.as_str()).collect();
    let (status, reason, message) = match (group.leader, silent.is_empty()) {
        (None, _) => (
            Status::False,
            reason::QUORUM_LOST,
            "the group has no leader".to_owned(),
        ),
        (Some(_), true) => (Status::True, reason::AS_WISHED, "the group is serving".to_owned()),
        (Some(_), false) => (
            Status::False,
            reason::MEMBERS_NOT_READY,
            format!("the leader cannot reach {}", silent.join(", ")),
        ),
    };
    Finding::new(condition::READY, status, reason, message)
}

fn role_of(member: &orion_api::admin::Member) -> Role {
    match (member.votes, member.role) {
        (true, _) => Role::Voter,
        (false, MemberRole::ReadReplica) => Role::ReadReplica,
        (false, MemberRole::Learner | MemberRole::Voter) => Role::Learner,
    }
}

fn name_of(member: &orion_api::admin::Member) -> String {
    member.address.clone().unwrap_or_else(|| member.node.to_string())
}

fn located(member: &orion_api::admin::Member) -> Located {
    Located {
        name: name_of(member),
        role: role_of(member),
        topology: member.topology.clone(),
    }
}

fn member(member: &orion_api::admin::Member, reached: &BTreeSet<NodeId>) -> Member {
    Member {
        pod: name_of(member),
        set: None,
        node_id: Some(member.node.to_string()),
        role: Some(role_of(member)),
        zone: None,
        state: Some(match member.votes || member.role != MemberRole::Voter {
            _ if !reached.contains(&member.node) => MemberState::Unreachable,
            true => MemberState::Ready,
            false => MemberState::Joining,
        }),
        lag: None,
        version: None,
    }
}
