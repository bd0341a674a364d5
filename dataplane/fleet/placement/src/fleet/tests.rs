//! Tests of the placer and the rebalancer, and a simulation of a large fleet.

#![allow(clippy::print_stdout, reason = "the figures of a simulation")]

use super::growth::{full_in_days, record};
use super::rebalancer::{NO_RETURN_MS, REST_MS, offer, plan, waiting};
use orion_api::DatabaseId;
use orion_api::admin::{DatabaseLoad, FleetGroup, PlacementCause, Rebalance, place};
use orion_testkit::{seed, tier};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

const HOUR_MS: u64 = 3_600_000;

fn group(number: usize, databases: u64) -> FleetGroup {
    FleetGroup {
        durability: Default::default(),
        name: format!("g{number}").parse().expect("a name"),
        incarnation: 1,
        url: String::new(),
        reported_at_ms: 1,
        region: None,
        rebalance: Rebalance::Auto,
        format_level: 6,
        requires_tokens: false,
        token_keys: Vec::new(),
        uses_tls: false,
        closed: None,
        unsettled: None,
        databases,
        databases_max: 100_000,
        size_bytes: 0,
        capacity_bytes: None,
        pinned: 0,
        dropped: 0,
        requests_per_second: 0.0,
        load: 0.0,
        cores: 8.0,
        earlier: Vec::new(),
        earlier_bytes: Vec::new(),
        weekly_peaks: Vec::new(),
        moving: 0,
        moved_at_ms: 0,
        movable: Vec::new(),
    }
}

fn database(number: usize, load: f64, size_bytes: u64) -> DatabaseLoad {
    DatabaseLoad {
        id: DatabaseId::from_bytes((number as u128).to_be_bytes()),
        name: format!("db{number}").parse().expect("a name"),
        load,
        size_bytes,
        came_from: None,
    }
}

#[test]
fn a_burst_of_creates_avoids_the_worst_group_and_spreads_over_the_others() {
    let mut groups = [90_000, 10, 20, 30, 100_000, 0].map(|databases| group(databases as usize, databases));
    groups[5].closed = Some("it is being drained".to_owned());
    let mut rng = SmallRng::seed_from_u64(1);
    let chosen = (0..200).map(|_| place(&groups, None, rng.random()).expect("a group").databases);
    assert_eq!(
        Vec::from_iter(std::collections::BTreeSet::from_iter(chosen)),
        [10, 20, 30]
    );

    groups[0].region = Some("eu".to_owned());
    assert_eq!(place(&groups, Some("eu"), rng.random()), Ok(&groups[0]));
    assert!(place(&groups, Some("us"), rng.random()).is_err_and(|why| why.contains("\"us\"")));
    let why = place(&groups[4..], None, rng.random()).expect_err("no room");
    assert!(
        why.contains("limits.databases") && why.contains("drained"),
        "{why}"
    );
}

#[test]
fn the_fleet_is_full_when_its_growth_has_used_its_room() {
    let mut groups = [group(0, 60_000), group(1, 90_000)];
    assert_eq!(full_in_days(&groups), None);
    // In one day, 20,000 databases were moved and 10,000 were created.
    for (group, before) in groups.iter_mut().zip([80_000, 60_000]) {
        (group.reported_at_ms, group.earlier) = (24 * HOUR_MS, vec![(0, before)]);
    }
    assert_eq!(full_in_days(&groups), Some(5.0));
}

/// Reports every hour for so many days, with the figures that `change` sets for that hour.
fn after_days(days: u64, change: impl Fn(&mut FleetGroup, u64)) -> FleetGroup {
    let mut last = None;
    for hour in 0..=24 * days {
        let mut report = group(0, 10);
        report.reported_at_ms = hour * HOUR_MS;
        change(&mut report, hour);
        record(&mut report, last);
        last = Some(report);
    }
    last.expect("a report")
}

#[test]
fn the_forecast_counts_bytes_if_all_groups_have_a_capacity() {
    let mut growing = after_days(10, |report, hour| report.size_bytes = hour * 1000);
    assert_eq!(full_in_days(std::slice::from_ref(&growing)), None);
    growing.capacity_bytes = Some(15 * 24_000);
    let days = full_in_days(std::slice::from_ref(&growing)).expect("it grows");
    assert!((days - 5.0).abs() < 1e-6, "{days}");
    assert_eq!(full_in_days(&[growing, group(1, 0)]), None);
}

#[test]
fn the_forecast_follows_the_trend_of_the_load_and_not_its_rhythm() {
    let is_busy = |hour: u64| hour % 24 >= 12 && hour / 24 % 7 < 5;
    for days in 0..30 {
        let steady = after_days(days, |report, hour| {
            report.load = if is_busy(hour) { 6.0 } else { 0.5 }
        });
        assert_eq!(full_in_days(&[steady]), None, "after {days} days");
    }
    // Each week needs one more of the eight cores, and the fourth has needed four.
    let growing = after_days(27, |report, hour| {
        report.load = if is_busy(hour) {
            (1 + hour / 168) as f64
        } else {
            0.5
        };
    });
    assert_eq!(full_in_days(&[growing]), Some(28.0));
}

#[test]
fn the_placer_avoids_a_group_whose_few_databases_are_large() {
    let mut groups = [group(0, 10), group(1, 20_000)];
    groups[0].size_bytes = 100 << 30;
    assert_eq!(place(&groups, None, 0), Ok(&groups[0]));
    groups[0].capacity_bytes = Some(200 << 30);
    assert_eq!(place(&groups, None, 0), Ok(&groups[1]));
}

#[test]
fn a_new_group_of_a_large_fleet_gets_a_quarter_of_the_creates() {
    let groups = Vec::from_iter((0..100).map(|number| group(number, if number == 37 { 0 } else { 50_000 })));
    let mut rng = SmallRng::seed_from_u64(1);
    let is_new = |_: &u32| place(&groups, None, rng.random()) == Ok(&groups[37]);
    let count = (0..4000).filter(is_new).count();
    assert!((900..1100).contains(&count), "{count}");
}

#[test]
fn a_heavy_database_leaves_its_neighbours_once_and_within_its_region() {
    let mut groups = [group(0, 100), group(1, 100), group(2, 100)];
    (groups[0].load, groups[1].load, groups[2].region) = (7.0, 0.5, Some("eu".to_owned()));
    groups[0].movable = vec![database(0, 3.0, 0), database(1, 0.0, 0)];
    let moves = plan(&groups);
    let moves = Vec::from_iter(
        moves
            .iter()
            .map(|it| (it.database.as_str(), it.target_group.as_str(), it.cause)),
    );
    assert_eq!(moves, [("db0", "g1", PlacementCause::Heavy)]);

    // A move that only swaps the two groups' places does no good.
    groups[0].movable[0].load = 7.0;
    assert_eq!(plan(&groups), []);
    groups[0].movable[0] = DatabaseLoad {
        came_from: Some(groups[1].name.clone()),
        ..database(0, 3.0, 0)
    };
    assert_eq!(plan(&groups), []);
}

#[test]
fn moves_wait_for_a_fleet_that_is_healthy_and_has_reported() {
    type Change = fn(&mut FleetGroup);
    let changes: [(Change, &str); 5] = [
        (|it| it.reported_at_ms = 0, "stopped reporting"),
        (
            |it| it.unsettled = Some("is being upgraded".to_owned()),
            "upgraded",
        ),
        (|it| it.format_level = 7, "format level"),
        (|it| it.moving = 1, "is moving"),
        (|it| it.moved_at_ms = 1, "since the last move"),
    ];
    for (change, expected) in changes {
        let mut groups = [group(0, 1), group(1, 1)];
        assert_eq!(waiting(&groups, 4, 1), None);
        change(&mut groups[1]);
        assert!(
            waiting(&groups, 4, 1).is_some_and(|why| why.contains(expected)),
            "{expected}"
        );
    }
}

struct Simulated {
    load: f64,
    size_bytes: u64,
    is_pinned: bool,
    /// The group that the rebalancer has taken it from, and when.
    left: Option<(usize, u64)>,
}

struct Simulation {
    databases: Vec<Simulated>,
    /// The numbers of each group's databases.
    members: Vec<Vec<usize>>,
    reports: Vec<FleetGroup>,
    now_ms: u64,
    rng: SmallRng,
}

impl Simulation {
    /// Most databases are nearly idle and small. The last group has just joined, and is empty.
    fn new(seed: u64, databases: usize, groups: usize) -> Simulation {
        let mut simulation = Simulation {
            databases: Vec::new(),
            members: vec![Vec::new(); groups],
            reports: Vec::from_iter((0..groups).map(|number| group(number, 0))),
            now_ms: 0,
            rng: SmallRng::seed_from_u64(seed),
        };
        for number in 0..databases {
            let database = Simulated {
                load: simulation.skewed(2e-5, 3.0),
                size_bytes: simulation.skewed(1e6, 1e11) as u64,
                is_pinned: simulation.rng.random_ratio(1, 20),
                left: None,
            };
            let chosen =
                place(&simulation.reports[..groups - 1], None, simulation.rng.random()).expect("room");
            let group = Simulation::number_of(chosen.name.as_str());
            simulation.reports[group].databases += 1;
            simulation.members[group].push(number);
            simulation.databases.push(database);
        }
        simulation
    }

    fn number_of(name: &str) -> usize {
        name.trim_start_matches(char::is_alphabetic)
            .parse()
            .expect("a number")
    }

    /// A Pareto distribution.
    fn skewed(&mut self, least: f64, most: f64) -> f64 {
        (least / self.rng.random::<f64>().powf(0.95)).min(most)
    }

    fn report(&mut self, number: usize) {
        let (members, all) = (&self.members[number], &self.databases);
        let since = |member: usize, ms: u64| all[member].left.filter(|(_, at_ms)| self.now_ms - at_ms < ms);
        let movable = members
            .iter()
            .copied()
            .filter(|it| !all[*it].is_pinned && since(*it, REST_MS).is_none());
        let offered = offer(movable.collect(), |it| (all[*it].load, all[*it].size_bytes)).into_iter();
        self.reports[number] = FleetGroup {
            load: members.iter().map(|it| all[*it].load).sum(),
            size_bytes: members.iter().map(|it| all[*it].size_bytes).sum(),
            movable: Vec::from_iter(offered.map(|it| DatabaseLoad {
                came_from: since(it, NO_RETURN_MS).map(|(from, _)| group(from, 0).name),
                ..database(it, all[it].load, all[it].size_bytes)
            })),
            ..group(number, members.len() as u64)
        };
    }

    /// Carries out plans until there is none. Returns the number of moves.
    fn settle(&mut self) -> usize {
        (0..self.members.len()).for_each(|group| self.report(group));
        let mut count = 0;
        for _ in 0..2000 {
            let (moves, mut changed) = (plan(&self.reports), std::collections::BTreeSet::new());
            if moves.is_empty() {
                return count;
            }
            count += moves.len();
            for planned in moves {
                let [number, from, to] = [
                    planned.database.as_str(),
                    planned.source_group.as_str(),
                    planned.target_group.as_str(),
                ]
                .map(Simulation::number_of);
                let database = &mut self.databases[number];
                assert!(!database.is_pinned, "{planned:?}");
                let before = database.left.replace((from, self.now_ms));
                assert!(
                    before.is_none_or(|(group, _)| group != to),
                    "it moves back: {planned:?}"
                );
                let index = self.members[from].iter().position(|it| *it == number);
                self.members[from].swap_remove(index.expect("the source has it"));
                self.members[to].push(number);
                changed.extend([from, to]);
            }
            self.now_ms += 30_000;
            changed.into_iter().for_each(|group| self.report(group));
        }
        panic!("the fleet does not settle");
    }

    /// The highest value of a group, against the mean.
    fn peak(&self, of: fn(&FleetGroup) -> f64) -> f64 {
        let values = || self.reports.iter().map(of);
        values().fold(0.0, f64::max) / values().sum::<f64>() * self.reports.len() as f64
    }
}

#[test]
fn a_large_fleet_settles_under_shifting_load_and_moves_nothing_back() {
    let (databases, groups) = tier::pick((40_000, 10), (1_000_000, 50));
    for seed in seed::of_rounds(1) {
        let mut simulation = Simulation::new(seed, databases, groups);
        let moves = simulation.settle();
        let newest = simulation.reports[groups - 1].databases as f64 / (databases / groups) as f64;
        println!("{moves} moves have filled the new group to {newest:.2} of the mean");
        assert!(
            newest > 0.8 && moves < 2 * databases / groups,
            "{newest} after {moves} moves"
        );
        // Until then, no database of the new group may move.
        simulation.now_ms += REST_MS;
        for half_day in 0..10 {
            simulation.now_ms += 12 * HOUR_MS;
            // All load drifts, a few databases wake up or fall asleep, and the tenants of one group get busy.
            for number in 0..databases {
                simulation.databases[number].load = match simulation.rng.random_ratio(1, 10) {
                    true => simulation.skewed(2e-5, 3.0),
                    false => simulation.databases[number].load * simulation.rng.random_range(0.8..1.2),
                };
            }
            let busy = simulation.rng.random_range(0..groups);
            for _ in 0..40 {
                let member = simulation.rng.random_range(0..simulation.members[busy].len());
                simulation.databases[simulation.members[busy][member]].load += 0.2;
            }
            (0..groups).for_each(|group| simulation.report(group));
            let before = simulation.peak(|group| group.load);
            let (moves, after) = (simulation.settle(), simulation.peak(|group| group.load));
            println!(
                "half day {half_day}: {moves} moves lower the peak load from {before:.2} to {after:.2} of the mean"
            );
            assert!(
                after < before && moves < databases / 100,
                "{before} to {after} by {moves} moves"
            );
        }
    }
}
