//! The status of a PlacementMove.

use super::{PromotionSeen, PromotionSubject};
use crate::finding::{Finding, shortened, timed};
use crate::limits::shown_size;
use crate::obstacle::Obstacle;
use crate::time::{text_of, unix_ms};
use orion_api::admin::{Database as DatabaseInfo, MovePhase, Operation, OperationStatus};
use orion_crds::condition::{Status, find};
use orion_crds::placement_move::{Phase, Step, Type, condition, reason};
use orion_crds::reference::GroupRef;
use orion_crds::{PlacementMove, PlacementMoveStatus};

/// The `phase` of a step in the history that records a `spec.repair`.
pub const REPAIR_STEP: &str = "Repair";

/// The schema's limits for `history` and for messages.
const STEPS_MAX: usize = 32;
const MESSAGE_MAX: usize = 256;

/// A status in the making.
pub(super) struct Report<'a> {
    object: &'a PlacementMove,
    now: &'a str,
    status: PlacementMoveStatus,
    /// The reason and message of the condition Complete.
    outcome: (&'static str, String),
    /// Why the move was not accepted.
    obstacle: Option<Obstacle>,
}

impl<'a> Report<'a> {
    pub(super) fn new(object: &'a PlacementMove, now: &'a str) -> Report<'a> {
        let mut status = object.status.clone().unwrap_or_default();
        status.observed_generation = object.metadata.generation;
        status.phase.get_or_insert(Phase::Pending);
        Report {
            object,
            now,
            status,
            outcome: (reason::MOVING, "the move is starting".to_owned()),
            obstacle: None,
        }
    }

    pub(super) fn has_started(&self) -> bool {
        self.status.started_at.is_some()
    }

    pub(super) fn has_handled(&self, repair: &str) -> bool {
        self.status.handled_repair.as_deref() == Some(repair)
    }

    /// Records the database and its source. Returns whether the stored status has other values.
    pub(super) fn bind(&mut self, source: &GroupRef, actual: &DatabaseInfo) -> bool {
        let before = self.status.clone();
        self.name(actual);
        self.status.source = Some(source.clone());
        self.status.source_epoch = i64::try_from(actual.epoch.0).ok();
        self.status != before
    }

    /// Records the database of a promotion and its source, which may not answer.
    pub(super) fn name_subject(&mut self, subject: &PromotionSubject) {
        self.status.database = Some(subject.name.to_string());
        self.status.database_id = Some(subject.id.to_string());
        self.status.source.get_or_insert_with(|| subject.source.clone());
    }

    /// The target has not recorded the promotion yet.
    pub(super) fn await_target(&mut self, seen: &PromotionSeen) {
        let target = &self.object.spec.target.name;
        self.outcome.1 = match seen.is_other_root {
            true => format!("{target} checks whether the source is alive"),
            false => {
                format!("{target} loads the source's log archive, and checks whether the source is alive")
            }
        };
    }

    /// The record of a target in another root does not say how much it has copied.
    pub(super) fn omit_copied(&mut self) {
        self.status.copied = None;
    }

    pub(super) fn unbind(&mut self) {
        (self.status.source, self.status.source_epoch) = (None, None);
    }

    fn name(&mut self, actual: &DatabaseInfo) {
        self.status.database = Some(actual.name.to_string());
        self.status.database_id = Some(actual.id.to_string());
    }

    pub(super) fn wait(&mut self, obstacle: &Obstacle) {
        self.outcome = (obstacle.reason, obstacle.message.clone());
        self.obstacle = Some(obstacle.clone());
    }

    pub(super) fn refuse(&mut self, obstacle: &Obstacle) {
        self.wait(obstacle);
        self.end(Phase::Failed, obstacle.reason, obstacle.message.clone());
    }

    /// The timeout has passed before the move started. Without an `obstacle` the last known one is named.
    pub(super) fn time_out(&mut self, obstacle: Option<Obstacle>) {
        let accepted = find(&self.status.conditions, condition::ACCEPTED);
        let earlier = accepted.filter(|accepted| accepted.status == Status::False);
        let why = obstacle.as_ref().map(|obstacle| &obstacle.message);
        let why = why.or(earlier.map(|accepted| &accepted.message));
        let why = why.map_or_else(String::new, |why| format!(": {why}"));
        self.obstacle = obstacle;
        self.give_up(&format!(
            "the move did not start within {}{why}",
            self.object.spec.timeout.0
        ));
    }

    pub(super) fn give_up(&mut self, why: &str) {
        self.end(Phase::Failed, reason::MOVE_FAILED, why.to_owned());
    }

    pub(super) fn cancel(&mut self) {
        let message = "the move was cancelled before it started".to_owned();
        self.end(Phase::Cancelled, reason::MOVE_CANCELLED, message);
    }

    /// The database is in the target, and the source has no record that says how it got there.
    pub(super) fn find_at_target(&mut self, actual: &DatabaseInfo) {
        self.name(actual);
        self.end_at_target();
    }

    pub(super) fn end_at_target(&mut self) {
        let message = format!("the database is in {} already", self.object.spec.target.name);
        self.end(Phase::Completed, reason::AS_WISHED, message);
    }

    /// The source does not answer. The phase stays as it was last seen.
    pub(super) fn lose_contact(&mut self) {
        let source = self.status.source.as_ref().map_or("", |source| &source.name);
        let obstacle = Obstacle::unanswered(source);
        self.wait(&obstacle);
    }

    fn end(&mut self, phase: Phase, reason: &'static str, message: String) {
        self.status.phase = Some(phase);
        self.status.finished_at = Some(self.now.to_owned());
        self.status.history.push(Step {
            phase: format!("{phase:?}"),
            at: self.now.to_owned(),
            reason: Some(reason.to_owned()),
            message: Some(shortened(&message, MESSAGE_MAX)),
        });
        self.outcome = (reason, message);
    }

    /// Copies the record of the source, or for a promotion that of the target.
    pub(super) fn copy(&mut self, record: &Operation) {
        let phase = phase_of(record.phase, record.status);
        let is_over = record.status != OperationStatus::Running;
        self.outcome = outcome_of(record, phase);
        let steps = record.history.iter().map(|change| {
            let of_step = phase_of(change.phase, record.status);
            let (reason, message) = outcome_of(record, of_step);
            let is_last = is_over && of_step == phase;
            Step {
                phase: format!("{of_step:?}"),
                at: text_of(change.at_ms),
                reason: is_last.then(|| reason.to_owned()),
                message: Some(shortened(&message, MESSAGE_MAX)),
            }
        });
        let status = &mut self.status;
        let repairs = status.history.iter().filter(|step| step.phase == REPAIR_STEP);
        status.history = steps.chain(repairs.cloned()).collect();
        status.phase = Some(phase);
        status.fenced_version = record
            .fenced_version
            .and_then(|version| i64::try_from(version.0).ok());
        if let Some(promotion) = record.promotion {
            status.complete_until = promotion.complete_until_ms.map(text_of);
            status.source_epoch = i64::try_from(record.source_epoch.0).ok();
            // The Database may have followed an automatic failover before this object was created.
            let name = record.source_group.to_string();
            let source = status.source.take().filter(|source| source.name == name);
            status.source = source.or(Some(GroupRef {
                name,
                namespace: None,
            }));
        }
        status.pause = record.pause_ms.map(shown_pause);
        if let Some(progress) = record.progress {
            status.copied = Some(shown_size(progress.copied_bytes));
            status.total = Some(shown_size(progress.total_bytes));
        }
        if phase == Phase::Completed {
            let has_cloned = record
                .history
                .iter()
                .any(|change| change.phase == MovePhase::Cloning);
            let has_copied = has_cloned && record.promotion.is_none();
            status.copied = status.total.clone().or((!has_copied).then(|| shown_size(0)));
        }
        status.attempts = Some(record.attempts.into());
        status.started_at = Some(text_of(record.created_at_ms));
        status.finished_at = is_over.then(|| text_of(record.updated_at_ms));
        if let Some(error) = record.reason.as_ref().filter(|_| !is_over) {
            self.outcome.1 = format!("{}; last error: {error}", self.outcome.1);
        }
    }

    pub(super) fn note_repair(&mut self, id: &str, outcome: &Result<(), String>, record: &Operation) {
        let (reason, message) = match outcome {
            Ok(()) => (
                reason::AS_WISHED,
                format!("repair {id}: the source retries its present step"),
            ),
            Err(why) => (reason::REFUSED, format!("repair {id} was refused: {why}")),
        };
        // `now` has whole seconds, and must not sort before the phase that was repaired.
        let phase_began = record.history.last().map_or(0, |change| change.at_ms);
        self.status.handled_repair = Some(id.to_owned());
        self.status.history.push(Step {
            phase: REPAIR_STEP.to_owned(),
            at: text_of(unix_ms(self.now).max(phase_began)),
            reason: Some(reason.to_owned()),
            message: Some(shortened(&message, MESSAGE_MAX)),
        });
    }

    /// The stored status, for the present generation.
    pub(super) fn unchanged(self) -> PlacementMoveStatus {
        self.status
    }

    pub(super) fn finish(mut self) -> PlacementMoveStatus {
        let mut findings = vec![self.accepted(), self.fenced(), self.complete()];
        findings.extend(match self.status.phase {
            Some(Phase::Completed | Phase::Cancelled) => None,
            Some(Phase::Failed) => Some(self.complete().as_stalled()),
            _ => Some(self.complete().as_reconciling()),
        });
        let (status, generation) = (&mut self.status, self.object.metadata.generation);
        status.conditions = timed(findings, &status.conditions, generation, self.now);
        status.message =
            (status.phase != Some(Phase::Completed)).then(|| shortened(&self.outcome.1, MESSAGE_MAX));
        status.history.sort_by_key(|step| unix_ms(&step.at));
        let excess = status.history.len().saturating_sub(STEPS_MAX);
        status.history.drain(..excess);
        self.status
    }

    fn accepted(&self) -> Finding {
        let (reason, message) = &self.outcome;
        let finding =
            |status, reason, message: &str| Finding::new(condition::ACCEPTED, status, reason, message);
        match (&self.obstacle, self.status.phase) {
            _ if self.has_started() => finding(
                Status::True,
                reason::AS_WISHED,
                match self.object.spec.type_ {
                    Type::Move => "both groups have accepted the move",
                    Type::Promote => "the target has accepted the promotion",
                },
            ),
            (_, Some(Phase::Completed)) => finding(Status::True, reason, message),
            (Some(obstacle), _) => finding(Status::False, obstacle.reason, &obstacle.message),
            (None, Some(Phase::Pending)) => finding(Status::Unknown, reason, message),
            (None, _) => finding(Status::False, reason, message),
        }
    }

    fn fenced(&self) -> Finding {
        let finding = |status, reason, message| Finding::new(condition::FENCED, status, reason, message);
        let is_fenced = match self.status.phase {
            Some(Phase::Fenced | Phase::Switching) => true,
            // A source serves while another root copies from it. A takeover has no such source.
            Some(Phase::Cloning | Phase::CatchingUp) => {
                self.object.spec.type_ == Type::Promote && self.status.total.is_none()
            }
            _ => false,
        };
        match is_fenced {
            true => finding(Status::True, reason::MOVING, "writes wait until the move ends"),
            false => finding(
                Status::False,
                reason::AS_WISHED,
                "the move does not hold up writes",
            ),
        }
    }

    fn complete(&self) -> Finding {
        let status = match self.status.phase {
            Some(Phase::Completed) => Status::True,
            _ => Status::False,
        };
        Finding::new(
            condition::COMPLETE,
            status,
            self.outcome.0,
            self.outcome.1.clone(),
        )
    }
}

fn phase_of(phase: MovePhase, status: OperationStatus) -> Phase {
    match phase {
        MovePhase::Planned => Phase::Planned,
        MovePhase::Fenced => Phase::Fenced,
        MovePhase::Cloning => Phase::Cloning,
        MovePhase::CatchingUp => Phase::CatchingUp,
        MovePhase::Switching => Phase::Switching,
        MovePhase::Completed => Phase::Completed,
        MovePhase::Failed if status == OperationStatus::Cancelled => Phase::Cancelled,
        MovePhase::Failed => Phase::Failed,
    }
}

/// The reason and the message for one phase of a recorded move.
fn outcome_of(record: &Operation, phase: Phase) -> (&'static str, String) {
    let Operation {
        database,
        source_group: source,
        target_group: target,
        ..
    } = record;
    let why = record.reason.as_deref().unwrap_or("no reason was recorded");
    let running = |message| (reason::MOVING, message);
    match phase {
        Phase::Completed if let Some(promotion) = record.promotion => {
            let version = record
                .fenced_version
                .map(|version| format!(" at version {}", version.0));
            let until = promotion.complete_until_ms.map(text_of);
            let until = until.map(|time| format!("; it has every write acknowledged before {time}"));
            let (version, until) = (version.unwrap_or_default(), until.unwrap_or_default());
            let warning = match promotion.separate {
                true => format!("; nothing stops {source}, so drop its separate database if it comes back"),
                false => String::new(),
            };
            (
                reason::AS_WISHED,
                format!("{target} has taken {database} from {source}{version}{until}{warning}"),
            )
        }
        Phase::Failed | Phase::Cancelled if record.promotion.is_some() => (
            reason::MOVE_FAILED,
            format!("{target} could not take {database} from {source}: {why}"),
        ),
        _ if record.promotion.is_some_and(|promotion| promotion.separate) => {
            running(format!("{target} is promoting its copy of {database}"))
        }
        _ if record.promotion.is_some() => {
            running(format!("{target} is taking over the databases of {source}"))
        }
        Phase::Pending | Phase::Planned | Phase::Preparing => running(format!(
            "{source} and {target} prepare the move of {database}, which serves as usual"
        )),
        Phase::Fenced => running(format!("writes wait while {source} flushes its last changes")),
        Phase::Cloning => running(format!("{target} copies {database}, which serves as usual")),
        Phase::CatchingUp => running(format!("{target} applies the latest commits")),
        Phase::Switching => running(format!(
            "{source} has released {database}, and {target} claims it"
        )),
        Phase::Completed => {
            let pause = record.pause_ms.map(shown_pause);
            let pause = pause.map_or_else(String::new, |pause| format!("; writes waited for {pause}"));
            (
                reason::AS_WISHED,
                format!("{database} has moved from {source} to {target}{pause}"),
            )
        }
        Phase::Cancelled => (
            reason::MOVE_CANCELLED,
            format!("the move was cancelled, and {source} still owns {database}: {why}"),
        ),
        Phase::Failed => (
            reason::MOVE_FAILED,
            format!("the move failed, and {source} still owns {database}: {why}"),
        ),
    }
}

fn shown_pause(millis: u64) -> String {
    match millis {
        ..10_000 => format!("{millis}ms"),
        _ => format!("{}s", millis / 1000),
    }
}
