//! A stateright model of everything that decides which node may write one database. It explores all
//! interleavings of commits, elections, crashes, materializations by two competing leaders, the group's
//! lease, a takeover by the next incarnation, and a drop. The dangerous races are between these parts, so
//! they share one state.
//!
//! | part | production functions that it calls |
//! |---|---|
//! | [`machine`] | `group::rules::commit`, `group::rules::materialized` |
//! | [`takeover`] | `archive::starting_point` |
//! | [`store`] | `owner::follows`, `owner::outcome` |
//! | [`group`], [`materializer`] | none: it copies the order of steps in `materialize` |
//! | [`lease`] | none: it specifies `group/lease.rs` |
//!
//! A page's content is the number of commits that changed it. Each commit reads the number and increments it,
//! so a lost or misapplied commit is visible.
//!
//! Some single steps of this model have a more detailed model next to their code: `group/read_model.rs`,
//! `raft/lease_model.rs` in `orion_raft`, and `owner/model.rs` in `orion_storage`.
//!
//! A move between groups has its own model, [`moves`], and so have competing takers: [`failover`]. Their
//! claims on demand are in [`on_demand`]. Failover between roots is in [`witness`].
//!
//! To model a new protocol, add a file with its steps, a bound to [`Scope`], and an [`InjectedBug`] for each
//! of its rules.

mod adoption;
mod failover;
mod group;
mod large_commit;
mod lease;
mod machine;
mod materializer;
mod moves;
mod on_demand;
mod packs;
mod properties;
mod store;
mod takeover;
mod tests;
mod witness;

use stateright::{Model, Property};

const PAGES: usize = 2;
type Pages = [u64; PAGES];

/// The group's incarnations. Each owns the database in an epoch of its own, with a base of its own.
const OLD: usize = 0;
const NEW: usize = 1;

/// How often each thing may still happen.
#[derive(Clone, Copy, Debug, Default, Hash, PartialEq, Eq)]
struct Scope {
    /// By incarnation.
    elections: [u8; 2],
    crashes: u8,
    commits: u8,
    /// Of a base, by materializations.
    opens: u8,
    /// By materializations.
    checkpoints: u8,
    /// At the takeover; they may overlap.
    attempts: u8,
    drops: u8,
    /// Entries of the old incarnation that get into the log of the new one.
    strays: u8,
    /// The takeover waits for the group's lease. Otherwise a person orders it, as with `orion recover`.
    is_leased: bool,
}

/// A rule that is broken on purpose, to show that the properties detect it.
#[derive(Clone, Copy, Debug, PartialEq)]
enum InjectedBug {
    NoBarrier,
    BarrierBeforeOpening,
    NoFencing,
    AnyBaseVersion,
    AnyCheckpoint,
    AnyEpoch,
    PlanOfItsOwn,
    NoCheckAfterOpening,
    OverwrittenOwner,
    LeaseFromTheAnswer,
    LeaseWithoutDrift,
    RenewalOverlooked,
}

#[derive(Clone, Copy, Debug)]
struct Protocol {
    scope: Scope,
    mistake: Option<InjectedBug>,
}

impl Protocol {
    fn makes(&self, mistake: InjectedBug) -> bool {
        self.mistake == Some(mistake)
    }
}

#[derive(Clone, Debug, Default, Hash, PartialEq, Eq)]
struct State {
    left: Scope,
    groups: [group::Group; 2],
    store: store::Store,
    lease: lease::Lease,
    takeover: takeover::Takeover,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Node(group::Member, group::Step),
    Lease(lease::Step),
    Takeover(takeover::Step),
}

/// Uses up one of a [`Scope`]'s allowed steps. As everywhere here, `None` means that the step cannot happen
/// now.
fn spend(left: &mut u8) -> Option<()> {
    *left = left.checked_sub(1)?;
    Some(())
}

impl Model for Protocol {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State {
            left: self.scope,
            ..State::default()
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        group::actions(state, actions);
        takeover::actions(state, actions);
        if self.scope.is_leased {
            actions.extend(state.lease.steps().map(Action::Lease));
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        match action {
            Action::Node(member, step) => group::step(self, &mut next, member, step)?,
            Action::Lease(step) => next.lease.step(self, step),
            Action::Takeover(step) => takeover::step(self, &mut next, step)?,
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Protocol>> {
        properties::of(&self.scope)
    }
}
