//! Deletes the objects that a deposed leader wrote to a base after its purge. The successor's purge does not
//! wait for those writes, and a purged database is never visited again.
//!
//! INVARIANT: a node that may have written after a purge repeats the purge when it learns of it. Tested by
//! `maintenance_after_a_purge_leaves_no_object` and
//! `a_deposed_leaders_objects_are_deleted_when_it_learns_of_the_purge`.
//! LIMIT: the objects stay if the node stops first, or if the tombstone is gone before the node sees it.

use crate::group::{Database, Group, State};
use orion_api::DatabaseId;
use orion_core::error_chain;
use orion_storage::owner::Chains;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

const POLL_INTERVAL: Duration = Duration::from_secs(20);

/// How long an abandoned writer may still retry an upload.
const UPLOADS: Duration = Duration::from_secs(180);

/// Records that this node has finished some work on the base of `database`.
pub(super) fn note(group: &Group, database: &Database, has_failed: bool) {
    // In that case any purge is still to come, and will find all objects.
    let is_in_time = !has_failed && group.is_certain() && !database.is_dropped();
    if !is_in_time {
        group.written_late.lock().insert(database.id, Instant::now());
    }
}

/// Sweeps periodically, whether or not this node is the leader. Never returns.
pub async fn keep_sweeping(group: Arc<Group>, chains: Chains) {
    let mut checks = orion_core::tasks::every(POLL_INTERVAL);
    loop {
        checks.tick().await;
        sweep(&group, &chains).await;
    }
}

/// Repeats the purges that are due.
pub async fn sweep(group: &Group, chains: &Chains) {
    let mut purged = Vec::new();
    group.written_late.lock().retain(|id, ended| {
        // The last owner purges a database that has moved away.
        let is_here = |database: &Arc<Database>| !matches!(database.state(), State::Moved { .. });
        let Some(database) = group.catalog.get(*id).filter(is_here) else {
            return false;
        };
        let is_purged = matches!(*database.state.read(), State::Purged { .. });
        purged.extend(is_purged.then_some((*id, *ended)));
        !is_purged || ended.elapsed() < UPLOADS
    });
    for (id, ended) in purged {
        if let Err(error) = purge(group, chains, id).await {
            let error = error_chain::text(&*error);
            tracing::warn!(database = %id, error, "could not delete leftover objects of a purged database; will retry");
            group.written_late.lock().insert(id, ended);
        }
    }
}

/// INVARIANT: a base is not purged if another group uses its id again. Tested by
/// `a_deposed_leaders_objects_are_deleted_when_it_learns_of_the_purge`.
async fn purge(group: &Group, chains: &Chains, id: DatabaseId) -> Result<(), Box<dyn Error + Send + Sync>> {
    if chains.current(id).await?.is_none_or(|owner| owner.is_dropped()) {
        group.pages.bases.purge(id).await?;
    }
    Ok(())
}
