//! MySQL's functions that write a value in another form: digests, bases, addresses and quotes.

use crate::functions::{Call, Function, lax, strict};
use crate::mysql::{Class, convert, format};
use crate::numeric::{Numeric, Rounding};
use crate::raw::{IntoValue, raw};
use crate::{Error, Result, Value, text};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use sha1::Sha1;
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};
use std::net::Ipv4Addr;
use uuid::Uuid;

const BASE64_LINE_BYTES: usize = 57;
const CRC32_POLYNOMIAL: u32 = 0xedb8_8320;

pub(in crate::functions) static FUNCTIONS: &[Function] = &[
    strict("_my_crc32 bytea -> int8", |call| {
        let shift = |rest: u32, _| rest >> 1 ^ ((rest & 1) * CRC32_POLYNOMIAL);
        let rest = call
            .bytes(0)?
            .iter()
            .fold(u32::MAX, |rest, byte| (0..8).fold(rest ^ u32::from(*byte), shift));
        i64::from(!rest).into_value()
    }),
    strict("_my_sha1 bytea -> text", |call| {
        text::hex(&Sha1::digest(call.bytes(0)?)).into_value()
    }),
    strict("_my_sha2 bytea int8 -> text", |call| {
        let bytes = call.bytes(0)?;
        match call.integer(1)? {
            224 => text::hex(&Sha224::digest(bytes)).into_value(),
            0 | 256 => text::hex(&Sha256::digest(bytes)).into_value(),
            384 => text::hex(&Sha384::digest(bytes)).into_value(),
            512 => text::hex(&Sha512::digest(bytes)).into_value(),
            _ => invalid(call, "sha2"),
        }
    }),
    strict("_my_to_base64 bytea -> text", |call| {
        let lines = call
            .bytes(0)?
            .chunks(BASE64_LINE_BYTES)
            .map(|line| Ok(BASE64_STANDARD.encode(line)));
        text::enclosed("", lines, "\n", "").into_value()
    }),
    strict("_my_from_base64 bytea -> bytea", |call| {
        let letters = Vec::from_iter(
            call.bytes(0)?
                .iter()
                .copied()
                .filter(|byte| !byte.is_ascii_whitespace()),
        );
        BASE64_STANDARD.decode(letters).ok().into_value()
    }),
    strict("_my_conv text int8 int8 -> text", conv),
    strict("_my__shift_right int8 int8 -> int8", |call| {
        let count = u32::try_from(call.integer(1)?).unwrap_or(u32::MAX);
        call.integer(0)?
            .cast_unsigned()
            .unbounded_shr(count)
            .cast_signed()
            .into_value()
    }),
    strict("_my_bit_count int8 -> int8", |call| {
        i64::from(call.integer(0)?.count_ones()).into_value()
    }),
    strict("_my_ascii bytea -> int8", |call| {
        call.bytes(0)?
            .first()
            .map_or(0, |byte| i64::from(*byte))
            .into_value()
    }),
    strict("_my_ord text -> int8", |call| {
        let text = call.text(0)?;
        text[..text.ceil_char_boundary(1)]
            .bytes()
            .fold(0, |code, byte| code << 8 | i64::from(byte))
            .into_value()
    }),
    lax("_my_char int8 ... -> bytea", |call| {
        let mut bytes = Vec::new();
        for index in (0..call.arguments.len()).filter(|index| call.has(*index)) {
            let code = call.integer(index)? as u32;
            bytes.extend(&code.to_be_bytes()[(code.leading_zeros() as usize / 8).min(3)..]);
        }
        bytes.into_value()
    }),
    lax("_my_quote text -> text", |call| match call.has(0) {
        true => format!(
            "'{}'",
            call.text(0)?
                .replace('\\', r"\\")
                .replace('\'', r"\'")
                .replace('\x1a', r"\Z")
        )
        .into_value(),
        false => "NULL".into_value(),
    }),
    strict("_my_format any int8 -> text", grouped),
    strict("_my_inet_aton text -> int8", |call| {
        let address = call
            .text(0)?
            .parse::<Ipv4Addr>()
            .map_err(|_| Error::unsupported("an address without four plain numbers"))?;
        i64::from(address.to_bits()).into_value()
    }),
    strict("_my_inet_ntoa int8 -> text", |call| {
        match u32::try_from(call.integer(0)?) {
            Ok(bits) => Ipv4Addr::from_bits(bits).to_string().into_value(),
            Err(_) => invalid(call, "inet_ntoa"),
        }
    }),
    // With a true flag, the parts of the time are in reverse order.
    strict("_my_uuid_to_bin text int8 -> bytea", |call| {
        let bytes = Uuid::try_parse(call.text(0)?)
            .map_err(|_| Error::invalid_argument("uuid_to_bin() needs a UUID"))?
            .into_bytes();
        match call.integer(1)? {
            0 => bytes.to_vec().into_value(),
            _ => [&bytes[6..8], &bytes[4..6], &bytes[..4], &bytes[8..]]
                .concat()
                .into_value(),
        }
    }),
    strict("_my_bin_to_uuid bytea int8 -> text", |call| {
        let bytes = match (call.bytes(0)?, call.integer(1)?) {
            (bytes, flag) if flag != 0 && bytes.len() > 8 => {
                [&bytes[4..8], &bytes[2..4], &bytes[..2], &bytes[8..]].concat()
            }
            (bytes, _) => bytes.to_vec(),
        };
        Uuid::from_slice(&bytes)
            .map_err(|_| Error::invalid_argument("bin_to_uuid() needs 16 bytes"))?
            .to_string()
            .into_value()
    }),
];

/// NULL, unless the statement writes.
fn invalid(call: &Call<'_>, name: &str) -> Result<Value> {
    call.strictness
        .warn(|| Error::invalid_argument(format_args!("Incorrect arguments to {name}")))
        .map(|()| Value::Null)
}

/// A negative base makes the number signed.
fn conv(call: &Call<'_>) -> Result<Value> {
    let (text, from, to) = (call.text(0)?, call.integer(1)?, call.integer(2)?);
    let (Ok(from_base @ 2..=36), Ok(to_base @ 2..=36), false) = (
        u32::try_from(from.unsigned_abs()),
        u32::try_from(to.unsigned_abs()),
        text.is_empty(),
    ) else {
        return Ok(Value::Null);
    };
    let text = text.trim_ascii_start();
    let mut digits = text
        .strip_prefix(['+', '-'])
        .unwrap_or(text)
        .chars()
        .map_while(|letter| letter.to_digit(from_base));
    let size = digits.try_fold(0_u64, |size, digit| {
        size.checked_mul(from_base.into())?.checked_add(digit.into())
    });
    let size = size
        .filter(|size| from > 0 || i64::try_from(*size).is_ok())
        .ok_or_else(|| Error::unsupported("CONV of a number beyond 64 bits"))?;
    let bits = if text.starts_with('-') {
        size.wrapping_neg()
    } else {
        size
    };
    let is_negative = to < 0 && bits.cast_signed() < 0;
    let first = if is_negative { bits.wrapping_neg() } else { bits };
    let rests = std::iter::successors(Some(first), |rest| {
        Some(rest / u64::from(to_base)).filter(|rest| *rest > 0)
    });
    let digits = rests.filter_map(|rest| char::from_digit((rest % u64::from(to_base)) as u32, to_base));
    let reversed = String::from_iter(digits.chain(is_negative.then_some('-')));
    String::from_iter(reversed.to_ascii_uppercase().chars().rev()).into_value()
}

/// FORMAT, which rounds a number and puts commas between its thousands.
fn grouped(call: &Call<'_>) -> Result<Value> {
    let (value, from, places) = (call.arguments[0], call.types[0], call.integer(1)?.clamp(0, 30));
    let number = match from.class() {
        Class::Integer | Class::Decimal => Numeric::parse(&format::string(value, from.plain())?)?,
        _ => {
            let real = crate::raw::float(raw(&convert(value, from, Class::Double.ty(), call.strictness)?))?;
            Numeric::parse(&super::numbers::rounded(real, places, f64::round_ties_even)?.to_string())?
        }
    };
    let text = number.rounded(places, Rounding::Nearest).to_string();
    let (mut text, start) = (text.clone(), usize::from(text.starts_with('-')));
    for at in (start + 1..=text.find('.').unwrap_or(text.len()))
        .rev()
        .step_by(3)
        .skip(1)
    {
        text.insert(at, ',');
    }
    text.into_value()
}
