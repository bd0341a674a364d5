//! `orion db query`: runs one query on many databases, and prints or aggregates their rows.

mod output;

use crate::cli::hint;
use crate::cli::output::Format;
use crate::cli::selection::{Selection, was_dropped};
use crate::cli::shell::render::Mode;
use anyhow::{bail, ensure};
use futures::StreamExt;
use orion_api::DatabaseName;
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::{Statement, StatementResult};
use orion_sqlite::sql::words;
use output::Output;
use std::cell::RefCell;
use std::io::{Write, stderr};
use std::time::{Duration, Instant};

/// Long enough for a failover or a move.
const RETRY_FOR: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(250);

/// Options of `orion db query`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(super) struct Options {
    /// The query. It must not write.
    sql: String,
    /// Query every database of the server or the fleet.
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    selection: Selection,
    /// Print the result of this second query instead. It runs on this machine, and reads the rows of all databases
    /// from the table `results`.
    #[arg(long, value_name = "SQL")]
    then: Option<String>,
    /// How rows are printed [default: table].
    #[arg(long, value_enum)]
    mode: Option<Mode>,
    /// How many databases are queried at a time.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..=256))]
    concurrency: u16,
}

/// Why a database has no rows in the result, or not all.
enum Failure {
    Database(anyhow::Error),
    /// No database can go on.
    Output(anyhow::Error),
}

pub(super) async fn run(
    client: &Client,
    options: &Options,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    ensure!(
        options.all || options.selection.is_narrow(),
        "expected --all, --group, --prefix or --label\nhelp: `orion db shell NAME SQL` queries one database"
    );
    ensure!(
        starts_with(&options.sql, &["SELECT", "VALUES", "WITH", "PRAGMA", "EXPLAIN"]),
        NOT_A_QUERY
    );
    let mode = match (options.mode, format) {
        (Some(mode), _) => mode,
        (None, Format::Table) => Mode::Table,
        (None, Format::Json) => Mode::Json,
        (None, Format::Yaml) => bail!("rows cannot be printed as YAML\nhelp: use --output json, or --mode"),
    };
    let databases = options.selection.list(client).await?;
    let output = &RefCell::new(Output::new(mode, options.then.as_deref(), out)?);
    let queries = futures::stream::iter(&databases)
        .map(|it| async move { (&it.name, query(client, &it.name, &options.sql, output).await) });
    let (mut queries, mut failed) = (queries.buffered(options.concurrency.into()), 0);
    while let Some((name, result)) = queries.next().await {
        match result.and_then(|rest| output.borrow_mut().add(name, rest)) {
            Ok(()) => {}
            Err(Failure::Output(error)) => return Err(error),
            Err(Failure::Database(error)) => {
                output.borrow_mut().withdraw(name)?;
                let is_dropped = was_dropped(client, name, error.downcast_ref()).await;
                let (verb, why) = (
                    if is_dropped { "was skipped" } else { "failed" },
                    orion_core::error_chain::text(&*error),
                );
                writeln!(stderr(), "orion: database \"{name}\" {verb}: {why}")?;
                failed += usize::from(!is_dropped);
            }
        }
    }
    output.borrow_mut().finish()?;
    ensure!(
        failed == 0,
        "{failed} of {} databases failed, so the result is incomplete",
        databases.len()
    );
    Ok(())
}

const NOT_A_QUERY: &str = "the statement must be a query that writes nothing\nhelp: `orion db migrate --all` changes many databases";

fn starts_with(sql: &str, verbs: &[&str]) -> bool {
    words(sql)
        .next()
        .is_some_and(|first| verbs.iter().any(|verb| first.eq_ignore_ascii_case(verb)))
}

/// Returns the last part of a database's rows. Earlier parts go to the output at once, because the server keeps a
/// large result only for a short time.
async fn query<W: Write>(
    client: &Client,
    name: &DatabaseName,
    sql: &str,
    output: &RefCell<Output<'_, W>>,
) -> Result<StatementResult, Failure> {
    let (client, deadline) = (
        client.with_database(name.as_str()).without_timeout(),
        Instant::now() + RETRY_FOR,
    );
    let mut part = loop {
        match first_part(&client, sql).await {
            Err(error) if hint::did_nothing(&error) && Instant::now() < deadline => {
                tokio::time::sleep(PAUSE).await
            }
            result => break result.map_err(Failure::Database)?,
        }
    };
    while let Some(baton) = part.more_rows.take() {
        let cols = part.cols.clone();
        output.borrow_mut().add(name, part)?;
        let next = client
            .fetch_rows(baton)
            .await
            .map_err(|it| Failure::Database(it.into()))?;
        part = StatementResult { cols, ..next };
    }
    Ok(part)
}

async fn first_part(client: &Client, sql: &str) -> anyhow::Result<StatementResult> {
    if !starts_with(sql, &["SELECT", "VALUES"]) {
        let mut stream = client.stream();
        let described = stream.describe(sql).await;
        drop(stream.close().await);
        ensure!(described?.is_readonly, NOT_A_QUERY);
    }
    let options = SqlOptions {
        fetches_rows: true,
        ..SqlOptions::default()
    };
    Ok(client.execute(Statement::new(sql), &options).await?)
}
