//! Tracks the databases that need their leader without a request: those with an alarm, and those with a
//! prepared transaction. A leader thus scans its catalog only once.

use super::{Catalog, Database};
use orion_api::DatabaseId;
use orion_core::entry::{Prepared, Record};
use orion_storage::overlay::Snapshot;
use parking_lot::Mutex;
use std::collections::HashSet;
use tokio::sync::Notify;

/// The databases that have been noted since the last [`Catalog::next_acting`].
#[derive(Debug, Default)]
pub(super) struct Acting {
    ids: Mutex<HashSet<DatabaseId>>,
    noted: Notify,
}

impl Database {
    /// The transaction across databases whose decision this database waits for.
    pub fn prepared(&self) -> Option<Prepared> {
        let prepared = self.policy.load().as_ref()?.prepared()?;
        (prepared.version == self.published.load().version.0).then_some(prepared)
    }
}

impl Catalog {
    pub(super) fn note_acting(&self, database: &Database) {
        let policy = database.policy();
        if policy.alarm().is_some() || policy.prepared().is_some() {
            self.acting.ids.lock().insert(database.id);
            self.acting.noted.notify_one();
        }
    }

    /// Publishes the version that a commit with these records has created.
    ///
    /// INVARIANT: a reader that sees a preparing version also sees its marker.
    pub(super) fn publish_commit(&self, database: &Database, next: Snapshot, records: &[Record]) {
        let set = |prepared| database.set_policy(Some(database.policy().with_prepared(prepared)));
        let Some(mut prepared) = Prepared::among(records) else {
            self.publish(database, next);
            if database
                .policy
                .load()
                .as_ref()
                .is_some_and(|it| it.prepared().is_some())
            {
                set(None);
            }
            return;
        };
        prepared.version = next.version.0;
        set(Some(prepared));
        self.publish(database, next);
        self.note_acting(database);
    }

    /// Waits until databases have arrived with an alarm or a prepared transaction, or have got one.
    pub async fn next_acting(&self) -> HashSet<DatabaseId> {
        loop {
            let ids = std::mem::take(&mut *self.acting.ids.lock());
            if !ids.is_empty() {
                return ids;
            }
            self.acting.noted.notified().await;
        }
    }
}
