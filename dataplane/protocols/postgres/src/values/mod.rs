//! The PostgreSQL types that clients see, and their conversion from and to SQLite's values.
//!
//! Booleans are stored as 0 and 1. Dates, times, UUIDs and JSON are stored as the text that SQLite's own
//! functions understand. The formats of the wire are those of `orion-sql-types`, except for times and for the text
//! of floats.

mod decode;
mod encode;
#[cfg(test)]
mod tests;

pub(crate) use decode::{ParameterType, decode, no_date_arithmetic, parse_boolean, textual, utf8};
pub(crate) use encode::{encode, fits};

use crate::error::{Error, state};
use chrono::{DateTime, FixedOffset, NaiveDateTime};
use orion_api::Value;
use orion_sql_types::Base;
use pgwire::types::FromSqlText;
use pgwire::types::format::FormatOptions;
use postgres_types::Type;
use std::sync::LazyLock;

static TEXT_FORMAT: LazyLock<FormatOptions> = LazyLock::new(FormatOptions::default);

/// The type of a column or a parameter. The order is that of [`TYPES`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Integer,
    Text,
    Bytes,
    Float,
    Boolean,
    Numeric,
    TimestampTz,
    Timestamp,
    Date,
    Time,
    Json,
    Uuid,
}

/// Each kind with its type. A declared type has the first kind of which it contains one of the words. The first
/// four follow SQLite's rules for column affinity.
pub(crate) static TYPES: [(Kind, Base, &[&str]); 12] = [
    (Kind::Integer, Base::Int8, &["INT"]),
    (Kind::Text, Base::Text, &["TEXT", "CHAR", "CLOB"]),
    (Kind::Bytes, Base::Bytea, &["BLOB", "BYTEA"]),
    (Kind::Float, Base::Float8, &["REAL", "FLOA", "DOUB"]),
    (Kind::Boolean, Base::Bool, &["BOOL"]),
    (Kind::Numeric, Base::Numeric, &["NUMERIC", "DECIMAL"]),
    (
        Kind::TimestampTz,
        Base::Timestamptz,
        &["TIMESTAMPTZ", "TIMESTAMP WITH TIME"],
    ),
    (Kind::Timestamp, Base::Timestamp, &["TIMESTAMP", "DATETIME"]),
    (Kind::Date, Base::Date, &["DATE"]),
    (Kind::Time, Base::Time, &["TIME"]),
    (Kind::Json, Base::Json, &["JSON"]),
    (Kind::Uuid, Base::Uuid, &["UUID"]),
];

impl Kind {
    pub fn ty(self) -> orion_sql_types::Type {
        TYPES[self as usize].1.ty()
    }

    pub fn postgres_type(self) -> Type {
        Type::from_oid(self.ty().oid()).unwrap_or(Type::TEXT)
    }

    /// The kind of a type name in CREATE TABLE or in a cast.
    pub fn of_declared(name: &str) -> Option<Kind> {
        let name = name.to_ascii_uppercase();
        // These contain "INT" by accident.
        if ["INTERVAL", "POINT"].contains(&name.as_str()) {
            return None;
        }
        let found = TYPES
            .iter()
            .find(|(.., words)| words.iter().any(|word| name.contains(word)));
        found.map(|(kind, ..)| *kind)
    }

    pub fn of_type(declared: &Type) -> Option<Kind> {
        match *declared {
            Type::INT2 | Type::INT4 | Type::OID => Some(Kind::Integer),
            Type::VARCHAR | Type::BPCHAR | Type::NAME | Type::CHAR => Some(Kind::Text),
            Type::FLOAT4 => Some(Kind::Float),
            Type::JSONB => Some(Kind::Json),
            _ => TYPES
                .iter()
                .map(|(kind, ..)| *kind)
                .find(|kind| kind.ty().oid() == declared.oid()),
        }
    }

    /// The kind for a type that the translator has inferred. A text may be a number in SQLite, as that of
    /// `->>` is.
    pub fn of_inferred(ty: orion_sql_types::Type) -> Option<Kind> {
        Kind::of_type(&Type::from_oid(ty.oid())?).filter(|kind| !matches!(kind, Kind::Text | Kind::Json))
    }

    /// The narrowest kind that holds all of `values`.
    pub fn of_values<'a>(values: impl Iterator<Item = &'a Value> + Clone) -> Kind {
        let kinds = values.clone().filter_map(|value| match value {
            Value::Null => None,
            Value::Integer(_) => Some(Kind::Integer),
            Value::Real(_) => Some(Kind::Float),
            Value::Text(_) => Some(Kind::Text),
            Value::Blob(_) => Some(Kind::Bytes),
        });
        match kinds.reduce(|a, b| a.unify(b).unwrap_or(Kind::Text)) {
            Some(Kind::Float) if !values.into_iter().all(|value| fits(value, Kind::Float)) => Kind::Numeric,
            kind => kind.unwrap_or(Kind::Text),
        }
    }

    pub fn is_number(self) -> bool {
        matches!(self, Kind::Integer | Kind::Float | Kind::Numeric)
    }

    /// The kind that holds the values of both, if there is one.
    pub fn unify(self, other: Kind) -> Option<Kind> {
        match (self, other) {
            _ if self == other => Some(self),
            (Kind::Integer, Kind::Boolean) | (Kind::Boolean, Kind::Integer) => Some(Kind::Integer),
            _ if !self.is_number() || !other.is_number() => None,
            (Kind::Numeric, _) | (_, Kind::Numeric) => Some(Kind::Numeric),
            _ => Some(Kind::Float),
        }
    }
}

/// The format of a value on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Text = 0,
    Binary = 1,
}

impl Format {
    /// The format of one value. No code means text, and a single code applies to all values.
    pub fn at(codes: &[i16], index: usize) -> Format {
        match codes.get(if codes.len() == 1 { 0 } else { index }) {
            Some(1) => Format::Binary,
            _ => Format::Text,
        }
    }

    /// Checks the codes, and their number if the number of values is known.
    pub fn check(codes: &[i16], values: Option<usize>) -> Result<(), Error> {
        let is_complete = codes.len() <= 1 || values.is_none_or(|values| values == codes.len());
        match is_complete && codes.iter().all(|code| matches!(code, 0 | 1)) {
            true => Ok(()),
            false => Err(Error::new(
                state::PROTOCOL_VIOLATION,
                "bind message has invalid format codes",
            )),
        }
    }
}

/// The length of a text or a blob.
pub(crate) fn size(value: &Value) -> usize {
    match value {
        Value::Text(text) => text.len(),
        Value::Blob(bytes) => bytes.len(),
        _ => 0,
    }
}

fn from_text<'a, T: FromSqlText<'a>>(text: &'a str, of: &Type) -> Option<T> {
    T::from_sql_text(of, text.as_bytes(), &TEXT_FORMAT).ok()
}

/// Parses a date with an optional time and offset. Without an offset it is in UTC.
fn instant(text: &str) -> Option<DateTime<FixedOffset>> {
    // SQLite's own format is by far the most common, and pgwire tries it last.
    let plain = ["%Y-%m-%d %H:%M:%S%.f", "%Y-%m-%d %H:%M"]
        .into_iter()
        .find_map(|format| NaiveDateTime::parse_from_str(text, format).ok());
    plain
        .map(|plain| plain.and_utc().fixed_offset())
        .or_else(|| from_text(text, &Type::TIMESTAMPTZ))
}
