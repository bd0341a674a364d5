//! Converts a parameter to a SQLite value.

use super::{Format, Kind, from_text, instant, numeric};
use crate::error::{Error, state};
use bytes::Bytes;
use chrono::{NaiveDate, NaiveDateTime, NaiveTime};
use orion_api::Value;
use postgres_types::{FromSql, Type};
use uuid::Uuid;

/// What is known about a parameter's type.
#[derive(Clone, Copy)]
pub(crate) enum ParameterType<'a> {
    /// The client has stated it.
    Declared(&'a Type),
    /// The statement suggests it. Text that does not parse as this kind stays text, as it would in SQLite.
    Inferred(Kind),
    /// The value is text, or a blob if it comes in binary format.
    Unknown,
}

pub(crate) fn decode(bytes: &[u8], parameter: ParameterType<'_>, format: Format) -> Result<Value, Error> {
    let of = match (parameter, format) {
        (ParameterType::Declared(declared), _) => declared.clone(),
        (ParameterType::Inferred(kind), _) => kind.postgres_type(),
        (ParameterType::Unknown, Format::Text) => Type::TEXT,
        (ParameterType::Unknown, Format::Binary) => Type::BYTEA,
    };
    let invalid = |state| Error::new(state, format!("the value is not a valid {of}"));
    let value = match (Kind::of_type(&of), format) {
        _ if matches!(of.kind(), postgres_types::Kind::Array(_)) => {
            return Err(Error::unsupported(
                "arrays are not supported; send JSON, and read it with json_each()",
            ));
        }
        _ if of == Type::INTERVAL => return Err(no_date_arithmetic()),
        (None, Format::Binary) => {
            return Err(Error::unsupported(format!(
                "the type {of} is not supported; send text"
            )));
        }
        (None | Some(Kind::Text), _) => Value::Text(utf8(bytes)?.to_owned()),
        (Some(kind), Format::Binary) => {
            binary(bytes, kind, &of).ok_or_else(|| invalid(state::INVALID_BINARY_REPRESENTATION))?
        }
        (Some(kind), Format::Text) => match (textual(utf8(bytes)?, kind), parameter) {
            (Some(value), _) => value,
            (None, ParameterType::Declared(_)) => return Err(invalid(state::INVALID_TEXT_REPRESENTATION)),
            (None, _) => Value::Text(utf8(bytes)?.to_owned()),
        },
    };
    match value {
        // SQLite would store NULL.
        Value::Real(real) if real.is_nan() => {
            Err(Error::new(state::NUMERIC_VALUE_OUT_OF_RANGE, "SQLite has no NaN"))
        }
        value => Ok(value),
    }
}

/// SQLite would compute with the year, which is the number that a date begins with.
pub(crate) fn no_date_arithmetic() -> Error {
    Error::unsupported(
        "SQLite has no intervals or date arithmetic; use datetime('now', '-1 day') or unixepoch()",
    )
}

pub(crate) fn utf8(bytes: &[u8]) -> Result<&str, Error> {
    let invalid = |error| {
        Error::new(
            state::CHARACTER_NOT_IN_REPERTOIRE,
            format!("the text is not valid UTF-8: {error}"),
        )
    };
    std::str::from_utf8(bytes).map_err(invalid)
}

pub(crate) fn parse_boolean(text: &str) -> Option<bool> {
    from_text(text, &Type::BOOL).filter(|_| !text.is_empty())
}

/// Parses a value in text format.
pub(crate) fn textual(text: &str, kind: Kind) -> Option<Value> {
    let real = || text.trim().parse().ok().map(Value::Real);
    match kind {
        // SQLite's schemas often keep booleans in INTEGER columns.
        Kind::Integer if matches!(text, "true" | "false") => textual(text, Kind::Boolean),
        Kind::Integer => text.trim().parse().ok().map(Value::Integer).or_else(real),
        Kind::Float => real(),
        Kind::Numeric => numeric::value(text.trim()),
        Kind::Boolean => parse_boolean(text).map(|is_true| Value::Integer(is_true.into())),
        Kind::Bytes => from_text::<Vec<u8>>(text, &Type::BYTEA).map(|bytes| Value::Blob(bytes.into())),
        // Drivers spell these in several ways, and SQLite compares them as text.
        Kind::TimestampTz => Some(Value::Text(instant(text)?.naive_utc().to_string())),
        Kind::Timestamp => Some(Value::Text(instant(text)?.naive_local().to_string())),
        Kind::Date => Some(Value::Text(instant(text)?.date_naive().to_string())),
        Kind::Uuid => Uuid::try_parse(text)
            .ok()
            .map(|uuid| Value::Text(uuid.to_string())),
        _ => Some(Value::Text(text.to_owned())),
    }
}

fn binary(bytes: &[u8], kind: Kind, of: &Type) -> Option<Value> {
    fn read<'a, T: FromSql<'a>>(of: &Type, bytes: &'a [u8]) -> Option<T> {
        T::from_sql(of, bytes).ok()
    }
    Some(match kind {
        Kind::Integer => Value::Integer(match bytes.len() {
            2 => read::<i16>(of, bytes)?.into(),
            4 if *of == Type::OID => read::<u32>(of, bytes)?.into(),
            4 => read::<i32>(of, bytes)?.into(),
            _ => read(of, bytes)?,
        }),
        Kind::Float if bytes.len() == 4 => Value::Real(read::<f32>(of, bytes)?.into()),
        Kind::Float => Value::Real(read(of, bytes)?),
        Kind::Boolean => Value::Integer(read::<bool>(of, bytes)?.into()),
        Kind::Numeric => numeric::value(&numeric::decode(bytes)?)?,
        Kind::Bytes => Value::Blob(Bytes::copy_from_slice(bytes)),
        // The first byte is the format's version.
        Kind::Json if *of == Type::JSONB => Value::Text(read(of, bytes.strip_prefix(&[1])?)?),
        Kind::Json | Kind::Text => Value::Text(read(of, bytes)?),
        // Both count from the same epoch, so the second becomes a time in UTC, like CURRENT_TIMESTAMP.
        Kind::Timestamp | Kind::TimestampTz => Value::Text(read::<NaiveDateTime>(of, bytes)?.to_string()),
        Kind::Date => Value::Text(read::<NaiveDate>(of, bytes)?.to_string()),
        Kind::Time => Value::Text(read::<NaiveTime>(of, bytes)?.to_string()),
        Kind::Uuid => Value::Text(read::<Uuid>(of, bytes)?.to_string()),
    })
}
