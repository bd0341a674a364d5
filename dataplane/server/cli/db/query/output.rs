//! Where the rows of a query over many databases go: to the terminal, or into a temporary database for a second
//! query.

use super::Failure;
use crate::cli::shell::render::{self, Mode, Part};
use anyhow::{Context, anyhow};
use orion_api::hrana::{Column, StatementResult};
use orion_api::{DatabaseName, Value};
use orion_sqlite::sql::{ScriptRunner, quoted};
use rusqlite::Connection;
use rusqlite::types::{Value as Stored, ValueRef};
use std::io::Write;

/// The rows that the modes with aligned columns print at a time.
const ALIGNED_ROWS: usize = 1000;

const THEN_FAILED: &str = "the query of --then failed";

pub(super) struct Output<'a, W> {
    /// The columns of the first database, which all others must have too.
    columns: Option<Vec<String>>,
    /// The second query, and the database that it reads.
    then: Option<(&'a str, Connection)>,
    printer: Printer<'a, W>,
}

impl<'a, W: Write> Output<'a, W> {
    pub(super) fn new(mode: Mode, then: Option<&'a str>, out: &'a mut W) -> anyhow::Result<Output<'a, W>> {
        let open = |sql| -> rusqlite::Result<_> {
            // Without a name, SQLite keeps the database in a file that it deletes.
            let sqlite = Connection::open("")?;
            ScriptRunner::on(&sqlite)?.run("BEGIN")?;
            Ok((sql, sqlite))
        };
        Ok(Output {
            columns: None,
            then: then.map(open).transpose()?,
            printer: Printer {
                mode,
                waiting: StatementResult::default(),
                is_first: true,
                out,
            },
        })
    }

    /// Takes rows of a database.
    pub(super) fn add(&mut self, database: &DatabaseName, part: StatementResult) -> Result<(), Failure> {
        let columns = Vec::from_iter(part.cols.into_iter().map(|it| it.name.unwrap_or_default()));
        let is_same = |known: &[String]| {
            known.len() == columns.len() && known.iter().zip(&columns).all(|(a, b)| a.eq_ignore_ascii_case(b))
        };
        match &self.columns {
            None => self.begin(columns).map_err(Failure::Output)?,
            Some(known) if is_same(known) => {}
            Some(known) => {
                let (columns, known) = (columns.join(", "), known.join(", "));
                return Err(Failure::Database(anyhow!(
                    "its columns are ({columns}), and not ({known}); name them in the query"
                )));
            }
        }
        let rows = part
            .rows
            .into_iter()
            .map(|row| Vec::from_iter([Value::Text(database.to_string())].into_iter().chain(row)));
        self.take(rows.collect()).map_err(Failure::Output)
    }

    fn begin(&mut self, columns: Vec<String>) -> anyhow::Result<()> {
        let mut names = vec!["database".to_owned()];
        for column in &columns {
            let numbered = (1..).map(|number| format!("{column}:{number}"));
            let mut choices = [column.clone()].into_iter().chain(numbered);
            let free = choices.find(|it| !names.iter().any(|name| name.eq_ignore_ascii_case(it)));
            names.extend(free);
        }
        if let Some((then, sqlite)) = &self.then {
            let list = Vec::from_iter(names.iter().map(|name| quoted(name))).join(", ");
            sqlite.execute_batch(&format!("CREATE TABLE results ({list})"))?;
            // A mistake shows before the other databases are queried.
            let statement = sqlite.prepare(then).context(THEN_FAILED)?;
            names = statement.column_names().map(str::to_owned).collect();
        }
        self.printer.waiting.cols = names
            .into_iter()
            .map(|name| Column {
                name: Some(name),
                decltype: None,
            })
            .collect();
        self.columns = Some(columns);
        Ok(())
    }

    fn take(&mut self, rows: Vec<Vec<Value>>) -> anyhow::Result<()> {
        let Some((_, sqlite)) = &self.then else {
            return self.printer.add(rows);
        };
        let places = ", ?".repeat(self.columns.as_ref().map_or(0, Vec::len));
        let mut insert = sqlite.prepare_cached(&format!("INSERT INTO results VALUES (?{places})"))?;
        for row in rows {
            insert.execute(rusqlite::params_from_iter(row.into_iter().map(stored)))?;
        }
        Ok(())
    }

    /// Keeps the rows of a database that has failed halfway out of the second query.
    pub(super) fn withdraw(&mut self, database: &DatabaseName) -> anyhow::Result<()> {
        if let Some((_, sqlite)) = self.then.as_ref().filter(|_| self.columns.is_some()) {
            sqlite.execute_batch("CREATE INDEX IF NOT EXISTS results_by_database ON results (database)")?;
            sqlite.execute("DELETE FROM results WHERE database = ?", [database.as_str()])?;
        }
        Ok(())
    }

    pub(super) fn finish(&mut self) -> anyhow::Result<()> {
        if let Some((then, sqlite)) = self.then.as_ref().filter(|_| self.columns.is_some()) {
            let mut statement = sqlite.prepare(then)?;
            let count = statement.column_count();
            let mut rows = statement.query([]).context(THEN_FAILED)?;
            while let Some(row) = rows.next().context(THEN_FAILED)? {
                let values = (0..count).map(|index| row.get_ref(index).map(value));
                self.printer.add(vec![values.collect::<Result<_, _>>()?])?;
            }
        }
        self.printer.print(true)
    }
}

/// Prints rows in parts. It holds the latest ones back, because the last part ends a JSON array.
struct Printer<'a, W> {
    mode: Mode,
    waiting: StatementResult,
    is_first: bool,
    out: &'a mut W,
}

impl<W: Write> Printer<'_, W> {
    fn add(&mut self, rows: Vec<Vec<Value>>) -> anyhow::Result<()> {
        let is_aligned = matches!(self.mode, Mode::Table | Mode::Column | Mode::Markdown);
        if !rows.is_empty() && self.waiting.rows.len() >= if is_aligned { ALIGNED_ROWS } else { 1 } {
            self.print(false)?;
        }
        self.waiting.rows.extend(rows);
        Ok(())
    }

    fn print(&mut self, is_last: bool) -> anyhow::Result<()> {
        let is_first = std::mem::take(&mut self.is_first);
        render::write_part(
            &self.waiting,
            &self.mode.into(),
            Part { is_first, is_last },
            self.out,
        )?;
        self.waiting.rows.clear();
        Ok(())
    }
}

fn stored(value: Value) -> Stored {
    match value {
        Value::Null => Stored::Null,
        Value::Integer(integer) => Stored::Integer(integer),
        Value::Real(real) => Stored::Real(real),
        Value::Text(text) => Stored::Text(text),
        Value::Blob(blob) => Stored::Blob(blob.into()),
    }
}

fn value(stored: ValueRef<'_>) -> Value {
    match stored {
        ValueRef::Null => Value::Null,
        ValueRef::Integer(integer) => Value::Integer(integer),
        ValueRef::Real(real) => Value::Real(real),
        ValueRef::Text(text) => Value::Text(String::from_utf8_lossy(text).into_owned()),
        ValueRef::Blob(blob) => Value::Blob(blob.to_vec().into()),
    }
}
