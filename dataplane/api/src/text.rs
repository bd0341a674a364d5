//! Decodes text files as people save them.
//!
//! Editors and shells on Windows write a byte order mark or UTF-16, and some tools end lines with a lone CR.
//! A legacy code page cannot be told from the bytes, so such a file is refused, with the line that shows it.

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};
use std::io;
use std::path::Path;

/// Why bytes are not a text that can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TextError {
    /// A line has bytes that are not valid.
    #[error("line {0} is not UTF-8; save the file with the encoding UTF-8")]
    NotUtf8(usize),
    /// It begins like UTF-16 and is not valid.
    #[error("it is not valid UTF-16; save the file with the encoding UTF-8")]
    NotUtf16,
    /// It begins with the byte order mark of UTF-32.
    #[error("it is UTF-32; save the file with the encoding UTF-8")]
    Utf32,
}

impl From<TextError> for io::Error {
    fn from(error: TextError) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, error)
    }
}

/// The encoding that the first bytes of a file show. UTF-16 without a mark is known by its zero bytes.
pub fn encoding_of(head: &[u8]) -> Result<&'static Encoding, TextError> {
    match head {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Err(TextError::Utf32),
        [0xff, 0xfe, ..] | [1..=0xff, 0, 1..=0xff, 0, ..] => Ok(UTF_16LE),
        [0xfe, 0xff, ..] | [0, 1..=0xff, 0, 1..=0xff, ..] => Ok(UTF_16BE),
        _ => Ok(UTF_8),
    }
}

/// Whether the lines of a text that begins so end with a lone CR.
///
/// A script may also have a CR inside a string, which must stay. So the first line must end that way, and
/// most of the others.
pub fn has_cr_line_ends(head: &[u8]) -> bool {
    let is_lone = |at: usize| head[at] == b'\r' && head.get(at + 1) != Some(&b'\n');
    let first = head.iter().position(|byte| b"\r\n".contains(byte));
    let feeds = head.iter().filter(|byte| **byte == b'\n').count();
    first.is_some_and(is_lone) && (0..head.len()).filter(|at| is_lone(*at)).count() > feeds
}

/// The bytes as UTF-8 without a byte order mark. Those of a UTF-8 file are not checked.
pub fn transcode(bytes: &[u8]) -> Result<Vec<u8>, TextError> {
    let encoding = encoding_of(bytes)?;
    if encoding == UTF_8 {
        return Ok(bytes
            .strip_prefix("\u{feff}".as_bytes())
            .unwrap_or(bytes)
            .to_vec());
    }
    match encoding.decode_with_bom_removal(bytes) {
        (text, false) => Ok(text.into_owned().into_bytes()),
        (_, true) => Err(TextError::NotUtf16),
    }
}

/// The text of a configuration, manifest or key, with LF at the end of every line.
pub fn decode(bytes: &[u8]) -> Result<String, TextError> {
    let with_line_feeds = |text: &str| text.replace("\r\n", "\n").replace('\r', "\n");
    let bytes = transcode(bytes)?;
    str::from_utf8(&bytes).map(with_line_feeds).map_err(|error| {
        let before = with_line_feeds(&String::from_utf8_lossy(&bytes[..error.valid_up_to()]));
        TextError::NotUtf8(before.matches('\n').count() + 1)
    })
}

/// Reads a file and [`decode`]s it.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    Ok(decode(&std::fs::read(path)?)?)
}

/// Puts an apostrophe before text that a spreadsheet could evaluate as a formula.
pub fn for_spreadsheet(text: &str) -> String {
    let visible = text.trim_start_matches(|c: char| c.is_whitespace() || c.is_control());
    match visible.starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']) || text.starts_with(['\t', '\r'])
    {
        true => format!("'{text}"),
        false => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_usual_encoding_and_line_end_gives_the_same_text() {
        let text = "# für alle\nkey: 😀\n";
        for end in ["\n", "\r\n", "\r"] {
            for mark in ["", "\u{feff}"] {
                let saved = format!("{mark}{}", text.replace('\n', end));
                let wide = |bytes: fn(u16) -> [u8; 2]| Vec::from_iter(saved.encode_utf16().flat_map(bytes));
                for bytes in [
                    saved.clone().into(),
                    wide(u16::to_le_bytes),
                    wide(u16::to_be_bytes),
                ] {
                    assert_eq!(decode(&bytes).as_deref(), Ok(text), "{bytes:?}");
                }
            }
        }
    }

    #[test]
    fn other_encodings_are_refused_with_the_cause() {
        assert_eq!(decode(b"a\rb\r\nf\xfcr\n"), Err(TextError::NotUtf8(3)));
        assert_eq!(decode(b"\xff\xfea\0b"), Err(TextError::NotUtf16));
        assert_eq!(decode(b"\xff\xfe\0\0a\0\0\0"), Err(TextError::Utf32));
    }

    #[test]
    fn a_carriage_return_in_a_string_is_no_line_end() {
        assert!(has_cr_line_ends(b"-- a comment\rSELECT 1;\r\n-- the end\r"));
        for script in [
            "SELECT 'a\rb';\n",
            "SELECT 1;\r\n",
            "SELECT\n'\r\r\r'",
            "SELECT 1",
        ] {
            assert!(!has_cr_line_ends(script.as_bytes()), "{script:?}");
        }
    }
}
