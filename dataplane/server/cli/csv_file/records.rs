//! Splits the bytes of a CSV file into records, as RFC 4180 defines them.
//!
//! The `csv` crate reads past a stray quote, which merges rows, and does not report which fields were quoted.

use anyhow::bail;
use std::io::{self, BufRead};

const QUOTE_HELP: &str =
    "help: write a quote within quotes as \"\", or use --quotes off if quotes are ordinary text in this file";

/// The records of an input.
pub(super) struct Records<R> {
    input: R,
    dialect: Dialect,
    /// The line of the next byte.
    line: u64,
}

/// How a file separates and quotes its fields.
#[derive(Clone, Copy, Debug)]
pub(super) struct Dialect {
    pub(super) separator: u8,
    pub(super) has_quotes: bool,
    /// Spaces after a separator belong to the separator, as in `id, name`.
    pub(super) is_padded: bool,
}

/// A row whose fields are not validated yet. A blank line has one empty field.
pub(super) struct Record {
    /// The line in which it begins.
    pub(super) line: u64,
    pub(super) fields: Vec<Field<Vec<u8>>>,
}

/// A field without its quotes.
#[derive(Clone, Debug, Default)]
pub(in crate::cli) struct Field<Text = String> {
    pub(in crate::cli) text: Text,
    pub(in crate::cli) was_quoted: bool,
}

impl Record {
    /// Whether the line has nothing but separators and white space.
    pub(super) fn is_empty(&self) -> bool {
        let is_empty = |field: &Field<Vec<u8>>| !field.was_quoted && field.text.trim_ascii().is_empty();
        self.fields.iter().all(is_empty)
    }

    /// Whether the record has several lines, each of which would be a whole row if quotes were text.
    pub(super) fn may_be_several(&self, separator: u8) -> bool {
        let is_line_end = |byte: &u8| b"\r\n".contains(byte);
        let texts = || self.fields.iter().map(|field| field.text.as_slice());
        if self.fields.len() == 1 || !texts().any(|text| text.iter().any(is_line_end)) {
            return false;
        }
        let joined = Vec::from_iter(texts()).join(&separator);
        let mut lines = joined.split(is_line_end).filter(|line| !line.is_empty());
        let is_row = |line: &[u8]| line.split(|byte| *byte == separator).count() == self.fields.len();
        lines.clone().count() > 1 && lines.all(is_row)
    }
}

impl<R: BufRead> Records<R> {
    /// `input` begins in line `line` of its file.
    pub(super) fn new(input: R, dialect: Dialect, line: u64) -> Records<R> {
        Records { input, dialect, line }
    }

    pub(super) fn read(&mut self) -> anyhow::Result<Option<Record>> {
        if self.input.fill_buf()?.is_empty() {
            return Ok(None);
        }
        let (line, separator) = (self.line, self.dialect.separator);
        let mut fields = Vec::new();
        loop {
            while self.dialect.is_padded && !fields.is_empty() && self.take(b' ')? {}
            let (opened, mut text) = (self.line, Vec::new());
            let was_quoted = self.dialect.has_quotes && self.take(b'"')?;
            if was_quoted {
                self.read_quoted(&mut text)?;
            }
            let quoted_bytes = text.len();
            let end = self.copy_until([separator, b'\r', b'\n'], &mut text)?;
            if was_quoted && !text.split_off(quoted_bytes).trim_ascii().is_empty() {
                bail!(
                    "line {opened} opens a quote, and text follows the quote that closes it in line {}\n{QUOTE_HELP}",
                    self.line
                );
            }
            fields.push(Field { text, was_quoted });
            match end {
                Some(byte) if byte == separator => continue,
                Some(b'\r') => self.finish_line_end()?,
                _ => self.line += 1,
            }
            return Ok(Some(Record { line, fields }));
        }
    }

    /// Reads up to the closing quote, and consumes it.
    fn read_quoted(&mut self, text: &mut Vec<u8>) -> anyhow::Result<()> {
        let opened = self.line;
        loop {
            match self.copy_until(*b"\"\r\n", text)? {
                None => bail!("line {opened} opens a quote that is never closed\n{QUOTE_HELP}"),
                Some(b'"') if !self.take(b'"')? => return Ok(()),
                Some(byte) => {
                    let is_counted = byte == b'"' || (byte == b'\n' && text.ends_with(b"\r"));
                    self.line += u64::from(!is_counted);
                    text.push(byte);
                }
            }
        }
    }

    /// Consumes the rest of a line end that began with CR. Python on Windows often writes CR CR LF.
    fn finish_line_end(&mut self) -> io::Result<()> {
        let mut returns = 1;
        while self.take(b'\r')? {
            returns += 1;
        }
        self.line += if self.take(b'\n')? { 1 } else { returns };
        Ok(())
    }

    /// Appends the bytes before the next of `stops` to `text`, and consumes and returns that stop.
    fn copy_until(&mut self, stops: [u8; 3], text: &mut Vec<u8>) -> io::Result<Option<u8>> {
        loop {
            let buffer = self.input.fill_buf()?;
            let length = memchr::memchr3(stops[0], stops[1], stops[2], buffer).unwrap_or(buffer.len());
            let stop = buffer.get(length).copied();
            text.extend_from_slice(&buffer[..length]);
            self.input.consume(length + usize::from(stop.is_some()));
            if stop.is_some() || length == 0 {
                return Ok(stop);
            }
        }
    }

    /// Consumes the next byte if it is `byte`.
    fn take(&mut self, byte: u8) -> io::Result<bool> {
        let is_next = self.input.fill_buf()?.first() == Some(&byte);
        self.input.consume(usize::from(is_next));
        Ok(is_next)
    }
}
