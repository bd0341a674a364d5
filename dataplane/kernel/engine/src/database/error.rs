//! Errors of the database layer: a unit did not run, or its outcome is unknown. Errors of individual
//! statements are part of the unit's results instead.

use orion_api::admin::RunningWrite;
use orion_api::{Code, Kind};
use orion_group::group::Group;
pub use orion_raft::peer::{ForwardTo, Redirect};
use orion_sqlite::vfs::ReadError;

/// An error with a code for clients and a kind for callers.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// The error code for clients.
    pub code: Code,
    /// The explanation for humans.
    pub message: String,
    /// Where to forward the request. If this is set, nothing was done on this node.
    pub elsewhere: Option<ForwardTo>,
}

impl Error {
    /// An error with this code and text.
    pub fn new(code: Code, message: impl Into<String>) -> Error {
        Error {
            code,
            message: message.into(),
            elsewhere: None,
        }
    }

    /// Only the group's leader can do it, and nothing was done here.
    pub(super) fn not_leader(group: &Group, message: impl Into<String>) -> Error {
        if group.awaits_store() {
            return Error::not_serving(&orion_group::group::Error::AwaitsStore);
        }
        Error {
            elsewhere: Some(ForwardTo::Leader(group.name.clone())),
            ..Error::new(Code::NotLeader, message)
        }
    }

    /// A move is handing the database over. The HTTP layer holds the request and tries it again.
    pub fn moving() -> Error {
        let message = "the database is being moved to another group; nothing was done, try again";
        Error {
            elsewhere: Some(ForwardTo::Moving),
            ..Error::new(Code::Fenced, message)
        }
    }

    /// The group's failover lease has expired, and nothing was done.
    pub(super) fn no_lease() -> Error {
        Error::not_serving(&orion_group::group::Error::NoLease)
    }

    /// The group does not serve for this reason, and nothing was done.
    pub(super) fn not_serving(why: &orion_group::group::Error) -> Error {
        Error::new(Code::Unavailable, format!("{why}; nothing was done"))
    }

    /// The wait for the write lock timed out. `long` is the write that has held it for much of that time.
    pub(super) fn busy(long: Option<RunningWrite>) -> Error {
        let cause = match long {
            Some(write) => format!("it waited for {write}"),
            None => "other writers took too long, or the node is too busy".to_owned(),
        };
        let message = format!(
            "timed out waiting for the write lock (transactions.commit_deadline_ms): {cause}; nothing was done, try again"
        );
        Error::new(Code::TransactionBusy, message)
    }

    /// A large commit was cancelled before it was proposed.
    pub(super) fn cancelled() -> Error {
        let code = Code::from_name("SQLITE_INTERRUPT").unwrap_or(Code::Unavailable);
        Error::new(code, "the commit was cancelled; nothing was applied")
    }

    /// What the caller can do.
    pub fn kind(&self) -> Kind {
        self.code.kind()
    }
}

impl Error {
    /// Converts an SQL error that belongs to no statement, such as a failure to open a connection.
    pub(super) fn sql(error: &orion_sqlite::sql::Error) -> Error {
        use orion_sqlite::sql::Kind;
        let code = match error.kind() {
            Kind::Corrupt => Code::Corrupt,
            Kind::Unavailable => Code::Unavailable,
            Kind::Gone => Code::DatabaseNotFound,
            Kind::TooLarge | Kind::Full => Code::Quota,
            _ => Code::Internal,
        };
        Error::new(code, error.to_string())
    }

    /// A shared connection was in doubt, and what its request did was undone.
    pub(super) fn undone(error: &orion_sqlite::sql::Error) -> Error {
        Error {
            message: format!("{error}; nothing was applied"),
            ..Error::sql(error)
        }
    }

    /// A stream's connection is in doubt: what it committed may be in an entry already.
    pub(super) fn in_doubt(error: &orion_sqlite::sql::Error) -> Error {
        let message = format!("{error}; the request's commits may or may not be applied");
        Error::new(Code::CommitUnknown, message)
    }

    /// A page or record could not be read outside of SQLite.
    pub(super) fn read(error: &ReadError) -> Error {
        let code = match error {
            ReadError::Corrupt { .. } => Code::Corrupt,
            ReadError::Unconfirmed(_) => Code::StaleRead,
            ReadError::Unavailable { .. } | ReadError::WouldWait { .. } => Code::Unavailable,
            ReadError::Gone => Code::DatabaseNotFound,
        };
        Error::new(code, error.to_string())
    }
}
