//! Errors with their SQLSTATE codes.

use orion_api::{Code, Kind, hrana};
use orion_listener::Ended;
use pgwire::error::PgWireError;

/// The SQLSTATE codes in use, by their condition names in PostgreSQL's manual (appendix A).
pub(crate) mod state {
    pub const CONNECTION_FAILURE: &str = "08006";
    pub const TRANSACTION_RESOLUTION_UNKNOWN: &str = "08007";
    pub const PROTOCOL_VIOLATION: &str = "08P01";
    pub const FEATURE_NOT_SUPPORTED: &str = "0A000";
    pub const DATA_EXCEPTION: &str = "22000";
    pub const NUMERIC_VALUE_OUT_OF_RANGE: &str = "22003";
    pub const CHARACTER_NOT_IN_REPERTOIRE: &str = "22021";
    pub const INVALID_PARAMETER_VALUE: &str = "22023";
    pub const INVALID_TEXT_REPRESENTATION: &str = "22P02";
    pub const INVALID_BINARY_REPRESENTATION: &str = "22P03";
    pub const INTEGRITY_CONSTRAINT_VIOLATION: &str = "23000";
    pub const NOT_NULL_VIOLATION: &str = "23502";
    pub const FOREIGN_KEY_VIOLATION: &str = "23503";
    pub const UNIQUE_VIOLATION: &str = "23505";
    pub const CHECK_VIOLATION: &str = "23514";
    pub const ACTIVE_SQL_TRANSACTION: &str = "25001";
    pub const READ_ONLY_SQL_TRANSACTION: &str = "25006";
    pub const NO_ACTIVE_SQL_TRANSACTION: &str = "25P01";
    pub const IN_FAILED_SQL_TRANSACTION: &str = "25P02";
    pub const TRANSACTION_TIMEOUT: &str = "25P04";
    pub const INVALID_SQL_STATEMENT_NAME: &str = "26000";
    pub const INVALID_AUTHORIZATION_SPECIFICATION: &str = "28000";
    pub const INVALID_PASSWORD: &str = "28P01";
    pub const INVALID_CURSOR_NAME: &str = "34000";
    pub const INVALID_SAVEPOINT_SPECIFICATION: &str = "3B001";
    pub const INVALID_CATALOG_NAME: &str = "3D000";
    pub const SERIALIZATION_FAILURE: &str = "40001";
    pub const INSUFFICIENT_PRIVILEGE: &str = "42501";
    pub const SYNTAX_ERROR: &str = "42601";
    pub const DUPLICATE_COLUMN: &str = "42701";
    pub const AMBIGUOUS_COLUMN: &str = "42702";
    pub const UNDEFINED_COLUMN: &str = "42703";
    pub const UNDEFINED_OBJECT: &str = "42704";
    pub const DATATYPE_MISMATCH: &str = "42804";
    pub const UNDEFINED_FUNCTION: &str = "42883";
    pub const UNDEFINED_TABLE: &str = "42P01";
    pub const UNDEFINED_PARAMETER: &str = "42P02";
    pub const DUPLICATE_CURSOR: &str = "42P03";
    pub const DUPLICATE_PREPARED_STATEMENT: &str = "42P05";
    pub const DUPLICATE_TABLE: &str = "42P07";
    pub const INSUFFICIENT_RESOURCES: &str = "53000";
    pub const DISK_FULL: &str = "53100";
    pub const OUT_OF_MEMORY: &str = "53200";
    pub const TOO_MANY_CONNECTIONS: &str = "53300";
    pub const PROGRAM_LIMIT_EXCEEDED: &str = "54000";
    pub const STATEMENT_TOO_COMPLEX: &str = "54001";
    pub const CANT_CHANGE_RUNTIME_PARAM: &str = "55P02";
    pub const LOCK_NOT_AVAILABLE: &str = "55P03";
    pub const QUERY_CANCELED: &str = "57014";
    pub const ADMIN_SHUTDOWN: &str = "57P01";
    pub const CANNOT_CONNECT_NOW: &str = "57P03";
    pub const RAISE_EXCEPTION: &str = "P0001";
    pub const INTERNAL_ERROR: &str = "XX000";
    pub const DATA_CORRUPTED: &str = "XX001";
}

/// Messages can quote a whole statement, so they are cut at this length.
const MESSAGE_BYTES_MAX: usize = 4 << 10;

/// Drivers prepare a statement again after this message, or after an error from this routine.
const STALE_PLAN: (&str, &str) = ("cached plan must not change result type", "RevalidateCachedQuery");

/// An error for the client.
#[derive(Debug)]
pub(crate) struct Error {
    pub state: &'static str,
    pub message: String,
    /// Whether the connection ends with it.
    pub is_fatal: bool,
}

impl Error {
    pub fn new(state: &'static str, message: impl Into<String>) -> Error {
        Error {
            state,
            message: message.into(),
            is_fatal: false,
        }
    }

    pub fn fatal(self) -> Error {
        Error {
            is_fatal: true,
            ..self
        }
    }

    pub fn protocol(message: impl Into<String>) -> Error {
        Error::new(state::PROTOCOL_VIOLATION, message).fatal()
    }

    pub fn syntax(message: impl Into<String>) -> Error {
        Error::new(state::SYNTAX_ERROR, message)
    }

    pub fn unsupported(message: impl Into<String>) -> Error {
        Error::new(state::FEATURE_NOT_SUPPORTED, message)
    }

    pub fn stale_plan() -> Error {
        Error::unsupported(STALE_PLAN.0)
    }

    /// Returns the fields of an ErrorResponse or a NoticeResponse.
    pub fn fields(&self, severity: &str) -> Vec<(u8, String)> {
        let message = &self.message[..self.message.floor_char_boundary(MESSAGE_BYTES_MAX)];
        let fields = [
            (b'S', severity),
            (b'V', severity),
            (b'C', self.state),
            (b'M', message),
        ];
        let fields = fields
            .into_iter()
            .chain((message == STALE_PLAN.0).then_some((b'R', STALE_PLAN.1)));
        // A zero byte would end the field.
        fields
            .map(|(field, text)| (field, text.replace('\0', "\\0")))
            .collect()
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

impl From<PgWireError> for Error {
    fn from(error: PgWireError) -> Error {
        Error::protocol(match error {
            PgWireError::InvalidMessageType(kind) => format!("invalid message type {:?}", char::from(kind)),
            other => format!("invalid message: {other}"),
        })
    }
}

impl From<hrana::Error> for Error {
    fn from(error: hrana::Error) -> Error {
        let by_name = error
            .extended_code
            .iter()
            .chain([&error.code])
            .find_map(|name| state_of_code(name));
        let state = by_name.unwrap_or_else(|| state_of_kind(&error));
        Error {
            state,
            message: error.message,
            is_fatal: matches!(
                state,
                state::ADMIN_SHUTDOWN | state::INVALID_PASSWORD | state::INVALID_CATALOG_NAME
            ),
        }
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
