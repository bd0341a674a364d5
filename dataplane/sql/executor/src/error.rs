//! Errors with their SQLSTATE codes.

use orion_api::{Code, Kind, hrana};
use orion_listener::Ended;

pub use orion_sql_types::state;

const OUTDATED: &str = "the schema kept changing while the statement began; run it again";

/// An error for the client.
#[derive(Debug)]
pub struct Error {
    /// One of [`state`].
    pub state: &'static str,
    /// The cause.
    pub message: String,
    /// Whether the connection ends with it.
    pub is_fatal: bool,
    /// Whether it came before any effect, and another schema might not cause it.
    pub depends_on_schema: bool,
    /// Which of several statements has failed.
    pub step: usize,
    /// More fields of PostgreSQL's ErrorResponse.
    pub details: Vec<(u8, String)>,
}

impl Error {
    /// Creates an error after which the connection goes on.
    pub fn new(state: &'static str, message: impl Into<String>) -> Error {
        Error {
            state,
            message: message.into(),
            is_fatal: false,
            depends_on_schema: false,
            step: 0,
            details: Vec::new(),
        }
    }

    /// Makes it end the connection.
    pub fn fatal(self) -> Error {
        Error {
            is_fatal: true,
            ..self
        }
    }

    /// The error for a malformed message.
    pub fn protocol(message: impl Into<String>) -> Error {
        Error::new(state::PROTOCOL_VIOLATION, message).fatal()
    }

    /// The error for a malformed statement.
    pub fn syntax(message: impl Into<String>) -> Error {
        Error::new(state::SYNTAX_ERROR, message)
    }

    /// The error for what Orion lacks.
    pub fn unsupported(message: impl Into<String>) -> Error {
        Error::new(state::FEATURE_NOT_SUPPORTED, message)
    }

    /// Notes that another schema might not cause it.
    pub fn by_schema(self) -> Error {
        Error {
            depends_on_schema: true,
            ..self
        }
    }

    /// The error for a translation that was made for another schema.
    pub fn outdated() -> Error {
        Error::new(state::SERIALIZATION_FAILURE, OUTDATED).by_schema()
    }

    /// Whether it is [`Error::outdated`].
    pub fn is_outdated(&self) -> bool {
        self.message == OUTDATED
    }
}

impl From<orion_sql_types::Error> for Error {
    fn from(error: orion_sql_types::Error) -> Error {
        Error::new(error.state, error.message)
    }
}

impl From<Ended> for Error {
    fn from(ended: Ended) -> Error {
        let state = match ended {
            Ended::Closed => state::CONNECTION_FAILURE,
            Ended::CutShort | Ended::TooSlow | Ended::TooLarge(_) => state::PROTOCOL_VIOLATION,
            Ended::NoMemory => state::OUT_OF_MEMORY,
            Ended::Stopping => state::ADMIN_SHUTDOWN,
        };
        Error::new(state, ended.to_string()).fatal()
    }
}

impl From<hrana::Error> for Error {
    fn from(mut error: hrana::Error) -> Error {
        let advice = "connect with the database's name, and with its token as the password";
        orion_session::replace_http_advice(&mut error, advice);
        match &*error.code {
            "SQLITE_SCHEMA" => return Error::outdated(),
            "SQLITE_ERROR" if let Some(error) = orion_sql_types::Error::from_sqlite(&error.message) => {
                return error.into();
            }
            _ => {}
        }
        let by_name = error
            .extended_code
            .iter()
            .chain([&error.code])
            .find_map(|name| state_of_code(name));
        let state = by_name.unwrap_or_else(|| state_of_kind(&error));
        Error {
            is_fatal: matches!(
                state,
                state::ADMIN_SHUTDOWN | state::INVALID_PASSWORD | state::INVALID_CATALOG_NAME
            ),
            // SQLite could not prepare the statement.
            depends_on_schema: error.code.starts_with("SQL_"),
            ..Error::new(state, error.message)
        }
    }
}

impl From<orion_session::Error> for Error {
    fn from(error: orion_session::Error) -> Error {
        hrana::Error::new(error.code, error.message).into()
    }
}

fn state_of_code(name: &str) -> Option<&'static str> {
    Some(match name {
        "SQLITE_CONSTRAINT_UNIQUE" | "SQLITE_CONSTRAINT_PRIMARYKEY" | "SQLITE_CONSTRAINT_ROWID" => {
            state::UNIQUE_VIOLATION
        }
        "SQLITE_CONSTRAINT_NOTNULL" => state::NOT_NULL_VIOLATION,
        "SQLITE_CONSTRAINT_FOREIGNKEY" => state::FOREIGN_KEY_VIOLATION,
        "SQLITE_CONSTRAINT_CHECK" => state::CHECK_VIOLATION,
        "SQLITE_CONSTRAINT_TRIGGER" => state::RAISE_EXCEPTION,
        "SQLITE_CONSTRAINT_DATATYPE" | "SQLITE_MISMATCH" => state::DATATYPE_MISMATCH,
        "SQLITE_CONSTRAINT" => state::INTEGRITY_CONSTRAINT_VIOLATION,
        "SQLITE_BUSY" | "SQLITE_ABORT" | "STREAM_EXPIRED" => state::SERIALIZATION_FAILURE,
        "SQLITE_READONLY" => state::READ_ONLY_SQL_TRANSACTION,
        "SQLITE_INTERRUPT" => state::QUERY_CANCELED,
        "SQLITE_FULL" => state::DISK_FULL,
        "TRANSACTION_BUSY" => state::LOCK_NOT_AVAILABLE,
        "TRANSACTION_TIMEOUT" => state::TRANSACTION_TIMEOUT,
        "ORION_DEADLOCK" => state::DEADLOCK_DETECTED,
        "ARGS_INVALID" => state::UNDEFINED_PARAMETER,
        "DATABASE_NOT_FOUND" | "NAMESPACE_NOT_FOUND" => state::INVALID_CATALOG_NAME,
        "ORION_MOVED" => state::ADMIN_SHUTDOWN,
        _ => return None,
    })
}

fn state_of_kind(error: &hrana::Error) -> &'static str {
    match error.known_code().map_or(Kind::Internal, Code::kind) {
        Kind::Invalid | Kind::NotFound | Kind::Conflict => state_of_message(error),
        Kind::Unauthenticated => state::INVALID_PASSWORD,
        Kind::Forbidden => state::INSUFFICIENT_PRIVILEGE,
        Kind::Retry | Kind::NotLeader | Kind::Fenced => state::SERIALIZATION_FAILURE,
        Kind::Timeout => state::QUERY_CANCELED,
        Kind::TooLarge => state::PROGRAM_LIMIT_EXCEEDED,
        Kind::Quota | Kind::Overloaded => state::INSUFFICIENT_RESOURCES,
        Kind::Unavailable => state::CANNOT_CONNECT_NOW,
        // Not 40003: many applications retry every error of class 40.
        Kind::CommitUnknown => state::TRANSACTION_RESOLUTION_UNKNOWN,
        Kind::Corrupt => state::DATA_CORRUPTED,
        Kind::Internal => state::INTERNAL_ERROR,
    }
}

/// SQLite has one code for all of these.
fn state_of_message(error: &hrana::Error) -> &'static str {
    let phrases = [
        ("no such table", state::UNDEFINED_TABLE),
        ("no such view", state::UNDEFINED_TABLE),
        ("no such column", state::UNDEFINED_COLUMN),
        ("has no column named", state::UNDEFINED_COLUMN),
        ("no such function", state::UNDEFINED_FUNCTION),
        ("wrong number of arguments", state::UNDEFINED_FUNCTION),
        ("no such savepoint", state::INVALID_SAVEPOINT_SPECIFICATION),
        ("no such ", state::UNDEFINED_OBJECT),
        ("already exists", state::DUPLICATE_TABLE),
        ("duplicate column", state::DUPLICATE_COLUMN),
        ("ambiguous column", state::AMBIGUOUS_COLUMN),
        ("integer overflow", state::NUMERIC_VALUE_OUT_OF_RANGE),
        ("within a transaction", state::ACTIVE_SQL_TRANSACTION),
    ];
    match phrases.iter().find(|(phrase, _)| error.message.contains(phrase)) {
        Some((_, state)) => state,
        None if error.code.starts_with("SQL_") => state::SYNTAX_ERROR,
        None => state::DATA_EXCEPTION,
    }
}
