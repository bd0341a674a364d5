//! Finds the separator and a title from the first rows of a CSV file.

use super::records::{Dialect, Record, Records};
use anyhow::bail;

/// The separators that are detected.
const SEPARATORS: [u8; 4] = *b"\t|;,";

/// How much of a file is examined.
pub(super) const SAMPLE_BYTES: u64 = 256 << 10;
const SAMPLE_ROWS: usize = 200;

/// How many rows above a header are recognized as a title.
const TITLE_ROWS_MAX: usize = 10;

/// The first rows of a file as one dialect reads them, up to the first error.
pub(super) struct Sample {
    pub(super) dialect: Dialect,
    rows: Vec<Row>,
    has_misplaced_quote: bool,
}

struct Row {
    line: u64,
    cells: Vec<String>,
    follows_empty_row: bool,
}

impl Sample {
    /// `bytes` begin in line `line` of their file.
    pub(super) fn read(bytes: &[u8], dialect: Dialect, line: u64) -> Sample {
        let mut rest = bytes;
        let (mut reader, mut records) = (Records::new(&mut rest, dialect, line), Vec::new());
        let has_failed = loop {
            match reader.read() {
                Ok(Some(record)) if records.len() < SAMPLE_ROWS => records.push(record),
                end => break end.is_err(),
            }
        };
        // The bytes may end within their last row.
        let is_cut = bytes.len() as u64 >= SAMPLE_BYTES && rest.is_empty();
        if is_cut && !has_failed && records.len() > 1 {
            records.pop();
        }
        let has_misplaced_quote = has_failed && !is_cut;
        let first = records.iter().find(|record| !record.is_empty());
        if !dialect.is_padded && first.is_some_and(is_padded) {
            let padded = Dialect {
                is_padded: true,
                ..dialect
            };
            return Sample::read(bytes, padded, line);
        }
        let (mut rows, mut follows_empty_row) = (Vec::new(), false);
        for record in &records {
            let cells = record.fields.iter();
            let cells = cells.map(|field| String::from_utf8_lossy(&field.text).trim().to_owned());
            if !record.is_empty() {
                rows.push(Row {
                    line: record.line,
                    cells: cells.collect(),
                    follows_empty_row,
                });
            }
            follows_empty_row = record.is_empty();
        }
        Sample {
            dialect,
            rows,
            has_misplaced_quote,
        }
    }

    /// Chooses among the samples that `read` returns for each separator. If none gives all rows the same
    /// number of fields, it chooses the likeliest, so that the error names the row that differs.
    pub(super) fn detect(read: impl Fn(u8) -> Sample) -> anyhow::Result<Sample> {
        let mut samples = Vec::from(SEPARATORS.map(read));
        let splits_all = |sample: &Sample| sample.widths().min() > Some(1);
        let is_regular = |sample: &Sample| {
            splits_all(sample)
                && !sample.has_misplaced_quote
                && sample.widths().min() == sample.widths().max()
        };
        if let Some(chosen) = samples.iter().position(is_regular) {
            let chosen = samples.remove(chosen);
            // Text and numbers often contain commas, but no other separator is in every row by chance.
            let is_rival =
                |other: &&Sample| is_regular(other) || (splits_all(other) && other.dialect.separator != b',');
            if let Some(rival) = samples.iter().find(is_rival) {
                let [a, b] = [&chosen, rival].map(|sample| char::from(sample.dialect.separator));
                bail!("both {a:?} and {b:?} could be the separator\nhelp: choose one with --separator");
            }
            return Ok(chosen);
        }
        samples.sort_by_key(|sample| match sample.is_a_table() {
            true => -1 - sample.split_rows() as isize,
            // The first row has a misplaced quote, or the file has nothing but this separator.
            false if sample.rows.is_empty() => -1,
            // One column: choose a separator that does not split the values, if there is one.
            false => sample.split_rows() as isize,
        });
        Ok(samples.swap_remove(0))
    }

    fn widths(&self) -> impl DoubleEndedIterator<Item = usize> {
        self.rows.iter().map(|row| row.cells.len())
    }

    fn split_rows(&self) -> usize {
        self.widths().filter(|width| *width > 1).count()
    }

    pub(super) fn splits_first_row(&self) -> bool {
        self.widths().next() > Some(1)
    }

    /// Whether the file has several columns, possibly below a title. A file of one column may have a
    /// separator in some of its values.
    fn is_a_table(&self) -> bool {
        let mut last = self.widths().rev();
        let ends_as_table = matches!((last.next(), last.next()), (Some(a @ 2..), Some(b)) if a == b);
        self.splits_first_row() || 2 * self.split_rows() > self.rows.len() || ends_as_table
    }

    /// The line of the first row, other than the very first, that has only these names and empty cells.
    pub(super) fn later_line_of_names(&self, is_name: impl Fn(&str) -> bool) -> Option<u64> {
        let mut rows = self.rows.iter().skip(1).take(TITLE_ROWS_MAX);
        let found = rows.find(|row| row.cells.iter().all(|cell| cell.is_empty() || is_name(cell)));
        found.map(|row| row.line)
    }

    /// The line of the first row from `start` on, if it has text above a column of figures.
    pub(super) fn line_of_labels(&self, start: usize) -> Option<u64> {
        let (row, below) = self.rows.get(start..)?.split_first()?;
        let is_label = |(column, cell): (usize, &String)| {
            !cell.is_empty() && !is_figure(cell) && has_figures(below, column)
        };
        (below.len() > 1 && row.cells.iter().enumerate().any(is_label)).then_some(row.line)
    }

    /// The line of a row that looks more like the header than the first row does.
    pub(super) fn line_below_title(&self) -> Option<u64> {
        let first = self.rows.first()?;
        let is_used = |column: &usize| self.rows.iter().any(|row| !row.cell(*column).is_empty());
        let used = Vec::from_iter((0..first.cells.len()).filter(is_used));
        // pandas and R leave the first column without a name.
        let is_unnamed = |column: &&usize| **column > 0 && first.cell(**column).is_empty();
        let unnamed = used.iter().filter(is_unnamed).count();
        let named = first.cells.iter().filter(|cell| !cell.is_empty()).count();
        if named == 1 && unnamed > 0 {
            let fullest = self.rows.iter().skip(1).take(TITLE_ROWS_MAX).rev();
            let fullest = fullest.max_by_key(|row| row.cells.iter().filter(|cell| !cell.is_empty()).count());
            return fullest.map(|row| row.line);
        }
        let gaps = self
            .rows
            .iter()
            .skip(1)
            .filter(|row| row.follows_empty_row)
            .count();
        let has_value = first
            .cells
            .iter()
            .any(|cell| is_figure(cell) || cell.ends_with(':'));
        let is_header = |(number, row): &(usize, &Row)| {
            let below = &self.rows[number + 1..];
            let is_name = |column: &usize| !row.cell(*column).is_empty() && !is_figure(row.cell(*column));
            let follows_only_gap = row.follows_empty_row && gaps == 1;
            // Each of these signs alone also occurs in files without a title.
            let signs = [
                follows_only_gap,
                follows_only_gap && *number == 1,
                unnamed > 0 || has_value,
                unnamed > 1,
                used.iter().any(|column| has_figures(below, *column)),
            ];
            !below.is_empty() && used.iter().all(is_name) && signs.iter().filter(|sign| **sign).count() > 1
        };
        let mut later = self.rows.iter().enumerate().skip(1).take(TITLE_ROWS_MAX);
        later.find(is_header).map(|(_, row)| row.line)
    }
}

impl Row {
    fn cell(&self, column: usize) -> &str {
        self.cells.get(column).map_or("", String::as_str)
    }
}

/// Whether a space follows each separator.
fn is_padded(record: &Record) -> bool {
    let later = &record.fields[1..];
    !later.is_empty()
        && later
            .iter()
            .all(|field| !field.was_quoted && field.text.starts_with(b" "))
}

/// Whether a column has figures, and otherwise only empty cells.
fn has_figures(rows: &[Row], column: usize) -> bool {
    let mut cells = rows
        .iter()
        .map(|row| row.cell(column))
        .filter(|cell| !cell.is_empty());
    cells.next().is_some_and(is_figure) && cells.all(is_figure)
}

/// Whether a cell is a number, an amount or a date in any notation.
fn is_figure(cell: &str) -> bool {
    cell.contains(|c: char| c.is_ascii_digit()) && !cell.contains(char::is_alphabetic)
}
