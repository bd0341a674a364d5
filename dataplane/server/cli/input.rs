//! Reads scripts and other text files of any size, with the encodings and line ends of `orion_api::text`.

use anyhow::ensure;
use encoding_rs::{Encoding, UTF_8};
use encoding_rs_io::DecodeReaderBytesBuilder;
use orion_api::text;
use std::io::{self, BufRead, BufReader, Read};

/// Bytes that are read at once.
const READ_BYTES: usize = 256 << 10;

/// A stream that should be UTF-8, but has not been validated yet.
pub(super) type Decoded<'a> = BufReader<Box<dyn Read + 'a>>;

/// Transcodes `input` to UTF-8 and drops its byte order mark. An encoding that is detected from the first
/// bytes takes precedence over `named`.
pub(super) fn decoded<'a>(
    input: impl Read + 'a,
    named: Option<&'static Encoding>,
) -> io::Result<Decoded<'a>> {
    let mut raw: Decoded<'a> = BufReader::with_capacity(READ_BYTES, Box::new(input));
    let head = raw.fill_buf()?;
    if let Some((encoding, length)) = Encoding::for_bom(head)
        && encoding == UTF_8
    {
        raw.consume(length);
        return Ok(raw);
    }
    let shown = Some(text::encoding_of(head)?).filter(|shown| *shown != UTF_8);
    let Some(encoding) = shown.or(named).filter(|encoding| *encoding != UTF_8) else {
        return Ok(raw);
    };
    let decoder = DecodeReaderBytesBuilder::new()
        .encoding(Some(encoding))
        .strip_bom(true)
        .build(raw);
    Ok(BufReader::with_capacity(READ_BYTES, Box::new(decoder)))
}

/// The lines of an SQL script.
pub(super) struct Script<'a> {
    input: Decoded<'a>,
    line_end: u8,
    /// A dump of `sqlite3` contains text values as raw bytes, which need not be UTF-8.
    has_raw_bytes: bool,
}

impl<'a> Script<'a> {
    /// A script from a file or a pipe.
    pub(super) fn new(input: impl Read + 'a) -> io::Result<Script<'a>> {
        let mut input = decoded(input, None)?;
        let head = input.fill_buf()?;
        Ok(Script {
            line_end: if text::has_cr_line_ends(head) {
                b'\r'
            } else {
                b'\n'
            },
            has_raw_bytes: orion_plan::is_dump_of_sqlite3(head),
            input,
        })
    }

    /// A script from the command line.
    pub(super) fn of_text(text: &'a str) -> Script<'a> {
        Script {
            input: BufReader::new(Box::new(text.as_bytes())),
            line_end: b'\n',
            has_raw_bytes: false,
        }
    }

    /// The next line without its end. A CR before an LF stays, because it may be part of a string.
    pub(super) fn next_line(&mut self) -> anyhow::Result<Option<String>> {
        let mut line = Vec::new();
        if self.input.read_until(self.line_end, &mut line)? == 0 {
            return Ok(None);
        }
        line.pop_if(|last| *last == self.line_end);
        if self.has_raw_bytes {
            return Ok(Some(orion_plan::escape_bytes(&line)));
        }
        ensure!(
            !line.contains(&0),
            "the line has a zero byte, at which SQLite would stop reading"
        );
        let line = String::from_utf8(line);
        Ok(Some(line.map_err(|_| {
            anyhow::anyhow!("the line is not UTF-8\nhelp: save the file as UTF-8")
        })?))
    }

    /// Whether the next line can be read without waiting.
    pub(super) fn has_line_ready(&self) -> bool {
        self.input.buffer().contains(&self.line_end)
    }
}
