//! The rounds of this binary in the simulation.

use crate::simulation::{self, Hunt, Round};
use orion_core::injected_bug::InjectedBug;
use orion_testkit::{seed, tier};

const CHAOS: Round = Round {
    name: "chaos",
    test: "chaos::the_checkers_pass_under_random_faults",
};

const MEMBERS: Round = Round {
    name: "members",
    test: "membership_chaos::histories_are_linearizable_while_members_change_under_faults",
};

#[test]
fn simulated_seeds_pass() {
    // A round of chaos costs as much as ten of the other.
    let rounds: &[Round] = tier::pick(&[MEMBERS], &[CHAOS, MEMBERS]);
    simulation::assert_pass(rounds, seed::of_rounds(tier::pick(1, 10)));
}

#[test]
#[ignore = "long"]
fn a_seed_always_gives_the_same_trace() {
    simulation::assert_deterministic(MEMBERS, 1);
}

#[test]
#[ignore = "long"]
fn the_simulation_finds_a_lease_that_never_ends() {
    let hunts = [Hunt {
        bug: InjectedBug::EndlessLease,
        round: MEMBERS,
        operations: "",
        symptom: "list ",
    }];
    simulation::assert_found(&hunts, 1..200);
}
