//! The parts of a transaction that is too large for one entry, on their way into the log.
//!
//! A few are in the air at a time, so that the entries of other databases, and heartbeats, are behind those few and not behind
//! all of a transaction of 256 MiB.
//!
//! INVARIANT: parts are proposed in their order, and the commit when all are applied: one that overtook a part (`group/deferred.rs`)
//! would be refused, and the parts with it. Tested by `a_convoy_ends_when_all_parts_are_applied`.
//! INVARIANT: a part that is refused ends the convoy: the commit is never proposed, so nothing of the transaction is ever seen, and the
//! parts that members have are dropped. Tested by `a_convoy_ends_with_the_first_part_that_is_refused`.

use super::Error;
use super::counters::Counters;
use super::queue::{landing, not_proposed};
use crate::entry::{Kind, Pages as Part, Proposal};
use crate::group::{Group, Outcome};
use crate::pause::Pause;
use crate::raft::Applied;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::runtime::Handle;

/// Parts in the air: one is made durable while the next one is sent.
const IN_THE_AIR: usize = 2;

/// After a part or another large write, while others write too: what is written is written again by the archive and by
/// materialization, and all of that on the disk that others wait for. Parts go on arriving also while the disk or a member is slow: a commit that nothing is heard of is given up.
const PAUSE: Pause = Pause {
    for_each: Duration::from_millis(50),
    times: 32,
    most: Duration::from_millis(200),
};

/// The same on a crowded node, where cores are scarcer than the disk: a MiB costs some 20 ms of CPU until it is merged into the base. So
/// it does not count how quick the disk was, nor how many the others are.
const CROWDED_PAUSE: Pause = Pause {
    for_each: Duration::from_millis(500),
    times: u32::MAX,
    most: Duration::from_millis(500),
};

/// How long a database pauses after `bytes` that `took` so long, while other databases made `others` small commits.
pub(super) fn pause_after(counters: &Counters, bytes: usize, took: Duration, others: u64) -> Duration {
    let pause = PAUSE.after(bytes, took, others);
    match others > 0 && counters.crowd.is_crowded() {
        true => pause.max(CROWDED_PAUSE.after(bytes, took, 1)),
        false => pause,
    }
}

/// Where a convoy is.
pub(super) struct Convoy {
    group: Arc<Group>,
    /// Counts parts that were applied.
    arrivals: Arc<AtomicU64>,
    counters: Arc<Counters>,
    /// Says to members that no more parts come.
    nothing_more: Part,
    state: Mutex<State>,
}

type End = dyn FnOnce(Result<(), Error>) + Send;

struct State {
    parts: std::vec::IntoIter<Part>,
    /// Parts that may be proposed.
    permits: usize,
    /// When the last pause ends.
    paused_until: Instant,
    /// Somebody proposes parts, and goes on with whatever comes to be permitted.
    is_proposing: bool,
    /// From then on nothing more is proposed.
    failed: Option<Error>,
    /// Called once: when all parts are applied, or one is not.
    end: Option<Box<End>>,
}

impl Convoy {
    /// Proposes the parts; `arrivals` counts those that were applied, and `end` hears when that is all of them, or why the
    /// transaction cannot go on.
    pub(super) fn set_out(
        group: Arc<Group>,
        arrivals: Arc<AtomicU64>,
        counters: Arc<Counters>,
        parts: Vec<Part>,
        end: impl FnOnce(Result<(), Error>) + Send + 'static,
    ) {
        let convoy = Arc::new(Convoy {
            group,
            arrivals,
            counters,
            nothing_more: parts.first().map(abandoned).unwrap_or_default(),
            state: Mutex::new(State {
                parts: parts.into_iter(),
                permits: IN_THE_AIR,
                paused_until: Instant::now(),
                is_proposing: false,
                failed: None,
                end: Some(Box::new(end)),
            }),
        });
        convoy.go_on(convoy.state.lock());
    }

    fn go_on(self: &Arc<Convoy>, mut state: MutexGuard<'_, State>) {
        if state.is_proposing {
            return;
        }
        state.is_proposing = true;
        while state.failed.is_none()
            && state.permits > 0
            && let Some(part) = state.parts.next()
        {
            state.permits -= 1;
            let (convoy, since) = (Arc::clone(self), Instant::now());
            let small = self.counters.small.load(Ordering::Relaxed);
            let proposal = Proposal::new(Kind::Pages(part));
            let bytes = proposal.len();
            // An outcome may come before this returns.
            let proposed = MutexGuard::unlocked(&mut state, || {
                let outcome = move |outcome| {
                    let took = since.elapsed();
                    let others = convoy.counters.small.load(Ordering::Relaxed) - small;
                    convoy.arrived(outcome, pause_after(&convoy.counters, bytes, took, others))
                };
                self.group.propose(proposal, outcome)
            });
            if let Err(why) = proposed {
                state.failed = Some(not_proposed(&self.group, why));
            }
        }
        state.is_proposing = false;
        let result = match &state.failed {
            Some(error) => Err(error.clone()),
            None if state.parts.as_slice().is_empty() && state.permits == IN_THE_AIR => Ok(()),
            None => return,
        };
        // What is left of a transaction that failed is of no use.
        state.parts = Vec::new().into_iter();
        let end = state.end.take();
        drop(state);
        let Some(end) = end else { return };
        if result.is_err() {
            // Where this is not taken either, a new leader's first entry does the same.
            let proposal = Proposal::new(Kind::Pages(self.nothing_more.clone()));
            let _ = self.group.propose(proposal, drop);
        }
        end(result);
    }

    fn permit(self: &Arc<Convoy>, mut state: MutexGuard<'_, State>) {
        state.permits += 1;
        self.go_on(state);
    }

    fn arrived(self: &Arc<Convoy>, outcome: Outcome, pause: Duration) {
        let mut state = self.state.lock();
        match outcome {
            Outcome::Applied(Applied::Done(_) | Applied::Nothing) => {
                self.arrivals.fetch_add(1, Ordering::Relaxed);
                if !pause.is_zero()
                    && !state.parts.as_slice().is_empty()
                    && let Ok(runtime) = Handle::try_current()
                {
                    self.counters.count_pause(pause);
                    let until = end_of_pause(Instant::now(), pause, state.paused_until);
                    state.paused_until = until;
                    let convoy = Arc::clone(self);
                    runtime.spawn(async move {
                        tokio::time::sleep_until(until.into()).await;
                        convoy.permit(convoy.state.lock());
                    });
                    return;
                }
                return self.permit(state);
            }
            Outcome::Applied(_) => state.failed = landing(&self.group, outcome).err(),
            // Without its parts the commit could only be refused: it is not proposed, if it was not yet.
            Outcome::NotLeader | Outcome::Unknown => {
                let message = "this node does not lead the group any more; nothing was applied";
                state.failed = Some(Error::not_leader(&self.group, message));
            }
        }
        self.go_on(state);
    }
}

/// Parts that arrive together would pause and go on together, and hold others up twice as long each time: they are spread over the pause.
fn end_of_pause(now: Instant, pause: Duration, end_of_last: Instant) -> Instant {
    (now + pause).max(end_of_last + pause / IN_THE_AIR as u32)
}

/// A first part of a transaction that has no other: whoever applies it drops the parts of the one before.
fn abandoned(part: &Part) -> Part {
    Part {
        database: part.database.clone(),
        epoch: part.epoch,
        transaction: part.transaction,
        part: 0,
        pages: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_that_arrive_together_go_on_apart_and_no_slower() {
        let (began, pause) = (Instant::now(), Duration::from_millis(500));
        let first = end_of_pause(began, pause, began);
        let second = end_of_pause(began, pause, first);
        let third = end_of_pause(first, pause, second);
        let ends = [first, second, third].map(|end| (end - began).as_millis());
        assert_eq!(ends, [500, 750, 1000]);
    }
}
