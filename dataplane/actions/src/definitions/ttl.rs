//! A [`Ttl`] deletes the rows of a table some time after the time in one of their columns. Its name is the table's.

use super::{Row, job};
use crate::rows::{integer, select, text};
use crate::{is_transient, now_ms, run, run_metered};
use orion_api::{Code, Value};
use orion_engine::database::{Access, Database};
use orion_session::{Abort, Args, Error, Transaction};
use orion_sqlite::sql::quoted;
use serde::{Deserialize, Serialize};

/// LIMIT: the rows that one transaction deletes.
const BATCH_ROWS: u32 = 1000;

/// A look for the next row to expire covers this time, so that an index on the column bounds it.
const HORIZON_MS: i64 = 24 * 3600 * 1000;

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
    /// Whether the column has a time in its format. No other row expires.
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
        // 1e11 is in 1973 as milliseconds and in the year 5138 as seconds, so a wrong unit deletes nothing.
        // Applications often store 0 or -1 for "never".
        let is_number = format!("typeof({it}) IN ('integer', 'real')");
        let (is_time, time_ms, is_near) = match format {
            Format::Seconds => (
                format!("{is_number} AND +{it} > 0 AND {it} < 1e11"),
                format!("{it} * 1000"),
                format!("{it} <= ?1 / 1e3"),
            ),
            Format::Milliseconds => (
                format!("{is_number} AND +{it} >= 1e11"),
                it.clone(),
                format!("{it} <= ?1"),
            ),
            Format::Text => (
                format!("{it} GLOB '[0-9][0-9][0-9][0-9]-*' AND unixepoch({it}) NOT NULL"),
                format!("unixepoch({it}, 'subsec') * 1000"),
                format!("{it} < date(?1 / 1000, 'unixepoch', '+2 days')"),
            ),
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

/// Fails if the table or the column is missing, or if its first value has another format.
pub(super) fn check(row: &Row, transaction: &mut Transaction<'_>) -> Result<(), Abort> {
    let Terms {
        table,
        column,
        is_time,
        ..
    } = Terms::of(row)?;
    let sql =
        format!("SELECT {is_time}, quote({column}) FROM {table} it WHERE {column} NOT IN (0, -1) LIMIT 1");
    match &transaction.run_for_client(&sql, Args::NONE)?.rows.concat()[..] {
        [Value::Integer(0), Value::Text(value)] => Err(Abort::new(
            Code::InvalidRequest,
            format!(
                "the column has the value {value:.40}, which is no time in this format; the formats are text, seconds and milliseconds"
            ),
        )),
        _ => Ok(()),
    }
}

/// Deletes some expired rows, and returns when to do so again. A lasting error is recorded in the row.
pub(crate) async fn sweep(database: &Database, row: &Row) -> Result<Option<i64>, Error> {
    let (due_ms, error) = match try_sweep(database, row).await {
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

async fn try_sweep(database: &Database, row: &Row) -> Result<Option<i64>, Error> {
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
        let sql = format!(
            "DELETE FROM {table} WHERE ({key}) IN (SELECT {key} FROM {table} it \
             WHERE {is_near} AND {is_time} AND {time_ms} <= ?1 LIMIT {BATCH_ROWS})"
        );
        let args = Args::positional(vec![Value::Integer(now_ms() - lifetime_ms)]);
        Ok(transaction.run_for_client(&sql, args)?.affected_row_count)
    });
    // A full batch leaves more. Otherwise the deletion itself leads to the next look.
    let is_full = run_metered(database, delete).await?.output == u64::from(BATCH_ROWS);
    Ok(is_full.then(now_ms))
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
