//! Reconstructs an earlier state of one database as a file or an overlay ([`State`]), for a restore, a
//! view of the past or a rebuild.
//!
//! The [`History`] of a database has one *segment* for each epoch in its owner chain. A segment has the
//! checkpoints that were made in its epoch, and the archive of the epoch's owner has its commits.
//!
//! 1. [`History::points`] picks the newest checkpoint before the goal.
//! 2. [`anchor`] finds a snapshot in the archive that precedes the next commit.
//! 3. [`replay`] runs the archive through the group's state machine from there, and applies each commit that
//!    the machine accepts. At the end of a segment it continues with step 2 in the next.
//!    At a large commit, whose pages the archive lacks, it starts again from that commit's checkpoint.
//!    It crosses a gap in the archive if a later entry shows that the gap had no commit of the database.
//!
//! A database without a base takes a shorter way: see [`packed`].
//!
//! INVARIANT: the result is never older than the goal. A replay succeeds only when it meets a later commit,
//! the drop, a version that the caller has seen, or an archive object that is complete up to the goal. Tested
//! by `a_gap_in_the_archive_fails_a_restore`.
//! INVARIANT: a reconstruction does not write to the object store.
//! LIMIT: a file takes the database's size on the local disk. The state machine takes as much memory as the
//! overlays of a member of the group.

mod anchor;
mod earlier_bases;
mod earliest;
mod file;
mod packed;
mod replay;
mod state;

pub use earlier_bases::thin_earlier_bases;
pub use earliest::ArchiveStarts;
pub use file::DatabaseFile;
pub use replay::{Reconstruction, Step};
pub use state::{Overlaid, State};

use super::chain::Chain;
use super::object::ArchiveId;
use super::retained;
use crate::group::Group;
use object_store::path::Path;
use orion_api::{DatabaseId, Epoch, Version};
use orion_storage::base::{self, Bases, Checkpoint};
use orion_storage::overlay::{Pages, Snapshot, WalkError};
use orion_storage::owner::{Cause, Chains, Owner};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Why a state cannot be reconstructed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The object store lacks a part of the history. A retry does not help.
    #[error("{0}")]
    Missing(String),
    /// The database was created after the goal, at this Unix time in milliseconds.
    #[error("it did not exist at that time")]
    NotCreated(u64),
    /// The newest commits have not reached the archive.
    #[error("the log archive has not caught up with the database")]
    Lagging,
    /// The archive ends before the goal, and only the database's own group knows whether commits are missing.
    #[error(
        "it is on other servers; send the request to a server of its group, or name its version in the request"
    )]
    UnknownEnd,
    /// The changes since the checkpoint exceed this many bytes, so they need a file.
    #[error("the changes since its last restore point take more than {} MiB of memory", .0 >> 20)]
    TooManyChanges(u64),
    /// The pages of the starting checkpoint could not be read.
    #[error("a checkpoint cannot be read")]
    Checkpoint(#[from] WalkError),
    /// The archive or the owner chain could not be read.
    #[error(transparent)]
    Archive(#[from] super::Error),
    /// The temporary file could not be written.
    #[error("the temporary file cannot be written")]
    File(#[from] std::io::Error),
}

impl Error {
    /// Whether a reconstruction from another starting point may still succeed.
    pub(crate) fn is_of_history(&self) -> bool {
        matches!(self, Error::Missing(_)) || self.is_of_checkpoint()
    }

    /// Whether the starting checkpoint is damaged or was deleted, so that an earlier one may work.
    pub fn is_of_checkpoint(&self) -> bool {
        match self {
            Error::Checkpoint(WalkError::Base(error)) if error.kind() == base::Kind::NotFound => true,
            Error::Checkpoint(error) => error.is_damage(),
            _ => false,
        }
    }
}

/// The state to reconstruct: the last one that is within both limits. Without limits it is the state at the
/// drop.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Goal {
    /// No commit that was proposed after this Unix time in milliseconds is applied.
    pub time_ms: Option<u64>,
    /// No later version is applied. The database must have reached this one.
    pub version: Option<Version>,
}

/// A state that needs no replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Point {
    /// `None` for the empty database that the history starts with.
    pub checkpoint: Option<Checkpoint>,
    made_ms: u64,
    segment: usize,
}

impl Point {
    /// The version of the state.
    pub fn version(&self) -> Version {
        self.checkpoint.map_or(Version(0), |at| at.version)
    }
}

/// What the object store has of one database's past.
pub struct History {
    pages: Arc<Pages>,
    database: DatabaseId,
    /// The owners of the segments, oldest first. Never empty.
    owners: Vec<Owner>,
    /// For each segment whose group has ended, the prefix of its archive's copy.
    copies: Vec<Option<Path>>,
    /// The tombstone, if the database was dropped.
    tombstone: Option<Owner>,
    /// Oldest first.
    points: Vec<Point>,
    /// The numbers of the bases that the owners have created, also those that were never used.
    bases: Vec<Epoch>,
    /// The bases whose checkpoints are unknown, because their manifests are damaged.
    damaged_bases: Vec<Epoch>,
}

impl History {
    /// Reads the owner chain and lists the checkpoints. Returns `None` if the database is not in this root,
    /// or was purged. A base whose manifest is damaged contributes no checkpoints.
    pub async fn load(pages: &Arc<Pages>, database: DatabaseId) -> Result<Option<History>, super::Error> {
        History::load_with(pages, database, None).await
    }

    /// Like [`History::load`], with the owner record that an adopted database may still lack.
    pub async fn load_with(
        pages: &Arc<Pages>,
        database: DatabaseId,
        unwritten: Option<Owner>,
    ) -> Result<Option<History>, super::Error> {
        let bases = &pages.bases;
        let chains = Chains::new(bases.store().clone());
        let mut owners = chains.owners_in_root(database).await?;
        let tombstone = owners.pop_if(|last| last.is_dropped());
        let last_epoch = owners
            .last()
            .filter(|_| tombstone.is_none())
            .map(|last| last.epoch);
        owners.extend(unwritten.filter(|next| Some(next.epoch) == last_epoch.map(Epoch::next)));
        let Some(first) = owners.first() else {
            return Ok(None);
        };
        let mut points = Vec::from_iter((first.start_version == Version(0)).then(|| {
            Point {
                checkpoint: None,
                made_ms: 0,
                segment: owners
                    .iter()
                    .take_while(|it| it.start_version == Version(0))
                    .count()
                    - 1,
            }
        }));
        let mut own_bases = Vec::new();
        let mut damaged_bases = Vec::new();
        for base in bases.numbers(database).await? {
            let is_named = |owner: &Owner| owner.checkpoint.is_some_and(|at| at.epoch == base);
            let epoch = match Bases::created_in(base) {
                Some(epoch) => epoch,
                // The database arrived empty, or with this copy.
                None if is_named(first) || (first.epoch > Epoch(1) && first.checkpoint.is_none()) => {
                    first.epoch
                }
                None => continue,
            };
            own_bases.extend(owners.iter().any(|owner| owner.epoch == epoch).then_some(base));
            // INVARIANT: no restore starts from a large commit that may have failed. Tested by
            // `the_base_of_a_failed_large_commit_is_no_restore_point`.
            if !bases.is_confirmed(database, base).await? {
                continue;
            }
            let dated = match bases.dated_checkpoints(database, base).await {
                Err(error) if error.kind() == base::Kind::Corrupt => {
                    damaged_bases.push(base);
                    continue;
                }
                dated => dated?,
            };
            points.extend(dated.into_iter().filter_map(|(checkpoint, made_ms)| {
                Some(Point {
                    checkpoint: Some(checkpoint),
                    made_ms,
                    segment: segment_of(&owners, epoch, checkpoint.version)?,
                })
            }));
        }
        // Its pack may outlast the archive. Its time is not known.
        let last_image = tombstone.as_ref().and_then(|tombstone| tombstone.checkpoint);
        points.extend(last_image.filter(Checkpoint::is_packed).map(|at| {
            Point {
                checkpoint: Some(at),
                made_ms: u64::MAX,
                segment: owners
                    .iter()
                    .rposition(|owner| owner.start_version <= at.version)
                    .unwrap_or(0),
            }
        }));
        points.sort_by_key(|point| (point.version(), point.made_ms));
        // The group that serves the database has not ended.
        let past = &owners[..owners.len() - usize::from(tombstone.is_none())];
        let mut archives = Vec::new();
        for group in BTreeSet::from_iter(past.iter().map(|owner| &owner.group)) {
            archives.extend(chains.retained(Some(group)).await?);
        }
        let copies = owners.iter().map(|it| retained::folder_of(&archives, it));
        Ok(Some(History {
            copies: copies.collect(),
            pages: Arc::clone(pages),
            database,
            owners,
            tombstone,
            points,
            bases: own_bases,
            damaged_bases,
        }))
    }

    /// A history that begins with the present version of a database in `group`. It costs no request.
    pub fn of_present(group: &Group, present: &Snapshot) -> History {
        History {
            pages: Arc::clone(&group.pages),
            database: present.database,
            owners: vec![Owner {
                database: present.database,
                epoch: present.epoch,
                group: group.name.clone(),
                incarnation: group.incarnation,
                start_version: present.version,
                checkpoint: None,
                chain: present.chain,
                cause: Cause::Created,
                operation: uuid::Uuid::nil(),
            }],
            copies: vec![None],
            tombstone: None,
            points: Vec::new(),
            bases: Vec::new(),
            damaged_bases: Vec::new(),
        }
    }

    /// The last owner of the database.
    pub fn owner(&self) -> &Owner {
        &self.owners[self.owners.len() - 1]
    }

    /// Whether the database was dropped.
    pub fn is_dropped(&self) -> bool {
        self.tombstone.is_some()
    }

    /// The points from which a replay can reach `goal`, newest first.
    pub fn points(&self, goal: Goal) -> Vec<Point> {
        let precedes = |point: &&Point| {
            goal.time_ms.is_none_or(|time_ms| point.made_ms <= time_ms)
                && goal.version.is_none_or(|version| point.version() <= version)
        };
        self.points.iter().rev().filter(precedes).copied().collect()
    }

    /// Whether a dropped database has `version` until its purge without the archive and the packs. Any other
    /// base than these may belong to a failed attempt, which its group is about to delete.
    pub(crate) fn keeps(&self, version: Version) -> bool {
        let named = self.tombstone.as_ref().and_then(|tombstone| tombstone.checkpoint);
        let lasts = |at: Checkpoint| Bases::is_of_commit(at.epoch) || (Some(at) == named && !at.is_packed());
        let mut points = self.points.iter().filter(|point| point.version() == version);
        points.any(|point| point.checkpoint.is_none_or(lasts))
    }

    /// A time by which a segment had begun, if that is known. It dates a segment whose predecessor has no
    /// archive in this root any more.
    async fn begun_by_ms(&self, segment: usize) -> Result<Option<u64>, super::Error> {
        let epoch = self.owners[segment].epoch;
        if epoch == Epoch(1) {
            return Ok(Some(0));
        }
        let chains = Chains::new(self.pages.bases.store().clone());
        Ok(chains.claimed_by_ms(self.database, epoch).await?)
    }

    /// The size of the newest checkpoint before `goal`, or 0 if that cannot be read.
    pub async fn size_near(&self, goal: Goal) -> u64 {
        let Some(checkpoint) = self.points(goal).first().and_then(|point| point.checkpoint) else {
            return 0;
        };
        let header = self.pages.bases.header(&checkpoint).await;
        header.map_or(0, |header| header.extent.bytes())
    }

    /// The version at which a segment ends, unless it is the last.
    fn end_of(&self, segment: usize) -> Option<Version> {
        self.owners.get(segment + 1).map(|next| next.start_version)
    }

    fn chain(&self, segment: usize) -> Chain {
        let Owner {
            group, incarnation, ..
        } = self.owners[segment].clone();
        let (store, copy) = (self.pages.bases.store(), self.copies[segment].as_ref());
        Chain {
            store: copy.map_or_else(|| store.clone(), |prefix| store.below(prefix)),
            archive_id: ArchiveId { group, incarnation },
        }
    }
}

/// The segment that has the commits after a checkpoint of `version`, whose base was created in `epoch`.
/// Returns `None` if a recovery has discarded that version, or if the base belongs to no owner.
fn segment_of(owners: &[Owner], epoch: Epoch, version: Version) -> Option<usize> {
    let mut segment = owners.iter().position(|owner| owner.epoch == epoch)?;
    if version == Version(0) || version < owners[segment].start_version {
        return None;
    }
    while let Some(next) = owners
        .get(segment + 1)
        .filter(|next| next.start_version <= version)
    {
        if matches!(next.cause, Cause::Recovered | Cause::Promoted) && next.start_version < version {
            return None;
        }
        segment += 1;
    }
    Some(segment)
}

#[cfg(test)]
mod tests;
