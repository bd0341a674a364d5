//! Tracks whether a group has databases at the durability `archive`.
//!
//! If it has, its commits at `standby` wait for the archive too. Otherwise neither the archive nor the
//! standby would have all covered writes after a loss of the group's disks, and no recovery or takeover would
//! be safe.

use super::{Catalog, Database};
use orion_api::DatabaseId;
use orion_api::admin::Durability;
use parking_lot::Mutex;
use std::collections::HashSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

#[derive(Debug, Default)]
pub(super) struct ArchiveLevel {
    /// The served databases that have it as their own level.
    own: Mutex<HashSet<DatabaseId>>,
    /// Whether there are any, or the group has it as its default.
    is_used: AtomicBool,
    /// The level has been unused since this index at the latest, or 0 if it never was used.
    ended_at: AtomicU64,
}

fn has_own(database: &Database) -> bool {
    database.holds_name() && database.policy().durability() == Some(Durability::Archive)
}

impl Catalog {
    /// Whether any database has or could get the level `archive` without a change of settings.
    pub(super) fn uses_archive_level(&self) -> bool {
        self.archive_level.is_used.load(Ordering::Acquire)
    }

    /// The index of the entry that the archive needs to know that the level is unused, or 0.
    pub(super) fn archive_level_ended_at(&self) -> u64 {
        self.archive_level.ended_at.load(Ordering::Acquire)
    }

    /// Called after the entry at `index` has changed the group's settings, or the database `id`.
    pub(super) fn note_levels(&self, id: Option<DatabaseId>, index: u64) {
        let (level, mut own) = (&self.archive_level, self.archive_level.own.lock());
        if let Some(id) = id {
            match self.get(id).is_some_and(|it| has_own(&it)) {
                true => own.insert(id),
                false => own.remove(&id),
            };
        }
        let is_used = !own.is_empty() || **self.durability.load() == Durability::Archive;
        if !is_used && self.uses_archive_level() {
            level.ended_at.store(index, Ordering::Release);
        }
        level.is_used.store(is_used, Ordering::Release);
    }

    /// Called after a snapshot was loaded, which does not tell since when the level is unused.
    pub(super) fn load_levels(&self, index: u64) {
        let own = self.all().into_iter().filter(|it| has_own(it));
        *self.archive_level.own.lock() = own.map(|it| it.id).collect();
        self.archive_level.ended_at.store(index, Ordering::Release);
        self.note_levels(None, index);
    }
}
