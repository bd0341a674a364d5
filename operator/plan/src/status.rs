//! Builds the status of a Database from the findings of its [`Planner`].

use crate::controls::controls_change;
use crate::expiry::{handled_ttl, shown_expiry};
use crate::finding::{Finding, shortened, timed};
use crate::limits::{limits_named, shown_size};
use crate::place::{group_of, present_group};
use crate::planner::Planner;
use crate::progress::database_progress;
use crate::restore::shown_earliest;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use orion_api::admin::Database as DatabaseInfo;
use orion_crds::condition::Status;
use orion_crds::database::{DatabaseStatus, Phase, condition, reason};

/// Conditions that a database serves in spite of.
const ADVICE: [&str; 5] = [
    condition::RESTORED,
    condition::STANDBYS_FRESH,
    condition::PLACEMENT_MATCHES_SPEC,
    condition::TOKENS_ROTATED,
    condition::SPEC_SUPPORTED,
];

/// How long a version stays in a status of which nothing else changes.
const VERSION_KEPT: SignedDuration = SignedDuration::from_mins(10);

/// LIMIT: commits alone cause at most one status write per [`VERSION_KEPT`], and an idle database causes
/// none. Tested by `the_version_in_a_status_is_a_sample`.
fn is_version_due(before: &DatabaseStatus, actual: &DatabaseInfo, now: &str) -> bool {
    let time = |text: &str| text.parse::<Timestamp>().ok();
    let times = before.version_time.as_deref().and_then(time).zip(time(now));
    let is_old = times.is_none_or(|(then, now)| now.duration_since(then).abs() >= VERSION_KEPT);
    let is_written_anyway = before.epoch != i64::try_from(actual.epoch.0).ok()
        || before.size != Some(shown_size(actual.size_bytes));
    before.version != i64::try_from(actual.version.0).ok() && (is_old || is_written_anyway)
}

impl Planner<'_> {
    pub(super) fn status(&mut self, actual: Option<&DatabaseInfo>, now: &str) -> DatabaseStatus {
        let database = &self.observed.database;
        let mut before = database.status.clone().unwrap_or_default();
        if self.observed.is_adopted && database.metadata.deletion_timestamp.is_none() {
            // It has yielded. With the id it would be an owner again as soon as its `adopt` changes.
            (before.database_id, before.token_key_id) = (None, None);
        }
        let failing = self
            .findings
            .iter()
            .find(|finding| finding.status == Status::False && !ADVICE.contains(&finding.type_));
        let ready = match (failing, self.phase) {
            (Some(failing), _) => Finding::new(
                condition::READY,
                Status::False,
                failing.reason,
                failing.message.clone(),
            ),
            (None, Phase::Ready | Phase::Moving) if actual.is_some() => Finding::new(
                condition::READY,
                Status::True,
                reason::AS_WISHED,
                "the database is ready",
            ),
            (None, Phase::Deleting) => Finding::new(
                condition::READY,
                Status::False,
                reason::DELETING,
                "the database is being deleted",
            ),
            (None, _) => Finding::new(
                condition::READY,
                Status::False,
                reason::GROUP_NOT_READY,
                "the database is being created",
            ),
        };
        let message = (ready.status != Status::True).then(|| shortened(&ready.message, 256));
        let mut findings = Vec::from_iter(std::iter::once(ready).chain(self.findings.drain(..)));
        findings.extend(database_progress(&findings));
        let group = present_group(database);
        let handled_ttl = handled_ttl(&before, actual);
        let (version, version_time) = match actual.filter(|actual| is_version_due(&before, actual, now)) {
            Some(actual) => (i64::try_from(actual.version.0).ok(), Some(now.to_owned())),
            None => (before.version, before.version_time),
        };
        DatabaseStatus {
            phase: Some(self.phase),
            observed_generation: database.metadata.generation,
            message,
            conditions: timed(findings, &before.conditions, database.metadata.generation, now),
            database_id: actual.map(|actual| actual.id.to_string()).or(before.database_id),
            database_name: actual
                .map(|actual| actual.name.to_string())
                .or(before.database_name),
            endpoint: actual.map(|_| self.observed.endpoint.clone()).or(before.endpoint),
            size: actual.map(|actual| shown_size(actual.size_bytes)).or(before.size),
            epoch: actual
                .and_then(|actual| i64::try_from(actual.epoch.0).ok())
                .or(before.epoch),
            version,
            version_time,
            earliest_restorable_time: shown_earliest(
                before.earliest_restorable_time,
                &self.observed.earliest_ms,
                now,
            ),
            handled_group_ref: match actual {
                Some(actual) if actual.operation.is_none() && group == group_of(database) => {
                    Some(group.clone())
                }
                Some(_) => before.handled_group_ref.or_else(|| Some(group.clone())),
                None => before.handled_group_ref,
            },
            handled_restore: self.handled_restore.take(),
            earlier_restores: std::mem::take(&mut self.earlier_restores),
            expires_at: actual.map_or(before.expires_at, shown_expiry),
            handled_ttl,
            replaced_version: self.replaced_version,
            moving_to: self.moving_to.take(),
            group: Some(group).filter(|group| !group.name.is_empty()),
            placement: self
                .observed
                .placement
                .fleet
                .explained
                .clone()
                .or(before.placement),
            token_key_id: self.token_key(actual).unwrap_or(before.token_key_id),
            limits: match actual {
                Some(actual) => limits_named(database, &actual.limits),
                None => before.limits,
            },
            controls: actual.map_or(before.controls, |it| controls_change(database, &it.controls).1),
            migrations: self.migrations.take(),
            change_feed: self.change_feed,
            standbys: std::mem::take(&mut self.standbys),
        }
    }

    /// The key that signed the tokens in the Secrets. None if that is not known yet.
    fn token_key(&self, actual: Option<&DatabaseInfo>) -> Option<Option<String>> {
        let objects = self.observed.objects.as_ref()?;
        let are_signed = actual.is_some() && objects.are_right && objects.foreign.is_empty();
        are_signed.then(|| objects.token_key.clone())
    }
}
