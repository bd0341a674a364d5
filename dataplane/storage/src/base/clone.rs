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
use super::{Checkpoint, Error};
use orion_api::Epoch;
use slatedb::CloneSourceSpec;
use slatedb::admin::AdminBuilder;

pub(super) async fn clone_at(bases: &Bases, at: &Checkpoint, epoch: Epoch) -> Result<(), Error> {
    let path = Bases::path(at.database, epoch);
    let admin = AdminBuilder::new(path, bases.0.objects.clone()).build();
    let source = CloneSourceSpec::with_checkpoint(Bases::path(at.database, at.epoch), at.id);
    let clone = admin.create_clone_builder_from_source(source).build();
    let timeout = bases.0.options.write_timeout;
    bounded((at.database, epoch), "cloning a base", timeout, clone).await
}
