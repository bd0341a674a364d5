//! Tracks which databases have changed, so that a source need not compare all of them with its standby.

use super::Catalog;
use orion_api::DatabaseId;
use orion_core::entry::Kind;
use parking_lot::Mutex;
use std::collections::HashSet;
use tokio::sync::Notify;

/// The databases that have changed since the last [`Catalog::take_touched`].
#[derive(Debug, Default)]
pub(super) struct Touched {
    ids: Mutex<HashSet<DatabaseId>>,
    changed: Notify,
}

impl Catalog {
    /// Makes the leader compare a database with its copy at the standby.
    ///
    /// INVARIANT: this is called after the change is visible and before it is acknowledged.
    pub fn touch(&self, id: DatabaseId) {
        if self.has_remote_standby() && self.touched.ids.lock().insert(id) {
            self.touched.changed.notify_one();
        }
    }

    /// Touches the database of the command at `index`, and notes its level. Publishing a version touches a
    /// database by itself.
    pub(super) fn touch_for(&self, kind: &Kind, index: u64) {
        let id = match kind {
            Kind::Create(create) => &create.database,
            Kind::Import(import) => &import.create.database,
            Kind::Adopt(adopt) => &adopt.database,
            Kind::Claimed(claimed) if claimed.lost_to.is_some() => &claimed.database,
            Kind::Drop(drop) => &drop.database,
            Kind::Move(step) => &step.database,
            Kind::SetLimits(set) => &set.database,
            Kind::SetTokenKeys(set) => &set.database,
            Kind::SetPolicy(set) => &set.database,
            Kind::SetControls(set) => &set.database,
            _ => return,
        };
        if let Ok(id) = id.as_ref().try_into() {
            self.touch(DatabaseId::from_bytes(id));
            self.note_levels(Some(DatabaseId::from_bytes(id)), index);
        }
    }

    /// Returns the databases that have changed since the last call.
    pub fn take_touched(&self) -> HashSet<DatabaseId> {
        std::mem::take(&mut *self.touched.ids.lock())
    }

    /// Waits until a database has changed.
    pub async fn touched(&self) {
        while self.touched.ids.lock().is_empty() {
            self.touched.changed.notified().await;
        }
    }
}
