//! What a source knows of how far its standby in another root is.
//!
//! The leader learns that from the standby's requests. It logs a [`Followed`] mark from time to time, so that
//! followers and later leaders know which commits are durable without hearing from the standby.

use super::{Catalog, Database, Error, Group, Setting};
use orion_api::{DatabaseId, Version};
use orion_core::entry::COPY_SAFETY_FORMAT;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::HashSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// A standby that has not asked for changes for this long counts as absent. An idle one asks every second.
const SILENCE_MAX: Duration = Duration::from_secs(3);

/// How long a change waits for an absent standby before it is refused. That covers an election in either
/// group.
pub const STANDBY_WAIT: Duration = Duration::from_secs(3);

/// The standby has had every commit before this index. Its name is empty. Since level 7.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Followed {
    pub(super) below: u64,
}

impl Setting for Followed {
    const KIND: &str = "_followed";
}

/// The standby has the effects of all entries before an index, except for some databases.
#[derive(Debug, Default)]
pub struct Confirmation {
    /// That index.
    pub below: u64,
    /// The databases that the standby may be behind with.
    pub except: HashSet<DatabaseId>,
}

#[derive(Debug, Default)]
pub(super) struct StandbyProgress {
    heard: Mutex<Option<Instant>>,
    newest: Mutex<Confirmation>,
    /// The index of the newest confirmation without exceptions.
    complete_below: AtomicU64,
    ahead: Mutex<Ahead>,
    wants_ahead: Notify,
}

/// Whether commits at the durability `archive` are acknowledged without the standby of a witnessed pair.
#[derive(Debug, Default)]
struct Ahead {
    /// The term that the other fields are of.
    term: Option<u64>,
    is_wanted: bool,
    /// The witness has recorded that the source is ahead.
    is_permitted: bool,
    /// The highest index that may have been acknowledged or shown without the standby.
    used_index: u64,
}

impl Database {
    /// Whether the standby has confirmed this version to this member.
    pub(super) fn is_at_standby(&self, version: Version) -> bool {
        self.standby_below.load(Ordering::Acquire) > version.0
    }

    /// On the leader: whether the standby has a whole copy, and follows the database's commits.
    pub fn is_followed(&self) -> bool {
        self.is_followed.load(Ordering::Acquire)
    }

    /// Records the version that the standby has. `None` means that it has to copy the database first.
    pub fn set_at_standby(&self, version: Option<Version>) {
        let below = version.map_or(0, |it| it.0 + 1);
        self.standby_below.fetch_max(below, Ordering::Release);
        self.is_followed.store(version.is_some(), Ordering::Release);
    }
}

impl Catalog {
    pub(super) fn followed_below(&self) -> u64 {
        self.pair.load().followed_below
    }
}

impl Group {
    /// Whether the standby has asked this member for changes lately.
    pub fn hears_standby(&self) -> bool {
        let heard = *self.waits.standby.heard.lock();
        heard.is_some_and(|at| at.elapsed() < SILENCE_MAX)
    }

    /// Waits until the standby is there.
    pub async fn wait_until_standby_is_heard(&self) {
        self.wait_for_progress(|| self.hears_standby()).await;
    }

    /// Waits until the standby is there and follows the database's commits.
    pub async fn wait_until_followed(&self, database: &Database) {
        let is_followed = || database.is_followed() && self.hears_standby();
        self.wait_for_progress(is_followed).await;
    }

    /// Records a request of the standby, after the [versions](Database::set_at_standby) that it confirms.
    pub fn note_standby(&self, confirmation: Option<Confirmation>) {
        let progress = &self.waits.standby;
        *progress.heard.lock() = Some(Instant::now());
        if let Some(confirmation) = confirmation {
            if confirmation.except.is_empty() {
                progress
                    .complete_below
                    .fetch_max(confirmation.below, Ordering::Release);
                // Commits wait for the standby again. Under a steady load, they would otherwise stay ahead of
                // it, and the mark at the witness would never go.
                self.with_ahead(|ahead| ahead.is_permitted = false);
            }
            *progress.newest.lock() = confirmation;
        }
        self.note_progress();
    }

    /// Whether the standby has what the entries up to `index` have done to the group's settings and to a
    /// database.
    pub(super) fn standby_has(&self, database: DatabaseId, index: u64) -> bool {
        let progress = &self.waits.standby;
        let newest = progress.newest.lock();
        progress.complete_below.load(Ordering::Acquire) > index
            || (newest.below > index && !newest.except.contains(&database))
    }

    /// Waits until the standby has the group's present settings, and the present state of a database if one
    /// is given.
    pub async fn wait_for_standby(&self, database: Option<DatabaseId>) {
        let (id, index) = (database.unwrap_or(Database::VIEWS), self.applied_index().0);
        self.catalog.touch(id);
        self.wait_for_progress(|| self.standby_has(id, index)).await;
    }

    /// Logs how far the standby is, if that makes further commits known to be durable.
    pub async fn log_standby_progress(&self) -> Result<(), Error> {
        let logged = self.catalog.followed_below();
        let below = self.waits.standby.complete_below.load(Ordering::Acquire);
        let is_news = below > logged && self.catalog.has_awaited_commit_from(logged);
        if is_news && self.catalog.format_level() >= COPY_SAFETY_FORMAT {
            self.set_setting(None, "", Some(&Followed { below })).await?;
        }
        Ok(())
    }

    fn with_ahead<T>(&self, work: impl FnOnce(&mut Ahead) -> T) -> T {
        let (mut ahead, term) = (self.waits.standby.ahead.lock(), self.serving_term());
        if ahead.term != term {
            *ahead = Ahead {
                term,
                ..Ahead::default()
            };
        }
        work(&mut ahead)
    }

    /// Whether the entry at `index` may count as durable without the standby.
    pub(super) fn goes_ahead(&self, index: u64) -> bool {
        self.with_ahead(|ahead| {
            if ahead.is_permitted {
                ahead.used_index = ahead.used_index.max(index);
            }
            index <= ahead.used_index
        })
    }

    pub(super) fn ask_to_go_ahead(&self) {
        let is_new =
            |ahead: &mut Ahead| !ahead.is_permitted && !std::mem::replace(&mut ahead.is_wanted, true);
        if self.with_ahead(is_new) {
            self.waits.standby.wants_ahead.notify_one();
        }
    }

    /// Completes when a commit waits for the witness to record that the source is ahead.
    pub async fn wants_to_go_ahead(&self) {
        self.waits.standby.wants_ahead.notified().await;
    }

    /// Whether the next record at the witness must say that the source is ahead. `was_ahead` is what the
    /// present record says.
    ///
    /// INVARIANT: the mark goes only after the standby has everything that was acknowledged under it, also by
    /// an earlier leader.
    pub fn must_be_ahead(&self, was_ahead: bool) -> bool {
        let complete_below = self.waits.standby.complete_below.load(Ordering::Acquire);
        self.with_ahead(|ahead| {
            let is_caught_up = ahead.used_index > 0 && complete_below > ahead.used_index;
            let is_ahead = ahead.is_wanted || (was_ahead && !is_caught_up);
            ahead.is_permitted &= is_ahead;
            is_ahead
        })
    }

    /// Records that this leader has written the mark to the witness.
    pub fn permit_going_ahead(&self) {
        let applied = self.applied_index().0;
        self.with_ahead(|ahead| {
            if !ahead.is_permitted {
                (ahead.is_wanted, ahead.is_permitted, ahead.used_index) = (false, true, applied);
            }
        });
        self.note_progress();
    }
}
