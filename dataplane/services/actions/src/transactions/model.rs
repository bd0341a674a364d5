//! A stateright model of one transaction over two databases, with timeouts at any moment, a coordinator that crashes
//! or pauses, and a takeover of each database.
//!
//! A change of leader keeps a database's log, so it is no step here. A takeover keeps only what the archive has. The
//! model copies the order of the steps in `mod.rs` and `participant.rs`, so change them together.

use stateright::{Checker, Model, Property};

const ATOMIC: &str = "no database commits while another has lost its part or has aborted";
const TRUTHFUL: &str = "the client's answer is what the databases do";
const NOT_BLOCKED: &str = "a prepared database can always go on by itself";

/// A rule that is broken on purpose, to show that the properties detect it.
#[derive(Clone, Copy, Debug, PartialEq)]
enum InjectedBug {
    VoteBeforeArchive,
    AbortWithoutDecision,
    CommitOverwrites,
    CleanUpBeforeArchive,
    ParticipantCleansUp,
    NoTimeout,
}

#[derive(Clone, Copy, Debug, Default, Hash, PartialEq, Eq)]
enum Part {
    #[default]
    Absent,
    Prepared,
    Resolved(bool),
}

#[derive(Clone, Copy, Debug, Default, Hash, PartialEq, Eq)]
struct Database {
    log: Part,
    archive: Part,
    was_asked: bool,
    has_voted: bool,
    is_settled: bool,
    /// The decision that its leader has read or was told, and has not logged yet.
    knows: Option<bool>,
    was_taken_over: bool,
}

#[derive(Clone, Debug, Default, Hash, PartialEq, Eq)]
struct State {
    databases: [Database; 2],
    decision: Option<bool>,
    /// What the coordinator tells its client.
    answer: Option<bool>,
    has_crashed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    Prepare(usize),
    Vote(usize),
    GiveUp,
    Decide,
    Finish(usize),
    Settle(usize),
    CleanUp,
    Crash,
    Archive(usize),
    Read(usize),
    TimeOut(usize),
    Resolve(usize),
    TakeOver(usize),
}

struct Protocol(Option<InjectedBug>);

impl Protocol {
    fn makes(&self, bug: InjectedBug) -> bool {
        self.0 == Some(bug)
    }

    fn steps(&self, state: &State) -> Vec<Step> {
        let all = |holds: fn(&Database) -> bool| state.databases.iter().all(holds);
        let (lives, collects) = (!state.has_crashed, !state.has_crashed && state.answer.is_none());
        let is_over = match self.makes(InjectedBug::ParticipantCleansUp) {
            true => state
                .databases
                .iter()
                .any(|it| matches!(it.archive, Part::Resolved(_))),
            false => lives && all(|it| it.is_settled),
        };
        let mut steps = vec![
            (Step::GiveUp, collects),
            (Step::Decide, collects && all(|it| it.has_voted)),
            (Step::CleanUp, is_over && state.decision.is_some()),
            (Step::Crash, lives),
        ];
        for (at, it) in state.databases.iter().enumerate() {
            let (waits, is_archived) = (it.log == Part::Prepared, it.archive == it.log);
            let settles = is_archived || self.makes(InjectedBug::CleanUpBeforeArchive);
            steps.extend([
                // A request can arrive after its coordinator has given up.
                (Step::Prepare(at), !it.was_asked),
                (
                    Step::Vote(at),
                    collects && waits && (is_archived || self.makes(InjectedBug::VoteBeforeArchive)),
                ),
                (Step::Finish(at), lives && waits && state.answer.is_some()),
                (
                    Step::Settle(at),
                    lives && state.answer.is_some() && it.has_voted && !waits && settles,
                ),
                (Step::Archive(at), !is_archived),
                (Step::Read(at), waits && state.decision.is_some()),
                (Step::TimeOut(at), waits && !self.makes(InjectedBug::NoTimeout)),
                (Step::Resolve(at), waits && it.knows.is_some()),
                (Step::TakeOver(at), !it.was_taken_over),
            ]);
        }
        steps
            .into_iter()
            .filter_map(|(step, can)| can.then_some(step))
            .collect()
    }
}

impl Model for Protocol {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Step>) {
        actions.extend(self.steps(state));
    }

    fn next_state(&self, state: &State, step: Step) -> Option<State> {
        let mut state = state.clone();
        let State {
            databases,
            decision,
            answer,
            has_crashed,
        } = &mut state;
        match step {
            Step::Prepare(at) => (databases[at].log, databases[at].was_asked) = (Part::Prepared, true),
            Step::Vote(at) => databases[at].has_voted = true,
            Step::GiveUp => *answer = Some(false),
            Step::Decide if self.makes(InjectedBug::CommitOverwrites) => {
                *answer = Some(*decision.insert(true))
            }
            Step::Decide => *answer = Some(*decision.get_or_insert(true)),
            Step::Finish(at) => databases[at].knows = *answer,
            Step::Settle(at) => databases[at].is_settled = true,
            Step::CleanUp => *decision = None,
            Step::Crash => *has_crashed = true,
            Step::Archive(at) => databases[at].archive = databases[at].log,
            Step::Read(at) => databases[at].knows = *decision,
            Step::TimeOut(at) if self.makes(InjectedBug::AbortWithoutDecision) => {
                databases[at].knows = Some(false)
            }
            Step::TimeOut(at) => databases[at].knows = Some(*decision.get_or_insert(false)),
            Step::Resolve(at) => databases[at].log = Part::Resolved(databases[at].knows.take()?),
            Step::TakeOver(at) => {
                let it = &mut databases[at];
                (it.log, it.knows, it.was_taken_over) = (it.archive, None, true);
            }
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Protocol>> {
        fn has(state: &State, part: Part) -> bool {
            state.databases.iter().any(|it| it.log == part)
        }
        fn has_none(state: &State) -> bool {
            has(state, Part::Absent) || has(state, Part::Resolved(false))
        }
        vec![
            Property::always(ATOMIC, |_, state| {
                !(has(state, Part::Resolved(true)) && has_none(state))
            }),
            Property::always(TRUTHFUL, |_, state: &State| match state.answer {
                Some(true) => !has_none(state),
                Some(false) => !has(state, Part::Resolved(true)),
                None => true,
            }),
            Property::always(NOT_BLOCKED, |protocol: &Protocol, state: &State| {
                let steps = protocol.steps(state);
                let goes_on = |at| steps.contains(&Step::Read(at)) || steps.contains(&Step::TimeOut(at));
                (0..2).all(|at| state.databases[at].log != Part::Prepared || goes_on(at))
            }),
            Property::sometimes(
                "both commit after a crash and two takeovers",
                |_, state: &State| {
                    state.has_crashed
                        && state
                            .databases
                            .iter()
                            .all(|it| it.was_taken_over && it.log == Part::Resolved(true))
                },
            ),
            Property::sometimes("a decision is deleted", |_, state: &State| {
                state.answer == Some(true) && state.decision.is_none()
            }),
        ]
    }
}

#[test]
fn a_transaction_is_atomic_through_crashes_timeouts_and_takeovers() {
    Protocol(None).checker().spawn_bfs().join().assert_properties();
}

#[test]
fn each_rule_of_a_transaction_is_needed() {
    for (bug, property) in [
        (InjectedBug::VoteBeforeArchive, ATOMIC),
        (InjectedBug::AbortWithoutDecision, ATOMIC),
        (InjectedBug::CommitOverwrites, TRUTHFUL),
        (InjectedBug::CleanUpBeforeArchive, ATOMIC),
        (InjectedBug::ParticipantCleansUp, TRUTHFUL),
        (InjectedBug::NoTimeout, NOT_BLOCKED),
    ] {
        let checked = Protocol(Some(bug)).checker().spawn_bfs().join();
        assert!(
            checked.discovery(property).is_some(),
            "in spite of {bug:?}, {property}"
        );
    }
}
