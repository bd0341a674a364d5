//! Splits a client's bytes into requests.
//!
//! The decoder of `redis-protocol` recurses into nested arrays, and starts over whenever its input is
//! incomplete. So [`Parser`] first checks the lengths as they arrive, and gives the decoder only a complete,
//! flat array.

use super::inline;
use super::reply::{put_bulk, put_header};
use crate::number;
use bytes::{Bytes, BytesMut};
use redis_protocol::resp2::decode::decode_range;
use redis_protocol::resp2::types::RangeFrame;

/// LIMIT: the words of one request.
const WORDS_MAX: usize = 1 << 20;

/// LIMIT: the length of an inline request, as in Redis.
const INLINE_BYTES_MAX: usize = 64 << 10;

/// More than any line with a length takes.
const HEADER_BYTES_MAX: usize = 24;

/// A command's name and arguments.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Request {
    /// Empty for a blank line, which gets no reply.
    pub words: Vec<Bytes>,
    /// How many bytes of the input it took.
    pub length: usize,
}

impl Request {
    /// The memory that the parsed request occupies.
    pub(crate) fn memory(&self) -> usize {
        size_of::<Request>() + self.length + size_of_val(&self.words[..])
    }
}

/// Why the input is not RESP.
#[derive(Debug, PartialEq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum Malformed {
    #[error("invalid length of an array or a string")]
    Length,
    #[error("expected '$', got '{}'", .0.escape_ascii())]
    NotAString(u8),
    #[error("a string does not end where its length says")]
    Unterminated,
    #[error("a command is larger than the limit of {0} bytes")]
    TooLarge(usize),
    #[error("a command has more than {WORDS_MAX} arguments")]
    TooManyWords,
    #[error("unbalanced quotes in an inline command")]
    Quotes,
}

/// Remembers how much of an incomplete request has been checked.
#[derive(Debug, Default)]
pub struct Parser {
    checked: usize,
    words_left: usize,
}

impl Parser {
    /// Returns the request at the start of `input` if it is complete. The caller then removes it.
    pub fn parse(&mut self, input: &[u8], bytes_max: usize) -> Result<Option<Request>, Malformed> {
        let request = match input.first() {
            None => None,
            Some(b'*') => self.array(input, bytes_max)?,
            Some(_) => self.line(input)?,
        };
        Ok(request.inspect(|_| *self = Parser::default()))
    }

    /// Removes the first request from a body that has arrived completely.
    pub(crate) fn take(body: &mut &[u8]) -> Result<Request, Malformed> {
        let request = Parser::default()
            .parse(body, usize::MAX)?
            .ok_or(Malformed::Unterminated)?;
        *body = &body[request.length..];
        Ok(request)
    }

    fn array(&mut self, input: &[u8], bytes_max: usize) -> Result<Option<Request>, Malformed> {
        if self.checked == 0 {
            let Some((count, length)) = header(input)? else {
                return Ok(None);
            };
            if count <= 0 {
                return Ok(Some(Request {
                    words: Vec::new(),
                    length,
                }));
            }
            if count > WORDS_MAX as i64 {
                return Err(Malformed::TooManyWords);
            }
            (self.checked, self.words_left) = (length, count as usize);
        }
        while self.words_left > 0 {
            let rest = &input[self.checked..];
            if let Some(other) = rest.first().filter(|first| **first != b'$') {
                return Err(Malformed::NotAString(*other));
            }
            let Some((bytes, length)) = header(rest)? else {
                return Ok(None);
            };
            let bytes = usize::try_from(bytes).map_err(|_| Malformed::Length)?;
            let end = bytes.saturating_add(self.checked + length + 2);
            if end > bytes_max {
                return Err(Malformed::TooLarge(bytes_max));
            }
            match input.get(end - 2..end) {
                None => return Ok(None),
                Some(b"\r\n") => (self.checked, self.words_left) = (end, self.words_left - 1),
                Some(_) => return Err(Malformed::Unterminated),
            }
        }
        decode(&input[..self.checked]).map(Some).ok_or(Malformed::Length)
    }

    fn line(&mut self, input: &[u8]) -> Result<Option<Request>, Malformed> {
        let input = &input[..input.len().min(INLINE_BYTES_MAX)];
        match input[self.checked..].iter().position(|byte| *byte == b'\n') {
            Some(position) => {
                let length = self.checked + position + 1;
                let words = inline::split(&input[..length]).ok_or(Malformed::Quotes)?;
                Ok(Some(Request { words, length }))
            }
            None if input.len() == INLINE_BYTES_MAX => Err(Malformed::TooLarge(INLINE_BYTES_MAX)),
            None => {
                self.checked = input.len();
                Ok(None)
            }
        }
    }
}

/// Reads a line such as `$5`. Returns its number and its own length.
fn header(input: &[u8]) -> Result<Option<(i64, usize)>, Malformed> {
    let Some(end) = input
        .iter()
        .take(HEADER_BYTES_MAX)
        .position(|byte| *byte == b'\n')
    else {
        return (input.len() < HEADER_BYTES_MAX)
            .then_some(None)
            .ok_or(Malformed::Length);
    };
    let number = input[1..end].strip_suffix(b"\r").and_then(number::integer);
    Ok(Some((number.ok_or(Malformed::Length)?, end + 1)))
}

fn decode(input: &[u8]) -> Option<Request> {
    let (RangeFrame::Array(frames), length) = decode_range(input).ok()?? else {
        return None;
    };
    // A copy, so that a word which is kept does not keep the whole read buffer.
    let bytes = Bytes::copy_from_slice(input);
    let word = |frame| match frame {
        RangeFrame::BulkString((start, end)) => Some(bytes.slice(start..end)),
        _ => None,
    };
    let words = frames.into_iter().map(word).collect::<Option<_>>()?;
    Some(Request { words, length })
}

/// Encodes a request.
pub(crate) fn put_request(output: &mut BytesMut, words: &[impl AsRef<[u8]>]) {
    put_header(output, b'*', words.len());
    for word in words {
        put_bulk(output, word.as_ref());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::RngExt;

    const REQUESTS: [&[u8]; 2] = [
        b"*3\r\n$3\r\nSET\r\n$0\r\n\r\n$3\r\n\r\n\xff\r\n",
        b"SET  '' \"\\r\\n\\xff\"\r\n",
    ];

    fn bytewise(input: &[u8]) -> Result<Option<Request>, Malformed> {
        let mut parser = Parser::default();
        (0..=input.len())
            .find_map(|end| parser.parse(&input[..end], 100).transpose())
            .transpose()
    }

    #[test]
    fn a_request_may_arrive_byte_by_byte() {
        for input in REQUESTS {
            let request = bytewise(input).unwrap().unwrap();
            assert_eq!(request.words, [&b"SET"[..], b"", b"\r\n\xff"]);
            assert_eq!(request.length, input.len());
        }
    }

    #[test]
    fn damaged_input_has_one_result_however_it_arrives() {
        let (mut rng, rounds) = orion_testkit::seed::seeded(5000);
        for _ in 0..rounds {
            let mut input = REQUESTS[rng.random_range(0..2)].to_vec();
            for _ in 0..rng.random_range(1..4) {
                let at = rng.random_range(0..input.len());
                input[at] = b"*$\r\n-019\"'\\x"[rng.random_range(0..12)];
            }
            assert_eq!(bytewise(&input), Parser::default().parse(&input, 100));
        }
    }
}
