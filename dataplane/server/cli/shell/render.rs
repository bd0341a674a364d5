//! Renders query results as text in the shell's output modes.

use std::fmt::Write as _;
use std::io::{self, Write};

use comfy_table::{Cell, CellAlignment, Table, presets};
use orion_api::Value;
use orion_api::hrana::StatementResult;
use orion_api::json::NonFinite;
use serde_json::json;

/// In line mode, column names are aligned up to this many characters.
const ALIGNED_MAX: usize = 80;

/// The output format of query results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(in crate::cli) enum Mode {
    /// A table with borders.
    #[default]
    #[value(alias = "box")]
    Table,
    /// Values separated by `|`, without a header.
    List,
    /// One line for each value, as `column = value`.
    #[value(alias = "lines")]
    Line,
    /// CSV (RFC 4180), with a header.
    Csv,
    /// A JSON array with one object for each row.
    Json,
    /// Aligned columns without borders.
    #[value(aliases = ["columns", "col"])]
    Column,
    /// A Markdown table.
    Markdown,
    /// Values separated by tabs, without a header.
    #[value(alias = "tab")]
    Tabs,
}

/// Whether the modes list, tabs, csv and column print the names of the columns first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Header {
    /// Only csv and column do.
    #[default]
    ByMode,
    On,
    Off,
}

/// How results are printed.
#[derive(Clone, Debug, Default)]
pub(in crate::cli) struct Style {
    pub(super) mode: Mode,
    pub(super) header: Header,
    /// What NULL looks like, if not as the mode shows it.
    pub(super) null: Option<String>,
    /// What separates values, if not the mode's own separator.
    pub(super) separator: Option<String>,
    /// The minimum widths of the first columns. A negative width aligns its column to the right.
    pub(super) widths: Vec<i16>,
    /// Whether CSV is guarded against formulas, as the console's is.
    pub(super) escapes_formulas: bool,
}

impl From<Mode> for Style {
    fn from(mode: Mode) -> Style {
        Style {
            mode,
            ..Style::default()
        }
    }
}

impl Style {
    /// The separator, if the user has chosen one.
    pub(super) fn chosen_separator(&self) -> Option<&str> {
        self.separator
            .as_deref()
            .or((self.mode == Mode::Tabs).then_some("\t"))
    }

    fn cell(&self, value: &Value) -> String {
        match (value, &self.null, self.mode) {
            (Value::Null, Some(null), _) => null.clone(),
            (Value::Null, None, Mode::Csv | Mode::Column | Mode::Markdown | Mode::Tabs) => String::new(),
            _ => text(value),
        }
    }

    /// NULL is an empty field and an empty string is quoted, as in SQLite's shell.
    fn csv(&self, value: &Value) -> String {
        let quoted = |cell: &str| format!("\"{}\"", cell.replace('"', "\"\""));
        let cell = self.cell(value);
        let has_separator = self.chosen_separator().is_some_and(|it| cell.contains(it));
        let is_text = matches!(value, Value::Text(_)) || matches!(value, Value::Real(it) if it.is_infinite());
        match value {
            Value::Null => cell,
            // Always quoted, because some spreadsheets also split unquoted text at semicolons and tabs.
            _ if is_text && self.escapes_formulas => quoted(&orion_api::text::for_spreadsheet(&cell)),
            _ if cell.is_empty() || has_separator || cell.contains(['"', ',', '\n', '\r']) => quoted(&cell),
            _ => cell,
        }
    }
}

/// Writes the rows of `result`.
pub(super) fn write(result: &StatementResult, style: &Style, out: &mut impl Write) -> io::Result<()> {
    let (is_first, is_last) = (true, true);
    write_part(result, style, Part { is_first, is_last }, out)
}

/// The place of some rows in their result.
#[derive(Clone, Copy, Debug)]
pub(in crate::cli) struct Part {
    pub(in crate::cli) is_first: bool,
    pub(in crate::cli) is_last: bool,
}

/// Writes a part of a result. The modes with aligned columns align each part by itself.
pub(in crate::cli) fn write_part(
    result: &StatementResult,
    style: &Style,
    part: Part,
    out: &mut impl Write,
) -> io::Result<()> {
    if result.cols.is_empty() {
        return Ok(());
    }
    let names: Vec<&str> = result
        .cols
        .iter()
        .map(|col| col.name.as_deref().unwrap_or_default())
        .collect();
    match style.mode {
        Mode::Table => writeln!(out, "{}", table(&names, &result.rows, style)),
        Mode::Column | Mode::Markdown => columns(&names, &result.rows, style, part, out),
        Mode::List | Mode::Tabs => {
            let separator = style.chosen_separator().unwrap_or("|");
            if style.header == Header::On && part.is_first {
                writeln!(out, "{}", names.join(separator))?;
            }
            result.rows.iter().try_for_each(|row| {
                let cells = Vec::from_iter(row.iter().map(|value| style.cell(value)));
                writeln!(out, "{}", cells.join(separator))
            })
        }
        Mode::Csv => {
            let head = Vec::from_iter(names.iter().map(|name| Value::Text((*name).to_owned())));
            let head = (style.header != Header::Off && part.is_first).then_some(&head);
            head.into_iter().chain(&result.rows).try_for_each(|row| {
                let cells = Vec::from_iter(row.iter().map(|value| style.csv(value)));
                write!(out, "{}\r\n", cells.join(style.chosen_separator().unwrap_or(",")))
            })
        }
        Mode::Line => {
            let widths = names.iter().map(|name| name.chars().count());
            // An expression is its own name, however long; a width above 65,535 panics.
            let width = widths.max().unwrap_or(0).min(ALIGNED_MAX);
            result.rows.iter().try_for_each(|row| {
                for (name, value) in names.iter().zip(row) {
                    writeln!(out, "{name:>width$} = {}", style.cell(value))?;
                }
                writeln!(out)
            })
        }
        Mode::Json => {
            let rows: Vec<_> = result.rows.iter().map(|row| object(&names, row)).collect();
            let (start, end) = (
                if part.is_first { "[" } else { "," },
                if part.is_last { "]\n" } else { "" },
            );
            write!(out, "{start}{}{end}", rows.join(","))
        }
    }
}

fn table(names: &[&str], rows: &[Vec<Value>], style: &Style) -> Table {
    let mut table = Table::new();
    table
        .load_style(presets::UTF8_FULL_CONDENSED)
        .set_header(names.to_vec());
    for row in rows {
        table.add_row(row.iter().map(|value| {
            let cell = Cell::new(style.cell(value));
            match value {
                Value::Integer(_) | Value::Real(_) => cell.set_alignment(CellAlignment::Right),
                _ => cell,
            }
        }));
    }
    table
}

/// The modes column and markdown. As in SQLite's shell, a result without rows prints nothing.
fn columns(
    names: &[&str],
    rows: &[Vec<Value>],
    style: &Style,
    part: Part,
    out: &mut impl Write,
) -> io::Result<()> {
    if rows.is_empty() {
        return Ok(());
    }
    let is_markdown = style.mode == Mode::Markdown;
    let escaped = |cell: String| match is_markdown {
        true => cell.replace('|', "\\|").replace('\r', "").replace('\n', "<br>"),
        false => cell,
    };
    let mut lines = vec![Vec::from_iter(
        names.iter().map(|name| escaped((*name).to_owned())),
    )];
    let cells = |row: &Vec<Value>| Vec::from_iter(row.iter().map(|value| escaped(style.cell(value))));
    lines.extend(rows.iter().map(cells));
    let wanted = |column: usize| style.widths.get(column).copied().unwrap_or(0);
    let width = |column: usize| {
        let widths = lines
            .iter()
            .filter_map(|line| Some(line.get(column)?.chars().count()));
        widths.fold(usize::from(wanted(column).unsigned_abs()), usize::max)
    };
    let widths = Vec::from_iter((0..names.len()).map(width));
    lines.insert(1, widths.iter().map(|width| "-".repeat(*width)).collect());
    let has_header = part.is_first && (is_markdown || style.header != Header::Off);
    for line in &lines[if has_header { 0 } else { 2 }..] {
        let padded = line
            .iter()
            .zip(&widths)
            .enumerate()
            .map(|(column, (cell, width))| {
                let padding = " ".repeat(width - cell.chars().count());
                match wanted(column) < 0 {
                    true => format!("{padding}{cell}"),
                    false => format!("{cell}{padding}"),
                }
            });
        match is_markdown {
            true => writeln!(out, "| {} |", Vec::from_iter(padded).join(" | "))?,
            false => writeln!(out, "{}", Vec::from_iter(padded).join("  "))?,
        }
    }
    Ok(())
}

/// Formats a value for display. NULL differs from an empty string, and a blob is shown as an SQL literal.
fn text(value: &Value) -> String {
    match value {
        Value::Null => "NULL".into(),
        Value::Integer(number) => number.to_string(),
        Value::Real(number) => format!("{number:?}"),
        Value::Text(text) => text.clone(),
        Value::Blob(bytes) => {
            let mut hex = String::from("x'");
            for byte in bytes {
                let _ = write!(hex, "{byte:02x}"); // a String takes everything
            }
            hex + "'"
        }
    }
}

/// A JSON object with every column, in order. A map would sort the columns and drop duplicate names.
fn object(names: &[&str], row: &[Value]) -> String {
    let members: Vec<String> = names
        .iter()
        .zip(row)
        .map(|(name, value)| {
            let value = match value {
                Value::Null => json!(null),
                Value::Integer(number) => json!(number),
                Value::Real(number) => match NonFinite::of(*number) {
                    Some(number) => return format!("{}:{}", json!(name), number.as_json()),
                    None => json!(number),
                },
                other => json!(text(other)),
            };
            format!("{}:{value}", json!(name))
        })
        .collect();
    format!("{{{}}}", members.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;
    use orion_api::hrana::Column;

    fn in_mode(mode: Mode) -> Style {
        Style {
            mode,
            ..Style::default()
        }
    }

    fn rendered(mode: Mode) -> String {
        let column = |name: &str| Column {
            name: Some(name.into()),
            decltype: None,
        };
        let result = StatementResult {
            cols: vec![column("id"), column("it")],
            rows: vec![
                vec![Value::Integer(1), Value::Text("a,\"b\"".into())],
                vec![Value::Real(2.0), Value::Null],
                vec![Value::Integer(30), Value::Blob(vec![0, 255].into())],
            ],
            ..StatementResult::default()
        };
        let mut out = Vec::new();
        write(&result, &in_mode(mode), &mut out).expect("memory");
        String::from_utf8(out).expect("UTF-8")
    }

    #[test]
    fn every_mode_shows_every_type() {
        assert_eq!(rendered(Mode::List), "1|a,\"b\"\n2.0|NULL\n30|x'00ff'\n");
        assert_eq!(
            rendered(Mode::Csv),
            "id,it\r\n1,\"a,\"\"b\"\"\"\r\n2.0,\r\n30,x'00ff'\r\n"
        );
        assert_eq!(
            rendered(Mode::Line),
            "id = 1\nit = a,\"b\"\n\nid = 2.0\nit = NULL\n\nid = 30\nit = x'00ff'\n\n"
        );
        assert_eq!(
            rendered(Mode::Json),
            "[{\"id\":1,\"it\":\"a,\\\"b\\\"\"},{\"id\":2.0,\"it\":null},{\"id\":30,\"it\":\"x'00ff'\"}]\n"
        );
        assert_eq!(
            rendered(Mode::Table),
            "┌─────┬─────────┐\n│ id  ┆ it      │\n╞═════╪═════════╡\n│   1 ┆ a,\"b\"   │\n│ 2.0 ┆ NULL    │\n│  30 ┆ x'00ff' │\n└─────┴─────────┘\n"
        );
    }

    #[test]
    fn a_name_may_be_longer_than_any_width() {
        let name = "a".repeat(70_000);
        let column = Column {
            name: Some(name.as_str().into()),
            decltype: None,
        };
        let result = StatementResult {
            cols: vec![column],
            rows: vec![vec![Value::Integer(1)]],
            ..StatementResult::default()
        };
        let mut out = Vec::new();
        write(&result, &in_mode(Mode::Line), &mut out).expect("memory");
        assert!(out == format!("{name} = 1\n\n").as_bytes());
    }

    #[test]
    fn csv_tells_an_empty_text_from_null() {
        assert_eq!(
            [Value::Null, Value::Text(String::new())].map(|value| in_mode(Mode::Csv).csv(&value)),
            ["", "\"\""]
        );
    }

    #[test]
    fn json_keeps_order_and_number_of_the_columns() {
        let column = |name: &str| Column {
            name: Some(name.into()),
            decltype: None,
        };
        let result = StatementResult {
            cols: ["b", "a\"", "b"].map(column).to_vec(),
            rows: vec![vec![Value::Integer(1), Value::Integer(2), Value::Integer(3)]],
            ..StatementResult::default()
        };
        let mut out = Vec::new();
        write(&result, &in_mode(Mode::Json), &mut out).expect("memory");
        assert_eq!(out, b"[{\"b\":1,\"a\\\"\":2,\"b\":3}]\n");
    }
}
