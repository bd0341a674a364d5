//! Errors that prevent a node from starting. Each message tells the operator what to do.

use orion_api::{DatabaseName, GroupName, NodeId};
use orion_group::group;
use orion_raft::peer;
use std::time::Duration;

/// Why a node does not start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An operation on a file or directory in the data directory failed.
    #[error("{what} {path}")]
    Io {
        /// The operation.
        what: &'static str,
        /// Its path.
        path: std::path::PathBuf,
        /// The operating system's error.
        #[source]
        source: std::io::Error,
    },
    /// The node's identity file is damaged.
    #[error(
        "{0} is missing or damaged, and does not say which node this is; restore the file from a copy, or start as a new node with an empty data directory, in which `objects` stays if that is the object store: what only the log holds is lost then, and a group that has no other member comes back by `orion recover`"
    )]
    Identity(std::path::PathBuf),
    /// SQLite was built without what the service needs.
    #[error(transparent)]
    CompileOptions(#[from] orion_sqlite::sql::compile_options::CompileOptionsError),
    /// The Raft log failed.
    #[error(transparent)]
    Log(#[from] orion_raft::log::Error),
    /// The group failed.
    #[error(transparent)]
    Group(#[from] group::Error),
    /// The object store's configuration is invalid.
    #[error("the object store's settings")]
    Store(#[from] orion_storage::store::ConfigError),
    /// The data directory was used with another object store.
    #[error(
        "this data directory is of a group {0} that was not begun in this object store; go back to the object_store.url of before, or copy all its objects to this one first"
    )]
    OtherStore(GroupName),
    /// The object store is an older copy of the one that was used.
    #[error(
        "this object store lacks what the database {0} has stored, and the end of the log archive: it is an older copy; go back to the object_store.url that was used last, or copy all its objects to this one first; if that one is lost, see `orion recover`"
    )]
    OlderStore(DatabaseName),
    /// The data directory belongs to a group with another name.
    #[error(
        "this data directory is of the group {found}, and `group` says {group}; correct that, or start with an empty data directory"
    )]
    OtherGroup {
        /// The configured group.
        group: GroupName,
        /// The groups whose logs are in the data directory.
        found: String,
    },
    /// A new node's first request to the object store timed out.
    #[error(
        "the object store gave no answer within {0:?}; check its endpoint, and that no firewall drops what is sent there"
    )]
    StoreSilent(Duration),
    /// The group's founding record could not be read or written.
    #[error("the object store did not say who began the group")]
    Owner(#[from] orion_storage::owner::Error),
    /// The object store has a group of this name whose log is on another disk.
    #[error(
        "the group {group} was begun by node {founder}, and its log is not in this data directory; start with the directory of that node. If it is lost, `orion recover` brings the group back from the object store; a new group needs another name or object store"
    )]
    OtherFounder {
        /// The group.
        group: GroupName,
        /// The node that founded the group.
        founder: NodeId,
    },
    /// The group was recovered without this disk.
    #[error(
        "the group {group} was recovered, and this data directory is of its incarnation {incarnation}, which is over; start with an empty data directory, in which `objects` stays if that is the object store. What was acknowledged and is not in the archive is in this one alone: keep it as long as anybody may miss it"
    )]
    Over {
        /// The group.
        group: GroupName,
        /// The data directory's incarnation.
        incarnation: u64,
    },
    /// Another process is running with this node's id.
    #[error(
        "node {node} runs at {address}, and this data directory is a copy of its own; start with an empty one to be another member"
    )]
    Twin {
        /// The duplicate id.
        node: NodeId,
        /// The address of the other process.
        address: String,
    },
    /// A recovery was started and has not finished.
    #[error("a recovery of the group {0} was begun and has not ended; run `orion recover` again")]
    BeingRecovered(GroupName),
    /// The snapshot that a recovered group starts from could not be fetched.
    #[error("what was recovered cannot be fetched")]
    Seed(#[from] orion_group::archive::Error),
    /// The peer network failed.
    #[error(transparent)]
    Peers(#[from] peer::Error),
}
