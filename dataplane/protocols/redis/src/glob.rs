//! Redis's patterns: `*`, `?`, `[a-c]`, `[^a]` and `\`. Unlike SQLite's `GLOB`, they match bytes.

use crate::error::Error;

/// LIMIT: a match can cost the pattern's length times the text's.
const PATTERN_BYTES_MAX: usize = 1024;

/// Refuses a pattern that is too long.
pub(crate) fn check(pattern: &[u8]) -> Result<&[u8], Error> {
    match pattern.len() <= PATTERN_BYTES_MAX {
        true => Ok(pattern),
        false => Err(Error::new(format!(
            "a pattern is longer than {PATTERN_BYTES_MAX} bytes"
        ))),
    }
}

pub(crate) fn matches(mut pattern: &[u8], mut text: &[u8]) -> bool {
    // Only the latest star ever needs to take more bytes.
    let mut retry = None;
    while let [byte, rest @ ..] = text {
        if let [b'*', after @ ..] = pattern {
            (pattern, retry) = (after, Some((pattern, rest)));
        } else if let Some(next) = step(pattern, *byte).map(|after| (after, rest)).or(retry) {
            (pattern, text) = next;
        } else {
            return false;
        }
    }
    pattern.iter().all(|byte| *byte == b'*')
}

/// Returns bytes that every match contains.
pub(crate) fn literal(pattern: &[u8]) -> &[u8] {
    let simple = pattern
        .split(|byte| b"[\\".contains(byte))
        .next()
        .unwrap_or_default();
    simple
        .split(|byte| b"*?".contains(byte))
        .max_by_key(|part| part.len())
        .unwrap_or_default()
}

/// Returns the rest of the pattern if its first item matches `byte`.
fn step(pattern: &[u8], byte: u8) -> Option<&[u8]> {
    let (is_match, rest) = match pattern {
        [] => return None,
        [b'?', rest @ ..] => (true, rest),
        [b'[', b'^', rest @ ..] => {
            let (is_member, rest) = class(rest, byte);
            (!is_member, rest)
        }
        [b'[', rest @ ..] => class(rest, byte),
        [b'\\', literal, rest @ ..] | [literal, rest @ ..] => (*literal == byte, rest),
    };
    is_match.then_some(rest)
}

fn class(mut pattern: &[u8], byte: u8) -> (bool, &[u8]) {
    let mut is_member = false;
    loop {
        let (a, b, rest) = match pattern {
            [] => return (is_member, pattern),
            [b']', rest @ ..] => return (is_member, rest),
            [b'\\', one, rest @ ..] => (one, one, rest),
            [a, b'-', b, rest @ ..] => (a, b, rest),
            [one, rest @ ..] => (one, one, rest),
        };
        is_member |= (a.min(b)..=a.max(b)).contains(&&byte);
        pattern = rest;
    }
}
