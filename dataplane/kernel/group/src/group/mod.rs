//! A replication group on this node: its Raft instance, catalog, state machine and local snapshots.
//!
//! The state machine is transient in openraft's sense. It lives in memory, and after a restart openraft
//! installs the last local snapshot and replays the log from there. So applying an entry never waits for a
//! disk.
//!
//! INVARIANT: a node applies only committed entries, and responds only from applied state.

mod acting;
mod adoption;
mod after_gap;
mod archived;
mod batches;
mod catalog;
mod catch_up;
mod change;
mod contact;
pub mod copies;
pub mod copy_safety;
mod database;
mod deferred;
mod durability;
mod encryption;
mod fencing;
mod followed;
mod format_level;
mod founding;
mod groups;
mod hand_over;
mod handle;
mod holds;
mod hung_disk;
mod imports;
mod joint;
mod leadership;
mod lease;
mod levels;
mod lives;
mod lone_voter;
mod machine;
mod member;
mod membership;
pub mod moves;
mod objects;
mod packs;
pub mod pair;
mod parts;
mod pending;
mod priorities;
mod protection;
mod read_index;
#[cfg(test)]
mod read_model;
mod replay;
mod replicas;
pub(crate) mod rules;
mod settings;
mod snapshot_file;
mod snapshots;
pub mod standby;
mod standby_progress;
#[cfg(test)]
pub(crate) mod tests;
mod tombstones;
mod touched;
mod usage;
mod without_store;
mod write_regions;

pub(crate) use after_gap::Restart;
pub use archived::Superseded;
pub use catalog::{Catalog, place};
pub use change::{Change, ChangeLock, NameLocks, to_its_end};
pub use database::{Database, State};
pub use encryption::{EncryptionError, ErasureRecord};
pub use founding::TooFewVoters;
pub use groups::Groups;
pub use handle::{Group, NotProposed, Outcome, Start};
pub use imports::{ImportMarker, imported_header};
pub use lease::{lease_expiry, lease_length};
pub use lives::Revival;
pub use lone_voter::StoreCheck;
pub(crate) use machine::Machine;
pub use objects::{Object, ObjectKey};
pub use packs::Pack;
pub use parts::PartsHash;
pub use protection::Protected;
pub use replay::{Replay, found};
pub use replicas::Replicas;
pub use settings::Setting;
pub use snapshots::Options;
pub use standby_progress::{Confirmation, STANDBY_WAIT};
pub use usage::Meter;
pub use write_regions::WriteRegions;

/// Why a group cannot start or go on.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The log.
    #[error(transparent)]
    Log(#[from] orion_raft::log::Error),
    /// A local snapshot could not be written or read.
    #[error("could not {what} {path}")]
    Io {
        /// The operation that failed.
        what: &'static str,
        /// The affected file.
        path: std::path::PathBuf,
        /// The error from the operating system.
        #[source]
        source: std::io::Error,
    },
    /// A local snapshot is corrupt or missing.
    #[error(
        "the local snapshot {path} is corrupt: {detail}; restore this member from another one or from object storage"
    )]
    CorruptSnapshot {
        /// The file.
        path: std::path::PathBuf,
        /// What is wrong.
        detail: String,
    },
    /// The group writes what this release cannot read.
    #[error(
        "the group is at format level {level}, and this release reads up to {reads}: start a newer release"
    )]
    FormatLevel {
        /// The group's format level.
        level: u32,
        /// What this release reads.
        reads: u32,
    },
    /// The object store has more of the log than this member.
    #[error(
        "the log archive in the object store is newer than this data directory. If the group has a leader, it sends the missing entries. If all members were restored from a backup, empty their data directories (keep `objects` if that is the object store), run `orion recover`, and start them. If object_store.url was changed, change it back"
    )]
    Behind,
    /// The only voter does not know yet whether its disk is current.
    #[error(
        "this node is the only voter of its group, and serves nothing until the object store has confirmed that its data directory is current; the store has not answered yet"
    )]
    AwaitsStore,
    /// The group is new and lacks voters: certainly not applied.
    #[error(transparent)]
    TooFewVoters(#[from] TooFewVoters),
    /// The group has other voters, but this node has no cluster configuration.
    #[error(
        "this data directory belongs to a group with other voters: configure `cluster`, or see `orion recover` if they are permanently lost"
    )]
    OfSeveral,
    /// Raft stopped, or cannot start.
    #[error("Raft stopped: {0}")]
    Stopped(String),
    /// This node does not lead the group: certainly not applied.
    #[error("this node does not lead the group")]
    NotLeader,
    /// The group has automatic failover, and this leader has no lease.
    #[error(
        "the group's failover lease has expired because its leader cannot write to the object store or, with failover between roots, reaches neither the witness nor the standby; it serves no writes and no strong reads until it can"
    )]
    NoLease,
    /// The members could not be changed now.
    #[error("the group's members were not changed: {0}")]
    Membership(String),
    /// The entry may or may not have been applied, and may still be.
    #[error("the outcome is not known")]
    Unknown,
    /// The state machine refused it: certainly without effect.
    #[error(transparent)]
    Refused(#[from] orion_raft::raft::Refused),
}

impl Error {
    /// The disk is full. What was tried left nothing behind and can be tried again.
    fn is_disk_full(&self) -> bool {
        use std::io::ErrorKind::{QuotaExceeded, StorageFull};
        match self {
            Error::Io { source, .. } => matches!(source.kind(), StorageFull | QuotaExceeded),
            _ => false,
        }
    }
}
