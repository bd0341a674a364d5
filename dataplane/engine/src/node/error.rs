//! Why a node does not start, and what its operator can do about that.

use orion_api::{DatabaseName, GroupName, NodeId};
use orion_group::group;
use orion_raft::peer;
use std::time::Duration;

/// Why a node does not start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file or folder of the data directory.
    #[error("{what} {path}")]
    Io {
        /// What was tried.
        what: &'static str,
        /// On which file.
        path: std::path::PathBuf,
        /// What the system said.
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
    /// The log.
    #[error(transparent)]
    Log(#[from] orion_raft::log::Error),
    /// The group.
    #[error(transparent)]
    Group(#[from] group::Error),
    /// The object store.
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
    /// The data directory was used under another name.
    #[error(
        "this data directory is of the group {found}, and `group` says {group}; correct that, or start with an empty data directory"
    )]
    OtherGroup {
        /// What is configured.
        group: GroupName,
        /// Whose logs it has.
        found: String,
    },
    /// The first request of a new node got no answer.
    #[error(
        "the object store gave no answer within {0:?}; check its endpoint, and that no firewall drops what is sent there"
    )]
    StoreSilent(Duration),
    /// The beginning of the group could not be claimed.
    #[error("the object store did not say who began the group")]
    Owner(#[from] orion_storage::owner::Error),
    /// The object store belongs to a group of this name that another disk has the log of.
    #[error(
        "the group {group} was begun by node {founder}, and its log is not in this data directory; start with the directory of that node. If it is lost, `orion recover` brings the group back from the object store; a new group needs another name or object store"
    )]
    OtherFounder {
        /// The group.
        group: GroupName,
        /// Whose log it is.
        founder: NodeId,
    },
    /// The group was recovered without this disk.
    #[error(
        "the group {group} was recovered, and this data directory is of its incarnation {incarnation}, which is over; start with an empty data directory, in which `objects` stays if that is the object store. What was acknowledged and is not in the archive is in this one alone: keep it as long as anybody may miss it"
    )]
    Over {
        /// The group.
        group: GroupName,
        /// Its incarnation here.
        incarnation: u64,
    },
    /// Another process is this node already.
    #[error(
        "node {node} runs at {address}, and this data directory is a copy of its own; start with an empty one to be another member"
    )]
    Twin {
        /// The id that both have.
        node: NodeId,
        /// Where the other one answers.
        address: String,
    },
    /// A recovery did not get to its end.
    #[error("a recovery of the group {0} was begun and has not ended; run `orion recover` again")]
    BeingRecovered(GroupName),
    /// What a recovered group begins with.
    #[error("what was recovered cannot be fetched")]
    Seed(#[from] orion_group::archive::Error),
    /// The other nodes.
    #[error(transparent)]
    Peers(#[from] peer::Error),
}
