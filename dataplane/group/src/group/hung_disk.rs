//! A leader whose disk hangs makes way for a majority whose disks work.
//!
//! It still sends heartbeats, so nobody would replace it. But commits need all other disks, and a member that lags is sent nothing.
//!
//! INVARIANT: where disks hang together the leader stays: nobody could write down a vote, and it still answers strong reads. So the others
//! are given something to write first. Tested by `a_leader_whose_disk_hangs_makes_way` and `where_all_disks_hang_the_leader_stays`.
//! LIMIT: where a second disk begins to hang during the hand-over itself, nobody leads until one of them answers.
//! LIMIT: until its disk answers, it passes requests on to its successor, also if that one leads no more.

use super::Group;
use super::membership::is_majority;
use orion_api::NodeId;
use orion_core::entry::{Archived, Kind, Proposal};
use orion_raft::log::HANG;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// So long after they were sent an entry, members whose disks hang have said so.
const TRIAL: Duration = HANG.saturating_add(Duration::from_secs(2));

impl Group {
    pub(super) fn disk_hangs(&self) -> bool {
        self.log.hangs_for() >= HANG
    }

    /// Runs for ever.
    pub async fn hand_over_if_disk_hangs(self: Arc<Group>) {
        loop {
            sleep(POLL_INTERVAL).await;
            let is_in_doubt = self.serves() && self.log.hangs_for() > POLL_INTERVAL;
            if is_in_doubt && self.only_this_disk_hangs().await && self.hand_over().await {
                tracing::warn!(group = %self.name, "the disk hangs: another node leads now");
            }
        }
    }

    /// Whether, after a [`TRIAL`], this disk hangs and those of a majority do not. One has shown it; one that lags cannot.
    pub async fn only_this_disk_hangs(&self) -> bool {
        let wrote = self.those_that_write(TRIAL).await;
        if !self.disk_hangs() {
            return false;
        }
        // One that has begun to hang since has not said so yet.
        let write = self.those_that_write(POLL_INTERVAL).await;
        let mut able = self.reachable_with_space();
        able.retain(|node| write.contains(node) || !wrote.contains(node));
        able.iter().any(|node| write.contains(node)) && is_majority(&self.metrics(), able.len())
    }

    /// The members that have a new entry after so long.
    async fn those_that_write(&self, time: Duration) -> Vec<NodeId> {
        let before = self.metrics().last_log_index;
        // It says nothing. If it is refused, nobody has more than before.
        let _ = self.propose(Proposal::new(Kind::Archived(Archived { below: 0 })), |_| ());
        sleep(time).await;
        let members = self.metrics().replication.into_iter().flatten();
        let written = members.filter(|(_, matched)| matched.map(|id| id.index) > before);
        written.map(|(node, _)| NodeId(node)).collect()
    }

    /// Whether this node was replaced by `successor`, of which Raft hears nothing before the vote is on this disk. It is the leader from now on.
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
