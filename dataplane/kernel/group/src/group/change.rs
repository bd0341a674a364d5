//! Serializes read-modify-write changes of the catalog or the membership. A [`ChangeLock`] admits one
//! [`Change`] at a time.
//!
//! INVARIANT: a change holds the lock until its entry has an outcome, even if its client disconnects.
//! Otherwise the next change could see the old state, report that there is nothing to do, and then be
//! overwritten. Tested by `a_reverting_change_waits_for_the_one_whose_client_left`.

use super::Error;
use orion_api::DatabaseName;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::{Mutex, OwnedMutexGuard};

/// The lock for changes to one part of the catalog.
#[derive(Clone, Debug, Default)]
pub struct ChangeLock(Arc<Mutex<()>>);

/// A guard for the running change. The lock is released when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct Change {
    _guard: Arc<OwnedMutexGuard<()>>,
}

impl ChangeLock {
    /// Waits until all earlier changes have finished.
    pub async fn begin(&self) -> Change {
        Change {
            _guard: Arc::new(Arc::clone(&self.0).lock_owned().await),
        }
    }
}

/// One [`ChangeLock`] per database name, for creates and drops.
#[derive(Debug, Default)]
pub struct NameLocks(parking_lot::Mutex<HashMap<DatabaseName, ChangeLock>>);

impl NameLocks {
    /// Waits until all earlier changes of this name have finished.
    pub async fn begin(&self, name: &DatabaseName) -> Change {
        let lock = {
            let mut locks = self.0.lock();
            // LIMIT: the map keeps only locks that are held or awaited.
            locks.retain(|_, lock| Arc::strong_count(&lock.0) > 1);
            locks.entry(name.clone()).or_default().clone()
        };
        lock.begin().await
    }
}

/// Runs `change` to completion, even if the caller stops waiting.
pub async fn to_its_end<T: Send + 'static, E: From<Error> + Send + 'static>(
    change: impl Future<Output = Result<T, E>> + Send + 'static,
) -> Result<T, E> {
    let changed = tokio::spawn(change).await;
    changed.unwrap_or_else(|error| Err(Error::Stopped(error.to_string()).into()))
}
