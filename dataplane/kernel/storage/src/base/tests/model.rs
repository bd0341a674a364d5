//! A stateright model of a parent, its branch and that branch's branch, which may all be in different groups.
//!
//! Each is cloned, cleaned up and purged by a leader of its own, at any time and at any speed. The leaders
//! share only the object store, and a purge may crash and start again after each step.

use stateright::{Checker, Model, Property};

const HAS_TABLES: &str = "a live branch has the tables of its ancestors";
const NOTHING_LEFT: &str = "no table stays after the last purge and sweep";

/// A rule that is broken on purpose, to show that the properties detect it.
#[derive(Clone, Copy, Debug, PartialEq)]
enum InjectedBug {
    DeleteWithoutClosing,
    DeleteInSpiteOfPins,
    CollectInSpiteOfPins,
    CloneIgnoresClosed,
    CloneTrustsNewestManifest,
    ReleaseBeforeClosing,
    NoMarker,
    NoRelease,
}

struct Family(Option<InjectedBug>);

/// The newest manifest of a base.
#[derive(Clone, Copy, Debug, Default, Hash, PartialEq, Eq)]
struct Manifest {
    number: u8,
    /// The checkpoint that the next base is cloned from.
    has_checkpoint: bool,
    is_closed: bool,
    /// By the index of the clone.
    pins: [bool; 3],
}

#[derive(Clone, Copy, Debug, Default, Hash, PartialEq, Eq)]
struct Base {
    stage: Stage,
    manifest: Option<Manifest>,
    has_older_manifests: bool,
    has_tables: bool,
    has_marker: bool,
}

#[derive(Clone, Copy, Debug, Default, Hash, PartialEq, Eq)]
enum Stage {
    #[default]
    Absent,
    /// The clone reads the manifest of this source, and then writes the next one with its pin.
    Reading(usize),
    Pinning(usize, Manifest),
    CheckingNewest,
    CheckingPinned,
    Live,
    Closing,
    Releasing,
    Deciding,
    Deleting,
    DeletingNewest,
    Done,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    Advance(usize),
    Crash(usize),
    DeleteCheckpoint(usize),
    Collect(usize),
}

type State = [Base; 3];

impl Base {
    fn live() -> Base {
        Base {
            stage: Stage::Live,
            manifest: Some(Manifest {
                has_checkpoint: true,
                ..Manifest::default()
            }),
            has_older_manifests: true,
            has_tables: true,
            has_marker: false,
        }
    }

    fn is_pinned(&self) -> bool {
        self.manifest.is_some_and(|it| it.pins.contains(&true))
    }

    /// A conditional write that is repeated until it wins.
    fn update(&mut self, change: impl FnOnce(&mut Manifest)) {
        if let Some(manifest) = &mut self.manifest {
            let before = *manifest;
            change(manifest);
            manifest.number += u8::from(*manifest != before);
        }
    }
}

impl Family {
    fn makes(&self, bug: InjectedBug) -> bool {
        self.0 == Some(bug)
    }

    /// The next stage of a clone. `Closing` means that it has failed.
    fn clone_step(&self, state: &mut State, index: usize) -> Option<Stage> {
        let parent = state[index - 1];
        let unless = |is_fine: bool, next| if is_fine { next } else { Stage::Closing };
        Some(match state[index].stage {
            Stage::Absent => parent.has_tables.then_some(Stage::Reading(0))?,
            Stage::Reading(source) => match state[source].manifest {
                // An ancestor is pinned at the parent's pin.
                Some(read) if source + 1 < index => {
                    unless(read.pins[index - 1], Stage::Pinning(source, read))
                }
                Some(read) => unless(read.has_checkpoint, Stage::Pinning(source, read)),
                None => Stage::Closing,
            },
            Stage::Pinning(source, mut next) => {
                let base = &mut state[source];
                (next.number, next.pins[index]) = (next.number + 1, true);
                match base.manifest.filter(|newest| newest.number >= next.number) {
                    Some(newest) if base.has_older_manifests || newest.number == next.number => {
                        return Some(Stage::Reading(source));
                    }
                    // The number is free again, because its manifest has been deleted.
                    Some(_) => {}
                    None => base.manifest = Some(next),
                }
                if source + 1 < index {
                    Stage::Reading(source + 1)
                } else {
                    Stage::CheckingNewest
                }
            }
            Stage::CheckingNewest => {
                let is_open = |it: Manifest| !it.is_closed || self.makes(InjectedBug::CloneIgnoresClosed);
                unless(parent.manifest.is_some_and(is_open), Stage::CheckingPinned)
            }
            _ => {
                let is_fine =
                    parent.has_older_manifests || self.makes(InjectedBug::CloneTrustsNewestManifest);
                if is_fine {
                    state[index] = Base::live();
                }
                unless(is_fine, Stage::Live)
            }
        })
    }

    fn advance(&self, state: &mut State, index: usize) -> Option<Stage> {
        let (stage, is_swapped) = (state[index].stage, self.makes(InjectedBug::ReleaseBeforeClosing));
        Some(match stage {
            Stage::Live => Stage::Closing,
            Stage::Closing | Stage::Releasing => {
                if (stage == Stage::Closing) != is_swapped {
                    state[index].update(|it| it.is_closed = !self.makes(InjectedBug::DeleteWithoutClosing));
                } else if !self.makes(InjectedBug::NoRelease) {
                    state[..index]
                        .iter_mut()
                        .for_each(|source| source.update(|it| it.pins[index] = false));
                }
                if stage == Stage::Closing {
                    Stage::Releasing
                } else {
                    Stage::Deciding
                }
            }
            Stage::Deciding if state[index].is_pinned() && !self.makes(InjectedBug::DeleteInSpiteOfPins) => {
                state[index].has_marker = !self.makes(InjectedBug::NoMarker);
                Stage::Done
            }
            Stage::Deciding => Stage::Deleting,
            Stage::Deleting => {
                (state[index].has_tables, state[index].has_older_manifests) = (false, false);
                Stage::DeletingNewest
            }
            Stage::DeletingNewest => {
                (state[index].manifest, state[index].has_marker) = (None, false);
                Stage::Done
            }
            // The sweep.
            Stage::Done => {
                (state[index].has_marker && !state[index].is_pinned()).then_some(Stage::Deleting)?
            }
            _ => self.clone_step(state, index)?,
        })
    }
}

impl Model for Family {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        vec![[Base::live(), Base::default(), Base::default()]]
    }

    fn actions(&self, _: &State, steps: &mut Vec<Step>) {
        let kinds = [Step::Advance, Step::Crash, Step::DeleteCheckpoint, Step::Collect];
        steps.extend(kinds.into_iter().flat_map(|kind| (0..3).map(kind)));
    }

    fn next_state(&self, before: &State, step: Step) -> Option<State> {
        let mut state = *before;
        match step {
            Step::Advance(index) => state[index].stage = self.advance(&mut state, index)?,
            Step::Crash(index) => match state[index].stage {
                Stage::Absent | Stage::Live | Stage::Done => return None,
                _ => state[index].stage = Stage::Closing,
            },
            Step::DeleteCheckpoint(index) | Step::Collect(index) if state[index].stage != Stage::Live => {
                return None;
            }
            Step::DeleteCheckpoint(index) => state[index].update(|it| it.has_checkpoint = false),
            Step::Collect(index) => {
                let base = &mut state[index];
                let is_pinned = base.is_pinned() && !self.makes(InjectedBug::CollectInSpiteOfPins);
                base.has_tables &= is_pinned || base.manifest?.has_checkpoint;
            }
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(HAS_TABLES, |_, state: &State| {
                let has_all = |index: usize| state[..index].iter().all(|it| it.has_tables);
                (0..3).all(|index| state[index].stage != Stage::Live || has_all(index))
            }),
            Property::always(NOTHING_LEFT, |_, state: &State| {
                let rests = |it: &Base| it.stage == Stage::Done && (!it.has_marker || it.is_pinned());
                !state.iter().all(rests) || state.iter().all(|it| !it.has_tables)
            }),
            Property::sometimes("a branch outlives both ancestors", |_, state: &State| {
                state.map(|it| it.stage) == [Stage::Done, Stage::Done, Stage::Live]
            }),
        ]
    }
}

#[test]
fn no_needed_table_is_deleted_and_none_stays() {
    Family(None).checker().spawn_bfs().join().assert_properties();
}

#[test]
fn each_rule_of_a_deletion_is_needed() {
    for (bug, property) in [
        (InjectedBug::DeleteWithoutClosing, HAS_TABLES),
        (InjectedBug::DeleteInSpiteOfPins, HAS_TABLES),
        (InjectedBug::CollectInSpiteOfPins, HAS_TABLES),
        (InjectedBug::CloneIgnoresClosed, HAS_TABLES),
        (InjectedBug::CloneTrustsNewestManifest, HAS_TABLES),
        (InjectedBug::ReleaseBeforeClosing, HAS_TABLES),
        (InjectedBug::NoMarker, NOTHING_LEFT),
        (InjectedBug::NoRelease, NOTHING_LEFT),
    ] {
        let checked = Family(Some(bug)).checker().spawn_bfs().join();
        assert!(
            checked.discovery(property).is_some(),
            "in spite of {bug:?}, {property}"
        );
    }
}
