//! Placement as a node sees it: the settings and leader priorities of its groups, their moves, and where
//! their members run.

use super::{Hosted, LifecycleError, Node};
use orion_api::NodeId;
use orion_api::admin::{GroupPlacement, MOVE_FORMAT, Operation, Topology};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The interval between checks of the leader priorities, and the delay before the first one. A node that
/// handed over in order to stop is gone by then.
const PRIORITY_INTERVAL: Duration = Duration::from_secs(3);

impl Hosted {
    /// The group's placement settings.
    pub fn placement(&self) -> GroupPlacement {
        let changed = self.group.catalog.placement();
        changed.unwrap_or_else(|| self.initial_placement.clone())
    }

    /// Changes the placement settings. This node must lead the group.
    pub async fn change_placement(
        &self,
        change: impl FnOnce(&mut GroupPlacement),
    ) -> Result<(), LifecycleError> {
        self.group.check_leads()?;
        let one = self.changing_settings.begin().await;
        self.group.catch_up(false).await?;
        let before = self.placement();
        let mut after = before.clone();
        change(&mut after);
        let after = after.with_default_durability();
        if after != before {
            self.check_format("a placement setting", MOVE_FORMAT)?;
            self.group.set_setting(Some(one), "", Some(&after)).await?;
        }
        Ok(())
    }

    /// Keeps handing leadership to the voter with the lowest priority. Runs until the group stops.
    pub(super) async fn follow_priorities(self: Arc<Hosted>) {
        let mut changes = self.group.catalog.placement_changes();
        while self.group.wait_until_serving().await.is_ok() {
            if self.placement().priorities.is_empty() {
                match changes.changed().await {
                    Ok(()) => continue,
                    Err(_) => return,
                }
            }
            let applied = self.group.applied_index().0;
            tokio::time::sleep(PRIORITY_INTERVAL).await;
            if self.group.serves() {
                self.group
                    .follow_priorities(&self.placement().priorities, applied)
                    .await;
            }
        }
    }
}

impl Node {
    /// The recorded moves of all groups, oldest first. Each is shown once, by the source's record if this
    /// node has that.
    pub fn operations(&self) -> Vec<Operation> {
        let mut operations = Vec::new();
        for group in self.groups.live() {
            let records = group.catalog.moves.all();
            operations.extend(records.iter().map(|record| record.describe(&group.name)));
        }
        operations.sort_by_key(|it| (it.id, it.recorded_by != it.source_group));
        operations.dedup_by_key(|operation| operation.id);
        operations.sort_by_key(|operation| (operation.created_at_ms, operation.source_epoch));
        operations
    }

    /// Where each known node runs.
    pub(crate) fn topologies(&self) -> BTreeMap<NodeId, Topology> {
        let mut all = BTreeMap::new();
        for metrics in self.groups.all().iter().map(|group| group.metrics()) {
            let members = metrics.membership_config.membership().nodes();
            // The founder of a new group reports its topology a few seconds after the start.
            let members = members.filter(|(_, place)| !place.topology.is_empty());
            all.extend(members.map(|(id, place)| (NodeId(*id), place.topology.clone())));
        }
        all.insert(self.id(), self.options().topology.clone());
        all
    }
}
