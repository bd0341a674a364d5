//! The log archive: a group's committed entries in the object store, about a second after they were committed, and the
//! recovery of a group from it.
//!
//! ```text
//! archive/<group>/<incarnation>/<first index>          entries, see [`object`]
//! archive/<group>/<incarnation>/<first index>-<end>    old ones as one, see [`bundle`]
//! archive/<group>/<incarnation>/snapshots/…            catalog and overlays at an index, see [`snapshots`]
//! ```
//! Numbers have 20 digits, so that lists are in order.
//!
//! # Words
//! The *chain* of an incarnation is its objects in order. Each begins where the one before ended: its name is the index
//! after the last one of that. A *gap* is where one does not. A *seal* is an object that ends the chain for good, written
//! by whoever recovers the group ([`seal`]). A *snapshot* is the state machine at an index: the local snapshot of a leader. What can
//! be recovered is the newest snapshot and the chain behind it, or, as long as there is none, the chain from index 0.
//!
//! # Writing ([`Archiver`], on the leader)
//! 1. Where to go on: behind the newest object, which is listed once in a leader's life (the log says from where to look).
//! 2. Once an interval: if anything was applied since, it becomes an object, put if absent.
//! 3. From time to time a snapshot, made beside that ([`snapshotter`]). Then what is older than the retention and before a
//!    snapshot goes, and what is left of the times before becomes fewer objects ([`maintenance`]).
//! 4. If the log does not have the next entry any more (the store was away for longer than the log is kept for it), a
//!    snapshot is put first, and the chain goes on behind that: from then on nothing is missing any more.
//!
//! INVARIANT: only committed entries get here, and those are the same on every member: whoever writes an object, a leader,
//! or one that does not know yet that it leads no more, writes the truth. Writers can differ only in where an object
//! ends; put-if-absent lets one win, and the other reads what won and goes on behind it. So a chain has no overlap, and
//! never two contents for an index. (Beside it may lie what a bundle has too.) Tested by `writers_that_both_think_they_lead_make_one_chain`.
//! INVARIANT: no commit waits for the archive: it reads the log beside everybody, and what it lags is kept in the log, up to a
//! limit.
//! CRASH: an object is there as a whole or not at all; the next leader finds out.

mod bundle;
mod chain;
mod maintenance;
mod moves;
mod object;
mod recover;
mod replayed;
mod retention;
mod seal;
mod snapshots;
mod snapshotter;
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
pub use writer::Options;
pub use writer::{Archiver, Counters};

/// Why the archive cannot be written or read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The object store.
    #[error("the object store did not go along")]
    Store(#[from] orion_storage::store::Error),
    /// The group.
    #[error("the group did not go along")]
    Group(#[from] crate::group::Error),
    /// The log.
    #[error("the log cannot be read")]
    Log(#[from] orion_raft::log::Error),
    /// A local file.
    #[error("could not {what}")]
    Io {
        /// What was tried.
        what: &'static str,
        /// What the system said.
        #[source]
        source: std::io::Error,
    },
    /// An object is not what was written.
    #[error("{path} is damaged: {detail}")]
    Damaged {
        /// Which.
        path: Path,
        /// What is wrong.
        detail: String,
    },
    /// An object of a format that this release does not know.
    #[error("{path} has archive format {format}, which this release does not know")]
    Format {
        /// Which.
        path: Path,
        /// The number found.
        format: u32,
    },
    /// The archive has another history than this member.
    #[error("{path} has another entry at index {index} than this member applied: the histories forked")]
    Forked {
        /// Which object.
        path: Path,
        /// Where.
        index: u64,
    },
    /// Somebody recovered the group: this incarnation is over.
    #[error("the group was recovered: this incarnation of it is over")]
    Sealed,
    /// The chains of owners and groups.
    #[error("the owner chains did not go along")]
    Owner(#[from] orion_storage::owner::Error),
    /// A base.
    #[error("a base failed")]
    Base(#[from] base::Error),
    /// Writing what the archive holds into a base.
    #[error("a database was not materialized")]
    Materialize(#[from] materialize::Error),
    /// There never was such a group.
    #[error(
        "no group {0} was ever begun in this object store: check `object_store.url`; without one the store is `objects` in the data directory"
    )]
    NeverBegun(GroupName),
    /// A group without an archive, or without its beginning.
    #[error(
        "nothing of the group {0} is archived, or no snapshot of its archive is whole: there is nothing to begin from"
    )]
    NothingArchived(GroupName),
    /// What was there is not there any more.
    #[error(
        "the log archive was read up to index {known} before, and only up to {found} now: run the recovery again; if it stays so, bring back what is missing or damaged in the object store"
    )]
    Shorter {
        /// The index behind its end before.
        known: u64,
        /// The same now.
        found: u64,
    },
    /// A plan of an earlier release, which did not say what it was made from.
    #[error(
        "the recovery was planned to begin database {database} from version {planned}, and by now the log archive needs version {named}"
    )]
    Outdated {
        /// Which.
        database: DatabaseId,
        /// The version of the checkpoint that was planned.
        planned: Version,
        /// That of the one which the state is on top of.
        named: Version,
    },
    /// Databases have lost their pages.
    #[error(
        "the object store does not have the pages any more that {} from: {}. Bring their objects back (older versions, a copy of the bucket), or give these databases up: --drop-lost <name> for each",
        match .0.len() { 1 => "a database begins", _ => "databases begin" },
        .0.iter().map(Lost::to_string).collect::<Vec<_>>().join(", ")
    )]
    BasesLost(Vec<Lost>),
    /// A base that nobody has claimed is damaged, and what it is made from is not.
    #[error(
        "what an earlier attempt left in {0} is damaged: see that no other recovery runs, delete that folder alone, and run this one again"
    )]
    Unfinished(Path, #[source] Box<Error>),
    /// A database belongs to somebody else by now.
    #[error("database {} is owned by group {}, incarnation {}, epoch {}", .0.database, .0.group, .0.incarnation.0, .0.epoch)]
    OwnedByOtherGroup(Box<Owner>),
    /// A task ended.
    #[error("the node is stopping")]
    Stopped,
}

/// A database whose base has no checkpoint of the version that the archive goes on from, nor a newer one, or cannot be read there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lost {
    /// Which.
    pub database: DatabaseId,
    /// Its name.
    pub name: DatabaseName,
    /// The version.
    pub version: Version,
}

impl std::fmt::Display for Lost {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Lost {
            database,
            name,
            version,
        } = self;
        write!(f, "{name} (id {database}, version {version})")
    }
}

impl Error {
    /// Whether pages are gone or damaged. That stays so; everything else may be otherwise at the next attempt.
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

/// Writes the seed of a recovered incarnation to `file`; where that is damaged, its copy.
pub async fn fetch_seed(store: &Store, recovered: &Recovered, file: &std::path::Path) -> Result<(), Error> {
    let stored = snapshots::Stored::seed_of(recovered)?;
    let damage = match snapshots::download(store, &stored, file).await {
        Err(damage @ Error::Damaged { .. }) => damage,
        fetched => return fetched.map(drop),
    };
    let (group, incarnation) = (recovered.group.clone(), recovered.incarnation);
    let all = snapshots::list(store, &object::ArchiveId { group, incarnation }).await?;
    // Not the seed of another attempt, which may have given up other databases. Tested by `the_seed_of_another_attempt_is_no_copy`.
    let Some(copy) = all
        .iter()
        .find(|other| **other != stored && other.is_same(&stored))
    else {
        return Err(damage);
    };
    tracing::warn!(error = %damage, "the seed cannot be used; its copy is");
    snapshots::download(store, copy, file).await.map(drop)
}

/// The index behind everything that is archived of an incarnation. Two or three lists and a read.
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
