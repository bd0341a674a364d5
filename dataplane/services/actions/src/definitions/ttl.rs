//! A [`Ttl`] deletes the rows of a table some time after the time in one of their columns. Its name is the table's.
//! `orion-sqlite` renames or deletes its row when the table or the column is renamed or dropped.
//!
//! INVARIANT: a row expires only if its value is a plausible time in the definition's format. A value in
//! another unit or from another epoch would look decades old, and so would a placeholder for "never"
//! (`only_rows_with_a_time_that_has_passed_expire`).

use super::{Row, job};
use crate::rows::{integer, select, text};
use crate::{is_transient, now_ms, run, run_metered};
use orion_api::{Code, Value};
use orion_engine::database::{Access, Database};
use orion_session::{Abort, Args, Error, Transaction};
use orion_sqlite::sql::quoted;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// LIMIT: the rows that one transaction deletes.
const BATCH_ROWS: u32 = 1000;

/// A look for the next row to expire covers this time, so that an index on the column bounds it.
const HORIZON_MS: i64 = 24 * 3600 * 1000;

/// The plausible numbers, as seconds: the years 2000 to 2286. Julian days, dates such as 20270104, seconds
/// since 2001 and times in another unit all lie outside.
const NUMBER_SECONDS: Range<i64> = 946_684_800..10_000_000_000;

/// The start of 1981, which is the earliest plausible text. Programs write an unset time as the start of
/// their calendar, in the year 1, 1601, 1753, 1899, 1900, 1970 or 1980.
const TEXT_SECONDS_MIN: i64 = 347_155_200;

/// LIMIT: the values that a new definition is checked against.
const SAMPLE_ROWS: u32 = 1000;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Ttl {
    column: String,
    seconds: u32,
    #[serde(default)]
    format: Format,
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Format {
    #[default]
    Text,
    Seconds,
    Milliseconds,
}

/// The SQL for a row that is called `it`.
struct Terms {
    table: String,
    column: String,
    /// Whether the column has a plausible time in its format. No other row expires.
    is_time: String,
    time_ms: String,
    /// Holds at least for the times up to the parameter, in a way that an index can use.
    is_near: String,
    lifetime_ms: i64,
}

impl Terms {
    fn of(row: &Row) -> Result<Terms, Abort> {
        let Ttl {
            column,
            seconds,
            format,
        } = row.parsed()?;
        let it = format!("it.{}", quoted(&column));
        let is_number = |per_second: i64| {
            let first = NUMBER_SECONDS.start * per_second;
            let end = NUMBER_SECONDS.end * per_second;
            format!("typeof({it}) IN ('integer', 'real') AND +{it} >= {first} AND +{it} < {end}")
        };
        let (is_time, time_ms, is_near) = match format {
            Format::Seconds => (is_number(1), format!("{it} * 1000"), format!("{it} <= ?1 / 1e3")),
            Format::Milliseconds => (is_number(1000), it.clone(), format!("{it} <= ?1")),
            Format::Text => {
                // ISO 8601 and POSIX give the sign in `GMT-5` opposite meanings.
                let is_clear = format!("{it} NOT GLOB '*[A-Za-z][-+][0-9]*'");
                let day = |format: &str| format!("strftime('{format}', ?1 / 1000, 'unixepoch', '+2 days')");
                (
                    format!("ifnull(parse_time({it}), 0) >= {TEXT_SECONDS_MIN} AND {is_clear}"),
                    format!("parse_time({it}) * 1000"),
                    // The forms 2027/01/04 and 20270104 sort after the other dates of their year.
                    // LIMIT: a date without leading zeros can sort late too, and then expires late.
                    format!(
                        "({it} < {} OR {it} BETWEEN {} AND {})",
                        day("%F"),
                        day("%Y/"),
                        day("%Y:")
                    ),
                )
            }
        };
        Ok(Terms {
            table: format!("main.{}", quoted(&row.name)),
            lifetime_ms: i64::from(seconds) * 1000,
            column: it,
            is_time,
            time_ms,
            is_near,
        })
    }

    /// When to look again, at the latest when the next row expires.
    fn due_ms(&self, transaction: &mut Transaction<'_>) -> Result<Option<i64>, Abort> {
        let Terms {
            table,
            is_time,
            time_ms,
            is_near,
            ..
        } = self;
        let sql = format!(
            "SELECT CAST(min(?1, coalesce((SELECT min({time_ms}) + 1 FROM {table} it WHERE {is_near} AND {is_time}), \
             (SELECT ?1 FROM {table} it WHERE {is_time} LIMIT 1))) AS INTEGER)"
        );
        let horizon = Value::Integer(now_ms() - self.lifetime_ms + HORIZON_MS);
        Ok(
            match transaction
                .run_for_client(&sql, Args::positional(vec![horizon]))?
                .rows
                .concat()[..]
            {
                [Value::Integer(time_ms)] => Some(time_ms.saturating_add(self.lifetime_ms)),
                _ => None,
            },
        )
    }
}

/// Fails if the table or the column is missing, or if the column's first values all have another format.
pub(super) fn check(row: &Row, transaction: &mut Transaction<'_>) -> Result<(), Abort> {
    let Terms {
        table,
        column,
        is_time,
        ..
    } = Terms::of(row)?;
    // A placeholder for "never" says nothing about the format.
    let is_placeholder =
        format!("{column} IN (0, -1) OR ifnull(parse_time({column}) < {TEXT_SECONDS_MIN}, 0)");
    let sql = format!(
        "SELECT max(is_time), quote(value) FROM (SELECT {is_time} AS is_time, {column} AS value \
         FROM {table} it WHERE NOT ({is_placeholder}) LIMIT {SAMPLE_ROWS})"
    );
    match &transaction.run_for_client(&sql, Args::NONE)?.rows.concat()[..] {
        [Value::Integer(0), Value::Text(value)] => Err(Abort::new(
            Code::InvalidRequest,
            format!(
                "the column has the value {value:.40}, which is not a plausible time in this format; the formats are text, seconds and milliseconds"
            ),
        )),
        _ => Ok(()),
    }
}

/// Counts the rows that are kept because their value is not a plausible time. NULL, 0 and -1 mean "never",
/// and do not count. Returns `None` if the table is missing, the token may not read it, or the count takes
/// too long.
pub(super) fn kept_rows(row: &Row, transaction: &mut Transaction<'_>) -> Option<i64> {
    let Terms {
        table,
        column,
        is_time,
        ..
    } = Terms::of(row).ok()?;
    let sql = format!("SELECT count(*) FROM {table} it WHERE {column} NOT IN (0, -1) AND NOT ({is_time})");
    match transaction.run_for_client(&sql, Args::NONE).ok()?.rows.concat()[..] {
        [Value::Integer(count)] => Some(count),
        _ => None,
    }
}

/// Deletes some expired rows, and returns when to do so again. A lasting error is recorded in the row.
pub(crate) async fn sweep(
    server: &crate::Server,
    database: &Database,
    row: &Row,
) -> Result<Option<i64>, Error> {
    let (due_ms, error) = match try_sweep(server, database, row).await {
        Ok(due_ms) => (due_ms, None),
        Err(error) if is_transient(&error) => return Err(error),
        Err(error) => (None, Some(error.message)),
    };
    if error != row.error {
        let row = row.clone();
        let record = job("ttl: record", Access::Write, move |transaction| {
            match row.current(transaction)? {
                Some(row) => Row {
                    error: error.clone(),
                    ..row
                }
                .store(transaction),
                None => Ok(()),
            }
        });
        run(database, record).await?;
    }
    Ok(due_ms)
}

async fn try_sweep(server: &crate::Server, database: &Database, row: &Row) -> Result<Option<i64>, Error> {
    let (looked, row) = (row.clone(), row.clone());
    let look = job("ttl: look", Access::Read, move |transaction| {
        Terms::of(&looked)?.due_ms(transaction)
    });
    let due_ms = run(database, look).await?.output;
    if due_ms.is_none_or(|due_ms| due_ms > now_ms()) {
        return Ok(due_ms);
    }
    let delete = job("ttl: delete", Access::Write, move |transaction| {
        if row.current(transaction)?.is_none() {
            return Ok(0);
        }
        let Terms {
            table,
            is_time,
            time_ms,
            is_near,
            lifetime_ms,
            ..
        } = Terms::of(&row)?;
        let key = key_of(transaction, &row.name)?;
        // The outer test matters if a column is named `_rowid_`, since its values need not be unique.
        let has_expired = format!("{is_time} AND +{time_ms} <= ?1");
        let sql = format!(
            "DELETE FROM {table} AS it WHERE {has_expired} AND ({key}) IN \
             (SELECT {key} FROM {table} it WHERE {is_near} AND {has_expired} LIMIT {BATCH_ROWS})"
        );
        let args = Args::positional(vec![Value::Integer(transaction.expired_before_ms(lifetime_ms))]);
        Ok(transaction.run_for_client(&sql, args)?.affected_row_count)
    });
    let deleted = run_metered(database, delete).await?.output;
    server.metrics.expired_rows.inc_by(deleted);
    // A full batch leaves more. Otherwise the deletion itself leads to the next look.
    Ok((deleted >= u64::from(BATCH_ROWS)).then(now_ms))
}

/// The columns that identify a row.
fn key_of(transaction: &mut Transaction<'_>, table: &str) -> Result<String, Abort> {
    let lacks_rowid = "SELECT wr FROM pragma_table_list(?) WHERE schema = 'main'";
    if integer(transaction, lacks_rowid, [text(table)])? != Some(1) {
        return Ok("_rowid_".to_owned());
    }
    let key = "SELECT json_quote(name) FROM pragma_table_info(?) WHERE pk";
    let columns: Vec<String> = select(transaction, key, [text(table)])?;
    Ok(Vec::from_iter(columns.iter().map(|it| quoted(it))).join(", "))
}
