//! `orion db migrate`: runs [`Runner`] on one database or on many, and reports what it did.

use crate::cli::hint;
use crate::cli::output::{Format, Rows};
use anyhow::{Context, anyhow};
use futures::StreamExt;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use orion_api::admin::DatabaseState;
use orion_api::client::{self, Client};
use orion_api::{Code, DatabaseName, GroupName, Kind};
use orion_migrate::{Error, Migrations, Runner};
use serde::Serialize;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Long enough for a failover or a move.
const RETRY_FOR: Duration = Duration::from_secs(30);

/// The time between two lines of progress, if standard error is not a terminal.
const LOG_INTERVAL: Duration = Duration::from_secs(2);

/// Options of `orion db migrate`.
#[derive(Debug, clap::Args)]
#[group(skip)]
#[command(override_usage = "orion db migrate [OPTIONS] <NAME | --all | --group <GROUP>> <FOLDER>")]
pub(super) struct Options {
    /// The name of the database. Omit it with --all or --group.
    #[arg(value_name = "NAME")]
    name_or_folder: Option<OsString>,
    /// The folder of .sql files.
    folder: Option<PathBuf>,
    /// Migrate every database of the server. This needs an admin token.
    #[arg(long, conflicts_with = "group")]
    all: bool,
    /// Migrate every database of this group. This needs an admin token.
    #[arg(long)]
    group: Option<GroupName>,
    /// Check the files against each database's history and list the pending ones, without running them.
    #[arg(long)]
    dry_run: bool,
    /// How many databases are migrated at a time.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..=256))]
    concurrency: u16,
}

/// What happened to one database.
#[derive(Serialize)]
struct Report {
    database: DatabaseName,
    state: State,
    /// The files that this run applied, or in a dry run would apply.
    files: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    #[serde(skip)]
    hint: Option<&'static str>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
enum State {
    Migrated,
    Pending,
    UpToDate,
    /// The database was dropped after it was listed.
    Dropped,
    Failed,
    /// Another database failed first.
    NotStarted,
}

pub(super) async fn run(
    client: &Client,
    options: &Options,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let (name, folder) = options.arguments()?;
    let migrations =
        Migrations::from_folder(folder).with_context(|| format!("folder {}", folder.display()))?;
    let names = match name {
        Some(name) => match client.text("/livez").await {
            // The runner would keep retrying a wrong URL.
            Err(error) if matches!(error, client::Error::Connect { .. }) || error.is_no_http() => {
                return Err(error.into());
            }
            _ => vec![name],
        },
        None => list(client, options.group.as_ref()).await?,
    };
    let reports = migrate_all(client, names, &migrations, options).await;
    let printed = match format {
        Format::Table => print_table(&reports, options, out),
        _ => format.print(&reports, |_| Rows::new(&[]), out),
    };
    // A failure comes first, because a closed pipe counts as success.
    reports.iter().find_map(Report::failure).map_or(printed, Err)
}

impl Options {
    fn is_fleet(&self) -> bool {
        self.all || self.group.is_some()
    }

    fn arguments(&self) -> anyhow::Result<(Option<DatabaseName>, &Path)> {
        match (&self.name_or_folder, &self.folder) {
            (Some(folder), None) if self.is_fleet() => Ok((None, Path::new(folder))),
            (Some(name), Some(folder)) if !self.is_fleet() => {
                Ok((Some(name.to_string_lossy().parse()?), folder))
            }
            _ => Err(anyhow!(
                "expected one of a database name, --all or --group, followed by a folder\n\
                 help: for example, `orion db migrate shop migrations` or `orion db migrate --all migrations`"
            )),
        }
    }
}

/// The databases that serve requests, by name.
async fn list(client: &Client, group: Option<&GroupName>) -> anyhow::Result<Vec<DatabaseName>> {
    if let Some(group) = group {
        // A mistyped group must not pass for an empty one.
        client.get_group(group).await?;
    }
    let mut all = client.all_databases(false).await?;
    all.retain(|it| it.state != DatabaseState::Creating && group.is_none_or(|group| it.group == *group));
    Ok(all.into_iter().map(|database| database.name).collect())
}

/// After a failure, the databases in progress finish, and no other starts.
async fn migrate_all(
    client: &Client,
    names: Vec<DatabaseName>,
    migrations: &Migrations,
    options: &Options,
) -> Vec<Report> {
    let (has_failed, mut progress) = (Cell::new(false), Progress::new(names.len()));
    let runs = futures::stream::iter(names).map(async |database| {
        let mut report = Report {
            database,
            state: State::NotStarted,
            files: Vec::new(),
            error: None,
            hint: None,
        };
        if !has_failed.get() {
            migrate(client, migrations, options, &mut report).await;
            has_failed.set(has_failed.get() || report.state == State::Failed);
        }
        report
    });
    let finished = runs
        .buffer_unordered(options.concurrency.into())
        .inspect(|report| {
            if report.state != State::NotStarted {
                progress.advance();
            }
        });
    let mut reports: Vec<Report> = finished.collect().await;
    reports.sort_by(|a, b| a.database.cmp(&b.database));
    reports
}

async fn migrate(client: &Client, migrations: &Migrations, options: &Options, report: &mut Report) {
    // The database's own time limit ends a file, and TCP keepalive detects a dead server.
    let client = client
        .with_database(report.database.as_str())
        .within(Duration::from_secs(3600));
    let mut runner = Runner::new(&client, migrations).retrying(RETRY_FOR);
    let result = match options.dry_run {
        true => runner.pending().await,
        false => runner.run().await.map(|()| runner.applied().to_vec()),
    };
    report.files = result
        .as_deref()
        .unwrap_or(runner.applied())
        .iter()
        .map(ToString::to_string)
        .collect();
    let is_gone =
        |error: &Error| error.request().and_then(client::Error::code) == Some(Code::DatabaseNotFound);
    report.state = match result {
        Ok(files) if files.is_empty() => State::UpToDate,
        Ok(_) if options.dry_run => State::Pending,
        Ok(_) => State::Migrated,
        Err(error) if options.is_fleet() && is_gone(&error) => State::Dropped,
        Err(error) => {
            let known_outcome = error
                .request()
                .filter(|error| error.kind() != Kind::CommitUnknown);
            report.hint = known_outcome.and_then(hint::for_client);
            report.error = Some(error.to_string());
            State::Failed
        }
    };
}

impl Report {
    fn failure(&self) -> Option<anyhow::Error> {
        let hint = self
            .hint
            .unwrap_or("files apply completely or not at all; run the command again to resume");
        Some(anyhow!(
            "database \"{}\": {}\nhelp: {hint}",
            self.database,
            self.error.as_ref()?
        ))
    }
}

/// Prints a row for each file, and the number of databases in each state.
fn print_table(reports: &[Report], options: &Options, out: &mut impl Write) -> anyhow::Result<()> {
    let mut rows = Rows::new(&["DATABASE", if options.dry_run { "PENDING" } else { "APPLIED" }]);
    let mut counts = BTreeMap::<State, usize>::new();
    for report in reports {
        *counts.entry(report.state).or_default() += 1;
        for file in &report.files {
            rows.add(vec![report.database.to_string(), file.clone()]);
        }
    }
    if reports.iter().any(|report| !report.files.is_empty()) {
        rows.print(out)?;
    }
    let counts: Vec<String> = counts
        .iter()
        .map(|(state, count)| format!("{count} {}", state.label()))
        .collect();
    let counts = if counts.is_empty() {
        "none".to_owned()
    } else {
        counts.join(", ")
    };
    Ok(writeln!(out, "Databases: {counts}")?)
}

impl State {
    fn label(self) -> &'static str {
        match self {
            State::Migrated => "migrated",
            State::Pending => "with pending files",
            State::UpToDate => "up to date",
            State::Dropped => "dropped meanwhile",
            State::Failed => "failed",
            State::NotStarted => "not started",
        }
    }
}

/// The number of finished databases on standard error: a bar on a terminal, and lines in a log.
struct Progress {
    bar: ProgressBar,
    total: usize,
    next_line: Instant,
}

impl Progress {
    fn new(total: usize) -> Progress {
        let style = ProgressStyle::with_template("[{wide_bar}] {pos} of {len} databases {elapsed}");
        let bar = ProgressBar::new(total as u64).with_finish(ProgressFinish::AndClear);
        bar.set_style(style.expect("the template is a constant").progress_chars("=> "));
        bar.enable_steady_tick(Duration::from_secs(1));
        Progress {
            bar,
            total,
            next_line: Instant::now(),
        }
    }

    fn advance(&mut self) {
        self.bar.inc(1);
        if self.bar.is_hidden() && self.total > 1 && Instant::now() >= self.next_line {
            self.next_line = Instant::now() + LOG_INTERVAL;
            // The migration goes on even if its progress cannot be written.
            let _ = writeln!(
                std::io::stderr(),
                "{} of {} databases",
                self.bar.position(),
                self.total
            );
        }
    }
}
