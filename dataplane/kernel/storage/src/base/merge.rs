//! Coordinates the merges of a node. [`Merging`] allows one merge per database at a time, and cancels merges
//! for a purge or a shutdown. A merge runs concurrently with the database's writer.

use super::bases::Bases;
use super::{Error, Tables, compaction};
use orion_api::{DatabaseId, Epoch};
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard, watch};
use tokio_util::sync::CancellationToken;

/// The state of the merges on this node.
#[derive(Default)]
pub(super) struct Merging {
    /// One lock per database. A second merge would fence the first and redo its work.
    locks: Mutex<HashMap<DatabaseId, Weak<AsyncMutex<()>>>>,
    /// When garbage was last collected after a merge. Entries expire after the pause.
    collected: Mutex<HashMap<DatabaseId, Instant>>,
    /// Databases whose merge is to end, because a purge waits for it.
    purged: watch::Sender<HashSet<DatabaseId>>,
    /// Cancels all merges.
    pub(super) stop: CancellationToken,
}

impl Merging {
    /// Returns true once per `pause`. A collection reads the manifest of each checkpoint, and a busy database
    /// has hundreds.
    fn may_collect(&self, database: DatabaseId, pause: Duration, now: Instant) -> bool {
        let mut collected = self.collected.lock();
        collected.retain(|_, at| now < *at + pause);
        let is_due = !collected.contains_key(&database);
        collected.entry(database).or_insert(now);
        is_due
    }

    /// Waits until the merge of this database is to end.
    pub(super) async fn unwanted(&self, database: DatabaseId) {
        let mut purged = self.purged.subscribe();
        let is_purged = async { drop(purged.wait_for(|all| all.contains(&database)).await) };
        self.stop.run_until_cancelled(is_purged).await;
    }

    /// Cancels the database's merges while it awaits `wait`. A merge could otherwise delay a purge for hours.
    pub(super) async fn ended_for<T>(&self, database: DatabaseId, wait: impl Future<Output = T>) -> T {
        self.purged.send_if_modified(|all| all.insert(database));
        let waited = wait.await;
        self.purged.send_if_modified(|all| all.remove(&database));
        waited
    }

    /// Acquires the merge lock of a database.
    pub(super) async fn lock(&self, database: DatabaseId) -> OwnedMutexGuard<()> {
        let guard = {
            let mut locks = self.locks.lock();
            locks.retain(|_, guard| guard.strong_count() > 0);
            let known = locks.get(&database).and_then(Weak::upgrade);
            known.unwrap_or_else(|| {
                let guard = Arc::default();
                locks.insert(database, Arc::downgrade(&guard));
                guard
            })
        };
        guard.lock_owned().await
    }
}

/// See [`Bases::merge`].
pub(super) async fn merge(
    bases: &Bases,
    database: DatabaseId,
    epoch: Epoch,
    tables: Tables,
) -> Result<(), Error> {
    let merging = &bases.0.merging;
    let guard = merging.lock(database).await;
    let merged = compaction::compact(bases, (database, epoch), tables).await;
    drop(guard);
    if !merging.may_collect(database, bases.0.options.garbage_age / 3, Instant::now()) {
        return merged;
    }
    // Collect after a failed merge too: its completed steps have left garbage.
    let collect = merging
        .stop
        .run_until_cancelled(bases.collect_garbage(database, epoch));
    merged.and(collect.await.unwrap_or(Ok(())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::poll;

    #[tokio::test]
    async fn a_purge_ends_the_merge_of_its_database_only() {
        let (merging, database) = (Merging::default(), DatabaseId::random());
        let guard = merging.lock(database).await;
        let mut purge = Box::pin(merging.ended_for(database, merging.lock(database)));
        assert!(poll!(&mut purge).is_pending());
        assert!(poll!(Box::pin(merging.unwanted(database))).is_ready());
        assert!(poll!(Box::pin(merging.unwanted(DatabaseId::random()))).is_pending());
        drop(guard);
        drop(purge.await);
        assert!(merging.purged.borrow().is_empty());
    }

    #[test]
    fn garbage_is_collected_once_in_a_pause_however_often_tables_are_merged() {
        let (merging, database, began) = (Merging::default(), DatabaseId::random(), Instant::now());
        let second = Duration::from_secs(1);
        let due = (0..25).filter(|at| merging.may_collect(database, 10 * second, began + *at * second));
        assert_eq!(due.collect::<Vec<u32>>(), [0, 10, 20]);
    }
}
