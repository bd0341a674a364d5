//! MySQL's conversions. Where MySQL would clamp a value or give NULL for it, these fail.

use super::{Class, Name, format, json, temporal};
use crate::error::excerpt;
use crate::numeric::{Numeric, Rounding};
use crate::raw::{self, IntoValue, raw};
use crate::time::{DAY, Local, SECOND};
use crate::{Base, Error, Raw, Result, Type, Value, cast, state};

/// What becomes of MySQL's warnings, such as that `'12 apples'` was read as 12.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strictness {
    /// A query goes on.
    Lenient,
    /// A statement that writes fails.
    Strict,
}

impl Strictness {
    pub(crate) fn warn(self, error: impl FnOnce() -> Error) -> Result<()> {
        match self {
            Strictness::Lenient => Ok(()),
            Strictness::Strict => Err(error()),
        }
    }
}

fn truncated(what: &str, text: &str) -> Error {
    let message = format_args!("Truncated incorrect {what} value: '{}'", excerpt(text));
    Error::new(state::TRUNCATED_VALUE, message)
}

pub(crate) fn beyond_bigint() -> Error {
    let message =
        "the value is out of range; Orion's integers end at 9223372036854775807, and an unsigned one at 0";
    Error::new(state::NUMERIC_VALUE_OUT_OF_RANGE, message)
}

/// The number with which a text starts. `class` says whether it may have a point and an exponent.
pub(crate) fn leading_number(text: &str, class: Class, strictness: Strictness) -> Result<&str> {
    let rest = text.trim_start_matches([' ', '\t']);
    let has = |at: usize, marks: &[u8]| rest.as_bytes().get(at).is_some_and(|it| marks.contains(it));
    let digits = |from: usize| from + rest[from..].bytes().take_while(u8::is_ascii_digit).count();
    let mut end = digits(usize::from(has(0, b"+-")));
    if class != Class::Integer && has(end, b".") {
        end = digits(end + 1);
    }
    if !rest[..end].contains(|it: char| it.is_ascii_digit()) {
        return strictness.warn(|| truncated("number", text)).map(|()| "0");
    }
    if class != Class::Integer && has(end, b"eE") {
        let start = end + 1 + usize::from(has(end + 1, b"+-"));
        end = Some(digits(start)).filter(|it| *it > start).unwrap_or(end);
    }
    if !rest[end..].trim_ascii_end().is_empty() {
        strictness.warn(|| truncated("number", text))?;
    }
    Ok(&rest[..end])
}

pub(crate) fn finite(real: f64) -> Result<f64> {
    let error = || Error::new(state::NUMERIC_VALUE_OUT_OF_RANGE, "DOUBLE value is out of range");
    Some(real).filter(|it| it.is_finite()).ok_or_else(error)
}

fn decimal(value: Raw<'_>, from: Class, strictness: Strictness) -> Result<Numeric> {
    match from {
        Class::Text => Numeric::parse(leading_number(raw::string(value)?, Class::Decimal, strictness)?),
        _ => Numeric::read(value),
    }
}

pub(crate) fn double(value: Raw<'_>, from: Class, strictness: Strictness) -> Result<f64> {
    finite(match from {
        Class::Integer => raw::integer(value)? as f64,
        Class::Decimal => Numeric::read(value)?.to_float(),
        Class::Double => raw::float(value)?,
        _ => (leading_number(raw::string(value)?, Class::Double, strictness)?.parse()).unwrap_or(f64::NAN),
    })
}

fn integer(value: Raw<'_>, from: Class, strictness: Strictness) -> Result<i64> {
    match from {
        Class::Integer => Some(raw::integer(value)?),
        Class::Decimal => Numeric::read(value)?.to_integer(),
        Class::Double => Some(raw::float(value)?.round_ties_even())
            .filter(|whole| (i64::MIN as f64..i64::MAX as f64).contains(whole))
            .map(|whole| whole as i64),
        _ => (leading_number(raw::string(value)?, Class::Integer, strictness)?.parse()).ok(),
    }
    .ok_or_else(beyond_bigint)
}

pub(crate) fn not_a_time(text: &str, class: Class) -> Error {
    let example = if class == Class::Time {
        "a time of day as 10:00:00"
    } else {
        "a real date as 2024-03-01 10:00:00"
    };
    Error::new(
        state::TRUNCATED_VALUE,
        format_args!("Incorrect datetime value: '{}'; write {example}", excerpt(text)),
    )
}

pub(crate) fn time_of_day(micros: i64) -> Result<Local> {
    (0..DAY)
        .contains(&micros)
        .then_some(Local(micros))
        .ok_or_else(|| Error::unsupported("a time outside one day"))
}

fn time(value: Raw<'_>, from: Type, to: Class, strictness: Strictness) -> Result<Local> {
    if from.class().is_temporal() {
        return Local::read(value, from.base);
    }
    let text = format::string(value, from)?;
    let date = match from.class().is_number() {
        true => temporal::datetime(&temporal::padded_date(&text), strictness),
        false => temporal::datetime(text.trim_ascii(), strictness),
    };
    match date {
        Some(date) if to != Class::Time || date.has_clock => Ok(date.time),
        _ if to == Class::Time
            && let Some(micros) = temporal::duration(text.trim_ascii()) =>
        {
            time_of_day(micros)
        }
        _ => Err(not_a_time(&text, to)),
    }
}

impl Type {
    /// Whether [`convert`] takes values of this type to that class.
    pub fn converts_to(self, to: Class) -> bool {
        match (self.class(), self.traits.name) {
            (from, _) if from == to || from == Class::Null => true,
            (_, Some(Name::Bit)) => to.is_number(),
            (_, Some(Name::Enum | Name::Set)) => matches!(to, Class::Text | Class::Binary),
            _ if matches!(to, Class::Text | Class::Binary) => true,
            (Class::Text, _) => to != Class::Other,
            (Class::Binary, _) => to.is_number() || to.is_temporal(),
            (Class::Time, _) => to.is_number(),
            (Class::Json, _) => to.is_number(),
            (Class::Date | Class::Datetime, _) => to != Class::Other,
            (from, _) => from.is_number() && to != Class::Other,
        }
    }
}

/// The working form of a zero date, which has no [`Local`].
pub(crate) const ZERO: &str = "0000-00-00 00:00:00";

/// Whether a value is the zero date.
pub fn is_zero_date(value: Raw<'_>) -> bool {
    matches!(value, Raw::Text(text) if text.starts_with(&ZERO.as_bytes()[..10]) && text.iter().all(|byte| b"0-:. ".contains(byte)))
}

/// The zero date of a type, if the value is one and may become that.
fn zero_date(value: Raw<'_>, from: Type, to: Type) -> Option<Value> {
    let length = match to.class() {
        Class::Date => 10,
        Class::Datetime => ZERO.len(),
        _ => return None,
    };
    (is_zero_date(value) && (to.traits.takes_zero || from.class().is_temporal()))
        .then(|| Value::Text(ZERO[..length].to_owned()))
}

/// Converts a value as an expression or a CAST does.
pub fn convert(value: Raw<'_>, from: Type, to: Type, strictness: Strictness) -> Result<Value> {
    let class = from.class();
    match to.class() {
        _ if value == Raw::Null => Ok(Value::Null),
        _ if let Some(zero) = zero_date(value, from, to) => Ok(zero),
        target if target.is_number() && class == Class::Json => {
            let (value, from) = json::scalar(raw::string(value)?)?;
            convert(raw(&value), from, to, strictness)
        }
        target if target.is_number() && class == Class::Binary => {
            let text = String::from_utf8_lossy(raw::bytes(value)?);
            convert(Raw::Text(text.as_bytes()), Class::Text.ty(), to, strictness)
        }
        target if target.is_number() && class.is_temporal() => {
            // The seconds carry over into the minutes.
            let places = if target == Class::Integer {
                Some(0)
            } else {
                from.places()
            };
            let ty = class.ty().with_places(places);
            let digits =
                format::string(raw(&convert(value, from, ty, strictness)?), ty)?.replace(['-', ' ', ':'], "");
            convert(
                raw(&Numeric::parse(&digits)?.into_value()?),
                Class::Decimal.ty(),
                to,
                strictness,
            )
        }
        Class::Integer => match integer(value, class, strictness)? {
            ..0 if to.traits.is_unsigned => Err(beyond_bigint()),
            integer => integer.into_value(),
        },
        Class::Decimal => decimal(value, class, strictness)?.fit(to)?.into_value(),
        Class::Double if to.base == Base::Float4 => {
            finite((double(value, class, strictness)? as f32).into())?.into_value()
        }
        Class::Double => double(value, class, strictness)?.into_value(),
        target if target.is_temporal() => {
            let mut time = time(value, from, target, strictness)?;
            if target != Class::Date {
                let unit = 10_i64.pow(6 - to.places().unwrap_or(6));
                let start = if target == Class::Time {
                    time.time_of_day()
                } else {
                    time.0
                };
                time = Local((start + unit / 2).div_euclid(unit) * unit);
            }
            let is_rounded_up = match target {
                Class::Time => time.0 >= DAY,
                _ => target == Class::Date && class == Class::Text && time.time_of_day() >= DAY - SECOND / 2,
            };
            match is_rounded_up {
                true => Err(Error::unsupported("a time that MySQL rounds up to 24:00")),
                false => time.to_value(to.base),
            }
        }
        Class::Json if class == Class::Text => json::parse(raw::string(value)?)?.into_value(),
        Class::Json => json::of_value(value, from)?.into_value(),
        Class::Binary if class == Class::Binary => raw::bytes(value)?.to_vec().into_value(),
        Class::Binary => format::string(value, from)?.as_bytes().to_vec().into_value(),
        _ => match format::string(value, from)? {
            text if text.contains('\0') => Err(Error::unsupported("a text with a zero byte")),
            text => text.into_owned().into_value(),
        },
    }
}

/// Converts a value to what a column stores.
pub fn assign(value: Raw<'_>, from: Type, to: Type, column: &str) -> Result<Value> {
    let for_column = |error: Error| {
        let (state, cause) = match error.state {
            state::NUMERIC_VALUE_OUT_OF_RANGE => (state::COLUMN_OUT_OF_RANGE, "Out of range value"),
            state::STRING_DATA_RIGHT_TRUNCATION => (error.state, "Data too long"),
            state::CHARACTER_NOT_IN_REPERTOIRE => (state::INCORRECT_VALUE, "Incorrect string value"),
            state::TRUNCATED_VALUE if to.class().is_number() => (state::INCORRECT_VALUE, "Incorrect value"),
            _ => (error.state, "Incorrect value"),
        };
        Error::new(
            state,
            format_args!("{cause} for column '{column}': {}", error.message),
        )
    };
    stored(value, from, to).map_err(for_column)
}

fn stored(value: Raw<'_>, from: Type, to: Type) -> Result<Value> {
    let (class, name, traits) = (from.class(), to.mysql_name(), to.traits);
    let misfit = |state| Error::new(state, format_args!("it does not fit {}", to.mysql_definition()));
    let check = |fits: bool| {
        fits.then_some(())
            .ok_or_else(|| misfit(state::NUMERIC_VALUE_OUT_OF_RANGE))
    };
    let converted = match (class, name) {
        _ if value == Raw::Null => return Ok(Value::Null),
        _ if let Some(zero) = zero_date(value, from, to).filter(|_| traits.takes_zero) => return Ok(zero),
        _ if zero_date(value, from, to).is_some() => return Err(misfit(state::TRUNCATED_VALUE)),
        (Class::Date | Class::Datetime, Name::Year) => {
            i64::from(chrono::Datelike::year(&Local::read(value, from.base)?.date())).into_value()?
        }
        _ if let Some((digits, places)) = to.fixed() => {
            let real = raw::float(raw(&convert(
                value,
                from,
                Class::Double.ty(),
                Strictness::Strict,
            )?))?;
            let unit = 10_f64.powi(places as i32);
            let rounded = real.floor() + ((real - real.floor()) * unit).round_ties_even() / unit;
            check(rounded.abs() < 10_f64.powi(digits as i32 - places as i32))?;
            convert(Raw::Real(rounded), Class::Double.ty(), to, Strictness::Strict)?
        }
        (Class::Text | Class::Binary, Name::Bit) => {
            let mut bytes = raw::bytes(value)?.iter();
            let bits = bytes.try_fold(0_i64, |bits, byte| {
                Some(bits.checked_mul(256)? + i64::from(*byte))
            });
            bits.ok_or_else(beyond_bigint)?.into_value()?
        }
        (Class::Text | Class::Binary, _) if to.class() == Class::Integer => {
            let text = format::string(value, from)?;
            let whole = decimal(Raw::Text(text.as_bytes()), Class::Text, Strictness::Strict)?.to_integer();
            whole.ok_or_else(beyond_bigint)?.into_value()?
        }
        (Class::Text | Class::Datetime, Name::Date) => {
            // MySQL rounds to seconds first.
            let time = time(value, from, Class::Date, Strictness::Strict)?;
            Local(time.0 + SECOND / 2).to_value(Base::Date)?
        }
        _ => convert(value, from, to, Strictness::Strict)?,
    };
    let limit = match name {
        _ if name.is_long() => (1_usize << name.bits()) - 1,
        _ => usize::from(traits.width),
    };
    match converted {
        Value::Integer(short @ 1..100) if name == Name::Year => temporal::full_year(short).into_value(),
        Value::Integer(0) if name == Name::Year && class.is_number() => Ok(converted),
        Value::Integer(integer) => {
            let (bits, integer) = (name.bits(), i128::from(integer));
            check(match name {
                _ if to.base == Base::Bool => (0..=1).contains(&integer),
                Name::Year => (1901..=2155).contains(&integer),
                Name::Bit => (0..1 << traits.width.min(64)).contains(&integer),
                _ if traits.is_unsigned => (0..1 << bits).contains(&integer),
                _ => (-1 << bits.saturating_sub(1)..1 << bits.saturating_sub(1)).contains(&integer),
            })?;
            cast::integer(Some(integer as i64), to.base)
        }
        Value::Real(real) => check(real >= 0.0 || !traits.is_unsigned).map(|()| converted),
        Value::Text(ref text) if name == Name::Decimal => {
            check(!text.starts_with('-') || !traits.is_unsigned)?;
            cast::store(raw(&converted), to)
        }
        Value::Text(ref text) if name == Name::Timestamp => {
            match ("1970-01-01 00:00:01".."2038-01-19 03:14:08").contains(&text.as_str()) {
                true => Ok(converted),
                false => Err(misfit(state::TRUNCATED_VALUE)),
            }
        }
        // A column of another dialect keeps to that one's rules.
        Value::Text(_) if traits.name.is_none() && to.class() == Class::Text => {
            let (text, utc) = (Base::Text.ty(), crate::Zone::default());
            cast::convert(raw(&converted), text, to, cast::Context::Assignment, &utc)
        }
        Value::Text(mut text) if name > Name::Enum => {
            let end = match name.is_long() {
                true => text.floor_char_boundary(limit),
                false => text.char_indices().nth(limit).map_or(text.len(), |it| it.0),
            };
            if text[end..].bytes().any(|byte| byte != b' ') {
                return Err(misfit(state::STRING_DATA_RIGHT_TRUNCATION));
            }
            text.truncate(match name {
                Name::Char => text.trim_end_matches(' ').len(),
                _ => end,
            });
            text.into_value()
        }
        Value::Blob(bytes) if bytes.len() > limit => Err(misfit(state::STRING_DATA_RIGHT_TRUNCATION)),
        Value::Blob(bytes) if name == Name::Binary => {
            let mut padded = bytes.to_vec();
            padded.resize(limit, 0);
            padded.into_value()
        }
        converted => Ok(converted),
    }
}

/// Rounds away the places beyond those of a type.
pub(crate) fn within_scale(number: Numeric, ty: Type) -> Numeric {
    match ty.places().filter(|places| *places < number.scale()) {
        Some(places) => number.rounded(places.into(), Rounding::Nearest),
        None => number,
    }
}
