//! Chooses the response to trust when the nodes of a group disagree.
//!
//! Members and disks are deleted based on the leader's response, but two kinds of node wrongly claim to be
//! the leader: a partitioned leader that has been replaced, and a node that bootstrapped its own group with
//! an empty disk and the wrong object store. [`authoritative_answer`] rules out both.

use orion_api::admin::{Group, ProblemKind, RaftState};

/// The index of the response to trust, if any comes from a member. `known` are the node ids in the group's
/// status.
///
/// INVARIANT: a leader is not trusted if one of its voters knows a successor. A group of unknown nodes is not
/// trusted unless a recovery created it. Tested by `a_leader_that_was_replaced_is_not_trusted` and
/// `a_group_of_unknown_nodes_is_not_trusted`.
pub fn authoritative_answer(answers: &[&Group], known: &[&str]) -> Option<usize> {
    let is_known = |group: &Group| {
        let mut members = group.members.iter();
        members.any(|member| known.contains(&member.node.to_string().as_str()))
    };
    let is_replaced = |group: &Group| {
        let votes = |node| {
            group
                .members
                .iter()
                .any(|member| member.votes && Some(member.node) == node)
        };
        answers
            .iter()
            .any(|other| other.term > group.term && other.leader.is_some() && votes(other.node))
    };
    let of_members = answers
        .iter()
        .enumerate()
        .filter(|(_, group)| !group.members.is_empty())
        // The membership of a group that was taken over has ended.
        .filter(|(_, group)| {
            !group
                .troubles
                .iter()
                .any(|problem| problem.kind == ProblemKind::TakenOver)
        })
        .filter(|(_, group)| known.is_empty() || is_known(group) || group.incarnation > 1);
    let best = of_members.max_by_key(|(_, group)| {
        let leads = group.state == RaftState::Leader && !is_replaced(group);
        (is_known(group), leads, group.term, group.last_log_index)
    });
    best.map(|(place, _)| place)
}

#[cfg(test)]
mod tests {
    use super::*;
    use orion_api::NodeId;
    use orion_api::admin::Role;
    use serde_json::json;

    /// Of a follower, or of `leader` itself.
    fn answer(node: u64, leader: u64, term: u64, voters: &[u64]) -> Group {
        let member =
            |id: &u64| json!({"node": NodeId(*id), "role": Role::Voter, "votes": true, "format_level": 1});
        let state = if node == leader {
            RaftState::Leader
        } else {
            RaftState::Follower
        };
        let group = json!({
            "name": "main", "incarnation": 1, "node": NodeId(node), "state": state, "term": term, "leader": NodeId(leader),
            "members": voters.iter().map(member).collect::<Vec<_>>(), "format_level": 1, "databases": 0,
            "last_log_index": 9, "committed_index": 9, "applied_index": 9, "snapshot_index": 0, "purged_index": 0,
        });
        serde_json::from_value(group).expect("a group")
    }

    #[test]
    fn a_leader_that_was_replaced_is_not_trusted() {
        let leader = answer(1, 1, 4, &[1, 2, 3]);
        assert_eq!(
            authoritative_answer(&[&leader, &answer(2, 1, 4, &[1, 2, 3])], &[]),
            Some(0)
        );
        assert_eq!(
            authoritative_answer(&[&leader, &answer(2, 3, 5, &[1, 2, 3])], &[]),
            Some(1)
        );
        let removed = answer(4, 3, 5, &[1, 2, 3, 4]);
        assert_eq!(authoritative_answer(&[&leader, &removed], &[]), Some(0));
    }

    #[test]
    fn a_leader_that_was_taken_over_yields_to_the_next_incarnation() {
        let mut old = answer(1, 1, 4, &[1, 2, 3]);
        old.troubles =
            serde_json::from_value(json!([{"kind": "taken_over", "message": ""}])).expect("a problem");
        let next = Group {
            incarnation: 2,
            ..answer(7, 7, 1, &[7])
        };
        let known = NodeId(1).to_string();
        assert_eq!(authoritative_answer(&[&old], &[&known]), None);
        assert_eq!(authoritative_answer(&[&old, &next], &[&known]), Some(1));
    }

    #[test]
    fn a_group_of_unknown_nodes_is_not_trusted() {
        let (follower, unknown_node) = (answer(2, 1, 4, &[1, 2, 3]), answer(7, 7, 9, &[7]));
        assert_eq!(
            authoritative_answer(&[&follower, &unknown_node], &[&NodeId(1).to_string()]),
            Some(0)
        );
        let known = NodeId(1).to_string();
        assert_eq!(authoritative_answer(&[&unknown_node], &[&known]), None);
        let recovered = Group {
            incarnation: 2,
            ..unknown_node
        };
        assert_eq!(authoritative_answer(&[&recovered], &[&known]), Some(0));
        assert_eq!(authoritative_answer(&[&answer(8, 0, 0, &[])], &[]), None);
    }
}
