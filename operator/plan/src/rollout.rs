//! Plans a MigrationRollout. The servers run the rollout, so the plan only starts, changes and cancels it.
//!
//! CRASH: the status names a rollout before it starts, so none runs that no object knows.

use crate::{FINALIZER, Finding, Obstacle, config_map_entries, shortened, timed};
use aws_lc_rs::digest::{SHA256, digest};
use k8s_openapi::api::core::v1::ConfigMap;
use orion_api::RolloutName;
use orion_api::admin::{
    ChangeRollout, DatabaseSelection, Rollout, RolloutAction, RolloutPlan, RolloutState, StartRollout, Wave,
};
use orion_crds::MigrationRollout;
use orion_crds::condition::Status;
use orion_crds::database::MigrationSummary;
use orion_crds::migration_rollout::{
    Cause, MigrationRolloutSpec, MigrationRolloutStatus, Phase, WaveStatus, condition, reason,
};
use orion_migrate::Files;
use std::collections::BTreeMap;
use std::time::Duration;

/// All that a rollout's plan is made from.
#[derive(Clone, Debug)]
pub struct RolloutObserved {
    /// The object, with the status that was written last.
    pub object: MigrationRollout,
    /// The migrations of its ConfigMap, or why there are none.
    pub migrations: Result<MigrationSummary, String>,
    /// The rollout that the status names, if the servers have it, or why they cannot be asked.
    pub rollout: Result<Option<Rollout>, Obstacle>,
}

/// What to do for a MigrationRollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RolloutStepAction {
    /// Adds or removes the finalizer.
    Finalize(bool),
    /// Starts the rollout with the request of [`rollout_request`].
    Start(RolloutName, RolloutPlan),
    /// Changes or cancels the rollout.
    Change(RolloutName, ChangeRollout),
}

/// The plan for a MigrationRollout.
#[derive(Clone, Debug, PartialEq)]
pub struct RolloutStep {
    /// The next action. Its result goes to [`RolloutObserved::note`].
    pub action: Option<RolloutStepAction>,
    /// The status.
    pub status: MigrationRolloutStatus,
    /// When to plan again at the latest.
    pub again: Duration,
}

impl RolloutObserved {
    /// The rollout that an object's status names.
    pub fn name_in(object: &MigrationRollout) -> Option<RolloutName> {
        object.status.as_ref()?.rollout.as_ref()?.parse().ok()
    }

    /// Takes the server's answer to a start or a change.
    pub fn note(&mut self, answer: Result<Rollout, Obstacle>) {
        if answer.is_ok() {
            let status = self.object.status.get_or_insert_default();
            status.applied_generation = self.object.metadata.generation;
            status.handled_resume.clone_from(&self.object.spec.resume);
        }
        self.rollout = answer.map(Some);
    }
}

/// The request that starts a planned rollout, unless the ConfigMap has changed since the plan.
pub fn rollout_request(
    observed: &RolloutObserved,
    config_map: Option<ConfigMap>,
    plan: RolloutPlan,
) -> Result<StartRollout, Obstacle> {
    let files = Files::from_keys(config_map.into_iter().flat_map(config_map_entries));
    match (files.migrations(), &observed.migrations) {
        (Ok(read), Ok(planned)) if read.checksum() == planned.checksum => Ok(files.into_request(plan)),
        _ => Err(Obstacle::passing(
            reason::ROLLING_OUT,
            "the ConfigMap has changed",
        )),
    }
}

/// Plans a MigrationRollout.
pub fn plan_rollout(observed: &RolloutObserved, now: &str) -> RolloutStep {
    let object = &observed.object;
    let before = object.status.clone().unwrap_or_default();
    let mut status = before.clone();
    let (action, verdict) = decide(observed, &mut status);
    let is_final = |phase| matches!(phase, Some(Phase::Completed | Phase::Failed | Phase::Cancelled));
    status.observed_generation = object.metadata.generation;
    match verdict {
        Some((phase, reason, message)) => {
            let is_ready = reason == reason::AS_WISHED;
            let truth = if is_ready { Status::True } else { Status::False };
            let ready = Finding::new(condition::READY, truth, reason, message.clone());
            let summary = match reason {
                reason::AS_WISHED | reason::ROLLOUT_PAUSED => None,
                reason::ROLLING_OUT | reason::GROUP_MISSING | reason::GROUP_NOT_READY => {
                    Some(ready.as_reconciling())
                }
                _ => Some(ready.as_stalled()),
            };
            let findings = Vec::from_iter([ready].into_iter().chain(summary));
            status.conditions = timed(findings, &before.conditions, object.metadata.generation, now);
            (status.phase, status.message) = (Some(phase), Some(shortened(&message, 256)));
        }
        None => {
            for condition in &mut status.conditions {
                condition.observed_generation = object.metadata.generation;
            }
        }
    }
    let is_resting = is_final(status.phase) && object.metadata.deletion_timestamp.is_none();
    RolloutStep {
        action,
        again: Duration::from_secs(if is_resting { 60 } else { 2 }),
        status,
    }
}

/// The phase, and the reason and message of the condition Ready.
type Verdict = (Phase, &'static str, String);

/// Returns no verdict if the last one stands.
fn decide(
    observed: &RolloutObserved,
    status: &mut MigrationRolloutStatus,
) -> (Option<RolloutStepAction>, Option<Verdict>) {
    let (object, spec) = (&observed.object, &observed.object.spec);
    let phase = status.phase.unwrap_or(Phase::Pending);
    let has_ended = matches!(phase, Phase::Completed | Phase::Failed | Phase::Cancelled);
    let is_deleting = object.metadata.deletion_timestamp.is_some();
    if !is_deleting
        && !object
            .metadata
            .finalizers
            .iter()
            .flatten()
            .any(|it| it == FINALIZER)
    {
        return (Some(RolloutStepAction::Finalize(true)), None);
    }
    let wanted = plan_of(spec)
        .map_err(|why| (reason::REFUSED, why))
        .and_then(|plan| {
            let migrations = observed.migrations.as_ref();
            let migrations = migrations.map_err(|why| (reason::MIGRATION_FAILED, why.clone()))?;
            Ok((fingerprint(object, migrations, &plan), plan))
        });
    let name = RolloutObserved::name_in(object);
    let is_current = |mark: &str| name.as_ref().is_some_and(|name| name.as_str().ends_with(mark));
    let is_replaced = wanted.as_ref().is_ok_and(|(mark, _)| !is_current(mark));
    let rollout = match &observed.rollout {
        Ok(rollout) => rollout.as_ref(),
        Err(obstacle)
            if is_deleting && (has_ended || name.is_none() || obstacle.reason == reason::GROUP_MISSING) =>
        {
            return (Some(RolloutStepAction::Finalize(false)), None);
        }
        Err(_) if phase == Phase::Completed && !is_replaced => return (None, None),
        Err(obstacle) => {
            let phase = if has_ended && is_replaced {
                Phase::Pending
            } else {
                phase
            };
            return (None, Some((phase, obstacle.reason, obstacle.message.clone())));
        }
    };
    if is_deleting || is_replaced {
        let is_open = |it: &&Rollout| !matches!(it.state, RolloutState::Completed | RolloutState::Cancelled);
        if let Some(open) = rollout.filter(is_open) {
            let cancel = ChangeRollout {
                action: Some(RolloutAction::Cancel),
                ..ChangeRollout::default()
            };
            return (Some(RolloutStepAction::Change(open.name.clone(), cancel)), None);
        }
        let (Ok((mark, _)), false) = (wanted, is_deleting) else {
            return (Some(RolloutStepAction::Finalize(false)), None);
        };
        let revision = status.revision.unwrap_or(0) + 1;
        let own = object.metadata.name.as_deref().unwrap_or_default();
        let own = String::from_iter(own.chars().take(63).map(|it| if it == '.' { '-' } else { it }));
        *status = MigrationRolloutStatus {
            rollout: Some(format!("{own}-{revision}-{mark}")),
            revision: Some(revision),
            ..MigrationRolloutStatus::default()
        };
        return (
            None,
            Some((
                Phase::Pending,
                reason::ROLLING_OUT,
                "the rollout is starting".into(),
            )),
        );
    }
    match (rollout, wanted, name) {
        (Some(rollout), wanted, _) => {
            show(rollout, status);
            let (phase, reason, message) = verdict_of(rollout);
            // A rollout has its own copy of the files, so it goes on without its ConfigMap.
            let (reason, message) = wanted.err().unwrap_or((reason, message));
            (change_of(object, status, rollout), Some((phase, reason, message)))
        }
        // The servers forget a rollout some time after its end.
        (None, Ok(_), _) if has_ended => (None, None),
        (None, Err((reason, why)), _) => (None, Some((phase, reason, why))),
        (None, Ok(_), _) if spec.paused => (
            None,
            Some((Phase::Paused, reason::ROLLOUT_PAUSED, "spec.paused is set".into())),
        ),
        (None, Ok((_, plan)), name) => (name.map(|name| RolloutStepAction::Start(name, plan)), None),
    }
}

/// Each generation changes the rollout once, so a pause through the admin API lasts until the spec changes.
fn change_of(
    object: &MigrationRollout,
    status: &MigrationRolloutStatus,
    rollout: &Rollout,
) -> Option<RolloutStepAction> {
    let (spec, generation) = (&object.spec, object.metadata.generation);
    let resumes = spec.resume.is_some() && spec.resume != status.handled_resume;
    let can_change = match rollout.state {
        RolloutState::Completed => resumes && !spec.paused,
        state => state != RolloutState::Cancelled,
    };
    let change = ChangeRollout {
        action: match spec.paused {
            true => Some(RolloutAction::Pause),
            false => (resumes || rollout.is_paused_by_request).then_some(RolloutAction::Resume),
        },
        max_failures: Some(spec.max_failures.into()),
        rate: Some(spec.rate.unwrap_or(0)),
        idempotency_key: generation.map(|generation| format!("generation {generation}")),
    };
    (can_change && status.applied_generation != generation)
        .then(|| RolloutStepAction::Change(rollout.name.clone(), change))
}

fn plan_of(spec: &MigrationRolloutSpec) -> Result<RolloutPlan, String> {
    let selector = spec.selector.clone().unwrap_or_default();
    let mut waves = Vec::new();
    for wave in spec.waves.iter().filter(|_| !spec.rehearse) {
        waves.push(match wave.percent {
            Some(percent) => Wave::Percent(percent),
            None => Wave::Labels(conditions(&wave.match_labels)?),
        });
    }
    let group = spec.group_ref.as_ref().map(|group| group.name.parse());
    let plan = RolloutPlan {
        select: DatabaseSelection {
            prefix: selector.name_prefix,
            labels: Some(conditions(&selector.match_labels)?).filter(|it| !it.is_empty()),
            group: group.transpose().map_err(|why| format!("groupRef: {why}"))?,
            ..DatabaseSelection::default()
        },
        rehearse: spec.rehearse,
        sample: spec.sample,
        pause_between_waves: spec.pause_between_waves && !spec.rehearse,
        waves,
        max_failures: spec.max_failures.into(),
        rate: spec.rate,
        concurrency: None,
    };
    plan.check().map(|()| plan)
}

fn conditions(labels: &BTreeMap<String, String>) -> Result<String, String> {
    let mut texts = labels.iter().flat_map(|(key, value)| [key, value]);
    match texts.find(|text| text.contains([',', '=', '!'])) {
        Some(text) => Err(format!("matchLabels: no label has the text {text:?}")),
        None => Ok(Vec::from_iter(labels.iter().map(|(key, value)| format!("{key}={value}"))).join(",")),
    }
}

/// Differs between two rollouts of an object, and between objects of one name.
fn fingerprint(object: &MigrationRollout, migrations: &MigrationSummary, plan: &RolloutPlan) -> String {
    let select = &plan.select;
    let parts = [
        object.metadata.uid.clone().unwrap_or_default(),
        migrations.checksum.clone(),
        select.labels.clone().unwrap_or_default(),
        select.prefix.clone().unwrap_or_default(),
        format!(
            "{} {} {}",
            plan.rehearse,
            plan.sample.unwrap_or(0),
            plan.pause_between_waves
        ),
    ];
    let lines = Vec::from_iter(parts.into_iter().chain(plan.waves.iter().map(Wave::to_string)));
    let hash = digest(&SHA256, lines.join("\n").as_bytes());
    String::from_iter(hash.as_ref()[..5].iter().map(|byte| format!("{byte:02x}")))
}

fn verdict_of(rollout: &Rollout) -> Verdict {
    let total = &rollout.total;
    let or = |text: &str| rollout.message.clone().unwrap_or_else(|| text.to_owned());
    match (rollout.state, rollout.findings.first()) {
        (RolloutState::Paused, _) => (Phase::Paused, reason::ROLLOUT_PAUSED, or("the rollout is paused")),
        (RolloutState::Stopped, _) => (
            Phase::Stopped,
            reason::ROLLOUT_STOPPED,
            or("the rollout has stopped"),
        ),
        (RolloutState::Cancelled, _) => (
            Phase::Cancelled,
            reason::ROLLOUT_STOPPED,
            "the rollout was cancelled".into(),
        ),
        (RolloutState::Completed, Some(first)) => {
            let message = format!(
                "in {} of {} databases: {}",
                first.databases,
                total.selected(),
                first.finding.cause
            );
            (Phase::Failed, reason::MIGRATION_FAILED, message)
        }
        // A mistyped label must not pass for a finished migration.
        (RolloutState::Completed, None) if total.selected() == 0 => (
            Phase::Failed,
            reason::MIGRATION_FAILED,
            "the selector matches no database".into(),
        ),
        (RolloutState::Completed, None) => {
            let what = if rollout.plan.rehearse { "can take" } else { "have" };
            let message = format!(
                "{} databases {what} {}",
                total.migrated + total.up_to_date,
                rollout.last_file
            );
            (Phase::Completed, reason::AS_WISHED, message)
        }
        _ => (Phase::Running, reason::ROLLING_OUT, or("the rollout is running")),
    }
}

fn show(rollout: &Rollout, status: &mut MigrationRolloutStatus) {
    let (total, waves) = (&rollout.total, rollout.plan.waves.len() + 1);
    status.wave = Some(format!(
        "{}/{waves}",
        waves.min(rollout.finished_waves as usize + 1)
    ));
    status.done = Some(format!("{}/{}", total.done(), total.selected()));
    status.failed = Some(total.failed.cast_signed());
    status.waves = Vec::from_iter(rollout.waves.iter().enumerate().map(|(index, wave)| WaveStatus {
        name: shortened(&rollout.plan.wave_title(index), 128),
        pending: wave.pending.cast_signed(),
        migrated: wave.migrated.cast_signed(),
        up_to_date: wave.up_to_date.cast_signed(),
        failed: wave.failed.cast_signed(),
    }));
    status.findings = Vec::from_iter(rollout.findings.iter().take(10).map(|group| Cause {
        cause: shortened(&group.finding.cause, 256),
        databases: group.databases.cast_signed(),
        examples: shortened(
            &Vec::from_iter(group.examples.iter().map(|it| it.as_str())).join(", "),
            256,
        ),
    }));
}
