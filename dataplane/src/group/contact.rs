//! Who hears whom. Raft's own state does not say it: a leader that is cut off leads on, and its followers keep its name.
//!
//! For probes, status and the choice of a successor; no read or write relies on it.

use super::Group;
use orion_api::NodeId;
use std::collections::BTreeSet;
use std::time::Duration;

/// A member that answers no heartbeat for this long is taken to be away.
const SILENCE_MAX: Duration = Duration::from_secs(3);

impl Group {
    /// The members that answered this leader recently, and the leader itself.
    pub(crate) fn reachable(&self) -> BTreeSet<NodeId> {
        let answers = self.metrics().heartbeat.into_iter().flatten();
        let recent = answers.filter_map(|(node, at)| {
            (openraft::Instant::elapsed(&at?.into_inner()) < SILENCE_MAX).then_some(NodeId(node))
        });
        recent.chain([self.node]).collect()
    }

    /// A leader that a quorum answered recently, or a member that was `called`.
    pub(crate) fn is_in_touch(&self) -> bool {
        let metrics = self.metrics();
        if !metrics.state.is_leader() {
            return self.called.lock().is_some_and(|at| at.elapsed() < SILENCE_MAX);
        }
        let reachable = self.reachable();
        let mut sets = metrics.membership_config.membership().get_joint_config().iter();
        sets.all(|voters| 2 * reachable.iter().filter(|node| voters.contains(&node.0)).count() > voters.len())
    }
}
