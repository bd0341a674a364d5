//! Strong reads: up to where must be applied here before one may be answered.
//!
//! The leader knows by its lease, or asks a quorum. A follower asks the leader; all that wait at a time share one
//! question. Source: Ongaro, "Consensus: bridging theory and practice", 6.4.
//!
//! INVARIANT: the index is taken after the read was asked for, and holds everything that was acknowledged or shown to anybody
//! before. Writes are acknowledged when the leader has applied them. But a follower may have applied more than the leader,
//! as soon as it was told that it is committed, and have shown it: so on a certain leader what was told counts too. Tested by
//! `what_a_follower_showed_the_leader_shows_too`.

use super::{Error, Group};
use orion_api::LogIndex;
use orion_core::clock::Boottime;
use orion_raft::peer::wire::{ReadAt, ReadIndex};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// How long the leader has to answer.
const ANSWER: Duration = Duration::from_secs(1);

/// A copy that is read within a bound is confirmed anew at this age, or at half of the bound.
const RENEW: Duration = Duration::from_secs(1);

/// The questions of a follower.
#[derive(Debug, Default)]
pub(super) struct ReadIndexes {
    state: Mutex<State>,
    freshness: Mutex<Freshness>,
}

#[derive(Debug, Default)]
struct State {
    /// Somebody asks now; whoever came later waits for the next question.
    asking: bool,
    waiting: Vec<oneshot::Sender<Option<Confirmed>>>,
}

/// What the leader's answers say of this copy. Under load the newest one is hardly ever applied, so it replaces no other.
#[derive(Debug, Default)]
struct Freshness {
    /// When the newest question was asked whose answer is applied.
    at: Option<Boottime>,
    /// The oldest answer that is not.
    pending: Option<Confirmed>,
    /// When a question was last asked that nobody waited for.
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
    /// When it was asked, by this node's clock.
    ///
    /// INVARIANT: a copy gets older while the machine sleeps. Tested by `a_copy_gets_older_while_its_machine_sleeps`.
    asked: Boottime,
    index: LogIndex,
}

/// The newest entry that anybody may have shown or acknowledged, where this node leads for certain.
pub(super) fn newest(applied: LogIndex, told: LogIndex) -> LogIndex {
    applied.max(told)
}

impl Group {
    /// True if a strong read may be answered from what is applied here, at once.
    pub fn is_current(&self) -> bool {
        self.leadership.is_certain() && self.applied_index() >= self.leadership.told()
    }

    /// The term in which this node leads, if nobody else can have been elected yet.
    pub(crate) fn certain_term(&self) -> Option<u64> {
        let term = self.leadership.serving()?;
        self.leadership.is_certain().then_some(term)
    }

    /// Only a leader may go on that has its lease, or that a quorum confirms now. One that is cut off [serves](Group::serves) until it
    /// hears of its successor.
    pub(crate) async fn check_is_confirmed(&self) -> Result<(), Error> {
        match self.leadership.is_certain() {
            true => Ok(()),
            false => self.barrier().await,
        }
    }

    /// True if nobody else can have been elected yet.
    pub fn is_certain(&self) -> bool {
        self.leadership.is_certain()
    }

    /// Waits until everything is applied here that was acknowledged before the call. With `by_quorum` a quorum is asked,
    /// also where a lease would do.
    pub async fn catch_up(self: &Arc<Group>, by_quorum: bool) -> Result<(), Error> {
        if !by_quorum && self.leadership.is_certain() {
            let told = self.leadership.told();
            self.wait_applied(|| self.applied_index() >= told).await;
            return Ok(());
        }
        if self.serves() {
            return self.barrier().await;
        }
        let confirmed = match by_quorum {
            true => self.ask_leader(ReadIndex { by_quorum }).await,
            false => self.shared_question().await,
        };
        let confirmed = confirmed.ok_or(Error::NotLeader)?;
        // Before the wait too: whoever asked may give up.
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
    /// INVARIANT: the leader is asked again long before it is not: who allows a minute wants to read for a minute when nobody leads. Tested by
    /// `a_copy_that_is_read_within_a_bound_stays_young`.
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

    /// How long ago this copy was certainly the newest: the leader was asked then, and what it answered is applied. Zero on a
    /// certain leader.
    pub fn staleness(&self) -> Option<Duration> {
        let (now, is_current) = (self.clock.now(), self.is_current());
        let mut freshness = self.read_indexes.freshness.lock();
        if is_current {
            // For when it is cut off.
            freshness.at = freshness.at.max(Some(now));
            return Some(Duration::ZERO);
        }
        let fresh_at = freshness.at(self.applied_index())?;
        Some(self.clock.since(fresh_at))
    }

    /// A quorum confirmed, after this was called, that this node leads; everything that was shown or acknowledged before is
    /// applied here.
    pub async fn barrier(&self) -> Result<(), Error> {
        // In this order: what was shown until now this leader or an earlier one told, if nobody else led when it was asked.
        let asked = self.clock.now();
        let term = self.leadership.serving().ok_or(Error::NotLeader)?;
        let index = newest(self.applied_index(), self.leadership.told());
        self.confirm(term, asked).await?;
        self.wait_applied(|| self.applied_index() >= index).await;
        Ok(())
    }

    /// A quorum confirms that this node led, in `term`, at `asked`.
    pub(super) async fn confirm(&self, term: u64, asked: Boottime) -> Result<(), Error> {
        let heartbeat = self.raft.trigger().heartbeat().await;
        heartbeat.map_err(|_| Error::NotLeader)?;
        let confirmed = tokio::time::timeout(ANSWER, self.leadership.confirmed(term, asked)).await;
        match confirmed {
            Ok(true) => Ok(()),
            Ok(false) | Err(_) => Err(Error::NotLeader),
        }
    }

    /// As the leader, for a follower.
    pub(super) async fn read_at(&self, question: ReadIndex) -> Result<ReadAt, Error> {
        if !question.by_quorum && self.leadership.is_certain() {
            // Only now: a moment earlier it may have been a new leader that has not applied what was acknowledged.
            let index = newest(self.applied_index(), self.leadership.told());
            return Ok(ReadAt { index: index.0 });
        }
        if !self.serves() {
            return Err(Error::NotLeader);
        }
        self.barrier().await?;
        Ok(ReadAt {
            index: self.applied_index().0,
        })
    }

    async fn shared_question(self: &Arc<Group>) -> Option<Confirmed> {
        let (sender, receiver) = oneshot::channel();
        let begins = {
            let state = &mut *self.read_indexes.state.lock();
            state.waiting.push(sender);
            !std::mem::replace(&mut state.asking, true)
        };
        if begins {
            let group = Arc::clone(self);
            tokio::spawn(async move { group.answer_waiting().await });
        }
        receiver.await.ok().flatten()
    }

    /// Asks as long as somebody waits.
    async fn answer_waiting(&self) {
        loop {
            let waiting = {
                let state = &mut *self.read_indexes.state.lock();
                if state.waiting.is_empty() {
                    state.asking = false;
                    return;
                }
                std::mem::take(&mut state.waiting)
            };
            let confirmed = self.ask_leader(ReadIndex { by_quorum: false }).await;
            for sender in waiting {
                // Whoever left does not want to know.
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
