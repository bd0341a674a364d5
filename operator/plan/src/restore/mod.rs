//! Plans `spec.source.restore`, `branchOf` and `template`.
//!
//! A template needs only a create. The others run a restore job in the group. The reconciler first looks up the database to
//! copy, the [`Origin`]. It then repeats [`DatabaseAction::Restore`], which starts or polls the job, until
//! the job has ended. The database appears only when it is whole, and its id shows which object owns it.
//!
//! INVARIANT: such an object never creates an empty database. Tested by
//! `a_failed_restore_is_reported_and_creates_nothing`.

mod attempts;
mod earliest;
mod in_place;

pub use attempts::RestoreAttempts;
pub use earliest::HISTORY_AGE_MAX;
pub(crate) use earliest::shown_earliest;
pub use in_place::{needed_parent, restore_delay};

use crate::adoption::{may_restore, recorded_id};
use crate::limits::shown_size;
use crate::planner::Planner;
use crate::source::has_contents;
use crate::time::unix_ms;
use crate::{DatabaseAction, DatabaseObserved, Seen};
use orion_api::admin::{CreateDatabase, DatabaseState, Job, JobPhase, RestoreSource, StartRestore};
use orion_api::{Code, DatabaseId, DatabaseName, Version};
use orion_crds::Database;
use orion_crds::database::{Phase, condition, reason};
use std::time::Duration;

/// How far the reconciler's clock may be ahead of the origin's.
const CLOCK_SKEW_MS: u64 = 2000;

/// What is known about the restore of a Database.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RestoreSeen {
    /// The database to copy.
    pub origin: OriginSeen,
    /// The answer to the last request, if that was recent.
    pub outcome: Option<RestoreOutcome>,
}

/// The result of looking up the database to copy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum OriginSeen {
    /// It was not looked up.
    #[default]
    Unasked,
    /// It cannot be copied yet, for this reason.
    Pending(String),
    /// The spec does not name a database, for this reason.
    Invalid(String),
    /// Its id is known.
    Found(Origin),
}

/// The database that a restore copies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    /// Its id.
    pub id: DatabaseId,
    /// Its name, if a group that is trusted with the new database's namespace has reported it.
    pub name: Option<DatabaseName>,
    /// Its version, if it is live on other servers than the new database's.
    pub remote: Option<RemoteVersion>,
}

/// A version that the origin's own group has reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RemoteVersion {
    /// The version.
    pub version: Version,
    /// The version has every write that was acknowledged before this Unix time in milliseconds.
    pub asked_at_ms: u64,
}

/// The answer to a [`DatabaseAction::Restore`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestoreOutcome {
    /// The job is running or has completed.
    Progress(Job),
    /// The request or the job failed for a reason that may pass.
    Interrupted(String),
    /// The group refused the request, or the job failed for a reason that a person must remove.
    Refused(String),
}

impl RestoreOutcome {
    /// The outcome for a job that the group answered with.
    pub fn of_job(job: Job) -> RestoreOutcome {
        match (job.phase, &job.error) {
            (JobPhase::Failed, Some(body)) => {
                RestoreOutcome::of_error(Code::from_name(&body.code), &body.error)
            }
            (JobPhase::Failed, None) => RestoreOutcome::of_error(None, "the job failed"),
            _ => RestoreOutcome::Progress(job),
        }
    }

    /// The outcome for an error with this code and message.
    pub fn of_error(code: Option<Code>, message: &str) -> RestoreOutcome {
        match code {
            Some(
                Code::InvalidRequest
                | Code::DatabaseNotFound
                | Code::DatabaseExists
                | Code::IdempotencyConflict
                | Code::ObjectConflict
                | Code::Quota
                | Code::Corrupt,
            ) => RestoreOutcome::Refused(message.to_owned()),
            Some(Code::NotFound) => {
                RestoreOutcome::Refused("the group runs a release without restores; upgrade it".to_owned())
            }
            _ => RestoreOutcome::Interrupted(message.to_owned()),
        }
    }

    /// Whether the database exists now.
    pub fn is_completed(&self) -> bool {
        matches!(self, RestoreOutcome::Progress(job) if job.phase == JobPhase::Completed)
    }

    /// When to send the next request.
    pub fn again(&self) -> Duration {
        Duration::from_secs(match self {
            RestoreOutcome::Progress(_) => 1,
            RestoreOutcome::Interrupted(_) => 10,
            RestoreOutcome::Refused(_) => 60,
        })
    }
}

/// Whether the spec asks for a restore or a branch.
pub(crate) fn is_copy(database: &Database) -> bool {
    let source = database.spec.source.as_ref();
    source.is_some_and(|source| source.restore.is_some() || source.parent().is_some())
}

/// Whether the plan needs an [`Origin`]: the group has answered, and the copy is not there yet.
pub fn needs_origin(observed: &DatabaseObserved) -> bool {
    let Seen::Known(actual) = &observed.actual else {
        return false;
    };
    let is_absent = |state| matches!(state, DatabaseState::Dropped | DatabaseState::Creating);
    let database = &observed.database;
    is_copy(database)
        && recorded_id(database).is_none()
        && database.metadata.deletion_timestamp.is_none()
        && actual.as_ref().is_none_or(|actual| is_absent(actual.state))
}

/// The id of the database to copy, or what to report instead. `object_named` finds the Database that the
/// source names, if that admits this one's namespace.
pub fn origin_id(
    database: &Database,
    object_named: impl FnOnce(&str) -> Option<Database>,
) -> Result<DatabaseId, OriginSeen> {
    let source = database.spec.source.as_ref().ok_or(OriginSeen::Unasked)?;
    if let Some(restore) = &source.restore {
        let id = &restore.database_id;
        let invalid = format!("restore.databaseId: {id} is not the id of a database");
        return id.parse().map_err(|_| OriginSeen::Invalid(invalid));
    }
    let (name, namespace) = source.parent().ok_or(OriginSeen::Unasked)?;
    let other_namespace = namespace.filter(|named| Some(*named) != database.metadata.namespace.as_deref());
    if database.metadata.name.as_deref() == Some(name) && other_namespace.is_none() {
        let message = "branchOf.database: a Database cannot be a branch of itself";
        return Err(OriginSeen::Invalid(message.to_owned()));
    }
    let pending = |state| OriginSeen::Pending(format!("the Database {name} {state}"));
    let parent = object_named(name).ok_or_else(|| match other_namespace {
        None => pending("does not exist"),
        Some(_) => {
            pending("does not exist in its namespace, or its allowedNamespaces does not admit this one")
        }
    })?;
    // A parent that is applied together with its branch is empty until its script and migrations have run.
    let phase = parent.status.as_ref().and_then(|status| status.phase);
    let is_migrating = parent.spec.migrations.is_some() && phase == Some(Phase::Creating);
    // A template is named in its create, and another database may have taken the name of a dropped one.
    if source.template.is_some() && phase == Some(Phase::Failed) {
        return Err(pending("has failed"));
    }
    let id = recorded_id(&parent).filter(|_| has_contents(&parent) && !is_migrating);
    id.ok_or_else(|| pending("does not have its initial contents yet"))
}

/// The time and the version in the spec.
fn point_of(database: &Database) -> (Option<&String>, Option<i64>) {
    let source = database.spec.source.as_ref();
    match source.map(|source| (&source.restore, &source.branch_of)) {
        Some((Some(restore), _)) => (restore.time.as_ref(), restore.version),
        Some((_, Some(branch))) => (branch.time.as_ref(), branch.version),
        _ => (None, None),
    }
}

/// Whether the spec names a time or a version. The log archive may have it while the origin's group is down.
pub fn names_point(database: &Database) -> bool {
    point_of(database) != (None, None)
}

/// The request that copies `origin`, or why it must not be sent.
fn request_for(database: &Database, new: CreateDatabase, origin: &Origin) -> Result<StartRestore, String> {
    let (time, version) = point_of(database);
    Ok(StartRestore {
        database: new,
        source: RestoreSource::Id(origin.id),
        time_ms: time.map(|time| unix_ms(time)),
        version: version_for(database, origin, time, version)?,
        copy: database.spec.source.as_ref().is_some_and(|source| source.copy),
        ttl_ms: None,
        schema_only: false,
        durability: None,
    })
}

/// The version for a request that reads `origin`, or why that must not be sent.
fn version_for(
    database: &Database,
    origin: &Origin,
    time: Option<&String>,
    version: Option<i64>,
) -> Result<Option<Version>, String> {
    if !may_restore(database, origin) {
        return Err(format!(
            "the groups in the namespace of spec.groupRef have no database {} that was created for this namespace",
            origin.id
        ));
    }
    match (time, version, origin.remote) {
        (Some(_), Some(_), _) => Err("set either time or version in spec.source".to_owned()),
        (None, Some(version), _) => (u64::try_from(version).map(|it| Some(Version(it))))
            .map_err(|_| "the version in spec.source is negative".to_owned()),
        // A version from before the time could lack writes that the copy must have.
        (Some(time), None, Some(remote)) if unix_ms(time) + CLOCK_SKEW_MS > remote.asked_at_ms => {
            Err(format!("the time {time} has not passed yet"))
        }
        (_, None, remote) => Ok(remote.map(|remote| remote.version)),
    }
}

/// Describes a job in steps of ten percent, because each change of the status causes another reconcile.
fn progress_of(job: &Job) -> String {
    let phase = job.phase.as_str();
    let tenths = job.done_bytes.saturating_mul(10).checked_div(job.total_bytes);
    match (job.phase, tenths) {
        (JobPhase::Reading | JobPhase::Storing, Some(tenths)) => {
            let (percent, size) = (tenths.min(10) * 10, shown_size(job.total_bytes));
            format!("the restore is {phase}: {percent}% of {size}")
        }
        _ => format!("the restore is {phase}"),
    }
}

impl Planner<'_> {
    /// Starts or polls the job that creates `new`, and reports its state.
    pub(crate) fn restore(&mut self, new: CreateDatabase) {
        let observed = self.observed;
        let source = observed.database.spec.source.as_ref();
        let is_from_template = source.is_some_and(|source| source.template.is_some());
        let waiting = |message| (Phase::Pending, reason::RESTORING, message);
        let failed = |message| (Phase::Failed, reason::RESTORE_FAILED, message);
        let (phase, reason, message) = match (&observed.restore.origin, &observed.restore.outcome) {
            (_, Some(RestoreOutcome::Refused(why))) | (OriginSeen::Invalid(why), _) => failed(why.clone()),
            (_, Some(RestoreOutcome::Interrupted(why))) => {
                let message = format!("the restore was interrupted, and is retried: {why}");
                (Phase::Importing, reason::RESTORING, message)
            }
            (OriginSeen::Unasked, _) => waiting("the restore has not started yet".to_owned()),
            (OriginSeen::Pending(why), _) => waiting(format!("the restore waits, because {why}")),
            (OriginSeen::Found(origin), _) if is_from_template => match &origin.name {
                Some(name) if may_restore(&observed.database, origin) => {
                    let template = Some(name.clone());
                    return self.request_create(CreateDatabase { template, ..new });
                }
                _ => failed("the template is not in this group or its fleet".to_owned()),
            },
            (OriginSeen::Found(origin), outcome) => match request_for(&observed.database, new, origin) {
                Ok(request) => {
                    self.actions.push(DatabaseAction::Restore(request));
                    let message = match outcome {
                        Some(RestoreOutcome::Progress(job)) => progress_of(job),
                        _ => "the restore is starting".to_owned(),
                    };
                    (Phase::Importing, reason::RESTORING, message)
                }
                Err(why) => failed(why),
            },
        };
        self.stop(phase, condition::SOURCE_LOADED, reason, message);
    }

    /// Whether a job may still create the database of this object.
    pub(crate) fn is_restoring(&self) -> bool {
        let outcome = &self.observed.restore.outcome;
        self.known_id().is_none() && matches!(outcome, Some(RestoreOutcome::Progress(_)))
    }

    pub(crate) fn report_restored(&mut self) {
        let message = "the restore has completed";
        self.set_condition(condition::SOURCE_LOADED, true, reason::AS_WISHED, message);
    }
}
