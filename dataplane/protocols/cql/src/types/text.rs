//! The texts of simple values, and the values of SQL that stand for all values.

use super::times::{self, DAY_MILLIS, EPOCH_DAY};
use super::{Decimal, Type, from_json, integer, to_json};
use data_encoding::HEXLOWER_PERMISSIVE as HEX;
use orion_api::Value as Cell;
use std::net::IpAddr;

/// Writes a float as Java does.
fn float_text<F: std::fmt::Debug + std::fmt::UpperExp + Into<f64> + Copy>(float: F) -> String {
    match float.into().abs() {
        f64::INFINITY => format!("{float:?}").replace("inf", "Infinity"),
        size if size == 0.0 || size.is_nan() || (1e-3..1e7).contains(&size) => format!("{float:?}"),
        _ => Some(format!("{float:E}"))
            .filter(|text| text.contains('.'))
            .unwrap_or_else(|| format!("{float:.1E}")),
    }
}

impl Type {
    /// The value for a number, if it is in range.
    pub fn of_integer(&self, number: i64) -> Option<Vec<u8>> {
        let bytes = number
            .to_be_bytes()
            .get(8usize.checked_sub(self.size())?..)?
            .to_vec();
        (integer(&bytes) == number).then_some(bytes)
    }

    /// Reads a literal without its quotes.
    pub fn parse(&self, text: &str) -> Option<Vec<u8>> {
        let is_float = || {
            text.contains(|letter: char| letter.is_ascii_digit())
                || matches!(text.trim_start_matches('-'), "NaN" | "Infinity")
        };
        Some(match self {
            Type::Text => text.into(),
            Type::Ascii => text.is_ascii().then_some(text)?.into(),
            Type::Inet | Type::Timestamp if text.is_empty() => Vec::new(),
            Type::Blob => HEX
                .decode(text.strip_prefix("0x").or(text.strip_prefix("0X"))?.as_bytes())
                .ok()?,
            Type::Boolean => vec![text.to_lowercase().parse::<bool>().ok()?.into()],
            Type::Tinyint | Type::Smallint | Type::Int | Type::Bigint | Type::Counter => {
                self.of_integer(text.parse().ok()?)?
            }
            Type::Varint => Decimal::parse(text)
                .filter(|_| !text.contains(['.', 'e', 'E']))?
                .unscaled
                .to_signed_bytes_be(),
            Type::Decimal => Decimal::parse(text)?.bytes(),
            Type::Float => text
                .parse::<f32>()
                .ok()
                .filter(|_| is_float())?
                .to_be_bytes()
                .into(),
            Type::Double => text
                .parse::<f64>()
                .ok()
                .filter(|_| is_float())?
                .to_be_bytes()
                .into(),
            Type::Uuid | Type::Timeuuid => self
                .check(
                    uuid::Uuid::try_parse(text)
                        .ok()
                        .filter(|_| text.len() == 36)?
                        .as_bytes(),
                )
                .ok()?,
            Type::Inet => match text.parse::<IpAddr>().ok()?.to_canonical() {
                IpAddr::V4(address) => address.octets().into(),
                IpAddr::V6(address) => address.octets().into(),
            },
            Type::Date => text
                .parse::<u32>()
                .ok()
                .or_else(|| Some((times::parse_date(text)? + EPOCH_DAY) as u32))?
                .to_be_bytes()
                .into(),
            Type::Time => self
                .check(
                    &text
                        .parse::<i64>()
                        .ok()
                        .or_else(|| times::parse_time(text))?
                        .to_be_bytes(),
                )
                .ok()?,
            Type::Timestamp => text
                .parse::<i64>()
                .ok()
                .or_else(|| times::parse_timestamp(text))?
                .to_be_bytes()
                .into(),
            Type::Duration => times::parse_duration(text)?,
            Type::List(_) | Type::Set(_) | Type::Map(_) | Type::Tuple(_) => return None,
        })
    }

    /// The text of a valid simple value, if it has one.
    pub fn show(&self, value: &[u8]) -> Option<String> {
        Some(match self {
            Type::Text | Type::Ascii => String::from_utf8(value.to_vec()).ok()?,
            Type::Blob => format!("0x{}", HEX.encode(value)),
            _ if value.is_empty() => return None,
            Type::Boolean => (value[0] != 0).to_string(),
            Type::Tinyint | Type::Smallint | Type::Int | Type::Bigint | Type::Counter => {
                integer(value).to_string()
            }
            Type::Varint => Decimal::of_varint(value).to_string(),
            Type::Decimal => Decimal::of(value).to_string(),
            Type::Float => float_text(f32::from_bits(integer(value) as u32)),
            Type::Double => float_text(f64::from_bits(integer(value) as u64)),
            Type::Uuid | Type::Timeuuid => uuid::Uuid::from_slice(value).ok()?.to_string(),
            Type::Inet if value.len() == 4 => Vec::from_iter(value.iter().map(u8::to_string)).join("."),
            Type::Inet => Vec::from_iter(
                value
                    .as_chunks()
                    .0
                    .iter()
                    .map(|pair| format!("{:x}", u16::from_be_bytes(*pair))),
            )
            .join(":"),
            Type::Date => times::show(
                (i64::from(integer(value) as u32) - EPOCH_DAY) * DAY_MILLIS,
                "%Y-%m-%d",
            )?,
            Type::Time => format!(
                "{}.{:09}",
                times::show(integer(value) / 1_000_000, "%H:%M:%S")?,
                integer(value) % 1_000_000_000
            ),
            Type::Timestamp => times::show(integer(value), "%Y-%m-%d %H:%M:%S%.3fZ")?,
            Type::Duration => times::show_duration(value)?,
            Type::List(_) | Type::Set(_) | Type::Map(_) | Type::Tuple(_) => return None,
        })
    }

    /// What a table's column holds for a valid value. A value that its readable form would not give back
    /// exactly is a blob of its bytes.
    pub fn cell(&self, value: &[u8]) -> Cell {
        let readable = match self {
            Type::Blob => None,
            Type::Text | Type::Ascii => {
                return self
                    .show(value)
                    .map_or_else(|| Cell::Blob(value.to_vec().into()), Cell::Text);
            }
            _ if value.is_empty() => None,
            _ if self.is_integer() || matches!(self, Type::Boolean | Type::Timestamp) => {
                return Cell::Integer(integer(value));
            }
            Type::Float => Some(f64::from(f32::from_bits(integer(value) as u32)))
                .filter(|float| float.is_finite())
                .map(Cell::Real),
            Type::Double => Some(f64::from_bits(integer(value) as u64))
                .filter(|float| float.is_finite())
                .map(Cell::Real),
            _ if self.parts().is_empty() => self.show(value).map(Cell::Text),
            _ => to_json(self, Some(value)).ok().map(Cell::Text),
        };
        readable
            .filter(|cell| self.of_cell(cell).is_some_and(|back| back == value))
            .unwrap_or_else(|| Cell::Blob(value.to_vec().into()))
    }

    /// The value of a column that is not null. `None` if SQL has put something else there.
    pub fn of_cell(&self, cell: &Cell) -> Option<Vec<u8>> {
        match (cell, self) {
            (Cell::Blob(bytes), _) => self.check(bytes).ok(),
            (&Cell::Integer(number), _)
                if self.is_integer() || matches!(self, Type::Boolean | Type::Timestamp) =>
            {
                self.of_integer(number)
            }
            (&Cell::Integer(number), _) => self.parse(&number.to_string()),
            (&Cell::Real(float), Type::Float) => Some((float as f32).to_be_bytes().into()),
            (&Cell::Real(float), Type::Double) => Some(float.to_be_bytes().into()),
            (Cell::Text(text), _) if self.parts().is_empty() => self.parse(text),
            (Cell::Text(text), _) => from_json(self, text).ok().flatten(),
            _ => None,
        }
    }
}
