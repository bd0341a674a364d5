//! Changes of the catalog, or of the members, that depend on how these are: one after the other.
//!
//! INVARIANT: one lasts until its entry has an outcome, also where its client has left. Else the next would see the state before, find nothing to
//! do and say so, and be overwritten. Tested by `a_change_that_is_taken_back_waits_for_the_one_whose_client_left`.

use std::sync::Arc;
use tokio::sync::{Mutex, OwnedMutexGuard};

/// Where the changes of one part of the catalog line up.
#[derive(Debug, Default)]
pub(crate) struct ChangeLock(Arc<Mutex<()>>);

/// The one that is under way, for as long as there is a copy of this.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    _guard: Arc<OwnedMutexGuard<()>>,
}

impl ChangeLock {
    /// Waits until those before it are over.
    pub(crate) async fn begin(&self) -> Change {
        Change {
            _guard: Arc::new(Arc::clone(&self.0).lock_owned().await),
        }
    }
}
