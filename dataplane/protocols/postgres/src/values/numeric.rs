//! PostgreSQL's `numeric`. Its binary format has four 16-bit fields (the number of digits, the weight of the
//! first one, the sign and the number of decimal places), followed by digits in base 10,000.

use bytes::{Buf, BufMut, BytesMut};
use orion_api::Value;

const POSITIVE: u16 = 0;
const NEGATIVE: u16 = 0x4000;

/// The decimal digits in one digit of the format.
const WIDTH: usize = 4;

/// LIMIT: the decimal digits on each side of the point. A few bytes could otherwise stand for 100 KB of text.
const PLACES_MAX: usize = 400;

/// Converts a decimal number. One with more digits than a float keeps stays text, so a TEXT column stores it
/// exactly.
pub(super) fn value(decimal: &str) -> Option<Value> {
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

/// Appends a decimal number that has no exponent.
pub(super) fn encode(decimal: &str, out: &mut BytesMut) {
    let magnitude = decimal.trim_start_matches('-');
    let (whole, fraction) = magnitude.split_once('.').unwrap_or((magnitude, ""));
    let (left, right) = (
        whole.len().next_multiple_of(WIDTH),
        fraction.len().next_multiple_of(WIDTH),
    );
    let padded = format!("{whole:0>left$}{fraction:0<right$}");
    let digit = |chunk: &[u8]| {
        chunk
            .iter()
            .fold(0, |sum, byte| sum * 10 + u16::from(byte - b'0'))
    };
    let digits: Vec<u16> = padded.as_bytes().chunks(WIDTH).map(digit).collect();
    let first = digits.iter().position(|digit| *digit != 0).unwrap_or(0);
    let end = digits
        .iter()
        .rposition(|digit| *digit != 0)
        .map_or(0, |last| last + 1);
    out.put_u16((end - first) as u16);
    out.put_i16((left / WIDTH) as i16 - 1 - first as i16);
    out.put_u16(if decimal.starts_with('-') {
        NEGATIVE
    } else {
        POSITIVE
    });
    out.put_u16(fraction.len() as u16);
    digits[first..end].iter().for_each(|digit| out.put_u16(*digit));
}

/// Returns the number as decimal text, or `None` if it is malformed or not finite.
pub(super) fn decode(mut bytes: &[u8]) -> Option<String> {
    let mut field = || bytes.try_get_u16().ok();
    let (count, weight, sign, places) = (
        field()?,
        i32::from(field()?.cast_signed()),
        field()?,
        usize::from(field()?),
    );
    let digits: Vec<u16> = (0..count)
        .map(|_| field().filter(|digit| *digit < 10_000))
        .collect::<Option<_>>()?;
    if !matches!(sign, POSITIVE | NEGATIVE) || places > PLACES_MAX || weight > (PLACES_MAX / WIDTH) as i32 {
        return None;
    }
    let digit = |index: i32| {
        let digit = usize::try_from(index).ok().and_then(|index| digits.get(index));
        format!("{:0WIDTH$}", digit.unwrap_or(&0))
    };
    let whole: String = (0..=weight).map(digit).collect();
    let fraction: String = (weight + 1..).take(places.div_ceil(WIDTH)).map(digit).collect();
    let (sign, point) = (
        if sign == NEGATIVE { "-" } else { "" },
        if places > 0 { "." } else { "" },
    );
    Some(format!(
        "{sign}{:0>1}{point}{}",
        whole.trim_start_matches('0'),
        &fraction[..places]
    ))
}
