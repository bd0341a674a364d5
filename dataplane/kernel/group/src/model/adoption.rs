//! A stateright model of the adoption of one database (`group/adoption.rs`).
//!
//! The source may drop the database at any time, also after its archive is sealed. The adopter may be lost at
//! any step and still write to the store. Its heir then goes on by the owner chain. A recovery of the source
//! competes with both.

use stateright::{Checker, Model, Property};

const ONE_SERVES: &str = "only one group serves the next epoch, and the owner chain names no other";
const NOT_STRANDED: &str = "an epoch that the chain gives to the adopter is in the adopter's archive";
const NOT_REUSED: &str = "an epoch in which the adopter has accepted a write goes to no other group";

/// A rule that is broken on purpose, to show that the properties detect it.
#[derive(Clone, Copy, Debug, PartialEq)]
enum InjectedBug {
    TombstoneBeforeArchived,
    RecoveryIgnoresAdopter,
    ClaimBeforeArchived,
    WriteBeforeArchived,
    HeirSkipsOwedRecords,
}

/// Who has the epoch after the source's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Owner {
    Tombstone,
    Adopter,
    Heir,
    Recovery,
}

/// How far an entry has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Entry {
    #[default]
    Absent,
    Logged,
    Archived,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct State {
    chain: Option<Owner>,
    drop: Entry,
    is_source_sealed: bool,
    adoption: Entry,
    has_written: bool,
    is_adopter_sealed: bool,
    /// Whether the heir has taken over from the adopter.
    has_succeeded: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Drop,
    ArchiveDrop,
    SealSource,
    Adopt,
    ArchiveAdoption,
    Write,
    SealAdopter,
    Succeed,
    Claim(Owner),
}

struct Adoption(Option<InjectedBug>);

impl Adoption {
    /// Whether an entry allows what must follow it, if `bug` does not skip the wait for the archive.
    fn allows(&self, entry: Entry, bug: InjectedBug) -> bool {
        entry == Entry::Archived || (entry == Entry::Logged && self.0 == Some(bug))
    }

    fn may_claim(&self, state: &State, claimant: Owner) -> bool {
        let is_in_source = state.is_source_sealed && state.drop != Entry::Archived;
        match claimant {
            Owner::Tombstone => self.allows(state.drop, InjectedBug::TombstoneBeforeArchived),
            Owner::Adopter => self.allows(state.adoption, InjectedBug::ClaimBeforeArchived),
            Owner::Heir => is_in_source && state.has_succeeded,
            Owner::Recovery => {
                is_in_source && (state.has_succeeded || self.0 == Some(InjectedBug::RecoveryIgnoresAdopter))
            }
        }
    }
}

impl Model for Adoption {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, _: &State, actions: &mut Vec<Action>) {
        use Action::*;
        actions.extend([
            Drop,
            ArchiveDrop,
            SealSource,
            Adopt,
            ArchiveAdoption,
            Write,
            SealAdopter,
            Succeed,
        ]);
        actions.extend([Owner::Tombstone, Owner::Adopter, Owner::Heir, Owner::Recovery].map(Claim));
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        match action {
            Action::Drop if state.drop == Entry::Absent => next.drop = Entry::Logged,
            Action::ArchiveDrop if state.drop == Entry::Logged && !state.is_source_sealed => {
                next.drop = Entry::Archived
            }
            Action::SealSource => next.is_source_sealed = true,
            Action::Adopt
                if state.is_source_sealed
                    && state.drop != Entry::Archived
                    && state.adoption == Entry::Absent =>
            {
                next.adoption = Entry::Logged;
            }
            Action::ArchiveAdoption if state.adoption == Entry::Logged && !state.is_adopter_sealed => {
                next.adoption = Entry::Archived;
            }
            Action::Write if self.allows(state.adoption, InjectedBug::WriteBeforeArchived) => {
                next.has_written = true
            }
            Action::SealAdopter => next.is_adopter_sealed = true,
            Action::Succeed if state.is_adopter_sealed => {
                if state.adoption == Entry::Archived && self.0 != Some(InjectedBug::HeirSkipsOwedRecords) {
                    next.chain.get_or_insert(Owner::Adopter);
                }
                next.has_succeeded = true;
            }
            Action::Claim(claimant) if state.chain.is_none() && self.may_claim(state, claimant) => {
                next.chain = Some(claimant)
            }
            _ => return None,
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        fn is_lost(state: &State) -> bool {
            state.chain.is_some_and(|owner| owner != Owner::Adopter)
        }
        vec![
            Property::always(ONE_SERVES, |_, state: &State| {
                // The lease of a sealed adopter ends, and its heir serves what its archive has.
                let serves = state.adoption == Entry::Archived
                    || (state.adoption == Entry::Logged && !state.is_adopter_sealed);
                !(serves && is_lost(state))
            }),
            Property::always(NOT_STRANDED, |_, state: &State| {
                state.chain != Some(Owner::Adopter) || state.adoption == Entry::Archived
            }),
            Property::always(NOT_REUSED, |_, state: &State| {
                !(state.has_written && is_lost(state))
            }),
            Property::sometimes("a write precedes the owner record", |_, state: &State| {
                state.has_written && state.chain.is_none()
            }),
            Property::sometimes(
                "the heir takes what the adopter has not archived",
                |_, state: &State| state.adoption == Entry::Logged && state.chain == Some(Owner::Heir),
            ),
        ]
    }
}

#[test]
fn only_one_group_serves_an_adopted_database() {
    Adoption(None).checker().spawn_bfs().join().assert_properties();
}

#[test]
fn each_rule_of_an_adoption_is_needed() {
    for (bug, property) in [
        (InjectedBug::TombstoneBeforeArchived, ONE_SERVES),
        (InjectedBug::RecoveryIgnoresAdopter, ONE_SERVES),
        (InjectedBug::ClaimBeforeArchived, NOT_STRANDED),
        (InjectedBug::WriteBeforeArchived, NOT_REUSED),
        (InjectedBug::HeirSkipsOwedRecords, ONE_SERVES),
    ] {
        let checked = Adoption(Some(bug)).checker().spawn_bfs().join();
        assert!(
            checked.discovery(property).is_some(),
            "in spite of {bug:?}, {property}"
        );
    }
}
