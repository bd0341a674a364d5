//! Inline requests: a line of words, as typed into telnet or sent by a health check.

use bytes::Bytes;

/// Splits a line into words. Returns `None` if a quote is not closed at the end of a word.
pub(super) fn split(line: &[u8]) -> Option<Vec<Bytes>> {
    let (mut words, mut rest) = (Vec::new(), line.trim_ascii());
    while !rest.is_empty() {
        let is_plain = |byte: &u8| !byte.is_ascii_whitespace() && !b"\"'".contains(byte);
        let mut word = Vec::from_iter(rest.iter().copied().take_while(is_plain));
        rest = &rest[word.len()..];
        if let [quote @ (b'"' | b'\''), inside @ ..] = rest {
            rest = unquote(*quote, inside, &mut word)?;
        }
        words.push(word.into());
        rest = rest.trim_ascii_start();
    }
    Some(words)
}

/// Appends the quoted text to `word`, and returns what follows the closing quote.
fn unquote<'a>(quote: u8, mut rest: &'a [u8], word: &mut Vec<u8>) -> Option<&'a [u8]> {
    loop {
        let (byte, length) = match rest {
            [] => return None,
            [b'\\', escaped @ ..] if quote == b'"' => unescape(escaped)?,
            [b'\\', b'\'', ..] => (b'\'', 2),
            [byte, after @ ..] if *byte == quote => {
                return after.first().is_none_or(u8::is_ascii_whitespace).then_some(after);
            }
            [byte, ..] => (*byte, 1),
        };
        word.push(byte);
        rest = &rest[length..];
    }
}

/// Decodes what follows a backslash. The length includes the backslash.
fn unescape(escaped: &[u8]) -> Option<(u8, usize)> {
    let digit = |at: usize| char::from(*escaped.get(at)?).to_digit(16);
    Some(match (escaped.first()?, digit(1).zip(digit(2))) {
        (b'x', Some((high, low))) => ((high * 16 + low) as u8, 4),
        (b'n', _) => (b'\n', 2),
        (b'r', _) => (b'\r', 2),
        (b't', _) => (b'\t', 2),
        (b'a', _) => (7, 2),
        (b'b', _) => (8, 2),
        (other, _) => (*other, 2),
    })
}
