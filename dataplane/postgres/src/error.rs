//! Errors with their SQLSTATE codes.

use orion_api::{Code, Kind, hrana};
use orion_listener::Ended;
use orion_translate::Schema;
use pgwire::error::PgWireError;

pub(crate) use orion_pgtypes::state;

/// Messages can quote a whole statement, so they are cut at this length.
const MESSAGE_BYTES_MAX: usize = 4 << 10;

/// Drivers prepare a statement again after this message, or after an error from this routine.
const STALE_PLAN: (&str, &str) = ("cached plan must not change result type", "RevalidateCachedQuery");

const OUTDATED: &str = "the schema kept changing while the statement began; run it again";

/// An error for the client.
#[derive(Debug)]
pub(crate) struct Error {
    pub state: &'static str,
    pub message: String,
    /// Whether the connection ends with it.
    pub is_fatal: bool,
    /// Whether it came before any effect, and another schema might not cause it.
    pub depends_on_schema: bool,
    /// Which of several statements has failed.
    pub step: usize,
    /// More fields of the ErrorResponse.
    pub details: Vec<(u8, String)>,
}

impl Error {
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

    pub fn is_outdated(&self) -> bool {
        self.message == OUTDATED
    }

    /// Words a violated constraint as PostgreSQL does, because applications look for its name.
    pub fn in_postgres_words(mut self, schema: Option<&Schema>) -> Error {
        let subject = self
            .message
            .split_once(" constraint failed: ")
            .map(|(_, subject)| subject.to_owned());
        let Some(subject) = subject else {
            if self.message.starts_with("FOREIGN KEY constraint failed") {
                // SQLite does not say which.
                self.message = "the change violates a foreign key constraint".to_owned();
            }
            return self;
        };
        match (self.state, subject.rsplit_once('.')) {
            (state::UNIQUE_VIOLATION, _)
                if let Some((table, key)) = schema.and_then(|it| it.violated_key(&subject)) =>
            {
                self.message = format!("duplicate key value violates unique constraint \"{key}\"");
                self.details.extend([(b't', table), (b'n', key)]);
            }
            (state::NOT_NULL_VIOLATION, Some((table, column))) if !subject.contains(';') => {
                self.message = format!(
                    "null value in column \"{column}\" of relation \"{table}\" violates not-null constraint"
                );
                self.details
                    .extend([(b't', table.to_owned()), (b'c', column.to_owned())]);
            }
            (state::CHECK_VIOLATION, _) if !subject.contains(';') => {
                self.message = format!("new row violates check constraint \"{subject}\"");
                self.details.push((b'n', subject));
            }
            _ => {}
        }
        self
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
            .chain(self.details.iter().map(|(field, text)| (*field, text.as_str())))
            .chain((message == STALE_PLAN.0).then_some((b'R', STALE_PLAN.1)));
        // A zero byte would end the field.
        fields
            .map(|(field, text)| (field, text.replace('\0', "\\0")))
            .collect()
    }
}

impl From<orion_pgtypes::Error> for Error {
    fn from(error: orion_pgtypes::Error) -> Error {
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

impl From<PgWireError> for Error {
    fn from(error: PgWireError) -> Error {
        Error::protocol(match error {
            PgWireError::InvalidMessageType(kind) => format!("invalid message type {:?}", char::from(kind)),
            other => format!("invalid message: {other}"),
        })
    }
}

impl From<hrana::Error> for Error {
    fn from(mut error: hrana::Error) -> Error {
        let advice = "connect with the database's name, and with its token as the password";
        orion_session::replace_http_advice(&mut error, advice);
        match &*error.code {
            "SQLITE_SCHEMA" => return Error::outdated(),
            "SQLITE_ERROR" if let Some(error) = orion_pgtypes::Error::from_sqlite(&error.message) => {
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
