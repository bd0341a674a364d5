//! Keeps the chain of clones short that large commits leave. Each commit's base uses the tables of the bases
//! before it, and each of those costs the next clone some requests.
//!
//! 1. From [`MERGE_FROM`] bases with unmerged tables, a commit asks the scheduler for a merge when it ends.
//! 2. The next commit clones a new checkpoint, which has the merged tables.
//!
//! A clone cannot take over a running merge, so a commit cancels it. Commits without a pause between them
//! would never let one finish. From [`WAIT_FROM`] bases, a commit therefore waits for the merge, but only
//! briefly.
//!
//! INVARIANT: the requests of a commit do not grow with the number of earlier ones, apart from one base for
//! each run of the merges' size tiers. Tested by `the_requests_of_large_commits_in_a_row_do_not_grow`.

use super::job::replace_checkpoint;
use crate::group::{Database, Group};
use orion_core::error_chain;
use orion_storage::base::Depth;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const MERGE_FROM: usize = 4;
const WAIT_FROM: usize = 6;

/// LIMIT: a commit's wait for a merge. The steps that the merge has completed by then are kept.
const WAIT_MAX: Duration = Duration::from_secs(5);

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The depth of the database's base. It is zero after an error, which the commit itself then meets.
async fn depth(group: &Group, database: &Database) -> Depth {
    let Some(at) = database.published.load().checkpoint.as_deref().copied() else {
        return Depth::default();
    };
    group.pages.bases.depth(&at).await.unwrap_or_default()
}

fn ask_for_merge(group: &Group, database: &Database) {
    group.deep_bases.lock().insert(database.id, database.base_epoch());
    group.catalog.request_materialization();
}

/// Waits for a merge if the chain is long. Returns the depth before that.
pub(super) async fn throttle(group: &Group, database: &Database) -> Depth {
    let depth = depth(group, database).await;
    if depth.newest >= WAIT_FROM {
        ask_for_merge(group, database);
    }
    let merged = async {
        while depth.at_checkpoint >= WAIT_FROM && group.deep_bases.lock().contains_key(&database.id) {
            sleep(POLL_INTERVAL).await;
        }
    };
    drop(timeout(WAIT_MAX, merged).await);
    depth
}

/// Step 2, if a merge has shortened the chain. The caller holds the database's `writing_base`, and has ended
/// its merge. `before` is the result of [`throttle`]. Returns the depth of the checkpoint that the log now
/// names.
pub(super) async fn adopt_merge(group: &Arc<Group>, database: &Arc<Database>, before: Depth) -> usize {
    let depth = match before.at_checkpoint >= MERGE_FROM {
        true => depth(group, database).await,
        false => before,
    };
    if depth.newest >= depth.at_checkpoint {
        return depth.at_checkpoint;
    }
    match replace_checkpoint(group, database).await {
        Ok(()) => depth.newest,
        Err(error) => {
            let error = error_chain::text(&error);
            tracing::warn!(database = %database.name, error, "a large commit cannot use the merged tables");
            depth.at_checkpoint
        }
    }
}

/// Step 1, after a commit that has cloned a checkpoint of this depth.
pub(super) fn note_commit(group: &Group, database: &Database, cloned: usize) {
    if cloned + 1 >= MERGE_FROM {
        ask_for_merge(group, database);
    }
}
