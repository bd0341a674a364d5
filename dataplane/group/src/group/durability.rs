//! Makes the leader wait until a committed write has reached the place that its [`Durability`] names.
//!
//! A write commits as always, and only its acknowledgement waits. The writes of all databases therefore share
//! the archive's objects and the standby's round trips, and other databases do not wait at all.
//!
//! LIMIT: a read can return a write whose acknowledgement is still waiting.

use super::{Database, Group};
use orion_api::Version;
use orion_api::admin::{Durability, NeededDurability, OfferedDurability};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// A standby that has not asked for changes for this long counts as absent. An idle one asks every second.
const STANDBY_SILENCE_MAX: Duration = Duration::from_secs(3);

/// What this member has seen of the archive and the standby while it was the leader.
#[derive(Debug, Default)]
pub(super) struct Waits {
    /// Unlike the catalog's `archived_below`, this never relies on what the log claims.
    archived_below: AtomicU64,
    has_awaited_archive: AtomicBool,
    standby_heard: Mutex<Option<Instant>>,
    archived: Notify,
    followed: Notify,
}

async fn until(progress: &Notify, condition: impl Fn() -> bool) {
    loop {
        let notified = progress.notified();
        if condition() {
            return;
        }
        notified.await;
    }
}

impl Group {
    /// Where a write to the database must be before it is acknowledged.
    pub fn durability_of(&self, database: &Database) -> Durability {
        let own = database.policy().durability();
        own.unwrap_or_else(|| **self.catalog.durability.load())
    }

    /// What the target of a move must provide.
    pub fn needed_durability(&self, database: &Database) -> NeededDurability {
        NeededDurability {
            level: self.durability_of(database),
            is_own: database.policy().durability().is_some(),
        }
    }

    /// What this group provides as the target of a move.
    pub fn offered_durability(&self) -> OfferedDurability {
        let levels = Durability::ALL
            .into_iter()
            .filter(|level| self.lacks_for(*level).is_none());
        OfferedDurability {
            default: **self.catalog.durability.load(),
            greatest: levels.max().unwrap_or_default(),
        }
    }

    /// What the group is not configured to have, and needs for this level.
    pub fn lacks_for(&self, level: Durability) -> Option<&'static str> {
        match level {
            Durability::Archive if !self.has_archive() => {
                Some("the durability `archive` needs the log archive, which this server has turned off")
            }
            Durability::Standby if !self.catalog.has_remote_standby() => Some(
                "the durability `standby` needs a standby of the whole group in another object-store root; see `orion db groups set-standby`",
            ),
            _ => None,
        }
    }

    /// Waits until the archive has every commit of the database that is applied now.
    pub async fn wait_until_archived(&self, database: &Database) {
        let below = (database.committed_at.load(Ordering::Acquire) + 1)
            .max(database.stored_below.load(Ordering::Relaxed))
            .max(self.catalog.loaded_index.load(Ordering::Acquire) + 1);
        let is_archived = || self.waits.archived_below.load(Ordering::Acquire) >= below;
        if !is_archived() {
            self.waits.has_awaited_archive.store(true, Ordering::Relaxed);
            self.fencing.wake_archiver();
            until(&self.waits.archived, is_archived).await;
        }
    }

    /// Whether the archive has the entries up to `index`. The entries of an idle standby do not count, because
    /// the archiver leaves them for later.
    pub fn has_archived(&self, index: u64) -> bool {
        self.archived_below() > index
            || (self.catalog.following().is_some()
                && self.waits.archived_below.load(Ordering::Acquire) > index)
    }

    /// Whether a write has ever waited for the archive.
    pub(crate) fn has_awaited_archive(&self) -> bool {
        self.waits.has_awaited_archive.load(Ordering::Relaxed)
    }

    /// Records that this member has found every entry before `below` that matters in the archive.
    pub(crate) fn confirm_archived(&self, below: u64) {
        self.waits.archived_below.fetch_max(below, Ordering::Release);
        self.waits.archived.notify_waiters();
    }

    /// Whether the standby in another root has asked this member for changes lately.
    pub fn hears_standby(&self) -> bool {
        let heard = *self.waits.standby_heard.lock();
        heard.is_some_and(|at| at.elapsed() < STANDBY_SILENCE_MAX)
    }

    /// Waits until the standby is there and follows the database's commits.
    pub async fn wait_until_followed(&self, database: &Database) {
        let is_followed = || database.at_standby().is_some() && self.hears_standby();
        until(&self.waits.followed, is_followed).await;
    }

    /// Waits until the standby has this version of the database.
    pub async fn wait_until_at_standby(&self, database: &Database, version: Version) {
        until(&self.waits.followed, || database.at_standby() >= Some(version)).await;
    }

    /// Records a request of the standby, after the [versions](Database::set_at_standby) that it confirms.
    pub fn note_standby(&self) {
        *self.waits.standby_heard.lock() = Some(Instant::now());
        self.waits.followed.notify_waiters();
    }
}

impl Database {
    /// On the leader: the version that the standby in another root has in its log.
    pub fn at_standby(&self) -> Option<Version> {
        self.standby_below
            .load(Ordering::Acquire)
            .checked_sub(1)
            .map(Version)
    }

    /// Records what the standby has. `None` means that it has to copy the database first.
    pub fn set_at_standby(&self, version: Option<Version>) {
        self.standby_below
            .store(version.map_or(0, |it| it.0 + 1), Ordering::Release);
    }
}
