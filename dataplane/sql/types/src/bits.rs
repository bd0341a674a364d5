//! The types `bit` and `bit varying`. Their working form is a text of zeros and ones.

use crate::cast::Context;
use crate::{Base, Error, Result, Type, state};

pub(crate) fn parse(text: &str) -> Result<String> {
    let digits = match text.split_at_checked(1) {
        Some(("b" | "B", digits)) => Some(digits.to_owned()),
        Some(("x" | "X", digits)) => digits
            .chars()
            .map(|digit| Some(format!("{:04b}", digit.to_digit(16)?)))
            .collect(),
        _ => Some(text.to_owned()),
    };
    let digits = digits.filter(|digits| digits.bytes().all(|digit| matches!(digit, b'0' | b'1')));
    digits.ok_or_else(|| Error::invalid_input("bit", text))
}

/// The binary format has the number of bits, and then the bits from the highest of each byte on.
pub(crate) fn from_binary(bytes: &[u8]) -> Option<String> {
    let (count, bits) = bytes.split_first_chunk()?;
    let count = u32::from_be_bytes(*count) as usize;
    let digit = |place: usize| char::from(b'0' + (bits[place / 8] >> (7 - place % 8) & 1));
    (bits.len() == count.div_ceil(8)).then(|| (0..count).map(digit).collect())
}

pub(crate) fn to_binary(digits: &str, out: &mut Vec<u8>) {
    out.extend((digits.len() as u32).to_be_bytes());
    let byte = |digits: &[u8]| {
        digits
            .iter()
            .enumerate()
            .map(|(place, digit)| (digit & 1) << (7 - place))
            .sum::<u8>()
    };
    out.extend(digits.as_bytes().chunks(8).map(byte));
}

/// Applies the length of a type. Only an explicit cast cuts or pads.
pub(crate) fn fit(mut digits: String, ty: Type, context: Context) -> Result<String> {
    let length = ty.modifier as usize;
    let wanted = if ty.base == Base::Bit {
        length
    } else {
        length.min(digits.len())
    };
    if digits.len() != wanted && context != Context::Explicit {
        let state = match ty.base {
            Base::Bit => state::STRING_DATA_LENGTH_MISMATCH,
            _ => state::STRING_DATA_RIGHT_TRUNCATION,
        };
        let message = format_args!(
            "bit string length {} does not match type {}",
            digits.len(),
            ty.sql_name()
        );
        return Err(Error::new(state, message));
    }
    orion_heap::reserve(wanted);
    digits.extend(std::iter::repeat_n('0', wanted.saturating_sub(digits.len())));
    digits.truncate(wanted);
    Ok(digits)
}
