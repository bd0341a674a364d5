//! The parts of a transaction that is too large for one entry, on their way into the log.
//!
//! A few are in the air at a time, so that the entries of other databases, and heartbeats, are behind those few and not behind
//! all of a transaction of 256 MiB.
//!
//! INVARIANT: parts are proposed in their order, and the commit when all are applied: one that overtook a part (`group/deferred.rs`)
//! would be refused, and the parts with it. Tested by `a_convoy_ends_when_all_parts_are_applied`.
//! INVARIANT: a part that is refused ends the convoy: the commit is never proposed, so nothing of the transaction is ever seen. Tested by
//! `a_convoy_ends_with_the_first_part_that_is_refused`.

use super::Error;
use super::queue::{Queue, not_proposed, outcome_to_result};
use orion_core::entry::{Kind, Pages as Part, Proposal};
use orion_group::group::{Group, Outcome};
use orion_raft::raft::Applied;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Parts in the air: one is made durable while the next one is sent.
const CHUNKS_IN_FLIGHT_MAX: usize = 2;

/// Where a convoy is.
pub(super) struct ChunkedCommit {
    queue: Arc<Queue>,
    state: Mutex<State>,
}

type End = dyn FnOnce(Result<(), Error>) + Send;

struct State {
    parts: std::vec::IntoIter<Part>,
    /// Parts that may be proposed.
    permits: usize,
    /// Somebody proposes parts, and goes on with whatever comes to be permitted.
    is_proposing: bool,
    /// From then on nothing more is proposed.
    failed: Option<Error>,
    /// Called once: when all parts are applied, or one is not.
    end: Option<Box<End>>,
}

impl ChunkedCommit {
    /// Proposes the parts; the queue counts those that were applied, and `end` hears when that is all of them, or why the
    /// transaction cannot go on.
    pub(super) fn start(
        queue: Arc<Queue>,
        parts: Vec<Part>,
        end: impl FnOnce(Result<(), Error>) + Send + 'static,
    ) {
        let chunked = Arc::new(ChunkedCommit {
            queue,
            state: Mutex::new(State {
                parts: parts.into_iter(),
                permits: CHUNKS_IN_FLIGHT_MAX,
                is_proposing: false,
                failed: None,
                end: Some(Box::new(end)),
            }),
        });
        chunked.go_on(chunked.state.lock());
    }

    fn go_on(self: &Arc<ChunkedCommit>, mut state: MutexGuard<'_, State>) {
        if state.is_proposing {
            return;
        }
        state.is_proposing = true;
        while state.failed.is_none()
            && state.permits > 0
            && let Some(part) = state.parts.next()
        {
            state.permits -= 1;
            let proposal = Proposal::new(Kind::Pages(part));
            let chunked = Arc::clone(self);
            // An outcome may come before this returns.
            let proposed = MutexGuard::unlocked(&mut state, || {
                let outcome = move |outcome| chunked.arrived(outcome);
                self.queue.group.propose(proposal, outcome)
            });
            if let Err(why) = proposed {
                state.failed = Some(not_proposed(&self.queue.group, why));
            }
        }
        state.is_proposing = false;
        let result = match &state.failed {
            Some(error) => Err(error.clone()),
            None if state.parts.as_slice().is_empty() && state.permits == CHUNKS_IN_FLIGHT_MAX => Ok(()),
            None => return,
        };
        // What is left of a transaction that failed is of no use.
        state.parts = Vec::new().into_iter();
        let end = state.end.take();
        drop(state);
        if let Some(end) = end {
            end(result);
        }
    }

    fn arrived(self: &Arc<ChunkedCommit>, outcome: Outcome) {
        let mut state = self.state.lock();
        match outcome {
            Outcome::Applied(Applied::Done(_) | Applied::Nothing) => {
                self.queue.parts_arrived.fetch_add(1, Ordering::Relaxed);
                state.permits += 1;
            }
            Outcome::Applied(_) => state.failed = outcome_to_result(&self.queue.group, outcome).err(),
            // Without its parts the commit could only be refused: it is not proposed, if it was not yet.
            Outcome::NotLeader | Outcome::Unknown => {
                let message = "this node does not lead the group any more; nothing was applied";
                state.failed = Some(Error::not_leader(&self.queue.group, message));
            }
        }
        self.go_on(state);
    }
}

/// A first part of a transaction that has no other: whoever applies it drops the parts of the one before.
#[derive(Clone)]
pub(super) struct Abandonment(Box<Part>);

impl Abandonment {
    /// For the transaction of these parts, if there are any.
    pub(super) fn of(parts: &[Part]) -> Option<Abandonment> {
        let first = parts.first()?;
        Some(Abandonment(Box::new(Part {
            database: first.database.clone(),
            epoch: first.epoch,
            transaction: first.transaction,
            part: 0,
            pages: Vec::new(),
        })))
    }

    /// Members are to drop the parts. Where this is not taken, the database's next commit or a new leader's first entry does the same.
    ///
    /// INVARIANT: also where only the commit failed: on a full disk they would be in the snapshot that is to make room. Tested by
    /// `the_parts_of_a_commit_that_is_refused_are_dropped`.
    pub(super) fn propose(self, group: &Group) {
        let _ = group.propose(Proposal::new(Kind::Pages(*self.0)), drop);
    }
}
