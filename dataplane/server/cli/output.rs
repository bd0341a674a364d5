//! Prints results as a table for people, or as JSON or YAML for programs.
//!
//! A table shows only the fields that fit on a line. JSON and YAML contain the complete objects of the API.

use std::io::Write;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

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

static IS_FOR_PEOPLE: AtomicBool = AtomicBool::new(false);

/// Makes tables show sizes and times with their units. Scripts get the plain numbers.
pub(super) fn set_is_for_people(is_so: bool) {
    IS_FOR_PEOPLE.store(is_so, Ordering::Relaxed);
}

/// The name and the value of a numeric field, as a table shows them. The end of the name gives the unit.
pub(super) fn quantity(name: &str, number: u64) -> (String, String) {
    let readable = for_people(name, number).filter(|_| IS_FOR_PEOPLE.load(Ordering::Relaxed));
    let (name, value) = readable.unwrap_or_else(|| (name, number.to_string()));
    (name.to_owned(), value)
}

fn for_people(name: &str, number: u64) -> Option<(&str, String)> {
    let (short, unit) = name.rsplit_once('_')?;
    let is_time = ["_at", "_until", "from", "to"]
        .iter()
        .any(|end| short.ends_with(end));
    let span = |time: Duration| match k8s_openapi::jiff::SignedDuration::try_from(time) {
        Ok(span) if time.as_secs() >= 60 => format!("{span:#}"),
        _ => format!("{time:?}"),
    };
    Some(match unit {
        "bytes" => (short, size(number)),
        "ms" if is_time => (short, orion_api::Moment::TimeMs(number / 1000 * 1000).to_string()),
        "ms" => (short, span(Duration::from_millis(number))),
        "us" => (short, span(Duration::from_micros(number))),
        _ => return None,
    })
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
    fn the_end_of_a_name_gives_the_unit() {
        let shown = |name, number| for_people(name, number).map(|(name, value)| format!("{name} {value}"));
        assert_eq!(
            shown("limits.size_bytes", 2048).as_deref(),
            Some("limits.size 2.0 KiB")
        );
        assert_eq!(
            shown("created_at_ms", 1_798_761_600_999).as_deref(),
            Some("created_at 2027-01-01T00:00:00Z")
        );
        assert_eq!(
            shown("statement_time_ms", 30_000).as_deref(),
            Some("statement_time 30s")
        );
        assert_eq!(
            shown("retention_ms", 5_400_000).as_deref(),
            Some("retention 1h 30m")
        );
        assert_eq!(shown("rows_read", 5), None);
    }

    #[test]
    fn sizes_read_well() {
        assert_eq!(
            [0, 1023, 8192, 10 << 30].map(size),
            ["0 B", "1023 B", "8.0 KiB", "10.0 GiB"]
        );
    }
}
