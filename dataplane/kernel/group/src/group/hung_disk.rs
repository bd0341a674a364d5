//! A leader whose disk hangs hands over leadership, if the disks of a majority still work.
//!
//! Such a leader still sends heartbeats, so no election would replace it. But each commit then needs all
//! other disks, and the leader cannot send entries to a lagging member.
//!
//! INVARIANT: if all disks hang, the leader stays. No voter could persist a vote, and the leader still serves
//! strong reads. So it first tests the other disks with a probe entry. Tested by
//! `a_leader_whose_disk_hangs_hands_over_leadership` and `where_all_disks_hang_the_leader_stays`.
//! LIMIT: if a second disk starts to hang during the hand-over, the group has no leader until one of the two
//! responds.
//! LIMIT: until its disk responds, the old leader forwards requests to its successor, even if that node is no
//! longer the leader.

use super::Group;
use super::membership::is_majority;
use orion_api::NodeId;
use orion_core::entry::{Archived, Kind, Proposal};
use orion_raft::log::HANG;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Within this time after a probe entry, a member whose disk hangs has reported it.
const TRIAL: Duration = HANG.saturating_add(Duration::from_secs(2));

impl Group {
    pub(super) fn disk_hangs(&self) -> bool {
        self.log.hangs_for() >= HANG
    }

    /// Watches the disk and hands over leadership when necessary. Never returns.
    pub async fn hand_over_if_disk_hangs(self: Arc<Group>) {
        loop {
            sleep(POLL_INTERVAL).await;
            let is_in_doubt = self.serves() && self.log.hangs_for() > POLL_INTERVAL;
            if is_in_doubt && self.only_this_disk_hangs().await && self.hand_over().await {
                tracing::warn!(group = %self.name, "the disk hangs; handed leadership to another node");
            }
        }
    }

    /// Whether, after a [`TRIAL`], this disk hangs while those of a majority do not. At least one member must
    /// have written the probe. A lagging member cannot.
    pub async fn only_this_disk_hangs(&self) -> bool {
        let wrote = self.those_that_write(TRIAL).await;
        if !self.disk_hangs() {
            return false;
        }
        // A disk that began to hang during the trial has not been reported yet, so probe again.
        let write = self.those_that_write(POLL_INTERVAL).await;
        let mut able = self.reachable_with_space();
        able.retain(|node| write.contains(node) || !wrote.contains(node));
        able.iter().any(|node| write.contains(node)) && is_majority(&self.metrics(), able.len())
    }

    /// Proposes a probe entry, and returns the members that have a new entry after `time`.
    async fn those_that_write(&self, time: Duration) -> Vec<NodeId> {
        let before = self.metrics().last_log_index;
        // The entry has no effect. If it is refused, no member's log grows.
        let _ = self.propose(Proposal::new(Kind::Archived(Archived { below: 0 })), |_| ());
        sleep(time).await;
        let members = self.metrics().replication.into_iter().flatten();
        let written = members.filter(|(_, matched)| matched.map(|id| id.index) > before);
        written.map(|(node, _)| NodeId(node)).collect()
    }

    /// Checks whether `successor` has replaced this node, and if so records it as the leader. Raft learns of
    /// that only after the vote is on this disk.
    pub(super) async fn learn_of(&self, successor: NodeId) -> bool {
        let Some(peers) = self.peers.as_ref().filter(|_| !self.log.hangs_for().is_zero()) else {
            return false;
        };
        let known = peers.links.ask_of(successor, &self.name).await;
        let leads = known.is_some_and(|group| group.leader == successor.0);
        if leads {
            self.leadership.note_successor(successor);
        }
        leads
    }
}
