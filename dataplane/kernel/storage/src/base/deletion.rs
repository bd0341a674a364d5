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
//! The key of a purged database is destroyed after its last table. No step takes a listing for complete; see
//! [`evidence`](super::evidence).
//!
//! CRASH: every step may be repeated. The newest manifest is deleted last, so the base stays closed, and its
//! sources stay known, until nothing else is left. The rules are tested by the model
//! `no_needed_table_is_deleted_and_none_stays`.

use super::bases::{Bases, bounded};
use super::{Error, Kind, garbage, survey};
use bytes::Bytes;
use object_store::path::Path;
use orion_api::{DatabaseId, Epoch};
use parking_lot::Mutex;
use slatedb::VersionedManifest;
use slatedb::config::CheckpointOptions;
use std::collections::{BTreeSet, HashSet};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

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
            Err(error) if error.kind() == Kind::Corrupt => match self.shared(database).await? {
                Some(_) => return Err(error),
                None => None,
            },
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
        let (mut found, mut visited, mut gone) = (
            self.known_bases(database).await?,
            BTreeSet::new(),
            BTreeSet::new(),
        );
        loop {
            // A clone tends to have a higher number than its source, and its deletion spares the source a
            // marker.
            for base in found.into_iter().rev() {
                if self.delete_unless_pinned(database, base).await? {
                    gone.insert(base);
                }
                visited.insert(base);
            }
            found = &self.delete_remains(database, &gone).await? - &visited;
            if found.is_empty() {
                break;
            }
        }
        // The decision about the key then needs no listing, even if an earlier release has made the branches.
        if visited != gone {
            self.note_shared(database, &visited - &gone).await?;
        }
        // Branches may be writing the manifests of the bases that they keep.
        let spared = (visited != gone).then_some("manifest");
        let root = Path::from(format!("db/{database}"));
        self.store().delete_unfinished(&root, spared).await?;
        self.chains().delete_owners(database).await?;
        if self.shared(database).await?.is_some() && !self.has_bases(database).await? {
            self.store()
                .delete_all(vec![Bases::shared_path(database)])
                .await?;
        }
        Ok(())
    }

    /// Looks at a database's objects again. Deletes what is left of the bases that are `gone`, and returns
    /// the other bases.
    async fn delete_remains(
        &self,
        database: DatabaseId,
        gone: &BTreeSet<Epoch>,
    ) -> Result<BTreeSet<Epoch>, Error> {
        let (root, first_owner) = (
            Path::from(format!("db/{database}")),
            self.chains().first_owner_path(database),
        );
        let (others, has_owner) = (Mutex::new(BTreeSet::new()), AtomicBool::new(false));
        let (owners, shared) = (root.clone().join("owner"), Bases::shared_path(database));
        let goes = |path: &Path| match Bases::of_object(path) {
            Some((_, base)) if gone.contains(&base) => true,
            Some((_, base)) => {
                others.lock().insert(base);
                false
            }
            None => {
                has_owner.fetch_or(*path == first_owner, Relaxed);
                !path.prefix_matches(&owners) && *path != shared
            }
        };
        self.store().delete_below(&root, goes).await?;
        if !has_owner.into_inner() {
            self.expect_listed(first_owner).await?;
        }
        Ok(others.into_inner())
    }

    /// Whether a base of the database still has a manifest.
    async fn has_bases(&self, database: DatabaseId) -> Result<bool, Error> {
        for base in self.known_bases(database).await? {
            if garbage::proven_manifest(self, (database, base)).await?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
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

    /// Destroys the key of a database that has neither an owner chain nor a base, and deletes its last
    /// record.
    async fn finish_purge(&self, database: DatabaseId) -> Result<(), Error> {
        if self.chains().current(database).await?.is_some() {
            return Ok(());
        }
        // An earlier release has deleted the record with the owner chain. Without it, an empty listing would
        // pass.
        self.note_shared(database, BTreeSet::new()).await?;
        if self.has_bases(database).await? {
            return Ok(());
        }
        if self.keys().has_root_key() {
            self.keys().destroy(database).await?;
        }
        Ok(self
            .store()
            .delete_all(vec![Bases::shared_path(database)])
            .await?)
    }

    /// Whether another database uses tables of this one.
    pub async fn is_shared(&self, database: DatabaseId) -> Result<bool, Error> {
        let (mut pins, mut own) = (HashSet::new(), HashSet::new());
        for base in self.known_bases(database).await? {
            let newest = match garbage::proven_manifest(self, (database, base)).await {
                Err(error) if error.kind() == Kind::Corrupt => {
                    return Ok(self.shared(database).await?.is_some());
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
        let newest = garbage::proven_manifest(self, base).await?;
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
        let admin = garbage::admin_for_deletions(self, base).build();
        let close = admin.create_detached_checkpoint(&options);
        bounded(base, "closing a base", self.0.options.write_timeout, close).await?;
        garbage::proven_manifest(self, base).await
    }

    /// Step 3 for a base with a marker. Returns whether the base is gone.
    async fn sweep(&self, base: Base) -> Result<bool, Error> {
        let newest = garbage::proven_manifest(self, base).await?;
        let pinned = BTreeSet::from_iter(newest.iter().flat_map(garbage::pins).map(|pin| pin.manifest_id));
        if pinned.is_empty() {
            self.delete_objects(base, newest.as_ref()).await?;
            if let Err(error) = self.finish_purge(base.0).await {
                // Another sweep may have deleted the marker before this one wrote the record again.
                self.store().put(&marker(base), Bytes::new()).await?;
                return Err(error);
            }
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
        let last = newest.map(|it| Bases::manifest_path(base, it.id()));
        let is_listed = AtomicBool::new(false);
        let goes = |path: &Path| {
            let is_last = Some(path) == last.as_ref();
            is_listed.fetch_or(is_last, Relaxed);
            !is_last
        };
        self.store().delete_below(&folder, goes).await?;
        if let Some(last) = last.clone().filter(|_| !is_listed.into_inner()) {
            self.expect_listed(last).await?;
        }
        Ok(self.store().delete_all(Vec::from_iter(last)).await?)
    }
}
