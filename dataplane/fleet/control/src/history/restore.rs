//! Restores, branches and undrops. Each finds a version of its source, and imports it as a new database.
//!
//! CRASH: nothing is written to the object store before the import, which leaves a whole database or none.
//! Tested by `a_restore_that_a_crash_ends_leaves_nothing_and_can_be_repeated`.

use super::source::Source;
use super::{Histories, failed, not_leader};
use crate::admin::error;
use crate::jobs::Running;
use crate::limits;
use orion_api::admin::{
    Controls, IDEMPOTENCY_KEY_BYTES_MAX, Job, JobPhase, NeededDurability, RestoreSource, StartRestore,
};
use orion_api::{Code, DatabaseId};
use orion_core::entry::{Alarm, BRANCH_FORMAT};
use orion_engine::database::Databases;
use orion_engine::node::{DatabaseInfo, Hosted, NewDatabase};
use orion_group::archive::history::Goal;
use orion_web::admin::Error;
use std::sync::Arc;

/// The table of a database's schedules, times to live and webhooks.
const ACTIONS_TABLE: &str = "_orion_actions";

/// Why a copy is made.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Restore,
    /// The copy gets the token keys of its source, as an undropped database always does.
    Fork,
    /// The copy starts its schedules and webhooks, and gets none of the events in the change feed. It has the
    /// durability that its template's server has reported.
    Tenant(Option<NeededDurability>),
}

impl Histories {
    pub(super) async fn start_restore(&self, request: StartRestore, purpose: Purpose) -> Result<Job, Error> {
        let name = &request.database.name;
        let key = request.database.idempotency_key.clone();
        let key = key.filter(|key| (1..=IDEMPOTENCY_KEY_BYTES_MAX).contains(&key.len()));
        let key = key.ok_or_else(|| {
            let message =
                format!("a restore needs an idempotency_key of 1 to {IDEMPOTENCY_KEY_BYTES_MAX} bytes");
            Error::new(Code::InvalidRequest, message)
        })?;
        limits::check(&request.database.limits)?;
        if request.database.template.is_some() {
            return Err(Error::new(
                Code::InvalidRequest,
                "a restore has a source, and so no template",
            ));
        }
        if request.schema_only && matches!(request.source, RestoreSource::Dropped(_)) {
            return Err(Error::new(
                Code::InvalidRequest,
                "an undrop brings back all rows; omit schema_only",
            ));
        }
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
                (hosted.wait_for_level(made.id).await).map_err(|why| error(&group.name, why))?;
                return Ok(Job {
                    phase: JobPhase::Completed,
                    total_bytes: made.size_bytes,
                    ..Job::default()
                });
            }
            None => {}
        }
        let source = source?;
        self.check_new(&hosted, &request).await?;
        let (this, id) = (self.clone(), DatabaseId::random_of_key(name, &key));
        let work = |running: Arc<Running>| async move {
            this.run_restore(&running, &hosted, (id, &request), &source, purpose)
                .await
        };
        self.jobs.start(job, work).await
    }

    /// Fails if the group could not create the requested database now.
    pub(super) async fn check_new(&self, hosted: &Hosted, request: &StartRestore) -> Result<(), Error> {
        let failed = |why| error(&hosted.group.name, why);
        self.node
            .check_import(hosted, &request.database.name)
            .await
            .map_err(failed)?;
        if request.ttl_ms.is_some() {
            hosted
                .check_format("a time to live", BRANCH_FORMAT)
                .map_err(failed)?;
        }
        hosted
            .check_controls(&request.database.controls(Controls::default()))
            .map_err(failed)
    }

    async fn find_source(&self, request: &StartRestore) -> Result<Source, Error> {
        let info = match &request.source {
            RestoreSource::Id(id) => return Ok(self.source(*id).await),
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

    pub(super) async fn run_restore(
        &self,
        running: &Running,
        hosted: &Hosted,
        (id, request): (DatabaseId, &StartRestore),
        source: &Source,
        purpose: Purpose,
    ) -> Result<(), Error> {
        let (group, name) = (&hosted.group.name, &request.database.name);
        check_stays_encrypted(hosted, source).await?;
        let asked = Goal {
            time_ms: request.time_ms,
            version: request.version,
        };
        let is_tenant = matches!(purpose, Purpose::Tenant(_));
        // The steps are boxed, because together their futures would overflow the stack.
        let load = Box::pin(async {
            let located = self.locate(source, asked, group).await?;
            let settings = Box::pin(self.settings(hosted, request, source, purpose)).await?;
            let loaded = match request.copy {
                _ if is_tenant => self.load_template(running, &located, id).await,
                _ if request.schema_only => {
                    self.load_schema(running, &located, id, hosted.group.catalog.format_level())
                        .await
                }
                true => self.copy(running, &located).await,
                false => self.share_or_copy(running, &located, id).await,
            };
            Ok::<_, Error>((settings, loaded?))
        });
        let (mut settings, loaded) = running.unless_cancelled(load).await??;
        let bytes = loaded.content.extent().bytes();
        running.update(|job| (job.version, job.total_bytes) = (Some(loaded.version), bytes));
        let most = limits::in_force(&settings.limits, &self.node.options().database).size_bytes;
        if let Some(most) = most.filter(|most| bytes > *most) {
            let message = format!(
                "the copy has {bytes} bytes, and the new database's size limit is {most}; raise it with --size-bytes"
            );
            return Err(Error::new(Code::Quota, message));
        }
        // Only the content tells, because the actions of an imported or restored template are paused.
        if is_tenant && self.may_have(&loaded.content, ACTIONS_TABLE).await? {
            let alarm = Alarm {
                starts_copies: true,
                ..Alarm::default()
            };
            settings.policy = settings.policy.map(|policy| policy.with_alarm(Some(alarm)));
        }
        running.enter(JobPhase::Storing, 0);
        let import = NewDatabase {
            id,
            name: name.clone(),
            limits: settings.limits,
            policy: settings.policy,
            controls: settings.controls,
            token_keys: settings.token_keys,
            revival: settings.revival,
            content: loaded.content.clone(),
            cancel: running.cancel.clone(),
        };
        let progress = |done| running.enter(JobPhase::Storing, done);
        let imported = Box::pin(self.node.import_content(hosted, &import, progress)).await;
        imported.map_err(|why| failed(group, why))?;
        tracing::info!(database = %name, source = %source.id, version = %loaded.version, "restored a database");
        Ok(())
    }
}

/// Refuses to put the data of an encrypted database into a group that is not encrypted.
async fn check_stays_encrypted(target: &Hosted, source: &Source) -> Result<(), Error> {
    let group = &target.group;
    if group.catalog.is_encrypted()
        || group
            .keys()
            .find(source.id)
            .await
            .map_err(super::unavailable)?
            .is_none()
    {
        return Ok(());
    }
    let message = format!(
        "{} is encrypted, and group \"{}\" is not",
        source.label(),
        group.name
    );
    Err(Error::new(Code::InvalidRequest, message))
}
