//! MySQL's text of a value.

use super::convert::{ZERO, within_scale};
use super::{Class, Name};
use crate::numeric::{Numeric, Rounding};
use crate::time::{Local, SECOND};
use crate::{Base, Raw, Result, Type, Zone, raw};
use std::borrow::Cow;

/// The significant digits that MySQL shows of a `float`.
const FLOAT_DIGITS: usize = 6;

/// Within an expression, a longer double gets an exponent.
const DOUBLE_CHARS_MAX: usize = 22;

/// The bytes that a client gets for a value that is not NULL.
pub fn text<'a>(value: Raw<'a>, ty: Type) -> Result<Cow<'a, [u8]>> {
    Ok(match (ty.class(), ty.traits.name) {
        (Class::Binary, _) => raw::bytes(value)?.into(),
        (Class::Other, _) if let Raw::Blob(bytes) = value => bytes.into(),
        (Class::Double, _) => real(value, ty, usize::MAX)?.into_bytes().into(),
        (_, Some(Name::Bit)) => {
            let length = usize::from(ty.traits.width).div_ceil(8).clamp(1, 8);
            raw::integer(value)?.to_be_bytes()[8 - length..].to_vec().into()
        }
        _ => match string(value, ty)? {
            Cow::Borrowed(text) => text.as_bytes().into(),
            Cow::Owned(text) => text.into_bytes().into(),
        },
    })
}

/// The text to which an expression converts a value that is not NULL.
pub(crate) fn string<'a>(value: Raw<'a>, ty: Type) -> Result<Cow<'a, str>> {
    Ok(match ty.class() {
        Class::Integer if ty.traits.name == Some(Name::Year) => format!("{:04}", raw::integer(value)?).into(),
        Class::Integer => raw::integer(value)?.to_string().into(),
        Class::Decimal => within_scale(Numeric::read(value)?, ty).to_string().into(),
        Class::Double => real(value, ty, DOUBLE_CHARS_MAX)?.into(),
        Class::Date if super::is_zero_date(value) => ZERO[..10].into(),
        Class::Datetime if super::is_zero_date(value) => match ty.places() {
            Some(places @ 1..) => format!("{ZERO}.{}", "0".repeat(places as usize)).into(),
            _ => ZERO.into(),
        },
        Class::Date | Class::Datetime | Class::Time => time(Local::read(value, ty.base)?, ty).into(),
        Class::Binary => raw::utf8(raw::bytes(value)?)?.into(),
        _ => crate::text::output(value, ty, &Zone::default())?,
    })
}

pub(crate) fn time(time: Local, ty: Type) -> String {
    let fraction = time.0.rem_euclid(SECOND);
    let whole = Local(time.0 - fraction).format(ty.base);
    match ty.places() {
        Some(places @ 1..) => format!("{whole}.{}", &format!("{fraction:06}")[..places as usize]),
        _ => whole,
    }
}

fn real(value: Raw<'_>, ty: Type, chars_max: usize) -> Result<String> {
    let mut real = raw::float(value)?;
    if !real.is_finite() {
        return Err(raw::mismatch(value, "double"));
    }
    if let Some((_, places)) = ty.fixed() {
        // Beyond the digits that tell a double from its neighbours, MySQL writes zeros.
        let shortest = Numeric::parse(&real.to_string())?;
        return Ok(match shortest.scale() <= places {
            true => shortest.rounded(places.into(), Rounding::Nearest).to_string(),
            false => format!("{real:.0$}", places as usize),
        });
    }
    if ty.base == Base::Float4 {
        real = format!("{real:.0$e}", FLOAT_DIGITS - 1).parse().unwrap_or(real);
    }
    let (plain, scientific) = (real.to_string(), format!("{real:e}"));
    let exponent = scientific.split_once('e').and_then(|it| it.1.parse::<i32>().ok());
    let is_plain = match exponent.unwrap_or(0) {
        ..-15 => false,
        15.. => plain.contains('.'),
        _ => plain.len() <= chars_max,
    };
    Ok(if is_plain { plain } else { scientific })
}
