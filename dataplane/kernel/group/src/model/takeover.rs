//! Models how the database passes to the group's next incarnation, in the order of `archive/recover.rs`:
//! plan, clone and open, check the owner chain, pages, checkpoint, claim, seed. The old incarnation keeps
//! running meanwhile, and may drop the database.
//!
//! An attempt may pause at any step for any time, so two attempts cover a crash or a lost reply followed by a
//! retry. The archive may lack any tail of the log.

use super::machine::{Applied, Changes, Entry};
use super::store::{Written, place_of};
use super::{Action, InjectedBug, NEW, OLD, Protocol, State, spend};
use crate::archive::starting_point;
use orion_api::Version;
use orion_storage::owner::{Cause, Claim};

#[derive(Clone, Debug, Default, Hash, PartialEq, Eq)]
pub(super) struct Takeover {
    /// The first that was put.
    plan: Option<Plan>,
    /// Those under way.
    pub(super) attempts: Vec<Attempt>,
    /// The checkpoint that the new incarnation has begun with.
    pub(super) seed: Option<usize>,
    /// Whether a client was told that the database is dropped.
    pub(super) is_dropped: bool,
}

#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Plan {
    from: Option<usize>,
    changes: Changes,
}

/// With its writer, while it has one.
#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Attempt {
    Planned(Plan),
    Opened(u8, Changes),
    Writes(u8, Changes),
    Claims(Option<usize>),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Step {
    /// An attempt that finds so many entries in the archive.
    Begin(usize),
    /// The next step of this attempt.
    Attempt(usize),
    Drop,
    /// Appends this entry of the old log to the new one. No known fault does that. Epochs guard against
    /// unknown ones.
    Stray(usize),
}

pub(super) fn actions(state: &State, actions: &mut Vec<Action>) {
    let mut offer = |step| actions.push(Action::Takeover(step));
    let (left, log) = (&state.left, &state.groups[OLD].log);
    if left.attempts > 0 && (state.lease.is_taken || !left.is_leased) {
        (1..=log.len()).map(Step::Begin).for_each(&mut offer);
    }
    (0..state.takeover.attempts.len())
        .map(Step::Attempt)
        .for_each(&mut offer);
    if left.drops > 0 {
        offer(Step::Drop);
    }
    if left.strays > 0 && !state.groups[NEW].log.is_empty() {
        let strays = (0..log.len()).filter(|at| log[*at] != Entry::Blank);
        strays.map(Step::Stray).for_each(offer);
    }
}

pub(super) fn step(protocol: &Protocol, state: &mut State, step: Step) -> Option<()> {
    match step {
        Step::Begin(archived) => {
            spend(&mut state.left.attempts)?;
            let own = plan(protocol, state, archived);
            let first = *state.takeover.plan.get_or_insert(own);
            let plan = if protocol.makes(InjectedBug::PlanOfItsOwn) {
                own
            } else {
                first
            };
            state.takeover.attempts.push(Attempt::Planned(plan));
        }
        Step::Attempt(at) => {
            let attempt = state.takeover.attempts.remove(at);
            let next = advance(protocol, state, attempt);
            state.takeover.attempts.extend(next);
        }
        Step::Drop => {
            spend(&mut state.left.drops)?;
            let claim = state.store.claim(protocol, Cause::Dropped, None);
            state.takeover.is_dropped = !matches!(claim, Claim::Lost(_));
        }
        Step::Stray(at) => {
            spend(&mut state.left.strays)?;
            let entry = state.groups[OLD].log[at];
            state.groups[NEW].log.push(entry);
        }
    }
    state.takeover.attempts.sort();
    Some(())
}

fn plan(protocol: &Protocol, state: &State, archived: usize) -> Plan {
    let store = &state.store;
    let mut replayed = Applied::of(protocol, state, OLD, archived);
    let there = (0..store.checkpoints.len()).filter(|at| store.checkpoints[*at].life == OLD);
    let there: Vec<_> = there.map(|at| store.checkpoint(at)).collect();
    let named = replayed.checkpoint.map(|at| store.checkpoint(at));
    let from =
        starting_point(Version(replayed.version), named, &there).expect("no checkpoint is given up here");
    if let Some(from) = from {
        replayed.rebase(from.version.0, place_of(from));
    }
    Plan {
        from: from.map(place_of),
        changes: replayed.changes(),
    }
}

/// What is left of the attempt after one step.
fn advance(protocol: &Protocol, state: &mut State, attempt: Attempt) -> Option<Attempt> {
    let store = &mut state.store;
    match attempt {
        Attempt::Planned(plan) => {
            if store.bases[NEW].opened == 0 {
                store.bases[NEW].head = store.pages(plan.from);
            }
            Some(Attempt::Opened(store.open(NEW), plan.changes))
        }
        Attempt::Opened(..)
            if store.successor.is_some() && !protocol.makes(InjectedBug::NoCheckAfterOpening) =>
        {
            Some(Attempt::Claims(None))
        }
        Attempt::Opened(writer, changes) => Some(Attempt::Writes(writer, changes)),
        Attempt::Writes(writer, changes) => match store.write(protocol, NEW, writer, changes) {
            Written::Fenced => None,
            Written::Page(left) => Some(Attempt::Writes(writer, left)),
            Written::Checkpoint(checkpoint) => Some(Attempt::Claims(Some(checkpoint))),
        },
        Attempt::Claims(checkpoint) => {
            let seed = match store.claim(protocol, Cause::Recovered, checkpoint) {
                Claim::Won => checkpoint,
                Claim::AlreadyOurs(owner) => owner.checkpoint.map(place_of),
                Claim::Lost(_) => None,
            };
            state.takeover.seed = state.takeover.seed.or(seed);
            None
        }
    }
}
