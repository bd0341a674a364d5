//! The rounds of this binary in the simulation.

use crate::simulation::{self, Hunt, Round};
use orion_core::injected_bug::InjectedBug;
use orion_testkit::{seed, tier};

const ROOT: Round = Round {
    name: "root",
    test: "mixed::mixed_operations_match_the_model",
};

const CLOUDS: Round = Round {
    name: "clouds",
    test: "mixed::writes_survive_each_loss_that_their_level_covers",
};

const TRANSFERS: Round = Round {
    name: "transfers",
    test: "actions::transfers::transfers_keep_their_sum_through_kills_moves_and_a_takeover",
};

const PARTITION: Round = Round {
    name: "partition",
    test: "partition::a_partitioned_source_and_its_successor_never_serve_at_the_same_time",
};

#[test]
fn simulated_seeds_pass() {
    simulation::assert_pass(
        &[ROOT, CLOUDS, TRANSFERS, PARTITION],
        seed::of_rounds(tier::pick(1, 10)),
    );
}

/// Another build has another schedule, but the same operations.
#[test]
#[ignore = "long"]
fn the_seeds_that_have_found_faults_pass() {
    simulation::assert_pass(
        &[ROOT],
        [
            12, 13, 14, 15, 16, 23, 26, 34, 1007, 1014, 1023, 2104, 3018, 5025, 6089, 6099, 6105, 6129, 6145,
            6178, 8007,
        ]
        .into_iter(),
    );
    simulation::assert_pass(&[CLOUDS], [2004, 3002].into_iter());
}

#[test]
#[ignore = "long"]
fn a_seed_of_the_mixed_test_always_gives_the_same_trace() {
    simulation::assert_deterministic(ROOT, 1);
    simulation::assert_deterministic(CLOUDS, 1);
}

#[test]
#[ignore = "long"]
fn the_simulation_finds_injected_bugs() {
    let hunt = |bug, round, operations, symptom| Hunt {
        symptom,
        bug,
        round,
        operations,
    };
    let hunts = [
        hunt(InjectedBug::TrustedListing, ROOT, "wrong-listings", "is corrupt"),
        hunt(InjectedBug::TrustedClock, ROOT, "clock", "the row of"),
        hunt(InjectedBug::SkippedCompensation, ROOT, "saga", "was not undone"),
        hunt(
            InjectedBug::UnsyncedLog,
            ROOT,
            "power-cut",
            "the histories forked",
        ),
        hunt(
            InjectedBug::EarlyRelease,
            CLOUDS,
            "lose-cloud,move-and-loss",
            "cannot be rescued",
        ),
    ];
    simulation::assert_found(&hunts, 1..40);
}
