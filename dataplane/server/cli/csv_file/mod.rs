//! Reads CSV files as spreadsheets save them, for `.import` and `orion db import`.
//!
//! Every field is text, and every row must have as many fields as the first. Anything else is an error that
//! names the line, because a guess would put values into the wrong columns.

mod records;
mod sample;

use super::input::{Decoded, decoded};
use super::output::warn;
use anyhow::{Context, bail, ensure};
use clap::builder::BoolishValueParser;
use encoding_rs::Encoding;
use orion_sqlite::sql::quoted;
use records::{Dialect, Record, Records};
use sample::{SAMPLE_BYTES, Sample};
use std::collections::HashSet;
use std::fs::File;
use std::io::{self, BufRead, Chain, Cursor, Read};
use std::path::Path;

pub(super) use records::Field;

/// How spreadsheets label a row of totals.
const TOTALS: [&str; 6] = ["total", "totals", "grand total", "sum", "summe", "gesamt"];

/// How to read a CSV file.
#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args)]
pub(super) struct CsvOptions {
    /// CSV only: the character between fields, or "tab". By default a comma, semicolon, tab or | is detected.
    #[arg(long, value_parser = parse_separator)]
    pub(super) separator: Option<u8>,
    /// CSV only: the number of lines to skip at the start of the file, such as a title.
    #[arg(long, default_value_t = 0, value_name = "LINES")]
    skip: u64,
    /// CSV only: the file's encoding, such as windows-1252. UTF-8 and UTF-16 need no option.
    #[arg(long, value_parser = parse_encoding)]
    encoding: Option<&'static Encoding>,
    /// CSV only: whether the first row has the names of the columns. Needed only if that is unclear.
    #[arg(long, value_name = "on|off", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    header: Option<bool>,
    /// CSV only: whether quotes enclose fields. With "off" they are ordinary text, as in many TSV files.
    #[arg(long, value_name = "on|off", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    quotes: Option<bool>,
}

pub(super) fn parse_separator(text: &str) -> Result<u8, &'static str> {
    match text.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        [byte] if !b"\"\r\n".contains(byte) => Ok(*byte),
        _ => Err("it must be one ASCII character, or \"tab\""),
    }
}

fn parse_encoding(label: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label_no_replacement(label.as_bytes())
        .ok_or("unknown encoding; use a name such as windows-1252 or shift_jis")
}

/// The rows of a CSV file.
pub(super) struct CsvFile {
    records: Records<Chain<Cursor<Vec<u8>>, Decoded<'static>>>,
    options: CsvOptions,
    sample: Sample,
    /// The fields of the first row, without white space around them.
    names: Vec<String>,
    /// A row that was read, but not returned yet.
    ahead: Option<Record>,
    /// The number of empty rows before `ahead` that were not returned yet.
    empty_rows: u64,
    line: u64,
    has_warned_of_quotes: bool,
    /// Whether the last row began with a word such as "Total".
    was_total: bool,
}

impl CsvFile {
    /// Opens a file, which must have a row.
    pub(super) fn open(path: &Path, options: &CsvOptions) -> anyhow::Result<CsvFile> {
        let mut input = decoded(File::open(path)?, options.encoding)?;
        for _ in 0..options.skip {
            skip_line(&mut input)?;
        }
        let mut start = Vec::new();
        input.by_ref().take(SAMPLE_BYTES).read_to_end(&mut start)?;
        // Excel's way to name the separator.
        let named = match start[..] {
            [b's', b'e', b'p', b'=', separator, b'\r' | b'\n', ..] => Some(separator),
            _ => None,
        };
        start.drain(..named.map_or(0, |_| "sep=;".len()));
        let read = |separator| {
            let dialect = Dialect {
                separator,
                has_quotes: options.quotes != Some(false),
                is_padded: false,
            };
            Sample::read(&start, dialect, options.skip + 1)
        };
        let extension = path.extension().unwrap_or_default().to_ascii_lowercase();
        let sample = match options.separator.or(named) {
            Some(separator) => read(separator),
            None if (extension == "tsv" || extension == "tab") && read(b'\t').splits_first_row() => {
                read(b'\t')
            }
            None => Sample::detect(read)?,
        };
        let mut records = Records::new(Cursor::new(start).chain(input), sample.dialect, options.skip + 1);
        let first = loop {
            let record = records.read()?.context("the file is empty")?;
            if !record.is_empty() {
                break record;
            }
        };
        let name = |field: &Field<Vec<u8>>| Ok(text_of(field.text.clone(), first.line)?.trim().to_owned());
        Ok(CsvFile {
            records,
            options: options.clone(),
            sample,
            names: first.fields.iter().map(name).collect::<anyhow::Result<_>>()?,
            empty_rows: 0,
            line: first.line,
            ahead: Some(first),
            has_warned_of_quotes: false,
            was_total: false,
        })
    }

    /// The line in which the last row began.
    pub(super) fn line(&self) -> u64 {
        self.line
    }

    /// The number of fields in each row.
    pub(super) fn width(&self) -> usize {
        self.names.len()
    }

    /// Consumes the header, and returns the statement that creates a table with a TEXT column for each of
    /// its fields, as `sqlite3` does.
    pub(super) fn create_table(&mut self, table: &str) -> anyhow::Result<String> {
        if let (None, Some(line)) = (self.options.header, self.sample.line_below_title()) {
            bail!(
                "line {} looks like a title, and line {line} like the header\nhelp: use --skip {} to skip the \
                 lines above the header, or --header on if the first row is the header",
                self.line,
                line - 1
            );
        }
        self.warn_of_labels(usize::from(self.options.header != Some(false)));
        let names = match self.options.header {
            Some(false) => unique_names(&vec![String::new(); self.width()]),
            _ => self.next_row().map(|_| unique_names(&self.names))?,
        };
        let columns = Vec::from_iter(names.iter().map(|name| format!("{} TEXT", quoted(name))));
        Ok(format!("CREATE TABLE {} ({})", quoted(table), columns.join(", ")))
    }

    /// Consumes the header if there is one, and returns for each field the index of its column in `columns`.
    /// A field without a name in the header may have no column.
    pub(super) fn match_columns(&mut self, columns: &[&str]) -> anyhow::Result<Vec<Option<usize>>> {
        let find = |name: &str| {
            let exact = columns
                .iter()
                .position(|column| column.eq_ignore_ascii_case(name));
            let position = |form: fn(&str) -> String| {
                let name = Some(form(name)).filter(|name| !name.is_empty())?;
                columns.iter().position(|column| form(column) == name)
            };
            let loosely = || position(|name| name.trim().to_lowercase());
            // A spreadsheet's "First Name" is the column first_name.
            let by_words = || position(|name| name.to_lowercase().replace([' ', '_', '-'], ""));
            exact.or_else(loosely).or_else(by_words)
        };
        let names = unique_names(&self.names);
        let found = Vec::from_iter(names.iter().map(|name| find(name)));
        let is_named = |field: &usize| !self.names[*field].is_empty();
        let (known, unknown): (Vec<_>, Vec<_>) = (0..self.width())
            .filter(is_named)
            .partition(|field| found[*field].is_some());
        let has_header = self.options.header.unwrap_or(!known.is_empty());
        if self.options.header.is_none()
            && !unknown.is_empty()
            && let Some(line) = self.sample.later_line_of_names(|name| find(name).is_some())
        {
            bail!(
                "line {line} looks like the header\nhelp: use --skip {} to skip the lines above it, or --header \
                 off if the file has no header",
                line - 1
            );
        }
        if !has_header {
            ensure!(
                self.width() == columns.len(),
                "line {} is not a header and has {} fields, but the table has {} columns\nhelp: name the \
                 columns in a header, use --skip to skip a title, or --separator to set the separator",
                self.line,
                self.width(),
                columns.len()
            );
            self.warn_of_labels(0);
            return Ok((0..columns.len()).map(Some).collect());
        }
        if let Some(field) = unknown.first() {
            bail!(
                "the header names the column {:?}, but the table has only {}\nhelp: correct the header, or use \
                 --header off if the first row is data; with --skip {} the columns are filled in their order",
                names[*field],
                columns.join(", "),
                self.line
            );
        }
        let mut taken = HashSet::new();
        if let Some(column) = found.iter().flatten().find(|column| !taken.insert(**column)) {
            bail!("the header names the column {:?} twice", columns[*column]);
        }
        self.warn_of_labels(1);
        self.next_row().map(|_| found)
    }

    /// Warns if the data, which follows `header_rows` rows, begins with what may be a header or units.
    fn warn_of_labels(&self, header_rows: usize) {
        if let (None, Some(line)) = (self.options.header, self.sample.line_of_labels(header_rows)) {
            warn(&format!(
                "line {line} is imported as data, but has text where later rows have numbers\nhelp: if it is \
                 the header, use --skip; if it has units, remove it"
            ));
        }
    }

    /// The next row.
    pub(super) fn next_row(&mut self) -> anyhow::Result<Option<Vec<Field>>> {
        if self.ahead.is_none() {
            self.read_ahead()?;
        }
        if self.empty_rows > 0 {
            (self.empty_rows, self.line) = (self.empty_rows - 1, self.line + 1);
            return Ok(Some(vec![Field::default(); self.width()]));
        }
        let Some(record) = self.ahead.take() else {
            return Ok(None);
        };
        let (line, width) = (record.line, self.width());
        self.line = line;
        ensure!(
            record.fields.len() == width,
            "line {line} has {} fields, but the first row has {width}\nhelp: use --skip to skip \
             lines above the header, or --separator to set the separator",
            record.fields.len()
        );
        self.check_quotes(&record)?;
        let label = record.fields[0].text.trim_ascii();
        let label = label.strip_suffix(b":").unwrap_or(label);
        self.was_total = width > 1
            && TOTALS
                .iter()
                .any(|word| label.eq_ignore_ascii_case(word.as_bytes()));
        let decode = |Field { text, was_quoted }| text_of(text, line).map(|text| Field { text, was_quoted });
        record
            .fields
            .into_iter()
            .map(decode)
            .collect::<anyhow::Result<_>>()
            .map(Some)
    }

    /// Reads up to the next row that has a value. Spreadsheets write empty rows below their data, so an empty
    /// row counts only if a value follows it. A blank line is a row only in a file of one column.
    fn read_ahead(&mut self) -> anyhow::Result<()> {
        let has_one_column = self.width() == 1;
        while let Some(record) = self.records.read()? {
            if !has_one_column && record.fields.len() == 1 && record.is_empty() {
                continue;
            }
            if record
                .fields
                .iter()
                .any(|field| field.was_quoted || !field.text.is_empty())
            {
                self.ahead = Some(record);
                return Ok(());
            }
            self.empty_rows += 1;
        }
        if std::mem::take(&mut self.was_total) {
            warn(&format!(
                "line {} is imported as data, but looks like a row of totals",
                self.line
            ));
        }
        let skipped = std::mem::take(&mut self.empty_rows);
        if skipped > 0 {
            warn(&format!(
                "empty rows at the end of the file were skipped: {skipped}"
            ));
        }
        Ok(())
    }

    /// Two stray quotes can form a valid field that swallows the rows between them. Files with commas or
    /// semicolons follow RFC 4180, so that reading stands for them. Other files often know no quoting.
    fn check_quotes(&mut self, record: &Record) -> anyhow::Result<()> {
        let separator = self.sample.dialect.separator;
        if self.options.quotes.is_some() || self.has_warned_of_quotes || !record.may_be_several(separator) {
            return Ok(());
        }
        let message = format!(
            "a quote in line {} joins several lines that each look like a row\nhelp: use --quotes off if \
             quotes are ordinary text in this file, or --quotes on if the lines are one value",
            record.line
        );
        // A cell that is only a quote, as a ditto mark is, leaves this shape.
        let has_lone_quote = |field: &Field<Vec<u8>>| {
            matches!(field.text[..], [b'\r' | b'\n', ..]) && field.text.ends_with(&[separator])
        };
        ensure!(
            b",;".contains(&separator) && !record.fields.iter().any(has_lone_quote),
            message
        );
        warn(&message);
        self.has_warned_of_quotes = true;
        Ok(())
    }
}

fn text_of(bytes: Vec<u8>, line: u64) -> anyhow::Result<String> {
    ensure!(
        !bytes.contains(&0),
        "line {line} has a zero byte, so this is not a CSV file"
    );
    let not_utf8 =
        || format!("line {line} is not UTF-8\nhelp: set the encoding, as in --encoding windows-1252");
    String::from_utf8(bytes).ok().with_context(not_utf8)
}

fn skip_line(input: &mut impl BufRead) -> io::Result<()> {
    let end = input
        .bytes()
        .find(|byte| byte.as_ref().map_or(true, |byte| b"\r\n".contains(byte)));
    if end.transpose()? == Some(b'\r') && input.fill_buf()?.starts_with(b"\n") {
        input.consume(1);
    }
    Ok(())
}

/// A different name for each field of a header. Empty and repeated names get the number of their column.
fn unique_names(header: &[String]) -> Vec<String> {
    let mut taken = HashSet::<_>::from_iter(header.iter().map(|name| name.to_ascii_lowercase()));
    let mut seen = HashSet::new();
    let unique = |(number, name): (usize, &String)| {
        if !name.is_empty() && seen.insert(name.to_ascii_lowercase()) {
            return name.clone();
        }
        let mut name = if name.is_empty() { "column" } else { name }.to_owned();
        loop {
            name = format!("{name}_{number}");
            if taken.insert(name.to_ascii_lowercase()) {
                return name;
            }
        }
    };
    (1..).zip(header).map(unique).collect()
}
