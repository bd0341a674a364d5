//! Lists the databases of all of a node's groups.
//!
//! The groups are read one after the other, and each applies its side of a move in its own time. So a reader
//! can find a moving database in both groups, or only as the tombstone that its source keeps.
//!
//! INVARIANT: a database that moves between groups of this node is in every list exactly once. Tested by
//! `a_database_is_listed_while_its_target_has_not_attached_it` and `mixed_operations_match_the_model`.

use super::{DatabaseInfo, Node};
use orion_api::admin::OperationStatus;
use orion_core::clock::now_ms;
use orion_group::group::place;
use orion_group::group::standby::TakeoverRecord;
use std::time::Duration;

/// LIMIT: for this long after a move, a target that knows nothing of the database is taken to lag on this
/// node. After that, it is taken to have dropped and forgotten the database.
const TARGET_LAG_MAX: Duration = Duration::from_secs(600);

/// The least number of entries that are read from a group at a time.
const BATCH_MIN: usize = 64;

impl Node {
    /// All databases, tombstones included where asked for, by name.
    pub fn list(&self, with_dropped: bool) -> Vec<DatabaseInfo> {
        let mut infos = self.after("", with_dropped, usize::MAX);
        infos.sort_by(|a, b| (&a.name, a.created_at_ms).cmp(&(&b.name, b.created_at_ms)));
        infos
    }

    /// The first `most` whose [`place`] is after `start`, in that order.
    pub fn after(&self, start: &str, with_dropped: bool, most: usize) -> Vec<DatabaseInfo> {
        let size = most.max(BATCH_MIN);
        let mut start = start.to_owned();
        let mut infos = Vec::new();
        while infos.len() < most {
            // Tombstones are read too, because only the last epoch of a database tells whether it is live.
            let mut batch = self.gather(|hosted| hosted.after(&start, true, size));
            batch.truncate(size);
            let next = batch.get(size - 1).map(|last| place(&last.name, last.id));
            let listed = batch.into_iter().map(|info| self.as_listed(info));
            infos.extend(listed.filter(|info| with_dropped || info.left_at_ms().is_none()));
            let Some(next) = next else { break };
            start = next;
        }
        infos.truncate(most);
        infos
    }

    /// Shows a database that is between two groups of this node as fenced, in the group that it moves to.
    pub fn as_listed(&self, mut info: DatabaseInfo) -> DatabaseInfo {
        if self.is_in_transit(&info) {
            info.moved_at_ms = None;
            info.moved_to_url = None;
            info.is_fenced = true;
        }
        info
    }

    fn is_in_transit(&self, info: &DatabaseInfo) -> bool {
        let Some(moved_at_ms) = info.moved_at_ms else {
            return false;
        };
        let Some(target) = self.groups.get(&info.group) else {
            return false;
        };
        let catalog = &target.catalog;
        let is_running = |record: &TakeoverRecord| record.takeover.status == OperationStatus::Running;
        // The records are read before the database, because they end only after it has been attached.
        let is_arriving = Duration::from_millis(now_ms().saturating_sub(moved_at_ms)) < TARGET_LAG_MAX
            || catalog.moves.arrival_of(info.id).is_some()
            || catalog.settings().iter().any(is_running)
            || catalog.get(info.id).is_some_and(|own| own.epoch > info.epoch);
        is_arriving && target.superseded().is_none() && !self.groups.has_lost(info.id)
    }
}
