//! The state of the shell, and the handling of each input line.
//!
//! A [`Session`] collects lines into statements and executes dot commands. It runs all statements on one
//! stream, so that transactions, TEMP tables and pragmas last from one to the next. It does not depend on a
//! terminal: it takes lines, writes text and returns errors.

use std::io::Write;
use std::path::PathBuf;
use std::time::Instant;

use orion_api::admin::CreateDatabase;
use orion_api::client::{Client, Error, Stream};
use orion_api::hrana::{Outcome, Request, Response, Statement, StatementResult};
use orion_api::{Code, DatabaseName, Value};
use orion_plan::{DumpShape, DumpTranslator};

use super::dot::{self, Dot, HELP};
use super::dumps::Dump;
use super::render::{self, Mode, Part, Style};
use super::rows::Rows;
use crate::cli::db;
use crate::cli::output::warn;
use orion_engine::views;
use orion_sqlite::sql::{Splitter, terminator, words};

const TABLES: &str = "SELECT name FROM sqlite_schema WHERE type IN ('table', 'view') AND name NOT LIKE 'sqlite!_%' ESCAPE '!' ORDER BY name";
/// Omits SQLite's internal tables and the shadow tables of virtual tables. SQLite creates those itself, and
/// rejects CREATE statements for them.
const SCHEMA: &str = "SELECT sql FROM sqlite_schema WHERE sql IS NOT NULL AND (?1 IS NULL OR tbl_name = ?1 COLLATE NOCASE) \
    AND name NOT LIKE 'sqlite!_%' ESCAPE '!' AND name NOT IN (SELECT name FROM pragma_table_list WHERE type = 'shadow') \
    ORDER BY tbl_name, type NOT IN ('table', 'view'), type, name";

/// The last line of a dump in which SQLite's shell met an error. Such a dump would load nothing and succeed.
pub(in crate::cli) const END_OF_A_DAMAGED_DUMP: &str = "ROLLBACK; -- due to errors";

/// Whether to read on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Flow {
    GoOn,
    /// Run this file first.
    Read(PathBuf),
    Quit,
}

/// The state of the transaction from the user's point of view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Transaction {
    None,
    Open,
    /// It ended with its stream, and the user has not ended it yet.
    Lost,
}

/// The state after the statements that have succeeded so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    NothingRan,
    Committed,
    InTransaction,
}

/// A shell's state.
pub(super) struct Session {
    client: Client,
    stream: Stream,
    transaction: Transaction,
    pending: Splitter,
    pub(super) style: Style,
    echo: bool,
    pub(super) dump: Dump,
    pub(super) dump_shape: DumpShape,
    translator: DumpTranslator,
    timer: bool,
    progress: Progress,
    /// The buffered INSERTs of a script. `None` on a terminal, where each statement is sent at once.
    rows: Option<Rows>,
    /// The number of the last line; after an error, of the one that failed.
    pub(super) line: usize,
}

/// The state of the enclosing script or terminal, saved while a script runs.
pub(super) struct Outer {
    rows: Option<Rows>,
    line: usize,
}

impl Session {
    pub(super) fn new(client: Client, mode: Mode) -> Session {
        // A large result can take minutes.
        let client = client.without_timeout();
        Session {
            stream: client.stream(),
            client,
            transaction: Transaction::None,
            pending: Splitter::default(),
            style: Style {
                mode,
                ..Style::default()
            },
            echo: false,
            dump: Dump::None,
            dump_shape: DumpShape::default(),
            translator: DumpTranslator::default(),
            timer: false,
            progress: Progress::NothingRan,
            rows: None,
            line: 0,
        }
    }

    pub(super) fn client(&self) -> &Client {
        &self.client
    }

    /// Enters script mode, in which [`Rows`] are buffered until another statement, the end of the script or
    /// [`Session::send_rows`].
    pub(super) fn begin_script(&mut self) -> Outer {
        Outer {
            rows: self.rows.replace(Rows::default()),
            line: std::mem::take(&mut self.line),
        }
    }

    /// Restores the state from before a script, and discards the script's unfinished statement.
    pub(super) async fn end_script(&mut self, outer: Outer) -> anyhow::Result<()> {
        (self.rows, self.line) = (outer.rows, outer.line);
        self.discard_pending();
        self.end_dump().await
    }

    /// Goes back to the terminal after Ctrl-C.
    pub(super) fn leave_scripts(&mut self) {
        self.rows = None;
    }

    pub(super) fn is_script(&self) -> bool {
        self.rows.is_some()
    }

    pub(super) fn is_autocommit(&self) -> bool {
        self.transaction == Transaction::None
    }

    pub(super) fn is_in_transaction(&self) -> bool {
        self.transaction == Transaction::Open
    }

    pub(super) fn count_line(&mut self) {
        self.line += 1;
    }

    pub(super) fn line_number(&self) -> usize {
        self.line
    }

    /// What to show before the next line.
    pub(super) fn prompt(&self) -> String {
        let database = self.client.database().unwrap_or("orion");
        let mark = match self.transaction {
            Transaction::None => "",
            Transaction::Open => "*",
            Transaction::Lost => "!",
        };
        match self.pending.is_blank() {
            true => format!("{database}{mark}> "),
            false => format!(
                "{:>width$}",
                "...> ",
                width = database.chars().count() + mark.len() + 2
            ),
        }
    }

    /// Forgets what was typed of a statement.
    pub(super) fn discard_pending(&mut self) {
        self.pending = Splitter::default();
    }

    /// Abandons the stream with its transaction, pragmas and TEMP tables. Returns a message that says so.
    pub(super) fn lose_stream(&mut self) -> &'static str {
        self.stream.forget();
        self.dump = Dump::None;
        if self.transaction == Transaction::None {
            return "the connection is gone, with its pragmas and TEMP tables";
        }
        self.transaction = Transaction::Lost;
        "the connection is gone, with its transaction, pragmas and TEMP tables"
    }

    /// Takes one line.
    pub(super) async fn line(&mut self, line: &str, out: &mut impl Write) -> anyhow::Result<Flow> {
        self.count_line();
        if self.echo {
            writeln!(out, "{line}")?;
        }
        if self.pending.is_blank() && line.trim_start().starts_with('.') {
            self.discard_pending();
            self.flush(out).await?;
            self.end_dump().await?;
            return self
                .dot(dot::parse(line.trim()).map_err(anyhow::Error::msg)?, out)
                .await;
        }
        // A comment, as in SQLite's shell.
        if self.pending.is_blank() && line.starts_with('#') {
            return Ok(Flow::GoOn);
        }
        let is_damaged = self.pending.is_blank() && line.trim_end() == END_OF_A_DAMAGED_DUMP;
        for sql in self.pending.line(line) {
            self.statement_or_dump(sql, out).await?;
        }
        anyhow::ensure!(
            !is_damaged,
            "the program that made this dump found an error in the database; nothing of it was loaded"
        );
        Ok(Flow::GoOn)
    }

    /// Runs all buffered input. The last statement may lack its semicolon.
    pub(super) async fn flush(&mut self, out: &mut impl Write) -> anyhow::Result<()> {
        if let Some(last) = self.pending.take_rest() {
            self.statement_or_dump(last, out).await?;
        }
        self.run_held(out).await?;
        self.send_rows().await
    }

    /// The input is over. An open transaction is rolled back.
    pub(super) async fn end(&mut self, out: &mut impl Write) -> anyhow::Result<()> {
        self.flush(out).await?;
        let was_open = self.transaction == Transaction::Open;
        self.leave().await;
        match was_open {
            true => Err(anyhow::Error::msg(
                "a transaction was still open at the end of the input, and was rolled back",
            )),
            false => Ok(()),
        }
    }

    /// Closes the stream. An open transaction would otherwise block other writers until it expires.
    ///
    /// INVARIANT: a failure to close is not an error, or the user would repeat statements that have
    /// committed. Tested by `a_script_whose_stream_cannot_be_closed_has_run`.
    pub(super) async fn leave(&mut self) {
        let _ = self.stream.close().await;
    }

    pub(super) fn progress(&self) -> Progress {
        self.progress
    }

    pub(super) async fn statement(&mut self, sql: String, out: &mut impl Write) -> anyhow::Result<()> {
        if self.transaction == Transaction::Lost {
            // INVARIANT: no statement of a lost transaction runs in autocommit mode. Tested by
            // `nothing_runs_unasked_after_a_stream_has_expired`.
            let first: Vec<String> = words(&sql).take(3).map(str::to_ascii_lowercase).collect();
            match first.iter().map(String::as_str).collect::<Vec<_>>()[..] {
                ["begin", ..] => self.transaction = Transaction::None,
                ["rollback"] | ["rollback", "transaction"] => {
                    self.transaction = Transaction::None;
                    return Ok(());
                }
                _ => self.check_not_lost()?,
            }
        }
        if self.transaction == Transaction::None && !self.dump.is_loading() {
            self.translator = DumpTranslator::default();
            return self.run(sql, out).await;
        }
        for sql in self.translator.translate(sql).map_err(anyhow::Error::msg)? {
            match self.is_script() && !self.timer && Rows::takes(&sql) {
                true => self.add_row(sql).await?,
                false => self.run(sql, out).await?,
            }
        }
        Ok(())
    }

    /// Adds an INSERT to those that are sent together. Only within a script.
    pub(super) async fn add_row(&mut self, sql: String) -> anyhow::Result<()> {
        let rows = self.rows.get_or_insert_default();
        rows.add(self.line, sql);
        match rows.is_full() {
            true => self.send_rows().await,
            false => Ok(()),
        }
    }

    async fn run(&mut self, sql: String, out: &mut impl Write) -> anyhow::Result<()> {
        self.send_rows().await?;
        let start = Instant::now();
        self.stream.options().fetches_rows = true;
        let mut result = self.execute_as_set(Statement::new(sql)).await?;
        let elapsed = start.elapsed();
        self.progress = match self.transaction {
            Transaction::None => Progress::Committed,
            Transaction::Open | Transaction::Lost => Progress::InTransaction,
        };
        match result.more_rows.take() {
            Some(baton) => self.print_parts(&mut result, baton, out).await?,
            None => render::write(&result, &self.style, out)?,
        }
        if self.timer {
            let server = result.query_duration_ms;
            writeln!(
                out,
                "{:.3} ms, of which {server:.3} ms in SQLite",
                elapsed.as_secs_f64() * 1e3
            )?;
        }
        Ok(())
    }

    /// Prints a large result, whose rows are fetched into `result` one part at a time.
    async fn print_parts(
        &self,
        result: &mut StatementResult,
        baton: String,
        out: &mut impl Write,
    ) -> anyhow::Result<()> {
        let (mut next, mut is_first) = (Some(baton), true);
        while let Some(baton) = next {
            let fetched = self.client.fetch_rows(baton).await?;
            (result.rows, next) = (fetched.rows, fetched.more_rows);
            let is_last = next.is_none();
            if let Err(error) = render::write_part(result, &self.style, Part { is_first, is_last }, out) {
                if let Some(baton) = next {
                    drop(self.client.discard_rows(baton).await);
                }
                return Err(error.into());
            }
            is_first = false;
        }
        Ok(())
    }

    /// Sends the buffered INSERTs.
    pub(super) async fn send_rows(&mut self) -> anyhow::Result<()> {
        let (lines, batch) = self.rows.as_mut().map(Rows::take).unwrap_or_default();
        let Some(first) = lines.first() else {
            return Ok(());
        };
        let last = std::mem::replace(&mut self.line, *first);
        let Response::Batch(result) = self.request(Request::Batch(batch)).await? else {
            return Err(of_another_type().into());
        };
        let mut errors = lines.into_iter().zip(result.step_errors);
        let failed = errors.find_map(|(line, error)| Some((line, error?)));
        self.line = failed.as_ref().map_or(last, |(line, _)| *line);
        failed.map_or(Ok(()), |(_, error)| Err(Error::from(error).into()))
    }

    /// Runs a statement whose result must fit in one reply.
    pub(super) async fn execute(&mut self, statement: Statement) -> anyhow::Result<StatementResult> {
        self.stream.options().fetches_rows = false;
        self.execute_as_set(statement).await
    }

    async fn execute_as_set(&mut self, statement: Statement) -> anyhow::Result<StatementResult> {
        match self.request(Request::Execute(statement)).await? {
            Response::Execute(result) => Ok(result),
            _ => Err(of_another_type().into()),
        }
    }

    /// Runs a request on the stream. It is never retried on a new stream, where it could have a different
    /// effect: `PRAGMA foreign_keys=OFF` would be gone, or a TEMP table that hides another table. A stream
    /// without such state does not expire.
    async fn request(&mut self, request: Request) -> anyhow::Result<Response> {
        let was_open = self.stream.is_open();
        match self.try_request(request).await {
            Err(error) if error.code() == Some(Code::StreamExpired) => {
                anyhow::bail!(
                    "the statement did not run: {} (STREAM_EXPIRED)",
                    self.lose_stream()
                )
            }
            Err(error) if was_open && !self.stream.is_open() => {
                Err(anyhow::Error::from(error).context(self.lose_stream()))
            }
            result => Ok(result?),
        }
    }

    async fn try_request(&mut self, request: Request) -> Result<Response, Error> {
        let outcomes = self
            .stream
            .requests(vec![request, Request::GetAutocommit])
            .await?;
        let mut outcomes = outcomes.into_iter();
        let (first, second) = (outcomes.next(), outcomes.next());
        // A dot command runs on a new stream, which knows nothing of a transaction that is lost.
        if let Some(Outcome::Ok(Response::GetAutocommit { is_autocommit })) = second
            && self.transaction != Transaction::Lost
        {
            self.transaction = if is_autocommit {
                Transaction::None
            } else {
                Transaction::Open
            };
        }
        match first {
            Some(Outcome::Ok(response)) => Ok(response),
            Some(Outcome::Error(error)) => Err(error.into()),
            None => Err(of_another_type()),
        }
    }

    async fn dot(&mut self, dot: Dot, out: &mut impl Write) -> anyhow::Result<Flow> {
        match dot {
            Dot::Quit => return Ok(Flow::Quit),
            Dot::Read(path) => return Ok(Flow::Read(path)),
            Dot::Import(import) => self.import_csv(&import).await?,
            Dot::Headers(header) => self.style.header = header,
            Dot::Bail(true) | Dot::Nothing => {}
            Dot::Bail(false) => warn(".bail off has no effect: a script stops at its first error"),
            Dot::Echo(on) => self.echo = on,
            Dot::EscapeFormulas(on) => self.style.escapes_formulas = on,
            Dot::NullValue(text) => self.style.null = Some(text),
            Dot::Print(text) => writeln!(out, "{text}")?,
            Dot::Separator(text) => self.style.separator = Some(text),
            Dot::Width(widths) => self.style.widths = widths,
            Dot::Help => out.write_all(HELP.as_bytes())?,
            Dot::Timer(on) => self.timer = on,
            Dot::Mode(Some(mode)) => {
                // As in SQLite's shell, these modes bring their own separator.
                if matches!(mode, Mode::List | Mode::Csv | Mode::Tabs) {
                    self.style.separator = None;
                }
                self.style.mode = mode;
            }
            Dot::Mode(None) => writeln!(out, "{}", format!("{:?}", self.style.mode).to_lowercase())?,
            Dot::Use(name) => self.go_to(&name).await?,
            Dot::Create(name) => {
                let name = name.parse()?;
                self.client.create_database(&CreateDatabase::named(name)).await?;
            }
            Dot::Databases => db::tables::databases(&self.client.all_databases(false).await?).print(out)?,
            Dot::Metrics => db::tables::metrics(&self.client.metrics().await?).print(out)?,
            Dot::Tables if self.client.database() == Some(DatabaseName::of_views().as_str()) => {
                writeln!(out, "{}", views::names().join("\n"))?;
            }
            Dot::Tables => self.print_column(Statement::new(TABLES), |_| "", out).await?,
            Dot::Schema(table) => {
                let table = table.map_or(Value::Null, Value::Text);
                self.print_column(Statement::new(SCHEMA).with_args(vec![table]), terminator, out)
                    .await?;
            }
            Dot::Dump(tables) => {
                self.check_no_transaction()?;
                match self
                    .client
                    .dump_tables(&tables, |piece| out.write_all(&piece))
                    .await
                {
                    Err(Error::Write(error)) => return Err(error.into()),
                    dumped => dumped?,
                }
            }
            Dot::System(None) => {
                db::tables::groups(&self.client.list_groups().await?.groups).print(out)?;
                db::tables::nodes(&self.client.list_nodes().await?).print(out)?;
            }
            Dot::System(Some(view)) => {
                let sql = format!("SELECT * FROM {}", orion_lexer::names::quoted(&view));
                let system = self.client.with_database(DatabaseName::of_views().as_str());
                let result = system.execute(Statement::new(sql), &Default::default()).await?;
                render::write(&result, &self.style, out)?;
            }
        }
        Ok(Flow::GoOn)
    }

    pub(super) fn check_not_lost(&self) -> anyhow::Result<()> {
        anyhow::ensure!(
            self.transaction != Transaction::Lost,
            "the transaction was lost with its connection, so nothing runs before ROLLBACK or BEGIN"
        );
        Ok(())
    }

    /// Guards commands that do not run on the stream, and so would not see the writes of its transaction.
    fn check_no_transaction(&self) -> anyhow::Result<()> {
        anyhow::ensure!(
            self.transaction == Transaction::None,
            "a transaction is open; COMMIT or ROLLBACK it first"
        );
        Ok(())
    }

    /// Switches to another database. A test query comes first, so that a wrong name fails at once.
    async fn go_to(&mut self, name: &str) -> anyhow::Result<()> {
        self.check_no_transaction()?;
        let client = self.client.with_database(name);
        client
            .execute(Statement::new("SELECT 1"), &Default::default())
            .await?;
        self.leave().await;
        self.stream = client.stream();
        self.client = client;
        Ok(())
    }

    async fn print_column(
        &mut self,
        statement: Statement,
        after: fn(&str) -> &'static str,
        out: &mut impl Write,
    ) -> anyhow::Result<()> {
        for row in self.execute(statement).await?.rows {
            if let Some(Value::Text(text)) = row.first() {
                writeln!(out, "{text}{}", after(text))?;
            }
        }
        Ok(())
    }
}

fn of_another_type() -> Error {
    Error::Protocol("the server returned a result of an unexpected type".into())
}
