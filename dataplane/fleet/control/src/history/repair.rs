//! Verifies and rebuilds a database. Both read its base from the object store and bypass every cache, because a
//! cache would hide damage.

use super::{Histories, failed, not_leader};
use crate::jobs::{Running, disk_error};
use orion_api::admin::{Job, JobPhase, OperationId};
use orion_api::{Code, DatabaseName};
use orion_core::{durable, error_chain};
use orion_engine::database::Databases;
use orion_engine::node::{Hosted, ImportError};
use orion_group::archive::history::{self, DatabaseFile, Goal, History, Reconstruction, Step};
use orion_group::group::Database;
use orion_sqlite::sql;
use orion_web::admin::Error;
use std::sync::Arc;

impl Histories {
    pub(super) async fn start_verify(&self, name: DatabaseName, id: OperationId) -> Result<Job, Error> {
        let key = format!("verify/{name}/{id}");
        if let Some(job) = self.jobs.poll(&key).await {
            return Ok(job);
        }
        let ((hosted, database), this) = (self.led(&name).await?, self.clone());
        let work = |running: Arc<Running>| async move {
            running
                .unless_cancelled(this.run_verify(&running, &hosted, &database))
                .await?
        };
        self.jobs.start(key, work).await
    }

    pub(super) async fn start_rebuild(&self, name: DatabaseName, id: OperationId) -> Result<Job, Error> {
        let key = format!("rebuild/{name}/{id}");
        if let Some(job) = self.jobs.poll(&key).await {
            return Ok(job);
        }
        let ((hosted, database), this) = (self.led(&name).await?, self.clone());
        let work =
            |running: Arc<Running>| async move { this.run_rebuild(&running, &hosted, &database).await };
        self.jobs.start(key, work).await
    }

    /// A served database whose group this node leads.
    pub(super) async fn led(&self, name: &DatabaseName) -> Result<(Arc<Hosted>, Arc<Database>), Error> {
        let last = self.named(name).await?.pop();
        let hosted = self.node.of(name.as_str());
        let group = &hosted.group;
        let Some(database) = group.catalog.find(name.as_str()) else {
            return Err(match last.filter(|info| info.moved_at_ms.is_some()) {
                // The other group of this node is about to serve it.
                Some(info) if self.node.hosted_named(&info.group).is_some() => Error::moving(),
                Some(info) => Error::new(
                    Code::Moved,
                    format!("database {name} is in group \"{}\"", info.group),
                ),
                None => Error::new(Code::DatabaseNotFound, format!("there is no database {name}")),
            });
        };
        group.check_leads().map_err(|why| not_leader(&group.name, why))?;
        Ok((hosted, database))
    }

    async fn run_verify(&self, running: &Running, hosted: &Hosted, database: &Database) -> Result<(), Error> {
        let group = &hosted.group;
        Databases::catch_up_with(group).await?;
        let snapshot = database.newest().filter(|_| !database.has_left());
        let snapshot = snapshot.ok_or_else(Error::moving)?;
        let _held = snapshot
            .checkpoint
            .as_deref()
            .map(|at| group.pages.walked.hold(*at));
        running.update(|job| job.version = Some(snapshot.version));
        let bytes = snapshot.extent.bytes();
        let (scratch, pages) = (self.jobs.scratch(bytes).await?, Arc::new(group.pages.uncached()));
        let progress = |done| running.show(Step::Read(done, bytes));
        let findings = match DatabaseFile::read(&pages, &snapshot, &scratch.file, progress).await {
            Err(damage) if damage.is_of_checkpoint() => vec![error_chain::text(&damage)],
            Err(why) => return Err(failed(&group.name, why)),
            Ok(_) => {
                running.enter(JobPhase::Checking, 0);
                let (file, cancel) = (Arc::clone(&scratch.file), running.cancel.clone());
                let check =
                    move || sql::LocalFile::Private(&file).check_integrity(move || cancel.is_cancelled());
                let checked = durable::run_blocking(check).await.map_err(disk_error)?;
                checked.map_err(|why| Error::new(Code::Internal, why.to_string()))?
            }
        };
        running.update(|job| job.findings = findings);
        Ok(())
    }

    async fn run_rebuild(
        &self,
        running: &Running,
        hosted: &Hosted,
        database: &Database,
    ) -> Result<(), Error> {
        let (group, name) = (&hosted.group, &database.name);
        let scratch = self
            .jobs
            .scratch(database.published.load().extent.bytes())
            .await?;
        let (pages, scratch) = (Arc::new(group.pages.uncached()), &scratch);
        let reconstruct = |version| async move {
            let history = History::load_with(
                &pages,
                database.id,
                database.unwritten_owner(&group.name, group.incarnation),
            )
            .await
            .map_err(history::Error::from)?;
            let missing = || history::Error::Missing("its owner chain is missing".to_owned());
            let reconstruction = Reconstruction {
                history: &history.ok_or_else(missing)?,
                goal: Goal {
                    time_ms: None,
                    version: Some(version),
                },
                file: Arc::clone(&scratch.file),
                dir: scratch.dir(),
                keeps_records: true,
                overlay_bytes_max: 0,
                progress: &|step| running.show(step),
            };
            let file = running
                .cancel
                .run_until_cancelled(Box::pin(reconstruction.run::<DatabaseFile>()))
                .await;
            Ok(file.ok_or(ImportError::Cancelled)??)
        };
        let progress = |done| running.enter(JobPhase::Storing, done);
        match hosted
            .rebuild(database, reconstruct, &running.cancel, progress)
            .await
        {
            Ok(version) => {
                running.update(|job| job.version = Some(version));
                Ok(())
            }
            Err(why) => {
                let error = failed(&group.name, why);
                Err(Error::new(
                    error.code,
                    format!("database \"{name}\" cannot be rebuilt: {}", error.message),
                ))
            }
        }
    }
}
