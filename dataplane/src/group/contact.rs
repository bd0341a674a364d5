//! Who hears whom. Raft's own state does not say it: a leader that is cut off leads on, and its followers keep its name.
//!
//! For probes, status and the choice of a successor; no read or write relies on it.

use super::Group;
use orion_api::NodeId;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// A member that answers no heartbeat for this long is taken to be away.
const SILENCE_MAX: Duration = Duration::from_secs(3);

/// The calls of leaders, but for those that said that they have no quorum.
#[derive(Debug, Default)]
pub(super) struct Calls(Mutex<Option<Call>>);

#[derive(Clone, Copy, Debug)]
struct Call {
    at: Instant,
    /// What was committed at the first one after a start or a silence.
    due: Option<u64>,
}

impl Calls {
    pub(super) fn note(&self, committed: Option<u64>) {
        let (at, last) = (Instant::now(), &mut *self.0.lock());
        let recent = last.filter(|last| at - last.at < SILENCE_MAX);
        let due = recent.and_then(|last| last.due).or(committed);
        *last = Some(Call { at, due });
    }
}

impl Group {
    /// Its log has what was committed while it was away.
    pub(crate) fn has_what_it_missed(&self) -> bool {
        let due = self.calls.0.lock().and_then(|last| last.due);
        self.metrics().last_log_index >= due
    }

    /// The members that answered this leader recently, and the leader itself.
    pub(crate) fn reachable(&self) -> BTreeSet<NodeId> {
        let answers = self.metrics().heartbeat.into_iter().flatten();
        let recent = answers.filter_map(|(node, at)| {
            (openraft::Instant::elapsed(&at?.into_inner()) < SILENCE_MAX).then_some(NodeId(node))
        });
        recent.chain([self.node]).collect()
    }

    /// A leader that a quorum answered recently, or a member that was [called](Calls).
    pub(crate) fn is_in_touch(&self) -> bool {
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
