//! [`Leadership`] derives from Raft's state whether this node may serve as the leader, and whether its lease
//! rules out another leader.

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
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// A member that has not responded within this time counts as unreachable. It spans many heartbeats.
pub(super) const ANSWER: Duration = Duration::from_secs(1);

/// The leader and the membership of the group.
///
/// INVARIANT: the roster changes rarely. Each of openraft's own channels changes with every append on a
/// follower, and would wake another thread each time. Tested by
/// `entries_do_not_wake_waiters_for_membership_changes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Roster {
    pub(super) leader: Option<u64>,
    /// The log id of the current membership entry.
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

/// The leadership state that request handling needs, derived from Raft's metrics.
pub(super) struct Leadership {
    /// The term in which it leads and serves; 0 for none.
    serving: AtomicU64,
    term: AtomicU64,
    /// The term in which this node gave up leadership voluntarily, or 0.
    given_away: AtomicU64,
    /// The node that took over then, if Raft does not know it yet. Otherwise 0.
    successor: AtomicU64,
    /// Whether the membership has the [founder's mark](super::founding).
    is_founding: AtomicBool,
    retired: Retired,
    /// Held from reading the fields above and `stopped` until the resulting state is published.
    saying: Mutex<()>,
    /// Whether this node serves. Uses openraft's channel type, like Raft's metrics.
    changed: WatchSenderOf<Types, bool>,
    /// Never newer than all of Raft's metrics.
    roster: WatchSenderOf<Types, Roster>,
    /// Why Raft stopped, once it has.
    stopped: OnceLock<String>,
    pub(super) lease: Arc<Lease>,
}

impl Leadership {
    /// Watches Raft's metrics until it stops, and passes the members' addresses to `peers`.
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
            is_founding: AtomicBool::new(false),
            retired,
            saying: Mutex::default(),
            changed: Types::watch_channel(false).0,
            roster: Types::watch_channel(Roster::of(&raft.metrics().borrow_watched())).0,
            stopped: OnceLock::new(),
            lease,
        });
        // The full metrics change with every entry. On a leader, the server metrics change rarely.
        let (mut metrics, mut server) = (raft.metrics(), raft.server_metrics());
        let watched = Arc::clone(&leadership);
        // Spawn next to Raft's own tasks, because entries wake this one.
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
                // openraft publishes the server metrics before the full metrics. Check once more after each
                // change, or the change could be missed.
                is_told = !waits_for_entry && !is_told;
                is_over = match is_told {
                    true => server.changed().await.is_err(),
                    false => metrics.changed().await.is_err(),
                };
            }
        });
        leadership
    }

    /// Updates the state from Raft's metrics. Returns true if this node is the leader but has not yet applied
    /// an entry of its term.
    ///
    /// INVARIANT: a leader serves only after it has applied an entry of its own term. Everything acknowledged
    /// in earlier terms is applied by then.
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
        let is_founding = super::founding::founder(metrics).is_some();
        self.is_founding.store(is_founding, Ordering::Release);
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

    /// Marks the group as stopped and wakes all waiters.
    pub(super) fn end(&self, why: &str) {
        let _said = self.saying.lock();
        // The first reason wins.
        let _ = self.stopped.set(why.to_owned());
        self.serving.store(0, Ordering::Release);
        self.changed.send_if_modified(|serves| {
            *serves = false;
            true
        });
    }

    pub(super) fn is_founding(&self) -> bool {
        self.is_founding.load(Ordering::Acquire)
    }

    pub(super) fn serves(&self) -> bool {
        self.serving().is_some()
    }

    /// The term in which this node leads and serves.
    pub(super) fn serving(&self) -> Option<u64> {
        let term = self.serving.load(Ordering::Acquire);
        (term != 0).then_some(term)
    }

    /// Whether this node is the leader and its lease rules out that another has been elected.
    ///
    /// INVARIANT: the lease must belong to the term that the node serves. Raft's metrics arrive here with a
    /// delay, during which the node may have been deposed and have won a new term in which it has applied
    /// nothing.
    pub(super) fn is_certain(&self) -> bool {
        self.serving().is_some_and(|term| self.lease.holds(term))
    }

    /// The highest index that another member may have applied. Valid while this node [holds the
    /// lease](Leadership::is_certain).
    pub(super) fn told(&self) -> LogIndex {
        LogIndex(self.lease.told())
    }

    /// Waits until a quorum confirms, in `term`, that no other leader existed at `asked`. Returns false if it
    /// never will.
    pub(super) async fn confirmed(&self, term: u64, asked: Boottime) -> bool {
        let mut changed = self.changes();
        tokio::select! {
            biased;
            confirmed = self.lease.confirmed(term, asked) => confirmed,
            () = changed.until(|serves| !serves) => false,
        }
    }

    /// Waits briefly for responses from a majority of `voters`, who need not be voters yet. Returns false on
    /// a timeout.
    pub(super) async fn is_followed_by(&self, voters: BTreeSet<u64>) -> bool {
        let term = self.term.load(Ordering::Acquire);
        let followed = self.lease.followed_by(term, voters);
        tokio::time::timeout(ANSWER, followed).await.unwrap_or(false)
    }

    /// Stops serving in this term and gives up the lease, because another node may be elected at once.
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

    /// The node that took over, as long as Raft is still in the term that was given away.
    pub(super) fn successor(&self) -> Option<NodeId> {
        let is_given_away = self.given_away.load(Ordering::Acquire) == self.term.load(Ordering::Acquire);
        let node = self.successor.load(Ordering::Acquire);
        (is_given_away && node != 0).then_some(NodeId(node))
    }

    /// Gives up the lease for the rest of this term, so that each strong read asks a quorum.
    ///
    /// INVARIANT: a leader that is about to lose its vote does not trust its lease. If only one voter
    /// remains, openraft may elect it without waiting. Tested by
    /// `a_leader_that_stops_voting_trusts_no_lease`.
    pub(super) fn stop_trusting(&self) {
        self.lease.give_away(self.term.load(Ordering::Acquire));
    }

    /// Stops serving regardless of Raft's state. Returns false if the member had already retired.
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

    /// Resumes after a failed hand-over. Each strong read still asks a quorum.
    pub(super) fn take_back(&self) {
        self.given_away.store(0, Ordering::Release);
    }

    /// Waits until this node serves. Returns the reason if the group stops first.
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

    /// Returns the current leader and membership.
    pub(super) fn roster(&self) -> Roster {
        *self.roster.borrow_watched()
    }

    /// Waits until `condition` holds for the roster. Never completes after the group has stopped.
    pub(super) fn until<W: Fn(&Roster) -> bool>(&self, condition: W) -> impl Future<Output = ()> + use<W> {
        let mut roster = self.roster.subscribe();
        async move {
            while !condition(&roster.borrow_watched()) {
                if roster.changed().await.is_err() {
                    return std::future::pending().await;
                }
            }
        }
    }

    /// Subscribes to changes of whether this node serves.
    pub(super) fn changes(&self) -> Changes {
        Changes(self.changed.subscribe())
    }
}

/// Signals when this node starts or stops serving a group.
pub struct Changes(WatchReceiverOf<Types, bool>);

/// The group is gone.
#[derive(Clone, Copy, Debug)]
pub struct Over;

impl Changes {
    /// Waits for a change since the last call.
    pub async fn changed(&mut self) -> Result<(), Over> {
        self.0.changed().await.map_err(|_| Over)
    }

    /// Waits until `condition` holds for whether the group serves, or until the group is gone.
    async fn until(&mut self, condition: impl Fn(bool) -> bool) {
        while !condition(*self.0.borrow_watched()) {
            if self.0.changed().await.is_err() {
                return;
            }
        }
    }
}
