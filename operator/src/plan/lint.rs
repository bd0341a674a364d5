//! An independent safety check of a group's plan.
//!
//! [`lint`] rejects actions that no plan may contain. It does not use the planner's views, so that it can
//! catch a bug in them. The tests run it on every plan. The operator runs it before it applies a plan, and
//! applies nothing of a plan that fails.

use super::action::{Action, Restart};
use super::observed::{Membership, Observed, PodSeen};
use super::takeover;
use crate::names::MemberName;
use orion_api::NodeId;
use orion_crds::group::{DeletionPolicy, Role};
use std::collections::BTreeSet;

/// What is wrong with the actions; nothing where all is well.
pub fn lint(observed: &Observed, actions: &[Action]) -> Vec<String> {
    let mut objections: Vec<String> = actions
        .iter()
        .filter_map(|action| one(observed, action))
        .collect();
    let restarts = actions
        .iter()
        .filter(|action| matches!(action, Action::RestartPod { .. }));
    if restarts.count() > 1 {
        objections.push("the plan restarts more than one pod".into());
    }
    let changes = actions.iter().filter(|action| {
        matches!(
            action,
            Action::ChangeRoles { .. } | Action::RemoveNode { .. } | Action::ChangeLeader { .. }
        )
    });
    if changes.count() > 1 {
        objections.push("the plan has more than one Raft membership change".into());
    }
    objections
}

fn one(observed: &Observed, action: &Action) -> Option<String> {
    match action {
        Action::CreateMember { member, .. } => create(observed, member),
        Action::RemoveNode { node } => {
            let known = observed.membership.known()?.members.get(node)?;
            known
                .votes
                .then(|| format!("the plan removes node {node}, which is still a voter"))
        }
        Action::ChangeRoles { roles } => {
            let membership = observed.membership.known();
            let Some(membership) = membership else {
                return Some("the plan changes roles while the membership is unknown".into());
            };
            let next = voters_after(membership, roles.iter().map(|(node, role)| (*node, *role)));
            if next.is_empty() {
                return Some("the plan leaves no voter".into());
            }
            (!has_majority(observed, membership, &next, None))
                .then(|| "the new voters would have no majority that is ready".into())
        }
        Action::DeleteMember { member } | Action::MarkClaim { member }
            if takeover::awaits_restart(observed) =>
        {
            let leaves = observed.members.get(member).is_some_and(|seen| seen.is_leaving);
            (!leaves)
                .then(|| format!("{member}: it is taken down after a takeover although it is not leaving"))
        }
        Action::DeleteMember { member } => gone_from_raft(observed, member, "its StatefulSet is deleted"),
        Action::MarkClaim { member } => gone_from_raft(observed, member, "its disk is marked for deletion"),
        Action::DeleteClaim { member } => {
            gone_from_raft(observed, member, "its disk is deleted").or_else(|| unmarked(observed, member))
        }
        Action::EndGroup => keeps_data(observed),
        Action::BindClaim { member } => keeps_data(observed).or_else(|| {
            let membership = observed.membership.known();
            let has_ended = membership.is_some_and(|membership| membership.has_ended);
            (!has_ended).then(|| {
                format!("{member}: its disk would be deleted with a group whose data has not been deleted")
            })
        }),
        Action::StartRecovery => recover(observed),
        Action::RestartPod { member, how, .. } => restart(observed, member, *how),
        Action::StopRecovery { .. }
        | Action::StartCheck
        | Action::StopCheck { .. }
        | Action::UpdateMember { .. }
        | Action::OrphanMember { .. }
        | Action::GrowClaim { .. }
        | Action::ChangeLeader { .. }
        | Action::LabelPod { .. } => None,
    }
}

fn create(observed: &Observed, member: &MemberName) -> Option<String> {
    let next = observed
        .group
        .status
        .as_ref()
        .and_then(|status| status.next_member)
        .unwrap_or(0);
    let is_known = observed.refused_members().any(|refused| refused == member)
        || observed.members.contains_key(member)
        || observed
            .membership
            .known()
            .is_some_and(|known| known.node_of(member).is_some());
    (member.number < next && !is_known).then(|| format!("the number of {member} was used before"))
}

fn recover(observed: &Observed) -> Option<String> {
    let runs = observed.members.values().any(|seen| seen.pod.is_some());
    (observed.group.has_begun() || runs)
        .then(|| "the plan recovers a group that has bootstrapped or has pods".into())
}

/// Why the group's data must stay.
fn keeps_data(observed: &Observed) -> Option<String> {
    let group = &observed.group;
    let is_asked = group.metadata.deletion_timestamp.is_some()
        && group.spec.deletion_policy == DeletionPolicy::Delete
        && observed.referring.is_empty();
    let is_empty = observed
        .databases
        .known()
        .is_some_and(|databases| databases.total == 0);
    (!is_asked || !is_empty)
        .then(|| "the plan deletes the group's data, which was not requested or is still in use".into())
}

fn unmarked(observed: &Observed, member: &MemberName) -> Option<String> {
    let claim = observed.members.get(member).and_then(|seen| seen.claim.as_ref());
    let is_to_go = claim.is_some_and(|claim| claim.is_to_go);
    (!is_to_go).then(|| {
        format!("{member}: its disk is deleted although it was not marked when the member was removed")
    })
}

fn gone_from_raft(observed: &Observed, member: &MemberName, what: &str) -> Option<String> {
    match observed.membership.known() {
        None => Some(format!("{member}: {what} while the Raft membership is unknown")),
        Some(membership) if membership.leader.is_none() => {
            Some(format!("{member}: {what} while the group has no leader"))
        }
        Some(membership) if membership.node_of(member).is_some() => {
            Some(format!("{member}: {what} while it is in Raft"))
        }
        Some(_) => None,
    }
}

fn restart(observed: &Observed, member: &MemberName, how: Restart) -> Option<String> {
    let pod = observed.members.get(member).and_then(|seen| seen.pod.as_ref())?;
    if how == Restart::Delete {
        return pod
            .is_running
            .then(|| format!("{member} runs and is deleted without an eviction"));
    }
    let Some(membership) = observed.membership.known() else {
        return Some(format!("{member} is restarted while the voters are unknown"));
    };
    let now: BTreeSet<NodeId> = voters_after(membership, []);
    let (node, _) = membership.node_of(member)?;
    if membership.leader == Some(node) && now.len() > 1 {
        return Some(format!(
            "{member} is restarted before it has transferred leadership"
        ));
    }
    let takes_away = now.contains(&node) && now.len() > 1 && pod.is_ready;
    (takes_away && !has_majority(observed, membership, &now, Some(member)))
        .then(|| format!("without {member} no majority of the voters is ready"))
}

fn voters_after(
    membership: &Membership,
    changes: impl IntoIterator<Item = (NodeId, Role)>,
) -> BTreeSet<NodeId> {
    let voting = membership.members.iter().filter(|(_, node)| node.votes);
    let mut voters: BTreeSet<NodeId> = voting.map(|(id, _)| *id).collect();
    for (node, role) in changes {
        match role {
            Role::Voter => drop(voters.insert(node)),
            Role::Learner | Role::ReadReplica => drop(voters.remove(&node)),
        }
    }
    voters
}

fn has_majority(
    observed: &Observed,
    membership: &Membership,
    voters: &BTreeSet<NodeId>,
    without: Option<&MemberName>,
) -> bool {
    let is_up = |node: &&NodeId| {
        let member = membership.members.get(node).and_then(|node| node.member.as_ref());
        let pod = member
            .filter(|member| Some(*member) != without)
            .and_then(|member| observed.members.get(member)?.pod.as_ref());
        pod.is_some_and(|pod: &PodSeen| pod.is_ready && !pod.is_terminating)
    };
    2 * voters.iter().filter(is_up).count() > voters.len()
}
