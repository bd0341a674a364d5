//! Errors with ArangoDB's numbers. Drivers send a request again after the status 503, so only an error that
//! has certainly changed nothing gets that.

use crate::call::Reply;
use orion_api::{Code, Kind as Class, hrana};
use orion_graph::value::map;
use orion_graph::{Error, Kind, Result};

/// Defines each number, and its status of HTTP.
macro_rules! numbers {
    ($($name:ident = $number:literal, $status:literal;)*) => {
        $(pub(crate) const $name: u16 = $number;)*

        fn status_of(number: u16) -> u16 {
            match number {
                $($name => $status,)*
                _ => 500,
            }
        }
    };
}

numbers! {
    INTERNAL = 4, 500;
    NOT_IMPLEMENTED = 9, 501;
    BAD_PARAMETER = 10, 400;
    FORBIDDEN = 11, 403;
    RESOURCE_LIMIT = 32, 400;
    BAD_REQUEST = 400, 400;
    UNAUTHORIZED = 401, 401;
    UNAVAILABLE = 503, 503;
    INVALID_JSON = 600, 400;
    CONFLICT = 1200, 412;
    NO_DOCUMENT = 1202, 404;
    NO_COLLECTION = 1203, 404;
    BAD_HANDLE = 1205, 400;
    DUPLICATE_NAME = 1207, 409;
    ILLEGAL_NAME = 1208, 400;
    NOT_UNIQUE = 1210, 409;
    NO_INDEX = 1212, 404;
    WRONG_COLLECTION_TYPE = 1218, 400;
    BAD_KEY = 1221, 400;
    UNEXPECTED_KEY = 1222, 400;
    MISSING_KEY = 1226, 400;
    BAD_DOCUMENT = 1227, 400;
    NO_DATABASE = 1228, 404;
    BAD_DATABASE_NAME = 1229, 400;
    BAD_EDGE = 1233, 400;
    KILLED = 1500, 410;
    SYNTAX = 1501, 400;
    EMPTY_QUERY = 1502, 400;
    OUT_OF_RANGE = 1504, 400;
    REDECLARED = 1511, 400;
    NO_FUNCTION = 1540, 400;
    ARGUMENT_COUNT = 1541, 400;
    ARGUMENT_TYPE = 1542, 400;
    MISSING_PARAMETER = 1551, 400;
    UNUSED_PARAMETER = 1552, 400;
    PARAMETER_TYPE = 1553, 400;
    DIVISION_BY_ZERO = 1562, 400;
    ARRAY_EXPECTED = 1563, 400;
    INVALID_DATE = 1572, 400;
    BAD_AGGREGATE = 1574, 400;
    ACCESS_AFTER_CHANGE = 1579, 400;
    NO_CURSOR = 1600, 404;
    WRONG_VERTEX_COLLECTION = 1906, 400;
    EDGE_COLLECTION_TWICE = 1920, 400;
    OTHER_DEFINITION = 1921, 400;
    MALFORMED_DEFINITION = 1923, 400;
    NO_GRAPH = 1924, 404;
    DUPLICATE_GRAPH = 1925, 409;
    NO_VERTEX_COLLECTION = 1926, 404;
    NO_ORPHAN = 1928, 400;
    USED_IN_DEFINITION = 1929, 400;
    NO_EDGE_COLLECTION = 1930, 404;
    ALREADY_ORPHAN = 1938, 400;
    PART_OF_GRAPH = 1942, 409;
    FOREIGN_VERTEX = 1947, 400;
}

pub(crate) fn fail<T>(number: u16, message: impl Into<String>) -> Result<T> {
    Kind::Numbered(number).fail(message)
}

pub(crate) fn unsupported<T>(what: &str) -> Result<T> {
    fail(NOT_IMPLEMENTED, format!("Orion does not support {what}"))
}

pub(crate) fn number(error: &Error) -> u16 {
    match error.kind {
        Kind::Numbered(number) => number,
        Kind::Memory => RESOURCE_LIMIT,
        Kind::Unsupported => NOT_IMPLEMENTED,
        Kind::Argument | Kind::Type => BAD_PARAMETER,
        _ => INTERNAL,
    }
}

/// The error for a refusal of the session layer, or of the admin API.
pub(crate) fn of_class(class: Class, message: String) -> Error {
    let number = match class {
        Class::Invalid | Class::Conflict => BAD_PARAMETER,
        Class::NotFound => NO_DATABASE,
        Class::TooLarge => RESOURCE_LIMIT,
        Class::Unauthenticated => UNAUTHORIZED,
        Class::Forbidden | Class::Quota => FORBIDDEN,
        Class::Retry | Class::Overloaded | Class::NotLeader | Class::Fenced | Class::Unavailable => {
            UNAVAILABLE
        }
        Class::Timeout => KILLED,
        Class::CommitUnknown | Class::Corrupt | Class::Internal => INTERNAL,
    };
    Kind::Numbered(number).error(message)
}

pub(crate) fn of_session(mut error: hrana::Error) -> Error {
    orion_session::replace_http_advice(
        &mut error,
        "the password is a token, and the path names the database",
    );
    let class = match error.known_code().unwrap_or(Code::Internal) {
        Code::Quota => Class::Overloaded,
        other => other.kind(),
    };
    Error::carried_by(&error)
        .unwrap_or_else(|| of_class(class, format!("{} ({})", error.message, error.code)))
}

pub(crate) fn reply(error: &Error) -> Reply {
    let number = number(error);
    let shown = if number == UNAUTHORIZED { FORBIDDEN } else { number };
    Reply::envelope(
        status_of(number),
        map([
            ("errorNum", i64::from(shown).into()),
            ("errorMessage", error.message.as_str().into()),
        ]),
    )
}
