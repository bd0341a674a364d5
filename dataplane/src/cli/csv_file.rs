//! Reads CSV files as spreadsheets save them, for `.import` and `orion db import`.
//!
//! Every field is text, and every row must have as many fields as the first. Anything else is an error that
//! names the line, because a guess would put values into the wrong columns.

use super::input::{Decoded, decoded};
use anyhow::{Context, bail, ensure};
use csv::{ByteRecord, Reader, ReaderBuilder};
use encoding_rs::Encoding;
use orion_sqlite::sql::quoted;
use std::collections::HashSet;
use std::fs::File;
use std::io::{self, BufRead, Chain, Cursor, Read};
use std::path::Path;

/// The separators that are detected.
const SEPARATORS: [u8; 4] = *b",;\t|";

/// How much of a file is used to detect its separator.
const SAMPLE_BYTES: u64 = 256 << 10;
const SAMPLE_ROWS: usize = 200;

/// A row that is appended to the file. A quote that is never closed swallows it, which the parser would not
/// report.
const END: &[u8] = b"\n\0";

/// How to read a CSV file.
#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args)]
pub(super) struct CsvOptions {
    /// CSV only: the character between fields, or "tab". By default a comma, semicolon, tab or | is detected.
    #[arg(long, value_parser = parse_separator)]
    separator: Option<u8>,
    /// CSV only: the number of lines to skip at the start of the file, such as a title.
    #[arg(long, default_value_t = 0, value_name = "LINES")]
    skip: u64,
    /// CSV only: the file's encoding, such as windows-1252. UTF-8 and UTF-16 need no option.
    #[arg(long, value_parser = parse_encoding)]
    encoding: Option<&'static Encoding>,
}

fn parse_separator(text: &str) -> Result<u8, &'static str> {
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

type Input = Chain<Chain<Cursor<Vec<u8>>, Decoded<'static>>, &'static [u8]>;

/// The rows of a CSV file.
pub(super) struct CsvFile {
    reader: Reader<Input>,
    skipped: u64,
    /// The number of fields in the first row.
    width: Option<usize>,
    line: u64,
}

impl CsvFile {
    pub(super) fn open(path: &Path, options: &CsvOptions) -> anyhow::Result<CsvFile> {
        let mut input = decoded(File::open(path)?, options.encoding)?;
        for _ in 0..options.skip {
            skip_line(&mut input)?;
        }
        let mut sample = Vec::new();
        input.by_ref().take(SAMPLE_BYTES).read_to_end(&mut sample)?;
        // Excel's way to name the separator.
        let named = match sample[..] {
            [b's', b'e', b'p', b'=', separator, b'\r' | b'\n', ..] => Some(separator),
            _ => None,
        };
        sample.drain(..named.map_or(0, |_| "sep=;".len()));
        let separator = options
            .separator
            .or(named)
            .map_or_else(|| detect_separator(&sample), Ok)?;
        Ok(CsvFile {
            reader: parser(separator).from_reader(Cursor::new(sample).chain(input).chain(END)),
            skipped: options.skip,
            width: None,
            line: 0,
        })
    }

    /// The line in which the last row began.
    pub(super) fn line(&self) -> u64 {
        self.line
    }

    /// The first row, which a file must have.
    pub(super) fn first_row(&mut self) -> anyhow::Result<Vec<String>> {
        self.next_row()?.context("the file is empty")
    }

    /// The next row. Blank lines are skipped.
    pub(super) fn next_row(&mut self) -> anyhow::Result<Option<Vec<String>>> {
        let mut record = ByteRecord::new();
        loop {
            if !self.reader.read_byte_record(&mut record)? || record.as_slice() == &END[1..] {
                return Ok(None);
            }
            // In a file of one column, spaces are a value.
            if record.len() > 1 || self.width == Some(1) || !record.as_slice().trim_ascii().is_empty() {
                break;
            }
        }
        // The parser counts only LF, and has not consumed the one of a CR LF yet.
        let inner = record.as_slice().iter().filter(|byte| **byte == b'\n').count() as u64;
        let (began, now) = (
            record.position().map_or(0, |at| at.line()),
            self.reader.position(),
        );
        self.line = self.skipped + now.record().max(began).max(now.line().saturating_sub(inner + 1));
        let line = self.line;
        ensure!(
            !record.as_slice().ends_with(END),
            "line {line} opens a quote that is never closed"
        );
        ensure!(
            !record.as_slice().contains(&0),
            "line {line} has a zero byte, so this is not a CSV file"
        );
        let width = *self.width.get_or_insert(record.len());
        ensure!(
            record.len() == width,
            "line {line} has {} fields, but the first row has {width}\nhelp: use --skip to skip \
             lines above the header, or --separator to set the separator",
            record.len()
        );
        let fields = record
            .iter()
            .map(|field| str::from_utf8(field).map(str::to_owned));
        let fields = fields.collect::<Result<_, _>>().ok();
        let not_utf8 =
            || format!("line {line} is not UTF-8\nhelp: set the encoding, as in --encoding windows-1252");
        fields.with_context(not_utf8).map(Some)
    }
}

fn parser(separator: u8) -> ReaderBuilder {
    let mut builder = ReaderBuilder::new();
    builder.delimiter(separator).has_headers(false).flexible(true);
    builder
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

/// Chooses the separator that gives all rows the same number of fields, and the most. Failing that it chooses
/// the one that splits the most rows, so that the error names the row that differs.
fn detect_separator(sample: &[u8]) -> anyhow::Result<u8> {
    let rank = |separator: u8| {
        let records = parser(separator).from_reader(sample).into_byte_records();
        let mut widths = Vec::from_iter(records.map_while(Result::ok).map(|record| record.len()));
        // The sample may end within its last row.
        let whole = widths.len() - usize::from(sample.len() as u64 >= SAMPLE_BYTES && widths.len() > 1);
        widths.truncate(whole.min(SAMPLE_ROWS));
        let first = widths.first().copied().unwrap_or(1);
        let split = widths.iter().filter(|width| **width > 1).count();
        let is_regular = first > 1 && widths.iter().all(|width| *width == first);
        // A file of one column may have a separator in some of its values.
        let is_likely = first > 1 || 2 * split > widths.len();
        (is_regular, if is_likely { first } else { 0 }, split, separator)
    };
    let mut ranks = SEPARATORS.map(rank);
    ranks.sort_unstable_by(|a, b| b.cmp(a));
    match ranks {
        [(true, width, _, a), (true, other, _, b), ..] if width == other => {
            let (a, b) = (char::from(a), char::from(b));
            bail!("both {a:?} and {b:?} could be the separator\nhelp: choose one with --separator")
        }
        // One column: choose a separator that does not split the values, if there is one.
        [(false, 0, ..), ..] => Ok(ranks[ranks.len() - 1].3),
        [(.., separator), ..] => Ok(separator),
    }
}

/// The statement that creates a table with a TEXT column for each field of `header`, as `sqlite3` does. Empty
/// and repeated names get the number of their column.
pub(super) fn create_table(table: &str, header: &[String]) -> anyhow::Result<String> {
    let names = header.iter().filter(|name| !name.trim().is_empty()).count();
    ensure!(
        names > 1 || header.len() <= 2,
        "the first row names at most one of {} columns, so it looks like a title\nhelp: use --skip \
         to skip lines above the header",
        header.len()
    );
    let mut taken = HashSet::new();
    let column = |(number, name): (usize, &String)| {
        let mut name = Some(name.trim())
            .filter(|name| !name.is_empty())
            .map(str::to_owned);
        let name = name.get_or_insert_with(|| format!("column_{number}"));
        while !taken.insert(name.to_ascii_lowercase()) {
            *name = format!("{name}_{number}");
        }
        format!("{} TEXT", quoted(name))
    };
    let columns = Vec::from_iter((1..).zip(header).map(column));
    Ok(format!("CREATE TABLE {} ({})", quoted(table), columns.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8], options: CsvOptions) -> anyhow::Result<Vec<String>> {
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(&file, bytes)?;
        let mut file = CsvFile::open(file.path(), &options)?;
        let rows = std::iter::from_fn(|| file.next_row().transpose());
        rows.map(|row| Ok(row?.join("/"))).collect()
    }

    #[test]
    fn files_are_read_as_spreadsheets_save_them() {
        let expected = ["name/price", "Zoë, \"Z\"/1,5", "two\nlines/"];
        for (separator, price) in [(",", "\"1,5\""), (";", "1,5"), ("\t", "1,5"), ("|", "1,5")] {
            for (before, end) in [("", "\n"), ("\u{feff}", "\r\n"), ("", "\r")] {
                let rows = [
                    "name~price",
                    &format!("\"Zoë, \"\"Z\"\"\"~{price}"),
                    "",
                    "\"two\nlines\"~",
                ];
                let text = format!("{before}{}", rows.join(end)).replace('~', separator);
                let wide = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
                for bytes in [text.as_bytes(), &wide] {
                    assert_eq!(
                        read(bytes, CsvOptions::default()).expect(&text),
                        expected,
                        "{text:?}"
                    );
                }
            }
        }
        let by_default = |bytes: &[u8]| read(bytes, CsvOptions::default()).expect("read");
        assert_eq!(by_default(b"a,b\n  \n1,2\n"), ["a/b", "1/2"]);
        assert_eq!(by_default(b"sep=;\r\na,b;c\r\n"), ["a,b/c"]);
        assert_eq!(
            by_default(b"name\nAnn\nBee, B.\nCy\n"),
            ["name", "Ann", "Bee, B.", "Cy"]
        );
        let options = CsvOptions {
            skip: 2,
            encoding: Some(encoding_rs::WINDOWS_1252),
            separator: None,
        };
        assert_eq!(read(b"Title\r\n\r\na;\x80\r\n", options).expect("read"), ["a/€"]);
    }

    #[test]
    fn ambiguous_input_is_refused_with_its_line() {
        for (bytes, cause) in [
            (&b"a,b\n1,2\n3\n"[..], "line 3 has 1 fields"),
            (b"a,b\r\n1,2\r\n3\r\n", "line 3 has 1 fields"),
            (b"Sales in 2026\na;b\n1;2\n", "--skip"),
            (b"a,b\n1,\"x\n2,y\n", "line 2 opens a quote"),
            (b"a,b\n1,caf\xe9\n", "line 2 is not UTF-8"),
            (b"a,b;c\n1,2;3\n", "--separator"),
        ] {
            let error = read(bytes, CsvOptions::default()).expect_err(cause).to_string();
            assert!(error.contains(cause), "{error}");
        }
    }

    #[test]
    fn every_column_gets_a_name_of_its_own() {
        let title = create_table("t", &["Sales", "", ""].map(str::to_owned));
        assert!(title.expect_err("a title").to_string().contains("--skip"));
        let header = ["a", "", "A", "say \"x\""].map(str::to_owned);
        assert_eq!(
            create_table("t", &header).expect("a header"),
            r#"CREATE TABLE "t" ("a" TEXT, "column_2" TEXT, "A_3" TEXT, "say ""x""" TEXT)"#
        );
    }
}
