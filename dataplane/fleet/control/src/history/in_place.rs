//! Restores a database or one of its tables in place, and resets a branch to its parent.
//!
//! INVARIANT: a job's id is recorded with its commit, as an idempotency key. A job that starts again on the
//! next leader would otherwise undo the writes since the first attempt. Tested by
//! `a_restore_in_place_is_whole_or_absent_after_a_kill_at_each_step`.

use super::Histories;
use super::source::{Located, Source};
use crate::admin::error;
use crate::jobs::{Running, disk_error};
use crate::limits;
use bytes::Bytes;
use orion_api::admin::{Job, JobPhase, OperationId, RestoreInPlace};
use orion_api::{Code, DatabaseName};
use orion_core::durable;
use orion_core::entry::BRANCH_FORMAT;
use orion_engine::database::{Allowance, Database, IdempotencyKey, Progress, Recorded, RequestOptions, Work};
use orion_group::archive::history::Goal;
use orion_sqlite::sql::{Connection, LocalFile, SavedTable};
use orion_web::admin::Error;
use std::sync::Arc;

impl Histories {
    pub(super) async fn start_in_place(
        &self,
        name: DatabaseName,
        id: OperationId,
        request: RestoreInPlace,
    ) -> Result<Job, Error> {
        let invalid = |message: &str| Err(Error::new(Code::InvalidRequest, message));
        if request.time_ms.is_none() && request.version.is_none() && !request.from_parent {
            return invalid("a restore in place needs time_ms, version or from_parent");
        }
        if request.new_table.is_some() && request.table.is_none() {
            return invalid("new_table needs table");
        }
        // The version of a parent on other servers may grow between two attempts.
        let version = request.version.filter(|_| !request.from_parent);
        let what = (
            request.time_ms,
            version,
            request.from_parent,
            &request.table,
            &request.new_table,
        );
        let what = serde_json::json!(what).to_string();
        let job = format!("in-place/{name}/{id}/{what}");
        if let Some(job) = self.jobs.poll(&job).await {
            return Ok(job);
        }
        let (hosted, entry) = self.led(&name).await?;
        if request.database_id.is_some_and(|id| id != entry.id) {
            return Err(Error::new(
                Code::DatabaseNotFound,
                format!("there is no database {name} with that id"),
            ));
        }
        if request.table.is_none() {
            let checked = hosted.check_format("a restore in place", BRANCH_FORMAT);
            checked.map_err(|why| error(&hosted.group.name, why))?;
        }
        let source = match (request.from_parent, self.parent_of(&name, entry.policy())) {
            (false, _) => entry.id,
            (true, Some(parent)) if parent.is_template => {
                return invalid(&format!(
                    "database \"{name}\" was created from a template, and is no branch that can be reset; to go back \
                     to an earlier state, restore it in place"
                ));
            }
            (true, Some(parent)) => parent.id,
            (true, None) => {
                return invalid(&format!(
                    "database \"{name}\" is not a branch, so it has no parent"
                ));
            }
        };
        let database = self.node.databases.open(Arc::clone(&hosted.group), &entry);
        // No client's key can have a line break.
        let key = IdempotencyKey {
            key: format!("restore\n{id}"),
            request_hash: blake3::hash(what.as_bytes()).into(),
        };
        let most = limits::in_force(&entry.limits.load(), &self.node.options().database).size_bytes;
        let most = most.map(|most| most.max(entry.published.load().extent.bytes()));
        let this = self.clone();
        let work = move |running: Arc<Running>| async move {
            if request.table.is_none()
                && let Some(replaced) = database.restored_with(&key).await?
            {
                running.update(|job| job.replaced_version = Some(replaced));
                return Ok(());
            }
            check_may_replace(&database, &request)?;
            let source = this.life_at(source, request.time_ms).await?;
            check_has_present(&source, &request)?;
            let asked = Goal {
                time_ms: request.time_ms,
                version: request.version,
            };
            let locate = Box::pin(this.locate(&source, asked, &hosted.group.name));
            let located = running.unless_cancelled(locate).await??;
            match request.table {
                Some(_) => Box::pin(this.restore_table(&running, (&database, &key), &located, request)).await,
                None => Box::pin(this.restore_all(&running, (&database, &key), &located, most)).await,
            }
        };
        self.jobs.start(job, work).await
    }

    async fn restore_all(
        &self,
        running: &Running,
        (database, key): (&Database, &IdempotencyKey),
        located: &Located<'_>,
        bytes_max: Option<u64>,
    ) -> Result<(), Error> {
        let load = Box::pin(self.share_or_copy(running, located, database.id()));
        let loaded = running.unless_cancelled(load).await??;
        let bytes = loaded.content.extent().bytes();
        if let Some(most) = bytes_max.filter(|most| bytes > *most) {
            let message = format!(
                "that state has {bytes} bytes, and the database's size limit is {most}; raise it with \
                 `orion db set-limits`"
            );
            return Err(Error::new(Code::Quota, message));
        }
        running.update(|job| (job.version, job.total_bytes) = (Some(loaded.version), bytes));
        running.enter(JobPhase::Storing, 0);
        let replaced = (database.restore(loaded.content.clone(), key, running.cancel.clone())).await?;
        running.update(|job| job.replaced_version = Some(replaced));
        tracing::info!(database = database.name(), version = %loaded.version, %replaced, "restored a database in place");
        Ok(())
    }

    async fn restore_table(
        &self,
        running: &Running,
        (database, key): (&Database, &IdempotencyKey),
        located: &Located<'_>,
        request: RestoreInPlace,
    ) -> Result<(), Error> {
        let (scratch, file) = running
            .unless_cancelled(Box::pin(self.file(running, located)))
            .await??;
        running.update(|job| (job.version, job.total_bytes) = (Some(file.version), file.extent.bytes()));
        running.enter(JobPhase::Storing, 0);
        check_may_replace(database, &request)?;
        let (file, table) = (Arc::clone(&scratch.file), request.table.unwrap_or_default());
        let refused =
            |why: &str| Error::new(Code::InvalidRequest, format!("the table was not restored: {why}"));
        let open = durable::run_blocking(move || {
            SavedTable::open(LocalFile::Private(&file), &table, request.new_table.as_deref())
        });
        let copy = open
            .await
            .map_err(disk_error)?
            .map_err(|why| refused(why.message()))?;
        let options = RequestOptions {
            idempotency: Some(key.clone()),
            allowance: Some(Allowance::Unlimited),
            ..RequestOptions::default()
        };
        let failure = String::new();
        let finished = running.unless_cancelled(database.run(TableRestore { copy, failure }, &options));
        let finished = finished.await??;
        let failure = match finished.idempotency {
            Some(Recorded::Replayed(reply)) => String::from_utf8_lossy(&reply).into_owned(),
            _ => finished.work.failure,
        };
        failure.is_empty().then_some(()).ok_or_else(|| refused(&failure))
    }
}

/// Only a table that is restored under a new name replaces nothing.
fn check_may_replace(database: &Database, request: &RestoreInPlace) -> Result<(), Error> {
    if request.new_table.is_none() {
        database.check_unprotected()?;
    }
    Ok(())
}

/// A reset without a time needs a parent that still has a present.
fn check_has_present(source: &Source, request: &RestoreInPlace) -> Result<(), Error> {
    let is_dropped = source.info.as_ref().is_some_and(|it| it.dropped_at_ms.is_some());
    if is_dropped && request.time_ms.is_none() && request.version.is_none() {
        let message = format!(
            "the parent, {}, was dropped; undrop it, or name a time before the drop with --at",
            source.label()
        );
        return Err(Error::new(Code::DatabaseNotFound, message));
    }
    Ok(())
}

/// The transaction that restores one table.
struct TableRestore {
    copy: SavedTable,
    /// Empty unless it has failed.
    failure: String,
}

impl Work for TableRestore {
    fn statements(&self, visit: &mut dyn FnMut(&str)) {
        visit("BEGIN IMMEDIATE");
    }

    fn resume(&mut self, connection: &mut Connection) -> Progress {
        // A unit with a key runs on an SQL thread, and has the write lock.
        let failure = self.copy.write_to(connection).err();
        self.failure = failure.map(|why| why.to_string()).unwrap_or_default();
        Progress::Done
    }

    fn restart(&mut self) {}

    fn record(&self) -> Option<Bytes> {
        Some(self.failure.clone().into())
    }
}
