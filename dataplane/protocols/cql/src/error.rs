//! Errors with the codes of the protocol. Drivers send a request again after `OVERLOADED` and `UNAVAILABLE`,
//! so only an error that has certainly changed nothing gets those.

use crate::wire::Put;
use orion_api::{Code, Kind as Class, hrana};
use orion_graph::{Error, Kind, Result};

const SERVER: u16 = 0x0000;
pub(crate) const PROTOCOL: u16 = 0x000a;
pub(crate) const BAD_CREDENTIALS: u16 = 0x0100;
const UNAVAILABLE: u16 = 0x1000;
pub(crate) const OVERLOADED: u16 = 0x1001;
const WRITE_TIMEOUT: u16 = 0x1100;
const READ_TIMEOUT: u16 = 0x1200;
pub(crate) const SYNTAX: u16 = 0x2000;
pub(crate) const UNAUTHORIZED: u16 = 0x2100;
pub(crate) const INVALID: u16 = 0x2200;
pub(crate) const CONFIGURATION: u16 = 0x2300;
/// Its message is the keyspace, and after a point the table.
pub(crate) const ALREADY_EXISTS: u16 = 0x2400;
/// Its message is the statement's id in hexadecimal digits.
pub(crate) const UNPREPARED: u16 = 0x2500;

const QUORUM: u16 = 4;

pub(crate) fn error(code: u16, message: impl Into<String>) -> Error {
    Kind::Numbered(code).error(message)
}

pub(crate) fn invalid<T>(message: impl Into<String>) -> Result<T> {
    Err(error(INVALID, message))
}

pub(crate) fn unsupported<T>(what: &str) -> Result<T> {
    invalid(format!("Orion does not support {what}"))
}

/// The error for a refusal of the session layer, or of the admin API.
pub(crate) fn of_class(class: Class, message: String) -> Error {
    let code = match class {
        Class::Invalid | Class::NotFound | Class::Conflict | Class::TooLarge => INVALID,
        Class::Unauthenticated | Class::Forbidden | Class::Quota => UNAUTHORIZED,
        Class::Retry | Class::Overloaded => OVERLOADED,
        Class::NotLeader | Class::Fenced | Class::Unavailable => UNAVAILABLE,
        Class::Timeout => READ_TIMEOUT,
        Class::CommitUnknown => WRITE_TIMEOUT,
        Class::Corrupt | Class::Internal => SERVER,
    };
    error(code, message)
}

pub(crate) fn of_session(mut error: hrana::Error) -> Error {
    orion_session::replace_http_advice(
        &mut error,
        "the password is a token, and a keyspace is a database",
    );
    let class = match error.known_code().unwrap_or(Code::Internal) {
        Code::Quota => Class::Overloaded,
        other => other.kind(),
    };
    Error::carried_by(&error)
        .unwrap_or_else(|| of_class(class, format!("{} ({})", error.message, error.code)))
}

/// The body of an `ERROR`.
pub(crate) fn encode(error: &Error) -> Vec<u8> {
    let code = match error.kind {
        Kind::Numbered(code) => code,
        Kind::Malformed | Kind::Host => SERVER,
        _ => INVALID,
    };
    let (mut body, message) = (
        Vec::new(),
        &error.message[..error.message.floor_char_boundary(2000)],
    );
    body.int(code.into());
    match code {
        ALREADY_EXISTS => {
            let (keyspace, table) = message.rsplit_once('.').unwrap_or((message, ""));
            body.string(&format!("{} already exists", message.trim_end_matches('.')));
            body.string(keyspace);
            body.string(table);
        }
        UNPREPARED => {
            body.string("this node does not have the prepared statement");
            body.short_bytes(
                &data_encoding::HEXLOWER
                    .decode(message.as_bytes())
                    .unwrap_or_default(),
            );
        }
        _ => body.string(message),
    }
    // The details say that one replica was needed, and none has answered.
    if let UNAVAILABLE | READ_TIMEOUT | WRITE_TIMEOUT = code {
        body.short(QUORUM);
        body.int((code == UNAVAILABLE).into());
        body.int((code != UNAVAILABLE).into());
    }
    match code {
        READ_TIMEOUT => body.push(0),
        WRITE_TIMEOUT => body.string("SIMPLE"),
        _ => {}
    }
    body
}
