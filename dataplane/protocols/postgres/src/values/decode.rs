//! Converts a parameter to a SQLite value.

use super::{Format, Kind, from_text, instant};
use crate::error::{Error, state};
use chrono::{NaiveDate, NaiveDateTime, NaiveTime};
use orion_api::Value;
use orion_sql_types::Base;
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
        Kind::Numeric => number(text.trim()),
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

/// Converts a decimal number. One with more digits than a float keeps stays text, so a TEXT column stores it
/// exactly.
pub(super) fn number(decimal: &str) -> Option<Value> {
    if let Ok(integer) = decimal.parse() {
        return Some(Value::Integer(integer));
    }
    let real = decimal.parse().ok()?;
    let digits = decimal
        .trim_matches(['-', '0', '.'])
        .bytes()
        .filter(u8::is_ascii_digit)
        .count();
    Some(
        match digits <= f64::DIGITS as usize || f64::to_string(&real) == decimal {
            true => Value::Real(real),
            false => Value::Text(decimal.to_owned()),
        },
    )
}

fn binary(bytes: &[u8], kind: Kind, of: &Type) -> Option<Value> {
    fn read<'a, T: FromSql<'a> + ToString>(of: &Type, bytes: &'a [u8]) -> Option<Value> {
        Some(Value::Text(T::from_sql(of, bytes).ok()?.to_string()))
    }
    // A client may send a number of another size than the described one.
    let base = match (kind, bytes.len()) {
        (Kind::Integer, 2) => Base::Int2,
        (Kind::Integer, 4) if *of == Type::OID => Base::Oid,
        (Kind::Integer, 4) => Base::Int4,
        (Kind::Float, 4) => Base::Float4,
        // SQLite keeps the text of JSON as it is. The first byte is the format's version.
        (Kind::Json, _) if *of == Type::JSONB => return read::<&str>(of, bytes.strip_prefix(&[1])?),
        (Kind::Json | Kind::Text, _) => return read::<&str>(of, bytes),
        // Both count from the same epoch, so the second becomes a time in UTC, like CURRENT_TIMESTAMP.
        (Kind::Timestamp | Kind::TimestampTz, _) => return read::<NaiveDateTime>(of, bytes),
        (Kind::Date, _) => return read::<NaiveDate>(of, bytes),
        (Kind::Time, _) => return read::<NaiveTime>(of, bytes),
        _ => kind.ty().base,
    };
    match orion_sql_types::binary::input(bytes, base.ty()) {
        Ok(Value::Text(decimal)) if kind == Kind::Numeric => number(&decimal),
        Err(error) if kind == Kind::Float && error.state == state::FEATURE_NOT_SUPPORTED => {
            Some(Value::Real(f64::NAN))
        }
        value => value.ok(),
    }
}
