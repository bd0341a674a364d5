//! The planner's view of a group. An [`Entry`] joins a member's set, pod and Raft node, and its [`Fate`] says
//! whether the member stays, leaves or is lost.

use super::observed::{MemberSeen, Membership, Observed, PodProblemKind, PodSeen, RaftMember};
use super::takeover;
use crate::names::{self, MemberName};
use orion_api::NodeId;
use orion_api::admin::{Problem, ProblemKind};
use orion_crds::group::{AntiAffinity, Member, MemberSet, MemberState, Role};
use orion_plan::Seen;
use std::collections::BTreeSet;

/// A member with all that is known of it.
#[derive(Clone, Debug)]
pub(super) struct Entry<'a> {
    pub(super) name: &'a MemberName,
    pub(super) seen: &'a MemberSeen,
    /// Its set, if the spec still has it.
    pub(super) set: Option<&'a MemberSet>,
    /// Its node in Raft.
    pub(super) node: Option<(NodeId, &'a RaftMember)>,
    pub(super) fate: Fate,
    /// What its node says to be wrong with it.
    pub(super) problems: &'a [Problem],
}

/// What is to become of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// It belongs to the group.
    Stays,
    /// It is too many, or of a set that is gone.
    Leaves,
    /// Its disk or its machine is gone: another member takes its place.
    Lost,
}

impl Entry<'_> {
    /// The kubelet says so, and the leader nothing else: it misses a member that is cut off well before three
    /// probes have failed.
    pub(super) fn is_ready(&self) -> bool {
        let is_ready = |pod: &PodSeen| pod.is_ready && !pod.is_terminating;
        self.seen.pod.as_ref().is_some_and(is_ready) && self.is_reachable() != Some(false)
    }

    pub(super) fn is_reachable(&self) -> Option<bool> {
        self.node?.1.is_reachable
    }

    /// Its node says that the object store does not answer, or refuses it.
    pub(super) fn has_store_problem(&self) -> bool {
        self.problems.iter().any(is_of_store)
    }

    pub(super) fn has_pod(&self) -> bool {
        self.seen.pod.as_ref().is_some_and(|pod| !pod.is_terminating)
    }

    /// It is to go, and its StatefulSet may still make a pod for it.
    pub(super) fn awaits_take_down(&self) -> bool {
        self.fate != Fate::Stays && self.seen.has_statefulset && !self.seen.is_terminating
    }

    pub(super) fn votes(&self) -> bool {
        self.node.is_some_and(|(_, node)| node.votes)
    }

    pub(super) fn leads(&self, membership: &Membership) -> bool {
        self.node.is_some_and(|(id, _)| membership.leader == Some(id))
    }

    /// What its set wants it to be; what is to go stops voting.
    pub(super) fn wanted_role(&self) -> Role {
        match (self.fate, self.set) {
            (Fate::Stays, Some(set)) => set.role,
            _ => Role::Learner,
        }
    }

    /// Whether it could vote from now on, or does already.
    pub(super) fn can_vote(&self) -> bool {
        match self.node {
            Some((_, node)) if node.votes => true,
            Some((_, node)) => self.is_ready() && node.is_caught_up == Some(true),
            None => false,
        }
    }
}

/// Names in an annotation of the group, by commas.
pub(super) fn listed(observed: &Observed, annotation: &str) -> BTreeSet<String> {
    let annotations = observed.group.metadata.annotations.as_ref();
    let text = annotations
        .and_then(|all| all.get(annotation))
        .map_or("", String::as_str);
    let names = text.split(',').map(str::trim).filter(|name| !name.is_empty());
    names.map(str::to_owned).collect()
}

/// All members that have anything left of them, by name, each with its fate.
pub(super) fn entries(observed: &Observed) -> Vec<Entry<'_>> {
    let group = observed.group.metadata.name.as_deref().unwrap_or_default();
    let given_up = listed(observed, names::REPLACE);
    let membership = observed.membership.known();
    let sets = &observed.group.spec.member_sets;
    let mut entries: Vec<Entry<'_>> = observed
        .members
        .iter()
        .map(|(name, seen)| {
            let node = membership.and_then(|membership| membership.node_of(name));
            // INVARIANT: a silent machine costs a member its place only if a leader misses the member too.
            // Tested by `a_member_of_an_unreachable_machine_is_replaced_only_while_there_is_a_leader`.
            let is_missed = node.is_some_and(|(_, node)| node.is_reachable == Some(false));
            let is_lost = given_up.contains(&name.pod(group))
                || seen.machine_is_gone
                || ((seen.machine_is_overdue || is_shut_out(observed, name, seen)) && is_missed)
                || has_lost_its_disk(seen, node.is_some());
            Entry {
                problems: observed.answers.get(name).map_or(&[], Vec::as_slice),
                name,
                seen,
                set: sets.iter().find(|set| set.name == name.set),
                node,
                fate: if is_lost { Fate::Lost } else { Fate::Stays },
            }
        })
        .filter(|entry| is_member(observed, entry))
        .collect();
    choose_who_leaves(&mut entries, membership, sets);
    takeover::make_room_for_a_voter(observed, &mut entries);
    entries
}

/// What has no StatefulSet is a member only if Raft says so, or said so last: a disk that was kept on purpose
/// is none, nor a pod that is about to end. A node that was taken out of Raft never comes back in.
fn is_member(observed: &Observed, entry: &Entry<'_>) -> bool {
    if entry.seen.has_statefulset {
        return true;
    }
    match &observed.membership {
        Seen::Known(_) => entry.node.is_some(),
        Seen::Unknown => {
            let group = observed.group.metadata.name.as_deref().unwrap_or_default();
            let pod = entry.name.pod(group);
            let written = observed.group.status.iter().flat_map(|status| &status.members);
            let was_in: Vec<&Member> = written.filter(|member| member.node_id.is_some()).collect();
            let stays =
                |member: &&&Member| !matches!(member.state, Some(MemberState::Leaving | MemberState::Lost));
            // A leaving member may be out of Raft by now. Members that stay are restored first, and the first
            // to answer reports the voters. If none of them was ever in Raft, the leaving member holds the
            // only copy of the data, unless another group has taken that over.
            let has_others = was_in.iter().any(|member| stays(&member)) || takeover::awaits_restart(observed);
            let is_back = |member: &&Member| {
                member.pod == pod
                    && (stays(&member) || (!has_others && member.state == Some(MemberState::Leaving)))
            };
            entry.seen.claim.is_some() && was_in.iter().any(is_back)
        }
    }
}

/// The StatefulSet's controller makes the disk before the pod: a running pod without a disk is one whose disk
/// is deleted under it, and goes on until it ends. A member of Raft whose disk is not there any more is gone,
/// and one whose disk is being deleted will be with its pod: another one takes its place before.
fn has_lost_its_disk(seen: &MemberSeen, is_in_raft: bool) -> bool {
    match &seen.claim {
        Some(claim) => claim.is_lost || (claim.is_terminating && is_in_raft),
        None => is_in_raft && !seen.pod.as_ref().is_some_and(|pod| pod.is_running),
    }
}

/// Whether a member cannot be scheduled while another one runs on the machine of its disk. That happens if a
/// replacement has taken the machine, and the member then turned out to vote.
fn is_shut_out(observed: &Observed, name: &MemberName, seen: &MemberSeen) -> bool {
    let problem = seen.pod.as_ref().and_then(|pod| pod.problem.as_ref());
    let machine = seen.claim.as_ref().and_then(|claim| claim.machine.as_ref());
    let takes_machine = |(other, seen): (&MemberName, &MemberSeen)| {
        let is_there = |pod: &PodSeen| !pod.is_terminating && pod.machine.as_ref() == machine;
        other != name && !seen.is_leaving && seen.pod.as_ref().is_some_and(is_there)
    };
    let keeps_apart = |set: &MemberSet| set.name == name.set && set.anti_affinity == AntiAffinity::Required;
    problem.is_some_and(|problem| problem.kind == PodProblemKind::Unschedulable)
        && machine.is_some()
        && observed.group.spec.member_sets.iter().any(keeps_apart)
        && observed.members.iter().any(takes_machine)
}

/// Marks the surplus members. An earlier choice stands, unless the member is wanted again and still in Raft.
/// Otherwise the least useful members leave first, then those that share a zone or a machine with one that
/// stays, and the leader last.
fn choose_who_leaves(entries: &mut [Entry<'_>], membership: Option<&Membership>, sets: &[MemberSet]) {
    for entry in entries.iter_mut() {
        if entry.set.is_none() && entry.fate == Fate::Stays {
            entry.fate = Fate::Leaves;
        }
    }
    for set in sets {
        let is_like = |other: &MemberSet| other.name != set.name && other.role == set.role;
        let of_others = entries
            .iter()
            .filter(|entry| entry.fate == Fate::Stays && entry.set.is_some_and(is_like));
        let mut kept: Vec<&MemberSeen> = of_others.map(|entry| entry.seen).collect();
        let mut of_set: Vec<&mut Entry<'_>> = entries
            .iter_mut()
            .filter(|entry| entry.name.set == set.name && entry.fate == Fate::Stays)
            .collect();
        let has_left = |entry: &Entry<'_>| may_have_left(entry) || is_removed(entry, membership);
        for _ in 0..set.replicas {
            let candidates = of_set.iter().enumerate().filter(|(_, entry)| !has_left(entry));
            let best = candidates.min_by_key(|(_, entry)| {
                let leads = membership.is_some_and(|membership| entry.leads(membership));
                (
                    entry.seen.is_leaving,
                    !leads,
                    !entry.votes(),
                    // A leaving member's node may join Raft just as its StatefulSet is deleted, and the mark
                    // with it. If it came back, its replacement could already be on the machine of its disk.
                    !entry.seen.has_statefulset || entry.seen.is_terminating,
                    !entry.is_ready(),
                    neighbours(entry.seen, &kept, |pod| &pod.zone),
                    neighbours(entry.seen, &kept, |pod| &pod.machine),
                    entry.name.number,
                )
            });
            let Some((place, _)) = best else { break };
            kept.push(of_set.swap_remove(place).seen);
        }
        for entry in of_set {
            entry.fate = Fate::Leaves;
        }
    }
}

/// How many of the others are known to be in a member's place.
fn neighbours(member: &MemberSeen, others: &[&MemberSeen], place: fn(&PodSeen) -> &Option<String>) -> usize {
    let Some(its) = member.pod.as_ref().map(place).filter(|its| its.is_some()) else {
        return 0;
    };
    let pods = others.iter().filter_map(|other| other.pod.as_ref());
    pods.filter(|pod| place(pod) == its).count()
}

/// Whether the member's StatefulSet is being deleted permanently. That of a node in Raft is always recreated,
/// whether it was deleted for a new claim template or by a user.
fn is_removed(entry: &Entry<'_>, membership: Option<&Membership>) -> bool {
    entry.seen.is_terminating && membership.is_some() && entry.node.is_none()
}

/// A node that was removed from Raft never rejoins, so a leaving member can stay only while it is certainly
/// in Raft. An unknown membership counts as removed.
fn may_have_left(entry: &Entry<'_>) -> bool {
    entry.seen.is_leaving && entry.node.is_none()
}

/// The object store does not answer, or refuses the node.
pub(super) fn is_of_store(problem: &Problem) -> bool {
    matches!(
        problem.kind,
        ProblemKind::ObjectStoreUnavailable | ProblemKind::ObjectStoreDenied
    )
}
