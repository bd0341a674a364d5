//! What tools see that apply manifests again and again, and wait for their conditions.

use crate::database::{ID, actual, database, observed, with_id};
use crate::golden::compare_text;
use crate::moves::{self, NOW};
use crate::scenarios::{ending, reason_of, settled};
use crate::world::{BROKEN, World, voters};
use orion_api::admin::{MovePhase, OperationStatus};
use orion_crds::condition::{Status, find};
use orion_crds::group::{condition, reason};
use orion_operator::plan::{DatabaseObserved, MoveObserved, Seen, operation_of, plan_database};
use serde_json::{Value, json};

#[test]
fn a_group_is_not_ready_from_the_start_of_a_roll_to_its_end() {
    let mut world = settled(3);
    world.group.spec.image = Some("orion:2".into());
    for _ in 0..60 {
        let is_done = world.matches_spec() && world.pods.values().all(|pod| pod.image == "orion:2");
        let conditions = world.plan().status.conditions;
        let is_ready = find(&conditions, condition::READY).is_some_and(|it| it.status == Status::True);
        assert!(is_done || !is_ready, "{:?}", world.pods);
        assert_eq!(find(&conditions, "Reconciling").is_none(), is_ready);
        world.reconcile(1);
        world.step();
    }
    assert_eq!(reason_of(&world, condition::READY), reason::AS_WISHED);
}

#[test]
fn a_protected_group_outlasts_its_deletion() {
    let mut world = ending();
    world.group.spec.delete_protection = true;
    let plan = world.plan();
    assert!(plan.actions.is_empty() && !plan.may_go, "{:?}", plan.actions);
    assert_eq!(
        reason_of(&world, condition::DELETION_BLOCKED),
        reason::DELETE_PROTECTED
    );
    world.group.spec.delete_protection = false;
    world.reconcile(usize::MAX);
    assert!(world.has_ended);
}

#[test]
fn a_finished_move_stays_unless_its_author_has_given_it_a_lifetime() {
    for lifetime in [json!(null), json!("168h")] {
        let mut seen = moves::observed(json!({"target": {"name": "main"}, "ttlAfterFinished": lifetime}));
        assert!(moves::step(&mut seen).status.finished_at.is_some());
        assert_eq!(moves::step_at(&mut seen, "2036-01-01T00:00:00Z").action, None);
    }
}

fn group_after(mut world: World, steps: usize, change: impl FnOnce(&mut World)) -> Value {
    change(&mut world);
    for _ in 0..steps {
        world.step();
        world.reconcile(usize::MAX);
    }
    json!(world.group)
}

fn database_of(mut seen: DatabaseObserved) -> Value {
    seen.database.metadata.generation = Some(1);
    seen.database.status = Some(plan_database(&seen, NOW).status);
    json!(seen.database)
}

fn move_with(outcome: Option<(OperationStatus, MovePhase)>) -> Value {
    let mut seen: MoveObserved = moves::observed(json!({}));
    seen.object.metadata.generation = Some(1);
    moves::step(&mut seen);
    let (_, id) = operation_of(&seen.object).expect("it is bound");
    seen.operation =
        Seen::Known(outcome.map(|(status, phase)| moves::record(id, status, &[MovePhase::Planned, phase])));
    moves::step(&mut seen);
    json!(seen.object)
}

/// `tests/gitops` gives these objects to kstatus and to the health scripts for Argo CD.
#[test]
fn the_objects_for_kstatus_are_current() {
    let image = |image: &'static str| move |world: &mut World| world.group.spec.image = Some(image.into());
    let existing = || Seen::Known(Some(actual(ID)));
    let mut outdated = group_after(settled(3), 1, |_| {});
    outdated["metadata"]["generation"] = json!(2);
    let mut unseen = json!(database(json!({})));
    unseen["metadata"]["generation"] = json!(1);
    unseen["status"] = json!({ "observedGeneration": orion_crds::NOT_OBSERVED });
    let mut taken = observed(database(json!({})), existing());
    taken.refused = Some("it exists".into());
    let objects = [
        ("Current-group", group_after(settled(3), 1, |_| {})),
        ("InProgress-group-changed", outdated),
        (
            "InProgress-group-new",
            group_after(World::new(json!([voters("a", 3)])), 1, |_| {}),
        ),
        (
            "InProgress-group-rolling",
            group_after(settled(3), 1, image("orion:2")),
        ),
        ("Failed-group-halted", group_after(settled(3), 10, image(BROKEN))),
        (
            "Failed-group-config",
            group_after(settled(3), 1, |world| {
                world.group.spec.config = Some(json!({"listen": ":1"}))
            }),
        ),
        (
            "Terminating-group",
            group_after(ending(), 1, |world| world.group.spec.delete_protection = true),
        ),
        ("InProgress-database-unseen", unseen),
        (
            "InProgress-database-new",
            database_of(observed(database(json!({})), Seen::Known(None))),
        ),
        (
            "Current-database",
            database_of(observed(with_id(database(json!({})), ID), existing())),
        ),
        ("Failed-database-name-taken", database_of(taken)),
        (
            "InProgress-move",
            move_with(Some((OperationStatus::Running, MovePhase::Cloning))),
        ),
        ("InProgress-move-new", move_with(None)),
        (
            "Current-move",
            move_with(Some((OperationStatus::Completed, MovePhase::Completed))),
        ),
        (
            "Failed-move",
            move_with(Some((OperationStatus::Failed, MovePhase::Failed))),
        ),
    ];
    for (name, mut object) in objects {
        object.as_object_mut().expect("an object").remove("spec");
        let status = object["status"].as_object_mut().expect("a status");
        status.retain(|field, _| {
            ["observedGeneration", "phase", "message", "conditions"].contains(&field.as_str())
        });
        compare_text(
            &format!("../../../tests/gitops/objects/{name}.json"),
            &format!("{object}\n"),
        );
    }
}
