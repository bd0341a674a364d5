//! Converts a SQLite value to the type of its column.

use super::{Format, Kind, TEXT_FORMAT, instant};
use bytes::{BufMut, BytesMut};
use chrono::NaiveTime;
use orion_api::Value;
use orion_sql_types::{Raw, Zone, binary, raw, text};
use pgwire::types::ToSqlText;
use postgres_types::{ToSql, Type};
use std::fmt::{Display, Write};
use std::sync::LazyLock;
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
    let mut writer = Writer { kind, format, out };
    match (kind, value) {
        (Kind::Integer | Kind::Numeric, Value::Integer(_))
        | (Kind::Boolean, Value::Integer(0 | 1))
        | (Kind::Bytes, Value::Blob(_)) => writer.value(raw(value)),
        (Kind::Float, Value::Real(real)) => writer.float(*real),
        (Kind::Float, Value::Integer(integer)) if integer.unsigned_abs() <= FLOAT_EXACT_MAX => {
            writer.float(*integer as f64)
        }
        (Kind::Numeric, Value::Real(real)) if real.is_finite() => writer.value(Raw::Real(*real)),
        (Kind::Bytes, Value::Text(text)) => writer.value(Raw::Blob(text.as_bytes())),
        (Kind::Uuid, Value::Text(text)) => {
            writer.value(Raw::Text(Uuid::try_parse(text).ok()?.to_string().as_bytes()))
        }
        (Kind::Text | Kind::Json, Value::Text(text)) => writer.out.write_str(text).ok(),
        (Kind::Text | Kind::Json, Value::Integer(_)) => encode(value, Kind::Integer, Format::Text, out),
        (Kind::Text | Kind::Json, Value::Real(_)) => encode(value, Kind::Float, Format::Text, out),
        (Kind::Text, Value::Blob(_)) => encode(value, Kind::Bytes, Format::Text, out),
        (Kind::Timestamp, Value::Text(text)) => writer.time(&instant(text)?.naive_local()),
        (Kind::TimestampTz, Value::Text(text)) => writer.time(&instant(text)?.naive_utc()),
        (Kind::Date, Value::Text(text)) => writer.time(
            &instant(text)
                .filter(|instant| instant.time() == NaiveTime::MIN)?
                .date_naive(),
        ),
        (Kind::Time, Value::Text(text)) => writer.time(&text.parse::<NaiveTime>().ok()?),
        _ => None,
    }
}

struct Writer<'a> {
    kind: Kind,
    format: Format,
    out: &'a mut BytesMut,
}

impl Writer<'_> {
    /// Writes a value as PostgreSQL's dialect does.
    fn value(&mut self, value: Raw<'_>) -> Option<()> {
        static UTC: LazyLock<Zone> = LazyLock::new(Zone::default);
        if self.format == Format::Text {
            return self
                .out
                .write_str(&text::output(value, self.kind.ty(), &UTC).ok()?)
                .ok();
        }
        let mut bytes = Vec::new();
        binary::output(value, self.kind.ty(), &mut bytes).ok()?;
        self.out.put_slice(&bytes);
        Some(())
    }

    /// The text of a whole number keeps its `.0` in this dialect.
    fn float(&mut self, real: f64) -> Option<()> {
        match self.format {
            Format::Text => real
                .to_sql_text(&Type::FLOAT8, self.out, &TEXT_FORMAT)
                .ok()
                .map(drop),
            Format::Binary => self.value(Raw::Real(real)),
        }
    }

    /// This dialect has years outside 1 to 9999, and keeps the zeros of `10:00:00.500`.
    fn time(&mut self, time: &(impl ToSql + Display)) -> Option<()> {
        let zone = if self.kind == Kind::TimestampTz { "+00" } else { "" };
        match self.format {
            Format::Text => write!(self.out, "{time}{zone}").ok(),
            Format::Binary => time.to_sql(&self.kind.postgres_type(), self.out).ok().map(drop),
        }
    }
}
