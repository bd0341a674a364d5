//! Errors of database lifecycle operations, and their client error codes.

use orion_api::{Code, DatabaseName, GroupName};
use orion_group::group;
use orion_raft::raft::Refused;

/// Why a database was not created or dropped.
#[derive(Debug, thiserror::Error)]
pub enum LifecycleError {
    /// The name cannot be used.
    #[error("{0}")]
    Name(String),
    /// A database of this name exists.
    #[error("a database named {0} already exists")]
    Exists(DatabaseName),
    /// The idempotency key's database was lost in a recovery, because it had not been archived yet.
    #[error(
        "database {0} was created with this idempotency key shortly before all disks were lost, and was not recovered; create it with a different key, or delete its resource and apply it again"
    )]
    Lost(DatabaseName),
    /// The database does not exist.
    #[error("there is no database {0}")]
    NotFound(String),
    /// This node is not a member of that group.
    #[error("this node has no group {0}")]
    NoGroup(GroupName),
    /// Another group, or another incarnation of this one, owns it.
    #[error("database {0} is now owned by another group or incarnation")]
    NotOwner(DatabaseName),
    /// A move is handing the database over.
    #[error("the database is being moved to another group; nothing was done, try again")]
    Moving,
    /// The database has moved to other servers.
    #[error("database \"{0}\" has moved to group \"{1}\"; send this request to a server of that group")]
    Moved(DatabaseName, GroupName),
    /// The database must not be dropped.
    #[error(transparent)]
    Protected(#[from] group::Protected),
    /// A transaction across databases has no outcome yet.
    #[error(
        "database \"{0}\" waits for the decision of a transaction across databases; nothing was done, try again"
    )]
    Undecided(DatabaseName),
    /// The owner chain of a database must wait for the log archive.
    #[error(
        "the log archive in the object store does not have the last change of database \"{0}\" yet; try again"
    )]
    NotArchived(DatabaseName),
    /// The object store has not taken the last changes of a database, so a drop could not be undone.
    #[error(
        "database \"{0}\" was not dropped, because the object store has not taken its last changes, which an undrop needs; try again"
    )]
    NotStored(DatabaseName),
    /// A database cannot have the requested controls.
    #[error("{0}")]
    Controls(String),
    /// The group takes no new databases.
    #[error("group \"{0}\" is being drained and takes no new databases; choose another group")]
    Draining(GroupName),
    /// A group cannot be created, for this reason.
    #[error("group \"{0}\" cannot be created: {1}")]
    GroupRefused(GroupName, String),
    /// The group has reached its limit on databases.
    #[error(
        "the group has {0} databases, the maximum that `limits.databases` allows; drop one or raise the limit"
    )]
    Full(usize),
    /// The group cannot end while it has databases.
    #[error("the group holds {0} databases: drop them first")]
    Holds(usize),
    /// The group cannot end without the loss of databases that can be undropped.
    #[error(
        "the end of the group would purge its dropped databases ({count}), such as \"{example}\", because no other group of this server can take them over; wait until their retention has passed, or pass --purge-dropped (on Kubernetes, set spec.purgeDropped)"
    )]
    HoldsDropped {
        /// How many there are.
        count: usize,
        /// The name of one of them.
        example: DatabaseName,
    },
    /// The group has ended.
    #[error(
        "the group {0} has ended and accepts no databases; start a new group with an empty data directory"
    )]
    Ended(GroupName),
    /// The group was recovered without this member.
    #[error("the group {0} was recovered, and this member belongs to a superseded incarnation")]
    Over(GroupName),
    /// The group's standby in another root has taken over.
    #[error("group \"{0}\" was replaced by group \"{1}\"; nothing was done; send this request to {2}")]
    Replaced(GroupName, GroupName, String),
    /// The object store does not know the group.
    #[error(
        "group {0} was not founded in this object store and accepts no databases; configure its original store, or start a new group with empty data directories"
    )]
    OtherStore(GroupName),
    /// What an ended group has in the object store is not deleted yet.
    #[error("the group is not fully deleted yet; repeat the request: {0}")]
    NotDeleted(String),
    /// An erasure is recorded, and has not ended.
    #[error("the database is dropped, but not erased yet; repeat the request: {0}")]
    NotErased(String),
    /// The group cannot reach the durability that an operation would have to wait for.
    #[error("nothing was done, because {0}; try again, or lower the durability")]
    LevelUnreachable(&'static str),
    /// An operation is applied, and has not reached its database's durability in time.
    #[error("{0}")]
    NotDurable(String),
    /// The group's format level is too low for the feature.
    #[error(
        "the group writes format level {level}, but {what} needs {needs}; the level is raised when all members support it, or by `orion group set-format-level`"
    )]
    Format {
        /// The requested feature.
        what: &'static str,
        /// The group's current level.
        level: u32,
        /// The lowest level that supports the feature.
        needs: u32,
    },
    /// An owner or name chain in the object store could not be read or written.
    #[error("the object store request failed")]
    Owner(#[from] orion_storage::owner::Error),
    /// A base or a key could not be read or written.
    #[error(transparent)]
    Base(#[from] orion_storage::base::Error),
    /// The group is to be encrypted, and is not yet.
    #[error("encryption cannot be turned on yet: {0}")]
    Encryption(String),
    /// Other databases use the tables of a database that is to be erased.
    #[error(
        "database \"{0}\" cannot be erased while a branch or a restored copy shares its objects{1}; erase those first, or detach them and wait until their restore points have expired"
    )]
    Shared(DatabaseName, String),
    /// The group's log did not accept the change.
    #[error("the group could not complete the request")]
    Group(#[from] group::Error),
}

impl LifecycleError {
    /// Whether the same request can succeed once the move of its database has ended.
    pub fn is_moving(&self) -> bool {
        matches!(
            self,
            LifecycleError::Moving | LifecycleError::Group(group::Error::Refused(Refused::Fenced))
        )
    }

    /// The code for clients.
    pub fn code(&self) -> Code {
        match self {
            LifecycleError::Name(_) | LifecycleError::Controls(_) => Code::InvalidRequest,
            LifecycleError::Exists(_) | LifecycleError::Lost(_) => Code::DatabaseExists,
            LifecycleError::NotFound(_) => Code::DatabaseNotFound,
            LifecycleError::NoGroup(_) => Code::NotFound,
            LifecycleError::NotOwner(_) => Code::Fenced,
            LifecycleError::Moving | LifecycleError::Group(group::Error::Refused(Refused::Fenced)) => {
                Code::Fenced
            }
            LifecycleError::Moved(..) => Code::Moved,
            LifecycleError::Undecided(_) => Code::TransactionBusy,
            LifecycleError::NotArchived(_) | LifecycleError::NotStored(_) => Code::Unavailable,
            LifecycleError::Full(_) => Code::Quota,
            LifecycleError::Protected(_) => group::Protected::CODE,
            LifecycleError::Shared(..) => Code::ObjectConflict,
            LifecycleError::Holds(_)
            | LifecycleError::HoldsDropped { .. }
            | LifecycleError::Draining(_)
            | LifecycleError::GroupRefused(..)
            | LifecycleError::Ended(_)
            | LifecycleError::Over(_)
            | LifecycleError::Replaced(..)
            | LifecycleError::OtherStore(_) => Code::MembershipConflict,
            LifecycleError::NotDeleted(_) | LifecycleError::NotErased(_) => Code::Unavailable,
            LifecycleError::LevelUnreachable(_) => Code::Unavailable,
            LifecycleError::NotDurable(_) => Code::CommitUnknown,
            LifecycleError::Format { .. } => Code::FormatPending,
            LifecycleError::Owner(_) | LifecycleError::Base(_) | LifecycleError::Encryption(_) => {
                Code::Unavailable
            }
            LifecycleError::Group(group::Error::NotLeader) => Code::NotLeader,
            LifecycleError::Group(group::Error::Unknown) => Code::CommitUnknown,
            LifecycleError::Group(_) => Code::Unavailable,
        }
    }
}
