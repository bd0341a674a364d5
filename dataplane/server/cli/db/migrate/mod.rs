//! `orion db migrate`: runs [`Runner`] on one database or on many, and reports what it did.

mod in_server;
pub(super) mod progress;
mod report;

use super::long_writes::with_progress;
use crate::cli::hint;
use crate::cli::output::Format;
use crate::cli::selection::was_dropped;
use anyhow::{Context, anyhow, bail};
use futures::StreamExt;
use orion_api::admin::{DatabaseState, Selector};
use orion_api::client::{self, Client};
use orion_api::{DatabaseName, GroupName, Kind};
use orion_core::signals::Signals;
use orion_migrate::{Error, FileName, Migrations, Runner};
use progress::Progress;
use report::{Outcome, Report, State};
use std::cell::Cell;
use std::collections::HashMap;
use std::ffi::OsString;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Long enough for a failover or a move.
const RETRY_FOR: Duration = Duration::from_secs(30);

/// How long the databases in progress may take to finish after a signal.
const GRACE: Duration = Duration::from_secs(2);

/// Options of `orion db migrate`.
#[derive(Debug, clap::Args)]
#[group(skip)]
#[command(
    override_usage = "orion db migrate [OPTIONS] <NAME | --all | --group <GROUP> | --label <CONDITION> | --prefix <PREFIX>> <FOLDER>"
)]
pub(super) struct Options {
    /// The name of the database. Omit it with --all, --group, --label or --prefix.
    #[arg(value_name = "NAME")]
    name_or_folder: Option<OsString>,
    /// The folder of .sql files.
    folder: Option<PathBuf>,
    /// Migrate every database of the server or the fleet. This needs an admin token.
    #[arg(long, conflicts_with = "group")]
    all: bool,
    /// Migrate every database of this group. This needs an admin token.
    #[arg(long)]
    group: Option<GroupName>,
    /// Migrate every database whose labels meet this condition: KEY, KEY=VALUE or KEY!=VALUE. Repeat the
    /// option for several. This needs an admin's or a provisioner's token.
    #[arg(long, short, value_name = "CONDITION")]
    label: Vec<String>,
    /// Migrate every database whose name starts with this text. This needs an admin's or a provisioner's
    /// token.
    #[arg(long)]
    prefix: Option<String>,
    /// Leave out this database, if the command is for many. Repeat the option, or separate names with
    /// commas.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    exclude: Vec<DatabaseName>,
    /// Go on with the other databases after one has failed. The exit status is still 1.
    #[arg(long)]
    keep_going: bool,
    /// Check the files against each database's history and show the pending SQL, without running it.
    #[arg(long)]
    dry_run: bool,
    /// How many databases are migrated at a time.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..=256))]
    concurrency: u16,
    #[command(flatten)]
    in_server: in_server::Options,
}

/// What the databases of one run share.
struct Fleet<'a> {
    client: &'a Client,
    migrations: &'a Migrations,
    sql: HashMap<&'a FileName, Vec<&'a str>>,
    options: &'a Options,
    /// No further database starts.
    is_stopping: Cell<bool>,
    /// Gives up the databases in progress.
    abandon: CancellationToken,
}

pub(super) async fn run(
    client: &Client,
    options: &Options,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let (name, folder) = options.arguments()?;
    if options.in_server.is_wanted() {
        return in_server::run(client, options, name, folder, format, out).await;
    }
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
        None => list(client, options).await?,
    };
    let fleet = Fleet {
        client,
        migrations: &migrations,
        sql: migrations.sql().collect(),
        options,
        is_stopping: Cell::new(false),
        abandon: CancellationToken::new(),
    };
    let outcome = fleet.run(names, Signals::catch_with_hangup()?).await;
    outcome.print(&migrations, options, format, out)
}

impl Options {
    fn is_fleet(&self) -> bool {
        self.all || self.group.is_some() || self.prefix.is_some() || !self.label.is_empty()
    }

    fn arguments(&self) -> anyhow::Result<(Option<DatabaseName>, &Path)> {
        if !self.is_fleet() && !self.exclude.is_empty() {
            bail!("--exclude needs --all or --group, or a condition such as --prefix");
        }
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
async fn list(client: &Client, options: &Options) -> anyhow::Result<Vec<DatabaseName>> {
    let group = options.group.as_ref();
    if let Some(group) = group {
        // A mistyped group must not pass for an empty one.
        client.get_group(group).await?;
    }
    let mut all = client.all_databases(false).await?;
    // A mistyped name would migrate the database that was to be left out.
    if let Some(unknown) = options
        .exclude
        .iter()
        .find(|name| all.iter().all(|it| it.name != **name))
    {
        bail!(
            "--exclude names the database \"{unknown}\", which does not exist; nothing was applied\n\
             help: `orion db list` lists the databases"
        );
    }
    if !options.label.is_empty() {
        let selector = options
            .label
            .join(",")
            .parse::<Selector>()
            .map_err(|why| anyhow!("--label: {why}"))?;
        all.retain(|it| selector.matches(&it.controls.labels));
        // A mistyped label must not pass for a finished migration.
        anyhow::ensure!(!all.is_empty(), "no database has such labels");
    }
    if let Some(prefix) = &options.prefix {
        all.retain(|it| it.name.as_str().starts_with(prefix));
        anyhow::ensure!(!all.is_empty(), "no selected database has such a name");
    }
    all.retain(|it| it.state != DatabaseState::Creating && group.is_none_or(|group| it.group == *group));
    Ok(all.into_iter().map(|database| database.name).collect())
}

impl Fleet<'_> {
    /// After a signal, no database starts, and those in progress have [`GRACE`] or until the next signal.
    async fn run(&self, names: Vec<DatabaseName>, mut signals: Signals) -> Outcome<'_> {
        let signal = Cell::new(None);
        let watch = async {
            signal.set(Some(signals.first().await));
            self.is_stopping.set(true);
            let _ = tokio::time::timeout(GRACE, signals.first()).await;
            self.abandon.cancel();
            std::future::pending().await
        };
        let reports = tokio::select! {
            biased;
            never = watch => never,
            reports = self.migrate_all(names) => reports,
        };
        let signal = signal.get();
        Outcome { reports, signal }
    }

    async fn migrate_all(&self, names: Vec<DatabaseName>) -> Vec<Report<'_>> {
        let (excluded, names): (Vec<_>, Vec<_>) = names
            .into_iter()
            .partition(|name| self.options.exclude.contains(name));
        let mut progress = Progress::new(names.len());
        let mut reports: Vec<_> = excluded
            .into_iter()
            .map(|name| Report::new(name, State::Excluded))
            .collect();
        let runs = futures::stream::iter(names).map(|name| self.migrate(name));
        let mut runs = runs.buffer_unordered(self.options.concurrency.into());
        while let Some(report) = runs.next().await {
            if report.state != State::NotStarted {
                progress.advance();
            }
            reports.push(report);
        }
        reports.sort_by(|a, b| a.database.cmp(&b.database));
        reports
    }

    async fn migrate(&self, database: DatabaseName) -> Report<'_> {
        let mut report = Report::new(database, State::NotStarted);
        if self.is_stopping.get() {
            return report;
        }
        let client = self
            .client
            .with_database(report.database.as_str())
            .without_timeout();
        let mut runner = Runner::new(&client, self.migrations).retrying(RETRY_FOR);
        let work = async {
            match self.options.dry_run {
                true => runner.pending().await,
                false => runner.run().await.map(|()| runner.applied().to_vec()),
            }
        };
        let work = with_progress(self.client, &report.database, work);
        let result = self.abandon.run_until_cancelled(work).await;
        let files = match &result {
            Some(Ok(files)) => files,
            _ => runner.applied(),
        };
        report.files = files.iter().map(ToString::to_string).collect();
        if self.options.dry_run {
            report.sql = files
                .iter()
                .map(|file| (file.to_string(), &self.sql[file][..]))
                .collect();
        }
        let failure = result
            .as_ref()
            .and_then(|result| result.as_ref().err()?.request());
        let is_gone = self.options.is_fleet() && was_dropped(self.client, &report.database, failure).await;
        report.state = match result {
            Some(Ok(files)) if files.is_empty() => State::UpToDate,
            Some(Ok(_)) if self.options.dry_run => State::Pending,
            Some(Ok(_)) => State::Migrated,
            Some(Err(_)) if is_gone => State::Dropped,
            Some(Err(error)) => {
                report.hint = hint_for(&error);
                report.error = Some(error.to_string());
                self.is_stopping
                    .set(self.is_stopping.get() || !self.options.keep_going);
                State::Failed
            }
            None => {
                let doubt =
                    "the run was interrupted; the server may still apply the file that was in progress";
                report.error = (!self.options.dry_run).then(|| doubt.to_owned());
                State::Interrupted
            }
        };
        report
    }
}

fn hint_for(error: &Error) -> Option<&'static str> {
    if matches!(error, Error::Refused(_)) {
        return Some("the database's pending files were not applied; --dry-run shows the SQL that would run");
    }
    let known_outcome = error
        .request()
        .filter(|error| error.kind() != Kind::CommitUnknown);
    known_outcome.and_then(hint::for_client)
}
