//! Changes of the catalog, or of the members, that depend on how these are: one after the other.
//!
//! INVARIANT: one lasts until its entry has an outcome, also where its client has left. Else the next would see the state before, find nothing to
//! do and say so, and be overwritten. Tested by `a_change_that_is_taken_back_waits_for_the_one_whose_client_left`.

use super::Error;
use orion_api::DatabaseName;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::{Mutex, OwnedMutexGuard};

/// Where the changes of one part of the catalog line up.
#[derive(Clone, Debug, Default)]
pub struct ChangeLock(Arc<Mutex<()>>);

/// The one that is under way, for as long as there is a copy of this.
#[derive(Clone, Debug)]
pub struct Change {
    _guard: Arc<OwnedMutexGuard<()>>,
}

impl ChangeLock {
    /// Waits until those before it are over.
    pub async fn begin(&self) -> Change {
        Change {
            _guard: Arc::new(Arc::clone(&self.0).lock_owned().await),
        }
    }
}

/// Where the creates and drops of each name line up.
#[derive(Debug, Default)]
pub struct NameLocks(parking_lot::Mutex<HashMap<DatabaseName, ChangeLock>>);

impl NameLocks {
    /// Waits until those of this name before it are over.
    pub async fn begin(&self, name: &DatabaseName) -> Change {
        let lock = {
            let mut locks = self.0.lock();
            // LIMIT: only names that somebody holds or waits for.
            locks.retain(|_, lock| Arc::strong_count(&lock.0) > 1);
            locks.entry(name.clone()).or_default().clone()
        };
        lock.begin().await
    }
}

/// Whoever waits for `change` may leave; it goes on.
pub async fn to_its_end<T: Send + 'static, E: From<Error> + Send + 'static>(
    change: impl Future<Output = Result<T, E>> + Send + 'static,
) -> Result<T, E> {
    let changed = tokio::spawn(change).await;
    changed.unwrap_or_else(|error| Err(Error::Stopped(error.to_string()).into()))
}
