//! Converts a SQLite value to the type of its column.

use super::{Format, Kind, TEXT_FORMAT, instant, numeric};
use bytes::{BufMut, BytesMut};
use chrono::{NaiveDateTime, NaiveTime};
use orion_api::Value;
use pgwire::types::ToSqlText;
use postgres_types::{ToSql, Type};
use std::fmt::{Display, Write};
use uuid::Uuid;

/// A float holds every integer up to this magnitude exactly.
const FLOAT_EXACT_MAX: u64 = 1 << 53;

/// Whether `value` can be sent as `kind` without a loss.
pub(crate) fn fits(value: &Value, kind: Kind) -> bool {
    match (value, kind) {
        (Value::Null, _) | (Value::Integer(_), Kind::Integer) | (Value::Real(_), Kind::Float) => true,
        (Value::Blob(_), _) => kind == Kind::Bytes,
        (_, Kind::Text) => true,
        (_, Kind::Bytes) => false,
        (Value::Text(text), Kind::Json) => serde_json::from_str::<&serde_json::value::RawValue>(text).is_ok(),
        _ => encode(value, kind, Format::Binary, &mut BytesMut::new()).is_some(),
    }
}

/// Appends a value that is not NULL. Returns `None` if it cannot be converted to `kind`.
pub(crate) fn encode(value: &Value, kind: Kind, format: Format, out: &mut BytesMut) -> Option<()> {
    let mut writer = Writer {
        of: kind.postgres_type(),
        format,
        out,
    };
    match (kind, value) {
        (Kind::Integer, Value::Integer(integer)) => writer.displayed(integer),
        (Kind::Float, Value::Real(real)) => writer.formatted(real),
        (Kind::Float, Value::Integer(integer)) if integer.unsigned_abs() <= FLOAT_EXACT_MAX => {
            writer.formatted(&(*integer as f64))
        }
        (Kind::Boolean, Value::Integer(integer @ (0 | 1))) => writer.formatted(&(*integer == 1)),
        (Kind::Numeric, Value::Integer(integer)) => writer.numeric(&integer.to_string()),
        (Kind::Numeric, Value::Real(real)) if real.is_finite() => writer.numeric(&real.to_string()),
        (Kind::Bytes, Value::Blob(bytes)) => writer.formatted(&&bytes[..]),
        (Kind::Bytes, Value::Text(text)) => writer.formatted(&text.as_bytes()),
        (Kind::Text | Kind::Json, Value::Text(text)) => writer.out.write_str(text).ok(),
        (Kind::Text | Kind::Json, Value::Integer(_)) => encode(value, Kind::Integer, Format::Text, out),
        (Kind::Text | Kind::Json, Value::Real(_)) => encode(value, Kind::Float, Format::Text, out),
        (Kind::Text, Value::Blob(_)) => encode(value, Kind::Bytes, Format::Text, out),
        (Kind::Timestamp, Value::Text(text)) => writer.displayed(&instant(text)?.naive_local()),
        (Kind::TimestampTz, Value::Text(text)) => writer.utc(instant(text)?.naive_utc()),
        (Kind::Date, Value::Text(text)) => writer.displayed(
            &instant(text)
                .filter(|instant| instant.time() == NaiveTime::MIN)?
                .date_naive(),
        ),
        (Kind::Time, Value::Text(text)) => writer.displayed(&text.parse::<NaiveTime>().ok()?),
        (Kind::Uuid, Value::Text(text)) => writer.displayed(&Uuid::try_parse(text).ok()?),
        _ => None,
    }
}

struct Writer<'a> {
    of: Type,
    format: Format,
    out: &'a mut BytesMut,
}

impl Writer<'_> {
    /// Writes a value whose text format is its `Display`.
    fn displayed(&mut self, value: &(impl ToSql + Display)) -> Option<()> {
        match self.format {
            Format::Text => write!(self.out, "{value}").ok(),
            Format::Binary => value.to_sql(&self.of, self.out).ok().map(drop),
        }
    }

    fn formatted(&mut self, value: &(impl ToSql + ToSqlText)) -> Option<()> {
        match self.format {
            Format::Text => value.to_sql_text(&self.of, self.out, &TEXT_FORMAT).ok().map(drop),
            Format::Binary => value.to_sql(&self.of, self.out).ok().map(drop),
        }
    }

    fn utc(&mut self, time: NaiveDateTime) -> Option<()> {
        self.displayed(&time)?;
        if self.format == Format::Text {
            self.out.put_slice(b"+00");
        }
        Some(())
    }

    fn numeric(&mut self, decimal: &str) -> Option<()> {
        match self.format {
            Format::Text => self.out.put_slice(decimal.as_bytes()),
            Format::Binary => numeric::encode(decimal, self.out),
        }
        Some(())
    }
}
