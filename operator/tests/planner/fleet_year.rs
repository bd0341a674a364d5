//! A year of a Fleet, from 1,000 databases to a million and back, with bursts, lost groups and upgrades.

#![allow(clippy::print_stdout, reason = "the figures of a simulation")]

use crate::fleet_world::{BAD_IMAGE, DAY, HOUR, Health, START, World};
use orion_api::admin::place;
use orion_crds::fleet::Phase;
use orion_testkit::seed;
use rand::RngExt;
use rand::rngs::SmallRng;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// A lost group is taken over, a new group starts, and its standby loads.
const REPLACEMENT: u64 = 3 * START;

/// The days on which 30,000 tenants arrive within six hours, besides the others.
const BURSTS: [u64; 4] = [10, 70, 120, 165];

/// The days on which the image changes.
const IMAGES: [(u64, &str); 5] = [
    (45, "orion:8"),
    (120, "orion:9"),
    (200, BAD_IMAGE),
    (201, "orion:9"),
    (280, "orion:10"),
];

fn wanted(elapsed_ms: u64) -> u64 {
    let days = elapsed_ms as f64 / DAY as f64;
    let bursts: f64 = (BURSTS.iter())
        .map(|day| 30_000.0 * ((days - *day as f64) * 4.0).clamp(0.0, 1.0))
        .sum();
    let rise = 879_000.0 * (days / 170.0).min(1.0).powi(2) + bursts;
    (1000.0 + rise * ((330.0 - days) / 140.0).clamp(0.0, 1.0)) as u64
}

/// Creates databases where the real placer puts them, or drops a share of each group's.
fn follow_demand(world: &mut World, wanted: u64, rng: &mut SmallRng) {
    let present: u64 = world.groups.values().map(|group| group.databases).sum();
    let mut reports = world.reports();
    let mut missing = wanted.saturating_sub(present);
    let part = missing.div_ceil(20);
    while missing > 0 {
        let name = place(&reports, None, rng.random())
            .expect("a group has room")
            .name
            .clone();
        let count = part.min(missing);
        missing -= count;
        world.group(name.as_str()).databases += count;
        let chosen = reports.iter_mut().filter(|report| report.name == name);
        chosen.for_each(|report| report.databases += count);
    }
    let purged_ms = world.now_ms + 7 * DAY;
    for group in world
        .groups
        .values_mut()
        .filter(|group| group.health == Health::Serves)
    {
        let dropped = group.databases * present.saturating_sub(wanted) / present.max(1);
        group.databases -= dropped;
        if dropped > 0 {
            group.dropped_until_ms = purged_ms;
        }
    }
}

#[test]
fn a_year_of_growth_losses_and_upgrades() {
    let (mut rng, _) = seed::seeded(1);
    let mut world = World::new(json!({
        "template": {"spec": {"limits": {"databases": 100_000}}},
        "groups": {"min": 3, "max": 40}, "target": {"databases": 50_000}, "scaleDown": {"after": "24h"}
    }));
    let began_ms = world.now_ms;
    let mut images = IMAGES.into_iter().peekable();
    let mut next_loss_ms = began_ms + 20 * DAY;
    let mut losses = 0;
    let mut exposed_since = BTreeMap::new();
    let mut longest_exposure = 0;
    let mut most_groups = 0;
    let mut most_databases = 0;
    let mut is_quiet = false;
    while world.now_ms < began_ms + 365 * DAY {
        let elapsed_ms = world.now_ms - began_ms;
        let in_burst = BURSTS
            .iter()
            .any(|day| (day * DAY - 3 * HOUR..day * DAY + 6 * HOUR).contains(&elapsed_ms));
        world.pass(if is_quiet && !in_burst { 3 * HOUR } else { START });
        let demand = wanted(world.now_ms - began_ms);
        follow_demand(&mut world, demand, &mut rng);
        if let Some((_, image)) = images.next_if(|(day, _)| day * DAY <= elapsed_ms) {
            world.set_image(image);
        }
        let silent = world
            .groups
            .iter()
            .find(|(_, group)| group.health == Health::Silent);
        if let Some(name) = silent.map(|(name, _)| name.clone()) {
            world.take_over(&name);
            losses += 1;
            // Every second one has lost its disks too, and restarts empty.
            if losses % 2 == 0 {
                world.reconcile();
                world.group(&name).health = Health::Serves;
            }
        } else if world.now_ms >= next_loss_ms && exposed_since.is_empty() {
            let name = world.name(rng.random_range(0..world.groups.len()));
            if world.groups[&name].is_open() {
                world.group(&name).health = Health::Silent;
                next_loss_ms = world.now_ms + rng.random_range(10 * DAY..40 * DAY);
            }
        }
        // A loss during a rollout halts it, until a person changes the template.
        if world.status().halted_by.is_some() {
            world.change(
                json!({"template": {"spec": {"publicUrl": format!("https://v{losses}.example.com")}}}),
            );
        }
        let has_decided = world.reconcile();

        let day = elapsed_ms / DAY;
        let serving = Vec::from_iter(
            world
                .groups
                .iter()
                .filter(|(_, group)| group.health == Health::Serves),
        );
        let exposed = serving
            .iter()
            .filter(|(_, group)| group.databases > 0 && world.fresh_standbys(group).is_empty());
        let exposed = BTreeSet::from_iter(exposed.map(|(name, _)| (*name).clone()));
        exposed_since.retain(|name, _| exposed.contains(name));
        for name in exposed {
            let since_ms = *exposed_since.entry(name.clone()).or_insert(world.now_ms);
            longest_exposure = longest_exposure.max(world.now_ms + START - since_ms);
            assert!(
                longest_exposure <= REPLACEMENT,
                "day {day}: {name} has no standby: {:?}",
                world.status().message
            );
        }
        for (name, group) in &serving {
            assert!(
                group.databases <= group.limit(),
                "day {day}: {name} has {}",
                group.databases
            );
        }
        let levels = BTreeSet::from_iter(
            serving
                .iter()
                .map(|(_, group)| group.level)
                .filter(|level| *level > 0),
        );
        assert_eq!(
            levels.len(),
            1,
            "day {day}: databases cannot move between the levels {levels:?}"
        );
        assert!(
            serving
                .iter()
                .filter(|(_, group)| group.image() == BAD_IMAGE)
                .count()
                <= 1
        );
        most_groups = most_groups.max(serving.len());
        most_databases = most_databases.max(serving.iter().map(|(_, group)| group.databases).sum());
        let is_failing = world.groups.values().any(|group| group.health != Health::Serves);
        is_quiet = !has_decided && !world.is_busy() && !is_failing && exposed_since.is_empty();
    }

    let times = |action| {
        Vec::from_iter(
            world
                .log
                .iter()
                .filter(|entry| entry.1 == action)
                .map(|entry| entry.0),
        )
    };
    for retired_ms in times("RetireGroup") {
        let added = times("AddGroup")
            .into_iter()
            .find(|added_ms| added_ms.abs_diff(retired_ms) < DAY && *added_ms <= retired_ms);
        assert_eq!(added, None, "a group was removed within a day of an added one");
    }
    let [added, deleted, kept, changed] =
        ["AddGroup", "DeleteGroup", "KeepGroup", "ChangeStandbys"].map(|action| times(action).len());
    println!(
        "{most_databases} databases in {most_groups} groups; {added} added, {deleted} deleted, {losses} lost, {kept} \
         kept after all; {changed} changes of standbys; at most {} minutes without one",
        longest_exposure / 60_000
    );
    assert!(most_databases >= 1_000_000 && losses >= 8);
    assert!((20..=26).contains(&most_groups), "{most_groups}");
    assert_eq!(
        (world.groups.len(), world.status().phase),
        (3, Some(Phase::Ready))
    );
    assert!(
        world
            .groups
            .values()
            .all(|group| group.level == 10 && group.image() == "orion:10")
    );
}
