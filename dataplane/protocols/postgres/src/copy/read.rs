//! Splits the data of a COPY FROM into rows of values, wherever its messages end.

use super::SIGNATURE;
use crate::error::{Error, state};
use bytes::{Buf, Bytes, BytesMut};
use orion_sql_compiler::{Column, Copy, CopyFormat};

type Row = Vec<Option<Bytes>>;

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// A line with only this ends the data.
const END: &[u8] = b"\\.";

pub(crate) struct Rows<'a> {
    copy: &'a Copy,
    columns: &'a [Column],
    bytes_max: usize,
    input: BytesMut,
    /// How much of the input has no end of a line, and whether that much ends within quotes.
    scanned: (usize, bool),
    /// The rows so far, with the header.
    line: u64,
    has_started: bool,
    has_ended: bool,
}

fn malformed(message: impl Into<String>) -> Error {
    Error::new(state::BAD_COPY_FILE_FORMAT, message)
}

impl<'a> Rows<'a> {
    pub fn new(copy: &'a Copy, columns: &'a [Column], bytes_max: usize) -> Rows<'a> {
        Rows {
            copy,
            columns,
            bytes_max,
            input: BytesMut::new(),
            scanned: (0, false),
            line: 0,
            has_started: false,
            has_ended: false,
        }
    }

    pub fn push(&mut self, data: &[u8]) {
        self.input.extend_from_slice(data);
    }

    pub fn line(&self) -> u64 {
        self.line
    }

    /// Takes the next row, if it is complete. `is_done` says that no more data follows.
    pub fn next(&mut self, is_done: bool) -> Result<Option<Row>, Error> {
        let row = match self.copy.format {
            _ if self.has_ended => None,
            CopyFormat::Binary => self.binary_row()?,
            CopyFormat::Text | CopyFormat::Csv => self.text_row(is_done)?,
        };
        let (given, expected) = (row.as_ref().map(Vec::len), self.columns.len());
        match given {
            // PostgreSQL would ignore these rows.
            None if self.has_ended && !self.input.trim_ascii().is_empty() => {
                Err(malformed("the data goes on after its end marker"))
            }
            None if self.input.len() > self.bytes_max => {
                Err(malformed("a row is too long, or a quote is not closed"))
            }
            None if is_done
                && !self.has_ended
                && (!self.input.is_empty()
                    || (self.copy.format == CopyFormat::Binary && !self.has_started)) =>
            {
                Err(malformed("the data ends within a row, or a quote is not closed"))
            }
            Some(given) if given < expected => Err(malformed(format!(
                "missing data for column \"{}\"",
                self.columns[given].name
            ))),
            Some(given) if given > expected => Err(malformed("extra data after last expected column")),
            _ => {
                self.line += u64::from(row.is_some());
                Ok(row)
            }
        }
    }

    fn binary_row(&mut self) -> Result<Option<Row>, Error> {
        let mut rest = &self.input[..];
        if !self.has_started {
            let (Some(signature), Ok(flags), Ok(extension)) = (
                rest.split_off(..SIGNATURE.len()),
                rest.try_get_u32(),
                rest.try_get_u32(),
            ) else {
                return Ok(None);
            };
            if signature != SIGNATURE || flags >> 16 != 0 {
                return Err(malformed("COPY file signature not recognized"));
            }
            if rest.split_off(..extension as usize).is_none() {
                return Ok(None);
            }
            self.input.advance(self.input.len() - rest.len());
            self.has_started = true;
            return self.binary_row();
        }
        let Ok(count) = rest.try_get_i16() else {
            return Ok(None);
        };
        let mut ranges = Vec::new();
        for _ in 0..count {
            let start = self.input.len() - rest.len() + size_of::<i32>();
            match rest.try_get_i32().map(usize::try_from) {
                Ok(Ok(length)) if rest.split_off(..length).is_some() => {
                    ranges.push(Some(start..start + length))
                }
                Ok(Err(_)) => ranges.push(None),
                _ => return Ok(None),
            }
        }
        let data = self.input.split_to(self.input.len() - rest.len()).freeze();
        self.has_ended = count < 0;
        Ok((!self.has_ended).then(|| {
            ranges
                .into_iter()
                .map(|range| range.map(|range| data.slice(range)))
                .collect()
        }))
    }

    fn text_row(&mut self, is_done: bool) -> Result<Option<Row>, Error> {
        let Some(mut line) = self.take_line(is_done) else {
            return Ok(None);
        };
        // A spreadsheet writes the mark, and it is never part of the first value.
        if !std::mem::replace(&mut self.has_started, true) {
            line.advance(if line.starts_with(BYTE_ORDER_MARK) {
                BYTE_ORDER_MARK.len()
            } else {
                0
            });
            if self.copy.has_header {
                self.line += 1;
                return self.text_row(is_done);
            }
        }
        self.has_ended = line == END;
        Ok((!self.has_ended).then(|| {
            if self.copy.format == CopyFormat::Csv {
                self.csv_values(&line)
            } else {
                self.text_values(&line)
            }
        }))
    }

    /// Takes the next line without its end, which is LF, CR LF or CR.
    fn take_line(&mut self, is_done: bool) -> Option<Bytes> {
        let (quote, escape, is_csv) = (
            self.copy.quote,
            self.copy.escape,
            self.copy.format == CopyFormat::Csv,
        );
        let ((mut at, mut is_quoted), input) = (self.scanned, &self.input[..]);
        let end = loop {
            self.scanned = (at, is_quoted);
            let escapes = |byte: u8| {
                if is_csv {
                    is_quoted && byte == escape && escape != quote
                } else {
                    byte == b'\\'
                }
            };
            match input[at..] {
                [] if is_done && !is_quoted && at > 0 => break 0,
                [] => return None,
                [byte] if !is_done && (byte == b'\r' || escapes(byte)) => return None,
                [byte, next, ..] if escapes(byte) && (!is_csv || next == quote || next == escape) => at += 1,
                [byte, ..] if is_csv && byte == quote => is_quoted = !is_quoted,
                [b'\r', b'\n', ..] if !is_quoted => break 2,
                [b'\r' | b'\n', ..] if !is_quoted => break 1,
                _ => {}
            }
            at += 1;
        };
        self.scanned = (0, false);
        Some(self.input.split_to(at + end).freeze().slice(..at))
    }

    fn text_values(&self, line: &[u8]) -> Row {
        let (mut row, mut value, mut start, mut rest) = (Row::new(), Vec::new(), line, line);
        loop {
            match rest.split_off_first() {
                Some(b'\\') => value.extend(unescape(&mut rest)),
                Some(byte) if *byte != self.copy.delimiter => value.push(*byte),
                end => {
                    let written = &start[..start.len() - rest.len() - usize::from(end.is_some())];
                    row.push(
                        (written != self.copy.null.as_bytes()).then_some(std::mem::take(&mut value).into()),
                    );
                    start = rest;
                    if end.is_none() || row.len() > self.columns.len() {
                        return row;
                    }
                }
            }
        }
    }

    fn csv_values(&self, mut rest: &[u8]) -> Row {
        let Copy {
            quote,
            escape,
            delimiter,
            ..
        } = *self.copy;
        let (mut row, mut value, mut is_quoted, mut was_quoted) = (Row::new(), Vec::new(), false, false);
        loop {
            match rest.split_off_first().copied() {
                Some(byte)
                    if is_quoted
                        && byte == escape
                        && rest.first().is_some_and(|next| [quote, escape].contains(next)) =>
                {
                    value.extend(rest.split_off_first());
                }
                Some(byte) if byte == quote => (is_quoted, was_quoted) = (!is_quoted, true),
                Some(byte) if is_quoted || byte != delimiter => value.push(byte),
                end => {
                    let is_in = |names: &[String]| {
                        self.columns
                            .get(row.len())
                            .is_some_and(|column| names.contains(&column.name))
                    };
                    let may_be_null = if was_quoted {
                        is_in(&self.copy.force_null)
                    } else {
                        !is_in(&self.copy.force_not_null)
                    };
                    let is_null = may_be_null && value == self.copy.null.as_bytes();
                    row.push((!is_null).then_some(std::mem::take(&mut value).into()));
                    was_quoted = false;
                    if end.is_none() || row.len() > self.columns.len() {
                        return row;
                    }
                }
            }
        }
    }
}

/// Takes what follows a backslash.
fn unescape(rest: &mut &[u8]) -> Option<u8> {
    let number = |rest: &mut &[u8], radix: u32, most: usize| {
        let digits: Vec<u32> = rest
            .iter()
            .take(most)
            .map_while(|byte| char::from(*byte).to_digit(radix))
            .collect();
        *rest = &rest[digits.len()..];
        digits
            .into_iter()
            .reduce(|sum, digit| sum * radix + digit)
            .map(|code| code as u8)
    };
    if let Some(code) = number(rest, 8, 3) {
        return Some(code);
    }
    Some(match *rest.split_off_first()? {
        b'x' => number(rest, 16, 2).unwrap_or(b'x'),
        letter => super::write::ESCAPES
            .iter()
            .find(|it| it.1 == letter)
            .map_or(letter, |it| it.0),
    })
}
