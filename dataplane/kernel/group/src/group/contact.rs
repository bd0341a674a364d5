//! Tracks which members are in contact. Raft's own state does not show this: a partitioned leader stays
//! leader, and its followers keep naming it.
//!
//! Probes, status and the choice of a successor use this information. No read or write relies on it.

use super::Group;
use orion_api::NodeId;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// A member that answers no heartbeat for this long counts as unreachable.
const SILENCE_MAX: Duration = Duration::from_secs(3);

/// How far a voter may lag behind the commit index. It is sampled, so the lag can reach twice this.
const LAG_MAX: Duration = Duration::from_secs(5);

/// Tracks requests from leaders, except those in which the leader reports that it has no quorum.
#[derive(Debug, Default)]
pub(super) struct Calls(Mutex<Option<Call>>);

/// The last request from a leader. The indexes are commit indexes.
#[derive(Clone, Copy, Debug)]
struct Call {
    at: Instant,
    /// The index in the first request after a start or a silence.
    missed: Option<u64>,
    /// The index in a request between one and two [`LAG_MAX`] ago.
    due: Option<u64>,
    /// The sample that will replace `due`.
    next: (Instant, Option<u64>),
}

impl Calls {
    pub(super) fn note(&self, committed: Option<u64>) {
        let (at, last) = (Instant::now(), &mut *self.0.lock());
        let recent = last.filter(|last| at - last.at < SILENCE_MAX);
        let (due, next) = match recent {
            None => (None, (at, committed)),
            Some(last) if at - last.next.0 >= LAG_MAX => (last.next.1, (at, committed)),
            Some(last) => (last.due, last.next),
        };
        let missed = recent.and_then(|last| last.missed).or(committed);
        *last = Some(Call {
            at,
            missed,
            due,
            next,
        });
    }

    /// The index that this member's log must reach to count as caught up.
    ///
    /// INVARIANT: a voter must also keep up with recent commits. Otherwise restarting another voter would
    /// stop all writes until this one has caught up. Tested by
    /// `a_voter_is_allowed_less_lag_than_other_members`.
    fn owed(&self, votes: bool) -> Option<u64> {
        let last = (*self.0.lock())?;
        last.missed.max(last.due.filter(|_| votes))
    }
}

impl Group {
    /// Whether the log has what was committed while this member was away. A voter must also have what was
    /// committed a few seconds ago.
    pub fn keeps_up(&self) -> bool {
        self.metrics().last_log_index >= self.calls.owed(self.is_voter(self.node))
    }

    /// The members that answered this leader recently, and the leader itself.
    pub fn reachable(&self) -> BTreeSet<NodeId> {
        let answers = self.metrics().heartbeat.into_iter().flatten();
        let recent = answers.filter_map(|(node, at)| {
            (openraft::Instant::elapsed(&at?.into_inner()) < SILENCE_MAX).then_some(NodeId(node))
        });
        recent.chain([self.node]).collect()
    }

    /// Whether a node is a member, with or without a vote.
    pub fn is_member(&self, node: NodeId) -> bool {
        let metrics = self.metrics();
        metrics.membership_config.membership().get_node(&node.0).is_some()
    }

    /// Whether this member is a leader that a quorum answered recently, or a follower that recently [heard
    /// from a leader](Calls).
    pub fn is_in_touch(&self) -> bool {
        let metrics = self.metrics();
        if !metrics.state.is_leader() {
            return self
                .calls
                .0
                .lock()
                .is_some_and(|last| last.at.elapsed() < SILENCE_MAX);
        }
        let reachable = self.reachable();
        let mut sets = metrics.membership_config.membership().get_joint_config().iter();
        sets.all(|voters| 2 * reachable.iter().filter(|node| voters.contains(&node.0)).count() > voters.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_voter_is_allowed_less_lag_than_other_members() {
        let calls = Calls::default();
        // An entry a second.
        for committed in 100..=117 {
            calls.note(Some(committed));
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        assert_eq!([calls.owed(false), calls.owed(true)], [Some(100), Some(110)]);
    }
}
