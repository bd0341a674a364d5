//! The errors that clients see.

use crate::resp::Reply;
use orion_api::{Code, Kind, hrana};
use orion_session::Abort;
use std::fmt::Display;

/// An error reply.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum Error {
    /// An error that Redis has too, with its code.
    #[error("{0} {1}")]
    Redis(&'static str, String),
    /// An error of the server or the database.
    #[error("{} {}", prefix(.0), .0.message)]
    Orion(hrana::Error),
}

impl Error {
    pub(crate) fn new(message: impl Into<String>) -> Error {
        Error::Redis("ERR", message.into())
    }

    pub(crate) fn orion(code: Code, message: impl Into<String>) -> Error {
        Error::Orion(hrana::Error::new(code, message))
    }

    pub(crate) fn protocol(cause: impl Display) -> Error {
        Error::new(format!("Protocol error: {cause}"))
    }

    pub(crate) fn syntax() -> Error {
        Error::new("syntax error")
    }

    pub(crate) fn wrong_type() -> Error {
        Error::Redis(
            "WRONGTYPE",
            "Operation against a key holding the wrong kind of value".into(),
        )
    }

    pub(crate) fn arity(command: &str) -> Error {
        Error::new(format!("wrong number of arguments for '{command}' command"))
    }

    pub(crate) fn subcommand(command: &str, word: &[u8]) -> Error {
        Error::new(format!(
            "unknown subcommand '{}' of '{command}', or wrong arguments for it",
            quote(word)
        ))
    }

    pub(crate) fn no_memory() -> Error {
        let message = "the node has no memory for the command (limits.body_bytes_total); retry later";
        Error::orion(Code::Overloaded, message)
    }

    pub(crate) fn code(&self) -> Option<Code> {
        match self {
            Error::Redis(..) => None,
            Error::Orion(error) => error.known_code(),
        }
    }

    pub(crate) fn kind(&self) -> Option<Kind> {
        self.code().map(Code::kind)
    }
}

/// Orion's own codes are passed on. Redis's `TRYAGAIN`, `READONLY` and `MOVED` would make some clients send a
/// whole pipeline again, including the commands that were applied.
fn prefix(error: &hrana::Error) -> &str {
    match error.known_code() {
        Some(Code::AuthMissing | Code::AuthInvalid) => "NOAUTH",
        Some(Code::AuthForbidden) => "NOPERM",
        _ if error.code.is_empty() => "ERR",
        _ => &error.code,
    }
}

/// Shortens a client's word for a message.
pub(crate) fn quote(word: &[u8]) -> impl Display {
    String::from_utf8_lossy(&word[..word.len().min(128)])
}

impl From<hrana::Error> for Error {
    fn from(mut error: hrana::Error) -> Error {
        let advice = "name a database and its token with AUTH <database> <token>";
        orion_session::replace_http_advice(&mut error, advice);
        Error::Orion(error)
    }
}

impl From<Error> for Reply {
    fn from(error: Error) -> Reply {
        Reply::Error(error.to_string())
    }
}

/// Why a data command failed.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The transaction goes on, so a command must return this before it changes anything.
    Refused(Error),
    /// The whole transaction is rolled back.
    Aborted(Abort),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure::Refused(error)
    }
}

impl From<Abort> for Failure {
    fn from(abort: Abort) -> Failure {
        Failure::Aborted(abort)
    }
}
