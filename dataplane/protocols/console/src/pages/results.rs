//! The results of the SQL editor.
//!
//! Each result carries its CSV file, or the start of it and the baton for the rest. A download therefore runs
//! nothing again, and has exactly the rows that the statement returned.

use crate::error::Error;
use crate::script::Report;
use crate::widgets::{Tone, badge, database_url, notice};
use crate::{csv, format};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use maud::{Markup, html};
use orion_api::hrana::StatementResult;
use orion_api::{DatabaseName, Moment, Value};

/// LIMIT: the rows of one grid, and the cells of all grids of a script. More would make the browser slow.
const ROWS_MAX: usize = 1000;
const CELLS_MAX: usize = 30_000;

/// LIMIT: the bytes that a cell shows of a text, and of a blob.
pub(super) const TEXT_BYTES_MAX: usize = 1000;
const BLOB_BYTES_MAX: usize = 24;

pub(super) fn render(database: &DatabaseName, at: Option<Moment>, report: &Report) -> Result<Markup, Error> {
    let results = report.steps.iter().filter_map(|(_, result)| result.as_ref().ok());
    let columns: usize = results.map(|result| result.cols.len()).sum();
    let rows_max = (CELLS_MAX / columns.max(1)).clamp(1, ROWS_MAX);
    Ok(html! {
        div #results .stack {
            (failure(report))
            @if report.rolled_back {
                (notice(
                    Tone::Warn,
                    "The script ended inside a transaction, so that transaction was rolled back.",
                ))
            }
            @for (sql, result) in &report.steps {
                section.card {
                    header {
                        code.statement { (sql[..sql.floor_char_boundary(TEXT_BYTES_MAX)]) }
                        @match result {
                            Ok(result) => (summary(database, at, result)?),
                            Err(_) => (badge(Tone::Bad, "failed")),
                        }
                    }
                    @match result {
                        Ok(result) if !result.cols.is_empty() => (grid(result, rows_max)),
                        _ => {}
                    }
                }
            }
        }
    })
}

/// The error comes first, where the results of a long script cannot push it out of sight.
fn failure(report: &Report) -> Markup {
    let Some((_, Err(error))) = report.steps.last() else {
        return Markup::default();
    };
    let skipped = format::counted(report.skipped as u64, "later statement");
    let text = html! {
        "Statement " (report.steps.len()) " failed: " (error) "."
        @if report.skipped > 0 { " " (skipped) " did not run." }
    };
    notice(Tone::Bad, text)
}

fn summary(database: &DatabaseName, at: Option<Moment>, result: &StatementResult) -> Result<Markup, Error> {
    let outcome = match result.cols.is_empty() {
        true => format::counted(result.affected_row_count, "row") + " changed",
        false if result.more_rows.is_some() => {
            format!("more than {}", format::counted(result.rows.len() as u64, "row"))
        }
        false => format::counted(result.rows.len() as u64, "row"),
    };
    Ok(html! {
        p.hint role="status" { (outcome) " · " (format::milliseconds(result.query_duration_ms)) }
        @if !result.cols.is_empty() {
            // Base64, because HTML parsers change carriage returns and NUL characters.
            @let file = STANDARD.encode(csv::encode(result)?);
            button type="button" data-file={ (database) ".csv" } data-csv=(file)
                data-more=[&result.more_rows] data-url=(database_url(database, "/rows"))
                data-at=[at] { "Download CSV" }
        }
    })
}

fn grid(result: &StatementResult, rows_max: usize) -> Markup {
    let rows = &result.rows[..rows_max.min(result.rows.len())];
    let is_numeric = |column: usize| {
        let mut values = rows.iter().filter_map(|row| row.get(column));
        matches!(
            values.find(|value| **value != Value::Null),
            Some(Value::Integer(_) | Value::Real(_))
        )
    };
    let numeric = Vec::from_iter((0..result.cols.len()).map(is_numeric));
    html! {
        .scroll.grid tabindex="0" role="region" aria-label="Result" {
            table {
                thead { tr {
                    @for (column, is_numeric) in result.cols.iter().zip(&numeric) {
                        th.number[*is_numeric] scope="col" { (column.name.as_deref().unwrap_or_default()) }
                    }
                } }
                tbody {
                    @for row in rows {
                        tr {
                            @for (value, is_numeric) in row.iter().zip(&numeric) {
                                td.number[*is_numeric] { (cell(value, 0)) }
                            }
                        }
                    }
                }
            }
        }
        @if result.more_rows.is_some() {
            @let shown = format::counted(rows.len() as u64, "row");
            (notice(Tone::Info, html! {
                "The grid shows the first " (shown) ". The server keeps all of them for a few minutes, for one download."
            }))
        } @else if rows.len() < result.rows.len() {
            @let shown = format::counted(rows.len() as u64, "row");
            (notice(Tone::Info, html! {
                "The grid shows the first " (shown) ". The CSV file has all of them."
            }))
        }
    }
}

/// `whole_bytes` is the size of the value that this is the start of, or zero.
pub(super) fn cell(value: &Value, whole_bytes: usize) -> Markup {
    let rest = |bytes: usize, shown| {
        let bytes = bytes.max(whole_bytes);
        html! { @if bytes > shown { i { "… " (format::size(bytes as u64)) } } }
    };
    html! {
        @match value {
            Value::Null => i { "NULL" },
            Value::Integer(number) => (number),
            Value::Real(number) => (format!("{number:?}")),
            Value::Text(text) => div {
                (text[..text.floor_char_boundary(TEXT_BYTES_MAX)].replace('\0', "␀"))
                (rest(text.len(), TEXT_BYTES_MAX))
            },
            Value::Blob(bytes) => {
                i { (format::blob(&bytes[..bytes.len().min(BLOB_BYTES_MAX)])) }
                (rest(bytes.len(), BLOB_BYTES_MAX))
            }
        }
    }
}
