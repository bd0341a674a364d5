//! The read index: how far this member must have applied the log before it may serve a strong read.
//!
//! The leader gets the index from its lease, or by asking a quorum. A follower asks the leader, and
//! concurrent reads share one request. See Ongaro, "Consensus: bridging theory and practice", 6.4.
//!
//! INVARIANT: the index is taken after the read arrives, and covers everything that was acknowledged or
//! returned to any client before. A write is acknowledged when the leader has applied it. But a follower may
//! apply a committed entry before the leader does, and return it to a client. So a leader with a lease also
//! counts the commit index that it has sent to followers. Tested by
//! `the_leader_shows_all_that_a_follower_showed`.
//! INVARIANT: with automatic failover, the leader also needs the group's [lease](super::lease) at some time
//! after the read arrives. No other group can then have acknowledged a write before the read.

use super::{Error, Group};
use orion_api::LogIndex;
use orion_core::clock::Boottime;
use orion_raft::peer::wire::{ReadAt, ReadIndex};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// How long the leader has to answer.
const ANSWER: Duration = Duration::from_secs(1);

/// A replica with bounded-staleness reads is reconfirmed at this age, or at half of the bound.
const RENEW: Duration = Duration::from_secs(1);

/// While a request is in flight, a further one starts after a quarter of the last one's time, and no sooner than
/// this. A read that is far from the leader would otherwise wait for the end of one round trip before its own.
const OVERLAP_AFTER: Duration = Duration::from_millis(2);

/// LIMIT: the requests in flight.
const IN_FLIGHT_MAX: usize = 8;

/// A follower's read-index requests to the leader.
#[derive(Debug, Default)]
pub(super) struct ReadIndexes {
    state: Mutex<State>,
    freshness: Mutex<Freshness>,
}

#[derive(Debug, Default)]
struct State {
    /// The tasks that send requests, one at a time each. Reads that arrive later wait for the next request.
    askers: usize,
    /// When a further task may start.
    overlaps_from: Option<Instant>,
    /// The time that the last answer took.
    round_trip: Duration,
    waiting: Vec<oneshot::Sender<Option<Confirmed>>>,
}

impl State {
    /// Whether a read that arrives now starts a task.
    fn starts_asker(&mut self, now: Instant) -> bool {
        let may_overlap = self.askers < IN_FLIGHT_MAX && self.overlaps_from.is_some_and(|from| from <= now);
        let starts = self.askers == 0 || may_overlap;
        if starts {
            self.askers += 1;
            self.note_request(now);
        }
        starts
    }

    fn note_request(&mut self, now: Instant) {
        self.overlaps_from = Some(now + OVERLAP_AFTER.max(self.round_trip / 4));
    }
}

/// How fresh this replica is, according to the leader's responses. Under load the newest response is rarely
/// applied yet, so it does not replace an older pending one.
#[derive(Debug, Default)]
struct Freshness {
    /// The send time of the newest request whose index is applied.
    at: Option<Boottime>,
    /// The oldest response whose index is not applied yet.
    pending: Option<Confirmed>,
    /// When the last background request was sent.
    renewed: Option<Boottime>,
}

impl Freshness {
    fn note(&mut self, confirmed: Confirmed, applied: LogIndex) {
        let before = self.at(applied);
        match confirmed.index <= applied {
            true => self.at = before.max(Some(confirmed.asked)),
            false => self.pending = self.pending.or(Some(confirmed)),
        }
    }

    fn at(&mut self, applied: LogIndex) -> Option<Boottime> {
        let arrived = self.pending.take_if(|pending| pending.index <= applied);
        self.at = self.at.max(arrived.map(|confirmed| confirmed.asked));
        self.at
    }
}

/// The leader's answer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Confirmed {
    /// When the request was sent, by this node's clock.
    ///
    /// INVARIANT: a replica ages while the machine is suspended. Tested by
    /// `a_copy_gets_older_while_its_machine_sleeps`.
    asked: Boottime,
    index: LogIndex,
}

/// The highest index that any member may have returned or acknowledged, given that this node holds the lease.
pub(super) fn newest(applied: LogIndex, told: LogIndex) -> LogIndex {
    applied.max(told)
}

impl Group {
    /// True if a strong read may be answered from what is applied here, at once.
    pub fn is_current(&self) -> bool {
        self.leadership.is_certain() && self.applied_index() >= self.leadership.told() && self.has_lease()
    }

    /// The term in which this node leads, if its lease rules out another leader.
    pub(crate) fn certain_term(&self) -> Option<u64> {
        let term = self.leadership.serving()?;
        self.leadership.is_certain().then_some(term)
    }

    /// Fails unless this node holds the leader lease or a quorum confirms it now. A partitioned leader still
    /// [serves](Group::serves) until it learns of its successor.
    pub(crate) async fn check_is_confirmed(&self) -> Result<(), Error> {
        match self.leadership.is_certain() {
            true => Ok(()),
            false => self.barrier().await,
        }
    }

    /// Whether this node is the leader and its lease rules out another.
    pub fn is_certain(&self) -> bool {
        self.leadership.is_certain()
    }

    /// Waits until this member has applied every write that was acknowledged before the call. With
    /// `by_quorum`, asks a quorum even if the lease would suffice.
    pub async fn catch_up(self: &Arc<Group>, by_quorum: bool) -> Result<(), Error> {
        if !by_quorum && self.leadership.is_certain() {
            let told = self.leadership.told();
            self.wait_applied(|| self.applied_index() >= told).await;
            return self.wait_for_lease().await;
        }
        if self.serves() {
            self.barrier().await?;
            return self.wait_for_lease().await;
        }
        let confirmed = match by_quorum {
            true => self.ask_leader(ReadIndex { by_quorum }).await,
            false => self.shared_question().await,
        };
        let confirmed = confirmed.ok_or(Error::NotLeader)?;
        // Record this before the wait too, because the caller may give up.
        self.note_confirmed(confirmed);
        self.wait_applied(|| self.applied_index() >= confirmed.index)
            .await;
        self.note_confirmed(confirmed);
        Ok(())
    }

    fn note_confirmed(&self, confirmed: Confirmed) {
        let mut freshness = self.read_indexes.freshness.lock();
        freshness.note(confirmed, self.applied_index());
    }

    /// Whether the [staleness](Group::staleness) is at most `bound`.
    ///
    /// INVARIANT: the replica is reconfirmed long before it reaches the bound. A client that allows a minute
    /// expects reads to work for a minute without a leader. Tested by
    /// `a_replica_that_serves_bounded_staleness_reads_stays_fresh`.
    pub fn is_within(self: &Arc<Group>, bound: Duration) -> bool {
        let Some(age) = self.staleness().filter(|age| *age <= bound) else {
            return false;
        };
        let apart = RENEW.min(bound / 2);
        if age > apart {
            let renewed = &mut self.read_indexes.freshness.lock().renewed;
            if renewed.is_none_or(|at| self.clock.since(at) > apart) {
                *renewed = Some(self.clock.now());
                tokio::spawn(Arc::clone(self).renew());
            }
        }
        true
    }

    async fn renew(self: Arc<Group>) {
        if let Some(confirmed) = self.shared_question().await {
            self.note_confirmed(confirmed);
        }
    }

    /// How long ago this replica was last known to be current: the age of the newest read-index request whose
    /// index is applied. Zero on a leader that holds the lease.
    pub fn staleness(&self) -> Option<Duration> {
        let (now, is_current) = (self.clock.now(), self.is_current());
        let mut freshness = self.read_indexes.freshness.lock();
        if is_current {
            // Remember the time, in case this leader is partitioned later.
            freshness.at = freshness.at.max(Some(now));
            return Some(Duration::ZERO);
        }
        let fresh_at = freshness.at(self.applied_index())?;
        Some(self.clock.since(fresh_at))
    }

    /// Waits until a quorum confirms, after this call began, that this node is the leader. Everything that
    /// was returned or acknowledged before is then applied here.
    pub async fn barrier(&self) -> Result<(), Error> {
        // The order matters. If no other leader existed at `asked`, this leader or an earlier one has
        // announced everything that any member returned until then.
        let asked = self.clock.now();
        let term = self.leadership.serving().ok_or(Error::NotLeader)?;
        let index = newest(self.applied_index(), self.leadership.told());
        self.confirm(term, asked).await?;
        self.wait_applied(|| self.applied_index() >= index).await;
        Ok(())
    }

    /// A quorum confirms that this node led, in `term`, at `asked`.
    pub(super) async fn confirm(&self, term: u64, asked: Boottime) -> Result<(), Error> {
        self.leadership.lease.want_confirmation(asked);
        let heartbeat = self.raft.trigger().heartbeat().await;
        heartbeat.map_err(|_| Error::NotLeader)?;
        let confirmed = tokio::time::timeout(ANSWER, self.leadership.confirmed(term, asked)).await;
        match confirmed {
            Ok(true) => Ok(()),
            Ok(false) | Err(_) => Err(Error::NotLeader),
        }
    }

    /// On the leader: answers a follower's read-index request.
    pub(super) async fn read_at(&self, question: ReadIndex) -> Result<ReadAt, Error> {
        if !question.by_quorum && self.leadership.is_certain() {
            // Read the index after the lease check. Just before it, this node may have been a new leader that
            // had not applied all acknowledged writes.
            let index = newest(self.applied_index(), self.leadership.told());
            self.wait_for_lease().await?;
            return Ok(ReadAt { index: index.0 });
        }
        if !self.serves() {
            return Err(Error::NotLeader);
        }
        self.barrier().await?;
        self.wait_for_lease().await?;
        Ok(ReadAt {
            index: self.applied_index().0,
        })
    }

    async fn shared_question(self: &Arc<Group>) -> Option<Confirmed> {
        let (sender, receiver) = oneshot::channel();
        let begins = {
            let state = &mut *self.read_indexes.state.lock();
            state.waiting.push(sender);
            state.starts_asker(Instant::now())
        };
        if begins {
            let group = Arc::clone(self);
            tokio::spawn(async move { group.answer_waiting().await });
        }
        receiver.await.ok().flatten()
    }

    /// Sends requests to the leader as long as reads are waiting.
    async fn answer_waiting(&self) {
        loop {
            let began = Instant::now();
            let waiting = {
                let state = &mut *self.read_indexes.state.lock();
                if state.waiting.is_empty() {
                    state.askers -= 1;
                    return;
                }
                state.note_request(began);
                std::mem::take(&mut state.waiting)
            };
            let confirmed = self.ask_leader(ReadIndex { by_quorum: false }).await;
            if confirmed.is_some() {
                self.read_indexes.state.lock().round_trip = began.elapsed();
            }
            for sender in waiting {
                // The receiver may have given up.
                let _ = sender.send(confirmed);
            }
        }
    }

    async fn ask_leader(&self, question: ReadIndex) -> Option<Confirmed> {
        let peers = self.peers.as_ref()?;
        let link = peers.links.to(self.leader()?)?;
        let asked = self.clock.now();
        let request = link.request(Some((&self.name, self.incarnation)), question);
        let mut control = link.control.clone();
        let answer = tokio::time::timeout(ANSWER, control.read_index(request))
            .await
            .ok()?;
        Some(Confirmed {
            asked,
            index: LogIndex(answer.ok()?.into_inner().index),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_overlap_only_when_they_are_slow() {
        for (round_trip_ms, expected) in [(1, 1), (100, 4)] {
            let (mut state, began) = (State::default(), Instant::now());
            state.round_trip = Duration::from_millis(round_trip_ms);
            let arrivals = (0..100).map(|read| began + state.round_trip * read / 100);
            let started = Vec::from_iter(arrivals)
                .into_iter()
                .filter(|at| state.starts_asker(*at));
            assert_eq!(started.count(), expected);
        }
    }
    use orion_core::clock::Clock;

    #[test]
    fn a_copy_that_always_lags_a_little_knows_how_fresh_it_is() {
        let (mut freshness, mut before) = (Freshness::default(), None);
        for applied in 0..5 {
            let (asked, index) = (Clock::default().now(), LogIndex(applied + 1));
            freshness.note(Confirmed { asked, index }, LogIndex(applied));
            assert_eq!(freshness.at(LogIndex(applied)), before.replace(asked));
        }
    }
}
