//! Deletes bases and whole databases, except for the tables that clones still use.
//!
//! 1. *Close* the base with a checkpoint named `closed`. This and a clone's pin are conditional writes to the
//!    same manifest, so one of them comes first. A clone that finds its source closed gives up.
//! 2. Release the base's own pins in its sources. Its clones have their own there.
//! 3. Without pins, delete the base. With pins, delete only the tables that none of them needs, and write the
//!    empty object `pinned/<database id>.<base>`.
//!
//! The deletion of a clone repeats step 3 for its closed sources. A daily [sweep](Bases::sweep_pinned) does
//! that for all of `pinned/`, because a clone also releases a source when it has merged away its tables.
//!
//! The key of a purged database is destroyed with its last object.
//!
//! CRASH: every step may be repeated. The newest manifest is deleted last, so the base stays closed, and its
//! sources stay known, until nothing else is left. The rules are tested by the model
//! `no_needed_table_is_deleted_and_none_stays`.

use super::bases::{Bases, bounded};
use super::{Error, Kind, garbage, sharing, survey};
use bytes::Bytes;
use object_store::path::Path;
use orion_api::{DatabaseId, Epoch};
use slatedb::VersionedManifest;
use slatedb::config::CheckpointOptions;
use std::collections::{BTreeSet, HashSet};

const CLOSED: &str = "closed";
const PINNED: &str = "pinned";

type Base = (DatabaseId, Epoch);

/// Whether the base is being deleted.
pub(super) fn is_closed(manifest: &VersionedManifest) -> bool {
    let mut names = manifest.checkpoints().iter().map(|it| it.name.as_deref());
    names.any(|name| name == Some(CLOSED))
}

fn marker((database, base): Base) -> Path {
    Path::from(format!("{PINNED}/{database}.{base}"))
}

impl Bases {
    /// Deletes one base, which its own database must not need any more. The part that clones use goes when
    /// they release it. This may be repeated.
    pub async fn delete_base(&self, database: DatabaseId, base: Epoch) -> Result<(), Error> {
        self.delete_unless_pinned(database, base).await.map(drop)
    }

    /// Returns false if clones keep a part of the base.
    async fn delete_unless_pinned(&self, database: DatabaseId, base: Epoch) -> Result<bool, Error> {
        let base = (database, base);
        let newest = match self.close(base).await {
            // Without a readable manifest, only this object tells whether a branch may need the tables.
            Err(error) if error.kind() == Kind::Corrupt => {
                match self.store().get(&sharing::branched(database)).await? {
                    Some(_) => return Err(error),
                    None => None,
                }
            }
            closed => closed?,
        };
        for (source, pin) in newest.iter().flat_map(garbage::sources) {
            garbage::release(self, source, pin).await?;
            if self.store().get(&marker(source)).await?.is_some() {
                self.sweep(source).await?;
            }
        }
        if newest.iter().flat_map(garbage::pins).next().is_none() {
            self.delete_objects(base, newest.as_ref()).await?;
            return Ok(true);
        }
        self.store().put(&marker(base), Bytes::new()).await?;
        self.sweep(base).await
    }

    /// Deletes what is left of closed bases that have lost their clones. One failure does not stop the
    /// others.
    pub async fn sweep_pinned(&self) -> Result<(), Error> {
        let parse = |path: &Path| {
            let (database, base) = path.filename()?.split_once('.')?;
            Some((database.parse().ok()?, Epoch(base.parse().ok()?)))
        };
        let mut outcome = Ok(());
        for base in self.store().list(&PINNED.into()).await?.iter().filter_map(parse) {
            outcome = outcome.and(self.sweep(base).await.map(drop));
        }
        outcome
    }

    /// CRASH: the owner chain is deleted last. Its last entry is the tombstone, which explains any remaining
    /// objects until the purge is repeated.
    pub(super) async fn delete_database(&self, database: DatabaseId) -> Result<(), Error> {
        let root = Path::from(format!("db/{database}"));
        let owner = root.clone().join("owner");
        let mut kept = vec![owner.clone()];
        // A clone tends to have a higher number than its source, and its deletion spares the source a marker.
        for base in self.numbers(database).await?.into_iter().rev() {
            if !self.delete_unless_pinned(database, base).await? {
                kept.push(Bases::path(database, base));
            }
        }
        let goes = |path: &Path| !kept.iter().any(|folder| path.prefix_matches(folder));
        self.store().delete_below(&root, goes).await?;
        self.store().delete_below(&owner, |_| true).await?;
        Ok(())
    }

    /// Destroys the key of a purged database, unless another database uses its tables. Returns false then.
    ///
    /// INVARIANT: a key outlives the tables that branches use. Tested by
    /// `a_branch_keeps_the_key_of_its_purged_parent_until_it_goes`.
    pub async fn destroy_key(&self, database: DatabaseId) -> Result<bool, Error> {
        if self.is_shared(database).await? {
            return Ok(false);
        }
        self.keys().destroy(database).await?;
        Ok(true)
    }

    /// Destroys the key of a database that has no objects left, not even its owner chain.
    async fn destroy_unused_key(&self, database: DatabaseId) -> Result<(), Error> {
        let folder = Path::from(format!("db/{database}"));
        if self.keys().has_root_key() && self.store().list_some(&folder).await?.0.is_empty() {
            self.keys().destroy(database).await?;
        }
        Ok(())
    }

    /// Whether another database uses tables of this one.
    pub async fn is_shared(&self, database: DatabaseId) -> Result<bool, Error> {
        let (mut pins, mut own) = (HashSet::new(), HashSet::new());
        for base in self.numbers(database).await? {
            let newest = match garbage::newest_manifest(self, database, base).await {
                Err(error) if error.kind() == Kind::Corrupt => {
                    return Ok(self.store().get(&sharing::branched(database)).await?.is_some());
                }
                newest => newest?,
            };
            pins.extend(newest.iter().flat_map(garbage::pins).map(|pin| pin.id));
            own.extend(newest.iter().flat_map(garbage::sources).map(|(_, pin)| pin));
        }
        Ok(!pins.is_subset(&own))
    }

    /// Step 1. Returns the newest manifest. A base without checkpoints cannot be cloned, and stays open.
    async fn close(&self, base: Base) -> Result<Option<VersionedManifest>, Error> {
        let newest = garbage::newest_manifest(self, base.0, base.1).await?;
        if newest
            .as_ref()
            .is_none_or(|it| it.checkpoints().is_empty() || is_closed(it))
        {
            return Ok(newest);
        }
        let options = CheckpointOptions {
            name: Some(CLOSED.to_owned()),
            ..CheckpointOptions::default()
        };
        let admin = garbage::admin(self, base.0, base.1);
        let close = admin.create_detached_checkpoint(&options);
        bounded(base, "closing a base", self.0.options.write_timeout, close).await?;
        garbage::newest_manifest(self, base.0, base.1).await
    }

    /// Step 3 for a base with a marker. Returns whether the base is gone.
    async fn sweep(&self, base: Base) -> Result<bool, Error> {
        let newest = garbage::newest_manifest(self, base.0, base.1).await?;
        let pinned = BTreeSet::from_iter(newest.iter().flat_map(garbage::pins).map(|pin| pin.manifest_id));
        if pinned.is_empty() {
            self.delete_objects(base, newest.as_ref()).await?;
            self.destroy_unused_key(base.0).await?;
            self.store().delete_all(vec![marker(base)]).await?;
            return Ok(true);
        }
        let mut needed = HashSet::new();
        for number in pinned {
            let Some(manifest) = garbage::manifest(self, base, number).await? else {
                // The needed tables are unknown, so all stay.
                return Ok(false);
            };
            needed.extend(survey::tables_of(&manifest));
        }
        let goes = |path: &Path| {
            let id = path.filename().and_then(|name| name.strip_suffix(".sst"));
            id.is_some_and(|id| !needed.contains(id))
        };
        self.store()
            .delete_below(&Bases::path(base.0, base.1), goes)
            .await?;
        Ok(false)
    }

    async fn delete_objects(&self, base: Base, newest: Option<&VersionedManifest>) -> Result<(), Error> {
        let folder = Bases::path(base.0, base.1);
        let last = newest.map(|it| {
            folder
                .clone()
                .join("manifest")
                .join(format!("{:020}.manifest", it.id()))
        });
        self.store()
            .delete_below(&folder, |path| Some(path) != last.as_ref())
            .await?;
        Ok(self.store().delete_all(Vec::from_iter(last)).await?)
    }
}
