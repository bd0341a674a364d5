//! A stateright model of the lease, the seal and the claims of a takeover (`takeover/mod.rs` in
//! `orion-placement`), with a living source and two takers that may crash.
//!
//! One taker is automatic. The other is a person's forced promotion, which does not wait for silence. The
//! source may turn automatic failover off at any time. The pages and clock drift are in the parent model.

use stateright::{Checker, Model, Property};

/// The lease's length, in ticks.
const LEASE: u8 = 2;

const AUTOMATIC: usize = 0;
const TAKERS: [usize; 2] = [AUTOMATIC, 1];
const DATABASES: [usize; 2] = [0, 1];

const ONE_SERVES: &str = "no database is claimed while a source with automatic failover serves";
const LIVING_STAYS: &str = "automatic failover seals no archive whose group serves";
const ONE_TAKER: &str = "one taker claims all databases";

/// A rule that is broken on purpose, to show that the properties detect it.
#[derive(Clone, Copy, Debug, PartialEq)]
enum InjectedBug {
    UnconditionalSeal,
    NoWaitAfterSeal,
    OffBeforeArchived,
    LoserGoesOn,
    GrowthOverlooked,
}

struct Failover(Option<InjectedBug>);

#[derive(Clone, Debug, Default, Hash, PartialEq, Eq)]
struct State {
    /// The source has applied the entry that turns automatic failover off.
    is_off: bool,
    /// The archive has that entry, and the source knows that.
    is_off_archived: bool,
    is_off_confirmed: bool,
    /// The ticks for which the source's lease still holds.
    held: u8,
    put: Option<Put>,
    sealed_by: Option<usize>,
    /// Whether the source served at the moment of an automatic seal.
    was_sealed_alive: bool,
    taken_by: Option<usize>,
    owners: [Option<usize>; 2],
    takers: [Taker; 2],
}

/// A write to the archive that is in flight, or whose reply is.
#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq)]
struct Put {
    /// The ticks that are left of the lease that it would grant.
    grants: u8,
    turns_off: bool,
    is_stored: bool,
}

#[derive(Clone, Copy, Debug, Default, Hash, PartialEq, Eq)]
struct Taker {
    phase: Phase,
    /// Whether it has read the archive's present end.
    is_current: bool,
    /// The settings in what it has read.
    sees_off: bool,
    /// The ticks since it last saw the archive grow.
    silence: u8,
}

#[derive(Clone, Copy, Debug, Default, Hash, PartialEq, Eq)]
enum Phase {
    #[default]
    Watching,
    Sealed,
    Claiming,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    Tick,
    TurnOff,
    Send,
    Store,
    Reply,
    LoseReply,
    Read(usize),
    Seal(usize),
    Take(usize),
    Claim(usize, usize),
    Crash(usize),
}

impl Failover {
    fn makes(&self, bug: InjectedBug) -> bool {
        self.0 == Some(bug)
    }

    fn serves(&self, state: &State) -> bool {
        match state.is_off {
            true => state.is_off_confirmed || self.makes(InjectedBug::OffBeforeArchived),
            false => state.held > 0,
        }
    }

    fn source_step(state: &mut State, step: Step) -> Option<()> {
        match (step, &mut state.put) {
            (Step::TurnOff, _) => state.is_off = true,
            (Step::Send, put @ None) => {
                *put = Some(Put {
                    grants: LEASE,
                    turns_off: state.is_off,
                    is_stored: false,
                });
            }
            (Step::Store, Some(put)) if !put.is_stored && state.sealed_by.is_none() => {
                put.is_stored = true;
                state.is_off_archived |= put.turns_off;
                state.takers.iter_mut().for_each(|taker| taker.is_current = false);
            }
            (Step::Reply, Some(put)) if put.is_stored => {
                state.held = put.grants;
                state.is_off_confirmed |= put.turns_off;
                state.put = None;
            }
            (Step::LoseReply, Some(_)) => state.put = None,
            _ => return None,
        }
        Some(())
    }

    fn seal(&self, state: &mut State, number: usize) -> Option<()> {
        let taker = state.takers[number];
        let is_due = number != AUTOMATIC || (!taker.sees_off && taker.silence >= LEASE);
        // The seal goes to the end that the taker has read, where any newer object is.
        let is_free = taker.is_current || self.makes(InjectedBug::UnconditionalSeal);
        (taker.phase == Phase::Watching && is_due && is_free).then_some(())?;
        state.was_sealed_alive |= number == AUTOMATIC && state.sealed_by.is_none() && self.serves(state);
        state.sealed_by.get_or_insert(number);
        state.takers[number].phase = Phase::Sealed;
        Some(())
    }

    fn claim(&self, state: &mut State, number: usize, database: usize) -> Option<()> {
        let taker = state.takers[number];
        let has_waited = taker.sees_off || taker.silence >= LEASE || self.makes(InjectedBug::NoWaitAfterSeal);
        (taker.phase == Phase::Claiming && taker.is_current && has_waited).then_some(())?;
        state.owners[database].get_or_insert(number);
        Some(())
    }
}

impl Model for Failover {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, _: &State, steps: &mut Vec<Step>) {
        steps.extend([
            Step::Tick,
            Step::TurnOff,
            Step::Send,
            Step::Store,
            Step::Reply,
            Step::LoseReply,
        ]);
        for taker in TAKERS {
            steps.extend([Step::Read, Step::Seal, Step::Take, Step::Crash].map(|step| step(taker)));
            steps.extend(DATABASES.map(|database| Step::Claim(taker, database)));
        }
    }

    fn next_state(&self, before: &State, step: Step) -> Option<State> {
        let mut state = before.clone();
        match step {
            Step::Tick => {
                for left in state
                    .put
                    .iter_mut()
                    .map(|put| &mut put.grants)
                    .chain([&mut state.held])
                {
                    *left = left.saturating_sub(1);
                }
                for taker in &mut state.takers {
                    taker.silence = LEASE.min(taker.silence + 1);
                }
            }
            Step::Read(number) => {
                let taker = &mut state.takers[number];
                if !taker.is_current && !self.makes(InjectedBug::GrowthOverlooked) {
                    taker.silence = 0;
                }
                (taker.is_current, taker.sees_off) = (true, state.is_off_archived);
            }
            Step::Crash(number) => state.takers[number].is_current = false,
            Step::Seal(number) => self.seal(&mut state, number)?,
            Step::Take(number) => {
                (state.takers[number].phase == Phase::Sealed).then_some(())?;
                if *state.taken_by.get_or_insert(number) == number || self.makes(InjectedBug::LoserGoesOn) {
                    state.takers[number].phase = Phase::Claiming;
                }
            }
            Step::Claim(number, database) => self.claim(&mut state, number, database)?,
            _ => Failover::source_step(&mut state, step)?,
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Failover>> {
        vec![
            Property::always(ONE_SERVES, |model: &Failover, state: &State| {
                // Without automatic failover, only the person who promotes can know that the source is dead.
                state.owners == [None; 2] || state.is_off_archived || !model.serves(state)
            }),
            Property::always(LIVING_STAYS, |_, state: &State| !state.was_sealed_alive),
            Property::always(ONE_TAKER, |_, state: &State| match state.owners {
                [Some(one), Some(other)] => one == other,
                _ => true,
            }),
            Property::sometimes("automatic failover completes", |_, state: &State| {
                state.owners == [Some(AUTOMATIC); 2]
            }),
            Property::sometimes(
                "a source that holds its lease is sealed by force",
                |_, state: &State| state.sealed_by.is_some() && state.held > 0,
            ),
        ]
    }
}

#[test]
fn competing_takers_and_a_living_source_leave_one_owner_at_a_time() {
    Failover(None).checker().spawn_bfs().join().assert_properties();
}

#[test]
fn each_rule_of_a_takeover_is_needed() {
    for (bug, property) in [
        (InjectedBug::UnconditionalSeal, LIVING_STAYS),
        (InjectedBug::NoWaitAfterSeal, ONE_SERVES),
        (InjectedBug::OffBeforeArchived, ONE_SERVES),
        (InjectedBug::LoserGoesOn, ONE_TAKER),
        (InjectedBug::GrowthOverlooked, ONE_SERVES),
    ] {
        let checked = Failover(Some(bug)).checker().spawn_bfs().join();
        assert!(
            checked.discovery(property).is_some(),
            "in spite of {bug:?}, {property}"
        );
    }
}
