//! What a group does so that histories outlive groups. It waits for its own archive, inherits the dropped
//! databases of a lost or ended group, and deletes the archives that such groups have left behind.

use super::Hosted;
use super::lifecycle::LifecycleError;
use orion_api::GroupName;
use orion_core::entry::{Inherit, Kind, TOMBSTONE_FORMAT, TokenKeys};
use orion_core::error_chain;
use orion_group::archive::retained;
use orion_group::group::{self, Database};
use orion_storage::base::Bases;
use orion_storage::overlay::Pages;
use orion_storage::owner::Claim;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// How long a request waits for the archive.
const ARCHIVE_WAIT_MAX: Duration = Duration::from_secs(3);

/// LIMIT: the tombstones in one log entry. Each has about 200 bytes.
const INHERITED_AT_ONCE: usize = 1000;

impl Hosted {
    /// Waits until the log archive, if there is one, has the entry at `index`.
    pub async fn wait_until_archived(&self, index: u64) {
        if self.is_archived {
            self.group.wait_for_archived_index(index).await;
        }
    }

    /// Fails unless the archive soon has the entry that last created, stored or dropped a database.
    pub(super) async fn archive_state_of(&self, database: &Database) -> Result<(), LifecycleError> {
        let archived = self.wait_until_archived(self.group.state_index(database));
        (timeout(ARCHIVE_WAIT_MAX, archived).await)
            .map_err(|_| LifecycleError::NotArchived(database.name.clone()))
    }

    /// Writes the owner record of an adopted database, unless that is known to exist. This must precede every
    /// other use of its owner chain. Returns the group that the chain names instead, if there is one.
    pub async fn claim_adopted(&self, database: &Database) -> Result<Option<GroupName>, LifecycleError> {
        let Some(owner) = database.unwritten_owner(&self.group.name, self.group.incarnation) else {
            return Ok(None);
        };
        self.archive_state_of(database).await?;
        Ok(match self.chains.claim_unless_purged(&owner).await? {
            Claim::Won | Claim::AlreadyOurs(_) => None,
            Claim::Lost(winner) => Some(winner.group),
        })
    }

    /// Waits a few seconds at most until the archive has all applied entries. Returns whether it has them.
    pub async fn try_to_archive(&self) -> bool {
        let archived = self.wait_until_archived(self.group.applied_index().0);
        timeout(ARCHIVE_WAIT_MAX, archived).await.is_ok()
    }

    /// Whether the group can take over the dropped databases of another.
    pub fn can_inherit(&self) -> bool {
        let catalog = &self.group.catalog;
        catalog.format_level() >= TOMBSTONE_FORMAT && !catalog.has_ended() && self.group.retired().is_none()
    }

    /// Takes over those of the `databases` of `source` that can be undropped, and returns their number.
    /// `keys` translates their token keys. The call may be repeated.
    pub async fn inherit(
        &self,
        source: &group::Catalog,
        databases: &[Arc<Database>],
        keys: impl Fn(Option<&TokenKeys>) -> Option<TokenKeys>,
    ) -> Result<usize, group::Error> {
        if !self.can_inherit() {
            return Ok(0);
        }
        let is_known = |database: &Database| self.group.catalog.has_tombstone(database.id);
        let new = databases.iter().filter(|it| !is_known(it));
        let new = Vec::from_iter(new.filter_map(|database| {
            let tombstone = database.tombstone_entry(keys(database.token_keys.load().as_deref()))?;
            Some(self.group.completed(tombstone, source, database))
        }));
        for some in new.chunks(INHERITED_AT_ONCE) {
            let tombstones = some.to_vec();
            self.group.write(Kind::Inherit(Inherit { tombstones })).await?;
        }
        let dropped = databases.iter().filter(|it| it.unpurged_since_ms().is_some());
        Ok(dropped.filter(|it| is_known(it)).count())
    }

    /// When no restore needs the commits that have been archived so far. A dropped database may hold them for
    /// longer.
    pub fn history_ends_at_ms(&self) -> u64 {
        let restorable = self.group.pages.bases.retention().map(|it| it.longest());
        let kept = restorable.unwrap_or(self.drop_retention).as_millis();
        let now_ms = self.store.clock().latest_ms();
        now_ms.saturating_add(u64::try_from(kept).unwrap_or(u64::MAX))
    }

    /// Fails unless the archive has the whole log. The archiver stops when the group ends.
    pub(super) async fn complete_archive(&self) -> Result<(), LifecycleError> {
        match self.try_to_archive().await || !self.store_knows_group().await? {
            true => Ok(()),
            false => Err(LifecycleError::NotDeleted(
                "its log archive lacks commits that restores in other groups need".to_owned(),
            )),
        }
    }
}

/// Deletes the tables of purged databases that no branch needs any more.
pub(super) async fn sweep_tables(bases: &Bases) {
    if let Err(error) = bases.sweep_pinned().await {
        let error = error_chain::text(&error);
        tracing::warn!(
            error,
            "cannot delete the tables that former branches have used; retrying later"
        );
    }
}

/// Deletes the archives of ended and lost groups that nothing needs any more.
pub(super) async fn sweep_archives(pages: &Arc<Pages>) {
    if let Err(error) = retained::sweep(pages).await {
        let error = error_chain::text(&error);
        tracing::warn!(
            error,
            "cannot delete the expired log archive of a former group; retrying later"
        );
    }
}
