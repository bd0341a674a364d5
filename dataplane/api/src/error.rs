//! Error codes and kinds shared by all of Orion's interfaces.
//!
//! A [`Code`] is the stable name that clients see and compare. A [`Kind`] tells the caller what to do.
//! Transports derive their status codes from the kind, never from the message.

mod sqlite;

use serde::{Deserialize, Serialize};
use std::fmt;

pub use sqlite::SqliteCode;

/// What a caller can do about an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    /// The request is invalid, and retrying it will not help.
    Invalid,
    /// The token is missing or invalid.
    Unauthenticated,
    /// The caller is authenticated but lacks permission.
    Forbidden,
    /// The requested resource does not exist.
    NotFound,
    /// The request conflicts with the current state, such as a used idempotency key, a constraint or an
    /// existing name.
    Conflict,
    /// Nothing was applied. The request can be retried immediately.
    Retry,
    /// Nothing was applied, because another node is the leader.
    NotLeader,
    /// Nothing was applied, because the database is being moved or has another owner.
    Fenced,
    /// A time limit was exceeded.
    Timeout,
    /// The request or its result is larger than allowed.
    TooLarge,
    /// A tenant's limit was reached.
    Quota,
    /// The node is overloaded. Retry later.
    Overloaded,
    /// A required component is unavailable.
    Unavailable,
    /// The request may or may not have been applied. A retry is safe only with an idempotency key.
    CommitUnknown,
    /// Data failed its checksum and was not served.
    Corrupt,
    /// An internal error in Orion.
    Internal,
}

macro_rules! codes {
    ($($(#[$doc:meta])* $variant:ident = $name:literal, $kind:ident;)*) => {
        /// The machine-readable name of an error.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum Code {
            /// A result code of SQLite, primary or extended.
            Sqlite(SqliteCode),
            $($(#[$doc])* $variant,)*
        }

        impl Code {
            /// The name as it goes over the wire.
            pub fn as_str(self) -> &'static str {
                match self {
                    Code::Sqlite(code) => code.name(),
                    $(Code::$variant => $name,)*
                }
            }

            /// The code with this name.
            pub fn from_name(name: &str) -> Option<Code> {
                match name {
                    $($name => Some(Code::$variant),)*
                    _ => SqliteCode::from_name(name).map(Code::Sqlite),
                }
            }

            /// What the caller can do.
            pub fn kind(self) -> Kind {
                match self {
                    Code::Sqlite(code) => code.kind(),
                    $(Code::$variant => Kind::$kind,)*
                }
            }

            /// Every code that is not SQLite's.
            pub const OWN: &'static [Code] = &[$(Code::$variant,)*];
        }
    };
}

codes! {
    /// SQLite could not parse the SQL text.
    SqlParseError = "SQL_PARSE_ERROR", Invalid;
    /// The SQL text contains no statement.
    SqlNoStatement = "SQL_NO_STATEMENT", Invalid;
    /// The SQL text contains several statements, but the request allows only one.
    SqlManyStatements = "SQL_MANY_STATEMENTS", Invalid;
    /// An argument is missing, unexpected or cannot be represented in SQLite.
    ArgsInvalid = "ARGS_INVALID", Invalid;
    /// A parameter was given both by position and by name.
    ArgsBothPositionalAndNamed = "ARGS_BOTH_POSITIONAL_AND_NAMED", Invalid;
    /// The transaction was open for too long and was rolled back.
    TransactionTimeout = "TRANSACTION_TIMEOUT", Timeout;
    /// Too many transactions are waiting for this database.
    TransactionBusy = "TRANSACTION_BUSY", Retry;
    /// An administrator has blocked reads or writes on this database.
    Blocked = "BLOCKED", Forbidden;
    /// The result exceeds the size limit.
    ResponseTooLarge = "RESPONSE_TOO_LARGE", TooLarge;
    /// The request violates the Hrana protocol: invalid JSON, a wrong type, or an invalid or stale baton.
    HranaProtoError = "HRANA_PROTO_ERROR", Invalid;
    /// The stream timed out or was closed by the client.
    StreamExpired = "STREAM_EXPIRED", Invalid;
    /// The request requires a token but has none.
    AuthMissing = "AUTH_MISSING", Unauthenticated;
    /// The token is invalid or has expired.
    AuthInvalid = "AUTH_INVALID", Unauthenticated;
    /// The token is valid but lacks the required permission.
    AuthForbidden = "AUTH_FORBIDDEN", Forbidden;
    /// No database with this name exists.
    DatabaseNotFound = "DATABASE_NOT_FOUND", NotFound;
    /// The database was erased. A standby in another root then erases its copy.
    DatabaseErased = "DATABASE_ERASED", NotFound;
    /// The request does not specify a database, and there is no default database.
    NamespaceNotFound = "NAMESPACE_NOT_FOUND", NotFound;
    /// A database with this name already exists.
    DatabaseExists = "DATABASE_EXISTS", Conflict;
    /// The path or resource does not exist.
    NotFound = "NOT_FOUND", NotFound;
    /// The path does not support this HTTP method.
    MethodNotAllowed = "METHOD_NOT_ALLOWED", Invalid;
    /// A header, parameter or field has an invalid value.
    InvalidRequest = "INVALID_REQUEST", Invalid;
    /// The request body exceeds the size limit.
    RequestTooLarge = "REQUEST_TOO_LARGE", TooLarge;
    /// The request body did not arrive in time.
    RequestTimeout = "REQUEST_TIMEOUT", Timeout;
    /// The idempotency key was already used for a different request.
    IdempotencyConflict = "ORION_IDEMPOTENCY_CONFLICT", Conflict;
    /// The membership change is not allowed, or not possible at the moment. Nothing was applied.
    MembershipConflict = "ORION_MEMBERSHIP_CONFLICT", Conflict;
    /// The group's format level is too low for this feature. Nothing was applied.
    FormatPending = "ORION_FORMAT_PENDING", Conflict;
    /// The resource cannot be changed now: it is being deleted, other resources refer to it, or it was
    /// modified concurrently.
    ObjectConflict = "ORION_OBJECT_CONFLICT", Conflict;
    /// The move cannot be started, cancelled or repaired as requested. Nothing was applied.
    MoveRefused = "ORION_MOVE_REFUSED", Conflict;
    /// The database has moved to a group on other servers. Nothing was applied.
    Moved = "ORION_MOVED", Conflict;
    /// The database's change feed is off.
    ChangeFeedOff = "ORION_CHANGE_FEED_OFF", Conflict;
    /// The change feed does not have the position to resume from. The subscriber needs a new copy of the
    /// data.
    PositionGone = "ORION_POSITION_GONE", Conflict;
    /// Another owner holds the lock, or was waiting for it first.
    LockHeld = "ORION_LOCK_HELD", Conflict;
    /// Waiting for the lock would never end, because its holder waits for a lock of this owner.
    Deadlock = "ORION_DEADLOCK", Conflict;
    /// A statement changed another number of rows than its `must_change` says. Nothing was applied.
    UnexpectedChanges = "ORION_UNEXPECTED_CHANGES", Conflict;
    /// The write may or may not have been committed. A retry is safe only with an idempotency key.
    CommitUnknown = "ORION_COMMIT_UNKNOWN", CommitUnknown;
    /// The database is being moved or has another owner. Nothing was applied.
    Fenced = "ORION_FENCED", Fenced;
    /// Another node is the leader of the group. Nothing was applied.
    NotLeader = "ORION_NOT_LEADER", NotLeader;
    /// This replica cannot confirm that its data is as fresh as the request requires.
    StaleRead = "ORION_STALE_READ", Unavailable;
    /// A limit of this database was reached.
    Quota = "ORION_QUOTA", Quota;
    /// The node is overloaded. Retry later.
    Overloaded = "ORION_OVERLOADED", Overloaded;
    /// A required component, such as the leader or the object store, is unavailable.
    Unavailable = "ORION_UNAVAILABLE", Unavailable;
    /// Data failed checksum verification and was not served.
    Corrupt = "ORION_CORRUPT", Corrupt;
    /// An internal server error occurred.
    Internal = "ORION_INTERNAL", Internal;
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl From<SqliteCode> for Code {
    fn from(code: SqliteCode) -> Code {
        Code::Sqlite(code)
    }
}

/// Body of an HTTP error response. `error` and `message` have the same text, because Hrana clients read
/// `message` while sqld clients and scripts read `error`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ErrorBody {
    /// Human-readable description of the error.
    pub error: String,
    /// The same text as `error`.
    #[serde(default)]
    pub message: String,
    /// Machine-readable error code, such as `DATABASE_NOT_FOUND`.
    #[serde(default)]
    pub code: String,
}

impl ErrorBody {
    /// A body with this code and text.
    pub fn new(code: Code, message: impl Into<String>) -> ErrorBody {
        let message = message.into();
        ErrorBody {
            error: message.clone(),
            message,
            code: code.as_str().to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_code_is_found_by_its_name() {
        for code in Code::OWN {
            assert_eq!(Code::from_name(code.as_str()), Some(*code));
        }
    }

    #[test]
    fn names_are_unique() {
        let mut names: Vec<_> = Code::OWN.iter().map(|code| code.as_str()).collect();
        names.sort_unstable();
        let all = names.len();
        names.dedup();
        assert_eq!(names.len(), all);
    }
}
