//! A database across its drops and undrops. See [`EarlierLives`] for the idea.
//!
//! INVARIANT: an undrop under the same name keeps the first id and the secret. The rows of webhooks,
//! schedules, locks, sagas and bucket peers depend on nothing else, so they go on without a write. Tested by
//! `an_undrop_gives_the_tenant_back`.

use super::{Catalog, Database, Group};
use bytes::Bytes;
use orion_api::{DatabaseId, Epoch, Version};
use orion_core::entry::{EarlierLives, Tombstone, UNDROP_FORMAT, Usage};
use std::sync::Arc;
use std::time::Duration;

/// What an undrop passes on to the new database, besides the pages and the settings.
#[derive(Clone)]
pub struct Revival {
    /// The dropped database is the last of them.
    pub earlier_lives: EarlierLives,
    /// The stored form of its secret.
    pub secret: Bytes,
    /// What it has used.
    pub usage: Option<Usage>,
}

impl Database {
    /// The ids that it had before its undrops, oldest first.
    pub fn former_ids(&self) -> impl Iterator<Item = DatabaseId> {
        self.earlier_lives.iter().flat_map(|lives| lives.ids())
    }

    /// The id with which it was created. Its own rows name it by that.
    pub fn first_id(&self) -> DatabaseId {
        self.former_ids().next().unwrap_or(self.id)
    }

    /// Whether it has this id, or had it before an undrop.
    pub fn has_had(&self, id: DatabaseId) -> bool {
        self.id == id || self.former_ids().any(|former| former == id)
    }

    /// How much longer than usual its change feed keeps events at `now_ms`, given the usual `retention`. The
    /// time in which it was dropped does not count, until its readers have had that retention to catch up.
    pub fn feed_extension(&self, retention: Duration, now_ms: u64) -> Duration {
        let age = Duration::from_millis(now_ms.saturating_sub(self.created_at_ms));
        let lives = self.earlier_lives.as_ref().filter(|_| age < retention);
        Duration::from_millis(lives.map_or(0, |lives| lives.dropped_for_ms))
    }

    /// Its epoch, counted across all its lives.
    pub fn lifetime_epoch(&self) -> Epoch {
        Epoch(self.earlier_lives.as_ref().map_or(0, |lives| lives.epochs) + self.epoch.0)
    }

    /// The last epoch that may have begun with the loss of acknowledged writes, counted across all its lives,
    /// or 0.
    pub fn lifetime_lossy_epoch(&self) -> Epoch {
        match (&self.earlier_lives, self.policy().lossy_epoch()) {
            (None, own) => own,
            (Some(lives), Epoch(0)) => Epoch(lives.lossy_epoch),
            (Some(lives), own) => Epoch(lives.epochs + own.0),
        }
    }

    /// The version that the last restore in place created, counted across all its lives, or 0.
    pub fn lifetime_restored(&self) -> Version {
        match (&self.earlier_lives, self.policy().restored()) {
            (None, own) => own,
            (Some(lives), Version(0)) => Version(lives.restored_version),
            (Some(lives), own) => Version(lives.versions + own.0),
        }
    }
}

impl Catalog {
    /// The database that has this id or had it before an undrop, unless it is dropped. It may be a standby's
    /// copy, or may have moved away.
    pub fn known_by(&self, id: DatabaseId) -> Option<Arc<Database>> {
        if let Some(database) = self.maintained(id).filter(|database| !database.is_dropped()) {
            return Some(database);
        }
        let name = self.former_names.get(&id)?.clone();
        let namesakes = self.named(name.as_str()).into_iter();
        namesakes
            .chain(self.followed_named(name.as_str()))
            .filter(|database| database.has_had(id) && !database.is_dropped())
            .max_by_key(|database| database.recency())
    }

    /// What an undrop at `now_ms` passes on, if the database is dropped.
    pub fn revival_of(&self, dropped: &Database, now_ms: u64) -> Option<Revival> {
        let dropped_at_ms = dropped.unpurged_since_ms()?;
        let before = dropped.earlier_lives.as_deref().cloned().unwrap_or_default();
        Some(Revival {
            earlier_lives: EarlierLives {
                packed_ids: [before.packed_ids.as_slice(), dropped.id.as_bytes().as_slice()].concat(),
                epochs: dropped.lifetime_epoch().0,
                versions: before.versions + dropped.last_version().map_or(0, |last| last.0),
                lossy_epoch: dropped.lifetime_lossy_epoch().0,
                restored_version: dropped.lifetime_restored().0,
                dropped_at_ms,
                dropped_for_ms: before.dropped_for_ms + now_ms.saturating_sub(dropped_at_ms),
            },
            secret: self.stored_secret_of(dropped),
            usage: dropped.usage.load().as_deref().cloned(),
        })
    }

    fn stored_secret_of(&self, database: &Database) -> Bytes {
        let secret = database.secret.as_ref().unwrap_or(self.secret());
        secret.stored().unwrap_or_default()
    }

    pub(super) fn index_former_ids(&self, database: &Database) {
        for id in database.former_ids().filter(|_| !database.is_dropped()) {
            self.former_names.insert(id, database.name.clone());
        }
    }

    pub(super) fn unindex_former_ids(&self, database: &Database) {
        for id in database.former_ids().filter(|_| database.is_dropped()) {
            self.former_names.remove(&id);
        }
    }
}

impl Group {
    /// Completes the tombstone that this group inherits with what `dropped` had from its group `source`: its
    /// secret, and a durability above this group's.
    pub fn completed(&self, mut tombstone: Tombstone, source: &Catalog, dropped: &Database) -> Tombstone {
        let level = source.durability_of(dropped);
        if level > self.offered_durability().default {
            tombstone.policy = Some(dropped.policy().with_durability(Some(level)));
        }
        if self.catalog.format_level() >= UNDROP_FORMAT {
            tombstone.create.secret = source.stored_secret_of(dropped);
        }
        tombstone
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::group::State;
    use orion_core::entry::{Create, LastState, Policy};

    const DAY: Duration = Duration::from_hours(24);
    const DAY_MS: u64 = 24 * 3600 * 1000;

    fn database(epoch: u64, created_at_ms: u64, earlier_lives: Option<EarlierLives>) -> Database {
        let create = Create {
            epoch,
            created_at_ms,
            earlier_lives: earlier_lives.map(Box::new),
            ..Create::default()
        };
        Database::new(&create, DatabaseId::random(), "app".parse().expect("a name"))
    }

    /// Drops a database at version 9 when it is created, and undrops it five days later.
    fn undropped(dropped: &Database) -> Database {
        let last = LastState {
            version: 9,
            ..LastState::default()
        };
        dropped.last.store(Some(Arc::new(last)));
        let at_ms = dropped.created_at_ms;
        *dropped.state.write() = State::Dropped { at_ms };
        let now_ms = at_ms + 5 * DAY_MS;
        let revival = Catalog::default()
            .revival_of(dropped, now_ms)
            .expect("it is dropped");
        database(1, now_ms, Some(revival.earlier_lives))
    }

    #[test]
    fn an_undrop_is_no_break_in_the_history_and_hides_no_later_one() {
        let broken = Policy::default()
            .with_lossy_epoch(Epoch(2))
            .with_restored(Version(4));
        let breaks = |of: &Database| (of.lifetime_lossy_epoch(), of.lifetime_restored());
        let first = database(3, 0, None);
        first.set_policy(Some(broken));
        let second = undropped(&first);
        assert_eq!(breaks(&second), breaks(&first));
        assert_eq!(second.lifetime_epoch(), Epoch(4));
        second.set_policy(Some(broken));
        assert_eq!(breaks(&second), (Epoch(5), Version(13)));
        let third = undropped(&second);
        assert_eq!(breaks(&third), breaks(&second));
        assert_eq!(Vec::from_iter(third.former_ids()), [first.id, second.id]);
        assert_eq!(third.first_id(), first.id);
    }

    #[test]
    fn the_time_in_which_a_database_was_dropped_does_not_age_its_feed() {
        let first = database(1, 0, None);
        let second = undropped(&first);
        assert_eq!(first.feed_extension(DAY, 0), Duration::ZERO);
        assert_eq!(second.feed_extension(DAY, 6 * DAY_MS - 1), 5 * DAY);
        assert_eq!(second.feed_extension(DAY, 6 * DAY_MS), Duration::ZERO);
    }
}
