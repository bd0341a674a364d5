//! Plans of PlacementMoves of type Promote.

use crate::database::{ID, actual};
use crate::moves::{NOW_MS, group, observed, record, reported, step, step_at};
use orion_api::admin::{MovePhase, Operation, OperationId, OperationStatus, Promotion};
use orion_crds::condition::Status;
use orion_crds::placement_move::{Phase, condition, reason};
use orion_operator::plan::{
    MoveAction, MoveObserved, Obstacle, PromotionSeen, PromotionSubject, Seen, SubjectSeen,
};
use serde_json::{Value, json};

/// A promotion whose source answers.
fn promotion(mut more: Value) -> MoveObserved {
    more["type"] = json!("Promote");
    let (mut seen, actual) = (observed(more), actual(ID));
    seen.promotion = Some(PromotionSeen {
        subject: PromotionSubject {
            source: group("main"),
            name: actual.name,
            id: actual.id,
            max_staleness: Some("1m".into()),
        },
        records: Seen::Known(Vec::new()),
        has_arrived: false,
        is_other_root: false,
    });
    seen
}

fn from_dead_source(more: Value) -> MoveObserved {
    let mut seen = promotion(more);
    seen.subject = SubjectSeen::Unavailable(Obstacle::unanswered("main"));
    seen
}

fn target(seen: &mut MoveObserved) -> &mut PromotionSeen {
    seen.promotion.as_mut().expect("it is a promotion")
}

fn taken(id: OperationId, status: OperationStatus, phase: MovePhase) -> Seen<Vec<Operation>> {
    let promotion = Some(Promotion {
        automatic: false,
        complete_until_ms: Some(NOW_MS - 2000),
        separate: false,
    });
    Seen::Known(vec![Operation {
        promotion,
        ..record(id, status, &[phase])
    }])
}

#[test]
fn a_promotion_from_a_source_that_answers_is_a_move() {
    let mut seen = promotion(json!({"force": true}));
    step(&mut seen);
    assert!(matches!(step(&mut seen).action, Some(MoveAction::Start(..))));
}

#[test]
fn a_promotion_from_a_dead_source_asks_the_target_and_reports_what_was_recovered() {
    let mut seen = from_dead_source(json!({"force": true}));
    let first = step(&mut seen).action;
    let Some(MoveAction::Promote(_, id, request)) = first.clone() else {
        panic!("{first:?}")
    };
    assert_eq!((request.force, request.max_staleness_ms), (true, Some(60_000)));
    assert_eq!(step(&mut seen).action, first, "it is repeated under the same id");

    target(&mut seen).records = taken(id, OperationStatus::Running, MovePhase::Cloning);
    seen.object.spec.cancel = true;
    assert_eq!(step(&mut seen).action, None, "a takeover cannot be cancelled");
    target(&mut seen).records = Seen::Unknown;
    assert_eq!(
        step_at(&mut seen, "2026-01-02T00:00:00Z").status.phase,
        Some(Phase::Cloning)
    );
    target(&mut seen).records = taken(id, OperationStatus::Completed, MovePhase::Completed);
    let status = step(&mut seen).status;
    assert_eq!(
        (status.phase, status.source),
        (Some(Phase::Completed), Some(group("main")))
    );
    assert_eq!(
        (status.fenced_version, status.complete_until.as_deref()),
        (Some(7), Some("2025-12-31T23:59:58.000Z"))
    );
}

#[test]
fn a_refused_promotion_is_not_repeated() {
    let mut seen = from_dead_source(json!({"maxStaleness": "2s"}));
    assert!(
        matches!(step(&mut seen).action, Some(MoveAction::Promote(_, _, request)) if request.max_staleness_ms == Some(2000))
    );
    seen.refusal = Some(Obstacle::promotion_refused("the standby is too stale"));
    let failed = step(&mut seen);
    assert_eq!(
        reported(&failed, condition::ACCEPTED),
        (Status::False, reason::REFUSED)
    );
    seen.refusal = None;
    let later = step(&mut seen);
    assert_eq!((later.action, later.status.phase), (None, Some(Phase::Failed)));
}

#[test]
fn a_promotion_that_another_takeover_has_carried_out_reports_that_one() {
    let mut seen = from_dead_source(json!({}));
    target(&mut seen).records = taken(
        OperationId::nil(),
        OperationStatus::Completed,
        MovePhase::Completed,
    );
    assert!(
        step(&mut seen).action.is_some(),
        "the database has left the target since"
    );
    target(&mut seen).has_arrived = true;
    let done = step(&mut seen);
    assert_eq!((done.action, done.status.fenced_version), (None, Some(7)));
}

#[test]
fn a_forced_promotion_in_another_root_does_not_rely_on_a_source_that_answers() {
    let mut careful = promotion(json!({}));
    target(&mut careful).is_other_root = true;
    step(&mut careful);
    assert!(matches!(step(&mut careful).action, Some(MoveAction::Start(..))));

    let mut seen = promotion(json!({"force": true}));
    target(&mut seen).is_other_root = true;
    let Some(MoveAction::Promote(_, id, _)) = step(&mut seen).action else {
        panic!("the target is not asked")
    };
    let promotion = Some(Promotion {
        automatic: false,
        complete_until_ms: Some(NOW_MS - 2000),
        separate: true,
    });
    target(&mut seen).records = Seen::Known(vec![Operation {
        promotion,
        ..record(id, OperationStatus::Completed, &[MovePhase::Completed])
    }]);
    let status = step(&mut seen).status;
    assert_eq!(status.phase, Some(Phase::Completed));
    let warns = |message: &str| message.contains("separate database");
    assert!(
        status.conditions.iter().any(|it| warns(&it.message)),
        "{status:?}"
    );
}

#[test]
fn a_promotion_that_is_applied_again_is_refused() {
    let Some(MoveAction::Promote(_, id, _)) = step(&mut from_dead_source(json!({"force": true}))).action
    else {
        panic!("the target is not asked")
    };
    // A week later the database is back at its source, and the same manifest creates another object.
    let mut again = from_dead_source(json!({"force": true}));
    again.object.metadata.uid = Some("uid-10".into());
    again.object.metadata.creation_timestamp =
        serde_json::from_value(json!("2026-01-08T00:00:00Z")).expect("a time");
    target(&mut again).records = taken(id, OperationStatus::Completed, MovePhase::Completed);
    let refused = step_at(&mut again, "2026-01-08T00:00:00Z");
    assert_eq!(
        reported(&refused, condition::ACCEPTED),
        (Status::False, reason::REFUSED)
    );
    assert_eq!(
        (refused.action, refused.status.phase),
        (None, Some(Phase::Failed))
    );
}
