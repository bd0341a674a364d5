//! Whether this node leads its group, and until when that is certain.

use super::Machine;
use openraft::async_runtime::WatchSender;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::type_config::TypeConfigExt;
use openraft::type_config::alias::{WatchReceiverOf, WatchSenderOf};
use openraft::{Raft, ServerState};
use orion_api::{LogIndex, NodeId};
use orion_core::clock::Boottime;
use orion_raft::peer::{Peers, Retired};
use orion_raft::raft::{Lease, LogId, Types};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// So long may members take to answer before they are taken to be away: many heartbeats.
pub(super) const ANSWER: Duration = Duration::from_secs(1);

/// Who leads and who belongs to the group.
///
/// INVARIANT: it changes seldom. Each of openraft's own channels changes with every append at a follower, and would wake another thread for it.
/// Tested by `entries_wake_nobody_who_waits_for_other_members`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Roster {
    pub(super) leader: Option<u64>,
    /// The entry that says who the members are.
    pub(super) members: Option<LogId>,
}

impl Roster {
    fn of(metrics: &openraft::RaftMetrics<Types>) -> Roster {
        Roster {
            leader: metrics.current_leader,
            members: *metrics.membership_config.log_id(),
        }
    }
}

/// What follows from Raft's state for whoever serves.
pub(super) struct Leadership {
    /// The term in which it leads and serves; 0 for none.
    serving: AtomicU64,
    term: AtomicU64,
    /// The term in which this node stopped leading of its own will; 0 for none.
    given_away: AtomicU64,
    /// Who took over then, where Raft cannot say it; 0 for nobody.
    successor: AtomicU64,
    retired: Retired,
    /// Held from a look at these, and at `stopped`, until it is said what follows.
    saying: Mutex<()>,
    /// Whether it serves. openraft's kind of channel, as for what Raft says of itself.
    changed: WatchSenderOf<Types, bool>,
    /// Never newer than all of Raft's metrics.
    roster: WatchSenderOf<Types, Roster>,
    /// Why Raft stopped, once it has.
    stopped: OnceLock<String>,
    lease: Arc<Lease>,
}

impl Leadership {
    /// Follows Raft until it stops. Where members are is told to `peers`.
    pub(super) fn watch(
        raft: &Raft<Types, Machine>,
        lease: Arc<Lease>,
        retired: Retired,
        peers: Option<Arc<Peers>>,
    ) -> Arc<Leadership> {
        let leadership = Arc::new(Leadership {
            serving: AtomicU64::new(0),
            term: AtomicU64::new(0),
            given_away: AtomicU64::new(0),
            successor: AtomicU64::new(0),
            retired,
            saying: Mutex::default(),
            changed: Types::watch_channel(false).0,
            roster: Types::watch_channel(Roster::of(&raft.metrics().borrow_watched())).0,
            stopped: OnceLock::new(),
            lease,
        });
        // All metrics change with every entry, those of the server at a leader seldom.
        let (mut metrics, mut server) = (raft.metrics(), raft.server_metrics());
        let watched = Arc::clone(&leadership);
        // Beside Raft's own: it is woken by entries.
        Types::spawn(async move {
            let (mut known, mut is_over, mut is_told) = (None, false, false);
            loop {
                let waits_for_entry = {
                    let metrics = metrics.borrow_and_update();
                    let members = &metrics.membership_config;
                    let found = Some((metrics.current_term, metrics.state, *members.log_id()));
                    if std::mem::replace(&mut known, found) != found {
                        watched.note_members(&metrics);
                        if let Some(peers) = &peers {
                            for (id, node) in members.membership().nodes() {
                                peers.links.learn_from_membership(NodeId(*id), &node.address);
                            }
                        }
                    }
                    if let Err(fatal) = &metrics.running_state {
                        return watched.end(&fatal.to_string());
                    }
                    let waits_for_entry = watched.note(&metrics);
                    let now = Roster::of(&metrics);
                    watched
                        .roster
                        .send_if_modified(|before| std::mem::replace(before, now) != now);
                    waits_for_entry
                };
                if is_over {
                    return watched.end("it was dropped");
                }
                // openraft tells the server's first, and then, whatever changed, all: one more look, or a change is missed.
                is_told = !waits_for_entry && !is_told;
                is_over = match is_told {
                    true => server.changed().await.is_err(),
                    false => metrics.changed().await.is_err(),
                };
            }
        });
        leadership
    }

    /// INVARIANT: true only for a leader that has applied an entry of its own term: with it everything that was acknowledged
    /// in earlier terms is applied.
    ///
    /// Answers whether it leads and has not.
    fn note(&self, metrics: &openraft::RaftMetrics<Types>) -> bool {
        let term = metrics.current_term;
        let leads = metrics.state == ServerState::Leader;
        let now = leads && metrics.last_applied.is_some_and(|id| id.leader_id.term == term);
        self.term.store(term, Ordering::Release);
        let _said = self.saying.lock();
        let is_over = self.stopped.get().is_some()
            || self.retired.get().is_some()
            || self.given_away.load(Ordering::Acquire) == term;
        self.say(if now && !is_over { term } else { 0 });
        leads && !now
    }

    fn note_members(&self, metrics: &openraft::RaftMetrics<Types>) {
        if metrics.state == ServerState::Leader {
            let voters = metrics.membership_config.membership().get_joint_config().clone();
            self.lease.set_voters(metrics.current_term, voters);
        }
    }

    fn say(&self, serving: u64) {
        self.serving.store(serving, Ordering::Release);
        let serves = serving != 0;
        self.changed
            .send_if_modified(|before| std::mem::replace(before, serves) != serves);
    }

    /// The group stops. Whoever waits is told.
    pub(super) fn end(&self, why: &str) {
        let _said = self.saying.lock();
        // The first reason is the one.
        let _ = self.stopped.set(why.to_owned());
        self.serving.store(0, Ordering::Release);
        self.changed.send_if_modified(|serves| {
            *serves = false;
            true
        });
    }

    pub(super) fn serves(&self) -> bool {
        self.serving().is_some()
    }

    /// The term in which this node leads and serves.
    pub(super) fn serving(&self) -> Option<u64> {
        let term = self.serving.load(Ordering::Acquire);
        (term != 0).then_some(term)
    }

    /// True if this node leads, and nobody else can have been elected yet.
    ///
    /// INVARIANT: it serves the very term that the lease is of. What Raft says of itself arrives here a moment later: in
    /// between, a node may have been replaced and have won a new term, in which it has applied nothing yet.
    pub(super) fn is_certain(&self) -> bool {
        self.serving().is_some_and(|term| self.lease.holds(term))
    }

    /// The newest index that anybody else may have applied, where this node [is certain](Leadership::is_certain).
    pub(super) fn told(&self) -> LogIndex {
        LogIndex(self.lease.told())
    }

    /// Waits until a quorum confirms, in `term`, that nobody else led at `asked`; false if it will not.
    pub(super) async fn confirmed(&self, term: u64, asked: Boottime) -> bool {
        let mut changed = self.changes();
        tokio::select! {
            biased;
            confirmed = self.lease.confirmed(term, asked) => confirmed,
            () = changed.until(|serves| !serves) => false,
        }
    }

    /// Waits for a moment until a majority of `voters`, who may only begin to vote, answers; false if it does not.
    pub(super) async fn is_followed_by(&self, voters: BTreeSet<u64>) -> bool {
        let term = self.term.load(Ordering::Acquire);
        let followed = self.lease.followed_by(term, voters);
        tokio::time::timeout(ANSWER, followed).await.unwrap_or(false)
    }

    /// Another node may be elected at once: this one serves no more in this term, and what was certain is so no more.
    pub(super) fn give_away(&self) {
        let _said = self.saying.lock();
        let term = self.term.load(Ordering::Acquire);
        self.successor.store(0, Ordering::Release);
        self.given_away.store(term, Ordering::Release);
        self.lease.give_away(term);
        self.say(0);
    }

    pub(super) fn note_successor(&self, node: NodeId) {
        self.successor.store(node.0, Ordering::Release);
    }

    /// That one, as long as Raft is in the term that was given away.
    pub(super) fn successor(&self) -> Option<NodeId> {
        let is_given_away = self.given_away.load(Ordering::Acquire) == self.term.load(Ordering::Acquire);
        let node = self.successor.load(Ordering::Acquire);
        (is_given_away && node != 0).then_some(NodeId(node))
    }

    /// Asks a quorum for each strong read from now on, as long as this term lasts.
    ///
    /// INVARIANT: a leader that is to vote no more trusts no lease: where one voter stays, openraft may elect it without
    /// waiting. Tested by `a_leader_that_stops_voting_trusts_no_lease`.
    pub(super) fn stop_trusting(&self) {
        self.lease.give_away(self.term.load(Ordering::Acquire));
    }

    /// Serves no more, whatever Raft says. False if it was told so before.
    pub(super) fn retire(&self, why: String) -> bool {
        let _said = self.saying.lock();
        let is_new = self.retired.set(why).is_ok();
        self.lease.give_away(self.term.load(Ordering::Acquire));
        self.say(0);
        is_new
    }

    pub(super) fn retired(&self) -> Option<&str> {
        self.retired.get().map(String::as_str)
    }

    /// Nobody took it: this node goes on, and asks a quorum for each strong read.
    pub(super) fn take_back(&self) {
        self.given_away.store(0, Ordering::Release);
    }

    /// Waits until this node serves; else why the group stopped.
    pub(super) async fn wait_until_serving(&self) -> Result<(), String> {
        self.changes()
            .until(|serves| serves || self.stopped.get().is_some())
            .await;
        match self.stopped.get() {
            None => Ok(()),
            Some(why) => Err(why.clone()),
        }
    }

    /// Waits until this node does not serve in `term`.
    pub(super) async fn wait_until_over(&self, term: u64) {
        self.changes().until(|_| self.serving() != Some(term)).await;
    }

    /// Waits until the group stops, and says why.
    pub(super) async fn wait_until_stopped(&self) -> String {
        self.changes().until(|_| self.stopped.get().is_some()).await;
        self.stopped.get().cloned().unwrap_or_default()
    }

    /// Who leads and who belongs.
    pub(super) fn roster(&self) -> Roster {
        *self.roster.borrow_watched()
    }

    /// Waits until `wished` holds of that; for ever, when the group has stopped.
    pub(super) fn until<W: Fn(&Roster) -> bool>(&self, wished: W) -> impl Future<Output = ()> + use<W> {
        let mut roster = self.roster.subscribe();
        async move {
            while !wished(&roster.borrow_watched()) {
                if roster.changed().await.is_err() {
                    return std::future::pending().await;
                }
            }
        }
    }

    /// Tells of each change.
    pub(super) fn changes(&self) -> Changes {
        Changes(self.changed.subscribe())
    }
}

/// Tells when a group begins and when it ceases to serve.
pub struct Changes(WatchReceiverOf<Types, bool>);

/// The group is gone.
#[derive(Clone, Copy, Debug)]
pub struct Over;

impl Changes {
    /// Waits for a change since the last look.
    pub async fn changed(&mut self) -> Result<(), Over> {
        self.0.changed().await.map_err(|_| Over)
    }

    /// Waits until `wished` holds of whether the group serves, or the group is gone.
    async fn until(&mut self, wished: impl Fn(bool) -> bool) {
        while !wished(*self.0.borrow_watched()) {
            if self.0.changed().await.is_err() {
                return;
            }
        }
    }
}
