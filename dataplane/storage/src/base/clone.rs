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
use slatedb::CloneSourceSpec;
use std::ops::Bound;

type Keys = (Bound<Bytes>, Bound<Bytes>);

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
