//! Reads the lines and the statements of a dump, and notices if it was cut short.

use super::statement::Statement;
use super::{Scan, Shell};
use crate::cli::input::Decoded;
use anyhow::{Context, ensure};
use std::io::{BufRead, Read};

/// LIMIT: one statement, or one row of a COPY. The largest value fits, even in hexadecimal digits.
const BYTES_MAX: usize = 128 << 20;

/// How a line at the start of a dump begins, and the line at its end that it promises.
const BRACKETS: [(&str, &str); 4] = [
    (
        "-- Dumped by pg_dump version",
        "-- PostgreSQL database dump complete",
    ),
    ("-- Server version\t", "-- Dump completed"),
    ("/*!40111 SET @OLD_SQL_NOTES", "/*!40111 SET SQL_NOTES"),
    (
        "/*M!100616 SET @OLD_NOTE_VERBOSITY",
        "/*M!100616 SET NOTE_VERBOSITY",
    ),
];

/// The line after the rows of a COPY.
const END_OF_ROWS: &[u8] = b"\\.";

/// Converts a line to UTF-8.
pub(super) type Decoder = Box<dyn Fn(&[u8]) -> Vec<u8>>;

pub(super) struct Lines {
    input: Decoded<'static>,
    /// The number of the last line that was read.
    number: u64,
    /// Whether the file was saved with CR LF. Otherwise a CR before an LF is a part of a string.
    has_crlf: bool,
    /// What follows the last statement on its line.
    rest: Vec<u8>,
    /// The lines of [`BRACKETS`] that must still come.
    promised: Vec<&'static str>,
    /// Whether rows of a COPY come next.
    has_rows: bool,
    pub(super) decoder: Option<Decoder>,
}

pub(super) fn truncated(how: impl std::fmt::Display) -> String {
    format!("the dump is truncated: {how}\nhelp: make or copy the dump again")
}

impl Lines {
    pub(super) fn new(input: Decoded<'static>) -> Lines {
        Lines {
            input,
            number: 0,
            has_crlf: false,
            rest: Vec::new(),
            promised: Vec::new(),
            has_rows: false,
            decoder: None,
        }
    }

    /// The next line, which always ends with an LF.
    fn next_line(&mut self) -> anyhow::Result<Option<Vec<u8>>> {
        let mut line = Vec::new();
        if (&mut self.input)
            .take(BYTES_MAX as u64)
            .read_until(b'\n', &mut line)?
            == 0
        {
            return Ok(None);
        }
        self.number += 1;
        ensure!(
            line.len() < BYTES_MAX,
            "line {} has more than {} MiB",
            self.number,
            BYTES_MAX >> 20
        );
        line.pop_if(|last| *last == b'\n');
        self.has_crlf |= self.number == 1 && line.ends_with(b"\r");
        line.pop_if(|last| self.has_crlf && *last == b'\r');
        line.push(b'\n');
        Ok(Some(match &self.decoder {
            Some(decode) => decode(&line),
            None => line,
        }))
    }

    /// The next row of the COPY that was just read.
    pub(super) fn next_row(&mut self) -> anyhow::Result<Option<Vec<u8>>> {
        if !self.has_rows {
            return Ok(None);
        }
        let line = self
            .next_line()?
            .with_context(|| truncated("it ends within the rows of a COPY"))?;
        self.has_rows = !matches!(line.strip_prefix(END_OF_ROWS), Some(b"\n" | b"\r\n"));
        Ok(self.has_rows.then_some(line))
    }

    pub(super) fn next_statement(&mut self, shell: &mut impl Shell) -> anyhow::Result<Option<Statement>> {
        let mut text = std::mem::take(&mut self.rest);
        while self.next_row()?.is_some() {}
        let mut start = self.number;
        loop {
            match shell
                .scan(&text)
                .with_context(|| format!("line {}", self.number))?
            {
                Scan::Blank => text.clear(),
                Scan::Open => ensure!(
                    text.len() < BYTES_MAX,
                    "the statement of line {start} has more than {} MiB, or a quote is not closed",
                    BYTES_MAX >> 20
                ),
                Scan::Ends(delimiter) => {
                    self.rest = text.split_off(delimiter.end);
                    text.truncate(delimiter.start);
                    let statement = shell.statement(text, self).at_line(start);
                    self.has_rows = statement.has_rows;
                    return Ok(Some(statement));
                }
            }
            let Some(line) = self.next_line()? else {
                ensure!(
                    text.is_empty(),
                    truncated(format_args!("the statement of line {start} does not end"))
                );
                return match self.promised.first() {
                    Some(end) => Err(anyhow::anyhow!(truncated(format_args!(
                        "it lacks the line \"{end}\""
                    )))),
                    None => Ok(None),
                };
            };
            if text.is_empty() {
                start = self.number;
                self.follow_brackets(&line);
                if let Some(command) = shell.command(&line).with_context(|| format!("line {start}"))? {
                    return Ok(Some(command.at_line(start)));
                }
            }
            text.extend(line);
        }
    }

    fn follow_brackets(&mut self, line: &[u8]) {
        let opened = BRACKETS
            .iter()
            .filter(|(start, _)| line.starts_with(start.as_bytes()));
        self.promised.extend(opened.map(|(_, end)| end));
        if let Some(closed) = self
            .promised
            .iter()
            .position(|end| line.starts_with(end.as_bytes()))
        {
            self.promised.remove(closed);
        }
    }
}
