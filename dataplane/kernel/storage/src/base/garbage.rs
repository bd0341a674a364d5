//! Deletes checkpoints, and collects the objects that no checkpoint needs any more.

use super::bases::{Bases, bounded};
use super::clock::Clock;
use super::sealed::Sealed;
use super::{Checkpoint, Error, checkpoint};
use object_store::path::Path;
use orion_api::{DatabaseId, Epoch};
use slatedb::admin::{Admin, AdminBuilder};
use slatedb::config::{
    GarbageCollectorDirectoryOptions, GarbageCollectorOptions, GarbageCollectorScheduleOptions,
};
use slatedb::{VersionedCompactions, VersionedManifest};
use std::sync::Arc;
use uuid::Uuid;

pub(super) async fn delete_checkpoint(bases: &Bases, at: &Checkpoint) -> Result<(), Error> {
    let admin = admin(bases, at.database, at.epoch);
    let delete = admin.delete_checkpoint(at.id);
    let timeout = bases.0.options.write_timeout;
    match bounded((at.database, at.epoch), "deleting a checkpoint", timeout, delete).await {
        // SlateDB also reports a missing manifest as corruption. Then the whole base was purged.
        Err(error @ Error::Corrupt { .. }) => match checkpoint_exists(bases, at).await {
            Ok(false) => Ok(()),
            Ok(true) | Err(_) => Err(error),
        },
        outcome => outcome,
    }
}

pub(super) async fn checkpoint_exists(bases: &Bases, at: &Checkpoint) -> Result<bool, Error> {
    let all = checkpoints(bases, at.database, at.epoch).await?;
    Ok(all.iter().any(|one| one.id == at.id))
}

/// Reads the checkpoints from the newest manifest. A base without a manifest has none.
pub(super) async fn checkpoints(
    bases: &Bases,
    database: DatabaseId,
    epoch: Epoch,
) -> Result<Vec<Checkpoint>, Error> {
    let manifest = newest_manifest(bases, database, epoch).await?;
    let all = manifest
        .iter()
        .flat_map(|it| checkpoint::all_in(it, database, epoch));
    Ok(all.map(|kept| kept.checkpoint).collect())
}

/// Like [`newest_manifest`], but also right if a listing is incomplete. Deletions rely on this one.
pub(super) async fn proven_manifest(
    bases: &Bases,
    base: (DatabaseId, Epoch),
) -> Result<Option<VersionedManifest>, Error> {
    let (admin, timeout) = (
        admin_for_deletions(bases, base).build(),
        bases.0.options.read_timeout,
    );
    bounded(base, "reading a manifest", timeout, admin.read_manifest(None)).await
}

pub(super) async fn newest_manifest(
    bases: &Bases,
    database: DatabaseId,
    epoch: Epoch,
) -> Result<Option<VersionedManifest>, Error> {
    let (admin, timeout) = (admin(bases, database, epoch), bases.0.options.read_timeout);
    bounded(
        (database, epoch),
        "reading a manifest",
        timeout,
        admin.read_manifest(None),
    )
    .await
}

/// The checkpoints that clones have in a base. They have no name, and never expire.
pub(super) fn pins(manifest: &VersionedManifest) -> impl Iterator<Item = &slatedb::Checkpoint> {
    (manifest.checkpoints().iter()).filter(|found| found.name.is_none() && found.expire_time.is_none())
}

/// The bases whose tables a clone shares, each with the clone's pin there.
pub(super) fn sources(manifest: &VersionedManifest) -> Vec<((DatabaseId, Epoch), Uuid)> {
    let sources = manifest.external_dbs().iter();
    sources
        .filter_map(|it| Some((Bases::of_path(&it.path)?, it.final_checkpoint_id?)))
        .collect()
}

/// Deletes a pin, unless it or its base is gone.
pub(super) async fn release(bases: &Bases, base: (DatabaseId, Epoch), pin: Uuid) -> Result<(), Error> {
    let (admin, timeout) = (
        admin_for_deletions(bases, base).build(),
        bases.0.options.write_timeout,
    );
    let deleted = bounded(
        base,
        "deleting a checkpoint",
        timeout,
        admin.delete_checkpoint(pin),
    )
    .await;
    match deleted {
        Err(_) if proven_manifest(bases, base).await?.is_none() => Ok(()),
        deleted => deleted,
    }
}

/// CRASH: deletions are independent of each other; the next collection does the rest.
pub(super) async fn collect(bases: &Bases, database: DatabaseId, epoch: Epoch) -> Result<(), Error> {
    let clock = bases.clock().clone();
    if clock.agreed_ms().is_none() {
        return Ok(());
    }
    // The wall clock may also jump while the collection runs.
    let clock = Clock::new(Arc::new(move || clock.earliest_ms()));
    let directory = Some(GarbageCollectorDirectoryOptions {
        interval: None,
        min_age: bases.0.options.garbage_age,
        dry_run: false,
    });
    let options = GarbageCollectorOptions {
        manifest_options: directory,
        compacted_options: directory,
        compactions_options: directory,
        wal_options: None,
        wal_fence_options: None,
        // A clone releases its source once none of its checkpoints uses a table there.
        detach_options: Some(GarbageCollectorScheduleOptions::default()),
        // Without boundary files, a writer that pauses for longer than the age limit could silently overwrite
        // history.
        boundary_files_enabled: true,
        ..GarbageCollectorOptions::default()
    };
    let admin = admin_for_deletions(bases, (database, epoch));
    let admin = admin.with_system_clock(clock).build();
    let timeout = bases.0.options.compaction_timeout;
    bounded(
        (database, epoch),
        "collecting garbage",
        timeout,
        admin.run_gc_once(options),
    )
    .await
}

/// Reads the manifest of this number, if it exists. One request.
pub(super) async fn manifest(
    bases: &Bases,
    base: (DatabaseId, Epoch),
    number: u64,
) -> Result<Option<VersionedManifest>, Error> {
    let admin = admin(bases, base.0, base.1);
    let read = admin.read_manifest(Some(number));
    bounded(base, "reading a manifest", bases.0.options.read_timeout, read).await
}

/// Reads the newest compaction state, if the base was ever compacted.
pub(super) async fn merges(
    bases: &Bases,
    database: DatabaseId,
    epoch: Epoch,
) -> Result<Option<VersionedCompactions>, Error> {
    let (admin, timeout) = (admin(bases, database, epoch), bases.0.options.read_timeout);
    bounded(
        (database, epoch),
        "reading the compaction state",
        timeout,
        admin.read_compactions(None),
    )
    .await
}

/// New tables that are not merged yet, as the object store has it.
#[cfg(any(test, feature = "testing"))]
pub async fn tables(bases: &Bases, database: DatabaseId, epoch: Epoch) -> usize {
    let manifest = admin(bases, database, epoch).read_manifest(None).await;
    let manifest = manifest.expect("it can be read");
    manifest.expect("there is one").l0().len()
}

pub(super) fn admin_for_deletions(bases: &Bases, base: (DatabaseId, Epoch)) -> AdminBuilder<Path> {
    let objects = Sealed::for_deletions(bases.store().throttled_objects());
    AdminBuilder::new(Bases::path(base.0, base.1), objects)
}

pub(super) fn admin(bases: &Bases, database: DatabaseId, epoch: Epoch) -> Admin {
    AdminBuilder::new(Bases::path(database, epoch), bases.0.objects.clone()).build()
}
