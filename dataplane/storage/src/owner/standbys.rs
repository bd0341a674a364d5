//! Records where a database that has changed its group has copies, because its new group does not know.
//!
//! | below `standbys/<id>/` | root | meaning |
//! |---|---|---|
//! | `left-<epoch>` | the source's | These groups in other roots had a copy when the database left this epoch. |
//! | `erased` | the source's | The database was erased. Its former groups tell their standbys. |
//! | `whole-<epoch>` | a standby's | This standby has a whole copy of the epoch, so earlier copies are outdated. |
//!
//! The records outlive a purge, because an erasure can follow it.

use super::{Chains, Error, record};
use object_store::path::Path;
use orion_api::{DatabaseId, Epoch, GroupName};
use std::collections::BTreeSet;

fn path(database: DatabaseId, name: &str) -> Path {
    Path::from(format!("standbys/{database}/{name}"))
}

fn of_epoch(database: DatabaseId, kind: &str, epoch: Epoch) -> Path {
    path(database, &format!("{kind}-{:020}", epoch.0))
}

impl Chains {
    /// Records the groups that have a copy of a database that is about to leave `epoch`.
    pub async fn note_standbys(
        &self,
        database: DatabaseId,
        epoch: Epoch,
        groups: BTreeSet<GroupName>,
    ) -> Result<(), Error> {
        if groups.is_empty() {
            return Ok(());
        }
        // A move that was given up may have recorded other groups. Each further record has one more suffix.
        let mut path = of_epoch(database, "left", epoch);
        while let Some(earlier) = record::put_once(self.store(), &path, &groups).await? {
            if earlier.is_superset(&groups) {
                break;
            }
            path = next(&path);
        }
        Ok(())
    }

    /// The groups that had a copy of the database in an epoch before `epoch`.
    pub async fn former_standbys(
        &self,
        database: DatabaseId,
        epoch: Epoch,
    ) -> Result<BTreeSet<GroupName>, Error> {
        let mut all = BTreeSet::new();
        for earlier in 1..epoch.0 {
            let mut path = of_epoch(database, "left", Epoch(earlier));
            while let Some(groups) = record::get::<BTreeSet<GroupName>>(self.store(), &path).await? {
                all.extend(groups);
                path = next(&path);
            }
        }
        Ok(all)
    }

    /// Records that a database with former standbys was erased.
    pub async fn note_erased(&self, database: DatabaseId) -> Result<(), Error> {
        let path = path(database, "erased");
        record::put_once(self.store(), &path, &true).await.map(drop)
    }

    /// Whether [`Chains::note_erased`] was called.
    pub async fn was_erased(&self, database: DatabaseId) -> Result<bool, Error> {
        let found = record::get(self.store(), &path(database, "erased")).await?;
        Ok(found.unwrap_or(false))
    }

    /// Records that `standby`, a group of this root, has a whole copy of the database in `epoch`.
    pub async fn note_whole_copy(
        &self,
        database: DatabaseId,
        epoch: Epoch,
        standby: &GroupName,
    ) -> Result<(), Error> {
        let path = of_epoch(database, "whole", epoch);
        record::put_once(self.store(), &path, standby).await.map(drop)
    }

    /// The group that [`Chains::note_whole_copy`] has recorded.
    pub async fn whole_copy(&self, database: DatabaseId, epoch: Epoch) -> Result<Option<GroupName>, Error> {
        record::get(self.store(), &of_epoch(database, "whole", epoch)).await
    }
}

fn next(path: &Path) -> Path {
    Path::from(format!("{path}-next"))
}
