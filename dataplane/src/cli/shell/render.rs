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
pub(super) enum Mode {
    /// A table with borders.
    #[default]
    Table,
    /// Values separated by `|`, without a header.
    List,
    /// One line for each value, as `column = value`.
    Line,
    /// CSV (RFC 4180), with a header.
    Csv,
    /// A JSON array with one object for each row.
    Json,
}

/// Whether the modes list and csv print the names of the columns first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Header {
    /// Only csv does.
    ByMode,
    On,
    Off,
}

/// Writes the rows of `result`.
pub(super) fn write(
    result: &StatementResult,
    (mode, header): (Mode, Header),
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
    match mode {
        Mode::Table => writeln!(out, "{}", table(&names, &result.rows)),
        Mode::List => {
            if header == Header::On {
                writeln!(out, "{}", names.join("|"))?;
            }
            lines(&result.rows, "|", |text| text, out)
        }
        Mode::Csv => {
            let head: Vec<String> = names.iter().map(|name| quoted((*name).to_owned())).collect();
            if header != Header::Off {
                write!(out, "{}\r\n", head.join(","))?;
            }
            result.rows.iter().try_for_each(|row| {
                let cells: Vec<String> = row.iter().map(csv).collect();
                write!(out, "{}\r\n", cells.join(","))
            })
        }
        Mode::Line => {
            let widths = names.iter().map(|name| name.chars().count());
            // An expression is its own name, however long; a width above 65,535 panics.
            let width = widths.max().unwrap_or(0).min(ALIGNED_MAX);
            result.rows.iter().try_for_each(|row| {
                for (name, value) in names.iter().zip(row) {
                    writeln!(out, "{name:>width$} = {}", text(value))?;
                }
                writeln!(out)
            })
        }
        Mode::Json => {
            let rows: Vec<_> = result.rows.iter().map(|row| object(&names, row)).collect();
            writeln!(out, "[{}]", rows.join(","))
        }
    }
}

fn table(names: &[&str], rows: &[Vec<Value>]) -> Table {
    let mut table = Table::new();
    table
        .load_style(presets::UTF8_FULL_CONDENSED)
        .set_header(names.to_vec());
    for row in rows {
        table.add_row(row.iter().map(|value| {
            let cell = Cell::new(text(value));
            match value {
                Value::Integer(_) | Value::Real(_) => cell.set_alignment(CellAlignment::Right),
                _ => cell,
            }
        }));
    }
    table
}

fn lines(
    rows: &[Vec<Value>],
    separator: &str,
    escape: impl Fn(String) -> String,
    out: &mut impl Write,
) -> io::Result<()> {
    rows.iter().try_for_each(|row| {
        let cells: Vec<String> = row.iter().map(|value| escape(text(value))).collect();
        writeln!(out, "{}", cells.join(separator))
    })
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

/// NULL is an empty field and an empty string is quoted, as in SQLite's shell.
fn csv(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        other => quoted(text(other)),
    }
}

fn quoted(cell: String) -> String {
    match cell.is_empty() || cell.contains(['"', ',', '\n', '\r']) {
        true => format!("\"{}\"", cell.replace('"', "\"\"")),
        false => cell,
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
        write(&result, (mode, Header::ByMode), &mut out).expect("memory");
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
        write(&result, (Mode::Line, Header::ByMode), &mut out).expect("memory");
        assert!(out == format!("{name} = 1\n\n").as_bytes());
    }

    #[test]
    fn csv_tells_an_empty_text_from_null() {
        assert_eq!(
            [csv(&Value::Null), csv(&Value::Text(String::new()))],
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
        write(&result, (Mode::Json, Header::ByMode), &mut out).expect("memory");
        assert_eq!(out, b"[{\"b\":1,\"a\\\"\":2,\"b\":3}]\n");
    }
}
