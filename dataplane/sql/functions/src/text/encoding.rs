//! Bytes as text: `hex`, `base32`, `base64`, `base85` and `url`.

use crate::{Call, Error, Result};
use data_encoding::{BASE32, BASE64, HEXLOWER_PERMISSIVE};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode, percent_encode};
use rusqlite::types::Value;

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

fn unknown(call: &Call<'_>) -> Error {
    call.mismatch(1, "'hex', 'base32', 'base64', 'base85' or 'url'")
}

pub(super) fn encode(call: &Call<'_>) -> Result<Value> {
    let bytes = call.bytes(0)?;
    call.hold(3 * bytes.len())?;
    Ok(Value::Text(match &*call.text(1)? {
        "hex" => HEXLOWER_PERMISSIVE.encode(&bytes),
        "base32" => BASE32.encode(&bytes),
        "base64" => BASE64.encode(&bytes),
        "base85" => to_base85(&bytes),
        "url" => percent_encode(&bytes, RESERVED).to_string(),
        _ => return Err(unknown(call)),
    }))
}

pub(super) fn decode(call: &Call<'_>) -> Result<Value> {
    let (text, format) = (call.bytes(0)?, call.text(1)?);
    call.hold(4 * text.len())?;
    let bytes = match &*format {
        "hex" => HEXLOWER_PERMISSIVE.decode(&text).ok(),
        "base32" => BASE32.decode(&text).ok(),
        "base64" => BASE64.decode(&text).ok(),
        "base85" => from_base85(&text),
        "url" => from_url(&text),
        _ => return Err(unknown(call)),
    };
    bytes
        .map(Value::Blob)
        .ok_or_else(|| call.mismatch(0, &format!("valid {format}")))
}

/// Adobe's Ascii85, without delimiters.
fn to_base85(bytes: &[u8]) -> String {
    let mut text = String::new();
    for group in bytes.chunks(4) {
        let number = u32::from_be_bytes(std::array::from_fn(|at| group.get(at).copied().unwrap_or(0)));
        let digits = (0..5)
            .rev()
            .map(|power| char::from(b'!' + (number / 85_u32.pow(power) % 85) as u8));
        match group {
            [0, 0, 0, 0] => text.push('z'),
            _ => text.extend(digits.take(group.len() + 1)),
        }
    }
    text
}

fn from_base85(mut text: &[u8]) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    while !text.is_empty() {
        let group = match text.split_off(..if text[0] == b'z' { 1 } else { text.len().min(5) })? {
            b"z" => b"!!!!!",
            [_] => return None,
            group => group,
        };
        let number = group
            .iter()
            .chain(b"uuu")
            .take(5)
            .try_fold(0_u32, |number, digit| {
                let digit = digit.checked_sub(b'!').filter(|it| *it < 85)?;
                number.checked_mul(85)?.checked_add(digit.into())
            })?;
        bytes.extend(&number.to_be_bytes()[..group.len() - 1]);
    }
    Some(bytes)
}

fn from_url(text: &[u8]) -> Option<Vec<u8>> {
    let mut escapes = text.split(|byte| *byte == b'%').skip(1);
    let is_valid = escapes.all(|rest| rest.len() >= 2 && rest[..2].iter().all(u8::is_ascii_hexdigit));
    let spaced = Vec::from_iter(text.iter().map(|byte| if *byte == b'+' { b' ' } else { *byte }));
    is_valid.then(|| percent_decode(&spaced).collect())
}
