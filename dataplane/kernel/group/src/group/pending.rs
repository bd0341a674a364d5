//! The *durable version* of a database: the newest one that has reached its durability. Strong reads see that
//! version, so they neither wait for pending commits nor show one that a takeover could lose.
//!
//! The leader keeps each version that it replaces until the next one is durable. It knows the durable version
//! only if it has kept that one, or if the newest is durable. Otherwise a strong read has to wait.
//!
//! INVARIANT: the durable version never goes back, and includes every acknowledged write. A new leader cannot
//! know what its predecessor has acknowledged, so it keeps versions only from its own first commit on. Tested
//! by `strong_reads_see_the_durable_version_while_the_standby_is_down`.

use super::{Catalog, Database, Group};
use orion_api::admin::Durability;
use orion_api::{DatabaseId, Version};
use orion_core::entry::COPY_SAFETY_FORMAT;
use orion_storage::base::Checkpoint;
use orion_storage::overlay::{Pages, Snapshot};
use parking_lot::Mutex;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// LIMIT: the versions that are kept of one database.
const KEPT_MAX: usize = 1024;

/// The low bits of [`Database::last_commit`], which hold the level.
const LEVEL_BITS: u32 = 2;

/// The entry that has created a version.
#[derive(Clone, Copy, Debug)]
pub(super) struct Commit {
    pub(super) version: Version,
    /// The entry's index. 0 for a commit at `quorum` that a snapshot covers, or for a version from another
    /// group.
    pub(super) index: u64,
    /// The database's level at that entry.
    pub(super) level: Durability,
}

/// A version that has been replaced.
#[derive(Debug)]
struct Kept {
    snapshot: Arc<Snapshot>,
    created_by: Commit,
    replaced_by: Commit,
    held: Option<Arc<Checkpoint>>,
}

/// The kept versions of a group's databases, oldest first.
#[derive(Debug, Default)]
pub(super) struct Pending {
    kept: Mutex<HashMap<DatabaseId, VecDeque<Kept>>>,
    /// Whether this member has begun a write above `quorum` in the present term.
    is_keeping: AtomicBool,
    /// The index of the newest commit above `quorum`.
    newest_index: AtomicU64,
}

impl Pending {
    /// Forgets all versions, because a new term has begun or a snapshot has replaced the catalog.
    pub(super) fn clear(&self) {
        self.is_keeping.store(false, Ordering::Relaxed);
        let kept = std::mem::take(&mut *self.kept.lock());
        drop(kept);
    }

    /// Keeps the versions before `version` from being read again.
    pub(super) fn forget_before(&self, database: &Database, version: Version) {
        self.forget(database, |kept| kept.snapshot.version < version);
    }

    /// Forgets the oldest versions while they are outdated, and returns the oldest that is left.
    fn forget(
        &self,
        database: &Database,
        is_outdated: impl Fn(&Kept) -> bool,
    ) -> Option<(Arc<Snapshot>, Commit)> {
        let mut all = self.kept.lock();
        let versions = all.get_mut(&database.id)?;
        let is_gone = |kept: &Kept| kept.snapshot.epoch < database.epoch || is_outdated(kept);
        let count = versions.iter().take_while(|kept| is_gone(kept)).count();
        let forgotten = Vec::from_iter(versions.drain(..count));
        let oldest = (versions.front()).map(|kept| (Arc::clone(&kept.snapshot), kept.created_by));
        if oldest.is_none() {
            all.remove(&database.id);
        }
        drop(all);
        if !forgotten.is_empty() {
            database.changed.notify_waiters();
        }
        oldest.filter(|(snapshot, _)| snapshot.epoch == database.epoch)
    }
}

impl Database {
    /// Whether its newest commit was made above `quorum`.
    pub fn awaits_level(&self) -> bool {
        !self
            .last_commit
            .load(Ordering::Acquire)
            .is_multiple_of(1 << LEVEL_BITS)
    }

    /// The level at which its newest commit was made. For a copy, that is the source's level at the last
    /// update.
    pub fn committed_level(&self) -> Durability {
        self.newest_commit().1.level
    }

    /// The newest version. While a commit is being applied, the index and the level may already be that
    /// commit's.
    pub(super) fn newest_commit(&self) -> (Arc<Snapshot>, Commit) {
        let snapshot = self.published.load_full();
        let packed = self.last_commit.load(Ordering::Acquire);
        let level = Durability::ALL.get((packed % (1 << LEVEL_BITS)) as usize);
        let commit = Commit {
            version: snapshot.version,
            index: packed >> LEVEL_BITS,
            level: level.copied().unwrap_or_default(),
        };
        (snapshot, commit)
    }

    /// Records the entry that creates the next version. This precedes the version's publication.
    pub(super) fn set_last_commit(&self, index: u64, level: Durability) {
        let number = Durability::ALL.iter().position(|known| *known == level);
        let packed = index << LEVEL_BITS | number.unwrap_or_default() as u64;
        self.last_commit.store(packed, Ordering::Release);
    }
}

impl Catalog {
    /// Records that the entry at `index` is about to publish the next version of a database.
    pub(super) fn note_commit(&self, database: &Database, index: u64, pages: &Pages) {
        let level = self.durability_of(database);
        if level.is_quorum() && !database.awaits_level() {
            return database.set_last_commit(index, level);
        }
        self.pending.newest_index.store(index, Ordering::Relaxed);
        // The client of a transaction across databases learns of its commit without waiting for the
        // resolution.
        if level.is_quorum() || database.prepared().is_some() {
            self.forget_pending(database);
        } else if self.pending.is_keeping.load(Ordering::Relaxed) {
            let (snapshot, created_by) = database.newest_commit();
            let version = snapshot.version.next();
            let mut all = self.pending.kept.lock();
            let versions = all.entry(database.id).or_default();
            let last_held = versions.back().and_then(|kept| kept.held.clone());
            let held = snapshot.checkpoint.as_deref().map(|at| {
                let same = last_held.filter(|held| **held == *at);
                same.unwrap_or_else(|| pages.walked.hold(*at))
            });
            if versions.len() < KEPT_MAX {
                versions.push_back(Kept {
                    snapshot,
                    created_by,
                    replaced_by: Commit {
                        version,
                        index,
                        level,
                    },
                    held,
                });
            }
        }
        database.set_last_commit(index, level);
    }

    /// Makes strong reads wait for the next version of a database, instead of reading an earlier one.
    pub(super) fn forget_pending(&self, database: &Database) {
        self.pending.forget(database, |_| true);
    }

    /// Whether a commit above `quorum` may have an index from `index` on.
    pub(super) fn has_awaited_commit_from(&self, index: u64) -> bool {
        self.pending.newest_index.load(Ordering::Relaxed) >= index.max(1)
    }

    /// Called when a term begins. Below level 7, nothing in the log tells a new leader what the standby has,
    /// and a release of that level has shown all commits anyway.
    pub(super) fn begin_term(&self) {
        self.pending.clear();
        if self.format_level() < COPY_SAFETY_FORMAT && self.has_awaited_commit_from(0) {
            for database in self.all() {
                database.set_last_commit(database.newest_commit().1.index, Durability::Quorum);
            }
        }
    }

    /// Finds the newest commit above `quorum` after the catalog has loaded a snapshot.
    pub(super) fn load_pending(&self) {
        let awaiting = self.all().into_iter().filter(|it| it.awaits_level());
        let newest = awaiting.map(|it| it.newest_commit().1.index).max();
        (self.pending.newest_index).store(newest.unwrap_or(0), Ordering::Relaxed);
    }
}

impl Group {
    /// On the leader, before a write above `quorum`: keeps the versions that commits replace from now on.
    pub fn keep_replaced_versions(&self) {
        if self.serves() {
            self.catalog.pending.is_keeping.store(true, Ordering::Relaxed);
        }
    }

    /// On the leader: how many databases have commits that have not reached their level yet.
    pub fn databases_with_pending_commits(&self) -> usize {
        self.catalog.pending.kept.lock().len()
    }

    /// The database's durable version, if this member knows it.
    pub fn durable_snapshot(&self, database: &Database) -> Option<Arc<Snapshot>> {
        let (newest, commit) = database.newest_commit();
        if self.is_durable(database, commit) {
            return Some(newest);
        }
        let is_outdated = |kept: &Kept| self.is_durable(database, kept.replaced_by);
        let (oldest, commit) = self.catalog.pending.forget(database, is_outdated)?;
        (self.serves() && self.is_durable(database, commit)).then_some(oldest)
    }

    /// Forgets the versions that no strong read will see any more, and wakes those who wait for a change.
    pub(super) fn advance_durable_versions(&self) {
        let pending = &self.catalog.pending;
        let ids = Vec::from_iter(pending.kept.lock().keys().copied());
        for id in ids {
            let Some(database) = self.catalog.get(id).filter(|it| it.is_owned()) else {
                pending.kept.lock().remove(&id);
                continue;
            };
            pending.forget(&database, |kept| self.is_durable(&database, kept.replaced_by));
        }
    }
}
