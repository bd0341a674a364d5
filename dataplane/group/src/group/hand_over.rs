//! A leader lets another voter lead (Ongaro, "Consensus: bridging theory and practice", 3.10).
//!
//! LIMIT: where the successor takes longer than an election time-out to write its vote, the others take it for dead, and any voter may win.

use super::Group;
use super::leadership::ANSWER;
use super::membership::{Metrics, is_majority, voters};
use orion_api::NodeId;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How long a successor has to take over.
const HAND_OVER: Duration = Duration::from_secs(2);

/// How long a change of members has to end. A newcomer's waits for overlays to be materialized.
const CHANGE: Duration = Duration::from_secs(5);

/// How long what was proposed has to be applied.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);

/// For leading next, what counts most first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Fitness {
    has_disk_space: bool,
    /// It has what was applied when the hand-over was asked for. One that lags might not take over in time.
    keeps_up: bool,
    /// None without the object store. A member that has just started has nothing cached.
    cached_bytes: Option<u64>,
    matched: u64,
}

impl Group {
    /// Lets the reachable voter lead that has the most [`Fitness`]; answers whether it does.
    pub async fn hand_over(self: &Arc<Group>) -> bool {
        self.hand_over_to(|_| true).await
    }

    /// The same, to one that `may`.
    ///
    /// INVARIANT: it goes to its end, also where whoever asked for it has left: half-way this node still leads and serves no
    /// more, and nobody would ever be elected in its place. Tested by `a_hand_over_that_nobody_waits_for_goes_to_its_end`.
    pub async fn hand_over_to(
        self: &Arc<Group>,
        may: impl Fn(NodeId) -> bool + Send + Sync + 'static,
    ) -> bool {
        let group = Arc::clone(self);
        let handing_over = tokio::spawn(async move { group.hand_over_to_one(may).await });
        handing_over.await.unwrap_or(false)
    }

    /// Whether a write is to be refused because the disk is full; if so, [`Group::wait_for_refusal`] ends.
    pub fn refuses_for_full_disk(&self) -> bool {
        let is_full = !self.has_disk_space();
        if is_full {
            self.refused_for_full_disk.notify_one();
        }
        is_full
    }

    /// Until a write is refused because the disk is full, or was since the last call.
    pub async fn wait_for_refusal(&self) {
        self.refused_for_full_disk.notified().await;
    }

    /// A full disk stops no heartbeat, so nobody would replace this leader, which refuses all writes. Tested by
    /// `a_leader_with_a_full_disk_makes_way_for_a_majority_with_room`.
    ///
    /// Only where a majority has room: an election needs votes on disks, and among full ones it could cost the leader that
    /// still answers strong reads.
    pub async fn hand_over_if_disk_full(self: &Arc<Group>) {
        if !self.serves() || self.has_disk_space() {
            return;
        }
        if is_majority(&self.metrics(), self.reachable_with_space().len()) && self.hand_over().await {
            tracing::warn!(group = %self.name, "the disk is full: another node leads now");
        }
    }

    pub(super) fn is_peer_full(&self, node: NodeId) -> bool {
        self.peers.as_ref().is_some_and(|peers| peers.links.is_full(node))
    }

    /// INVARIANT: voters do not change meanwhile. Handed to one that has lost its vote, with no other left, nobody would ever write again. Tested by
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
        // Nothing new is proposed; what was proposed gets its outcome here, so that nobody hears of an unknown one.
        self.leadership.give_away();
        self.wait_until_applied().await;
        if let Err(error) = self.raft.trigger().transfer_leader(successor).await {
            tracing::warn!(group = %self.name, %error, "leadership was not handed over");
            self.take_back().await;
            return false;
        }
        // Not by `leader`, which is a moment ahead of the metrics that the caller may show.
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

    /// A new leader knows nothing yet of the voters outside its first majority. Tested by
    /// `a_new_leader_hands_over_to_who_has_not_answered_it_yet`.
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
        // Who has not answered by then is no successor.
        let _ = self
            .raft
            .wait(Some(ANSWER))
            .metrics(is_known, "a successor answers")
            .await;
    }

    /// A leader that openraft has told to hand over takes nothing more in its term, whether anybody took over or not, and ignores the
    /// call for an election. It sends no heartbeats either, and campaigns when the time for it is over, if no other voter was
    /// elected. This is for one that has lost its term meanwhile.
    ///
    /// INVARIANT: by a pre-vote: the successor may only be slow. Tested by `a_hand_over_on_slow_disks_takes_one_term`.
    async fn take_back(&self) {
        self.leadership.take_back();
        if let Err(error) = self.raft.trigger().elect(true).await {
            tracing::error!(group = %self.name, %error, "no election after a hand-over that failed");
        }
    }

    async fn wait_until_applied(&self) {
        let applied = self.wait_applied(|| self.log.proposals().load(Ordering::Relaxed) == 0);
        if tokio::time::timeout(DRAIN_TIMEOUT, applied).await.is_err() {
            tracing::warn!(group = %self.name, "leadership is handed over while commits are under way");
        }
    }
}
