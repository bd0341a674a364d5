//! The rules for what a committed entry may do to a database. They are pure functions of the entry and the
//! database's [`Position`], so that all members reach the same result. Both the state machine and the model
//! of two competing leaders (`model/`) call them.

use orion_api::{Epoch, Version};
use orion_raft::raft::Refused;
use orion_storage::overlay::Snapshot;

/// The epoch and versions of a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Position {
    /// The epoch of its current owner.
    pub(crate) epoch: Epoch,
    /// The newest version.
    pub(crate) version: Version,
    /// The version that is in the base; 0 for none.
    pub(crate) materialized: Version,
}

impl Position {
    /// The position of an applied version.
    pub(super) fn of(snapshot: &Snapshot) -> Position {
        let checkpoint = snapshot.checkpoint.as_ref();
        Position {
            epoch: snapshot.epoch,
            version: snapshot.version,
            materialized: checkpoint.map_or(Version(0), |checkpoint| checkpoint.version),
        }
    }
}

/// INVARIANT: a commit is applied only in the database's epoch, and only on the version that it was based on.
/// A commit from a writer that missed a later version is refused entirely, never merged. Tested by
/// `a_commit_on_another_version_is_refused` and `a_commit_of_another_epoch_is_refused`.
pub(crate) fn commit(at: &Position, epoch: Epoch, base: Version) -> Result<(), Refused> {
    if epoch != at.epoch {
        return Err(Refused::Epoch);
    }
    if base != at.version {
        return Err(Refused::Version);
    }
    Ok(())
}

/// INVARIANT: a checkpoint is accepted only in the database's epoch, and only if it is newer than the
/// previous one. Changes that were dropped from the overlay exist only in the newer checkpoint. Tested by
/// `a_materialization_of_another_epoch_or_not_newer_or_of_the_future_is_refused`.
pub(crate) fn materialized(at: &Position, epoch: Epoch, version: Version) -> Result<(), Refused> {
    if epoch != at.epoch {
        return Err(Refused::Epoch);
    }
    if version <= at.materialized || version > at.version {
        return Err(Refused::Version);
    }
    Ok(())
}

/// INVARIANT: a rebuilt base has exactly the version of the base that it replaces, so the overlay fits both.
/// The same holds for a checkpoint that replaces another after a merge.
pub(crate) fn rebuilt(at: &Position, epoch: Epoch, version: Version) -> Result<(), Refused> {
    if epoch != at.epoch {
        return Err(Refused::Epoch);
    }
    (version == at.materialized && version > Version(0))
        .then_some(())
        .ok_or(Refused::Version)
}

/// INVARIANT: a base that replaces a packed image has at least the image's version.
pub(crate) fn unpacked(at: &Position, epoch: Epoch, version: Version) -> Result<(), Refused> {
    rebuilt(at, epoch, version).or_else(|_| materialized(at, epoch, version))
}

/// INVARIANT: the base has every commit of a released database, because the next owner has nothing else.
/// Tested by `a_release_waits_for_the_last_materialization`.
pub(crate) fn release(at: &Position) -> Result<(), Refused> {
    (at.materialized == at.version)
        .then_some(())
        .ok_or(Refused::Version)
}
