//! The [`Outcome`] of a run: a [`Report`] for each database, and their summary.

use super::Options;
use crate::cli::output::{Format, Rows};
use crate::cli::terminal::Harmless;
use anyhow::anyhow;
use orion_api::DatabaseName;
use orion_migrate::Migrations;
use serde::Serialize;
use std::collections::{BTreeMap, HashSet};
use std::io::Write;

const RESUME: &str = "files apply completely or not at all; run the command again to resume";

pub(super) struct Outcome<'a> {
    /// Sorted by name.
    pub(super) reports: Vec<Report<'a>>,
    /// The signal that ended the run.
    pub(super) signal: Option<&'static str>,
}

/// What happened to one database.
#[derive(Serialize)]
pub(super) struct Report<'a> {
    pub(super) database: DatabaseName,
    pub(super) state: State,
    /// The files that this run applied, or in a dry run would apply.
    pub(super) files: Vec<String>,
    /// In a dry run, the statements of each of these files.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) sql: BTreeMap<String, &'a [&'a str]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) error: Option<String>,
    #[serde(skip)]
    pub(super) hint: Option<&'static str>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum State {
    Migrated,
    Pending,
    UpToDate,
    /// The database was dropped after it was listed.
    Dropped,
    Excluded,
    Failed,
    /// A signal ended the run. The server may still commit the file that it was running.
    Interrupted,
    /// Another database failed first, or a signal came first.
    NotStarted,
}

impl Outcome<'_> {
    /// Prints the reports and the summary. Fails if the run did.
    pub(super) fn print(
        &self,
        migrations: &Migrations,
        options: &Options,
        format: Format,
        out: &mut impl Write,
    ) -> anyhow::Result<()> {
        let printed = match format {
            Format::Table => self.print_files(migrations, options, out),
            _ => format.print(&self.reports, |_| Rows::new(&[]), out),
        };
        // If standard error cannot be written, the exit status still tells the result.
        let mut log = Harmless::new(std::io::stderr());
        let failure = self.failure(options, &mut log);
        let summary = self.summary();
        let printed = printed.and_then(|()| match format {
            Format::Table => Ok(writeln!(out, "{summary}")?),
            _ => Ok(()),
        });
        // Ctrl-C also ends the program that reads the output.
        if options.is_fleet() && (format != Format::Table || printed.is_err()) {
            let _ = writeln!(log, "{summary}");
        }
        // A failure comes first, because a closed pipe counts as success.
        failure.map_or(printed, Err)
    }

    /// Prints a row for each file. A dry run adds the SQL of each file, once for all databases.
    fn print_files(
        &self,
        migrations: &Migrations,
        options: &Options,
        out: &mut impl Write,
    ) -> anyhow::Result<()> {
        let mut rows = Rows::new(&["DATABASE", if options.dry_run { "PENDING" } else { "APPLIED" }]);
        let mut files = HashSet::new();
        for report in &self.reports {
            for file in &report.files {
                rows.add(vec![report.database.to_string(), file.clone()]);
                files.insert(file);
            }
        }
        if files.is_empty() {
            return Ok(());
        }
        rows.print(out)?;
        if options.dry_run {
            for (file, statements) in migrations
                .sql()
                .filter(|(file, _)| files.contains(&file.to_string()))
            {
                writeln!(out, "\n-- {file}")?;
                statements.iter().try_for_each(|sql| writeln!(out, "{sql};"))?;
            }
            writeln!(out)?;
        }
        Ok(())
    }

    /// The number of databases in each state.
    fn summary(&self) -> String {
        let mut counts = BTreeMap::<State, usize>::new();
        for report in &self.reports {
            *counts.entry(report.state).or_default() += 1;
        }
        let counts: Vec<String> = counts
            .iter()
            .map(|(state, count)| format!("{count} {}", state.label()))
            .collect();
        match counts.is_empty() {
            true => "Databases: none".to_owned(),
            false => format!("Databases: {}", counts.join(", ")),
        }
    }

    /// The error of the command. If it cannot tell all that went wrong, the details go to `log`.
    fn failure(&self, options: &Options, log: &mut impl Write) -> Option<anyhow::Error> {
        let problems: Vec<_> = self
            .reports
            .iter()
            .filter_map(|it| Some((it, it.problem()?)))
            .collect();
        let hint = problems
            .iter()
            .find_map(|(report, _)| report.hint)
            .unwrap_or(RESUME);
        let message = match (&problems[..], self.signal) {
            ([], None) => return None,
            ([(_, problem)], None) => problem.clone(),
            (_, signal) => {
                for (_, problem) in &problems {
                    let _ = writeln!(log, "orion: {problem}");
                }
                let failed = || format!("{} of {} databases failed", problems.len(), self.reports.len());
                signal.map_or_else(failed, |signal| format!("interrupted by {signal}"))
            }
        };
        let is_held_up = self.signal.is_none() && self.reports.iter().any(|it| it.state == State::NotStarted);
        let more = match is_held_up && !options.keep_going {
            true => "\nhelp: to go on with the other databases, use --keep-going or --exclude <NAME>",
            false => "",
        };
        Some(anyhow!("{message}\nhelp: {hint}{more}"))
    }
}

impl Report<'_> {
    pub(super) fn new(database: DatabaseName, state: State) -> Self {
        Report {
            database,
            state,
            files: Vec::new(),
            sql: BTreeMap::new(),
            error: None,
            hint: None,
        }
    }

    fn problem(&self) -> Option<String> {
        Some(format!(
            "database \"{}\": {}",
            self.database,
            self.error.as_ref()?
        ))
    }
}

impl State {
    fn label(self) -> &'static str {
        match self {
            State::Migrated => "migrated",
            State::Pending => "with pending files",
            State::UpToDate => "up to date",
            State::Dropped => "dropped meanwhile",
            State::Excluded => "excluded",
            State::Failed => "failed",
            State::Interrupted => "interrupted",
            State::NotStarted => "not started",
        }
    }
}
