//! One database through everything that decides who may write it, in every order (stateright): commits, elections and deaths in its
//! group, materializations by two nodes that both think they lead, the group's lease, a takeover by the group's next incarnation, and a
//! drop. The dangerous races are between these parts, so they share one state.
//!
//! | part | steps these functions of the product |
//! |---|---|
//! | [`machine`] | `group::rules::commit`, `group::rules::materialized` |
//! | [`takeover`] | `archive::starting_point` |
//! | [`store`] | `owner::follows`, `owner::outcome` |
//! | [`group`], [`materializer`] | none: the order of steps in `materialize` |
//! | [`lease`] | none: it specifies what automatic failover is to do |
//!
//! A page's content is the number of commits that changed it: each commit reads one and writes one more, so a commit that is lost or
//! applied on top of something else shows.
//!
//! What is one step here has a closer model beside its code: `raft/lease_model.rs`, `group/read_model.rs`, `owner/model.rs`.
//!
//! A move between groups has a model of its own: [`moves`].
//!
//! A new protocol adds a file with its steps, a bound to [`Scope`], and a [`InjectedBug`] for each of its rules.

mod group;
mod lease;
mod machine;
mod materializer;
mod moves;
mod properties;
mod store;
mod takeover;
mod tests;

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

/// A rule that is broken on purpose, to show that the laws notice.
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

/// Takes one of a [`Scope`]'s. As everywhere here, `None` says that the step cannot happen now.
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
