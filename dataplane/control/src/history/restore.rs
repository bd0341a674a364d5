//! Restores, branches and undrops. Each reconstructs a version of its source as a file, has SQLite check it,
//! and imports it as a new database, which shares no object with the source.
//!
//! CRASH: nothing is written to the object store before the import, which leaves a whole database or none.
//! Tested by `a_restore_that_a_crash_ends_leaves_nothing_and_can_be_repeated`.

use super::{Histories, failed, not_leader, time};
use crate::admin::error;
use crate::jobs::{Running, Scratch, cancelled, disk_error};
use crate::limits;
use orion_api::admin::{IDEMPOTENCY_KEY_BYTES_MAX, Job, JobPhase, RestoreSource, StartRestore};
use orion_api::{Code, DatabaseId};
use orion_core::clock::now_ms;
use orion_core::durable;
use orion_engine::database::Databases;
use orion_engine::node::{DatabaseInfo, FileImport, Hosted};
use orion_group::archive::history::{DatabaseFile, Goal, History, Reconstruction};
use orion_http::http::admin::Error;
use orion_sqlite::sql::{self, FileError};
use orion_storage::overlay::Snapshot;
use std::sync::Arc;
use std::time::Duration;

/// A time this far ahead is waited for, because the client's clock may be ahead of the server's.
const AHEAD_MAX_MS: u64 = 2000;

/// The token keys that a copy gets. A database that is undropped always keeps its own.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Keys {
    OfGroup,
    OfSource,
}

/// The database that is copied.
struct Source {
    id: DatabaseId,
    /// What this node's groups know of it.
    info: Option<DatabaseInfo>,
}

impl Source {
    fn label(&self) -> String {
        match &self.info {
            Some(info) => format!("database \"{}\"", info.name),
            None => format!("database {}", self.id),
        }
    }
}

impl Histories {
    pub(super) async fn start_restore(&self, request: StartRestore, keys: Keys) -> Result<Job, Error> {
        let name = &request.database.name;
        let key = request.database.idempotency_key.clone();
        let key = key.filter(|key| (1..=IDEMPOTENCY_KEY_BYTES_MAX).contains(&key.len()));
        let key = key.ok_or_else(|| {
            let message =
                format!("a restore needs an idempotency_key of 1 to {IDEMPOTENCY_KEY_BYTES_MAX} bytes");
            Error::new(Code::InvalidRequest, message)
        })?;
        limits::check(&request.database.limits)?;
        let job = format!("restore/{name}/{key}");
        if let Some(job) = self.jobs.poll(&job).await {
            return Ok(job);
        }
        let source = self.find_source(&request).await;
        let of_source = source.as_ref().ok().and_then(|source| source.info.as_ref());
        let hosted = match &request.database.group {
            Some(group) => (self.node.hosted_named(group))
                .ok_or_else(|| Error::new(Code::NotFound, format!("this node has no group {group}")))?,
            None => (of_source.and_then(|info| self.node.hosted_named(&info.group)))
                .filter(|it| {
                    it.group.retired().is_none() && !it.group.catalog.has_ended() && !it.placement().drain
                })
                .unwrap_or_else(|| self.node.default_group()),
        };
        let group = &hosted.group;
        group.check_leads().map_err(|why| not_leader(&group.name, why))?;
        Databases::catch_up_with(group).await?;
        let mut made = self.node.named(name.as_str()).into_iter();
        match made.find(|info| info.id.is_of_key(name, &key)) {
            Some(made) if made.dropped_at_ms.is_some() => {
                let message = format!("the database {name} that this idempotency key restored was dropped");
                return Err(Error::new(Code::DatabaseNotFound, message));
            }
            Some(made) => {
                return Ok(Job {
                    phase: JobPhase::Completed,
                    total_bytes: made.size_bytes,
                    ..Job::default()
                });
            }
            None => {}
        }
        let source = source?;
        let checked = self.node.check_import(&hosted, name).await;
        checked.map_err(|why| error(&group.name, why))?;
        let (this, id) = (self.clone(), DatabaseId::random_of_key(name, &key));
        let work = |running: Arc<Running>| async move {
            this.run_restore(&running, &hosted, (id, &request), &source, keys)
                .await
        };
        self.jobs.start(job, work).await
    }

    async fn find_source(&self, request: &StartRestore) -> Result<Source, Error> {
        let info = match &request.source {
            RestoreSource::Id(id) => {
                // A group that cannot be reached matters only if it has the database.
                let _ = self.node.databases.catch_up().await;
                let entry = self
                    .node
                    .groups
                    .all()
                    .iter()
                    .find_map(|group| group.catalog.get(*id));
                let named = entry
                    .map(|it| self.node.named(it.name.as_str()))
                    .unwrap_or_default();
                let info = named.into_iter().find(|info| info.id == *id);
                return Ok(Source { id: *id, info });
            }
            RestoreSource::Name(name) => {
                let mut all = self.named(name).await?;
                let had_name = |info: &DatabaseInfo| {
                    let life = info.created_at_ms..=info.dropped_at_ms.unwrap_or(u64::MAX);
                    request.time_ms.is_some_and(|time_ms| life.contains(&time_ms))
                };
                let found = all.iter().rfind(|info| had_name(info)).cloned().or(all.pop());
                let is_present = request.time_ms.is_none() && request.version.is_none();
                if is_present && found.as_ref().is_some_and(|info| info.dropped_at_ms.is_some()) {
                    let message =
                        format!("database {name} was dropped; undrop it, or name a time before the drop");
                    return Err(Error::new(Code::DatabaseNotFound, message));
                }
                found
            }
            RestoreSource::Dropped(name) => {
                let mut all = self.named(name).await?.into_iter();
                all.rfind(|info| info.dropped_at_ms.is_some())
            }
        };
        let info =
            info.ok_or_else(|| Error::new(Code::DatabaseNotFound, "no database of that name was dropped"))?;
        Ok(Source {
            id: info.id,
            info: Some(info),
        })
    }

    async fn run_restore(
        &self,
        running: &Running,
        hosted: &Hosted,
        (id, request): (DatabaseId, &StartRestore),
        source: &Source,
        keys: Keys,
    ) -> Result<(), Error> {
        // The steps are boxed, because together their futures would overflow the stack.
        let read = Box::pin(self.read_source(running, hosted, request, source));
        let (scratch, file) = running.unless_cancelled(read).await??;
        let bytes = file.extent.bytes();
        running.update(|job| (job.version, job.total_bytes) = (Some(file.version), bytes));
        let limits = match &source.info {
            Some(info) if request.database.limits == Default::default() => info.limits,
            _ => limits::wished(&request.database.limits),
        };
        let most = limits::in_force(&limits, &self.node.options().database).size_bytes;
        if let Some(most) = most.filter(|most| bytes > *most) {
            let message = format!(
                "the copy has {bytes} bytes, and the new database's size limit is {most}; raise it with --size-bytes"
            );
            return Err(Error::new(Code::Quota, message));
        }
        let (group, name) = (&hosted.group.name, &request.database.name);
        let undropped =
            (source.info.as_ref()).filter(|_| matches!(request.source, RestoreSource::Dropped(_)));
        let with_keys = undropped.or(source.info.as_ref().filter(|_| keys == Keys::OfSource));
        let (policy, token_keys) = (
            match (undropped.map(|it| it.policy), &request.database.group) {
                (policy, Some(_)) => orion_placement::pinned_at_creation(hosted, policy),
                (policy, None) => policy,
            },
            with_keys.and_then(|it| it.token_keys.clone()),
        );
        running.enter(JobPhase::Checking, 0);
        check(running, &scratch, source).await?;
        let import = FileImport {
            id,
            name: name.clone(),
            limits,
            policy,
            token_keys: token_keys.as_deref().cloned(),
            file: file.file,
            extent: file.extent,
            cancel: running.cancel.clone(),
        };
        let progress = |done| running.enter(JobPhase::Storing, done);
        let imported = Box::pin(self.node.import(hosted, &import, progress)).await;
        imported.map_err(|why| failed(group, why))?;
        tracing::info!(database = %name, source = %source.id, version = %file.version, "restored a database");
        Ok(())
    }

    /// Puts the requested state of the source into a file.
    async fn read_source(
        &self,
        running: &Running,
        hosted: &Hosted,
        request: &StartRestore,
        source: &Source,
    ) -> Result<(Scratch, DatabaseFile), Error> {
        let history = self.load(source.id).await?.ok_or_else(|| {
            let (label, group) = (source.label(), &hosted.group.name);
            let message = match source.info.as_ref().filter(|it| it.moved_at_ms.is_some()) {
                Some(moved) => format!(
                    "{label} has moved to group \"{}\"; ask a server of that group",
                    moved.group
                ),
                None => {
                    format!("{label} was purged, or is not in the object-store root of group \"{group}\"")
                }
            };
            Error::new(Code::DatabaseNotFound, message)
        })?;
        if let Some(time_ms) = request.time_ms {
            self.check_time(&history, source, time_ms).await?;
        }
        let newest = self.newest(&history, source).await?;
        let last = source.info.as_ref().and_then(|it| it.last_version);
        let version = newest.as_ref().map(|it| it.version).or(last);
        if let Some((wanted, newest)) = request
            .version
            .zip(version)
            .filter(|(wanted, newest)| wanted > newest)
        {
            let message = format!(
                "{} has no version {wanted}; its newest is {newest}",
                source.label()
            );
            return Err(Error::new(Code::InvalidRequest, message));
        }
        let goal = Goal {
            time_ms: request.time_ms,
            version: request.version.or(version),
        };
        if goal == Goal::default()
            && !history.is_dropped()
            && source.info.iter().all(|it| it.dropped_at_ms.is_none())
        {
            let (source, group) = (source.label(), &history.owner().group);
            let message =
                format!("{source} is in group \"{group}\"; send the request to a server of that group");
            return Err(Error::new(Code::Moved, message));
        }
        let bytes = match &newest {
            Some(newest) => newest.extent.bytes(),
            None => history.size_near(goal).await,
        };
        let scratch = self.jobs.scratch(bytes).await?;
        let reconstruction = Reconstruction {
            history: &history,
            goal,
            file: Arc::clone(&scratch.file),
            dir: scratch.dir(),
            keeps_records: false,
            progress: &|step| running.show(step),
        };
        let file = match newest.filter(|_| goal.time_ms.is_none() && goal.version == version) {
            Some(newest) => match Box::pin(reconstruction.copy(&newest)).await {
                // The source's leader may have deleted the checkpoint during a long copy.
                Err(error) if error.is_of_checkpoint() => Box::pin(reconstruction.run()).await,
                copied => copied,
            },
            None => Box::pin(reconstruction.run()).await,
        };
        let file = file.map_err(|why| {
            let error = failed(&hosted.group.name, why);
            Error::new(
                error.code,
                format!("{} cannot be restored: {}", source.label(), error.message),
            )
        })?;
        if goal.time_ms.is_none() && goal.version.is_some_and(|wanted| wanted != file.version) {
            let message = format!("{} was dropped at version {}", source.label(), file.version);
            return Err(Error::new(Code::InvalidRequest, message));
        }
        Ok((scratch, file))
    }

    /// Refuses a time outside the restorable period, and returns once the time has passed.
    async fn check_time(&self, history: &History, source: &Source, time_ms: u64) -> Result<(), Error> {
        let info = source.info.as_ref();
        let earliest_ms = self.within_life(self.earliest_ms(history, Duration::ZERO).await?, info);
        let dropped_at_ms = info.and_then(|it| it.dropped_at_ms);
        let latest_ms = dropped_at_ms.unwrap_or(now_ms() + AHEAD_MAX_MS);
        let (label, asked) = (source.label(), time(time_ms));
        let message = match earliest_ms {
            Some(earliest_ms) if (earliest_ms..=latest_ms).contains(&time_ms) => {
                // A commit may still be proposed within the millisecond itself.
                tokio::time::sleep(Duration::from_millis((time_ms + 1).saturating_sub(now_ms()))).await;
                return Ok(());
            }
            Some(earliest_ms) => {
                let (from, to) = (
                    time(earliest_ms),
                    time(dropped_at_ms.unwrap_or(now_ms() / 1000 * 1000)),
                );
                format!("{label} cannot be restored to {asked}; choose a time from {from} to {to}")
            }
            None if self.node.pages().bases.retention().is_none() => {
                format!(
                    "{label} cannot be restored to a time, because the log archive is off (archive.enabled)"
                )
            }
            None => {
                format!("{label} cannot be restored to a time, because the log archive does not cover it")
            }
        };
        Err(Error::new(Code::InvalidRequest, message))
    }

    /// The source's version with every acknowledged write, if this node is a member of the group that serves
    /// it.
    async fn newest(&self, history: &History, source: &Source) -> Result<Option<Arc<Snapshot>>, Error> {
        let group = self.node.groups.get(&history.owner().group);
        let Some(group) =
            group.filter(|it| !history.is_dropped() && it.incarnation == history.owner().incarnation)
        else {
            return Ok(None);
        };
        Databases::catch_up_with(&group).await?;
        let Some(entry) = group.catalog.get(source.id) else {
            return Err(Error::moving());
        };
        let newest = entry.newest();
        // The history was read before the version, so it must not be of an earlier epoch.
        match entry.has_left() || entry.epoch != history.owner().epoch {
            true => Err(Error::moving()),
            false => Ok(newest),
        }
    }
}

/// INVARIANT: a database is created only from a file that has passed SQLite's check of its structure.
async fn check(running: &Running, scratch: &Scratch, source: &Source) -> Result<(), Error> {
    let (path, cancel) = (scratch.path(), running.cancel.clone());
    let checked = durable::run_blocking(move || sql::check_file(&path, move || cancel.is_cancelled()));
    match checked.await.map_err(disk_error)? {
        Ok(_) => Ok(()),
        Err(_) if running.cancel.is_cancelled() => Err(cancelled()),
        Err(FileError::Damaged(what)) => {
            let message = format!("that state of {} fails SQLite's check: {what}", source.label());
            Err(Error::new(Code::Corrupt, message))
        }
        Err(other) => Err(Error::new(Code::Unavailable, other.to_string())),
    }
}
