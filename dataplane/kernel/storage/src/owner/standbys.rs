//! Records where a database that has changed its group has copies, because its new group does not know.
//!
//! | object | root | meaning |
//! |---|---|---|
//! | `standbys/<id>/left-<epoch>` | the source's | These groups had a standby of it when it left this epoch. |
//! | `standbys/<id>/erased` | the source's | It was erased. Its former groups tell those standbys. |
//! | `db/<id>/standbys/left-<epoch>` | the source's | This was the standby of the group that it left. |
//! | `db/<id>/standbys/whole-<epoch>` | a standby's | This standby has a whole copy, so earlier ones are outdated. |
//!
//! The first two outlive a purge, as such a standby does, because an erasure can follow.

use super::{Chains, Error, record};
use object_store::path::Path;
use orion_api::{DatabaseId, Epoch, GroupName};
use std::collections::BTreeSet;

/// The groups in other roots that may have a copy of a database.
#[derive(Clone, Debug, Default)]
pub struct Standbys {
    /// The standbys of this database alone.
    pub own: BTreeSet<GroupName>,
    /// The standbys of whole groups.
    pub of_groups: BTreeSet<GroupName>,
}

fn lasting(database: DatabaseId) -> Path {
    Path::from(format!("standbys/{database}"))
}

fn until_purge(database: DatabaseId) -> Path {
    Path::from(format!("db/{database}/standbys"))
}

fn of_epoch(folder: Path, kind: &str, epoch: Epoch) -> Path {
    folder.join(format!("{kind}-{:020}", epoch.0))
}

/// A move that was given up may have recorded other groups. Each further record has one more suffix.
fn next(path: &Path) -> Path {
    Path::from(format!("{path}-next"))
}

impl Chains {
    /// Records the standbys of a database that is about to leave `epoch`.
    pub async fn note_standbys(
        &self,
        database: DatabaseId,
        epoch: Epoch,
        all: Standbys,
    ) -> Result<(), Error> {
        for (folder, groups) in [
            (lasting(database), all.own),
            (until_purge(database), all.of_groups),
        ] {
            let mut path = of_epoch(folder, "left", epoch);
            while !groups.is_empty()
                && let Some(earlier) = record::put_once(self.store(), &path, &groups).await?
                && !earlier.is_superset(&groups)
            {
                path = next(&path);
            }
        }
        Ok(())
    }

    /// The standbys that a database has had before `epoch`.
    pub async fn former_standbys(&self, database: DatabaseId, epoch: Epoch) -> Result<Standbys, Error> {
        let read = async |folder: Path| {
            let mut all = BTreeSet::new();
            for earlier in 1..epoch.0 {
                let mut path = of_epoch(folder.clone(), "left", Epoch(earlier));
                while let Some(groups) = record::get::<BTreeSet<GroupName>>(self.store(), &path).await? {
                    all.extend(groups);
                    path = next(&path);
                }
            }
            Ok::<_, Error>(all)
        };
        Ok(Standbys {
            own: read(lasting(database)).await?,
            of_groups: read(until_purge(database)).await?,
        })
    }

    /// Records that a database which has had standbys of its own was erased.
    pub async fn note_erased(&self, database: DatabaseId) -> Result<(), Error> {
        let path = lasting(database).join("erased");
        record::put_once(self.store(), &path, &true).await.map(drop)
    }

    /// Whether [`Chains::note_erased`] was called.
    pub async fn was_erased(&self, database: DatabaseId) -> Result<bool, Error> {
        let found = record::get(self.store(), &lasting(database).join("erased")).await?;
        Ok(found.unwrap_or(false))
    }

    /// Records that `standby`, a group of this root, has a whole copy of the database in `epoch`.
    pub async fn note_whole_copy(
        &self,
        database: DatabaseId,
        epoch: Epoch,
        standby: &GroupName,
    ) -> Result<(), Error> {
        let path = of_epoch(until_purge(database), "whole", epoch);
        record::put_once(self.store(), &path, standby).await.map(drop)
    }

    /// The group that [`Chains::note_whole_copy`] has recorded.
    pub async fn whole_copy(&self, database: DatabaseId, epoch: Epoch) -> Result<Option<GroupName>, Error> {
        record::get(self.store(), &of_epoch(until_purge(database), "whole", epoch)).await
    }
}
