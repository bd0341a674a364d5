//! Creates the base of a new epoch from a checkpoint of another base, without copying pages.
//!
//! The new manifest refers to the tables of the old base. The old manifest gets an extra checkpoint that
//! keeps these tables. That checkpoint has no name, so it is not mistaken for the checkpoint of a version.
//! Later compactions write only below the new path.
//!
//! CRASH: SlateDB writes the new manifest, then the checkpoint in the old base, and then marks the new
//! manifest as complete. A retry with the same checkpoint resumes the clone. A retry with another one is
//! refused.

use super::bases::{Bases, bounded};
use super::{Checkpoint, Error, format, garbage};
use bytes::Bytes;
use orion_api::{DatabaseId, Epoch};
use slatedb::{CloneSourceSpec, VersionedManifest};
use std::collections::HashSet;
use std::ops::Bound;

type Keys = (Bound<Bytes>, Bound<Bytes>);

/// The number of bases that a base's unmerged tables belong to. A clone costs about five requests for each,
/// and a cold read may search a table of each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Depth {
    /// At a checkpoint.
    pub at_checkpoint: usize,
    /// In the newest manifest. This is less after a merge.
    pub newest: usize,
}

impl Bases {
    /// Reads the depth of the base of `at`.
    pub async fn depth(&self, at: &Checkpoint) -> Result<Depth, Error> {
        if at.is_packed() {
            return Ok(Depth::default());
        }
        let gone = || Error::CheckpointGone(*at);
        let newest = garbage::newest_manifest(self, at.database, at.epoch)
            .await?
            .ok_or_else(gone)?;
        let found = newest.checkpoints().iter().find(|it| it.id == at.id);
        let at_checkpoint = match found.ok_or_else(gone)?.manifest_id {
            number if number == newest.id() => depth_of(&newest),
            number => depth_of(
                &garbage::manifest(self, (at.database, at.epoch), number)
                    .await?
                    .ok_or_else(gone)?,
            ),
        };
        Ok(Depth {
            at_checkpoint,
            newest: depth_of(&newest),
        })
    }
}

fn depth_of(manifest: &VersionedManifest) -> usize {
    let sources = manifest.external_dbs();
    let source_of = |id| sources.iter().position(|source| source.sst_ids.contains(id));
    HashSet::<_>::from_iter(manifest.l0().iter().map(|table| source_of(&table.sst.id))).len()
}

pub(super) async fn clone_at(bases: &Bases, at: &Checkpoint, epoch: Epoch) -> Result<(), Error> {
    create(bases, at, (at.database, epoch), None).await
}

/// Clones everything but the records.
pub(super) async fn clone_pages(
    bases: &Bases,
    at: &Checkpoint,
    base: (DatabaseId, Epoch),
) -> Result<(), Error> {
    let before_records = (Bound::Unbounded, Bound::Excluded(format::record_key(&[])));
    create(bases, at, base, Some(before_records)).await
}

async fn create(
    bases: &Bases,
    at: &Checkpoint,
    base: (DatabaseId, Epoch),
    keys: Option<Keys>,
) -> Result<(), Error> {
    let source = CloneSourceSpec::with_checkpoint(Bases::path(at.database, at.epoch), at.id);
    let clone = garbage::admin(bases, base.0, base.1).create_clone_builder_from_source(source);
    let clone = clone.with_projection_range(keys).build();
    bounded(base, "cloning a base", bases.0.options.write_timeout, clone).await
}
