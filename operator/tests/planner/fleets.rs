//! Single events in the life of a Fleet.

use crate::fleet_world::{BAD_IMAGE, DAY, HOUR, Health, MINUTE, START, World};
use orion_crds::condition::find;
use orion_crds::fleet::{Phase, condition, reason};
use serde_json::json;
use std::collections::BTreeSet;

fn reason_of<'a>(world: &'a World, type_: &str) -> &'a str {
    &find(&world.status().conditions, type_)
        .expect("the condition")
        .reason
}

fn message(world: &World) -> &str {
    world.status().message.as_deref().expect("a message")
}

fn standbys(world: &World, name: &str) -> Vec<String> {
    world.groups[name].standbys.keys().cloned().collect()
}

fn images(world: &World) -> Vec<&str> {
    let mut images = Vec::from_iter(world.groups.values().map(|group| group.image()));
    images.sort_unstable();
    images
}

/// Four groups of which three would do.
fn with_a_spare_group() -> World {
    let mut world = World::new(json!({"groups": {"min": 4}, "scaleDown": {"after": "24h"}}));
    world.fill(10);
    world.change(json!({"groups": {"min": 3}}));
    world
}

#[test]
fn a_new_fleet_adds_its_groups_one_at_a_time_and_gives_each_a_standby() {
    let world = World::new(json!({"standbys": 2}));
    let added = Vec::from_iter(
        world
            .log
            .iter()
            .filter(|entry| entry.1 == "AddGroup")
            .map(|entry| entry.0),
    );
    assert_eq!([added[1] - added[0], added[2] - added[1]], [START, START]);
    assert!(
        world
            .groups
            .values()
            .all(|group| world.fresh_standbys(group).len() == 2)
    );
    let status = world.status();
    assert_eq!(
        (status.phase, status.groups.as_deref()),
        (Some(Phase::Ready), Some("3/3"))
    );
    assert_eq!(message(&world), "0 databases of a target of 120");
    assert_eq!(
        world.plan_of(&world.observed()).status,
        *status,
        "an idle reconcile writes nothing"
    );
}

#[test]
fn each_target_adds_a_group_up_to_the_maximum() {
    type Change = fn(&mut crate::fleet_world::Group);
    let cases: [(Change, &str); 3] = [
        (|group| group.databases = 41, "123 databases of a target of 120"),
        (
            |group| group.bytes = 11 << 30,
            "33.00 GiB of a target of 30.00 GiB",
        ),
        (|group| group.load = 2.5, "7.5 busy cores of a target of 7.2"),
    ];
    for (change, figures) in cases {
        let mut world = World::new(json!({"target": {"bytes": "10Gi"}, "groups": {"max": 3}}));
        world.groups.values_mut().for_each(change);
        world.run(HOUR);
        assert_eq!(
            reason_of(&world, condition::CAPACITY_SUFFICIENT),
            reason::MAXIMUM_REACHED
        );
        assert!(
            world.status().headroom_percent < Some(0) && message(&world).contains(figures),
            "{}",
            message(&world)
        );
        world.change(json!({"groups": {"max": 9}}));
        let notice = world.plan_of(&world.observed()).decisions[0].notice();
        assert!(
            notice.reason == "AddGroup" && notice.note.contains(figures),
            "{notice:?}"
        );
        world.run(DAY);
        assert_eq!(
            (world.groups.len(), world.status().phase),
            (4, Some(Phase::Ready))
        );
    }
}

#[test]
fn a_group_is_added_when_no_other_could_take_the_largest_but_not_in_vain() {
    let mut world = World::new(json!({"target": {"databases": 100}}));
    world.fill(10);
    let full = world.name(0);
    world.group(&full).databases = 100;
    let added = world
        .plan_of(&world.observed())
        .decisions
        .pop()
        .expect("a decision");
    assert_eq!(
        added.why,
        format!("the other groups lack room for the 100 databases of {full}")
    );
    // Without the rebalancer, no further group would have more room than the new one.
    for _ in 0..10 {
        world.now_ms += START;
        world.reconcile();
    }
    assert_eq!(world.groups.len(), 4);
    assert_eq!(
        world.fresh_standbys(&world.groups[&full]),
        world.got("AddGroup")[3..]
    );
}

#[test]
fn a_stale_or_missing_report_stops_all_scaling() {
    let mut crowded = World::new(json!({}));
    crowded.fill(45);
    let mut spacious = with_a_spare_group();
    spacious.run(START);
    spacious.now_ms += 2 * DAY;
    for (world, action) in [(crowded, "AddGroup"), (spacious, "RetireGroup")] {
        let is_scaling = |observed| {
            world
                .plan_of(&observed)
                .decisions
                .iter()
                .any(|decision| decision.action == action)
        };
        assert!(is_scaling(world.observed()), "{action}");
        let changes: [fn(&mut Option<orion_api::admin::Fleet>); 5] = [
            |described| *described = None,
            |described| drop(described.as_mut().expect("reports").groups.pop()),
            |described| described.as_mut().expect("reports").groups[0].reported_at_ms -= MINUTE,
            |described| described.as_mut().expect("reports").groups[0].reported_at_ms += HOUR,
            |described| {
                described.as_mut().expect("reports").groups[0].closed = Some("it does not answer".into())
            },
        ];
        for change in changes {
            let mut observed = world.observed();
            change(&mut observed.described);
            let status = world.plan_of(&observed).status;
            assert!(!is_scaling(observed), "{action}");
            assert_eq!(
                (status.phase, status.headroom_percent),
                (Some(Phase::Degraded), None)
            );
        }
    }
}

#[test]
fn a_drained_group_stays_until_nothing_needs_it() {
    let mut world = with_a_spare_group();
    let spare = world.name(0);
    world.group(&spare).databases = 9;
    world.group(&spare).dropped_until_ms = world.now_ms + 3 * DAY;
    world.run(DAY);
    assert_eq!(world.got("RetireGroup"), [""; 0]);
    world.run(DAY);
    assert_eq!(world.got("DrainGroup"), [spare.as_str()]);
    assert!(
        !world.groups[&spare].object.spec.drain,
        "a drain would refuse an undrop"
    );
    // An undropped database leaves too.
    world.group(&spare).databases = 1;
    world.run(HOUR);
    assert_eq!(world.groups[&spare].databases, 0);
    assert_eq!(
        message(&world),
        format!("{spare} is deleted when its 1 dropped databases are purged")
    );
    world.group(&spare).needed_by = Some("the Database ns/app".into());
    world.run(2 * DAY);
    assert!(
        message(&world).ends_with("because the Database ns/app needs it"),
        "{}",
        message(&world)
    );
    world.group(&spare).needed_by = None;
    world.run(START);
    assert_eq!(world.got("DeleteGroup"), [spare]);
    assert_eq!(
        world.groups.values().map(|group| group.databases).sum::<u64>(),
        40
    );
}

#[test]
fn a_fleet_removes_no_group_that_is_pinned_or_foreign_and_none_without_being_asked() {
    let mut world = with_a_spare_group();
    world.add_foreign("own", 0);
    world.groups.values_mut().for_each(|group| group.pinned = 1);
    world.group("own").pinned = 0;
    world.run(3 * DAY);
    assert_eq!(
        message(&world),
        format!(
            "40 databases of a target of 200; {} is to spare, but it has 1 pinned databases",
            world.got("AddGroup")[0]
        ),
        "the foreign group counts"
    );
    world.groups.values_mut().for_each(|group| group.pinned = 0);
    world.change(json!({"scaleDown": null}));
    world.run(3 * DAY);
    assert_eq!(world.got("RetireGroup"), [""; 0]);
    assert!(
        world
            .groups
            .values()
            .all(|group| !group.standbys.contains_key("own"))
    );
}

#[test]
fn growth_an_upgrade_and_a_failover_each_end_a_drain() {
    let events: [fn(&mut World); 3] = [
        |world| world.fill(35),
        |world| world.set_image("orion:8"),
        |world| {
            let open = world.groups.iter().find(|(_, group)| group.is_open());
            world.take_over(&open.expect("a group").0.clone());
        },
    ];
    for event in events {
        let mut world = with_a_spare_group();
        while world.got("DrainGroup").is_empty() {
            world.run(START);
        }
        event(&mut world);
        world.reconcile();
        assert_eq!(world.got("KeepGroup"), world.got("DrainGroup"));
        assert_eq!(world.got("AddGroup").len(), 4);
        assert!(world.groups.values().all(|group| !group.object.spec.drain));
    }
}

#[test]
fn a_new_standby_is_fresh_before_the_old_one_ends() {
    let mut world = World::new(json!({}));
    let source = world.name(0);
    let old = standbys(&world, &source).remove(0);
    let other = world.groups.keys().find(|name| **name != source && **name != old);
    let other = other.expect("a third group").clone();
    world.group(&other).zone = "b";
    world.reconcile();
    assert_eq!(
        BTreeSet::from_iter(standbys(&world, &source)),
        BTreeSet::from([old, other.clone()])
    );
    world.run(START);
    assert_eq!(standbys(&world, &source), [other]);
}

#[test]
fn a_silent_group_keeps_its_standby() {
    let mut world = World::new(json!({}));
    let source = world.name(0);
    let before = standbys(&world, &source);
    world.group(&source).health = Health::Silent;
    world.change(json!({"standbys": 2}));
    world.run(HOUR);
    assert_eq!(standbys(&world, &source), before);
    assert_eq!(reason_of(&world, condition::READY), reason::GROUP_NOT_READY);
}

#[test]
fn a_lost_group_is_replaced_and_stopped_and_its_disks_stay() {
    let mut world = World::new(json!({}));
    world.fill(20);
    let lost = world.name(0);
    world.take_over(&lost);
    world.run(HOUR);
    assert_eq!(
        [world.got("StopGroup"), world.got("DeleteGroup")],
        [[lost.clone()], [lost]]
    );
    assert_eq!(
        (world.groups.len(), world.status().phase),
        (3, Some(Phase::Ready))
    );
    assert_eq!(reason_of(&world, condition::FAILOVER_READY), reason::AS_WISHED);
}

#[test]
fn a_lost_group_that_has_restarted_as_it_was_stopped_runs_again() {
    let mut world = World::new(json!({}));
    let lost = world.name(0);
    world.take_over(&lost);
    while world.got("StopGroup").is_empty() {
        world.run(START);
    }
    world.group(&lost).health = Health::Serves;
    world.run(HOUR);
    assert_eq!(world.got("DeleteGroup"), [""; 0]);
    let spec = &world.groups[&lost].object.spec;
    assert!(!spec.hibernated && spec.delete_protection);
}

#[test]
fn the_format_level_rises_only_after_the_last_group() {
    let mut world = World::new(json!({}));
    world.set_image("orion:8");
    world.run(DAY);
    let updated = Vec::from_iter(
        world
            .log
            .iter()
            .filter(|entry| entry.1 == "UpdateGroup")
            .map(|entry| entry.0),
    );
    assert_eq!(
        [updated[1] - updated[0], updated[2] - updated[1]],
        [START + 30 * MINUTE; 2]
    );
    assert!(world.groups.values().all(|group| group.level == 7));
    assert_eq!(
        reason_of(&world, condition::UPDATE_FINALIZED),
        reason::FORMAT_PENDING
    );
    assert_eq!(reason_of(&world, condition::READY), reason::AS_WISHED);
    world.run(2 * HOUR);
    assert!(world.groups.values().all(|group| group.level == 8));
    assert_eq!(world.status().phase, Some(Phase::Ready));

    world.change(json!({"template": {"spec": {"image": "orion:9", "update": {"finalize": "Manual"}}}}));
    world.run(3 * DAY);
    assert!(
        world
            .groups
            .values()
            .all(|group| group.level == 8 && group.image() == "orion:9")
    );
}

#[test]
fn a_group_that_is_added_during_an_upgrade_starts_from_the_stable_template() {
    let mut world = World::new(json!({}));
    world.set_image("orion:8");
    world.run(4 * HOUR);
    world.fill(41);
    world.reconcile();
    assert_eq!(images(&world), ["orion:7", "orion:8", "orion:8", "orion:8"]);
    world.run(HOUR);
    assert_eq!(images(&world), ["orion:8"; 4]);
    assert!(world.groups.values().all(|group| group.level == 7));
}

#[test]
fn a_halted_roll_stops_the_rollout_and_can_be_taken_back() {
    let mut world = World::new(json!({}));
    world.set_image(BAD_IMAGE);
    world.run(DAY);
    assert_eq!(images(&world), ["orion:7", "orion:7", BAD_IMAGE]);
    assert_eq!(reason_of(&world, "Stalled"), reason::ROLL_HALTED);
    world.set_image("orion:7");
    world.run(2 * START);
    assert_eq!(
        (images(&world), world.status().phase),
        (vec!["orion:7"; 3], Some(Phase::Ready))
    );
}

#[test]
fn a_group_that_is_lost_with_a_new_template_halts_the_rollout() {
    let mut world = World::new(json!({}));
    world.fill(10);
    world.set_image("orion:8");
    world.run(START);
    let first = world.got("UpdateGroup").remove(0);
    world.take_over(&first);
    world.run(DAY);
    assert_eq!(world.got("DeleteGroup"), [first], "the halt outlasts its object");
    assert_eq!(images(&world), ["orion:7"; 3]);
    assert_eq!(reason_of(&world, "Stalled"), reason::ROLL_HALTED);
    world.set_image("orion:9");
    world.run(DAY);
    assert_eq!(images(&world), ["orion:9"; 3]);
}

#[test]
fn a_failing_group_stops_the_rollout() {
    let mut world = World::new(json!({}));
    let failing = world.name(2);
    world.group(&failing).health = Health::Silent;
    world.set_image("orion:8");
    world.run(DAY);
    assert_eq!(images(&world), ["orion:7"; 3]);
    assert!(
        message(&world).contains(&format!("{failing} is not Ready")),
        "{}",
        message(&world)
    );
}

#[test]
fn the_mode_plan_changes_nothing_and_says_what_it_would_do() {
    let mut world = World::new(json!({}));
    let decided = world.log.len();
    world.change(json!({"mode": "Plan"}));
    world.fill(45);
    world.set_image("orion:8");
    let observed = world.observed();
    let notices = world.plan_of(&observed).notices(&observed);
    assert_eq!(
        Vec::from_iter(notices.iter().map(|notice| &notice.reason)),
        ["Planned"; 2]
    );
    world.run(DAY);
    assert_eq!(world.log.len(), decided);
    let actions = world.status().plan.iter().map(|step| step.action.as_str());
    assert_eq!(Vec::from_iter(actions), ["UpdateGroup", "AddGroup"]);
    let observed = world.observed();
    assert_eq!(world.plan_of(&observed).notices(&observed), []);
}

#[test]
fn a_fleet_that_is_created_again_adopts_its_groups_and_keeps_their_image() {
    let mut world = World::new(json!({}));
    let decided = world.log.len();
    world.fleet.status = None;
    world.fleet.metadata.uid = Some("another".into());
    let mut observed = world.observed();
    observed.default_image = "orion:8".into();
    assert_eq!(world.plan_of(&observed).decisions, []);
    world.fill(41);
    world.run(HOUR);
    assert_eq!(world.log[decided].1, "AddGroup");
    assert_eq!(images(&world), ["orion:7"; 4]);
}

#[test]
fn a_database_that_moves_counts_once() {
    let mut world = World::new(json!({}));
    world.fill(45);
    let mut observed = world.observed();
    let adds = |observed: &_| {
        world
            .plan_of(observed)
            .decisions
            .iter()
            .any(|decision| decision.action == "AddGroup")
    };
    assert!(adds(&observed));
    for report in &mut observed.described.as_mut().expect("reports").groups {
        report.moving = 20;
    }
    assert!(!adds(&observed));
}
