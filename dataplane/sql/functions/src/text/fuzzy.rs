//! Distances between texts. Unlike sqlean's, they take all of Unicode, and count characters.

use crate::{Call, Error, Result};
use rusqlite::types::Value;
use std::borrow::Cow;

/// LIMIT: the product of the two lengths. A comparison cannot be interrupted.
const CELLS_MAX: usize = 4_000_000;

fn pair<'a>(call: &Call<'a>) -> Result<[Cow<'a, str>; 2]> {
    let texts = [call.text(0)?, call.text(1)?];
    let [a, b] = texts.each_ref().map(|text| text.chars().count());
    if a.max(1).saturating_mul(b.max(1)) > CELLS_MAX {
        return Err(Error::refused(format_args!(
            "the product of the lengths of its texts can be at most {CELLS_MAX}"
        )));
    }
    call.work(2 * a * b)?;
    call.hold((a + 2) * (b + 2) * size_of::<usize>())?;
    Ok(texts)
}

pub(super) fn distance(call: &Call<'_>, measure: fn(&str, &str) -> usize) -> Result<Value> {
    let [a, b] = pair(call)?;
    Ok(Value::Integer(measure(&a, &b) as i64))
}

/// -1 if the lengths differ.
pub(super) fn hamming(call: &Call<'_>) -> Result<Value> {
    Ok(strsim::hamming(&call.text(0)?, &call.text(1)?)
        .map_or(-1, |it| it as i64)
        .into())
}

/// sqlean's variant, which differs from that of `strsim`. Half a swap counts too, and so do up to three
/// characters of a common prefix, even for dissimilar texts.
pub(super) fn jaro_winkler(call: &Call<'_>) -> Result<Value> {
    let [a, b] = pair(call)?.map(|text| Vec::from_iter(text.chars()));
    let window = (a.len().max(b.len()) / 2).saturating_sub(1);
    let mut is_taken = vec![false; b.len()];
    let mut takes = |at: usize| {
        let mut near = at.saturating_sub(window)..b.len().min(at + window + 1);
        near.find(|it| !is_taken[*it] && b[*it] == a[at])
            .inspect(|it| is_taken[*it] = true)
            .is_some()
    };
    let common = Vec::from_iter((0..a.len()).filter(|at| takes(*at)).map(|at| a[at]));
    if common.is_empty() {
        return Ok(f64::from(a == b).into());
    }
    let in_order = b.iter().zip(is_taken).filter(|(_, is_taken)| *is_taken);
    let swapped = in_order.zip(&common).filter(|((b, _), a)| a != b).count() as f64 / 2.0;
    let count = common.len() as f64;
    let jaro = (count / a.len() as f64 + count / b.len() as f64 + (count - swapped) / count) / 3.0;
    let prefix = a.iter().zip(&b).take(3).take_while(|(a, b)| a == b).count();
    Ok((jaro + 0.1 * prefix as f64 * (1.0 - jaro)).into())
}

/// The American Soundex code.
pub(super) fn soundex(call: &Call<'_>) -> Result<Value> {
    const DIGITS: &[u8; 26] = b"01230120022455012623010202";
    let digit = |letter: u8| {
        *DIGITS
            .get(usize::from(letter.wrapping_sub(b'A')))
            .unwrap_or(&b'0')
    };
    let text = call.text(0)?.to_ascii_uppercase();
    if !text.is_ascii() {
        return Err(Error::refused("its text must be ASCII; apply unaccent() first"));
    }
    let letters = text.as_bytes();
    let mut code = Vec::from_iter(letters.first().copied());
    for (at, letter) in letters.iter().enumerate().skip(1) {
        let before = if at > 1 && matches!(letters[at - 1], b'H' | b'W') {
            at - 2
        } else {
            at - 1
        };
        let is_repeated = digit(*letter) == digit(letters[before]);
        code.extend(Some(digit(*letter)).filter(|it| *it != b'0' && !is_repeated));
    }
    code.resize(if code.is_empty() { 0 } else { 4 }, b'0');
    Ok(String::from_utf8_lossy(&code).into_owned().into())
}
