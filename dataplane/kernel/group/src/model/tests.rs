//! Checks the model exhaustively in several scopes, and shows that each rule is needed. All bounds at their
//! maximum would give too many states, so each scope is deep in only some parts.

use super::properties::{BASES_KEEP_UP, DROPS_LAST, ONE_SERVES, PAGES_ARE_RIGHT};
use super::{InjectedBug, Protocol, Scope};
use stateright::{Checker, HasDiscoveries, Model};

const TWO_LEADERS: Scope = Scope {
    elections: [3, 0],
    crashes: 1,
    commits: 2,
    opens: 3,
    checkpoints: 2,
    attempts: 0,
    drops: 0,
    strays: 0,
    is_leased: false,
};

const TWO_RECOVERIES: Scope = Scope {
    elections: [1, 1],
    crashes: 0,
    opens: 2,
    checkpoints: 1,
    attempts: 2,
    strays: 1,
    ..TWO_LEADERS
};

const FAILOVER: Scope = Scope {
    elections: [2, 1],
    commits: 1,
    attempts: 1,
    drops: 1,
    strays: 0,
    is_leased: true,
    ..TWO_RECOVERIES
};

fn check(scope: Scope) {
    let protocol = Protocol { scope, mistake: None };
    let checked = protocol.checker().threads(2).spawn_bfs().join();
    println!("{} states", checked.unique_state_count());
    checked.assert_properties();
}

#[test]
fn two_concurrent_leaders_lose_no_commit_and_name_no_wrong_page() {
    check(TWO_LEADERS);
}

#[test]
fn two_recoveries_of_a_group_that_still_runs_mix_no_pages() {
    check(TWO_RECOVERIES);
}

#[test]
fn a_failover_beside_an_election_and_a_drop_leaves_one_owner() {
    check(FAILOVER);
}

#[test]
#[ignore = "long"]
fn each_rule_is_needed() {
    for (mistake, scope, property) in [
        (InjectedBug::NoBarrier, TWO_LEADERS, BASES_KEEP_UP),
        (InjectedBug::BarrierBeforeOpening, TWO_LEADERS, BASES_KEEP_UP),
        (InjectedBug::NoFencing, TWO_LEADERS, BASES_KEEP_UP),
        (InjectedBug::AnyBaseVersion, TWO_LEADERS, PAGES_ARE_RIGHT),
        (InjectedBug::AnyCheckpoint, TWO_LEADERS, PAGES_ARE_RIGHT),
        (InjectedBug::AnyEpoch, TWO_RECOVERIES, BASES_KEEP_UP),
        (InjectedBug::PlanOfItsOwn, TWO_RECOVERIES, PAGES_ARE_RIGHT),
        (InjectedBug::NoCheckAfterOpening, TWO_RECOVERIES, BASES_KEEP_UP),
        (InjectedBug::OverwrittenOwner, FAILOVER, DROPS_LAST),
        (InjectedBug::LeaseFromTheAnswer, FAILOVER, ONE_SERVES),
        (InjectedBug::LeaseWithoutDrift, FAILOVER, ONE_SERVES),
        (InjectedBug::RenewalOverlooked, FAILOVER, ONE_SERVES),
    ] {
        let protocol = Protocol {
            scope,
            mistake: Some(mistake),
        };
        let broken = HasDiscoveries::AnyOf([property].into());
        let checked = protocol
            .checker()
            .threads(2)
            .finish_when(broken)
            .spawn_bfs()
            .join();
        let path = checked
            .discovery(property)
            .unwrap_or_else(|| panic!("in spite of {mistake:?}, {property}"));
        println!("{mistake:?}: {:?}", path.into_actions());
    }
}
