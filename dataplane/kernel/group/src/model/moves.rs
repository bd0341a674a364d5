//! A stateright model of one move between two groups, in all interleavings.
//!
//! The model calls the production functions `moves::rules::next`, `rules::commit`, `rules::materialized`,
//! `rules::release` and `owner::outcome`. The order of requests is copied from the server's `placement`
//! module.
//!
//! A leader *issues* a request when its state calls for it, and the request *completes* at any later time, in
//! any order. That covers crashes, deposed leaders and repeated requests in both groups. The source can also
//! lose its disks, with an archive that lacks the release. Both groups write to one base, and the last one to
//! open it fences the other.

use crate::group::moves::rules::{self as stages, Step};
use crate::group::moves::{Side, Stage};
use crate::group::rules::{self, Position};
use orion_api::{DatabaseId, Epoch, Version};
use orion_core::page::Chain;
use orion_storage::owner::{self, Added, Cause, Claim, Incarnation, Owner};
use stateright::{Checker, HasDiscoveries, Model, Property};
use std::collections::HashSet;
use uuid::Uuid;

const ONE_OWNER: &str = "at most one group takes writes";
const NOTHING_LOST: &str = "the next epoch begins with every commit of the source";
const FENCE_HOLDS: &str = "the source commits nothing after its fence";
const BASE_KEEPS_UP: &str = "the source never overwrites pages of the target";
const CAN_SERVE: &str = "from every state some group can come to serve";

const COMMITS: u64 = 1;
const IN_FLIGHT: usize = 2;

/// A rule that is broken on purpose, to show that the properties notice.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    CommitsWhileFenced,
    ReleasesUnflushed,
    UnfencesAfterRelease,
    WithdrawsAfterClaim,
    OverwritesOwner,
    MaterializesAfterRelease,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
enum Claimant {
    Target,
    Source,
    Recovery,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
enum Request {
    Commit {
        base: u64,
    },
    /// The source's materializer has passed its barrier, and writes this version.
    WriteBase(u64),
    Materialized(u64),
    AtSource(Step),
    AtTarget(Step),
    Offer(u64),
    Claim(Claimant),
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Issue(Request),
    Complete(usize),
    /// The source opens the base, which a deposed leader may do at any time.
    SourceOpens,
    TargetMaterializes,
    SourceLosesDisks,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    source: Stage,
    target: Stage,
    is_abort_requested: bool,
    version: u64,
    materialized: u64,
    fenced_at: Option<u64>,
    offer: Option<u64>,
    /// The claimant that has the next epoch in the owner chain.
    owner: Option<Claimant>,
    /// The version at which the source, and the target, attached the database.
    attached: [Option<u64>; 2],
    is_source_lost: bool,
    /// The version in the head of the base, the group that opened it last, and the target's checkpoint.
    head: u64,
    writer: Side,
    target_checkpoint: Option<u64>,
    in_flight: Vec<Request>,
}

impl State {
    fn position(&self) -> Position {
        Position {
            epoch: Epoch(1),
            version: Version(self.version),
            materialized: Version(self.materialized),
        }
    }

    /// Whether the source still owns the database in the old epoch.
    fn source_owns(&self) -> bool {
        let is_before_release = !matches!(self.source, Stage::Switching | Stage::Completed);
        is_before_release && self.attached[0].is_none() && !self.is_source_lost
    }

    fn writers(&self) -> usize {
        let in_old_epoch = self.source_owns() && self.source != Stage::Fenced;
        let recovered = self.owner == Some(Claimant::Recovery);
        usize::from(in_old_epoch) + usize::from(recovered) + self.attached.iter().flatten().count()
    }
}

struct Move(Option<Bug>);

impl Move {
    fn has(&self, bug: Bug) -> bool {
        self.0 == Some(bug)
    }

    /// What the two leaders, and a recovery of the source, would ask for now.
    fn requests(&self, state: &State) -> Vec<Request> {
        use {Request::*, Stage::*};
        let mut all = Vec::new();
        let mut offer = |condition: bool, request| all.extend(condition.then_some(request));
        let source = (!state.is_source_lost).then_some(state.source);
        let (owns, owner) = (state.source_owns(), state.owner);
        offer(
            owns && state.source != Fenced && state.version < COMMITS,
            Commit { base: state.version },
        );
        let is_dirty = owns && state.materialized < state.version;
        let may_write = is_dirty || self.has(Bug::MaterializesAfterRelease);
        offer(
            may_write && state.writer == Side::Source,
            WriteBase(state.version),
        );
        offer(
            is_dirty && state.head == state.version,
            Materialized(state.version),
        );
        offer(source == Some(Planned), AtSource(Step::Fence));
        offer(source == Some(Fenced), AtSource(Step::Release));
        offer(
            source.is_some_and(Stage::is_running) && !state.is_abort_requested,
            AtSource(Step::Abort),
        );
        let switches = source == Some(Switching);
        offer(switches && state.offer.is_none(), Offer(state.materialized));
        let races = switches && state.is_abort_requested && state.offer.is_some();
        offer(races && owner.is_none(), Claim(Claimant::Source));
        offer(
            switches && owner == Some(Claimant::Source),
            AtSource(Step::Attach),
        );
        offer(
            switches && owner == Some(Claimant::Target),
            AtSource(Step::Complete),
        );
        offer(state.is_source_lost && owner.is_none(), Claim(Claimant::Recovery));
        offer(state.target.is_running(), AtTarget(Step::Abort));
        offer(
            state.target == Planned && state.offer.is_some(),
            AtTarget(Step::Claim),
        );
        let claims = state.target == Switching;
        offer(claims && owner.is_none(), Claim(Claimant::Target));
        offer(claims && owner == Some(Claimant::Target), AtTarget(Step::Attach));
        offer(
            claims && owner.is_some_and(|it| it != Claimant::Target),
            AtTarget(Step::LoseEpoch),
        );
        all
    }

    /// None if the request is refused, and changes nothing.
    fn complete(&self, state: &mut State, request: Request) -> Option<()> {
        match request {
            Request::Commit { base } => {
                let is_fenced = state.source == Stage::Fenced && !self.has(Bug::CommitsWhileFenced);
                (state.source_owns() && !is_fenced).then_some(())?;
                rules::commit(&state.position(), Epoch(1), Version(base)).ok()?;
                state.version += 1;
            }
            Request::WriteBase(version) => state.head = version,
            Request::Materialized(version) => {
                state.source_owns().then_some(())?;
                rules::materialized(&state.position(), Epoch(1), Version(version)).ok()?;
                state.materialized = version;
            }
            Request::AtSource(step) => self.step_source(state, step)?,
            Request::AtTarget(Step::Abort)
                if state.target.is_running() && self.has(Bug::WithdrawsAfterClaim) =>
            {
                state.target = Stage::Aborted;
            }
            Request::AtTarget(step) => {
                state.target = stages::next(Side::Target, state.target, step).ok()?;
                if step == Step::Attach {
                    state.attached[1] = state.offer;
                }
            }
            Request::Offer(version) => _ = state.offer.get_or_insert(version),
            Request::Claim(claimant) => {
                let added = match state.owner.filter(|_| !self.has(Bug::OverwritesOwner)) {
                    Some(winner) => Added::Occupied(entry(winner)),
                    None => Added::Now,
                };
                (owner::outcome(&entry(claimant), added) == Claim::Won).then_some(())?;
                state.owner = Some(claimant);
            }
        }
        Some(())
    }

    fn step_source(&self, state: &mut State, step: Step) -> Option<()> {
        (!state.is_source_lost).then_some(())?;
        let next = stages::next(Side::Source, state.source, step).ok()?;
        match step {
            Step::Fence => state.fenced_at = Some(state.version),
            Step::Release if !self.has(Bug::ReleasesUnflushed) => rules::release(&state.position()).ok()?,
            Step::Attach => state.attached[0] = state.offer,
            Step::Abort => state.is_abort_requested = true,
            _ => {}
        }
        state.source = match step {
            Step::Abort if self.has(Bug::UnfencesAfterRelease) => Stage::Aborted,
            _ => next,
        };
        Some(())
    }

    /// Whether some group can come to take writes without a further fault.
    fn can_serve(&self, from: &State) -> bool {
        let (mut seen, mut stack) = (HashSet::new(), vec![from.clone()]);
        while let Some(state) = stack.pop() {
            if state.writers() > 0 {
                return true;
            }
            for request in self.requests(&state) {
                let mut next = state.clone();
                if self.complete(&mut next, request).is_some() && seen.insert(next.clone()) {
                    stack.push(next);
                }
            }
        }
        false
    }
}

/// The entry that a claimant writes for the next epoch. Both sides of a move use its operation id.
fn entry(claimant: Claimant) -> Owner {
    let (group, cause, operation) = match claimant {
        Claimant::Target => ("target", Cause::Moved, 1),
        Claimant::Source => ("source", Cause::Cancelled, 1),
        Claimant::Recovery => ("source", Cause::Recovered, 2),
    };
    Owner {
        database: DatabaseId::from_bytes([7; 16]),
        epoch: Epoch(2),
        group: group.parse().expect("a name"),
        incarnation: Incarnation(1),
        start_version: Version(0),
        checkpoint: None,
        chain: Chain::START,
        cause,
        operation: Uuid::from_u128(operation),
    }
}

impl Model for Move {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State {
            source: Stage::Planned,
            target: Stage::Planned,
            is_abort_requested: false,
            version: 0,
            materialized: 0,
            fenced_at: None,
            offer: None,
            owner: None,
            attached: [None; 2],
            is_source_lost: false,
            head: 0,
            writer: Side::Source,
            target_checkpoint: None,
            in_flight: Vec::new(),
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        if state.in_flight.len() < IN_FLIGHT {
            actions.extend(self.requests(state).into_iter().map(Action::Issue));
        }
        actions.extend((0..state.in_flight.len()).map(Action::Complete));
        actions.extend([
            Action::SourceOpens,
            Action::TargetMaterializes,
            Action::SourceLosesDisks,
        ]);
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        match action {
            Action::Issue(request) => {
                next.in_flight.push(request);
                next.in_flight.sort();
            }
            Action::Complete(at) => {
                let request = next.in_flight.remove(at);
                self.complete(&mut next, request);
            }
            Action::SourceOpens => next.writer = Side::Source,
            Action::TargetMaterializes => {
                next.head = state.attached[1]? + 1;
                (next.writer, next.target_checkpoint) = (Side::Target, Some(next.head));
                // Opening the base has fenced every earlier writer.
                next.in_flight
                    .retain(|request| !matches!(request, Request::WriteBase(_)));
            }
            // A recovery that finds the source's own claim attaches from the offer, which is no race.
            Action::SourceLosesDisks if state.owner == Some(Claimant::Source) => return None,
            Action::SourceLosesDisks => {
                next.is_source_lost = true;
                next.in_flight
                    .retain(|request| *request != Request::Claim(Claimant::Source));
            }
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Move>> {
        vec![
            Property::always(ONE_OWNER, |_, state: &State| state.writers() <= 1),
            Property::always(NOTHING_LOST, |_, state: &State| {
                state
                    .attached
                    .iter()
                    .flatten()
                    .all(|version| *version == state.version)
            }),
            Property::always(FENCE_HOLDS, |_, state: &State| {
                state.source == Stage::Aborted || state.fenced_at.is_none_or(|at| at == state.version)
            }),
            Property::always(BASE_KEEPS_UP, |_, state: &State| {
                state.target_checkpoint.is_none_or(|named| state.head >= named)
            }),
            Property::always(CAN_SERVE, |model: &Move, state: &State| model.can_serve(state)),
            Property::sometimes("the move completes with a commit", |_, state: &State| {
                state.source == Stage::Completed && state.attached[1] == Some(COMMITS)
            }),
            Property::sometimes(
                "the source wins the race after the target's claim",
                |_, state: &State| state.attached[0].is_some() && state.target == Stage::Switching,
            ),
            Property::sometimes("a recovery wins against an offer", |_, state: &State| {
                state.owner == Some(Claimant::Recovery) && state.target == Stage::Switching
            }),
        ]
    }
}

#[test]
fn a_move_has_one_owner_loses_no_commit_and_can_always_end() {
    let checked = Move(None).checker().spawn_bfs().join();
    println!("{} states", checked.unique_state_count());
    checked.assert_properties();
}

#[test]
fn each_rule_of_a_move_is_needed() {
    for (bug, property) in [
        (Bug::CommitsWhileFenced, FENCE_HOLDS),
        (Bug::ReleasesUnflushed, NOTHING_LOST),
        (Bug::UnfencesAfterRelease, ONE_OWNER),
        (Bug::WithdrawsAfterClaim, CAN_SERVE),
        (Bug::OverwritesOwner, ONE_OWNER),
        (Bug::MaterializesAfterRelease, BASE_KEEPS_UP),
    ] {
        let broken = HasDiscoveries::AnyOf([property].into());
        let checked = Move(Some(bug)).checker().finish_when(broken).spawn_bfs().join();
        assert!(
            checked.discovery(property).is_some(),
            "in spite of {bug:?}, {property}"
        );
    }
}
