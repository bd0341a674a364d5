//! The log archive lets a group survive the loss of all its disks. It copies committed entries to the object
//! store about a second after their commit, and [`Recovery`] rebuilds the group from that copy.
//!
//! ```text
//! archive/<group>/<incarnation>/<first index>          entries, see [`object`]
//! archive/<group>/<incarnation>/<first index>-<end>    merged old objects, see [`bundle`]
//! archive/<group>/<incarnation>/snapshots/…            catalog and overlays at an index, see [`snapshots`]
//! ```
//! Numbers have 20 digits, so that listings are in numeric order.
//!
//! # Terms
//! - The *chain* of an incarnation is its objects in order. Each object is named by its first index, which
//!   follows the last index of the previous object.
//! - A *gap* is a place where an object does not continue the previous one.
//! - A *seal* is an object that ends the chain permanently. A recovery writes it ([`seal`]).
//! - A *snapshot* is the state machine at an index: a copy of a leader's local snapshot.
//!
//! A recovery restores the newest snapshot and the chain after it. Without a snapshot, it replays the chain
//! from index 0. A standby does the same continuously ([`Tail`]), and can then take the group's databases
//! ([`Takeover`]). A restore replays a part of the archive for one database ([`history`]).
//!
//! # Writing ([`Archiver`], on the leader)
//! 1. A new leader lists the chain once, from the index that the log records as archived, and continues after
//!    the newest object.
//! 2. Once per interval, it writes the newly applied entries as one object, with put-if-absent.
//! 3. From time to time a separate task uploads a snapshot ([`snapshotter`]). Then [`maintenance`] deletes
//!    what is past the retention period and covered by a snapshot, and merges the other old objects.
//! 4. The log may have lost the next entry, if the store was unreachable for longer than the log is kept. The
//!    archiver then uploads a snapshot first and continues after it, which makes the group fully recoverable
//!    again.
//!
//! INVARIANT: only committed entries are archived, and those are the same on every member. So even a deposed
//! leader writes correct objects. Two writers can differ only in where an object ends. Put-if-absent lets one
//! win, and the other reads the winning object and continues after it. A chain therefore has no overlap, and
//! never two contents for one index. (Objects that a bundle also contains may remain next to it.) Tested by
//! `writers_that_both_think_they_lead_make_one_chain`.
//! INVARIANT: no commit waits for the archive. The archiver reads the log concurrently, and the log keeps
//! unarchived entries up to a limit.
//! CRASH: an object is written completely or not at all. The next leader finds out which from its listing.

mod bundle;
mod chain;
mod excerpt;
pub mod history;
mod maintenance;
mod moves;
mod object;
mod recover;
mod replayed;
pub mod retained;
mod retention;
mod salvage;
mod seal;
mod snapshots;
mod snapshotter;
mod tail;
mod takeover;
mod writer;

use crate::materialize;
#[cfg(any(test, feature = "testing"))]
pub use chain::Chain;
#[cfg(any(test, feature = "testing"))]
pub use object::{ArchiveId, Object, encode, encode_seal};
use object_store::path::Path;
use orion_api::{DatabaseId, DatabaseName, GroupName, Version};
use orion_core::backend::ReadError;
use orion_storage::base;
use orion_storage::owner::{Incarnation, Owner, Recovered};
use orion_storage::store::Store;

pub use recover::Recovery;
#[cfg(test)]
pub(crate) use recover::starting_point;
pub use replayed::{End, Replayed};
#[cfg(any(test, feature = "testing"))]
pub use snapshots::older as snapshots_before;
pub use tail::Tail;
pub use takeover::Takeover;
pub use writer::Options;
pub use writer::{Archiver, Counters};

/// An error from writing, reading or recovering the archive.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A request to the object store failed.
    #[error("the object store request failed")]
    Store(#[from] orion_storage::store::Error),
    /// An operation on the group failed.
    #[error("a group operation failed")]
    Group(#[from] crate::group::Error),
    /// The Raft log could not be read.
    #[error("the log cannot be read")]
    Log(#[from] orion_raft::log::Error),
    /// An operation on a local file failed.
    #[error("could not {what}")]
    Io {
        /// The operation that failed.
        what: &'static str,
        /// The error from the operating system.
        #[source]
        source: std::io::Error,
    },
    /// An object is corrupt or missing.
    #[error("{path} is damaged: {detail}")]
    Damaged {
        /// The path of the object.
        path: Path,
        /// What is wrong with the object.
        detail: String,
    },
    /// An object has a format that this release does not support.
    #[error("{path} has archive format {format}, which this release does not support; use a newer release")]
    Format {
        /// The path of the object.
        path: Path,
        /// The format number in the object.
        format: u32,
    },
    /// The archive's history differs from this member's.
    #[error(
        "the entry at index {index} in {path} differs from the one that this member applied: the histories forked"
    )]
    Forked {
        /// The path of the object that differs.
        path: Path,
        /// The first index that differs.
        index: u64,
    },
    /// A recovery has ended this incarnation.
    #[error("the group was recovered, so this incarnation has ended")]
    Sealed,
    /// An owner chain or a group record could not be read or written.
    #[error("could not read or update the owner chains")]
    Owner(#[from] orion_storage::owner::Error),
    /// An operation on a base failed.
    #[error("could not read or write a database's base")]
    Base(#[from] base::Error),
    /// The replayed changes could not be written to a base.
    #[error("could not write a database's changes to the object store")]
    Materialize(#[from] materialize::Error),
    /// The group never existed in this object store.
    #[error(
        "group {0} has never existed in this object store; check `object_store.url` (if it is unset, the store is `objects` in the data directory)"
    )]
    NeverBegun(GroupName),
    /// The group has no archive, or the archive has no usable starting point.
    #[error(
        "group {0} cannot be recovered: its log archive is empty, or has neither an intact snapshot nor the start of the log"
    )]
    NothingArchived(GroupName),
    /// The archive ends earlier than it did in a previous read.
    #[error(
        "the log archive now ends at index {found}, but an earlier read reached index {known}; run the recovery again, and if this persists, restore the missing or damaged objects in the object store"
    )]
    Shorter {
        /// The index after the last entry, in the previous read.
        known: u64,
        /// The index after the last entry, in this read.
        found: u64,
    },
    /// The plan names a checkpoint that is too old for the archive. Only plans of earlier releases can do
    /// that, because they do not record how far the archive was replayed.
    #[error(
        "the recovery plan starts database {database} from version {planned}, but the log archive now requires version {named}"
    )]
    Outdated {
        /// The affected database.
        database: DatabaseId,
        /// The version of the planned checkpoint.
        planned: Version,
        /// The version of the checkpoint that the replayed state builds on.
        named: Version,
    },
    /// The object store has lost pages of these databases.
    #[error(
        "the object store has lost pages of {}: {}. Restore the missing or damaged objects (from older object versions or a copy of the bucket), or pass --drop-lost <name> for each database to drop it and recover the rest",
        match .0.len() { 1 => "this database", _ => "these databases" },
        .0.iter().map(Lost::to_string).collect::<Vec<_>>().join(", ")
    )]
    BasesLost(Vec<Lost>),
    /// An earlier attempt left a damaged base that is still unclaimed. The source of that base is intact.
    #[error(
        "an earlier recovery attempt left damaged objects in {0}; make sure that no other recovery is running, delete only that folder, and run the recovery again"
    )]
    Unfinished(Path, #[source] Box<Error>),
    /// The owner chain gives the database to another group, incarnation or epoch.
    #[error("database {} is owned by group {}, incarnation {}, epoch {}", .0.database, .0.group, .0.incarnation.0, .0.epoch)]
    OwnedByOtherGroup(Box<Owner>),
    /// A takeover may be serving the database before its owner chain shows that.
    #[error(
        "group \"{0}\" is taking over the databases of this group; wait until it has finished, or recover that group first if it is lost too"
    )]
    Adopted(GroupName),
    /// A background task was cancelled or has panicked.
    #[error("the node is stopping")]
    Stopped,
}

/// A database that cannot be recovered. Its base has neither the checkpoint that the archive builds on nor a
/// newer one, or that checkpoint is unreadable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lost {
    /// The id of the database.
    pub database: DatabaseId,
    /// The name of the database.
    pub name: DatabaseName,
    /// The version whose pages are lost.
    pub version: Version,
    /// Its unreadable image, if it is packed. The database can then be kept as it is, for a later rebuild.
    pub image: Option<orion_storage::base::Checkpoint>,
}

impl std::fmt::Display for Lost {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Lost {
            database,
            name,
            version,
            ..
        } = self;
        write!(f, "{name} (id {database}, version {version})")
    }
}

impl Error {
    /// Whether pages are missing or damaged. Such an error is permanent, while any other may pass on a retry.
    fn is_loss(&self) -> bool {
        match self {
            Error::Base(error) | Error::Materialize(materialize::Error::Base(error)) => {
                matches!(error.kind(), base::Kind::Corrupt | base::Kind::NotFound)
            }
            Error::Materialize(materialize::Error::Read(error)) => matches!(error, ReadError::Corrupt { .. }),
            Error::BasesLost(_) => true,
            _ => false,
        }
    }

    fn damaged(path: &Path, detail: &str) -> Error {
        Error::Damaged {
            path: path.clone(),
            detail: detail.to_owned(),
        }
    }

    fn io(what: &'static str) -> impl FnOnce(std::io::Error) -> Error {
        move |source| Error::Io { what, source }
    }
}

/// Downloads the seed of a recovered incarnation to `file`. Falls back to the copy if the seed is damaged.
pub async fn fetch_seed(store: &Store, recovered: &Recovered, file: &std::path::Path) -> Result<(), Error> {
    let stored = snapshots::Stored::seed_of(recovered)?;
    let damage = match snapshots::download(store, &stored, file).await {
        Err(damage @ Error::Damaged { .. }) => damage,
        fetched => return fetched.map(drop),
    };
    let (group, incarnation) = (recovered.group.clone(), recovered.incarnation);
    let all = snapshots::list(store, &object::ArchiveId { group, incarnation }).await?;
    // The seed of another attempt is not a copy: that attempt may have dropped other databases. Tested by
    // `the_seed_of_another_attempt_is_no_copy`.
    let Some(copy) = all
        .iter()
        .find(|other| **other != stored && other.is_same(&stored))
    else {
        return Err(damage);
    };
    tracing::warn!(error = %damage, "the recovery seed is damaged; using its second copy");
    snapshots::download(store, copy, file).await.map(drop)
}

/// Returns the index after the last archived entry of an incarnation. Costs two or three listings and one
/// read.
pub async fn reach(store: &Store, group: &GroupName, incarnation: Incarnation) -> Result<u64, Error> {
    let (store, group) = (store.clone(), group.clone());
    let archive_id = object::ArchiveId { group, incarnation };
    chain::Chain { store, archive_id }.reach().await
}

#[cfg(test)]
mod tests {
    use super::*;
    use object_store::ObjectStoreExt;

    #[tokio::test]
    async fn the_seed_of_another_attempt_is_no_copy() {
        let (store, dir) = (Store::memory(), tempfile::tempdir().expect("a folder"));
        let (group, incarnation) = ("default".parse().expect("a name"), Incarnation(2));
        let (archive_id, file) = (object::ArchiveId { group, incarnation }, dir.path().join("seed"));
        let mut seeds = Vec::new();
        for (content, taken_at_ms) in [("earlier", 1), ("ours", 2), ("ours", 2), ("later", 3)] {
            std::fs::write(&file, content).expect("written");
            let seed = std::fs::File::open(&file).expect("it is there");
            let stored = snapshots::upload(&store, &archive_id, seed, 7, taken_at_ms).await;
            seeds.push(stored.expect("stored").folder);
        }
        let recovered = Recovered {
            group: archive_id.group,
            incarnation,
            operation: uuid::Uuid::new_v4(),
            seed: seeds[1].to_string(),
            index: 7,
        };
        let part = seeds[1].clone().join(format!("{:020}", 0));
        store.objects().put(&part, "sour".into()).await.expect("put");
        fetch_seed(&store, &recovered, &file).await.expect("its copy");
        assert_eq!(std::fs::read_to_string(&file).expect("read"), "ours");
    }
}
