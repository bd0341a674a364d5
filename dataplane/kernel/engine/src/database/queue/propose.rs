//! Decides when the pending batch is proposed, and proposes it to Raft.
//!
//! INVARIANT: entries are proposed in version order. Only the thread that set `is_driven` proposes. Nothing
//! is proposed during a [`ChunkedCommit`], because the next commit's chunks would replace its chunks. A
//! chunked commit starts only when no other proposal is in flight, because a delayed one would drop its
//! chunks (`deferred.rs` in `orion-group`). The same holds for a large commit. Tested by
//! `a_large_transaction_waits_for_in_flight_proposals`.
//! INVARIANT: the commits of a request never span two entries. A batch is proposed only between requests, or
//! before the first commit of the running request.

use super::completion::{not_applied, not_proposed, outcome_to_result};
use super::entry::Load;
use super::pacing::FLIGHTS_MAX;
use super::{Queue, State};
use crate::database::chunked_commit::{Abandonment, ChunkedCommit};
use crate::database::head::{Below, Head, InFlightProposal};
use orion_api::Version;
use orion_core::entry::Commit;
use orion_core::page::{Image, PageNo};
use std::sync::Arc;
use std::time::Instant;

/// The largest batch, in bytes of pages, whose entry Raft's thread may build. It takes a fraction of a
/// millisecond. Writes to random keys change a few bytes in two or three pages each, and 32 of them must fit.
pub(super) const LIGHT: u64 = 384 << 10;

/// A proposal whose entry has not been built yet.
///
/// INVARIANT: entries are built outside the queue's lock. An entry of 256 MiB takes a large part of a second,
/// which would block Raft and all writers of the database.
pub(super) struct ProposalDraft {
    pub(super) proposed: Arc<InFlightProposal>,
    pub(super) below: Below,
}

impl Queue {
    /// Whether new jobs must wait until a proposal completes.
    ///
    /// INVARIANT: the backpressure also applies to writes that add no page. Tested by
    /// `pending_requests_are_bounded_while_no_proposal_completes`.
    pub(super) fn is_full(&self, head: &Head) -> bool {
        head.pending_bytes >= self.options.entry_bytes
            || head.answers() >= self.options.waiting_max
            || head.has_large()
    }

    pub(super) fn prepare_proposal(self: &Arc<Self>, state: &mut State) -> Option<ProposalDraft> {
        self.rebase(&mut state.head);
        if state.head.failed.is_some() {
            let is_in_flight = state.head.in_flight.iter().any(|waiting| !waiting.completed);
            if !is_in_flight && !state.is_write_locked {
                state.head.pending_answers.send(&Err(not_applied(&self.group)));
                state.head.discard(self.database.published.load_full());
                state.first_pending = None;
            }
            return None;
        }
        if state.head.pending.is_none() || state.in_parts.is_some() || state.storing.is_some() {
            return None;
        }
        let in_flight_count = state
            .head
            .in_flight
            .iter()
            .filter(|waiting| !waiting.completed)
            .count();
        if !self.is_due(state, in_flight_count) {
            return None;
        }
        // A stream may still hold the write lock. That is safe, because each of its commits is complete.
        let mut layer = state.head.pending.take()?;
        layer.fill_gap(state.head.extent());
        if in_flight_count > 0 && layer.bytes_max() > self.options.entry_bytes {
            state.head.pending = Some(layer);
            return None;
        }
        state.first_pending = None;
        state.pacing.note_proposal(Instant::now());
        let requests = state.head.pending_requests;
        self.counters.entry_requests.observe(requests.max(1) as f64);
        let (proposed, below) = state.head.propose_pending(layer);
        Some(ProposalDraft { proposed, below })
    }

    /// Whether the pending batch should be proposed now.
    fn is_due(self: &Arc<Self>, state: &mut State, in_flight_count: usize) -> bool {
        let (head, has_peers) = (&state.head, self.group.has_peers());
        let is_light = head.pending_bytes <= LIGHT;
        let is_large = head.pending_requests >= self.options.merge_requests || self.is_full(head);
        if in_flight_count > 0 && has_peers && is_light && !is_large && state.pacing.is_congested() {
            return false;
        }
        // A single disk syncs entries one after the other, so a second small entry would only wait there and
        // cost as much as a larger one. With peers, the disks and the network work in parallel.
        let starts_sooner = in_flight_count == 0 || has_peers;
        let is_complete = !state.is_held()
            && (state.jobs.is_empty() || state.is_write_locked || self.awaits_decision(head));
        let is_ready = (starts_sooner && is_complete)
            || is_large
            || (state.first_pending).is_some_and(|first| first.elapsed() >= self.options.merge_time);
        let may_be_paced = has_peers && is_light && in_flight_count < FLIGHTS_MAX;
        is_ready
            && (in_flight_count < self.options.flights_max
                || (may_be_paced && self.is_paced_entry_due(&mut state.pacing)))
    }

    /// Called periodically during a long request. Proposes the commits of earlier requests once they are due,
    /// unless this request has committed too. Only the driver's thread sets `runs_on` and proposes here.
    ///
    /// LIMIT: nothing is proposed while SQLite waits for the object store or is inside one function call, or
    /// after the request's first commit.
    pub(in crate::database) fn goes_on(self: &Arc<Self>) {
        let proposal_draft = {
            let state = &mut *self.state.lock();
            let is_due = state
                .first_pending
                .is_some_and(|first| first.elapsed() >= self.options.merge_time);
            if !is_due || state.runs_on != Some(state.head.commit_count) {
                return;
            }
            self.prepare_proposal(state)
        };
        if let Some(proposal_draft) = proposal_draft {
            self.propose_pending(proposal_draft);
        }
    }

    /// Called on Raft's thread when a proposal has completed. Releases it and proposes the pending batch
    /// directly if that is cheap, because a switch to an SQL thread takes longer than building a small entry.
    /// A driver does all other work.
    pub(super) fn propose_next(self: &Arc<Self>) {
        let proposal_draft = {
            let state = &mut *self.state.lock();
            if state.is_driven {
                return;
            }
            let is_light = state.head.is_light(LIGHT, &self.database.published.load());
            let proposal_draft = is_light.then(|| self.prepare_proposal(state)).flatten();
            state.is_driven = proposal_draft.is_some();
            proposal_draft
        };
        if let Some(proposal_draft) = proposal_draft {
            self.propose_pending(proposal_draft);
            self.state.lock().is_driven = false;
        }
        self.wake();
    }

    pub(super) fn propose_pending(self: &Arc<Self>, proposal_draft: ProposalDraft) {
        if proposal_draft.proposed.layer.is_large() {
            return self.start_large_commit(proposal_draft);
        }
        let Load {
            parts,
            commit,
            images,
        } = match proposal_draft.proposed.layer.bytes_max() > self.options.entry_bytes / 4 {
            true => self.threads.urgently(|| self.load(&proposal_draft)),
            false => self.load(&proposal_draft),
        };
        let version = proposal_draft.proposed.version;
        drop(proposal_draft);
        fail::fail_point!("queue::propose");
        if parts.is_empty() {
            return self.propose(version, commit, images);
        }
        self.state.lock().in_parts = Abandonment::of(&parts);
        let queue = Arc::clone(self);
        ChunkedCommit::start(Arc::clone(self), parts, move |way| match way {
            Ok(()) => queue.propose(version, commit, images),
            Err(error) => queue.completed(version, Err(error)),
        });
    }

    fn propose(self: &Arc<Self>, version: Version, commit: Commit, images: Vec<(PageNo, Image)>) {
        let images = Arc::new(images);
        let (queue, proposed_at) = (Arc::clone(self), Instant::now());
        let load = (commit, Arc::downgrade(&images));
        self.group.propose_commit(self.database.id, load, move |outcome| {
            drop(images);
            let outcome = match outcome {
                Ok(outcome) => outcome,
                Err(why) => return queue.completed(version, Err(not_proposed(&queue.group, why))),
            };
            let (took, result) = (proposed_at.elapsed(), outcome_to_result(&queue.group, outcome));
            queue.counters.commit_seconds.observe(took.as_secs_f64());
            if result.is_ok() {
                queue.state.lock().pacing.note_commit(took, proposed_at + took);
            }
            queue.completed(version, result);
        });
    }
}
