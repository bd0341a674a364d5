//! A stateright model of large commits of one database by two leaders in a row.
//!
//! The former leader goes on running, and learns the fate of its entries only from the committed log. Its
//! successor may commit an entry that the former leader has taken for failed. A small commit may overtake a
//! large one.

use stateright::{Checker, Model, Property};

const HAS_ALL_PAGES: &str = "the database's base exists, and has every commit before its own";
const NO_FALSE_POINT: &str = "only the base of an applied commit is a restore point";
const NOTHING_LEFT: &str = "a base is either in use or has a marker";

/// A rule that is broken on purpose, to show that the properties detect it.
#[derive(Clone, Copy, Debug, PartialEq)]
enum InjectedBug {
    DeleteWithoutAbandoning,
    ApplyWithoutMarker,
    ApplyOnAnyVersion,
    ConfirmEarly,
    UnmarkBeforeDeleting,
}

struct LargeCommits(Option<InjectedBug>);

#[derive(Clone, Debug, Default, Hash, PartialEq, Eq)]
struct State {
    /// Only this leader's entries reach the log.
    leader: usize,
    /// The entries that are not yet committed.
    tail: Vec<Entry>,
    version: u8,
    /// The base that has the marker, and whether that is abandoned.
    marker: Option<(usize, bool)>,
    has_lost_a_commit: bool,
    has_small_commit: bool,
    /// Each leader makes one attempt, with its own base.
    attempts: [Attempt; 2],
}

#[derive(Clone, Copy, Debug, Default, Hash, PartialEq, Eq)]
struct Attempt {
    stage: Stage,
    builds_on: u8,
    has_base: bool,
    is_applied: bool,
    is_confirmed: bool,
}

#[derive(Clone, Copy, Debug, Default, Hash, PartialEq, Eq)]
enum Stage {
    #[default]
    Idle,
    Marking,
    Stored,
    Proposed,
}

#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq)]
enum Entry {
    Mark(usize),
    Abandon(usize),
    Unmark(usize),
    Large(usize),
    Small,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    /// The next step of a leader's own attempt.
    Advance(usize),
    /// The leader proposes an entry.
    Propose(Entry),
    Delete(usize),
    Confirm(usize),
    Apply,
    /// The second leader takes over, and has this many entries of the tail.
    Elect(usize),
}

impl LargeCommits {
    fn makes(&self, bug: InjectedBug) -> bool {
        self.0 == Some(bug)
    }

    fn advance(&self, state: &mut State, node: usize) -> Option<()> {
        let (leads, attempt) = (state.leader == node, &mut state.attempts[node]);
        attempt.stage = match attempt.stage {
            // The barrier empties the tail, and an earlier marker is removed first.
            Stage::Idle if leads && state.tail.is_empty() && state.marker.is_none() => {
                attempt.builds_on = state.version;
                state.tail.push(Entry::Mark(node));
                Stage::Marking
            }
            Stage::Marking if state.marker == Some((node, false)) => {
                attempt.has_base = true;
                Stage::Stored
            }
            Stage::Stored => {
                state.tail.extend(leads.then_some(Entry::Large(node)));
                Stage::Proposed
            }
            _ => return None,
        };
        Some(())
    }

    fn apply(&self, state: &mut State, entry: Entry) {
        match entry {
            Entry::Mark(base) => state.marker = state.marker.or(Some((base, false))),
            Entry::Abandon(base) if state.marker == Some((base, false)) => state.marker = Some((base, true)),
            Entry::Unmark(base) if state.marker == Some((base, true)) => state.marker = None,
            Entry::Small => state.version += 1,
            Entry::Large(base) => {
                let is_next = state.attempts[base].builds_on == state.version;
                let is_marked = state.marker == Some((base, false));
                if (is_next || self.makes(InjectedBug::ApplyOnAnyVersion))
                    && (is_marked || self.makes(InjectedBug::ApplyWithoutMarker))
                {
                    state.has_lost_a_commit |= !is_next;
                    state.attempts[base].is_applied = true;
                    (state.version, state.marker) = (state.version + 1, None);
                }
            }
            Entry::Abandon(_) | Entry::Unmark(_) => {}
        }
    }
}

impl Model for LargeCommits {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, state: &State, steps: &mut Vec<Step>) {
        steps.extend((!state.tail.is_empty()).then_some(Step::Apply));
        steps.extend((!state.has_small_commit).then_some(Step::Propose(Entry::Small)));
        steps.extend(
            (0..=state.tail.len())
                .filter(|_| state.leader == 0)
                .map(Step::Elect),
        );
        for (base, attempt) in state.attempts.iter().enumerate() {
            let (is_marked, is_abandoned) = (
                state.marker == Some((base, false)),
                state.marker == Some((base, true)),
            );
            let is_gone = !attempt.has_base || self.makes(InjectedBug::UnmarkBeforeDeleting);
            let has_failed = attempt.stage == Stage::Proposed && !attempt.is_applied;
            let may_delete = is_abandoned || (has_failed && self.makes(InjectedBug::DeleteWithoutAbandoning));
            let may_confirm = attempt.is_applied || (has_failed && self.makes(InjectedBug::ConfirmEarly));
            steps.push(Step::Advance(base));
            steps.extend(is_marked.then_some(Step::Propose(Entry::Abandon(base))));
            steps.extend((is_abandoned && is_gone).then_some(Step::Propose(Entry::Unmark(base))));
            steps.extend(may_delete.then_some(Step::Delete(base)));
            steps.extend(may_confirm.then_some(Step::Confirm(base)));
        }
    }

    fn next_state(&self, before: &State, step: Step) -> Option<State> {
        let mut state = before.clone();
        match step {
            Step::Advance(node) => self.advance(&mut state, node)?,
            Step::Propose(entry) if state.tail.contains(&entry) => return None,
            Step::Propose(entry) => {
                state.has_small_commit |= entry == Entry::Small;
                state.tail.push(entry);
            }
            Step::Delete(base) => state.attempts[base].has_base = false,
            Step::Confirm(base) => state.attempts[base].is_confirmed = true,
            Step::Apply => {
                let entry = state.tail.remove(0);
                self.apply(&mut state, entry);
            }
            Step::Elect(kept) => {
                state.tail.truncate(kept);
                state.leader = 1;
            }
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<LargeCommits>> {
        vec![
            Property::always(HAS_ALL_PAGES, |_, state: &State| {
                !state.has_lost_a_commit && state.attempts.iter().all(|it| it.has_base || !it.is_applied)
            }),
            Property::always(NO_FALSE_POINT, |_, state: &State| {
                state.attempts.iter().all(|it| it.is_applied || !it.is_confirmed)
            }),
            Property::always(NOTHING_LEFT, |_, state: &State| {
                let is_marked = |base| state.marker.is_some_and(|(marked, _)| marked == base);
                let mut attempts = state.attempts.iter().enumerate();
                attempts.all(|(base, it)| !it.has_base || it.is_applied || is_marked(base))
            }),
            Property::sometimes("both commits are applied", |_, state: &State| {
                state.attempts.iter().all(|it| it.is_applied)
            }),
            Property::sometimes(
                "the successor commits after it has deleted a base",
                |_, state: &State| {
                    let [first, second] = state.attempts;
                    first.stage == Stage::Proposed && !first.has_base && second.is_applied
                },
            ),
        ]
    }
}

#[test]
fn large_commits_of_two_leaders_lose_no_page() {
    LargeCommits(None)
        .checker()
        .spawn_bfs()
        .join()
        .assert_properties();
}

#[test]
fn each_rule_of_a_large_commit_is_needed() {
    for (bug, property) in [
        (InjectedBug::DeleteWithoutAbandoning, HAS_ALL_PAGES),
        (InjectedBug::ApplyWithoutMarker, HAS_ALL_PAGES),
        (InjectedBug::ApplyOnAnyVersion, HAS_ALL_PAGES),
        (InjectedBug::ConfirmEarly, NO_FALSE_POINT),
        (InjectedBug::UnmarkBeforeDeleting, NOTHING_LEFT),
    ] {
        let checked = LargeCommits(Some(bug)).checker().spawn_bfs().join();
        assert!(
            checked.discovery(property).is_some(),
            "in spite of {bug:?}, {property}"
        );
    }
}
