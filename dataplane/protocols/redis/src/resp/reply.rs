//! A [`Reply`] and its two encodings.
//!
//! `redis-protocol` encodes the strings. Its aggregates are not used, because its maps and sets lose their
//! order, and it has no null array.

use crate::number;
use bytes::{BufMut, Bytes, BytesMut};
use redis_protocol::resp2::encode::extend_encode_borrowed;
use redis_protocol::resp2::types::BorrowedFrame;

/// What a command returns.
#[derive(Clone, Debug)]
pub(crate) enum Reply {
    Status(&'static str),
    /// A status that a script has made.
    Line(Bytes),
    /// The first word is the error's code.
    Error(String),
    Integer(i64),
    Boolean(bool),
    Double(f64),
    BigNumber(Bytes),
    /// A text with the name of its format.
    Verbatim([u8; 3], Bytes),
    Bulk(Bytes),
    Null,
    NullArray,
    Array(Vec<Reply>),
    Set(Vec<Reply>),
    Push(Vec<Reply>),
    Map(Vec<[Reply; 2]>),
    /// An array of pairs, which is flat in RESP2.
    Pairs(Vec<[Reply; 2]>),
    /// A map, which is an array of pairs in RESP2.
    Keyed(Vec<[Reply; 2]>),
    /// Several replies to one command.
    Several(Vec<Reply>),
}

/// The protocol version that a connection has chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Version {
    Resp2 = 2,
    Resp3 = 3,
}

impl Version {
    pub(crate) fn parse(word: &[u8]) -> Option<Version> {
        match word {
            b"2" => Some(Version::Resp2),
            b"3" => Some(Version::Resp3),
            _ => None,
        }
    }
}

impl Reply {
    pub(crate) const OK: Reply = Reply::Status("OK");

    pub(crate) fn text(text: impl Into<Bytes>) -> Reply {
        Reply::Bulk(text.into())
    }

    pub(crate) fn array(items: impl IntoIterator<Item: Into<Reply>>) -> Reply {
        Reply::Array(items.into_iter().map(Into::into).collect())
    }

    pub(crate) fn set(items: impl IntoIterator<Item: Into<Reply>>) -> Reply {
        Reply::Set(items.into_iter().map(Into::into).collect())
    }

    /// Whether `encoded` is a null in either version.
    pub(crate) fn is_null(encoded: &[u8]) -> bool {
        matches!(encoded, b"_\r\n" | b"$-1\r\n" | b"*-1\r\n")
    }

    /// The content of `encoded`, if that is a string.
    pub(crate) fn bulk_in(encoded: &[u8]) -> Option<Bytes> {
        let rest = encoded
            .strip_prefix(b"$")?
            .splitn(2, |byte| *byte == b'\n')
            .nth(1)?;
        rest.strip_suffix(b"\r\n").map(Bytes::copy_from_slice)
    }

    pub(crate) fn encode(&self, version: Version, output: &mut BytesMut) {
        use Version::{Resp2, Resp3};
        let aggregate = |output: &mut BytesMut, kind: u8, count: usize, items: &[Reply]| {
            put_header(output, kind, count);
            items.iter().for_each(|item| item.encode(version, output));
        };
        match (self, version) {
            (Reply::Status(text), _) => put(output, &BorrowedFrame::SimpleString(text.as_bytes())),
            // A message may quote the client, and a line break in it would start another reply.
            (Reply::Error(text), _) => put(
                output,
                &BorrowedFrame::Error(&text.replace(char::is_control, " ")),
            ),
            (Reply::Integer(integer), _) => put_header(output, b':', *integer),
            (Reply::Line(text), _) => put_foreign_line(output, b'+', text),
            (Reply::Boolean(flag), Resp2) => put_header(output, b':', u8::from(*flag)),
            (Reply::Boolean(flag), Resp3) => put_line(output, b'#', if *flag { "t" } else { "f" }),
            (Reply::BigNumber(digits), Resp3) => put_foreign_line(output, b'(', digits),
            (Reply::Verbatim(format, text), Resp3) => {
                put_header(output, b'=', text.len() + 4);
                output.extend([&format[..], b":", text, b"\r\n"].concat());
            }
            (Reply::Double(double), Resp2) => put_bulk(output, number::format_score(*double).as_bytes()),
            (Reply::Double(double), Resp3) => put_line(output, b',', &number::format_score(*double)),
            (Reply::Bulk(bytes) | Reply::BigNumber(bytes) | Reply::Verbatim(_, bytes), _) => {
                put_bulk(output, bytes)
            }
            (Reply::Null, Resp2) => put_header(output, b'$', -1),
            (Reply::NullArray, Resp2) => put_header(output, b'*', -1),
            (Reply::Null | Reply::NullArray, Resp3) => put_line(output, b'_', ""),
            (Reply::Set(items), Resp3) => aggregate(output, b'~', items.len(), items),
            (Reply::Push(items), Resp3) => aggregate(output, b'>', items.len(), items),
            (Reply::Array(items) | Reply::Set(items) | Reply::Push(items), _) => {
                aggregate(output, b'*', items.len(), items);
            }
            (Reply::Map(pairs) | Reply::Pairs(pairs), Resp2) => {
                aggregate(output, b'*', 2 * pairs.len(), pairs.as_flattened());
            }
            (Reply::Map(pairs) | Reply::Keyed(pairs), Resp3) => {
                aggregate(output, b'%', pairs.len(), pairs.as_flattened())
            }
            (Reply::Pairs(pairs), Resp3) | (Reply::Keyed(pairs), Resp2) => {
                put_header(output, b'*', pairs.len());
                pairs.iter().for_each(|pair| aggregate(output, b'*', 2, pair));
            }
            (Reply::Several(replies), _) => replies.iter().for_each(|reply| reply.encode(version, output)),
        }
    }
}

fn put(output: &mut BytesMut, frame: &BorrowedFrame<'_>) {
    extend_encode_borrowed(output, frame, false).expect("the buffer grows to fit the frame");
}

fn put_line(output: &mut BytesMut, kind: u8, text: &str) {
    output.put_u8(kind);
    output.put_slice(text.as_bytes());
    output.put_slice(b"\r\n");
}

/// Writes a script's text, in which a line break would start another reply.
fn put_foreign_line(output: &mut BytesMut, kind: u8, text: &[u8]) {
    output.put_u8(kind);
    output.extend(
        text.iter()
            .map(|byte| if b"\r\n".contains(byte) { b' ' } else { *byte }),
    );
    output.put_slice(b"\r\n");
}

pub(super) fn put_bulk(output: &mut BytesMut, bytes: &[u8]) {
    put(output, &BorrowedFrame::BulkString(bytes));
}

/// Writes a line such as `*3`.
pub(crate) fn put_header(output: &mut BytesMut, kind: u8, number: impl itoa::Integer) {
    put_line(output, kind, itoa::Buffer::new().format(number));
}

impl From<i64> for Reply {
    fn from(integer: i64) -> Reply {
        Reply::Integer(integer)
    }
}

impl From<usize> for Reply {
    fn from(count: usize) -> Reply {
        Reply::Integer(count as i64)
    }
}

impl From<bool> for Reply {
    fn from(flag: bool) -> Reply {
        Reply::Integer(flag.into())
    }
}

impl From<f64> for Reply {
    fn from(double: f64) -> Reply {
        Reply::Double(double)
    }
}

impl From<Bytes> for Reply {
    fn from(bytes: Bytes) -> Reply {
        Reply::Bulk(bytes)
    }
}

impl<T: Into<Reply>> From<Option<T>> for Reply {
    fn from(value: Option<T>) -> Reply {
        value.map_or(Reply::Null, Into::into)
    }
}
