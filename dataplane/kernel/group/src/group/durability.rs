//! Tells whether a commit has reached the places that its [`Durability`] names, and waits until it has.
//!
//! A write commits as always, and only its acknowledgement waits. The writes of all databases therefore share
//! the archive's objects and the standby's round trips, and other databases do not wait at all. Strong reads
//! see the database's *durable version* meanwhile (`pending.rs`).
//!
//! A database has its own level, or else the one that was named for its group. Without either, it has
//! `archive` while a standby may take over by itself, and `quorum` otherwise.
//!
//! INVARIANT: a commit above `quorum` also waits for every place that may take over by itself. At `standby`,
//! that is the archive if the group has automatic failover in its own root (see also `levels.rs`). At
//! `archive`, it is the standby of a witnessed pair, unless the witness has recorded that the source is
//! ahead. Tested by `a_takeover_in_the_own_root_loses_no_write_at_standby_durability` and
//! `a_witness_starts_no_takeover_that_loses_a_write_at_archive_durability`.

use super::copy_safety::OwedCopy;
use super::pending::Commit;
use super::standby_progress::StandbyProgress;
use super::{Catalog, Database, Group};
use orion_api::Version;
use orion_api::admin::{Durability, GroupPlacement, NeededDurability, OfferedDurability};
use orion_storage::overlay::Snapshot;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

/// How often a wait looks whether the level was lowered.
const RECHECK: Duration = Duration::from_millis(250);

/// How long a commit at `archive` waits for a connected standby before the group goes ahead without it.
const STANDBY_PATIENCE: Duration = Duration::from_secs(1);

/// From this format level on, every member gives `archive` to a group with automatic failover.
const DEFAULT_ARCHIVE_FORMAT: u32 = 8;

/// How many databases a message names.
const NAMES_SHOWN: usize = 5;

/// What this member has seen of the archive and the standby while it was the leader.
#[derive(Debug, Default)]
pub(super) struct Waits {
    /// Unlike the catalog's `archived_below`, this never relies on what the log claims.
    archived_below: AtomicU64,
    has_awaited_archive: AtomicBool,
    pub(super) standby: StandbyProgress,
    pub(super) progress: Notify,
}

impl Catalog {
    /// Derives the group's level from its settings and its pair.
    pub(super) fn load_durability(&self, placement: &GroupPlacement) {
        let named = placement.named_durability();
        // A standby in another root may take over until the terms of the lease have ended, which is later
        // than the change of the settings.
        let level = match (named, self.witnessed()) {
            (None, Some(_)) => Durability::Archive,
            _ => placement.durability,
        };
        self.named_durability.store(Arc::new(named));
        self.durability.store(Arc::new(level));
    }

    /// The level that was named for a database or for its group, and `quorum` without either.
    fn named_durability_of(&self, database: &Database) -> Durability {
        let own = database.policy().durability();
        own.or(**self.named_durability.load()).unwrap_or_default()
    }

    /// Where a write to the database must be before it is acknowledged. For a copy, that is its source's
    /// level.
    pub fn durability_of(&self, database: &Database) -> Durability {
        let own = database.policy().durability();
        own.unwrap_or_else(|| match database.is_standby() {
            true => self.following().map(|it| it.group.durability).unwrap_or_default(),
            false => **self.durability.load(),
        })
    }

    /// Whether the log archive has every acknowledged write of a database at this level.
    fn archives_at(&self, level: Durability) -> bool {
        match level {
            Durability::Quorum => false,
            Durability::Archive => true,
            Durability::Standby => self.lease_length().is_some() || self.uses_archive_level(),
        }
    }

    /// Names those of `databases` that have this level, for a message. `None` if there are none.
    pub fn names_at(&self, level: Durability, databases: &[Arc<Database>]) -> Option<String> {
        let at_level = databases.iter().filter(|it| self.durability_of(it) == level);
        let mut names = Vec::from_iter(at_level.map(|it| it.name.as_str()));
        names.sort_unstable();
        let more = match names.len().saturating_sub(NAMES_SHOWN) {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        names.truncate(NAMES_SHOWN);
        (!names.is_empty()).then(|| names.join(", ") + &more)
    }

    /// For a catalog that was replayed from the archive: the acknowledged writes that it may lack although
    /// their durability covers them, and where they are. `defect` is the gap or the damage at which the
    /// replay ended.
    pub fn missing_from_archive(&self, defect: Option<&str>) -> Option<String> {
        let mut databases = self.all();
        databases.retain(|it| it.holds_name());
        let has_all = defect.is_none() && self.archives_at(Durability::Standby);
        // The archive may lack a whole database that has the group's level.
        let names_at = |level| {
            let new = (**self.durability.load() == level).then(|| "any that were just created".to_owned());
            let names = Vec::from_iter(self.names_at(level, &databases).into_iter().chain(new));
            (!names.is_empty()).then(|| names.join(", and "))
        };
        if let Some(standby) = self.remote_standby().filter(|_| !has_all)
            && self.replaced_by().is_none()
            && let Some(names) = names_at(Durability::Standby)
        {
            let moved_in = self.settings::<OwedCopy>().first().map(|owed| {
                let (name, keeper) = (&owed.name, &owed.kept_by);
                format!("; if it lacks {name}, which has just moved here, then this archive or the standby {keeper} has all of it")
            });
            return Some(format!(
                "the log archive may lack acknowledged writes of the databases with the durability `standby` \
                 ({names}), and group \"{0}\" has a more complete copy; take over there, with `orion db promote \
                 <database> --target-group {0}`{1}",
                standby.group,
                moved_in.unwrap_or_default()
            ));
        }
        let (defect, names) = defect.zip(names_at(Durability::Archive))?;
        Some(format!(
            "the databases with the durability `archive` ({names}) may lose acknowledged writes, because {defect}"
        ))
    }

    /// For a catalog that was replayed from the archive: records in the policy of a recovered database
    /// whether it may lack acknowledged writes.
    pub(crate) fn note_recovered(&self, database: &Database, defect: Option<&str>) {
        let level = if self.format_level() >= DEFAULT_ARCHIVE_FORMAT {
            self.durability_of(database)
        } else {
            self.named_durability_of(database)
        };
        let is_complete = defect.is_none() && self.archives_at(level);
        if !is_complete && self.format_level() >= orion_core::entry::COPY_SAFETY_FORMAT {
            database.set_policy(Some(database.policy().with_lossy_epoch(database.epoch)));
        }
    }
}

impl Group {
    /// Where a write to the database must be before it is acknowledged.
    pub fn durability_of(&self, database: &Database) -> Durability {
        self.catalog.durability_of(database)
    }

    /// What the target of a move must provide. The default of automatic failover stays behind, because it
    /// guards against this group's takeover. A target with automatic failover has that default itself.
    pub fn needed_durability(&self, database: &Database) -> NeededDurability {
        NeededDurability {
            level: self.catalog.named_durability_of(database),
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
                "the durability `standby` needs a standby of the whole group in another object-store root; see `orion group set-standby`",
            ),
            _ => None,
        }
    }

    fn archive_has(&self, index: u64) -> bool {
        let confirmed = self.waits.archived_below.load(Ordering::Acquire);
        !self.has_archive() || confirmed.max(self.archived_below()) > index
    }

    /// A recovery judges by the archived settings, so commits wait as before until the archive has the
    /// change.
    fn waits_for_archive_at(&self, level: Durability) -> bool {
        let ended_at = self.catalog.archive_level_ended_at();
        self.catalog.archives_at(level) || (ended_at > 0 && !self.archive_has(ended_at))
    }

    /// Whether the entry at `index` has reached `level`. `is_followed` tells whether the standby has it.
    fn has_reached(&self, level: Durability, index: u64, is_followed: impl Fn() -> bool) -> bool {
        let is_archived = || self.archive_has(index);
        match level {
            Durability::Quorum => true,
            Durability::Archive => {
                is_archived()
                    && (self.catalog.witnessed().is_none() || is_followed() || self.goes_ahead(index))
            }
            Durability::Standby => is_followed() && (!self.waits_for_archive_at(level) || is_archived()),
        }
    }

    /// A level that was raised after a commit does not apply to that commit, which may be acknowledged
    /// already.
    fn level_of(&self, database: &Database, commit: Commit) -> Durability {
        match commit.level {
            Durability::Quorum => Durability::Quorum,
            level => level.min(self.durability_of(database)),
        }
    }

    /// Whether this member knows that a commit has reached its level.
    pub(super) fn is_durable(&self, database: &Database, commit: Commit) -> bool {
        self.has_reached(self.level_of(database, commit), commit.index, || {
            database.is_at_standby(commit.version) || self.catalog.followed_below() > commit.index
        })
    }

    /// Waits until `is_reached`, and asks the places of the database's level to hurry.
    async fn until(&self, database: &Database, is_reached: impl Fn() -> bool) {
        let (began, mut has_woken) = (Instant::now(), false);
        loop {
            let progress = self.waits.progress.notified();
            if is_reached() {
                return;
            }
            let level = self.durability_of(database);
            if self.waits_for_archive_at(level) && !std::mem::replace(&mut has_woken, true) {
                self.hurry_archive();
            }
            let is_late = began.elapsed() >= STANDBY_PATIENCE || !self.hears_standby();
            if level == Durability::Archive && is_late && self.catalog.witnessed().is_some() {
                self.ask_to_go_ahead();
            }
            let _ = timeout(RECHECK, progress).await;
        }
    }

    fn hurry_archive(&self) {
        self.waits.has_awaited_archive.store(true, Ordering::Relaxed);
        self.fencing.wake_archiver();
    }

    /// Whether this member knows that a version, which it has applied, has reached its level.
    pub fn is_version_durable(&self, database: &Database, version: Version) -> bool {
        !database.awaits_level()
            || self
                .durable_snapshot(database)
                .is_some_and(|it| it.version >= version)
    }

    /// On the leader: waits until a version that is applied here has reached its level. Strong reads see it
    /// from then on.
    pub async fn wait_until_durable(&self, database: &Database, version: Version) {
        let (_, newest) = database.newest_commit();
        let is_reached = || self.is_durable(database, newest) || self.is_version_durable(database, version);
        self.until(database, is_reached).await;
        self.catalog.pending.forget_before(database, version);
    }

    /// On the leader: returns a version that has every acknowledged write and has reached its level.
    pub async fn wait_for_durable_snapshot(&self, database: &Database) -> Arc<Snapshot> {
        if let Some(durable) = self.durable_snapshot(database) {
            return durable;
        }
        let newest = database.published.load_full();
        self.wait_until_durable(database, newest.version).await;
        newest
    }

    /// On the leader: waits until everything that is applied now about the database has reached its level.
    /// That includes its creation, its settings and its drop.
    pub async fn wait_until_changes_are_durable(&self, database: &Database) {
        let index = self.applied_index().0;
        self.catalog.touch(database.id);
        let is_followed = || !self.catalog.has_remote_standby() || self.standby_has(database.id, index);
        let is_reached = || self.has_reached(self.durability_of(database), index, is_followed);
        self.until(database, is_reached).await;
    }

    /// Waits until the archive has every commit of the database that is applied now.
    pub async fn wait_until_archived(&self, database: &Database) {
        let below = (database.newest_commit().1.index + 1)
            .max(database.stored_below.load(Ordering::Relaxed))
            .max(self.catalog.loaded_index.load(Ordering::Acquire) + 1);
        let is_archived = || self.waits.archived_below.load(Ordering::Acquire) >= below;
        if !is_archived() {
            self.hurry_archive();
            self.wait_for_progress(is_archived).await;
        }
    }

    /// Waits until `condition` holds. Checks it whenever the archive or the standby has advanced.
    pub(super) async fn wait_for_progress(&self, condition: impl Fn() -> bool) {
        loop {
            let progress = self.waits.progress.notified();
            if condition() {
                return;
            }
            progress.await;
        }
    }

    /// Whether the archive has the entries up to `index`. The entries of an idle standby do not count, because
    /// the archiver leaves them for later.
    pub fn has_archived(&self, index: u64) -> bool {
        self.archived_below() > index
            || (self.catalog.following().is_some()
                && self.waits.archived_below.load(Ordering::Acquire) > index)
    }

    /// Like [`Group::has_archived`], but ignores the progress markers that an idle group does not archive.
    pub(super) fn has_archived_changes(&self, index: u64) -> bool {
        self.has_archived(index) || self.waits.archived_below.load(Ordering::Acquire) > index
    }

    /// Whether a write has ever waited for the archive.
    pub(crate) fn has_awaited_archive(&self) -> bool {
        self.waits.has_awaited_archive.load(Ordering::Relaxed)
    }

    /// Records that this member has found every entry before `below` that matters in the archive.
    pub(crate) fn confirm_archived(&self, below: u64) {
        self.waits.archived_below.fetch_max(below, Ordering::Release);
        self.note_progress();
    }

    /// Advances the durable versions, and wakes the waits.
    pub(super) fn note_progress(&self) {
        self.advance_durable_versions();
        self.waits.progress.notify_waiters();
    }
}
