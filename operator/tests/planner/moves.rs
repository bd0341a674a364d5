//! Plans of PlacementMoves.

use crate::database::{ID, actual};
use orion_api::admin::{
    BANDWIDTH_MIN, CopyProgress, Database as DatabaseInfo, DatabaseState, MovePhase, Operation, OperationId,
    OperationStatus, PhaseChange, Refusal, RefusalReason,
};
use orion_api::{Epoch, Version};
use orion_crds::condition::{Status, find};
use orion_crds::placement_move::{Phase, condition, reason};
use orion_crds::reference::GroupRef;
use orion_operator::plan::{
    MoveAction, MoveObserved, MoveStep, Obstacle, Seen, SubjectSeen, TargetSeen, move_notices, operation_of,
    plan_move,
};
use serde_json::{Value, json};

pub const NOW: &str = "2026-01-01T00:00:00Z";
pub const NOW_MS: u64 = 1_767_225_600_000;

pub fn group(name: &str) -> GroupRef {
    GroupRef {
        name: name.to_owned(),
        namespace: Some("prod".to_owned()),
    }
}

/// The source's record of a move from `main` to `eu` that has gone through these phases, 10 ms apart.
pub fn record(id: OperationId, status: OperationStatus, phases: &[MovePhase]) -> Operation {
    let at = |(number, phase): (usize, &MovePhase)| PhaseChange {
        phase: *phase,
        at_ms: NOW_MS + 10 * number as u64,
    };
    let history: Vec<PhaseChange> = phases.iter().enumerate().map(at).collect();
    let (last, actual) = (history[history.len() - 1], actual(ID));
    let is_completed = status == OperationStatus::Completed;
    Operation {
        id,
        database: actual.name,
        database_id: actual.id,
        source_group: actual.group.clone(),
        target_group: "eu".parse().expect("a name"),
        recorded_by: actual.group,
        source_epoch: actual.epoch,
        status,
        phase: last.phase,
        fenced_version: is_completed.then_some(Version(7)),
        pause_ms: is_completed.then_some(20),
        attempts: 1,
        reason: None,
        created_at_ms: NOW_MS,
        updated_at_ms: last.at_ms,
        history,
        promotion: None,
        progress: None,
    }
}

/// The database as `main` reports it after it has moved to `owner`.
pub fn released(owner: &str) -> DatabaseInfo {
    DatabaseInfo {
        state: DatabaseState::Released,
        group: owner.parse().expect("a name"),
        ..actual(ID)
    }
}

fn found(at: &str, actual: DatabaseInfo) -> SubjectSeen {
    SubjectSeen::Found(group(at), Box::new(actual))
}

pub fn observed(more: Value) -> MoveObserved {
    let mut object = json!({
        "apiVersion": "orion-db.dev/v1alpha1", "kind": "PlacementMove",
        "metadata": {"name": "to-eu", "namespace": "prod", "uid": "uid-9", "creationTimestamp": NOW},
        "spec": {"databaseRef": {"name": "app"}, "target": {"name": "eu"}}
    });
    for (key, value) in more.as_object().expect("a map") {
        object["spec"][key] = value.clone();
    }
    MoveObserved {
        object: serde_json::from_value(object).expect("a move"),
        subject: found("main", actual(ID)),
        target: TargetSeen::Open,
        operation: Seen::Known(None),
        promotion: None,
        refusal: None,
        repaired: None,
        is_awaited: false,
    }
}

/// Plans, and stores the status.
pub fn step_at(observed: &mut MoveObserved, now: &str) -> MoveStep {
    let step = plan_move(observed, now);
    observed.object.status = Some(step.status.clone());
    step
}

pub fn step(observed: &mut MoveObserved) -> MoveStep {
    step_at(observed, NOW)
}

fn bound(more: Value) -> (MoveObserved, OperationId) {
    let mut observed = observed(more);
    step(&mut observed);
    let (_, id) = operation_of(&observed.object).expect("it is bound");
    (observed, id)
}

fn running(more: Value) -> (MoveObserved, OperationId) {
    let (mut observed, id) = bound(more);
    observed.operation = Seen::Known(Some(record(id, OperationStatus::Running, &[MovePhase::Planned])));
    (observed, id)
}

pub fn reported<'a>(step: &'a MoveStep, type_: &str) -> (Status, &'a str) {
    let found = find(&step.status.conditions, type_).expect("the condition is set");
    (found.status, &found.reason)
}

#[test]
fn a_move_is_bound_before_it_starts() {
    let mut seen = observed(json!({"drainTimeout": "2s", "timeout": "1m"}));
    let first = step(&mut seen);
    assert_eq!(first.action, None);
    assert_eq!(
        (first.status.source, first.status.source_epoch),
        (Some(group("main")), Some(1))
    );
    let second = step_at(&mut seen, "2026-01-01T00:00:10Z");
    let Some(MoveAction::Start(name, id, request)) = second.action else {
        panic!("{second:?}")
    };
    assert_eq!(operation_of(&seen.object), Some((name, id)));
    assert_eq!(
        (request.target_group.as_str(), request.database_id),
        ("eu", Some(actual(ID).id))
    );
    assert_eq!(
        (request.drain_timeout_ms, request.timeout_ms),
        (Some(2000), Some(50_000))
    );
    assert!(matches!(step(&mut seen).action, Some(MoveAction::Start(_, again, _)) if again == id));
}

#[test]
fn the_status_and_the_events_follow_the_record_of_the_source() {
    use MovePhase::{Completed, Fenced, Planned, Switching};
    let (mut seen, id) = bound(json!({}));
    let mut events = Vec::new();
    let mut advance = |status, phases: &[MovePhase]| {
        let before = seen.object.status.clone().expect("it is bound");
        seen.operation = Seen::Known(Some(record(id, status, phases)));
        let step = step(&mut seen);
        assert_eq!(step.action, None);
        events.extend(
            move_notices(&before, &step.status)
                .into_iter()
                .map(|notice| notice.reason),
        );
        step
    };
    let fenced = advance(OperationStatus::Running, &[Planned, Fenced]);
    assert_eq!(fenced.status.phase, Some(Phase::Fenced));
    assert_eq!(reported(&fenced, condition::FENCED).0, Status::True);
    assert_eq!(
        reported(&fenced, condition::COMPLETE),
        (Status::False, reason::MOVING)
    );
    let done = advance(
        OperationStatus::Completed,
        &[Planned, Fenced, Switching, Completed],
    );
    let conditions = [condition::ACCEPTED, condition::FENCED, condition::COMPLETE];
    assert_eq!(
        conditions.map(|type_| reported(&done, type_).0),
        [Status::True, Status::False, Status::True]
    );
    let status = done.status;
    assert_eq!(
        (status.pause.as_deref(), status.attempts),
        (Some("20ms"), Some(1))
    );
    assert_eq!((status.fenced_version, status.history.len()), (Some(7), 4));
    assert_eq!(status.finished_at.as_deref(), Some("2026-01-01T00:00:00.030Z"));
    assert_eq!(
        events,
        ["MovePlanned", "MoveFenced", "MoveSwitching", "MoveCompleted"]
    );
}

#[test]
fn a_move_waits_on_transient_obstacles_and_fails_at_its_timeout() {
    let refused = |reason| Some(Obstacle::refused(&[Refusal::new(reason, "the group says no")]));
    for (target, refusal, expected) in [
        (TargetSeen::Missing, None, reason::GROUP_MISSING),
        (TargetSeen::Refuses, None, reason::NAMESPACE_REFUSED),
        (TargetSeen::Unschedulable, None, reason::GROUP_CLOSED),
        (TargetSeen::Draining, None, reason::GROUP_CLOSED),
        (TargetSeen::Deleting, None, reason::GROUP_CLOSED),
        (TargetSeen::NotReady, None, reason::GROUP_NOT_READY),
        (TargetSeen::Open, refused(RefusalReason::NoRoom), reason::NO_ROOM),
        (
            TargetSeen::Open,
            refused(RefusalReason::FormatPending),
            reason::FORMAT_PENDING,
        ),
        (
            TargetSeen::Open,
            refused(RefusalReason::MoveRunning),
            reason::OTHER_MOVE,
        ),
    ] {
        let (mut seen, _) = bound(json!({}));
        (seen.target, seen.refusal) = (target, refusal);
        let waits = step(&mut seen);
        assert_eq!(
            (&waits.action, waits.status.phase),
            (&None, Some(Phase::Pending)),
            "{expected}"
        );
        assert_eq!(reported(&waits, condition::ACCEPTED), (Status::False, expected));
        seen.refusal = None;
        let late = step_at(&mut seen, "2026-01-01T01:00:00Z");
        assert!(matches!(late.action, Some(MoveAction::Withdraw(..))), "{late:?}");
        assert_eq!(late.status.phase, Some(Phase::Failed));
        let (why, message) = (
            waits.status.message.expect("why"),
            late.status.message.expect("why"),
        );
        assert!(
            message.contains("within 1h") && message.contains(&why),
            "{message}"
        );
    }
}

#[test]
fn a_move_that_can_never_work_fails_at_once() {
    let mut cases = vec![(
        observed(json!({"target": {"name": "main", "namespace": "other"}})),
        reason::OTHER_ROOT,
    )];
    for (refusal, expected) in [
        (RefusalReason::OtherRoot, reason::OTHER_ROOT),
        (RefusalReason::OtherAuth, reason::OTHER_AUTH),
    ] {
        let (mut seen, _) = bound(json!({}));
        let refusals = [RefusalReason::NoRoom, refusal].map(|reason| Refusal::new(reason, "no"));
        seen.refusal = Some(Obstacle::refused(&refusals));
        cases.push((seen, expected));
    }
    for (mut seen, expected) in cases {
        let failed = step(&mut seen);
        assert_eq!(failed.status.phase, Some(Phase::Failed));
        assert_eq!(reported(&failed, condition::ACCEPTED), (Status::False, expected));
        seen.refusal = None;
        let later = step(&mut seen);
        assert_eq!((later.action, later.status), (None, failed.status), "it is final");
    }
}

#[test]
fn a_move_that_loses_a_race_starts_from_the_new_group_under_another_id() {
    let (mut seen, first) = bound(json!({}));
    seen.subject = found("main", released("us"));
    let lost = step(&mut seen);
    assert!(matches!(lost.action, Some(MoveAction::Withdraw(_, id)) if id == first));
    assert_eq!(
        reported(&lost, condition::ACCEPTED),
        (Status::False, reason::OTHER_MOVE)
    );
    let arrived = DatabaseInfo {
        state: DatabaseState::Active,
        epoch: Epoch(2),
        ..released("us")
    };
    seen.subject = found("us", arrived);
    assert_eq!(step(&mut seen).status.source, Some(group("us")));
    assert!(matches!(step(&mut seen).action, Some(MoveAction::Start(_, id, _)) if id != first));
}

#[test]
fn without_a_record_the_location_of_the_database_decides() {
    for (actual, expected) in [
        (released("eu"), Phase::Completed),
        (released("us"), Phase::Failed),
        (actual(ID), Phase::Failed),
    ] {
        let (mut seen, _) = running(json!({}));
        step(&mut seen);
        (seen.operation, seen.subject) = (Seen::Known(None), found("main", actual));
        let ended = step(&mut seen);
        assert_eq!(ended.status.phase, Some(expected));
        assert!(
            !matches!(ended.action, Some(MoveAction::Start(..))),
            "it does not start twice"
        );
    }
    let in_place = step(&mut observed(json!({"target": {"name": "main"}})));
    assert_eq!(
        (in_place.action, in_place.status.phase),
        (None, Some(Phase::Completed))
    );
}

#[test]
fn a_move_is_called_cancelled_only_when_the_source_says_so() {
    let (mut seen, id) = running(json!({}));
    seen.object.spec.cancel = true;
    let asks = step(&mut seen);
    assert_eq!(asks.action, Some(MoveAction::Cancel(actual(ID).name, id)));
    assert_eq!(asks.status.phase, Some(Phase::Planned));
    seen.operation = Seen::Unknown;
    let blind = step_at(&mut seen, "2026-01-02T00:00:00Z");
    assert_eq!((blind.action, blind.status.phase), (None, Some(Phase::Planned)));
    let phases = [MovePhase::Planned, MovePhase::Failed];
    seen.operation = Seen::Known(Some(record(id, OperationStatus::Cancelled, &phases)));
    let ended = step(&mut seen);
    assert_eq!(ended.status.phase, Some(Phase::Cancelled));
    assert_eq!(
        reported(&ended, condition::COMPLETE),
        (Status::False, reason::MOVE_CANCELLED)
    );

    let (mut unstarted, id) = bound(json!({}));
    unstarted.object.spec.cancel = true;
    let ended = step(&mut unstarted);
    assert_eq!(ended.action, Some(MoveAction::Withdraw(actual(ID).name, id)));
    assert_eq!(ended.status.phase, Some(Phase::Cancelled));
}

#[test]
fn each_repair_is_sent_once_and_stays_in_the_history() {
    let (mut seen, _) = running(json!({}));
    for (name, outcome) in [("1", Ok(())), ("2", Err("it is in another phase".to_owned()))] {
        seen.object.spec.repair =
            serde_json::from_value(json!({"id": name, "phase": "Planned"})).expect("a repair");
        let asks = plan_move(&seen, NOW).action;
        assert!(
            matches!(asks, Some(MoveAction::Repair(_, _, request)) if request.phase == Some(MovePhase::Planned))
        );
        seen.repaired = Some(outcome);
        assert_eq!(step(&mut seen).status.handled_repair.as_deref(), Some(name));
        seen.repaired = None;
        assert_eq!(step(&mut seen).action, None);
    }
    let published = move_notices(&Default::default(), &step(&mut seen).status);
    let published: Vec<&str> = published.iter().map(|notice| notice.reason.as_str()).collect();
    assert_eq!(published, ["MovePlanned", "MoveRepaired", "RepairRefused"]);
}

#[test]
fn a_finished_move_expires_after_its_time_and_after_its_database_has_followed() {
    let mut seen = observed(json!({"target": {"name": "main"}, "ttlAfterFinished": "1m"}));
    step(&mut seen);
    let early = step_at(&mut seen, "2026-01-01T00:00:40Z");
    assert_eq!((early.action, early.again.as_secs()), (None, 20));
    seen.is_awaited = true;
    assert_eq!(step_at(&mut seen, "2026-01-01T00:01:00Z").action, None);
    seen.is_awaited = false;
    assert_eq!(
        step_at(&mut seen, "2026-01-01T00:01:00Z").action,
        Some(MoveAction::Expire)
    );
}

#[test]
fn a_move_between_roots_has_a_bandwidth_and_shows_its_progress() {
    for (bandwidth, expected) in [("10Mi", 10 << 20), ("1", BANDWIDTH_MIN)] {
        let (mut seen, _) = bound(json!({ "bandwidth": bandwidth }));
        let Some(MoveAction::Start(_, _, request)) = step(&mut seen).action else {
            panic!("the move does not start")
        };
        assert_eq!(request.copy.bandwidth, Some(expected));
    }

    let (mut seen, id) = bound(json!({}));
    let phases = [
        MovePhase::Planned,
        MovePhase::Cloning,
        MovePhase::Fenced,
        MovePhase::Completed,
    ];
    seen.operation = Seen::Known(Some(Operation {
        progress: Some(CopyProgress {
            copied_bytes: 20 << 20,
            total_bytes: 50 << 20,
        }),
        ..record(id, OperationStatus::Running, &phases[..2])
    }));
    let copying = step(&mut seen);
    assert_eq!(copying.status.copied.as_deref(), Some("20 MiB"));
    assert_eq!(copying.status.total.as_deref(), Some("50 MiB"));
    assert_eq!(reported(&copying, condition::FENCED).0, Status::False);
    seen.operation = Seen::Known(Some(record(id, OperationStatus::Completed, &phases)));
    assert_eq!(step(&mut seen).status.copied.as_deref(), Some("50 MiB"));
}
