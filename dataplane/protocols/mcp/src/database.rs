//! The SQL behind each tool, and its result as JSON that is small enough for a model's context.
//!
//! INVARIANT: only [`Database::execute`] and [`Database::branch`] write. Everything else is one statement in a read-only
//! transaction, which the storage layer enforces. Tested by `mcp_writes_only_if_server_and_token_allow_it`.

use orion_api::admin::{CreateDatabase, JobPhase, OperationId, RestoreSource, StartRestore};
use orion_api::client::{self, Client, SqlOptions};
use orion_api::hrana::{Batch, Condition, PipelineRequest, Plain, Request, Statement, StatementResult, Step};
use orion_api::{DatabaseName, Kind, Moment, Value};
use orion_sqlite::sql::{quoted, words};
use serde_json::{Value as Json, json};
use std::time::Duration;

pub(crate) const ROWS_DEFAULT: usize = 100;
const ROWS_MAX: usize = 1000;

/// A result gets no further rows once it has this size.
const RESULT_BYTES: usize = 256 << 10;

/// A longer text is cut, and a longer blob is replaced by its length.
const VALUE_BYTES_MAX: usize = 4 << 10;

/// The statistics of a table's columns cover this many rows, so that they are quick for any table.
const SUMMARY_ROWS: usize = 100_000;

/// The columns whose statistics one query computes.
const SUMMARY_COLUMNS: usize = 100;

/// The pause between two requests for the state of a new branch.
const POLL: Duration = Duration::from_millis(100);

/// The tables and views of the application, without those of SQLite, of its modules and of the server.
const TABLES: &str = concat!(
    "SELECT name, type FROM pragma_table_list WHERE schema = 'main' AND type != 'shadow' \
    AND NOT ",
    orion_lexer::is_internal!("name")
);

/// Why a tool failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Server(#[from] client::Error),
    #[error("invalid arguments: {0}")]
    Arguments(#[from] serde_json::Error),
    #[error("invalid arguments: limit must be a whole number that is not negative")]
    Limit,
    #[error("no such table: {0}")]
    NoSuchTable(String),
    #[error("the table {0} has no column {1}")]
    NoSuchColumn(String, String),
    #[error("{0} is not a full-text table of FTS5; use query with LIKE instead")]
    NoTextIndex(String),
    #[error("{0}")]
    Refused(String),
    #[error("this server allows no writes through MCP; its setting is mcp.allow_writes")]
    WritesDisabled,
    #[error("a transaction cannot span several calls; each statement is committed at once")]
    Transaction,
}

/// A database that the caller's token may read.
#[derive(Clone)]
pub(crate) struct Database(Client);

impl Database {
    /// Checks the token and the database's name with a request that runs no SQL.
    pub(crate) async fn connect(client: Client) -> Result<Database, client::Error> {
        let empty = PipelineRequest {
            baton: None,
            requests: vec![Request::Close],
        };
        client.pipeline(&empty, &SqlOptions::default()).await?;
        Ok(Database(client))
    }

    pub(crate) async fn list_tables(&self) -> Result<Json, Error> {
        let rows = self
            .read(&format!("{TABLES} ORDER BY name"), Vec::new())
            .await?
            .rows;
        let tables = rows
            .iter()
            .map(|row| json!({"name": Plain(&row[0]), "type": Plain(&row[1])}));
        Ok(json!({"tables": Vec::from_iter(tables)}))
    }

    pub(crate) async fn describe(&self, table: Option<String>) -> Result<Json, Error> {
        let sql = format!(
            "SELECT sql FROM sqlite_schema WHERE sql NOT NULL AND tbl_name COLLATE NOCASE IN \
             (SELECT name FROM ({TABLES}) WHERE ?1 IS NULL OR name = ?1 COLLATE NOCASE) ORDER BY tbl_name, rowid"
        );
        let name = table.clone().map_or(Value::Null, Value::Text);
        let statements = self.read(&sql, vec![name]).await?.rows.concat();
        match table {
            Some(table) if statements.is_empty() => Err(Error::NoSuchTable(table)),
            _ => Ok(json!({"statements": Vec::from_iter(statements.iter().map(Plain))})),
        }
    }

    pub(crate) async fn query(&self, sql: &str, args: Vec<Value>, limit: usize) -> Result<Json, Error> {
        let inner = sql.trim_end_matches(|c: char| c == ';' || c.is_whitespace());
        let limited = format!("SELECT * FROM ({inner}\n) LIMIT {}", limit + 1);
        let result = match self.read(&limited, args.clone()).await {
            // A pragma cannot be a subquery, and an error should be about the caller's own text.
            Err(error) if error.kind() == Kind::Invalid => self.read(sql, args).await,
            result => result,
        };
        Ok(grid(&result?, limit))
    }

    pub(crate) async fn explain(&self, sql: &str, args: Vec<Value>) -> Result<Json, Error> {
        let rows = self.read(&format!("EXPLAIN QUERY PLAN {sql}"), args).await?.rows;
        let step =
            |row: &Vec<Value>| json!({"id": cell(&row[0]), "parent": cell(&row[1]), "detail": cell(&row[3])});
        Ok(json!({"plan": Vec::from_iter(rows.iter().map(step))}))
    }

    pub(crate) async fn summarize(&self, table: &str) -> Result<Json, Error> {
        let table = format!("main.{}", quoted(table));
        let first = self
            .read(&format!("SELECT * FROM {table} LIMIT 5"), Vec::new())
            .await?;
        let count = self
            .read(&format!("SELECT count(*) FROM {table}"), Vec::new())
            .await?;
        let mut columns = Vec::new();
        for some in first.cols.chunks(SUMMARY_COLUMNS) {
            let names = some
                .iter()
                .map(|it| quoted(it.name.as_deref().unwrap_or_default()));
            let figures =
                names.map(|it| format!("count(*) - count({it}), count(DISTINCT {it}), min({it}), max({it})"));
            let figures = Vec::from_iter(figures).join(", ");
            let sql = format!("SELECT {figures} FROM (SELECT * FROM {table} LIMIT {SUMMARY_ROWS})");
            let values = self.read(&sql, Vec::new()).await?.rows.concat();
            for (column, [nulls, distinct, min, max]) in some.iter().zip(values.as_chunks().0) {
                columns.push(json!({
                    "name": column.name, "type": column.decltype,
                    "nulls": cell(nulls), "distinct": cell(distinct), "min": cell(min), "max": cell(max),
                }));
            }
        }
        Ok(json!({
            "row_count": count.rows.concat().first().map(cell),
            "statistics_row_limit": SUMMARY_ROWS,
            "columns": columns,
            "first_rows": grid(&first, ROWS_DEFAULT)["rows"],
        }))
    }

    pub(crate) async fn execute(&self, sql: &str, args: Vec<Value>) -> Result<Json, Error> {
        // The caller would expect that it can still roll back its next statements.
        let verb = words(sql).next().unwrap_or_default();
        if verb.eq_ignore_ascii_case("BEGIN") || verb.eq_ignore_ascii_case("SAVEPOINT") {
            return Err(Error::Transaction);
        }
        let statement = Statement::new(sql).with_args(args);
        let result = self.0.execute(statement, &SqlOptions::default()).await?;
        let mut reply = grid(&result, ROWS_DEFAULT);
        reply["rows_changed"] = result.affected_row_count.into();
        reply["last_insert_rowid"] = cell(&result.last_insert_rowid.map_or(Value::Null, Value::Integer));
        Ok(reply)
    }

    /// The name of the database, without the moment that the endpoint's URL may have.
    fn name(&self) -> &str {
        Moment::split(self.0.database().unwrap_or_default()).0
    }

    /// The database at an earlier time or version.
    pub(crate) fn at(&self, moment: &str) -> Result<Database, Error> {
        Ok(Database(self.0.with_database(&format!(
            "{}@{}",
            self.name(),
            moment_of(moment)?
        ))))
    }

    /// Creates a branch, which is dropped after `lifetime`. The admin API checks the token.
    pub(crate) async fn branch(
        &self,
        name: DatabaseName,
        at: Option<&str>,
        lifetime: Duration,
    ) -> Result<Json, Error> {
        let at = at.or(Moment::split(self.0.database().unwrap_or_default()).1);
        let at = at.map(moment_of).transpose()?;
        let parent = self
            .name()
            .parse::<DatabaseName>()
            .map_err(|why| Error::Refused(why.to_string()))?;
        let request = StartRestore {
            database: CreateDatabase {
                idempotency_key: Some(OperationId::new_v4().to_string()),
                ..CreateDatabase::named(name.clone())
            },
            source: RestoreSource::Name(parent),
            time_ms: at.and_then(Moment::time_ms),
            version: at.and_then(Moment::version),
            copy: false,
            ttl_ms: Some(lifetime.as_millis() as u64),
            schema_only: false,
            durability: None,
        };
        loop {
            let job = self.0.restore(&request).await?;
            match job.error {
                Some(error) => return Err(Error::Refused(error.message)),
                None if job.phase == JobPhase::Completed => {
                    return Ok(
                        json!({"database": name, "version": job.version, "endpoint": format!("/{name}/mcp")}),
                    );
                }
                None => tokio::time::sleep(POLL).await,
            }
        }
    }

    pub(crate) async fn read(&self, sql: &str, args: Vec<Value>) -> Result<StatementResult, client::Error> {
        let steps = [
            (None, Statement::new("BEGIN TRANSACTION READONLY")),
            (Some(Condition::Ok(0)), Statement::new(sql).with_args(args)),
            (None, Statement::new("ROLLBACK")),
        ];
        let steps = steps.map(|(condition, stmt)| Step { condition, stmt }).into();
        let result = self.0.batch(Batch { steps }, &SqlOptions::default()).await?;
        let (mut results, mut errors) = (
            result.step_results.into_iter(),
            result.step_errors.into_iter().flatten(),
        );
        results.nth(1).flatten().ok_or_else(|| match errors.next() {
            Some(error) => error.into(),
            None => client::Error::Protocol("a statement has neither a result nor an error".to_owned()),
        })
    }
}

fn moment_of(text: &str) -> Result<Moment, Error> {
    Moment::parse_relative(text).map_err(|why| Error::Refused(why.to_string()))
}

/// Reads a number of rows. Some hosts write every number with a fraction.
pub(crate) fn limit(given: Option<f64>, default: usize) -> Result<usize, Error> {
    match given {
        None => Ok(default),
        Some(limit) if limit >= 0.0 && limit.fract() == 0.0 => Ok(ROWS_MAX.min(limit as usize)),
        Some(_) => Err(Error::Limit),
    }
}

pub(crate) fn grid(result: &StatementResult, limit: usize) -> Json {
    let mut bytes = 0;
    let rows = result
        .rows
        .iter()
        .take(limit)
        .map(|row| Json::from_iter(row.iter().map(cell)));
    let rows = Vec::from_iter(rows.take_while(|row| {
        let has_space = bytes < RESULT_BYTES;
        bytes += row.to_string().len();
        has_space
    }));
    let columns = Vec::from_iter(result.cols.iter().map(|column| &column.name));
    json!({"columns": columns, "truncated": rows.len() < result.rows.len(), "rows": rows})
}

fn cell(value: &Value) -> Json {
    match value {
        Value::Text(text) if text.len() > VALUE_BYTES_MAX => {
            json!({"type": "text", "bytes": text.len(), "start": text[..text.floor_char_boundary(VALUE_BYTES_MAX)]})
        }
        Value::Blob(blob) if blob.len() > VALUE_BYTES_MAX => json!({"type": "blob", "bytes": blob.len()}),
        Value::Real(number) if !number.is_finite() => json!({"type": "float", "value": number.to_string()}),
        value => json!(Plain(value)),
    }
}
