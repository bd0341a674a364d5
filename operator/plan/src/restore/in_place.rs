//! Plans `spec.restoreInPlace`. The status records the request's id once the group has carried it out or
//! refused it. Until then each reconcile polls the job, whose own id the group applies only once.
//!
//! INVARIANT: a request runs only on a database that the object already had. A manifest that is applied again
//! after its object was lost would otherwise discard all writes since. Tested by
//! `a_restore_in_place_runs_once_and_never_for_a_new_object`.
//!
//! INVARIANT: a revert to an older manifest restores nothing. Tested by `an_earlier_restore_is_never_repeated`.

use super::{OriginSeen, RestoreOutcome, progress_of, version_for};
use crate::planner::Planner;
use crate::{DatabaseAction, DatabaseObserved, Finding, Seen, recorded_id, unix_ms};
use orion_api::admin::{self, Database as DatabaseInfo, DatabaseState, OperationId};
use orion_api::{DatabaseId, Version};
use orion_crds::Database;
use orion_crds::condition::find;
use orion_crds::database::{DatabaseStatus, RestoreInPlace, condition, reason};
use std::time::Duration;

/// LIMIT: the ids that a status remembers besides the last one.
const EARLIER_MAX: usize = 512;

const NEEDS_NEW_ID: &str = "a new restore needs a new id";

/// The request that is still to be carried out.
fn pending(database: &Database) -> Option<&RestoreInPlace> {
    let status = database.status.as_ref()?;
    let request = database.spec.restore_in_place.as_ref()?;
    let is_handled =
        status.handled_restore.as_ref() == Some(&request.id) || status.earlier_restores.contains(&request.id);
    (!is_handled && recorded_id(database).is_some()).then_some(request)
}

/// The parent that the reconciler must look up as the origin, if a reset is pending.
pub fn needed_parent(observed: &DatabaseObserved) -> Option<DatabaseId> {
    pending(&observed.database).filter(|request| request.from_parent)?;
    match &observed.actual {
        Seen::Known(Some(actual)) => Some(actual.parent.as_ref()?.id),
        _ => None,
    }
}

/// When to reconcile again, if `status` shows a restore in place that has not ended.
pub fn restore_delay(observed: &DatabaseObserved, status: &DatabaseStatus) -> Option<Duration> {
    find(&status.conditions, condition::RESTORED).filter(|it| it.reason == reason::RESTORING)?;
    let outcome = observed.restore.outcome.as_ref();
    Some(outcome.map_or(Duration::from_secs(5), RestoreOutcome::again))
}

impl Planner<'_> {
    /// Starts or polls the job, and reports its state. Returns whether no restore is pending.
    pub(crate) fn restore_in_place(&mut self, actual: &DatabaseInfo) -> bool {
        let (observed, database) = (self.observed, &self.observed.database);
        let Some(request) = pending(database) else {
            if recorded_id(database).is_none() {
                self.handled_restore = database.spec.restore_in_place.as_ref().map(|it| it.id.clone());
            }
            self.repeat_restored();
            return true;
        };
        let (is_true, reason, message) = match (&observed.restore.outcome, self.job_for(request, actual)) {
            (Some(RestoreOutcome::Progress(job)), _) if job.phase.has_ended() => {
                self.replaced_version = job.replaced_version.and_then(|it| it.0.try_into().ok());
                // The restored state may lack the change feed and some migrations.
                (self.change_feed, self.migrations) = (None, None);
                (
                    true,
                    reason::AS_WISHED,
                    format!("the restore {} has completed", request.id),
                )
            }
            (Some(RestoreOutcome::Refused(why)), _) => (false, reason::RESTORE_FAILED, why.clone()),
            (_, Err(OriginSeen::Invalid(why))) => (false, reason::RESTORE_FAILED, why),
            (_, Err(OriginSeen::Pending(why))) => (
                false,
                reason::RESTORING,
                format!("the restore waits, because {why}"),
            ),
            (_, Err(_)) => (
                false,
                reason::RESTORING,
                "the restore has not started yet".to_owned(),
            ),
            (outcome, Ok(job)) => {
                let id = DatabaseId::of_key(&actual.name, &format!("restoreInPlace/{}", request.id));
                let id = OperationId::from_bytes(*id.as_bytes());
                self.actions
                    .push(DatabaseAction::RestoreInPlace(actual.name.clone(), id, job));
                let message = match outcome {
                    Some(RestoreOutcome::Progress(job)) => progress_of(job),
                    Some(RestoreOutcome::Interrupted(why)) => {
                        format!("the restore was interrupted, and is retried: {why}")
                    }
                    _ => "the restore is starting".to_owned(),
                };
                (false, reason::RESTORING, message)
            }
        };
        self.set_condition(condition::RESTORED, is_true, reason, message);
        let has_ended = reason != reason::RESTORING;
        if has_ended {
            self.earlier_restores
                .extend(self.handled_restore.replace(request.id.clone()));
            let excess = self.earlier_restores.len().saturating_sub(EARLIER_MAX);
            self.earlier_restores.drain(..excess);
        }
        has_ended
    }

    /// Keeps the outcome of the handled request in the status.
    pub(crate) fn repeat_restored(&mut self) {
        let database = &self.observed.database;
        let request = database.spec.restore_in_place.as_ref();
        if let Some(request) = request.filter(|request| self.earlier_restores.contains(&request.id)) {
            let message = format!(
                "the request {} was handled earlier, and is not repeated; {NEEDS_NEW_ID}",
                request.id
            );
            return self.set_condition(condition::RESTORED, false, reason::RESTORE_FAILED, message);
        }
        let status = database
            .status
            .as_ref()
            .filter(|_| database.spec.restore_in_place.is_some());
        let Some(before) = status.and_then(|it| find(&it.conditions, condition::RESTORED)) else {
            return;
        };
        // The condition is about an earlier request, from which the spec has returned to the last one.
        if before.message.ends_with(NEEDS_NEW_ID) {
            return;
        }
        let reasons = [reason::AS_WISHED, reason::RESTORE_FAILED];
        if let Some(reason) = reasons.into_iter().find(|it| before.reason == *it) {
            let finding = Finding::new(condition::RESTORED, before.status, reason, before.message.clone());
            self.findings.push(finding);
        }
    }

    fn job_for(
        &self,
        request: &RestoreInPlace,
        actual: &DatabaseInfo,
    ) -> Result<admin::RestoreInPlace, OriginSeen> {
        if actual.state == DatabaseState::Fenced {
            return Err(OriginSeen::Pending("the database is moving".to_owned()));
        }
        let time = request.time.as_ref();
        let source = self.observed.database.spec.source.as_ref();
        let version = match (request.from_parent, &actual.parent, &self.observed.restore.origin) {
            (false, ..) => request.version.map(|it| Version(it.unsigned_abs())),
            (true, None, _) => return Err(OriginSeen::Invalid("the database is not a branch".to_owned())),
            // The group cannot tell every tenant of format level 7 from a branch.
            (true, ..) if source.is_some_and(|source| source.template.is_some()) => {
                let why = "the database was created from a template, and is no branch that can be reset";
                return Err(OriginSeen::Invalid(why.to_owned()));
            }
            (true, _, OriginSeen::Found(origin)) => {
                version_for(&self.observed.database, origin, time, request.version)
                    .map_err(OriginSeen::Invalid)?
            }
            (true, _, other) => return Err(other.clone()),
        };
        Ok(admin::RestoreInPlace {
            database_id: Some(actual.id),
            time_ms: time.map(|time| unix_ms(time)),
            version,
            from_parent: request.from_parent,
            ..admin::RestoreInPlace::default()
        })
    }
}
