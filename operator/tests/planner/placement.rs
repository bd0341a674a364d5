//! Plans of Databases that move, or have moved.

use crate::database::{ID, actual, database, deleting, made_for, observed, with_id};
use crate::moves::{NOW, group, record, released};
use orion_api::Epoch;
use orion_api::admin::{Database as DatabaseInfo, DatabaseState, MovePhase, OperationId, OperationStatus};
use orion_crds::condition::{Status, find};
use orion_crds::database::{Phase, Placement, condition};
use orion_crds::placement_move::reason;
use orion_operator::plan::{
    DatabaseAction, DatabaseObserved, DatabasePlan, Seen, TargetSeen, database_notices, is_made_for,
    name_in_group, plan_database, relocated,
};
use serde_json::json;
use std::collections::BTreeSet;

/// Plans, and stores the status.
fn step_at(seen: &mut DatabaseObserved, now: &str) -> DatabasePlan {
    let plan = plan_database(seen, now);
    seen.database.status = Some(plan.status.clone());
    plan
}

fn step(seen: &mut DatabaseObserved) -> DatabasePlan {
    step_at(seen, NOW)
}

/// A Ready database in `main`. Any other group would take it.
fn settled() -> DatabaseObserved {
    let object = with_id(database(json!({"deletionPolicy": "Delete"})), ID);
    let mut seen = observed(object, Seen::Known(Some(actual(ID))));
    (seen.placement.target, seen.placement.operations) = (TargetSeen::Open, Seen::Known(Vec::new()));
    assert_eq!(step(&mut seen).actions, []);
    seen
}

fn name_group(seen: &mut DatabaseObserved, name: &str) {
    seen.database
        .spec
        .group_ref
        .as_mut()
        .expect("it names a group")
        .name = name.to_owned();
    *seen.database.metadata.generation.get_or_insert(1) += 1;
}

/// Plans until a move starts. Returns its id and its target.
fn start(seen: &mut DatabaseObserved) -> (OperationId, String) {
    let first = step(seen);
    assert_eq!(first.actions, [], "the status names the target first");
    match &step(seen).actions[..] {
        [DatabaseAction::StartMove(_, id, request)] => {
            assert_eq!(first.status.moving_to, Some(group(request.target_group.as_str())));
            (*id, request.target_group.to_string())
        }
        other => panic!("{other:?}"),
    }
}

fn run(seen: &mut DatabaseObserved, id: OperationId, state: DatabaseState) {
    let moving = DatabaseInfo {
        operation: Some(id),
        state,
        ..actual(ID)
    };
    seen.actual = Seen::Known(Some(moving));
    seen.placement.operations =
        Seen::Known(vec![record(id, OperationStatus::Running, &[MovePhase::Planned])]);
}

/// As the reconciler does when it has found the database in `eu`.
fn arrive(seen: &mut DatabaseObserved) {
    let arrived = DatabaseInfo {
        state: DatabaseState::Active,
        epoch: Epoch(2),
        ..released("eu")
    };
    seen.database = relocated(&seen.database, group("eu"), &arrived, group("main"));
    (seen.actual, seen.placement.operations) = (Seen::Known(Some(arrived)), Seen::Known(Vec::new()));
}

fn placed(plan: &DatabasePlan) -> (Status, &str) {
    let found = find(&plan.status.conditions, condition::PLACEMENT_MATCHES_SPEC).expect("it is set");
    (found.status, &found.reason)
}

fn is_ready(plan: &DatabasePlan) -> bool {
    plan.status.conditions[0].status == Status::True
}

#[test]
fn a_changed_group_ref_moves_the_database_which_stays_ready() {
    let mut seen = settled();
    name_group(&mut seen, "eu");
    let (id, target) = start(&mut seen);
    assert_eq!(target, "eu");
    seen.database.spec.limits.connections = Some(5);
    run(&mut seen, id, DatabaseState::Fenced);
    let fenced = step(&mut seen);
    assert_eq!(fenced.actions, [], "a fenced database takes no change");
    assert_eq!(
        (fenced.status.phase, is_ready(&fenced)),
        (Some(Phase::Moving), true)
    );
    assert_eq!(fenced.status.handled_group_ref, Some(group("main")));
    arrive(&mut seen);
    let done = step(&mut seen);
    assert!(
        matches!(done.actions[..], [DatabaseAction::Change(..)]),
        "{:?}",
        done.actions
    );
    assert_eq!(
        (done.status.phase, placed(&done).0),
        (Some(Phase::Ready), Status::True)
    );
    assert_eq!(
        database_notices(&fenced.status, &done.status)[0].reason,
        "DatabaseMoved"
    );
    let status = done.status;
    assert_eq!(
        (status.group, status.handled_group_ref),
        (Some(group("eu")), Some(group("eu")))
    );
    assert_eq!(status.moving_to, None);
}

#[test]
fn a_database_whose_target_does_not_take_it_stays_and_says_why() {
    for (target, expected) in [
        (TargetSeen::Missing, reason::GROUP_MISSING),
        (TargetSeen::Refuses, reason::NAMESPACE_REFUSED),
        (TargetSeen::Unschedulable, reason::GROUP_CLOSED),
    ] {
        let mut seen = settled();
        let before = seen.database.status.clone().expect("a status");
        name_group(&mut seen, "eu");
        seen.placement.target = target;
        step(&mut seen);
        let stays = step(&mut seen);
        assert_eq!(
            (&stays.actions[..], placed(&stays)),
            (&[][..], (Status::False, expected))
        );
        assert_eq!(
            (&stays.status.group, is_ready(&stays)),
            (&Some(group("main")), true)
        );
        let published = database_notices(&before, &stays.status);
        assert!(
            matches!(&published[..], [only] if only.is_warning && only.reason == expected),
            "{published:?}"
        );
    }
}

#[test]
fn only_enforce_moves_a_database_back_and_it_waits_for_a_drain() {
    let mut seen = settled();
    arrive(&mut seen);
    step(&mut seen);
    let sticky = step(&mut seen);
    assert_eq!(
        (&sticky.actions[..], placed(&sticky)),
        (&[][..], (Status::False, "Moved"))
    );
    assert_eq!(sticky.status.handled_group_ref, Some(group("main")));
    (seen.database.spec.placement, seen.placement.target) = (Placement::Enforce, TargetSeen::Draining);
    step(&mut seen);
    let waits = step(&mut seen);
    assert_eq!(
        (&waits.actions[..], placed(&waits).1),
        (&[][..], reason::GROUP_CLOSED)
    );
    seen.placement.target = TargetSeen::Open;
    assert_eq!(start(&mut seen).1, "main");
}

#[test]
fn a_group_ref_that_is_reverted_cancels_the_move_or_undoes_it() {
    let mut seen = settled();
    name_group(&mut seen, "eu");
    let (id, _) = start(&mut seen);
    run(&mut seen, id, DatabaseState::Active);
    name_group(&mut seen, "main");
    let reverted = step(&mut seen);
    assert!(matches!(reverted.actions[..], [DatabaseAction::CancelMove(_, cancelled, _)] if cancelled == id));
    // The cancel came too late.
    arrive(&mut seen);
    assert_eq!(start(&mut seen).1, "main");
}

#[test]
fn a_failed_move_is_retried_later_and_a_cancelled_one_after_a_change_of_the_spec() {
    let later = "2026-01-01T00:02:00Z";
    let starts_another = |plan: DatabasePlan, first| matches!(plan.actions[..], [DatabaseAction::StartMove(_, id, _)] if id != first);
    for (status, expected) in [
        (OperationStatus::Failed, reason::MOVE_FAILED),
        (OperationStatus::Cancelled, reason::MOVE_CANCELLED),
    ] {
        let mut seen = settled();
        name_group(&mut seen, "eu");
        let (id, _) = start(&mut seen);
        seen.placement.operations = Seen::Known(vec![record(id, status, &[MovePhase::Failed])]);
        let ended = step(&mut seen);
        assert_eq!((&ended.actions[..], placed(&ended).1), (&[][..], expected));
        assert_eq!(
            starts_another(step_at(&mut seen, later), id),
            status == OperationStatus::Failed
        );
        name_group(&mut seen, "eu");
        assert!(starts_another(step(&mut seen), id));
    }
}

#[test]
fn a_released_database_is_neither_dropped_nor_created_again() {
    let recorded = settled().database;
    let unrecorded = database(json!({"deletionPolicy": "Delete"}));
    let created = made_for(unrecorded.clone());
    for (object, id) in [(recorded, actual(ID).id), (unrecorded, created.id)] {
        let gone = Seen::Known(Some(DatabaseInfo { id, ..released("eu") }));
        for object in [object.clone(), deleting(object)] {
            let plan = plan_database(&observed(object, gone.clone()), NOW);
            assert_eq!(plan.actions, []);
            assert_eq!(plan.status.conditions[0].reason, "Moved");
            let conditions = &plan.status.conditions;
            let types = BTreeSet::from_iter(conditions.iter().map(|condition| &condition.type_));
            assert_eq!(
                types.len(),
                conditions.len(),
                "the API server takes each type once"
            );
        }
    }
}

#[test]
fn a_deletion_cancels_a_move_before_it_drops() {
    let mut seen = settled();
    let id = OperationId::from_u128(1);
    run(&mut seen, id, DatabaseState::Fenced);
    seen.database = deleting(seen.database);
    assert!(
        matches!(step(&mut seen).actions[..], [DatabaseAction::CancelMove(_, cancelled, _)] if cancelled == id)
    );
    arrive(&mut seen);
    assert!(matches!(step(&mut seen).actions[..], [DatabaseAction::Drop(..)]));
}

#[test]
fn a_database_keeps_its_name_and_its_creator_in_a_group_of_another_namespace() {
    let tenant = database(json!({"groupRef": {"name": "main", "namespace": "shared"}}));
    let created = made_for(tenant.clone());
    let at_home = relocated(&tenant, group("eu"), &created, group("eu"));
    assert_eq!(name_in_group(&at_home), "prod.app");
    assert!(is_made_for(&created, &at_home));
}

#[test]
fn a_status_names_only_a_database_that_the_spec_could_have() {
    for (name, id, expected) in [
        ("app", Some(ID), "app"),
        ("app", None, "prod.app"),
        ("other.app", Some(ID), "prod.app"),
    ] {
        let mut tenant = database(json!({"groupRef": {"name": "main", "namespace": "shared"}}));
        let status = tenant.status.get_or_insert_default();
        (status.database_name, status.database_id) = (Some(name.to_owned()), id.map(str::to_owned));
        assert_eq!(name_in_group(&tenant), expected);
    }
}
