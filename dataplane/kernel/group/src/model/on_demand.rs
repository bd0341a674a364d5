//! A stateright model of the claims of a takeover on demand, from the end of the lease on. The taker may be
//! lost half-way, and its heir then takes it over.
//!
//! Databases are claimed in any order. The source may still add checkpoints to their bases, because the lease
//! stops only its acknowledgements. A lost taker may still run, but its archive is sealed. A claim that it
//! wins after the heir's replay is in that archive, so its next incarnation gets the database.

use stateright::{Checker, Model, Property};

const TAKER: usize = 0;
const HEIR: usize = 1;

const SAME_PAGES: &str = "all attempts clone a database from the same checkpoint";
const ONE_SERVES: &str = "only one group wins a database from the source";
const NONE_LEFT: &str =
    "once a lost taker has claimed a database, the heir continues, and the archive has the claim";

/// A rule that is broken on purpose, to show that the properties detect it.
#[derive(Clone, Copy, Debug, PartialEq)]
enum InjectedBug {
    OwnCheckpoint,
    UnconditionalClaim,
    ClaimBeforeArchived,
    HeirForgetsTheWork,
}

struct OnDemand(Option<InjectedBug>);

#[derive(Clone, Debug, Default, Hash, PartialEq, Eq)]
struct State {
    databases: [Database; 2],
    /// Whether the taker's archive has the takeover's record.
    is_archived: bool,
    /// Whether the heir has sealed that archive, and replayed it.
    is_taker_lost: bool,
    heir_continues: bool,
}

#[derive(Clone, Copy, Debug, Default, Hash, PartialEq, Eq)]
struct Database {
    /// The newest checkpoint in the source's base.
    newest: u8,
    /// The checkpoint in the mailbox.
    start: Option<u8>,
    /// The checkpoint that the next epoch's base was cloned from.
    cloned: Option<u8>,
    is_mixed: bool,
    /// The winner of the next epoch.
    owner: Option<usize>,
    /// Whether the heir has taken it over from the taker.
    is_inherited: bool,
    claims: [Claim; 2],
}

/// How far one group is with one database.
#[derive(Clone, Copy, Debug, Default, Hash, PartialEq, Eq)]
enum Claim {
    #[default]
    Waiting,
    Chosen(u8),
    Fixed(u8),
    Logged,
    Archived,
    Served,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    Flush(usize),
    /// The next step of a group for a database.
    Advance(usize, usize),
    /// The group's leader changes, and loses what is not in the log.
    Elect(usize),
    Archive(usize),
    LoseTaker,
}

impl OnDemand {
    fn makes(&self, bug: InjectedBug) -> bool {
        self.0 == Some(bug)
    }

    fn advance(&self, database: &mut Database, group: usize) -> Option<()> {
        let may_claim_early = self.makes(InjectedBug::ClaimBeforeArchived);
        database.claims[group] = match database.claims[group] {
            Claim::Waiting if database.owner.is_none() => Claim::Chosen(database.newest),
            Claim::Chosen(own) if self.makes(InjectedBug::OwnCheckpoint) => Claim::Fixed(own),
            Claim::Chosen(own) => Claim::Fixed(*database.start.get_or_insert(own)),
            Claim::Fixed(start) => {
                database.is_mixed |= *database.cloned.get_or_insert(start) != start;
                Claim::Logged
            }
            Claim::Logged if !may_claim_early => return None,
            Claim::Logged => {
                database.owner.get_or_insert(group);
                Claim::Logged
            }
            Claim::Archived => {
                let has_won = *database.owner.get_or_insert(group) == group;
                (has_won || self.makes(InjectedBug::UnconditionalClaim)).then_some(Claim::Served)?
            }
            Claim::Waiting | Claim::Served => return None,
        };
        Some(())
    }
}

impl Model for OnDemand {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, state: &State, steps: &mut Vec<Step>) {
        steps.extend([Step::Flush(0), Step::Flush(1)]);
        if !state.is_taker_lost {
            steps.extend([Step::LoseTaker, Step::Archive(TAKER)]);
        }
        steps.extend(state.heir_continues.then_some(Step::Archive(HEIR)));
        for group in [TAKER].into_iter().chain(state.heir_continues.then_some(HEIR)) {
            steps.extend([
                Step::Elect(group),
                Step::Advance(group, 0),
                Step::Advance(group, 1),
            ]);
        }
    }

    fn next_state(&self, before: &State, step: Step) -> Option<State> {
        let mut state = before.clone();
        match step {
            Step::Flush(number) => state.databases[number].newest = 1,
            Step::Advance(group, number) => self.advance(&mut state.databases[number], group)?,
            Step::Elect(group) => {
                let claims = state.databases.iter_mut().map(|it| &mut it.claims[group]);
                let unlogged = claims.filter(|it| matches!(it, Claim::Chosen(_) | Claim::Fixed(_)));
                unlogged.for_each(|claim| *claim = Claim::Waiting);
            }
            Step::Archive(group) => {
                state.is_archived = true;
                let claims = state.databases.iter_mut().map(|it| &mut it.claims[group]);
                claims
                    .filter(|it| **it == Claim::Logged)
                    .for_each(|claim| *claim = Claim::Archived);
            }
            Step::LoseTaker => {
                state.is_taker_lost = true;
                state.heir_continues = state.is_archived && !self.makes(InjectedBug::HeirForgetsTheWork);
                for database in &mut state.databases {
                    let is_known = matches!(database.claims[TAKER], Claim::Archived | Claim::Served);
                    database.is_inherited = is_known && database.owner == Some(TAKER);
                }
            }
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<OnDemand>> {
        vec![
            Property::always(SAME_PAGES, |_, state: &State| {
                state.databases.iter().all(|it| !it.is_mixed)
            }),
            Property::always(ONE_SERVES, |_, state: &State| {
                state.databases.iter().all(|it| it.claims != [Claim::Served; 2])
            }),
            Property::always(NONE_LEFT, |_, state: &State| {
                let has_begun = state.databases.iter().any(|it| it.owner == Some(TAKER));
                let is_known = |it: &Database| it.owner != Some(TAKER) || it.claims[TAKER] == Claim::Served;
                !(state.is_taker_lost && has_begun)
                    || (state.heir_continues && state.databases.iter().all(is_known))
            }),
            Property::sometimes(
                "a database is served before another is touched",
                |_, state: &State| {
                    state.databases.map(|it| it.claims[TAKER]) == [Claim::Waiting, Claim::Served]
                },
            ),
            Property::sometimes(
                "the heir ends a takeover that was half done",
                |_, state: &State| {
                    state.databases[0].is_inherited && state.databases[1].claims[HEIR] == Claim::Served
                },
            ),
        ]
    }
}

#[test]
fn claims_on_demand_outlast_a_taker_that_dies_half_way() {
    OnDemand(None).checker().spawn_bfs().join().assert_properties();
}

#[test]
fn each_rule_of_a_claim_on_demand_is_needed() {
    for (bug, property) in [
        (InjectedBug::OwnCheckpoint, SAME_PAGES),
        (InjectedBug::UnconditionalClaim, ONE_SERVES),
        (InjectedBug::ClaimBeforeArchived, NONE_LEFT),
        (InjectedBug::HeirForgetsTheWork, NONE_LEFT),
    ] {
        let checked = OnDemand(Some(bug)).checker().spawn_bfs().join();
        assert!(
            checked.discovery(property).is_some(),
            "in spite of {bug:?}, {property}"
        );
    }
}
