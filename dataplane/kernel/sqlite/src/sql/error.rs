//! The [`Error`] of a statement: a [`Code`] for clients, a message, and a [`Kind`] that tells the caller what
//! to do.

use super::budget::Ended;
use super::{catalog, dialect, schema};
use crate::vfs::{Fault, ReadError, Refusal, code_of_refusal};
use rusqlite::ffi;
use std::ffi::c_int;

/// An error code as clients see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Code {
    /// SQLite's, by its primary code.
    Sqlite(i32),
    /// The text is not SQL, or not of this database.
    SqlParseError,
    /// The text holds no statement.
    SqlNoStatement,
    /// The text holds more than one statement.
    SqlManyStatements,
    /// The arguments do not fit the parameters.
    ArgsInvalid,
    /// Positional and named arguments at once.
    ArgsBothPositionalAndNamed,
    /// The result is larger than the budget.
    ResponseTooLarge,
    /// The transaction was open for too long.
    TransactionTimeout,
}

impl Code {
    /// The name on the wire.
    pub fn name(self) -> &'static str {
        match self {
            Code::Sqlite(code) => catalog::primary(code),
            Code::SqlParseError => "SQL_PARSE_ERROR",
            Code::SqlNoStatement => "SQL_NO_STATEMENT",
            Code::SqlManyStatements => "SQL_MANY_STATEMENTS",
            Code::ArgsInvalid => "ARGS_INVALID",
            Code::ArgsBothPositionalAndNamed => "ARGS_BOTH_POSITIONAL_AND_NAMED",
            Code::ResponseTooLarge => "RESPONSE_TOO_LARGE",
            Code::TransactionTimeout => "TRANSACTION_TIMEOUT",
        }
    }
}

/// What the caller can do about an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The statement or its arguments are wrong.
    Invalid,
    /// The data forbids it.
    Constraint,
    /// The policy forbids it.
    Denied,
    /// Someone cancelled it.
    Interrupted,
    /// It passed its deadline.
    Deadline,
    /// A limit of result, value, transaction, heap or temporary files.
    TooLarge,
    /// The database may not grow.
    Full,
    /// The snapshot is not the newest: the transaction can only be run again.
    Conflict,
    /// The statement needs the write lock, and can be retried with it.
    NeedsWriteLock,
    /// Writes are off here.
    ReadOnly,
    /// The data is damaged.
    Corrupt,
    /// The data is temporarily unavailable.
    Unavailable,
    /// The database was dropped.
    Gone,
    /// A fault of ours.
    Internal,
}

/// Why a statement failed.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    code: Code,
    extended: Option<i32>,
    message: String,
    offset: Option<u32>,
    kind: Kind,
}

/// What the connection knows about the cause of an SQLite error code.
#[derive(Debug, Default)]
pub(super) struct Circumstances {
    pub(super) fault: Option<Fault>,
    pub(super) ended: Option<Ended>,
    pub(super) denied: Option<String>,
}

/// Why the server rolled back a client's transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// It was idle or open for too long, or kept too much in memory.
    TimedOut,
    /// It held the write lock on a node that is no longer the leader.
    LeadsNoMore,
    /// It kept a move of the database waiting for too long, or was open during a restore in place.
    Moved,
}

impl Error {
    pub(super) fn new(code: Code, kind: Kind, message: impl Into<String>) -> Error {
        Error {
            code,
            extended: None,
            message: message.into(),
            offset: None,
            kind,
        }
    }

    /// An earlier error ended the transaction that this was a part of.
    pub(super) fn transaction_lost() -> Error {
        Error {
            extended: Some(ffi::SQLITE_ABORT_ROLLBACK),
            ..Error::new(
                Code::Sqlite(ffi::SQLITE_ABORT),
                Kind::Conflict,
                "an earlier error rolled the transaction back, so this statement did not run; begin the transaction again",
            )
        }
    }

    /// A move of the database could not wait for the transaction any longer.
    pub(super) fn moved() -> Error {
        Error {
            message: "the transaction was rolled back because the database is moving or is being restored; begin it again".into(),
            ..Error::transaction_lost()
        }
    }

    /// Another leader wrote, or may have written, while the transaction held the write lock.
    pub(super) fn overtaken() -> Error {
        let message = "the transaction was rolled back because another leader took over while it was open; begin it again";
        Error {
            message: message.into(),
            ..Error::transaction_lost()
        }
    }

    /// The replay of a concurrent transaction has differed from what its client saw.
    pub(super) fn conflict(cause: &str) -> Error {
        let message = format!(
            "the transaction conflicts with another one that has committed: {cause}; nothing was applied, so roll back and run it again"
        );
        Error {
            extended: Some(ffi::SQLITE_BUSY_SNAPSHOT),
            ..Error::new(Code::Sqlite(ffi::SQLITE_BUSY), Kind::Conflict, message)
        }
    }

    /// Whether a client may take it for a reason to send its statement again.
    pub(super) fn is_busy(&self) -> bool {
        self.code == Code::Sqlite(ffi::SQLITE_BUSY) && self.kind == Kind::Conflict
    }

    /// A limit or a fault has ended the replay of a concurrent transaction.
    pub(super) fn of_replay(self) -> Error {
        Error {
            message: format!(
                "the transaction was rolled back, because it could not run again under the write lock: {self}"
            ),
            ..Error::transaction_lost()
        }
    }

    /// The transaction that this was a part of was open for too long.
    pub(super) fn transaction_timed_out() -> Error {
        Error::new(
            Code::TransactionTimeout,
            Kind::Deadline,
            "the transaction was rolled back because it was idle for too long (transactions.idle_timeout_ms), was open for too long (transactions.total_timeout_ms), or kept too many old page versions in memory (materialize.node_overlay_bytes); begin it again",
        )
    }

    /// Appends `more` to the message.
    pub(super) fn with(mut self, more: &str) -> Error {
        self.message.push_str(more);
        self
    }

    pub(super) fn arguments(message: impl Into<String>) -> Error {
        Error::new(Code::ArgsInvalid, Kind::Invalid, message)
    }

    /// A statement of libSQL's dialect is invalid or not supported.
    pub(super) fn syntax(message: impl Into<String>) -> Error {
        Error {
            extended: Some(ffi::SQLITE_ERROR),
            ..Error::new(Code::SqlParseError, Kind::Invalid, message)
        }
    }

    pub(super) fn many_statements() -> Error {
        Error::new(Code::SqlManyStatements, Kind::Invalid, "more than one statement")
    }

    /// Names the feature of libSQL that made the first statement of `sql` a syntax error, if there is one.
    pub(super) fn naming_feature(self, sql: &str) -> Error {
        let feature = (self.code == Code::SqlParseError).then(|| dialect::unsupported_feature(sql));
        feature.flatten().map_or(self, Error::syntax)
    }

    /// The statement did not begin, because what it belongs to was cancelled.
    pub(super) fn interrupted() -> Error {
        let code = ffi::SQLITE_INTERRUPT;
        Error {
            extended: Some(code),
            ..Error::new(Code::Sqlite(code), Kind::Interrupted, "interrupted")
        }
    }

    /// Reports a syntax error or an unknown name as `SqlParseError`. SQLite has one code for both, and
    /// clients get one code too, whether or not SQLite gives an offset.
    pub(super) fn while_preparing(self) -> Error {
        let is_of_the_text = self.kind == Kind::Invalid && self.extended == Some(ffi::SQLITE_ERROR);
        match is_of_the_text {
            true => Error {
                code: Code::SqlParseError,
                ..self
            },
            false => self,
        }
    }

    /// The code for clients.
    pub fn code(&self) -> Code {
        self.code
    }

    /// SQLite's extended code, if SQLite said so.
    pub fn extended(&self) -> Option<i32> {
        self.extended
    }

    /// The extended code's name, for example `SQLITE_CONSTRAINT_UNIQUE`.
    pub fn extended_name(&self) -> Option<&'static str> {
        self.extended.map(catalog::extended)
    }

    /// What happened, for people.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Whether the statement names a table that does not exist. SQLite has no code for that, so this knows
    /// the message of the bundled release. Tested by `a_missing_table_is_recognized`.
    pub fn is_missing_table(&self) -> bool {
        self.extended == Some(ffi::SQLITE_ERROR) && self.message.starts_with("no such table")
    }

    /// Byte in the SQL text at which SQLite found it.
    pub fn offset(&self) -> Option<u32> {
        self.offset
    }

    /// What the caller can do.
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// From rusqlite's error and what the connection knows about its reason.
    pub(super) fn from_sqlite(error: rusqlite::Error, around: Circumstances) -> Error {
        let error = Error::unexplained(error, around);
        match orion_extension::all().find_map(|it| it.explain(&error.message)) {
            Some(explanation) => error.with(&explanation),
            None => error,
        }
    }

    fn unexplained(error: rusqlite::Error, around: Circumstances) -> Error {
        match error {
            // SQLite has no code of its own for a function that is denied.
            _ if around.denied.is_some() && schema::may_cause(&error) => {
                Error::from_code(ffi::SQLITE_AUTH, String::new(), around)
            }
            rusqlite::Error::Empty => {
                Error::new(Code::SqlNoStatement, Kind::Invalid, "the text holds no statement")
            }
            rusqlite::Error::MultipleStatement => Error::many_statements(),
            rusqlite::Error::SqlInputError {
                error, msg, offset, ..
            } => Error {
                code: Code::SqlParseError,
                extended: Some(error.extended_code.get()),
                message: msg,
                offset: u32::try_from(offset).ok(),
                kind: Kind::Invalid,
            },
            rusqlite::Error::SqliteFailure(error, message) => {
                let extended = error.extended_code.get();
                let message = message.unwrap_or_else(|| catalog::extended(extended).to_owned());
                Error::from_code(extended, message, around)
            }
            other => Error::new(
                Code::Sqlite(ffi::SQLITE_MISUSE),
                Kind::Internal,
                other.to_string(),
            ),
        }
    }

    /// A temporary file of the service's own has failed.
    pub(super) fn from_scratch(fault: &Fault) -> Error {
        let (kind, message) = of_fault(fault);
        Error::new(Code::Sqlite(ffi::SQLITE_IOERR), kind, message.unwrap_or_default())
    }

    /// A page could not be read, whatever SQLite made of it.
    pub(super) fn from_fault(fault: &Fault) -> Error {
        let (kind, message) = of_fault(fault);
        let code = if kind == Kind::Corrupt {
            ffi::SQLITE_CORRUPT
        } else {
            ffi::SQLITE_IOERR_READ
        };
        let message = message.unwrap_or_default();
        Error {
            extended: Some(code),
            ..Error::new(Code::Sqlite(code & 0xff), kind, message)
        }
    }

    fn from_code(extended: c_int, message: String, around: Circumstances) -> Error {
        // The VFS reports each refusal of a spill as FULL.
        let extended = match around.fault {
            Some(Fault::Refused(refusal)) if extended == ffi::SQLITE_FULL => code_of_refusal(refusal),
            _ => extended,
        };
        let (mut kind, reason) = match (extended & 0xff, around.denied, around.fault) {
            (ffi::SQLITE_AUTH, Some(reason), _) => (Kind::Denied, Some(reason)),
            (_, _, Some(fault)) if is_a_consequence(extended) => of_fault(&fault),
            _ => (of_primary(extended), None),
        };
        let reason = match (extended & 0xff, around.ended) {
            (ffi::SQLITE_INTERRUPT, Some(Ended::Deadline)) => {
                kind = Kind::Deadline;
                Some(TOO_LONG.to_owned())
            }
            (ffi::SQLITE_INTERRUPT, Some(Ended::Pages)) => {
                return Error {
                    extended: Some(ffi::SQLITE_FULL),
                    ..Error::new(Code::Sqlite(ffi::SQLITE_FULL), Kind::TooLarge, TOO_LARGE)
                };
            }
            // The VFS has refused nothing, so SQLite has met a limit of its own.
            (ffi::SQLITE_FULL, _) if reason.is_none() => Some(format!(
                "{message} (the limit is PRAGMA max_page_count, the largest rowid, or the node's disk)"
            )),
            _ => reason,
        };
        let corrupt = kind == Kind::Corrupt && extended & 0xff == ffi::SQLITE_IOERR;
        let code = if corrupt { ffi::SQLITE_CORRUPT } else { extended };
        Error {
            code: Code::Sqlite(code & 0xff),
            extended: Some(code),
            message: reason.unwrap_or(message),
            offset: None,
            kind,
        }
    }
}

/// An `SQLITE_ERROR` with this message, for code that runs between SQLite's own calls.
pub(super) fn refusal(message: impl ToString) -> rusqlite::Error {
    rusqlite::Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_ERROR), Some(message.to_string()))
}

const TOO_LARGE: &str = "the changes of this transaction or request exceed the transaction size limit; use smaller transactions, or raise transaction_bytes with `orion db set-limits --transaction-bytes`";

const TOO_LONG: &str = "the statements of this request took longer than their time limit (limits.statement_time_ms); `orion db set-limits --statement-time-ms` changes it for a database, and one request can ask for more with the header x-orion-statement-time-ms or PostgreSQL's statement_timeout, up to statement_time_max_ms (twenty times the limit, unless --statement-time-max-ms sets it)";

/// The message for a commit that is refused only because the node is short of memory at the moment.
pub const OVERLOADED: &str = "large commits in flight have filled this node's memory for them (twice materialize.node_overlay_bytes); run it again later, or in smaller parts";

/// Whether a VFS fault can cause this code. Any other code has its own cause.
fn is_a_consequence(extended: c_int) -> bool {
    matches!(
        extended & 0xff,
        ffi::SQLITE_IOERR
            | ffi::SQLITE_FULL
            | ffi::SQLITE_BUSY
            | ffi::SQLITE_READONLY
            | ffi::SQLITE_ABORT
            | ffi::SQLITE_CANTOPEN
            | ffi::SQLITE_CORRUPT
            | ffi::SQLITE_ERROR
            | ffi::SQLITE_NOMEM
    )
}

fn of_fault(fault: &Fault) -> (Kind, Option<String>) {
    let with = |kind: Kind, text: &str| (kind, Some(text.to_owned()));
    match fault {
        Fault::Read(error @ ReadError::Corrupt { .. }) => (Kind::Corrupt, Some(error.to_string())),
        Fault::Read(
            error @ (ReadError::Unavailable { .. } | ReadError::WouldWait { .. } | ReadError::Unconfirmed(_)),
        ) => (Kind::Unavailable, Some(error.to_string())),
        Fault::Read(error @ ReadError::Gone) => (Kind::Gone, Some(error.to_string())),
        Fault::Refused(Refusal::Stale) => with(
            Kind::Conflict,
            "the database has changed since this transaction began to read; run it again",
        ),
        Fault::Refused(Refusal::NoWriteLock) => with(Kind::NeedsWriteLock, "another connection is writing"),
        Fault::Refused(Refusal::Full) => with(
            Kind::Full,
            "the database has reached its size limit (limits.size_bytes) and may not grow further; `orion db set-limits --size-bytes` changes it for a database; even a DELETE from a full-text index or an R-tree needs free space, and any DELETE does while the change feed is on",
        ),
        Fault::Refused(Refusal::TooLarge) => with(Kind::TooLarge, TOO_LARGE),
        Fault::Refused(Refusal::NoMemory) => (
            Kind::TooLarge,
            Some(format!("the transaction was rolled back: {OVERLOADED}")),
        ),
        Fault::Refused(Refusal::FormatLevel) => with(
            Kind::TooLarge,
            "a transaction above 512 MiB needs format level 6; upgrade all members of the group, and raise its level",
        ),
        Fault::Refused(Refusal::TooManyCommits) => with(
            Kind::TooLarge,
            "the small transactions of one request may change 256 MiB together; enclose them in BEGIN and COMMIT, or send several requests",
        ),
        Fault::Refused(Refusal::ReadOnly) => with(Kind::ReadOnly, "this connection may not write"),
        Fault::Interrupted => with(Kind::Interrupted, "interrupted"),
        Fault::HeapFull => (Kind::TooLarge, Some(orion_heap::Exceeded::Memory.to_string())),
        Fault::TempFull => with(
            Kind::TooLarge,
            "temporary files would exceed the database's half of limits.temp_bytes_total, or its share of the node's open files (ulimit -n); large results that nobody has read count for five minutes",
        ),
        Fault::DiskFull => with(
            Kind::TooLarge,
            "the disk of the node's data_dir has no space left for temporary files; a large transaction needs up to three times the size of what it changes, and large results that nobody has read keep their space for five minutes",
        ),
        Fault::TempDisk(error) => (
            Kind::Unavailable,
            Some(format!("a temporary file failed: {error}")),
        ),
        Fault::Protocol(what) => (Kind::Internal, Some(format!("refused {what}"))),
        Fault::Panicked => with(Kind::Internal, "the connection failed and must be closed"),
    }
}

fn of_primary(extended: c_int) -> Kind {
    match extended & 0xff {
        ffi::SQLITE_CONSTRAINT => Kind::Constraint,
        ffi::SQLITE_AUTH | ffi::SQLITE_PERM => Kind::Denied,
        ffi::SQLITE_INTERRUPT => Kind::Interrupted,
        ffi::SQLITE_TOOBIG | ffi::SQLITE_NOMEM => Kind::TooLarge,
        ffi::SQLITE_FULL => Kind::Full,
        ffi::SQLITE_BUSY => Kind::Conflict,
        ffi::SQLITE_READONLY => Kind::ReadOnly,
        ffi::SQLITE_CORRUPT | ffi::SQLITE_NOTADB => Kind::Corrupt,
        ffi::SQLITE_IOERR | ffi::SQLITE_CANTOPEN => Kind::Unavailable,
        ffi::SQLITE_INTERNAL | ffi::SQLITE_MISUSE | ffi::SQLITE_PROTOCOL => Kind::Internal,
        _ => Kind::Invalid,
    }
}
