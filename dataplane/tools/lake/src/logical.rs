//! The types of a dataset that SQLite has no storage class for, and the values that they hold exactly.

use crate::columns::Type;
use jiff::civil::{Date, DateTime};
use jiff::fmt::temporal::Pieces;
use jiff::tz::Offset;
use rusqlite::types::ValueRef;

/// LIMIT: the digits of a decimal that fits into 64 bits.
const DIGITS_MAX: u8 = 18;

const DAY: i64 = 86_400_000_000;

/// A value in the form that Parquet stores.
pub(crate) enum Converted {
    /// A boolean, days or microseconds since 1970, or the digits of a decimal.
    Number(i64),
    Floats(Vec<f32>),
}

impl Type {
    /// The type that a declaration in upper case names, if it is one of these.
    pub(crate) fn logical(declared: &str) -> Option<Type> {
        let (name, arguments) = declared.split_once('(').unwrap_or((declared, ""));
        let number = |argument: &str| argument.trim().parse::<u8>().ok();
        Some(match name.trim() {
            "BOOL" | "BOOLEAN" => Type::Boolean,
            "DATE" => Type::Date,
            "DATETIME" | "TIMESTAMP" | "TIMESTAMP WITHOUT TIME ZONE" if !arguments.contains("WITH T") => {
                Type::Timestamp
            }
            "TIMESTAMP" | "TIMESTAMPTZ" | "TIMESTAMP WITH TIME ZONE" => Type::Timestamptz,
            "F32_BLOB" | "FLOAT32" if !arguments.is_empty() => Type::Vector,
            "DECIMAL" | "NUMERIC" => {
                let arguments = arguments.strip_suffix(')')?;
                let (digits, scale) = arguments.split_once(',').unwrap_or((arguments, "0"));
                let digits = number(digits).filter(|digits| (1..=DIGITS_MAX).contains(digits))?;
                Type::Decimal(digits, number(scale).filter(|scale| *scale <= digits)?)
            }
            _ => return None,
        })
    }

    /// `None` unless it is such a type and holds the value exactly.
    pub(crate) fn convert(self, value: ValueRef<'_>) -> Option<Converted> {
        Some(Converted::Number(match (self, value) {
            (Type::Boolean, ValueRef::Integer(number @ (0 | 1))) => number,
            (Type::Date, ValueRef::Text(text)) if text.len() == 10 => {
                micros(
                    str::from_utf8(text).ok()?.parse::<Date>().ok()?.into(),
                    Offset::UTC,
                )? / DAY
            }
            (Type::Timestamp | Type::Timestamptz, ValueRef::Text(text)) => {
                let pieces = Pieces::parse(text)
                    .ok()
                    .filter(|pieces| pieces.time_zone_annotation().is_none())?;
                let offset = pieces.to_numeric_offset().unwrap_or(Offset::UTC);
                // A time without a zone has no place for another offset than UTC's.
                (self == Type::Timestamptz || offset == Offset::UTC).then_some(())?;
                micros(
                    pieces.date().to_datetime(pieces.time().unwrap_or_default()),
                    offset,
                )?
            }
            (Type::Decimal(digits, scale), _) => {
                let unit = 10_i64.pow(scale.into());
                let scaled = match value {
                    ValueRef::Integer(number) => number.checked_mul(unit)?,
                    // The shortest text of a float is the decimal that was stored.
                    ValueRef::Real(number) => {
                        let text = number.to_string();
                        let (whole, places) = text.split_once('.').unwrap_or((&text, ""));
                        let zeros = usize::from(scale).checked_sub(places.len())?;
                        format!("{whole}{places}{}", "0".repeat(zeros)).parse().ok()?
                    }
                    _ => return None,
                };
                (scaled.unsigned_abs() < 10_u64.pow(digits.into())).then_some(scaled)?
            }
            (Type::Vector, ValueRef::Blob(blob)) if blob.len() % 4 == 0 => {
                return Some(Converted::Floats(
                    blob.as_chunks()
                        .0
                        .iter()
                        .copied()
                        .map(f32::from_le_bytes)
                        .collect(),
                ));
            }
            (Type::Vector, ValueRef::Text(text)) => {
                return serde_json::from_slice(text).ok().map(Converted::Floats);
            }
            _ => return None,
        }))
    }
}

fn micros(time: DateTime, offset: Offset) -> Option<i64> {
    let time = offset.to_timestamp(time).ok()?;
    (time.subsec_nanosecond() % 1000 == 0).then(|| time.as_microsecond())
}
