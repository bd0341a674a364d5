//! Prints results as a table for people, or as JSON or YAML for programs.
//!
//! A table shows only the fields that fit on a line. JSON and YAML contain the complete objects of the API.

use std::io::Write;

use comfy_table::{Table, presets};
use serde::Serialize;

/// Format of a result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Format {
    /// A table with the most important fields.
    #[default]
    Table,
    /// The complete objects as JSON.
    Json,
    /// The complete objects as YAML.
    Yaml,
}

/// A table that is built row by row.
pub(super) struct Rows {
    above: String,
    table: Table,
}

impl Rows {
    /// An empty table with these column headers.
    pub(super) fn new(columns: &[&str]) -> Rows {
        let mut table = Table::new();
        table.load_style(presets::NOTHING).set_header(columns.to_vec());
        for column in table.column_iter_mut() {
            column.set_padding((0, 2));
        }
        Rows {
            above: String::new(),
            table,
        }
    }

    /// Appends another table, which has its own column widths.
    pub(super) fn then(self, next: Rows) -> Rows {
        Rows {
            above: format!("{}{}\n\n{}", self.above, self.table.trim_fmt(), next.above),
            ..next
        }
    }

    /// Adds a row.
    pub(super) fn add(&mut self, cells: Vec<String>) {
        self.table.add_row(cells);
    }

    /// Prints the table without trailing white space, so that the output can be compared and copied.
    pub(super) fn print(&self, out: &mut impl Write) -> std::io::Result<()> {
        writeln!(out, "{}{}", self.above, self.table.trim_fmt())
    }
}

impl Format {
    /// Prints `value`, or the table that `rows` makes of it.
    pub(super) fn print<T: Serialize>(
        self,
        value: &T,
        rows: impl FnOnce(&T) -> Rows,
        out: &mut impl Write,
    ) -> anyhow::Result<()> {
        match self {
            Format::Table => rows(value).print(out)?,
            Format::Json => writeln!(out, "{}", serde_json::to_string_pretty(value)?)?,
            Format::Yaml => write!(out, "{}", serde_saphyr::to_string(value)?)?,
        }
        Ok(())
    }
}

/// Prints a warning on standard error. A failure to print it does not fail the command.
pub(super) fn warn(message: &str) {
    let _ = writeln!(std::io::stderr(), "warning: {message}");
}

/// A size for people: `0 B`, `8.0 KiB`.
pub(super) fn size(bytes: u64) -> String {
    const UNITS: [&str; 5] = ["KiB", "MiB", "GiB", "TiB", "PiB"];
    if bytes < 1024 {
        return format!("{bytes} B");
    }
    let mut value = bytes as f64 / 1024.0;
    let mut unit = 0;
    while value >= 1024.0 && unit + 1 < UNITS.len() {
        value /= 1024.0;
        unit += 1;
    }
    format!("{value:.1} {}", UNITS[unit])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_read_well() {
        assert_eq!(
            [0, 1023, 8192, 10 << 30].map(size),
            ["0 B", "1023 B", "8.0 KiB", "10.0 GiB"]
        );
    }
}
