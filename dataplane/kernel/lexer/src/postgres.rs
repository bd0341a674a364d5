//! The tokens in which PostgreSQL's rules differ from SQLite's.

use crate::is_of_word;
use std::ops::Range;

/// The byte range of each token, and whether it is white space or a comment.
pub fn tokens(text: &str) -> impl Iterator<Item = (Range<usize>, bool)> {
    let mut end = 0;
    std::iter::from_fn(move || {
        let (length, is_blank) = token(&text[end..])?;
        end += length;
        Some((end - length..end, is_blank))
    })
}

/// The length of the first token by PostgreSQL's rules, and whether it is white space or a comment. A token
/// that is not closed takes the rest, and the parser reports it.
pub fn token(text: &str) -> Option<(usize, bool)> {
    let bytes = text.as_bytes();
    let length = match bytes {
        [b'/', b'*', ..] => {
            let (mut depth, mut at) = (1, 2);
            while depth > 0 && at < bytes.len() {
                (depth, at) = match bytes[at..] {
                    [b'/', b'*', ..] => (depth + 1, at + 2),
                    [b'*', b'/', ..] => (depth - 1, at + 2),
                    _ => (depth, at + 1),
                };
            }
            return Some((at, depth == 0));
        }
        [b'e' | b'E', b'\'', ..] => escaped_length(&bytes[1..]).map(|length| length + 1),
        [b'$', rest @ ..] if !rest.first().is_some_and(u8::is_ascii_digit) => {
            let tag = rest
                .iter()
                .take_while(|byte| is_of_word(**byte) && **byte != b'$')
                .count();
            match text.get(..tag + 2).filter(|opening| opening.ends_with('$')) {
                Some(opening) => text[opening.len()..]
                    .find(opening)
                    .map(|at| at + 2 * opening.len()),
                None => Some(1),
            }
        }
        [b'[' | b'`', ..] => Some(1),
        _ => return crate::first(bytes).map(|token| (token.length, token.is_blank())),
    };
    Some((length.unwrap_or(text.len()), false))
}

/// The length of a string in which a backslash escapes the next character.
pub fn escaped_length(text: &[u8]) -> Option<usize> {
    let mut at = 1;
    loop {
        at += text.get(at..)?.iter().position(|byte| b"'\\".contains(byte))?;
        if text[at] == b'\'' && text.get(at + 1) != Some(&b'\'') {
            return Some(at + 1);
        }
        at += 2;
    }
}
