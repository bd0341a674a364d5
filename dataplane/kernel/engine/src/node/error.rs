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
        "{0} is missing or damaged, so this node's identity is unknown. Restore the file from a backup, or start as a new node with an empty data directory (keep its `objects` directory if that is the object store). A new node loses all data that is only in this node's log. If the group has no other member, restore it with `orion recover`"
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
    #[error("invalid object store settings")]
    Store(#[from] orion_storage::store::ConfigError),
    /// The directory of a `file://` store is gone since the last start.
    #[error(
        "the object store's directory {0} does not exist, but this data directory has been used before. Mount or restore that directory, or correct object_store.url"
    )]
    StoreMissing(std::path::PathBuf),
    /// The data directory was used with another object store.
    #[error(
        "this data directory belongs to group {0}, which was not founded in this object store. Restore the previous object_store.url, or first copy all objects from the previous store to this one"
    )]
    OtherStore(GroupName),
    /// The object store is an older copy of the one that was used.
    #[error(
        "this object store is an older copy: it lacks data of database {0} and the end of the log archive. Restore the most recently used object_store.url, or first copy all objects from that store to this one. If that store is lost, see `orion recover`"
    )]
    OlderStore(DatabaseName),
    /// The data directory belongs to a group with another name.
    #[error(
        "this data directory belongs to group {found}, but `group` is set to {group}; correct the setting, or start with an empty data directory"
    )]
    OtherGroup {
        /// The configured group.
        group: GroupName,
        /// The groups whose logs are in the data directory.
        found: String,
    },
    /// A new node's first request to the object store timed out.
    #[error(
        "the object store gave no answer within {0:?}; check its endpoint, and that no firewall blocks it"
    )]
    StoreSilent(Duration),
    /// The group's founding record could not be read or written.
    #[error("cannot determine the group's founder from the object store")]
    Owner(#[from] orion_storage::owner::Error),
    /// The object store has a group of this name whose log is on another disk.
    #[error(
        "group {group} was founded by node {founder}, and its log is not in this data directory. Start with that node's data directory. If it is lost, run `orion recover` to restore the group from the object store. To create a new group, use a different name or object store"
    )]
    OtherFounder {
        /// The group.
        group: GroupName,
        /// The node that founded the group.
        founder: NodeId,
    },
    /// The group was recovered without this disk.
    #[error(
        "group {group} was recovered, and this data directory belongs to its superseded incarnation {incarnation}. Start with an empty data directory (keep the `objects` directory if that is the object store). Do not delete the old data yet: it may hold the only copy of acknowledged writes that were not archived"
    )]
    Over {
        /// The group.
        group: GroupName,
        /// The data directory's incarnation.
        incarnation: u64,
    },
    /// Another group has taken over this group's databases.
    #[error(
        "group {successor} took over the databases of group {group}, so this member serves nothing. Keep its data directory: it may hold the only copy of acknowledged writes that were not archived. To bring the group back without databases, start its members with empty data directories, after moving out the databases of any other groups that run in them"
    )]
    TakenOver {
        /// The group.
        group: GroupName,
        /// The group that owns its databases now.
        successor: GroupName,
    },
    /// Another process is running with this node's id.
    #[error(
        "node {node} is already running at {address}, and this data directory is a copy of that node's; start with an empty data directory to join as a new member"
    )]
    Twin {
        /// The duplicate id.
        node: NodeId,
        /// The address of the other process.
        address: String,
    },
    /// A recovery was started and has not finished.
    #[error("a recovery of group {0} was started and has not finished; run `orion recover` again")]
    BeingRecovered(GroupName),
    /// The snapshot that a recovered group starts from could not be fetched.
    #[error("cannot fetch the recovered state from the object store")]
    Seed(#[from] orion_group::archive::Error),
    /// The node lacks the root key of its data.
    #[error(transparent)]
    Keys(#[from] orion_storage::keys::Error),
    /// The peer network failed.
    #[error(transparent)]
    Peers(#[from] peer::Error),
}
