//! A [`Visit`] migrates or rehearses one database.

use super::ledger::{Task, lineage};
use super::records::{Claim, Row};
use crate::executors::{Local, Sandboxed};
use orion_api::admin::{Finding, FindingKind, RolloutEntry, RolloutOutcome, SchemaId};
use orion_api::hrana::{Request, Response, Statement};
use orion_api::{Value, Version};
use orion_core::clock::now_ms;
use orion_engine::database::Database;
use orion_migrate::{Error, Migrations, Outline, Runner};
use orion_session::Sessions;
use parking_lot::Mutex;
use std::collections::HashSet;
use std::sync::Arc;

/// What all visits of a rollout share.
pub(super) struct Shared {
    pub sessions: Arc<Sessions>,
    pub migrations: Migrations,
    pub is_rehearsal: bool,
    /// For a sample: the schemas that were rehearsed.
    pub schemas: Option<Mutex<HashSet<SchemaId>>>,
}

pub(super) struct Visit {
    pub shared: Arc<Shared>,
    pub database: Arc<Database>,
    pub task: Task,
    pub attempt: u32,
    /// The result of an earlier visit.
    pub before: Option<Row>,
    /// The claim of an earlier visit whose result is unknown.
    pub doubt: Option<Claim>,
}

/// A visit that has no result, and is to be repeated.
pub(super) struct Postponed {
    pub reason: String,
}

impl Visit {
    pub async fn run(self) -> Result<Row, Postponed> {
        let entry = &self.task.entry;
        let mut row = Row {
            attempt: self.attempt,
            lineage: lineage(entry),
            entry: RolloutEntry {
                database: entry.name.clone(),
                id: entry.id,
                at_ms: now_ms(),
                wave: self.task.wave as u32 + 1,
                outcome: RolloutOutcome::UpToDate,
                version_before: None,
                lock_time_us: None,
                findings: Vec::new(),
            },
        };
        let postponed = |why: &dyn std::fmt::Display| Postponed {
            reason: format!("database \"{}\" is tried again: {why}", entry.name),
        };
        let result = match self.shared.is_rehearsal {
            true => {
                let sandbox = self
                    .database
                    .sandbox()
                    .map_err(|error| postponed(&error.message))?;
                self.rehearse(Sandboxed(sandbox), &mut row.entry).await
            }
            false => self.migrate(&mut row).await,
        };
        match result {
            Ok(()) => {}
            // The next scan leaves out a database that was dropped or has moved.
            Err(error) if error.is_transient() || !entry.is_active() => return Err(postponed(&error)),
            Err(error) => row.entry.findings.push(Finding {
                kind: FindingKind::Failure,
                cause: error.to_string(),
                rows: 0,
            }),
        }
        if row
            .entry
            .findings
            .iter()
            .any(|finding| finding.kind == FindingKind::Failure)
        {
            row.entry.outcome = RolloutOutcome::Failed;
        }
        Ok(row)
    }

    async fn rehearse(&self, branch: Sandboxed, entry: &mut RolloutEntry) -> Result<(), Error> {
        let mut new_schema = None;
        if let Some(schemas) = &self.shared.schemas {
            let schema = Outline::read(&branch).await?.id();
            if !self.task.is_in_sample && schemas.lock().contains(&schema) {
                entry.outcome = RolloutOutcome::Skipped;
                return Ok(());
            }
            new_schema = Some((schemas, schema));
        }
        let rehearsal = orion_migrate::rehearse(&branch, &self.shared.migrations).await?;
        if let Some((schemas, schema)) = new_schema {
            schemas.lock().insert(schema);
        }
        if rehearsal.has_pending {
            entry.outcome = RolloutOutcome::Migrated;
            entry.lock_time_us = Some(branch.0.longest_lock().as_micros() as u64);
        }
        entry.findings = rehearsal.findings;
        Ok(())
    }

    /// INVARIANT: the version in a row precedes every change that the rollout has made since the database was
    /// last restored, even over several attempts and leaders. Tested by `a_rollout_survives_its_leader`.
    async fn migrate(&self, row: &mut Row) -> Result<(), Error> {
        let local = Local {
            sessions: &self.shared.sessions,
            target: Arc::clone(&self.database),
        };
        let before = self
            .before
            .as_ref()
            .filter(|before| before.lineage.restored == row.lineage.restored);
        row.entry.version_before = before.and_then(|before| before.entry.version_before);
        if let Some(claim) = self.doubt.filter(|_| row.entry.version_before.is_none()) {
            row.entry.version_before = self.was_changed_after(&local, claim).await?;
        }
        let version = self.database.position().version;
        let mut runner = Runner::new(&local, &self.shared.migrations);
        let result = runner.run().await;
        fail::fail_point!("rollouts::after_migration");
        if !runner.applied().is_empty() {
            // A takeover that has lost writes uses their versions again.
            row.entry.version_before = Some(
                row.entry
                    .version_before
                    .map_or(version, |first| first.min(version)),
            );
        }
        if row.entry.version_before.is_some() {
            row.entry.outcome = RolloutOutcome::Migrated;
        }
        result
    }

    /// Returns the claim's version if the history has a file from after it.
    async fn was_changed_after(&self, local: &Local<'_>, claim: Claim) -> Result<Option<Version>, Error> {
        let query =
            Statement::new("SELECT 1 FROM _orion_migrations WHERE unixepoch(applied_at) >= ? LIMIT 1");
        let query = query.with_args(vec![Value::Integer((claim.at_ms / 1000).cast_signed())]);
        let has_new_file = match local.run(Request::Execute(query)).await {
            Ok(Response::Execute(result)) => !result.rows.is_empty(),
            Err(error) if orion_migrate::is_transient(&error) => return Err(Error::History(error)),
            // The database has no history.
            _ => false,
        };
        Ok((has_new_file && self.database.position().version > claim.version).then_some(claim.version))
    }
}
