//! Runs the statements of a dump, and goes on after those that fail, so that one run finds all of them.

use super::lines::{Lines, truncated};
use super::report::{Cause, Report};
use super::statement::{Kind, Statement};
use super::{Outcome, Shell, failure};
use anyhow::{Context, anyhow, ensure};
use orion_sql_executor::Error;
use std::collections::BTreeSet;

/// The classes of SQLSTATE that concern the connection, resources or the system, and not the statement.
const OF_THE_NODE: [&str; 6] = ["08", "40", "53", "57", "58", "XX"];

pub(super) struct Loader<S> {
    shell: S,
    lines: Lines,
    report: Report,
    /// The definitions that run again at the end, because they may need later ones. They stand among all
    /// settings so far, so that each runs with its own.
    postponed: Vec<Statement>,
    /// The first statement of the rows that the open transaction inserts.
    filling: Option<Statement>,
    /// The tables whose further rows are not loaded.
    unfilled: BTreeSet<Option<String>>,
    /// The database of the source that is selected.
    selected: Option<String>,
    /// The one that was selected for the first object.
    source: Option<Option<String>>,
}

impl<S: Shell> Loader<S> {
    pub(super) fn new(shell: S, lines: Lines) -> Loader<S> {
        Loader {
            shell,
            lines,
            report: Report::default(),
            postponed: Vec::new(),
            filling: None,
            unfilled: BTreeSet::new(),
            selected: None,
            source: None,
        }
    }

    pub(super) async fn run(mut self) -> anyhow::Result<Report> {
        while let Some(statement) = self.lines.next_statement(&mut self.shell)? {
            match statement.kind {
                Kind::Needless => {}
                Kind::Access => self.report.access_statements += 1,
                Kind::Database => self.selected = statement.name,
                Kind::Rows => self.insert(statement).await?,
                _ => {
                    self.commit_rows().await?;
                    self.define(statement).await?;
                }
            }
        }
        // Even the dump of an empty database has settings.
        let has_statements = self.source.is_some() || !self.postponed.is_empty();
        ensure!(has_statements, truncated("it has no statement"));
        self.commit_rows().await?;
        self.run_postponed().await?;
        // A dump may have turned autocommit off.
        self.shell
            .run(b"COMMIT", &mut self.lines)
            .await?
            .map_err(failure)?;
        Ok(self.report)
    }

    /// Runs `text` on behalf of a statement. The outer error ends the import.
    async fn attempt(&mut self, text: &[u8], statement: &Statement) -> anyhow::Result<Outcome> {
        match self.shell.run(text, &mut self.lines).await? {
            Err(error)
                if error.is_fatal || OF_THE_NODE.iter().any(|class| error.state.starts_with(class)) =>
            {
                Err(failure(error)).with_context(|| format!("line {}: {}", statement.line, statement.label))
            }
            outcome => Ok(outcome),
        }
    }

    /// The consecutive statements that fill one table share a transaction.
    async fn insert(&mut self, mut rows: Statement) -> anyhow::Result<()> {
        ensure!(
            self.source.is_some(),
            "line {}: it has rows, but no table for them\nhelp: make the dump with its schema",
            rows.line
        );
        if self.unfilled.contains(&rows.table) {
            return Ok(());
        }
        if self
            .filling
            .as_ref()
            .is_none_or(|first| first.table != rows.table)
        {
            self.commit_rows().await?;
        }
        if let Some(table) = self.report.skipped_table_of(&rows) {
            self.unfilled.insert(rows.table.clone());
            self.report.add(rows, Cause::BelongsTo(table));
            return Ok(());
        }
        if self.filling.is_none() {
            self.shell
                .run(b"BEGIN", &mut self.lines)
                .await?
                .map_err(failure)?;
        }
        let text = std::mem::take(&mut rows.text);
        match self.attempt(&text, &rows).await? {
            Ok(()) => self.filling = self.filling.take().or(Some(rows)),
            Err(error) => {
                self.filling = None;
                self.shell
                    .run(b"ROLLBACK", &mut self.lines)
                    .await?
                    .map_err(failure)?;
                rows.line += if rows.has_rows { error.step as u64 } else { 0 };
                self.refuse_rows(rows, error);
            }
        }
        Ok(())
    }

    async fn commit_rows(&mut self) -> anyhow::Result<()> {
        if let Some(rows) = self.filling.take()
            && let Err(error) = self.attempt(b"COMMIT", &rows).await?
        {
            self.refuse_rows(rows, error);
        }
        Ok(())
    }

    fn refuse_rows(&mut self, rows: Statement, error: Error) {
        self.unfilled.insert(rows.table.clone());
        self.report.add(rows, Cause::Refused(error));
    }

    async fn define(&mut self, statement: Statement) -> anyhow::Result<()> {
        if statement.name.is_some() && statement.kind != Kind::Drop {
            self.check_one_source(&statement)?;
        }
        if matches!(statement.kind, Kind::Drop | Kind::View | Kind::StandIn) {
            let is_replaced = |old: &Statement| {
                matches!(old.kind, Kind::View | Kind::StandIn) && old.name == statement.name
            };
            self.postponed.retain(|old| !is_replaced(old));
        }
        if statement.kind == Kind::StandIn {
            // It must not stay in place of a view that is not supported.
            self.postponed.push(statement);
            return Ok(());
        }
        if let Some(table) = self.report.skipped_table_of(&statement) {
            self.report.add(statement, Cause::BelongsTo(table));
            return Ok(());
        }
        match (statement.kind, self.attempt(&statement.text, &statement).await?) {
            (Kind::Setting | Kind::Notation, Ok(())) => self.postponed.push(statement),
            (Kind::Notation, Err(error)) => {
                return Err(anyhow!(
                    "line {}: {}\nhelp: make the dump in UTF-8, with the default formats and time zone",
                    statement.line,
                    error.message
                ));
            }
            // A dump first drops what it creates, and a new database has none of that.
            (Kind::Drop, Err(_)) if self.source.is_none() || statement.is_optional => {}
            (Kind::View | Kind::Routine | Kind::Definition, Err(_)) => self.postponed.push(statement),
            (_, Err(error)) => self.report.add(statement, Cause::Refused(error)),
            (_, Ok(())) => self.report.note_loaded(statement),
        }
        Ok(())
    }

    fn check_one_source(&mut self, statement: &Statement) -> anyhow::Result<()> {
        let source = self.source.get_or_insert_with(|| self.selected.clone());
        ensure!(
            *source == self.selected,
            "it has several databases: {} of line {} is in {}\nhelp: dump and import each database by itself",
            statement.label,
            statement.line,
            self.selected.as_deref().unwrap_or_default()
        );
        Ok(())
    }

    /// Repeats the postponed definitions for as long as one more succeeds.
    async fn run_postponed(&mut self) -> anyhow::Result<()> {
        let is_setting = |statement: &Statement| matches!(statement.kind, Kind::Setting | Kind::Notation);
        let mut waiting = std::mem::take(&mut self.postponed);
        while !waiting.iter().all(is_setting) {
            let count = waiting.len();
            let mut left = Vec::new();
            for statement in waiting {
                match self.attempt(&statement.text, &statement).await? {
                    Ok(()) if !is_setting(&statement) => self.report.note_loaded(statement),
                    outcome => left.push((statement, outcome)),
                }
            }
            if left.len() == count {
                for (statement, outcome) in left {
                    if let Err(error) = outcome {
                        self.report.add(statement, Cause::Refused(error));
                    }
                }
                break;
            }
            waiting = left.into_iter().map(|(statement, _)| statement).collect();
        }
        Ok(())
    }
}
