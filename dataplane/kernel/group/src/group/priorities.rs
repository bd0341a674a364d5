//! Leader priorities: the caught-up voter with the lowest priority leads.

use super::Group;
use orion_api::NodeId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How long a voter has to show that it can write to the object store.
const STORE_PROBE: Duration = Duration::from_secs(2);

impl Group {
    /// Hands leadership to the best voter whose priority is lower than this node's, if there is one.
    ///
    /// A candidate must hold every entry up to index `since`, have disk space, and reach the object store.
    /// Otherwise it would give the leadership back at once.
    pub async fn follow_priorities(self: &Arc<Group>, priorities: &BTreeMap<NodeId, u32>, since: u64) {
        let priority = |node: &NodeId| priorities.get(node).map_or(u64::MAX, |value| u64::from(*value));
        let progress = self.metrics().replication.unwrap_or_default();
        let has_caught_up = |node: &NodeId| {
            let matched = progress.get(&node.0).and_then(Option::as_ref);
            matched.is_some_and(|matched| matched.index >= since)
        };
        let mut candidates = self.reachable_with_space();
        candidates.retain(|node| priority(node) < priority(&self.node) && has_caught_up(node));
        let able = self.those_that_can_store(candidates, STORE_PROBE).await;
        if let Some(best) = able.into_keys().min_by_key(priority)
            && self.hand_over_to(move |node| node == best).await
        {
            tracing::info!(group = %self.name, leader = %best, "a voter with a lower priority leads now");
        }
    }
}
