//! Models a materialization in the order of `materialize`: open, barrier, one page at a time, checkpoint,
//! `Materialized`.

use super::group::Member;
use super::machine::{Applied, Changes, Entry};
use super::store::{Written, epoch_of};
use super::{InjectedBug, Protocol, State, spend};

#[derive(Clone, Copy, Debug, Default, Hash, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Job {
    #[default]
    Idle,
    /// The first of opening and the barrier is done.
    Begun,
    Writes(Changes),
    /// A checkpoint that the log does not name yet.
    Has(usize),
}

pub(super) fn step(protocol: &Protocol, state: &mut State, member: Member) -> Option<()> {
    let Member { life, node } = member;
    let is_reversed = protocol.makes(InjectedBug::BarrierBeforeOpening);
    let next = match state.groups[life].nodes[node].job {
        Job::Idle if is_reversed => barrier(state, member)?.then_some(Job::Begun),
        Job::Idle => {
            open(state, member)?;
            Some(Job::Begun)
        }
        Job::Begun if is_reversed || protocol.makes(InjectedBug::NoBarrier) => {
            open(state, member)?;
            Some(take(protocol, state, member))
        }
        Job::Begun => barrier(state, member)?.then(|| take(protocol, state, member)),
        Job::Writes(changes) => {
            let writer = state.groups[life].nodes[node].writer?;
            match state.store.write(protocol, life, writer, changes) {
                Written::Fenced => None,
                Written::Page(left) => Some(Job::Writes(left)),
                Written::Checkpoint(checkpoint) => {
                    spend(&mut state.left.checkpoints)?;
                    Some(Job::Has(checkpoint))
                }
            }
        }
        Job::Has(checkpoint) if state.groups[life].is_led_by(node) => {
            state.groups[life].log.push(Entry::Materialized {
                epoch: epoch_of(life),
                version: state.store.checkpoints[checkpoint].version,
                checkpoint,
            });
            Some(Job::Idle)
        }
        Job::Has(_) => None,
    };
    let node = &mut state.groups[life].nodes[node];
    match next {
        Some(job) => node.job = job,
        // It failed: the next one begins with opening.
        None => (node.job, node.writer) = (Job::Idle, None),
    }
    Some(())
}

fn open(state: &mut State, Member { life, node }: Member) -> Option<()> {
    let writer = &mut state.groups[life].nodes[node].writer;
    if writer.is_none() {
        spend(&mut state.left.opens)?;
        *writer = Some(state.store.open(life));
    }
    Some(())
}

/// A quorum says whether it leads. A leader waits until it has applied what the quorum has.
fn barrier(state: &State, Member { life, node }: Member) -> Option<bool> {
    let group = &state.groups[life];
    match group.is_led_by(node) {
        true => (group.nodes[node].applied == group.log.len()).then_some(true),
        false => Some(false),
    }
}

/// What is applied now, if it is newer than what is named.
fn take(protocol: &Protocol, state: &State, Member { life, node }: Member) -> Job {
    let applied = Applied::of(protocol, state, life, state.groups[life].nodes[node].applied);
    match applied.version > applied.materialized {
        true => Job::Writes(applied.changes()),
        false => Job::Idle,
    }
}
