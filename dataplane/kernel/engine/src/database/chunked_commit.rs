//! Proposes a transaction that is too large for one Raft entry as a series of chunks ([`Part`]).
//!
//! A [`ChunkedCommit`] keeps only a few chunks in flight. Heartbeats and entries of other databases then wait
//! behind those few, instead of behind a whole transaction of 256 MiB.
//!
//! INVARIANT: chunks are proposed in order, and the commit only after all of them are applied. A commit that
//! overtook a chunk (`deferred.rs` in `orion-group`) would be rejected together with its chunks. Tested by
//! `a_chunked_commit_ends_when_all_chunks_are_applied`.
//! INVARIANT: after a chunk is rejected, the commit is never proposed, so no part of the transaction becomes
//! visible. Tested by `a_chunked_commit_ends_at_the_first_refused_chunk`.

use super::Error;
use super::queue::{Queue, not_proposed, outcome_to_result};
use orion_core::entry::{Kind, Pages as Part, Proposal};
use orion_group::group::{Group, Outcome};
use orion_raft::raft::Applied;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Two chunks in flight allow one to be synced while the next one is sent.
const CHUNKS_IN_FLIGHT_MAX: usize = 2;

/// The progress of one chunked commit.
pub(super) struct ChunkedCommit {
    queue: Arc<Queue>,
    state: Mutex<State>,
}

type End = dyn FnOnce(Result<(), Error>) + Send;

struct State {
    parts: std::vec::IntoIter<Part>,
    /// How many more chunks may be proposed now.
    permits: usize,
    /// A thread is proposing chunks. It also uses the permits that are returned meanwhile.
    is_proposing: bool,
    /// Once this is set, no more chunks are proposed.
    failed: Option<Error>,
    /// Called once, when all chunks are applied or one has failed.
    end: Option<Box<End>>,
}

impl ChunkedCommit {
    /// Starts proposing the chunks. The queue counts the applied ones. `end` is called when all are applied,
    /// or with the error that stopped the transaction.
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
            // The callback may run before `propose` returns, so release the lock.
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
        // Free the remaining chunks of a failed transaction.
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
            Outcome::Applied(Applied::Done(_) | Applied::Nothing | Applied::Each(_)) => {
                self.queue.parts_arrived.fetch_add(1, Ordering::Relaxed);
                state.permits += 1;
            }
            Outcome::Applied(_) => state.failed = outcome_to_result(&self.queue.group, outcome).err(),
            // The commit will not be proposed, so the transaction is certainly not applied.
            Outcome::NotLeader | Outcome::Unknown => {
                let message = "this node is no longer the leader; nothing was applied";
                state.failed = Some(Error::not_leader(&self.queue.group, message));
            }
        }
        self.go_on(state);
    }
}

/// An empty first chunk. A member that applies it drops the chunks that it has collected for the database.
#[derive(Clone)]
pub(super) struct Abandonment(Box<Part>);

impl Abandonment {
    /// Returns the abandonment for the transaction of `parts`, or `None` if there are no chunks.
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

    /// Tells the members to drop the chunks. If this proposal fails, the database's next commit or a new
    /// leader's first entry has the same effect.
    ///
    /// INVARIANT: this also happens if only the final commit failed. On a full disk, the chunks would
    /// otherwise enlarge the snapshot that is meant to free space. Tested by
    /// `the_chunks_of_a_refused_commit_are_dropped`.
    pub(super) fn propose(self, group: &Group) {
        let _ = group.propose(Proposal::new(Kind::Pages(*self.0)), drop);
    }
}
