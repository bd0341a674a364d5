//! `orion db insights`, `advise` and `set-changes`: observing the statements and the changes of a database.

use super::tables::fields;
use crate::cli::output::{Format, Rows, warn};
use orion_api::client::{ChangeFeed, Client, SqlOptions};
use orion_api::hrana::Statement;
use orion_api::insights::{Insights, StatementInsight};
use orion_api::{DatabaseName, Value};
use orion_sqlite::sql::{self, Advice};
use std::io::Write;

/// The rows from which an approximate vector index is worth its cost.
const LARGE_VECTOR_TABLE: u32 = 10_000;

#[derive(Debug, thiserror::Error)]
#[error(
    "query insights are off\nhelp: set `insights: {{sample_rate: 1}}` in the server's configuration, and restart it"
)]
struct InsightsOff;

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Show a database's costliest statements. The server needs `insights.sample_rate` above 0.
    Insights(Costliest),
    /// Propose indexes for a database's costliest statements.
    ///
    /// Each index is checked with SQLite's query planner on an empty copy of the schema. The command changes
    /// nothing, and prints an SQL script. For a table of 10,000 vectors or more, it proposes an approximate index.
    Advise(Costliest),
    /// Turn a database's change feed on or off. Turning it off deletes its events.
    SetChanges {
        /// The name of the database.
        name: DatabaseName,
        /// Whether changes are recorded.
        #[arg(value_enum)]
        state: State,
    },
}

#[derive(Debug, clap::Args)]
pub(super) struct Costliest {
    /// The name of the database.
    name: DatabaseName,
    /// The number of statements, in descending order of their total time.
    #[arg(long, default_value_t = 20)]
    top: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum State {
    On,
    Off,
}

pub(super) async fn ask(
    client: &Client,
    command: &Command,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    match command {
        Command::Insights(options) => format.print(&options.fetch(client).await?, table, out),
        Command::Advise(options) => {
            let database = client.with_database(options.name.as_str());
            let schema = schema(&database).await?;
            let mut advice = for_large_vector_tables(&database, &schema).await?;
            let statements = match options.fetch(client).await {
                Err(error) if error.is::<InsightsOff>() && !advice.is_empty() => {
                    warn("query insights are off, so no statement was checked");
                    Vec::new()
                }
                fetched => fetched?.statements,
            };
            let texts = Vec::from_iter(statements.iter().map(|it| it.statement.as_str()));
            advice.extend(sql::advise(&schema, &texts)?);
            match format {
                Format::Table => Ok(write_script(&advice, &statements, out)?),
                _ => format.print(&advice, fields, out),
            }
        }
        Command::SetChanges { name, state } => {
            let (feed, url) = match state {
                State::On => (ChangeFeed::On, Some(format!("{}/{name}/changes", client.root()))),
                State::Off => (ChangeFeed::Off, None),
            };
            client.with_database(name.as_str()).set_change_feed(feed).await?;
            let shown = serde_json::json!({"name": name, "change_feed": *state == State::On, "url": url});
            format.print(&shown, fields, out)
        }
    }
}

impl Costliest {
    async fn fetch(&self, client: &Client) -> anyhow::Result<Insights> {
        let mut insights = client.with_database(self.name.as_str()).insights().await?;
        anyhow::ensure!(
            insights.sample_rate > 0.0 || !insights.statements.is_empty(),
            InsightsOff
        );
        for node in &insights.unreachable_nodes {
            eprintln!("Node {node} did not answer, so its statements are missing.");
        }
        insights.statements.truncate(self.top);
        Ok(insights)
    }
}

async fn for_large_vector_tables(database: &Client, schema: &[String]) -> anyhow::Result<Vec<Advice>> {
    let mut large = Vec::new();
    for (table, advice) in sql::advise_on_vectors(schema) {
        // A table without a rowid cannot have such an index.
        let query = format!(
            "SELECT 1 FROM {} WHERE (SELECT NOT wr FROM pragma_table_list({})) LIMIT 1 OFFSET {LARGE_VECTOR_TABLE} - 1",
            sql::quoted(&table),
            orion_lexer::names::string(&table)
        );
        let found = database
            .execute(Statement::new(query), &SqlOptions::default())
            .await?;
        large.extend((!found.rows.is_empty()).then_some(advice));
    }
    Ok(large)
}

async fn schema(database: &Client) -> anyhow::Result<Vec<String>> {
    // After a VACUUM, a virtual table is listed behind the shadow tables that it must create itself.
    let query =
        "SELECT sql FROM sqlite_schema ORDER BY type != 'table', type = 'table' AND rootpage > 0, rowid";
    let result = database
        .execute(Statement::new(query), &SqlOptions::default())
        .await?;
    let texts = result.rows.into_iter().flatten().filter_map(|value| match value {
        Value::Text(text) => Some(text),
        _ => None,
    });
    Ok(texts.collect())
}

fn table(insights: &Insights) -> Rows {
    let mut rows = Rows::new(&[
        "CALLS",
        "ERRORS",
        "CONFLICTS",
        "ROWS",
        "FULL SCANS",
        "TOTAL MS",
        "P50 MS",
        "P99 MS",
        "STATEMENT",
    ]);
    for it in &insights.statements {
        let counts =
            [it.calls, it.errors, it.conflicts, it.rows, it.full_scans].map(|count| count.to_string());
        let times = [it.total_ms, it.p50_ms, it.p99_ms].map(|time| format!("{time:.3}"));
        rows.add([&counts[..], &times, std::slice::from_ref(&it.statement)].concat());
    }
    rows
}

fn write_script(
    advice: &[Advice],
    statements: &[StatementInsight],
    out: &mut impl Write,
) -> std::io::Result<()> {
    if advice.is_empty() {
        return writeln!(
            out,
            "-- No index improves the plans of the {} statements that were checked.",
            statements.len()
        );
    }
    for Advice { create, improves } in advice {
        for it in improves {
            let cost = statements.iter().find(|known| known.statement == it.statement);
            let calls = String::from_iter(
                cost.map(|cost| format!("\n  calls:  {} ({:.1} ms)", cost.calls, cost.total_ms)),
            );
            let (statement, before, after) = (&it.statement, it.before.join("; "), it.after.join("; "));
            let reason = format!("{statement}{calls}\n  before: {before}\n  after:  {after}");
            // A name can contain a line break, and the rest of it must stay in a comment.
            for line in reason.split(['\r', '\n']) {
                writeln!(out, "-- {line}")?;
            }
        }
        writeln!(out, "{create};\n")?;
    }
    Ok(())
}
