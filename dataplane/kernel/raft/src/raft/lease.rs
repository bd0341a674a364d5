//! The leader lease: a period in which no other leader can be elected, so strong reads need no quorum round
//! trip.
//!
//! A follower that accepts a request from the leader votes for no other node for [`LEASE`]. [`Lease`] records
//! when each accepted request was sent, and starts the lease at the latest send time that a quorum has
//! accepted. It uses the leader's own clock and trusts only part of the period, so clock rates may differ by
//! 25%. With longer timings, followers also make an explicit [`Promise`](super::Promise), which counts in the
//! same way.
//!
//! INVARIANT: strong reads skip the quorum only while the lease holds. `CLOCK_BOOTTIME` advances during
//! suspend, so a leader that was suspended does not trust its old lease. Tested by
//! `a_lease_counts_from_before_a_quorum_was_asked` and by the chaos tests' strong reads.
//!
//! The lease does not protect against a host that pauses the virtual machine between the clock check and the
//! response. The read policy `revocation_safe` covers that case.
//!
//! Source: Ongaro, "Consensus: bridging theory and practice", 6.4.1.

use orion_core::clock::{Boottime, Clock};
use orion_core::injected_bug::{self, InjectedBug};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

/// How long a follower keeps its vote after it heard from the leader: openraft's `election_timeout_max`.
pub const LEASE: Duration = Duration::from_millis(300);

/// How long a restarted voter neither grants nor requests votes. It covers a lease that the voter may have
/// promised before the restart, plus 25% for clock drift.
pub const FORGOTTEN_VOTE: Duration = Duration::from_millis(LEASE.as_millis() as u64 * 5 / 4);

/// The part of the lease that the leader trusts, in nanoseconds. 80% allows clock rates to differ by 25%.
pub(super) const TRUSTED: u64 = LEASE.as_nanos() as u64 / 10 * 8;

/// Tracks the acknowledgements of followers and derives the leader's lease from them.
#[derive(Debug)]
pub struct Lease {
    own: u64,
    clock: Clock,
    state: Mutex<State>,
    /// The lease holds before this, in nanoseconds of [`Boottime`].
    until: AtomicU64,
    /// The term of `until`, stored before it.
    term: AtomicU64,
    /// The newest index that another member may know to be committed.
    told: AtomicU64,
    /// Notified when a member accepts a request or the voters change.
    heard: Notify,
    /// The latest time that a request wants confirmed, in nanoseconds of [`Boottime`].
    wanted: AtomicU64,
}

#[derive(Debug, Default)]
struct State {
    term: u64,
    /// Since when this node knows that it leads the term.
    entered: Option<Boottime>,
    /// One set, or two while the membership changes.
    voters: Vec<BTreeSet<u64>>,
    /// When the newest request that a member accepted in this term was sent.
    accepted: BTreeMap<u64, Boottime>,
    /// The leader of this term authorized an election: followers may vote at once.
    given_away: bool,
    /// Until when the explicit promise of each member is trusted.
    promised: BTreeMap<u64, Boottime>,
    /// The highest term and id of a candidate that this node may have voted for.
    candidate: (u64, u64),
}

impl Lease {
    /// Creates a lease for node `own`. It does not hold until the voters are set and a quorum has responded.
    pub fn new(own: u64, clock: Clock) -> Lease {
        Lease {
            own,
            clock,
            state: Mutex::default(),
            until: AtomicU64::new(0),
            term: AtomicU64::new(0),
            told: AtomicU64::new(0),
            heard: Notify::new(),
            wanted: AtomicU64::new(0),
        }
    }

    /// The current time on the lease's clock.
    pub fn now(&self) -> Boottime {
        self.clock.now()
    }

    /// Records that commit index `index` is about to be sent to another member, which may apply and expose it
    /// before this node does.
    pub(crate) fn tells(&self, index: u64) {
        self.told.fetch_max(index, Ordering::SeqCst);
    }

    /// The highest commit index sent to any member. No other member exposes a later entry of this leader's
    /// term.
    pub fn told(&self) -> u64 {
        self.told.load(Ordering::SeqCst)
    }

    /// True if this node leads `term`, and no other leader can have been elected before now.
    pub fn holds(&self, term: u64) -> bool {
        // Load in this order, so that seeing a later term's lease implies seeing that term.
        let until = self.until.load(Ordering::Acquire);
        if self.term.load(Ordering::Acquire) != term {
            return false;
        }
        // A sole voter does not need the clock.
        until == u64::MAX
            || self.clock.now().0 < until
            || (until > 0 && injected_bug::is_active(InjectedBug::EndlessLease))
    }

    /// Whether this node has led for `time`, and no quorum has accepted anything that it sent within that.
    pub(crate) fn is_unconfirmed_for(&self, time: Duration) -> bool {
        let state = self.state.lock();
        let since = since(self.own, &state.voters, &state.accepted).or(state.entered);
        since.is_some_and(|since| self.clock.since(since) > time)
    }

    /// `member` accepted, in `term`, what was sent to it at `sent`.
    pub fn accepted(&self, term: u64, member: u64, sent: Boottime) {
        let sent = match injected_bug::is_active(InjectedBug::LeaseFromTheAnswer) {
            true => self.clock.now(),
            false => sent,
        };
        let state = &mut *self.state.lock();
        if !state.enter(term, &self.clock) {
            return;
        }
        let newest = state.accepted.entry(member).or_insert(sent);
        *newest = sent.max(*newest);
        self.publish(state);
    }

    /// `member` answered a heartbeat of `term`, which was `sent` then, with a promise of this `length`.
    /// Returns until when that is trusted.
    pub(crate) fn promised(&self, term: u64, member: u64, sent: Boottime, length: Duration) -> Boottime {
        let until = Boottime(sent.0.saturating_add(length.as_nanos() as u64 / 10 * 8));
        let state = &mut *self.state.lock();
        if state.enter(term, &self.clock) {
            let newest = state.promised.entry(member).or_insert(until);
            *newest = until.max(*newest);
            self.publish(state);
        }
        until
    }

    /// Whether this node may vote for the candidate with this term and id.
    ///
    /// INVARIANT: the leader is part of the majority that its lease rests on. It refuses to vote while
    /// promises extend its lease, and trusts none once it may have voted. Tested by
    /// `a_leader_either_trusts_promises_or_votes`.
    pub fn admit_vote(&self, candidate: (u64, u64)) -> bool {
        let state = &mut *self.state.lock();
        if self.clock.now().0 < state.promised_until(self.own) {
            return false;
        }
        state.candidate = state.candidate.max(candidate);
        true
    }

    /// Makes the next heartbeats go out at once, so that they confirm the leader at `asked`.
    pub fn want_confirmation(&self, asked: Boottime) {
        self.wanted.fetch_max(asked.0, Ordering::SeqCst);
    }

    /// Whether a request waits for a heartbeat that is sent after `sent`.
    pub(crate) fn wants_after(&self, sent: Boottime) -> bool {
        self.wanted.load(Ordering::SeqCst) >= sent.0
    }

    /// The group's voters, in `term`.
    pub fn set_voters(&self, term: u64, voters: Vec<BTreeSet<u64>>) {
        let state = &mut *self.state.lock();
        if state.enter(term, &self.clock) {
            state.voters = voters;
            self.publish(state);
        }
    }

    /// Gives up the lease for a leadership transfer. It never holds again in `term`, even if no leader is
    /// elected, because the transfer message may still be in flight.
    pub fn give_away(&self, term: u64) {
        let state = &mut *self.state.lock();
        if state.enter(term, &self.clock) {
            state.given_away = true;
            self.publish(state);
        }
    }

    /// Waits until a majority has accepted a request sent after `asked` in `term`, which proves that no other
    /// node was the leader at `asked`. Returns false if the term has ended.
    ///
    /// INVARIANT: a response counts only for the request that it belongs to. openraft's own heartbeat round
    /// can credit the acknowledgement of an earlier append to a later one that ends at the same entry, so a
    /// paused leader could confirm itself with stale responses. Tested by
    /// `an_answer_to_an_earlier_append_confirms_no_leader`.
    pub async fn confirmed(&self, term: u64, asked: Boottime) -> bool {
        self.accepted_since(term, asked, None).await
    }

    /// Waits until a majority of `voters`, who need not be voters yet, has accepted a request sent from now
    /// on in `term`. Returns false if the term has ended.
    pub async fn followed_by(&self, term: u64, voters: BTreeSet<u64>) -> bool {
        self.accepted_since(term, self.now(), Some(&[voters])).await
    }

    async fn accepted_since(&self, term: u64, asked: Boottime, voters: Option<&[BTreeSet<u64>]>) -> bool {
        loop {
            let heard = self.heard.notified();
            {
                let state = self.state.lock();
                if state.term > term {
                    return false;
                }
                let since = since(self.own, voters.unwrap_or(&state.voters), &state.accepted);
                if state.term == term && since.is_some_and(|since| since > asked) {
                    return true;
                }
            }
            heard.await;
        }
    }

    fn publish(&self, state: &State) {
        self.term.store(state.term, Ordering::Release);
        self.until.store(state.until(self.own), Ordering::Release);
        self.heard.notify_waiters();
    }
}

impl State {
    /// False if `term` is over.
    fn enter(&mut self, term: u64, clock: &Clock) -> bool {
        if term > self.term {
            *self = State {
                term,
                entered: Some(clock.now()),
                voters: std::mem::take(&mut self.voters),
                candidate: self.candidate,
                ..State::default()
            };
        }
        term == self.term
    }

    fn until(&self, own: u64) -> u64 {
        if self.given_away || self.voters.is_empty() {
            return 0;
        }
        until(own, &self.voters, &self.accepted, TRUSTED).max(self.promised_until(own))
    }

    fn promised_until(&self, own: u64) -> u64 {
        match self.given_away || self.promised.is_empty() || self.candidate > (self.term, own) {
            true => 0,
            false => until(own, &self.voters, &self.promised, 0),
        }
    }
}

/// Returns the end of the lease in nanoseconds of [`Boottime`], trusting each follower's promise for
/// `trusted`. Returns 0 if there is no lease.
///
/// INVARIANT: a leader that is not a voter in every set has no lease, because openraft may elect a sole
/// remaining voter without waiting. Tested by `a_leader_without_a_vote_trusts_no_promise`.
pub(super) fn until(
    own: u64,
    voters: &[BTreeSet<u64>],
    accepted: &BTreeMap<u64, Boottime>,
    trusted: u64,
) -> u64 {
    if !voters.iter().all(|set| set.contains(&own)) {
        return 0;
    }
    since(own, voters, accepted).map_or(0, |since| since.0.saturating_add(trusted))
}

/// The newest time since which each set of voters has a majority that accepted `own` as its leader.
fn since(own: u64, voters: &[BTreeSet<u64>], accepted: &BTreeMap<u64, Boottime>) -> Option<Boottime> {
    let quorums = voters.iter().map(|set| quorum_since(set, own, accepted));
    quorums.min().flatten()
}

/// The newest time since which a majority of `voters` has accepted `own` as their leader.
fn quorum_since(voters: &BTreeSet<u64>, own: u64, accepted: &BTreeMap<u64, Boottime>) -> Option<Boottime> {
    let mut times: Vec<Option<Boottime>> = voters
        .iter()
        .map(|voter| match *voter == own {
            true => Some(Boottime(u64::MAX)),
            false => accepted.get(voter).copied(),
        })
        .collect();
    times.sort_unstable_by(|a, b| b.cmp(a));
    times[voters.len() / 2]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lease(voters: &[&[u64]]) -> Lease {
        let lease = Lease::new(1, Clock::default());
        let voters = voters.iter().map(|set| set.iter().copied().collect()).collect();
        lease.set_voters(1, voters);
        lease
    }

    fn until(lease: &Lease) -> Option<u64> {
        lease.until.load(Ordering::Acquire).checked_sub(TRUSTED)
    }

    #[test]
    fn a_lease_counts_from_before_a_quorum_was_asked() {
        let lease = lease(&[&[1, 2, 3, 4, 5]]);
        lease.accepted(1, 2, Boottime(70));
        assert_eq!(until(&lease), None, "two of five");
        lease.accepted(1, 3, Boottime(50));
        assert_eq!(until(&lease), Some(50));
        lease.accepted(1, 4, Boottime(90));
        assert_eq!(until(&lease), Some(70), "the second newest of the others");
        lease.accepted(1, 4, Boottime(60));
        assert_eq!(until(&lease), Some(70), "an older answer takes nothing back");
        lease.accepted(1, 9, Boottime(99));
        assert_eq!(until(&lease), Some(70), "no voter");
    }

    #[test]
    fn a_leader_that_no_quorum_ever_accepted_is_unconfirmed_too() {
        let lease = lease(&[&[1, 2, 3]]);
        assert!(
            !lease.is_unconfirmed_for(Duration::from_secs(3600)),
            "it has just begun"
        );
        orion_core::clock::work_for(Duration::from_millis(2));
        assert!(lease.is_unconfirmed_for(Duration::from_millis(1)));
    }

    #[tokio::test]
    async fn only_messages_sent_after_the_read_request_confirm_a_leader() {
        let lease = lease(&[&[1, 2, 3]]);
        let mut confirmed = std::pin::pin!(lease.confirmed(1, Boottime(50)));
        lease.accepted(1, 2, Boottime(50));
        assert!(futures::poll!(confirmed.as_mut()).is_pending(), "sent before");
        lease.accepted(1, 3, Boottime(51));
        assert!(confirmed.await);
        let mut over = std::pin::pin!(lease.confirmed(1, Boottime(60)));
        assert!(futures::poll!(over.as_mut()).is_pending());
        lease.accepted(2, 3, Boottime(70));
        assert!(!over.await, "the term is over");
    }

    #[test]
    fn a_leader_either_trusts_promises_or_votes() {
        let hour = Duration::from_secs(3600);
        let (trusting, voting) = (lease(&[&[1, 2, 3]]), lease(&[&[1, 2, 3]]));
        trusting.promised(1, 2, trusting.now(), hour);
        assert!(trusting.holds(1) && !trusting.admit_vote((2, 3)));
        trusting.give_away(1);
        assert!(trusting.admit_vote((2, 3)));
        assert!(voting.admit_vote((2, 3)));
        voting.promised(1, 2, voting.now(), hour);
        assert!(!voting.holds(1), "the reply came after the vote");
        voting.promised(3, 2, voting.now(), hour);
        assert!(voting.holds(3));
    }

    #[test]
    fn a_sole_voter_needs_no_confirmation() {
        let lease = lease(&[&[1]]);
        assert!(lease.holds(1));
        assert!(!lease.holds(2), "another term");
    }

    #[test]
    fn both_sets_of_a_joint_membership_must_agree() {
        let lease = lease(&[&[1, 2, 3], &[1, 4, 5]]);
        lease.accepted(1, 2, Boottime(70));
        assert_eq!(until(&lease), None);
        lease.accepted(1, 5, Boottime(40));
        assert_eq!(until(&lease), Some(40));
    }

    #[test]
    fn a_leader_without_a_vote_trusts_no_promise() {
        let lease = lease(&[&[1, 2, 3], &[2, 3]]);
        lease.accepted(1, 2, Boottime(u64::MAX / 2));
        lease.accepted(1, 3, Boottime(u64::MAX / 2));
        assert!(!lease.holds(1), "elected anew in the middle of its leaving");
        lease.set_voters(1, vec![BTreeSet::from([2])]);
        assert!(!lease.holds(1), "it learns, and leads on for a moment");
    }

    #[test]
    fn another_term_begins_with_nothing() {
        let lease = lease(&[&[1, 2, 3]]);
        lease.accepted(1, 2, Boottime(70));
        lease.accepted(2, 3, Boottime(80));
        assert_eq!(until(&lease), Some(80));
        lease.accepted(1, 2, Boottime(99));
        assert_eq!(until(&lease), Some(80), "an answer of a term that is over");
    }

    #[test]
    fn a_lease_that_was_given_away_never_holds_again_in_its_term() {
        let lease = lease(&[&[1, 2, 3]]);
        lease.accepted(1, 2, Boottime(70));
        lease.give_away(1);
        lease.accepted(1, 3, Boottime(u64::MAX / 2));
        assert!(!lease.holds(1));
        lease.accepted(2, 3, Boottime(u64::MAX / 2));
        assert!(lease.holds(2));
        assert!(!lease.holds(1), "of the term that is over");
    }
}
