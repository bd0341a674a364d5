//! Errors with Neo4j's codes. Drivers run a transaction again after a `TransientError`, so only an error that
//! has certainly changed nothing gets such a code.

use orion_api::{Code, Kind, hrana};
use orion_graph::Kind as Cause;
use orion_listener::Ended;

pub(crate) const INVALID: &str = "Neo.ClientError.Request.Invalid";
pub(crate) const UNAUTHORIZED: &str = "Neo.ClientError.Security.Unauthorized";
pub(crate) const FORBIDDEN: &str = "Neo.ClientError.Security.Forbidden";
pub(crate) const NO_DATABASE: &str = "Neo.ClientError.Database.DatabaseNotFound";
pub(crate) const OVERLOADED: &str = "Neo.TransientError.Request.NoThreadsAvailable";
pub(crate) const UNAVAILABLE: &str = "Neo.TransientError.General.DatabaseUnavailable";
pub(crate) const COMMIT_UNKNOWN: &str = "Neo.DatabaseError.Transaction.TransactionCommitFailed";
const TOO_LARGE: &str = "Neo.ClientError.General.TransactionOutOfMemoryError";
const CONSTRAINT: &str = "Neo.ClientError.Schema.ConstraintValidationFailed";
const INTERNAL: &str = "Neo.DatabaseError.General.UnknownError";

/// The content of a `FAILURE`.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub code: String,
    pub message: String,
}

impl Failure {
    pub fn new(code: &str, message: impl Into<String>) -> Failure {
        Failure {
            code: code.to_owned(),
            message: message.into(),
        }
    }
}

impl From<orion_graph::Error> for Failure {
    fn from(error: orion_graph::Error) -> Failure {
        let code = match error.kind {
            Cause::Syntax => "Neo.ClientError.Statement.SyntaxError",
            Cause::Semantic => "Neo.ClientError.Statement.SemanticError",
            Cause::Unsupported => "Neo.ClientError.Statement.UnsupportedOperationError",
            Cause::Type => "Neo.ClientError.Statement.TypeError",
            Cause::Argument => "Neo.ClientError.Statement.ArgumentError",
            Cause::Arithmetic => "Neo.ClientError.Statement.ArithmeticError",
            Cause::ParameterMissing => "Neo.ClientError.Statement.ParameterMissing",
            Cause::EntityNotFound => "Neo.ClientError.Statement.EntityNotFound",
            Cause::Constraint => CONSTRAINT,
            Cause::ConstraintCreation => "Neo.DatabaseError.Schema.ConstraintCreationFailed",
            Cause::SchemaConflict => "Neo.ClientError.Schema.EquivalentSchemaRuleAlreadyExists",
            Cause::IndexNotFound => "Neo.DatabaseError.Schema.IndexDropFailed",
            Cause::ConstraintNotFound => "Neo.DatabaseError.Schema.ConstraintDropFailed",
            Cause::ProcedureNotFound => "Neo.ClientError.Procedure.ProcedureNotFound",
            Cause::ProcedureFailed => "Neo.ClientError.Procedure.ProcedureCallFailed",
            Cause::Memory => TOO_LARGE,
            Cause::Request => INVALID,
            Cause::ReadOnly => "Neo.ClientError.Statement.AccessMode",
            Cause::Malformed | Cause::Numbered(_) | Cause::Host => INTERNAL,
        };
        Failure::new(code, error.message)
    }
}

impl From<hrana::Error> for Failure {
    fn from(mut error: hrana::Error) -> Failure {
        if let Some(cause) = orion_graph::Error::carried_by(&error) {
            return cause.into();
        }
        orion_session::replace_http_advice(
            &mut error,
            "the user name is a database, and the password is a token",
        );
        let own = error.known_code().unwrap_or(Code::Internal);
        let code = match (own, own.kind()) {
            (Code::Quota, _) => OVERLOADED,
            (Code::StreamExpired | Code::Moved, _)
            | (_, Kind::NotLeader | Kind::Fenced | Kind::Unavailable) => UNAVAILABLE,
            (Code::InvalidRequest | Code::RequestTooLarge, _) => INVALID,
            (Code::Sqlite(_), Kind::Conflict) => CONSTRAINT,
            (_, Kind::Invalid | Kind::Conflict) => "Neo.DatabaseError.Statement.ExecutionFailed",
            (_, Kind::Unauthenticated) => UNAUTHORIZED,
            (_, Kind::Forbidden | Kind::Quota) => FORBIDDEN,
            (_, Kind::NotFound) => NO_DATABASE,
            (_, Kind::Retry) => "Neo.TransientError.Transaction.LockAcquisitionTimeout",
            (_, Kind::Timeout) => "Neo.ClientError.Transaction.TransactionTimedOut",
            (_, Kind::TooLarge) => TOO_LARGE,
            (_, Kind::Overloaded) => OVERLOADED,
            (_, Kind::CommitUnknown) => COMMIT_UNKNOWN,
            (_, Kind::Corrupt | Kind::Internal) => INTERNAL,
        };
        Failure::new(code, format!("{} ({})", error.message, error.code))
    }
}

/// What a client is told before its connection closes. Drivers connect again if they are told nothing.
pub(crate) fn last_words(ended: Ended) -> Option<Failure> {
    match ended {
        Ended::Closed | Ended::Stopping => None,
        Ended::NoMemory => Some(Failure::new(OVERLOADED, ended.to_string())),
        Ended::CutShort | Ended::TooLarge(_) | Ended::TooSlow => {
            Some(Failure::new(INVALID, ended.to_string()))
        }
    }
}
