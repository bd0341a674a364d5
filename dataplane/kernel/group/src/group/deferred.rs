//! Retries proposals that Raft rejects temporarily.
//!
//! A leader that has not heard from a quorum for one lease rejects all proposals (openraft's
//! `ForwardReason::LeaseExpired`). Usually the cause is a slow disk or a busy network, and the quorum answers
//! a moment later. If callers had to retry, every transaction would start over, and one of 256 MiB might
//! never commit. So [`Deferred`] queues rejected proposals until a quorum answers.
//!
//! Raft may still have accepted a later proposal. If that one depends on a rejected one, the state machine
//! refuses it, and it is queued too.
//!
//! INVARIANT: a proposal is retried only if it certainly had no effect: Raft rejected it, or the state
//! machine refused it. Tested by `deferred_proposals_are_applied_once_and_in_order`.
//! INVARIANT: queued proposals are retried in their original order, and new proposals queue behind them.
//! LIMIT: both the waiting time and the length of the queue are bounded.

use super::{Group, NotProposed, Outcome};
use openraft::errors::{ClientWriteError, ForwardReason};
use orion_core::entry::Proposal;
use orion_raft::raft::{Applied, Callback, WriteResult};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// Queued proposals fail after the quorum has been silent this long, so that clients can find another leader.
const TIMEOUT: Duration = Duration::from_secs(1);

/// How often the state machine may refuse a proposal before it fails. Without a limit, two invalid proposals
/// could keep requeuing each other.
const REFUSALS_MAX: u8 = 8;

/// The queue length at which new proposals are rejected.
const WAITING_MAX: usize = 10_000;

/// The queue of proposals that wait for a quorum.
#[derive(Default)]
pub(super) struct Deferred {
    state: Mutex<State>,
    /// Whether any proposal is queued. Changed under the lock.
    is_waiting: AtomicBool,
    /// How often a proposal was requeued. Changed under the lock, after `is_waiting`.
    returns: AtomicU64,
    places: AtomicU64,
    came: Notify,
}

#[derive(Default)]
struct State {
    /// The queued proposals, in their original order.
    waiting: BTreeMap<u64, Attempt>,
    /// Whether the retry task has ended.
    is_over: bool,
}

/// A proposal and the callback for its outcome.
struct Attempt {
    place: u64,
    proposal: Proposal,
    /// When it first had to wait.
    since: Option<Instant>,
    /// How often the state machine has refused it.
    refusals: u8,
    on_outcome: Box<dyn FnOnce(Outcome) + Send>,
}

impl Deferred {
    /// Passes a proposal to `send`, or queues it if others are waiting.
    pub(super) fn propose<S>(
        self: &Arc<Deferred>,
        proposal: Proposal,
        on_outcome: impl FnOnce(Outcome) + Send + 'static,
        send: S,
    ) -> Result<(), NotProposed>
    where
        S: FnOnce(Proposal, Box<dyn FnOnce(Option<WriteResult>) + Send>) -> Result<(), NotProposed>,
    {
        // Read this before checking the queue, so that `completed` detects anything requeued after the check.
        let returns = self.returns.load(SeqCst);
        let attempt = Attempt {
            place: self.places.fetch_add(1, SeqCst),
            proposal: proposal.clone(),
            since: None,
            refusals: 0,
            on_outcome: Box::new(on_outcome),
        };
        if self.is_waiting.load(SeqCst) {
            let state = &mut *self.state.lock();
            if self.is_waiting.load(SeqCst) && !state.is_over {
                if state.waiting.len() >= WAITING_MAX {
                    return Err(NotProposed::Overloaded);
                }
                state.wait(attempt);
                return Ok(());
            }
        }
        let deferred = Arc::clone(self);
        send(
            proposal,
            Box::new(move |result| deferred.completed(attempt, returns, result)),
        )
    }

    /// Handles Raft's result. `returns` is the requeue count at the time of the proposal.
    fn completed(&self, mut attempt: Attempt, returns: u64, result: Option<WriteResult>) {
        let comes_back = match &result {
            Some(Err(ClientWriteError::ForwardToLeader(to))) => to.reason == ForwardReason::LeaseExpired,
            // The refusal may be due to an earlier proposal that was requeued. See the module comment.
            Some(Ok(response)) if matches!(response.data, Applied::Refused(_)) => {
                attempt.refusals += 1;
                attempt.refusals <= REFUSALS_MAX && self.returns.load(SeqCst) != returns
            }
            Some(_) | None => false,
        };
        if comes_back {
            let state = &mut *self.state.lock();
            if !state.is_over {
                self.is_waiting.store(true, SeqCst);
                self.returns.fetch_add(1, SeqCst);
                state.wait(attempt);
                self.came.notify_one();
                return;
            }
        }
        (attempt.on_outcome)(outcome(result));
    }

    /// Passes all queued proposals to `send`. If no quorum has answered, fails them as not applied.
    fn hand_on<S>(self: &Arc<Deferred>, is_heard: bool, send: S)
    where
        S: Fn(Proposal, Box<dyn FnOnce(Option<WriteResult>) + Send>) -> Result<(), NotProposed>,
    {
        let before = self.returns.load(SeqCst);
        // Stop as soon as Raft rejects one again.
        while self.returns.load(SeqCst) == before {
            let waiting = {
                let state = &mut *self.state.lock();
                self.is_waiting.store(!state.waiting.is_empty(), SeqCst);
                std::mem::take(&mut state.waiting)
            };
            if waiting.is_empty() {
                return;
            }
            for attempt in waiting.into_values() {
                let is_late = attempt.since.is_some_and(|since| since.elapsed() >= TIMEOUT);
                if !is_heard || is_late {
                    (attempt.on_outcome)(Outcome::NotLeader);
                    continue;
                }
                let deferred = Arc::clone(self);
                let proposal = attempt.proposal.clone();
                // This callback is dropped if Raft's queue is full.
                let completed = Callback::new(move |result| match result {
                    // Use `before`, because a proposal requeued during this same pass may be the missing one.
                    Some(result) => deferred.completed(attempt, before, result),
                    None => (attempt.on_outcome)(Outcome::NotLeader),
                });
                let _ = send(proposal, Box::new(move |result| completed.complete(result)));
            }
        }
    }

    /// How often a proposal was requeued.
    pub(super) fn returns(&self) -> u64 {
        self.returns.load(SeqCst)
    }

    fn end(&self) {
        let waiting = {
            let state = &mut *self.state.lock();
            state.is_over = true;
            std::mem::take(&mut state.waiting)
        };
        for attempt in waiting.into_values() {
            (attempt.on_outcome)(Outcome::NotLeader);
        }
    }
}

impl State {
    fn wait(&mut self, mut attempt: Attempt) {
        attempt.since.get_or_insert_with(Instant::now);
        self.waiting.insert(attempt.place, attempt);
    }
}

impl Group {
    /// Retries queued proposals as soon as a quorum answers, until the group stops.
    pub(super) fn retry_deferred(self: &Arc<Group>, deferred: Arc<Deferred>) {
        let (group, leadership) = (Arc::downgrade(self), Arc::clone(&self.leadership));
        tokio::spawn(async move {
            let hand_on = async {
                loop {
                    deferred.came.notified().await;
                    while deferred.is_waiting.load(SeqCst) {
                        let Some(group) = group.upgrade() else { return };
                        let is_heard = match group.leadership.serving() {
                            Some(term) => group.confirm(term, group.clock.now()).await.is_ok(),
                            None => false,
                        };
                        deferred.hand_on(is_heard, |proposal, on_result| group.send(proposal, on_result));
                    }
                }
            };
            tokio::select! {
                biased;
                _ = pin!(leadership.wait_until_stopped()) => {}
                () = hand_on => {}
            }
            deferred.end();
        });
    }
}

/// Converts Raft's result to the outcome for the proposer.
pub(super) fn outcome(result: Option<WriteResult>) -> Outcome {
    match result {
        Some(Ok(response)) => Outcome::Applied(response.data),
        Some(Err(ClientWriteError::ForwardToLeader(_))) => Outcome::NotLeader,
        Some(Err(_)) | None => Outcome::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use openraft::errors::ForwardToLeader;
    use openraft::raft::ClientWriteResponse;
    use orion_api::Version;
    use orion_core::entry::{Kind, SetFormatLevel};
    use orion_raft::log::log_id;
    use orion_raft::raft::Refused;
    use proptest::prelude::*;
    use std::cell::{Cell, RefCell};
    use std::collections::VecDeque;

    type OnResult = Box<dyn FnOnce(Option<WriteResult>) + Send>;

    /// Something that takes proposals like Raft, with a state machine on which each builds on the one before.
    #[derive(Default)]
    struct Leader {
        is_silent: Cell<bool>,
        sent: RefCell<VecDeque<(u64, OnResult)>>,
        taken: RefCell<VecDeque<(u64, OnResult)>>,
        version: Cell<u64>,
        /// What it does while it is given proposals, the next last.
        meanwhile: RefCell<Vec<u8>>,
    }

    impl Leader {
        fn send(&self, proposal: &Proposal, on_result: OnResult) -> Result<(), NotProposed> {
            let Some(Kind::SetFormatLevel(set)) = &proposal.command.kind else {
                panic!("another proposal");
            };
            self.sent.borrow_mut().push_back((set.level.into(), on_result));
            let step = self.meanwhile.borrow_mut().pop();
            self.step(step.unwrap_or(u8::MAX));
            Ok(())
        }

        fn step(&self, step: u8) {
            match step {
                0 => drop(self.take()),
                1 => drop(self.apply()),
                2 => self.is_silent.set(!self.is_silent.get()),
                3 => {
                    self.is_silent.set(!self.is_silent.get());
                    self.take();
                }
                _ => {}
            }
        }

        fn take(&self) -> bool {
            let Some((version, on_result)) = self.sent.borrow_mut().pop_front() else {
                return false;
            };
            if self.is_silent.get() {
                let silent = ForwardToLeader::empty().with_reason(ForwardReason::LeaseExpired);
                on_result(Some(Err(ClientWriteError::ForwardToLeader(silent))));
            } else {
                self.taken.borrow_mut().push_back((version, on_result));
            }
            true
        }

        fn apply(&self) -> bool {
            let Some((version, on_result)) = self.taken.borrow_mut().pop_front() else {
                return false;
            };
            let is_next = version == self.version.get() + 1;
            let data = match is_next {
                true => Applied::Done(Some(Version(self.version.replace(version) + 1))),
                false => Applied::Refused(Refused::Version),
            };
            on_result(Some(Ok(ClientWriteResponse {
                log_id: log_id(1, 1, version),
                data,
                membership: None,
            })));
            true
        }
    }

    fn proposal(level: u32) -> Proposal {
        Proposal::new(Kind::SetFormatLevel(SetFormatLevel { level }))
    }

    proptest! {
        #[test]
        fn deferred_proposals_are_applied_once_and_in_order(
            steps in prop::collection::vec(0..8_u8, 1..200),
            meanwhile in prop::collection::vec(0..6_u8, 0..200),
        ) {
            let (deferred, leader) = (Arc::new(Deferred::default()), Leader::default());
            *leader.meanwhile.borrow_mut() = meanwhile;
            let send = |proposal: Proposal, on_result| leader.send(&proposal, on_result);
            let outcomes = Arc::new(Mutex::new(Vec::new()));
            let mut proposed = 0;
            let hand_on = || {
                // Raft may learn of the quorum's answer later than this node, and still reject proposals.
                let waits = deferred.is_waiting.load(SeqCst);
                deferred.hand_on(true, send);
                waits
            };
            for step in steps {
                match step {
                    0..4 => leader.step(step),
                    4..7 => {
                        proposed += 1;
                        let outcomes = Arc::clone(&outcomes);
                        let on_outcome = move |outcome| outcomes.lock().push(outcome);
                        let taken = deferred.propose(proposal(proposed), on_outcome, send);
                        prop_assert_eq!(taken, Ok(()));
                    }
                    _ => drop(hand_on()),
                }
            }
            leader.is_silent.set(false);
            leader.meanwhile.borrow_mut().clear();
            while leader.take() || leader.apply() || hand_on() {}
            let in_order = (1..=u64::from(proposed)).map(|version| Applied::Done(Some(Version(version))));
            let in_order: Vec<Outcome> = in_order.map(Outcome::Applied).collect();
            prop_assert_eq!(&*outcomes.lock(), &in_order);
        }
    }

    #[test]
    fn a_proposal_that_raft_never_accepts_is_certainly_not_applied() {
        let (deferred, leader) = (Arc::new(Deferred::default()), Leader::default());
        let send = |proposal: Proposal, on_result| leader.send(&proposal, on_result);
        let outcomes = Arc::new(Mutex::new(Vec::new()));
        let propose = || {
            let outcomes = Arc::clone(&outcomes);
            let on_outcome = move |outcome| outcomes.lock().push(outcome);
            deferred
                .propose(proposal(1), on_outcome, send)
                .expect("it is taken");
        };
        leader.is_silent.set(true);
        propose();
        assert!(leader.take());
        deferred.hand_on(false, send);
        assert_eq!(*outcomes.lock(), [Outcome::NotLeader], "no quorum answers");
        propose();
        assert!(leader.take());
        propose();
        assert!(!leader.take(), "it waits behind the other");
        deferred.end();
        propose();
        assert!(leader.take());
        assert_eq!(*outcomes.lock(), vec![Outcome::NotLeader; 4], "the group stopped");
    }
}
