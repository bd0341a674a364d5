//! Golden plans: the actions of each reconcile, from a change of the spec until convergence. They reveal any
//! added, missing or reordered action.

use crate::databases::World as Databases;
use crate::golden::compare_text;
use crate::world::{World, voters};
use orion_crds::group::DeletionPolicy;
use orion_operator::names;
use orion_operator::plan::{Action, DatabaseAction};
use serde_json::json;

/// An action, with members as people call them.
fn describe(world: &World, action: &Action) -> String {
    let text = format!("{action:?}");
    world.members().into_iter().fold(text, |text, member| {
        text.replace(&format!("{member:?}"), &member.to_string())
    })
}

/// The actions that are applied until the group matches its spec, one per line.
fn fulfil(desired: &str, world: &mut World) -> String {
    let mut lines = vec![desired.to_owned()];
    for _ in 0..60 {
        world.step();
        let plan = world.plan();
        if plan.may_go {
            lines.push("  it goes".into());
            return lines.join("\n") + "\n";
        }
        let phase = plan.status.phase.expect("it has one");
        world.reconcile(usize::MAX);
        let actions = plan.actions.iter();
        lines.extend(actions.map(|action| format!("  {phase:?}: {}", describe(world, action))));
        if plan.actions.is_empty() && (world.matches_spec() || world.group.spec.hibernated) {
            lines.push(format!("  {phase:?} {}", plan.status.ready.unwrap_or_default()));
            return lines.join("\n") + "\n";
        }
    }
    panic!("it does not end: {lines:#?}");
}

#[test]
fn groups_are_planned_as_before() {
    let mut world = World::new(json!([voters("a", 1)]));
    let mut text = fulfil("one member", &mut world);
    for replicas in [3, 5, 3, 1, 3] {
        world.change(json!([voters("a", replicas)]));
        text += &fulfil(&format!("{replicas} members"), &mut world);
    }
    world.group.spec.image = Some("orion:2".into());
    text += &fulfil("another image", &mut world);
    let first = world.sets.keys().next().cloned().expect("a member");
    world.annotate(names::REPLACE, &first.pod("g"));
    text += &fulfil("a member is to be replaced", &mut world);
    world.change(json!([{"name": "a", "replicas": 3, "storage": {"size": "2Gi"}}]));
    text += &fulfil("larger disks", &mut world);
    world.group.spec.hibernated = true;
    text += &fulfil("it hibernates", &mut world);
    world.group.spec.hibernated = false;
    text += &fulfil("it wakes", &mut world);
    world.group.spec.deletion_policy = DeletionPolicy::Delete;
    let time = json!("2026-01-01T00:00:00Z");
    world.group.metadata.deletion_timestamp = serde_json::from_value(time).expect("a time");
    text += &fulfil("it is deleted with its data", &mut world);
    compare_text("group-plans.txt", &text);
}

/// The same for a database.
fn fulfil_database(desired: &str, world: &mut Databases) -> String {
    let mut lines = vec![desired.to_owned()];
    for _ in 0..10 {
        let done = world.reconcile(usize::MAX);
        lines.extend(done.iter().map(|action| {
            let desired = match action {
                DatabaseAction::Create(desired) => json!(desired).to_string(),
                DatabaseAction::Change(_, change) => json!(change).to_string(),
                _ => String::new(),
            };
            format!("  {} {desired}", action.name()).trim_end().to_owned()
        }));
        if done.is_empty() {
            let phase = world.status().and_then(|status| status.phase);
            lines.push(phase.map_or_else(|| "  it is gone".into(), |phase| format!("  {phase:?}")));
            return lines.join("\n") + "\n";
        }
    }
    panic!("it does not end: {lines:#?}");
}

#[test]
fn databases_are_planned_as_before() {
    let mut world = Databases::new();
    let mut text = fulfil_database("a database", &mut world);
    world.set_spec(json!({"limits": {"connections": 5}, "readPolicy": "Local", "tombstoneRetention": "1h"}));
    text += &fulfil_database("limits and policies", &mut world);
    world.set_spec(json!({"deletionPolicy": "Delete"}));
    text += &fulfil_database("it is to be dropped with its object", &mut world);
    world.set_spec(json!({"tombstoneRetention": "2h"}));
    world.delete();
    text += &fulfil_database("it is deleted", &mut world);
    compare_text("database-plans.txt", &text);
}
