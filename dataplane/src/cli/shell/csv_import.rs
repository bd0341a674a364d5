//! `.import`: inserts the rows of a CSV file into a table, atomically.

use super::session::Session;
use crate::cli::csv_file::{CsvFile, CsvOptions, create_table};
use anyhow::Context;
use orion_api::Value;
use orion_api::hrana::Statement;
use orion_sqlite::sql::quoted;
use std::path::PathBuf;

const COLUMNS: &str = "SELECT name FROM pragma_table_info(?)";

/// Read a CSV file into a table. A new table takes its column names from the first row.
#[derive(Clone, Debug, PartialEq, Eq, clap::Parser)]
#[command(name = ".import", no_binary_name = true)]
pub(super) struct CsvImport {
    /// The CSV file to read.
    file: PathBuf,
    /// The table to insert into. It is created if it does not exist.
    table: String,
    /// Accepted for scripts that were written for sqlite3.
    #[arg(long)]
    csv: bool,
    #[command(flatten)]
    options: CsvOptions,
}

impl Session {
    pub(super) async fn import_csv(&mut self, import: &CsvImport) -> anyhow::Result<()> {
        self.check_not_lost()?;
        let name = || import.file.display().to_string();
        let mut file = CsvFile::open(&import.file, &import.options).with_context(name)?;
        let first = file.first_row().with_context(name)?;
        let table = vec![Value::Text(import.table.clone())];
        let columns = self
            .execute(Statement::new(COLUMNS).with_args(table))
            .await?
            .rows
            .concat();
        self.execute(Statement::new("SAVEPOINT csv_import")).await?;
        let outer = self.begin_script();
        let inserted = self.insert_rows(&import.table, &columns, first, &mut file).await;
        self.end_script(outer).await?;
        if inserted.is_err() {
            // These fail if the error has ended the transaction, and then nothing is left to undo.
            let _ = self.execute(Statement::new("ROLLBACK TO csv_import")).await;
            let _ = self.execute(Statement::new("RELEASE csv_import")).await;
            return inserted.with_context(|| format!("nothing of {} was imported", name()));
        }
        self.execute(Statement::new("RELEASE csv_import")).await.map(drop)
    }

    /// For a table that exists, the first row is a header only if each of its fields names a column.
    async fn insert_rows(
        &mut self,
        table: &str,
        columns: &[Value],
        first: Vec<String>,
        file: &mut CsvFile,
    ) -> anyhow::Result<()> {
        let is_column = |field: &String| {
            let is_named =
                |column: &Value| matches!(column, Value::Text(it) if it.eq_ignore_ascii_case(field.trim()));
            columns.iter().any(is_named)
        };
        let mut list = String::new();
        let mut next = if columns.is_empty() {
            self.execute(Statement::new(create_table(table, &first)?)).await?;
            file.next_row()?
        } else if first.iter().all(is_column) {
            list = format!(
                "({})",
                Vec::from_iter(first.iter().map(|it| quoted(it.trim()))).join(",")
            );
            file.next_row()?
        } else {
            Some(first)
        };
        let table = quoted(table);
        while let Some(row) = next {
            let values = Vec::from_iter(row.iter().map(|field| format!("'{}'", field.replace('\'', "''"))));
            self.line = file.line() as usize;
            let added = self
                .add_row(format!("INSERT INTO {table}{list} VALUES({})", values.join(",")))
                .await;
            added.with_context(|| format!("line {}", self.line))?;
            next = file.next_row()?;
        }
        self.send_rows()
            .await
            .with_context(|| format!("line {}", self.line))
    }
}
