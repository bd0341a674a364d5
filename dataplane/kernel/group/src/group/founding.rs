//! A new group takes no changes until a majority of its listed peers votes.
//!
//! One node founds a group as its only voter, and the others join it. With the peers A, B and C, the founder A
//! would otherwise acknowledge writes from one disk for as long as B and C stay away. So the founder marks its
//! own place in the first membership, and the leader removes the mark once enough voters have joined. The mark
//! is in the log, so it outlasts restarts and changes of the leader. It never returns, so an administrator can
//! shrink the group later. A recovered group is founded in the same way.
//!
//! The list may name read replicas. Each counts as a missing voter until it has joined in its role.
//!
//! INVARIANT: until then, the log gets only the entries that a leader writes for its own upkeep. Tested by
//! `a_new_group_takes_changes_only_when_a_majority_of_its_peers_votes`.

use super::encryption::Encryption;
use super::membership::Metrics;
use super::standby::Profile;
use super::{Error, Group, Pack, Setting};
use orion_api::NodeId;
use orion_api::admin::Role;
use orion_core::entry::{Kind, Proposal};
use orion_raft::raft::Place;
use std::collections::BTreeSet;

/// A new group has too few voters to take changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the group is new, and takes no changes until {needed} of its listed peers vote, but only {voters} can so far; start the other nodes, or correct `cluster.peers`"
)]
pub struct TooFewVoters {
    voters: usize,
    needed: usize,
}

/// The member that has the founder's mark.
pub(super) fn founder(metrics: &Metrics) -> Option<(NodeId, &Place)> {
    let mut members = metrics.membership_config.membership().nodes();
    let (id, place) = members.find(|(_, place)| place.is_founding)?;
    Some((NodeId(*id), place))
}

/// Whether no client waits for a proposal, and a group may need it before its other members join.
pub(super) fn is_upkeep(proposal: &Proposal) -> bool {
    (proposal.command.each().iter()).all(|command| match &command.kind {
        Some(Kind::SetObject(set)) => {
            [Pack::KIND, Profile::KIND, Encryption::KIND].contains(&set.kind.as_str())
        }
        Some(Kind::SetFormatLevel(_) | Kind::SetSigningKey(_) | Kind::Heartbeat(())) => true,
        Some(Kind::Materialized(_) | Kind::Unpin(_) | Kind::Archived(_)) => true,
        _ => false,
    })
}

impl Group {
    /// Sets the addresses of the nodes that are meant to be members, including this one.
    pub fn list_peers(&self, addresses: BTreeSet<String>) {
        *self.listed_peers.lock() = addresses;
    }

    /// Whether the founder's mark is still there. [`Group::end_change`] removes it when that is due.
    pub fn is_founding(&self) -> bool {
        self.leadership.is_founding()
    }

    /// Fails while the group is new and lacks voters.
    pub fn check_founded(&self) -> Result<(), TooFewVoters> {
        if !self.is_founding() {
            return Ok(());
        }
        let metrics = self.metrics();
        let membership = metrics.membership_config.membership();
        let mut may_vote = self.listed_peers.lock().clone();
        for (_, place) in membership.nodes().filter(|(_, place)| place.role != Role::Voter) {
            may_vote.remove(&place.address);
        }
        let needed = may_vote.len() / 2 + 1;
        // During a change of the voters, the smaller set counts.
        let voters = membership.get_joint_config().iter().map(BTreeSet::len).min();
        match voters.filter(|voters| *voters < needed) {
            Some(voters) => Err(TooFewVoters { voters, needed }),
            None => Ok(()),
        }
    }

    /// On the leader: removes the founder's mark if there are enough voters. The caller holds the membership
    /// lock.
    pub(super) async fn end_founding(&self) -> Result<(), Error> {
        let metrics = self.metrics();
        let is_due = self.is_founding() && self.check_founded().is_ok();
        let Some((member, place)) = founder(&metrics).filter(|_| is_due) else {
            return Ok(());
        };
        let place = Place {
            is_founding: false,
            ..place.clone()
        };
        self.set_place(member, place).await
    }
}
