//! PostgreSQL's text format, of literals and on the wire.

use crate::json::{self, Json};
use crate::network::Address;
use crate::numeric::Numeric;
use crate::raw::{self, IntoValue};
use crate::search;
use crate::time::{HOUR, Interval, Local, MINUTE, format_offset};
use crate::vectors::Vector;
use crate::{Base, Error, Raw, Result, Type, Value, Zone, array, bits, cast, shapes, state};
use std::borrow::Cow;
use std::fmt::{Display, LowerExp, Write};
use std::num::{IntErrorKind, ParseIntError};
use std::str::FromStr;
use uuid::Uuid;

/// The bytes of a name. PostgreSQL cuts off the rest.
pub const NAME_BYTES_MAX: usize = 63;

/// Converts a text to the working form. The type's modifier is not applied.
pub fn input(text: &str, ty: Type, zone: &Zone) -> Result<Value> {
    let invalid = || Error::invalid_input(ty.plain().sql_name(), text);
    if text.contains('\0') {
        return Err(Error::new(
            state::CHARACTER_NOT_IN_REPERTOIRE,
            "a text cannot contain the character 0x00",
        ));
    }
    let Some(base) = ty.scalar() else {
        let element =
            |item: Option<String>| item.map_or(Ok(Value::Null), |item| input(&item, ty.element(), zone));
        return array::write(array::split(text, ty)?.map(|item| element(item?)), ty);
    };
    match base {
        Base::Bool => boolean(text).ok_or_else(invalid)?.into_value(),
        Base::Tid => {
            let pair = text
                .strip_prefix('(')
                .and_then(|rest| rest.strip_suffix(')')?.split_once(','));
            let rowid = pair.and_then(|(block, item)| {
                Some(i64::from(block.parse::<u32>().ok()?) << 16 | i64::from(item.parse::<u16>().ok()?))
            });
            rowid.ok_or_else(invalid)?.into_value()
        }
        Base::Inet | Base::Cidr => Address::parse(text, base)?.text(base).into_value(),
        Base::Tsvector => search::Vector::parse(text)?.to_string().into_value(),
        Base::Tsquery => search::Query::parse(text)?.to_string().into_value(),
        Base::Jsonpath => crate::json_path::Comparison::parse(text)?
            .to_string()
            .into_value(),
        Base::Regconfig => search::Language::named(text)?.name().into_value(),
        _ if base.is_whole() => match integer(text.trim_ascii()) {
            Ok(integer) => cast::integer(Some(integer), base),
            Err(error)
                if matches!(
                    error.kind(),
                    IntErrorKind::PosOverflow | IntErrorKind::NegOverflow
                ) =>
            {
                cast::integer(None, base)
            }
            Err(_) => Err(invalid()),
        },
        Base::Numeric => Numeric::parse(text)?.into_value(),
        Base::Float4 | Base::Float8 => {
            let text = text.trim_ascii();
            let real = if base == Base::Float4 {
                text.parse::<f32>().map(f64::from)
            } else {
                text.parse()
            };
            let real = real.map_err(|_| invalid())?;
            let mantissa = text.split(['e', 'E']).next().unwrap_or_default();
            match (real == 0.0 || real.is_infinite()) && mantissa.contains(|it| ('1'..='9').contains(&it)) {
                true => Err(Error::out_of_range(ty.sql_name())),
                false => real.into_value(),
            }
        }
        Base::Name => text[..text.floor_char_boundary(NAME_BYTES_MAX)].into_value(),
        Base::Char if !text.is_ascii() || (text.starts_with('\\') && text.len() == 4) => Err(
            Error::unsupported(format_args!("the \"char\" {}", crate::error::excerpt(text))),
        ),
        Base::Char => text[..text.len().min(1)].into_value(),
        Base::Bytea => bytes(text).ok_or_else(invalid)?.into_value(),
        _ if base.is_shape() => shapes::convert(Raw::Text(text.as_bytes()), base),
        _ if base.is_vector() => Vector::parse(text, base)?.into_value(base),
        _ if base.is_bits() => bits::parse(text)?.into_value(),
        _ if base.is_temporal() => Local::parse(text, base, zone)?.to_value(base),
        Base::Interval => Interval::parse(text)?.into_value(),
        Base::Uuid => uuid(text).ok_or_else(invalid)?.to_string().into_value(),
        Base::Json => Json::parse(text).and_then(|_| text.into_value()),
        Base::Jsonb => json::normalized(text)?.into_value(),
        _ => text.into_value(),
    }
}

/// Converts the working form of a value that is not NULL to text.
pub fn output<'a>(value: Raw<'a>, ty: Type, zone: &Zone) -> Result<Cow<'a, str>> {
    let Some(base) = ty.scalar() else {
        return array::output(value, ty, zone).map(Cow::Owned);
    };
    Ok(match (base, value) {
        (Base::Bool, _) => if raw::boolean(value)? { "t" } else { "f" }.into(),
        (Base::Tid, Raw::Integer(rowid)) => format!("({},{})", rowid >> 16, rowid & 0xffff).into(),
        (_, Raw::Text(_)) if base.is_oid() => named_oid(value)?.1.into(),
        _ if base.is_whole() => cast::in_range(raw::integer(value)?, base)?.to_string().into(),
        (Base::Numeric, _) => Numeric::read(value)?.to_string().into(),
        (Base::Float4, _) => float(raw::float(value)? as f32, 6).into(),
        (Base::Float8, _) => float(raw::float(value)?, 15).into(),
        (Base::Bytea, _) | (Base::Dynamic, Raw::Blob(_)) => format!("\\x{}", hex(raw::bytes(value)?)).into(),
        _ if base.is_shape() => hex(&shapes::read(value)?.to_ewkb()).to_ascii_uppercase().into(),
        _ if base.is_vector() => Vector::read(value, base)?.to_text(base).into(),
        (Base::Timestamptz, _) => {
            let utc = Local::read(value, base)?;
            let local = Local::new(Some(zone.to_local(utc).0))?;
            (local.format(base) + &format_offset(zone.offset_at(utc), false)).into()
        }
        _ if base.is_temporal() => Local::read(value, base)?.format(base).into(),
        (Base::Interval, _) => Interval::read(value)?.to_string().into(),
        (Base::Uuid, _) => read_uuid(value)?.to_string().into(),
        (Base::Dynamic | Base::Json | Base::Jsonb, Raw::Integer(integer)) => integer.to_string().into(),
        (Base::Dynamic | Base::Json | Base::Jsonb, Raw::Real(real)) => float(real, 15).into(),
        _ => raw::string(value)?.into(),
    })
}

/// The settings that change only how a result is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Styles {
    /// `bytea_output` is `escape`.
    pub escapes_bytes: bool,
    /// `IntervalStyle` is `iso_8601`.
    pub has_iso_intervals: bool,
}

/// Like [`output`], in these styles.
pub fn styled<'a>(value: Raw<'a>, ty: Type, zone: &Zone, styles: Styles) -> Result<Cow<'a, str>> {
    match ty.scalar() {
        Some(Base::Bytea) if styles.escapes_bytes => {
            let escaped = |byte: &u8| match byte {
                b'\\' => r"\\".to_owned(),
                b' '..=b'~' => char::from(*byte).to_string(),
                _ => format!("\\{byte:03o}"),
            };
            Ok(raw::bytes(value)?.iter().map(escaped).collect())
        }
        Some(Base::Interval) if styles.has_iso_intervals => Ok(iso_interval(Interval::read(value)?).into()),
        _ => output(value, ty, zone),
    }
}

fn iso_interval(Interval { months, days, micros }: Interval) -> String {
    let part = |count: i64, unit: char| {
        if count == 0 {
            String::new()
        } else {
            format!("{count}{unit}")
        }
    };
    let mut text = format!(
        "P{}{}{}",
        part((months / 12).into(), 'Y'),
        part((months % 12).into(), 'M'),
        part(days.into(), 'D')
    );
    if micros != 0 || text == "P" {
        text += &format!(
            "T{}{}",
            part(micros / HOUR, 'H'),
            part(micros % HOUR / MINUTE, 'M')
        );
        if micros % MINUTE != 0 || micros == 0 {
            text += &format!("{}S", (micros % MINUTE) as f64 / 1e6);
        }
    }
    text
}

/// Splits a result of a type such as `regclass`, which is the oid, a space and the name.
pub(crate) fn named_oid(value: Raw<'_>) -> Result<(u32, &str)> {
    let both = raw::string(value)?.split_once(' ');
    let both = both.and_then(|(oid, name)| Some((oid.parse().ok()?, name)));
    both.ok_or_else(|| raw::mismatch(value, "oid"))
}

/// Reads an integer, which may have a prefix such as `0x`, and single underscores between its digits.
pub fn integer(text: &str) -> std::result::Result<i64, ParseIntError> {
    text.parse().or_else(|error| {
        let (sign, unsigned) = text.split_at(usize::from(text.starts_with(['+', '-'])));
        let (radix, digits) = match unsigned.as_bytes() {
            [b'0', b'x' | b'X', ..] => (16, &unsigned[2..]),
            [b'0', b'o' | b'O', ..] => (8, &unsigned[2..]),
            [b'0', b'b' | b'B', ..] => (2, &unsigned[2..]),
            [b'0'..=b'9', ..] => (10, unsigned),
            _ => return Err(error),
        };
        match digits.ends_with('_') || digits.contains("__") || digits.contains(['+', '-']) {
            true => Err(error),
            false => i64::from_str_radix(&format!("{sign}{}", digits.replace('_', "")), radix),
        }
    })
}

/// Reads a boolean in any of PostgreSQL's spellings.
pub fn boolean(text: &str) -> Option<bool> {
    let lower = text.trim_ascii().to_ascii_lowercase();
    let starts = |words: [&str; 4]| words.iter().any(|word| word.starts_with(&lower));
    let (is_true, is_false) = (
        starts(["true", "yes", "on", "1"]),
        starts(["false", "no", "off", "0"]),
    );
    (is_true != is_false).then_some(is_true)
}

/// The shortest text that reads back as the float. From `digits` digits on it has an exponent.
pub(crate) fn float<F: Display + LowerExp + FromStr + PartialEq>(real: F, digits: i32) -> String {
    let shortest = format!("{real:e}");
    let Some((mantissa, exponent)) = scientific(&shortest) else {
        return shortest.replace("inf", "Infinity");
    };
    let count = mantissa.bytes().filter(u8::is_ascii_digit).count();
    if count as i32 <= digits && (-4..digits).contains(&exponent) {
        return real.to_string();
    }
    // Unlike Rust, PostgreSQL rounds a tie to even, and takes no text that lies midway between two floats.
    let rounded = |count: usize| format!("{real:.0$e}", count - 1);
    let candidates = std::iter::once_with(|| rounded(count)).chain([shortest.clone()]);
    let mut candidates = candidates.chain((count + 1..=17).map(rounded));
    let text = (candidates.find(|text| is_inside(text, &real).unwrap_or(false))).unwrap_or(shortest.clone());
    let (mantissa, exponent) = scientific(&text).unwrap_or((mantissa, exponent));
    match (-4..digits).contains(&exponent) {
        true if text == shortest => real.to_string(),
        true => {
            let places = mantissa.split_once('.').map_or(0, |(_, places)| places.len()) as i32 - exponent;
            format!("{real:.0$}", places.max(0) as usize)
        }
        false => format!("{mantissa}e{exponent:+03}"),
    }
}

fn scientific(text: &str) -> Option<(&str, i32)> {
    let (mantissa, exponent) = text.split_once('e')?;
    Some((mantissa, exponent.parse().ok()?))
}

/// Whether the numbers just below and just above a scientific text both read as `real`.
fn is_inside<F: FromStr + PartialEq>(text: &str, real: &F) -> Option<bool> {
    let (mantissa, exponent) = scientific(text)?;
    let exponent = exponent - mantissa.split_once('.').map_or(0, |(_, places)| places.len()) as i32;
    let sign = if mantissa.starts_with('-') { "-" } else { "" };
    let above: i64 = mantissa.replace(['.', '-'], "").parse().ok()?;
    let below = above - 1;
    let near = [
        format!("{sign}{below}.{:9<40}e{exponent}", ""),
        format!("{sign}{above}.{:0>40}e{exponent}", 1),
    ];
    Some(
        near.iter()
            .all(|text| text.parse().is_ok_and(|read: F| read == *real)),
    )
}

/// Appends to a text that can grow much larger than the input that it is made from.
pub(crate) fn append(text: &mut String, part: &str) {
    if text.capacity() - text.len() < part.len() {
        // Doubling would count up to twice the memory that is needed.
        let more = part.len().max(text.len() / 4).max(64);
        orion_heap::reserve(more);
        text.reserve_exact(more);
    }
    text.push_str(part);
}

/// Joins texts between an opening and a closing.
pub(crate) fn enclosed<T: AsRef<str>>(
    opening: &str,
    parts: impl IntoIterator<Item = Result<T>>,
    separator: &str,
    closing: &str,
) -> Result<String> {
    let mut text = opening.to_owned();
    for (index, part) in parts.into_iter().enumerate() {
        orion_heap::checkpoint(16);
        append(&mut text, if index == 0 { "" } else { separator });
        append(&mut text, part?.as_ref());
    }
    append(&mut text, closing);
    Ok(text)
}

/// Returns two hexadecimal digits for each byte.
pub fn hex(bytes: &[u8]) -> String {
    orion_heap::reserve(bytes.len() * 2);
    bytes
        .iter()
        .fold(String::with_capacity(bytes.len() * 2), |mut text, byte| {
            let _ = write!(text, "{byte:02x}");
            text
        })
}

/// Reads hexadecimal digits.
pub fn unhex(text: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(text.len() / 2);
    let mut digits = text.chars();
    while let Some(high) = digits.find(|it| !it.is_ascii_whitespace()) {
        bytes.push((high.to_digit(16)? * 16 + digits.next()?.to_digit(16)?) as u8);
    }
    Some(bytes)
}

fn bytes(text: &str) -> Option<Vec<u8>> {
    if let Some(digits) = text.strip_prefix("\\x") {
        return unhex(digits);
    }
    let (mut rest, mut bytes) = (text.as_bytes(), Vec::with_capacity(text.len()));
    loop {
        let (byte, length) = match *rest {
            [] => return Some(bytes),
            [b'\\', b'\\', ..] => (b'\\', 2),
            [b'\\', a @ b'0'..=b'3', b @ b'0'..=b'7', c @ b'0'..=b'7', ..] => {
                ((a & 7) << 6 | (b & 7) << 3 | c & 7, 4)
            }
            [b'\\', ..] => return None,
            [byte, ..] => (byte, 1),
        };
        bytes.push(byte);
        rest = &rest[length..];
    }
}

fn uuid(text: &str) -> Option<Uuid> {
    // A hyphen may follow each group of four digits.
    let grouped = || {
        let inner = text
            .strip_prefix('{')
            .map_or(Some(text), |rest| rest.strip_suffix('}'))?;
        let is_grouped = inner
            .split('-')
            .all(|group| !group.is_empty() && group.len() % 4 == 0);
        Uuid::try_parse(&inner.replace('-', ""))
            .ok()
            .filter(|_| is_grouped)
    };
    Uuid::try_parse(text)
        .ok()
        .filter(|_| !text.starts_with("urn:"))
        .or_else(grouped)
}

pub(crate) fn read_uuid(value: Raw<'_>) -> Result<Uuid> {
    raw::string(value)
        .ok()
        .and_then(uuid)
        .ok_or_else(|| raw::mismatch(value, "uuid"))
}
