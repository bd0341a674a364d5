//! Leadership transfer: the leader picks the fittest voter and hands over to it (Ongaro, "Consensus: bridging
//! theory and practice", 3.10).
//!
//! LIMIT: if the successor needs longer than an election timeout to persist its vote, the other voters assume
//! that it has failed, and any voter may win.

use super::Group;
use super::leadership::ANSWER;
use super::membership::{Metrics, is_majority, voters};
use orion_api::NodeId;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How long a successor has to take over.
const HAND_OVER: Duration = Duration::from_secs(2);

/// How long to wait for a running membership change. Adding a member includes a flush of the overlays.
const CHANGE: Duration = Duration::from_secs(5);

/// How long to wait for in-flight proposals to be applied.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);

/// How suitable a voter is as the next leader. The fields are in order of importance.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Fitness {
    has_disk_space: bool,
    /// Whether the voter has what was applied when the hand-over began. A lagging voter might time out.
    keeps_up: bool,
    /// `None` if the voter cannot reach the object store. A member that has just started has an empty cache.
    cached_bytes: Option<u64>,
    matched: u64,
}

impl Group {
    /// Hands leadership to the reachable voter with the highest [`Fitness`]. Returns whether it took over.
    pub async fn hand_over(self: &Arc<Group>) -> bool {
        self.hand_over_to(|_| true).await
    }

    /// Like [`Group::hand_over`], but considers only voters for which `may` returns true.
    ///
    /// INVARIANT: the hand-over runs to completion even if the caller stops waiting. If it stopped halfway,
    /// this node would stay leader without serving, and no other would be elected. Tested by
    /// `a_hand_over_completes_after_its_caller_leaves`.
    pub async fn hand_over_to(
        self: &Arc<Group>,
        may: impl Fn(NodeId) -> bool + Send + Sync + 'static,
    ) -> bool {
        let group = Arc::clone(self);
        let handing_over = tokio::spawn(async move { group.hand_over_to_one(may).await });
        handing_over.await.unwrap_or(false)
    }

    /// Whether a write must be refused because the disk is full. If so, wakes [`Group::wait_for_refusal`].
    pub fn refuses_for_full_disk(&self) -> bool {
        let is_full = !self.has_disk_space();
        if is_full {
            self.refused_for_full_disk.notify_one();
        }
        is_full
    }

    /// Waits until a write is refused for a full disk. Returns at once if one was since the last call.
    pub async fn wait_for_refusal(&self) {
        self.refused_for_full_disk.notified().await;
    }

    /// Hands over leadership if the disk is full. Such a leader refuses all writes but still sends
    /// heartbeats, so no election would replace it. Tested by
    /// `a_leader_with_a_full_disk_hands_over_to_a_majority_with_free_space`.
    ///
    /// A majority must have free space, because votes are written to disk. A failed election could leave the
    /// group without the leader that still serves strong reads.
    pub async fn hand_over_if_disk_full(self: &Arc<Group>) {
        if !self.serves() || self.has_disk_space() {
            return;
        }
        if is_majority(&self.metrics(), self.reachable_with_space().len()) && self.hand_over().await {
            tracing::warn!(group = %self.name, "the disk is full; handed leadership to another node");
        }
    }

    pub(super) fn is_peer_full(&self, node: NodeId) -> bool {
        self.peers.as_ref().is_some_and(|peers| peers.links.is_full(node))
    }

    /// INVARIANT: the voters do not change during a hand-over. If the successor lost its vote and no other
    /// voter were left, the group could never write again. Tested by
    /// `a_hand_over_beside_a_change_to_one_voter_leaves_a_group_that_writes`.
    async fn hand_over_to_one(&self, may: impl Fn(NodeId) -> bool + Sync) -> bool {
        let applied = self.applied_index();
        let Ok(_one) = tokio::time::timeout(CHANGE, self.changing_members.begin()).await else {
            return false;
        };
        self.wait_for_a_first_answer(&may).await;
        let with_store = self.successors_with_store(&may).await;
        let metrics = self.metrics();
        let (voters, reachable) = (voters(&metrics), self.reachable());
        let progress = metrics.replication.unwrap_or_default();
        let fittest = progress
            .into_iter()
            .filter(|(id, _)| voters.contains(id) && *id != self.node.0)
            .filter(|(id, _)| reachable.contains(&NodeId(*id)) && may(NodeId(*id)))
            .max_by_key(|(id, matched)| {
                let node = NodeId(*id);
                matched.map(|matched| Fitness {
                    has_disk_space: !self.is_peer_full(node),
                    keeps_up: matched.index >= applied.0,
                    cached_bytes: with_store.get(&node).copied(),
                    matched: matched.index,
                })
            });
        let Some((successor, Some(_))) = fittest else {
            return false;
        };
        // Stop accepting proposals and drain those in flight, so that no client gets an unknown outcome.
        self.leadership.give_away();
        self.wait_until_applied().await;
        if let Err(error) = self.raft.trigger().transfer_leader(successor).await {
            tracing::warn!(group = %self.name, %error, "leadership was not handed over");
            self.take_back().await;
            return false;
        }
        // Do not use `leader`: it changes slightly before the metrics that the caller may report.
        let is_other = |leader| leader != self.node.0;
        let is_taken = self.leadership.until(|now| now.leader.is_some_and(is_other));
        let taken =
            tokio::time::timeout(HAND_OVER, is_taken).await.is_ok() || self.learn_of(NodeId(successor)).await;
        if !taken {
            tracing::warn!(group = %self.name, "member {} did not take over", NodeId(successor));
            self.take_back().await;
        }
        taken
    }

    /// Waits for a candidate's first response. A new leader knows nothing about the voters outside the
    /// majority that elected it. Tested by
    /// `a_new_leader_hands_over_to_a_member_that_has_not_answered_it_yet`.
    async fn wait_for_a_first_answer(&self, may: &(impl Fn(NodeId) -> bool + Sync)) {
        let is_known = |metrics: &Metrics| {
            let (Some(answers), Some(progress)) = (&metrics.heartbeat, &metrics.replication) else {
                return true;
            };
            let has_answered = |id: &u64| {
                answers.get(id).is_some_and(Option::is_some) && progress.get(id).is_some_and(Option::is_some)
            };
            let mut wanted = voters(metrics);
            wanted.retain(|id| *id != self.node.0 && may(NodeId(*id)));
            wanted.is_empty() || wanted.iter().any(has_answered)
        };
        // A voter that has not responded by then is not a candidate.
        let _ = self
            .raft
            .wait(Some(ANSWER))
            .metrics(is_known, "a successor answers")
            .await;
    }

    /// Recovers from a failed hand-over by calling an election.
    ///
    /// After a transfer request, an openraft leader accepts no proposals for the rest of its term and ignores
    /// this call. It also stops its heartbeats, and campaigns after the election timeout if no other voter
    /// has won. So the call matters only for a node that has lost its term in the meantime.
    ///
    /// INVARIANT: the election uses a pre-vote, because the successor may only be slow. Tested by
    /// `a_hand_over_on_slow_disks_takes_one_term`.
    async fn take_back(&self) {
        self.leadership.take_back();
        if let Err(error) = self.raft.trigger().elect(true).await {
            tracing::error!(group = %self.name, %error, "could not start an election after a failed hand-over");
        }
    }

    async fn wait_until_applied(&self) {
        let applied = self.wait_applied(|| self.log.proposals().load(Ordering::Relaxed) == 0);
        if tokio::time::timeout(DRAIN_TIMEOUT, applied).await.is_err() {
            tracing::warn!(group = %self.name, "handing over leadership while commits are still in flight");
        }
    }
}
