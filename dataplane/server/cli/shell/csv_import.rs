//! `.import`: inserts the rows of a CSV file into a table, atomically.

use super::session::Session;
use crate::cli::csv_file::{CsvFile, CsvOptions, Field, parse_separator};
use crate::cli::output::warn;
use anyhow::{Context, anyhow, ensure};
use orion_api::Value;
use orion_api::hrana::Statement;
use orion_sqlite::sql::quoted;
use std::path::PathBuf;

const COLUMNS: &str = "SELECT name, upper(type), \"notnull\" FROM pragma_table_info(?)";
const KEYS_TO_ITSELF: &str = "SELECT 1 FROM pragma_foreign_key_list(?1) WHERE \"table\" = ?1 COLLATE NOCASE";
const ORPHAN: &str = "SELECT coalesce('the row with rowid ' || \"rowid\", 'a row') || ' refers to a missing row of ' \
    || parent FROM pragma_foreign_key_check(?) LIMIT 1";

/// Read a CSV file into a table. A new table takes its column names from the first row.
#[derive(Clone, Debug, PartialEq, Eq, clap::Parser)]
#[command(name = ".import", no_binary_name = true)]
pub(super) struct CsvImport {
    /// The CSV file to read.
    file: PathBuf,
    /// The table to insert into. It is created if it does not exist.
    table: String,
    /// Ignore the separator that .separator or .mode has set.
    #[arg(long)]
    csv: bool,
    #[command(flatten)]
    options: CsvOptions,
}

/// A column that receives a field of each row.
struct Column {
    name: String,
    content: Content,
    is_integer: bool,
    is_nullable: bool,
    has_warned: bool,
}

/// What the declared type of a column says about its values.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Content {
    Text,
    Number,
    /// No type, or ANY.
    Any,
    /// Such as DATE, BOOLEAN or BLOB.
    Other,
}

impl Column {
    /// Reads a row of [`COLUMNS`].
    fn of(row: &[Value]) -> Option<Column> {
        let [Value::Text(name), Value::Text(declared), not_null] = row else {
            return None;
        };
        let has = |parts: &[&str]| parts.iter().any(|part| declared.contains(part));
        // In the order of SQLite's rules for affinity.
        let content = match declared.as_str() {
            "" | "ANY" => Content::Any,
            _ if has(&["INT"]) => Content::Number,
            _ if has(&["CHAR", "CLOB", "TEXT"]) => Content::Text,
            _ if has(&["REAL", "FLOA", "DOUB", "NUM", "DEC"]) => Content::Number,
            _ => Content::Other,
        };
        Some(Column {
            name: name.clone(),
            content,
            is_integer: has(&["INT"]),
            is_nullable: *not_null == Value::Integer(0),
            has_warned: false,
        })
    }

    /// The SQL literal for a field of line `line`.
    fn literal(&mut self, field: &Field, line: usize) -> anyhow::Result<String> {
        let text = field.text.as_str();
        let is_null = match self.content {
            Content::Text => false,
            // A NOT NULL constraint then fails, instead of being met by an empty text.
            Content::Number => text.trim().is_empty(),
            Content::Any => self.is_nullable && text.is_empty() && !field.was_quoted,
            Content::Other => self.is_nullable && text.trim().is_empty(),
        };
        if is_null {
            return Ok("NULL".to_owned());
        }
        ensure!(
            !(self.is_integer && may_group_thousands(text)),
            "line {line}: the point in {text:?} may separate thousands or decimals, and the column {:?} is for \
             integers\nhelp: save the file without the number format of that column",
            self.name
        );
        let is_number = || text.trim_ascii().parse::<f64>().is_ok_and(f64::is_finite);
        if self.content == Content::Number && !self.has_warned && !is_number() {
            self.has_warned = true;
            warn(&format!(
                "line {line}: {text:?} is not a number, so it stays text in the numeric column {:?}; later \
                 values of this column are not reported",
                self.name
            ));
        }
        Ok(orion_lexer::names::string(text))
    }
}

/// Whether a number is written like `12.000`, which SQLite reads as 12, and many spreadsheets as 12000.
fn may_group_thousands(text: &str) -> bool {
    let digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    let parts = text.trim().trim_start_matches(['-', '+']).split_once('.');
    parts.is_some_and(|(before, after)| {
        (1..=3).contains(&before.len())
            && !before.starts_with('0')
            && after.len() == 3
            && digits(before)
            && digits(after)
    })
}

impl Session {
    pub(super) async fn import_csv(&mut self, import: &CsvImport) -> anyhow::Result<()> {
        self.check_not_lost()?;
        let name = || import.file.display().to_string();
        let mut options = import.options.clone();
        if let (None, false, Some(separator)) = (options.separator, import.csv, self.style.chosen_separator())
        {
            let separator =
                parse_separator(separator).map_err(|why| anyhow!("the value of .separator: {why}"))?;
            options.separator = Some(separator);
        }
        let mut file = CsvFile::open(&import.file, &options).with_context(name)?;
        self.execute(Statement::new("SAVEPOINT csv_import")).await?;
        let outer = self.begin_script();
        let inserted = self.insert_rows(&import.table, &mut file).await;
        self.end_script(outer).await?;
        let error = match inserted {
            Err(error) => error,
            Ok(()) => match self.execute(Statement::new("RELEASE csv_import")).await {
                // A deferred foreign key has failed the commit, which leaves the transaction open.
                Err(error) if self.is_in_transaction() => self.naming_orphan(&import.table, error).await,
                released => return released.map(drop),
            },
        };
        // These fail if the error has ended the transaction, and then nothing is left to undo.
        let _ = self.execute(Statement::new("ROLLBACK TO csv_import")).await;
        let _ = self.execute(Statement::new("RELEASE csv_import")).await;
        Err(error.context(format!("nothing of {} was imported", name())))
    }

    async fn insert_rows(&mut self, table: &str, file: &mut CsvFile) -> anyhow::Result<()> {
        let mut columns = self.columns_of(table).await?;
        let targets = if columns.is_empty() {
            self.execute(Statement::new(file.create_table(table)?)).await?;
            columns = self.columns_of(table).await?;
            Vec::from_iter((0..columns.len()).map(Some))
        } else {
            file.match_columns(&Vec::from_iter(columns.iter().map(|column| column.name.as_str())))?
        };
        // A row may refer to a later one. The pragma ends with the transaction; turning it off earlier would
        // make SQLite forget the violations.
        if !self.rows_about(table, KEYS_TO_ITSELF).await?.is_empty() {
            self.execute(Statement::new("PRAGMA defer_foreign_keys=ON"))
                .await?;
        }
        let names = Vec::from_iter(targets.iter().flatten().map(|at| quoted(&columns[*at].name)));
        let insert = format!("INSERT INTO {}({}) VALUES", quoted(table), names.join(","));
        while let Some(row) = file.next_row()? {
            let line = file.line() as usize;
            let mut values = Vec::new();
            for ((field, target), number) in row.iter().zip(&targets).zip(1u32..) {
                match target {
                    Some(at) => values.push(columns[*at].literal(field, line)?),
                    None => ensure!(
                        field.text.trim().is_empty(),
                        "line {line} has a value in field {number}, for which the header names no column"
                    ),
                }
            }
            self.line = line;
            let added = self.add_row(format!("{insert}({})", values.join(","))).await;
            added.with_context(|| format!("line {}", self.line))?;
        }
        self.send_rows()
            .await
            .with_context(|| format!("line {}", self.line))
    }

    async fn columns_of(&mut self, table: &str) -> anyhow::Result<Vec<Column>> {
        let rows = self.rows_about(table, COLUMNS).await?;
        let columns = rows.iter().map(|row| Column::of(row)).collect::<Option<_>>();
        columns.context("the server described the table's columns in an unexpected form")
    }

    /// Adds a row that violates a foreign key to `error`, if the table has one.
    async fn naming_orphan(&mut self, table: &str, error: anyhow::Error) -> anyhow::Error {
        match self
            .rows_about(table, ORPHAN)
            .await
            .unwrap_or_default()
            .concat()
            .pop()
        {
            Some(Value::Text(orphan)) => error.context(orphan),
            _ => error,
        }
    }

    /// Runs a query whose parameter is the name of a table.
    async fn rows_about(&mut self, table: &str, sql: &str) -> anyhow::Result<Vec<Vec<Value>>> {
        let statement = Statement::new(sql).with_args(vec![Value::Text(table.to_owned())]);
        Ok(self.execute(statement).await?.rows)
    }
}
