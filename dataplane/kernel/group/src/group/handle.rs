//! [`Group`] is the handle to a running group. It starts and stops Raft, proposes entries, and reports who
//! the leader is.

use super::deferred::{Deferred, outcome};
use super::fencing::FencingCheck;
use super::founding::{TooFewVoters, is_upkeep};
use super::leadership::{Changes, Leadership};
use super::lease::Renewals;
use super::read_index::ReadIndexes;
use super::{Catalog, Change, ChangeLock, Error, Machine, Options, StoreCheck, Superseded, snapshot_file};
use futures::FutureExt;
use openraft::storage::RaftLogStorage;
use openraft::{Raft, SnapshotPolicy};
use orion_api::admin::Role;
use orion_api::{DatabaseId, GroupName, LogIndex, NodeId, Version};
use orion_core::clock::Clock;
use orion_core::contention;
use orion_core::entry::{Kind, MoveStep, Proposal};
use orion_core::thread_safe::{apply, thread_safe};
use orion_raft::log::{GroupLog, LocalLog};
use orion_raft::peer::{Member, Network, Peers, Retired};
use orion_raft::raft::{
    Applied, Callback, FORGOTTEN_VOTE, LEASE, Lease, Place, Promise, SingleNodeNetwork, Tasks, Types,
    WriteResult,
};
use orion_storage::overlay::Pages;
use orion_storage::owner::Incarnation;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{Notify, oneshot, watch};
use tokio::time::Instant;

/// A client's wait is woken by this many applied entries. After that it polls, at intervals of an eighth of
/// the time that it has waited.
const QUICK_CHECKS: u32 = 16;

/// The upper limit of that polling interval.
const CHECK_INTERVAL_MAX: Duration = Duration::from_millis(100);

/// The outcome of a proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The entry was applied, with this result from the state machine.
    Applied(Applied),
    /// Certainly not applied: this node was not the leader, or no quorum responded.
    NotLeader,
    /// The entry may or may not have been applied, and may still be.
    Unknown,
}

/// Why a proposal was not passed to Raft. It was certainly not applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotProposed {
    /// This node does not lead the group, or does not yet serve its term.
    #[error("this node does not lead the group")]
    NotLeader,
    /// The log's disk is full.
    #[error("the log's disk is full")]
    DiskFull,
    /// Raft's queue is full.
    #[error("the group's proposal queue is full")]
    Overloaded,
    /// The group is new and lacks voters.
    #[error(transparent)]
    TooFewVoters(TooFewVoters),
}

/// What a group is started with.
pub struct Start<L = GroupLog> {
    /// Its name.
    pub name: GroupName,
    /// The incarnation of its log.
    pub incarnation: Incarnation,
    /// This node.
    pub node: NodeId,
    /// The newest format level that it reads.
    pub format_level: u32,
    /// Its log.
    pub log: L,
    /// Entries before this index are known from elsewhere to be committed.
    pub committed_below: u64,
    /// Whether that is the object store's answer.
    pub store_check: StoreCheck,
    /// The clock that measures leases.
    pub clock: Clock,
    /// The directory of its local snapshot.
    pub dir: PathBuf,
    /// Pages of its databases.
    pub pages: Arc<Pages>,
    /// The other nodes, if there can be any.
    pub peers: Option<Arc<Peers>>,
    /// When it takes snapshots and purges its log.
    pub options: Options,
}

/// A running group.
#[apply(thread_safe!)]
pub struct Group {
    /// The name of the group.
    pub name: GroupName,
    /// The incarnation of its log.
    pub incarnation: Incarnation,
    /// The id of this node.
    pub node: NodeId,
    /// The newest format level that this node reads.
    pub reads_format: u32,
    /// Lets the archiver hold back materializations.
    pub fencing: FencingCheck,
    /// The bases of large commits whose merge is wanted or running on this leader
    /// (`materialize/clone_chain.rs`).
    pub(crate) deep_bases: parking_lot::Mutex<HashMap<DatabaseId, orion_api::Epoch>>,
    /// Databases whose bases this node may have written to after their purge, with the time of the last such
    /// write (`materialize/orphans.rs`).
    pub(crate) written_late: parking_lot::Mutex<HashMap<DatabaseId, Instant>>,
    /// The path of the local snapshot.
    pub(super) snapshot_path: PathBuf,
    /// The applied state of the group.
    pub catalog: Arc<Catalog>,
    /// Access to the pages of its databases.
    pub pages: Arc<Pages>,
    pub(super) raft: Raft<Types, Machine>,
    tasks: Tasks,
    pub(super) log: Arc<dyn LocalLog>,
    /// The index up to which the log must be purged, even if a member still needs it.
    pub(super) log_goes: watch::Sender<u64>,
    pub(super) clock: Clock,
    pub(super) leadership: Arc<Leadership>,
    /// `None` if the group can never have another member.
    pub(super) peers: Option<Arc<Peers>>,
    /// `None` without peers, because a single member always has a quorum.
    deferred: Option<Arc<Deferred>>,
    pub(super) held_commits: super::batches::HeldCommits,
    pub(super) options: Options,
    pub(super) read_indexes: ReadIndexes,
    pub(super) renewals: Renewals,
    pub(super) promise: Promise,
    pub(super) waits: super::durability::Waits,
    pub(super) superseded: OnceLock<Superseded>,
    /// When a read last had to wait for an entry to be applied.
    pub(super) awaited: parking_lot::Mutex<Option<Instant>>,
    pub(super) calls: Arc<super::contact::Calls>,
    /// Notified of each write that is refused because the disk is full.
    pub(super) refused_for_full_disk: Notify,
    has_led_until_stop: AtomicBool,
    /// Held while the membership is changed, or leadership handed over.
    pub(super) changing_members: ChangeLock,
    /// No vote is granted before this time, because a vote from before the restart may have been forgotten.
    pub(super) votes_from: Instant,
    /// See [`Start::committed_below`].
    pub(super) committed_below: u64,
    /// See [`Group::awaits_store`].
    pub(super) awaits_store: AtomicBool,
    /// See [`Group::list_peers`].
    pub(super) listed_peers: parking_lot::Mutex<BTreeSet<String>>,
    /// Bytes applied when the newest local snapshot was taken.
    pub(super) snapshot_bytes: AtomicU64,
    /// When a small snapshot was last written for another member (`catch_up.rs`).
    pub(super) made_small: parking_lot::Mutex<Option<Instant>>,
}

impl std::fmt::Debug for Group {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Group")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

impl Group {
    /// Starts the group on this node. Without peers, an empty log creates the group with this node as its
    /// only voter. With peers, the node must join the group or create it with [`Group::initialize`].
    pub async fn start<L>(start: Start<L>) -> Result<Arc<Group>, Error>
    where
        L: RaftLogStorage<Types> + LocalLog + Clone,
    {
        let Start {
            name,
            incarnation,
            node,
            format_level,
            mut log,
            committed_below,
            store_check,
            clock,
            dir,
            pages,
            peers,
            options,
        } = start;
        orion_core::durable::make_folder(&dir).map_err(|source| Error::Io {
            what: "create",
            path: dir.clone(),
            source,
        })?;
        let catalog = Arc::new(Catalog::new(options.overlay_bytes_max));
        let snapshot_path = dir.join(snapshot_file::NAME);
        // CRASH: the previous process may have died before the snapshot's name was durable, and this one
        // purges the log up to that snapshot.
        if snapshot_path.exists() {
            orion_core::durable::sync_name(&snapshot_path).map_err(|source| Error::Io {
                what: "sync",
                path: dir.clone(),
                source,
            })?;
        }
        let path = snapshot_path.clone();
        let machine = Machine::new(Arc::clone(&catalog), Arc::clone(&pages), path, format_level);
        log.set_replicated(peers.is_some());
        let stopped = |error: &dyn std::fmt::Display| Error::Stopped(error.to_string());
        let config = Arc::new(raft_config(&name).validate().map_err(|error| stopped(&error))?);
        let lease = Arc::new(Lease::new(node.0, clock.clone()));
        let (log_goes, follows) = watch::channel(0);
        let retired = Retired::default();
        let promise = Promise::load(dir.join("lease"));
        let tasks = Tasks::new();
        let raft = match &peers {
            None => {
                let raft = Raft::new(node.0, config, SingleNodeNetwork, log.clone(), machine);
                tasks.scope(raft).await
            }
            Some(peers) => {
                let network = Network {
                    peers: Arc::clone(peers),
                    group: name.clone(),
                    incarnation,
                    lease: Arc::clone(&lease),
                    election: Arc::clone(log.election()),
                    log_goes: follows,
                    retired: Arc::clone(&retired),
                    timings: catalog.timings.subscribe(),
                    promise: promise.clone(),
                };
                let raft = Raft::new(node.0, config, network, log.clone(), machine);
                tasks.scope(raft).await
            }
        };
        let state = log.get_log_state().await.map_err(|error| stopped(&error))?;
        let raft = match raft {
            Err(_) if !snapshot_path.exists() && state.last_purged_log_id.is_some() => {
                let (path, detail) = (
                    snapshot_path,
                    "the file is missing, and the log entries that it covered have been purged".to_owned(),
                );
                return Err(Error::CorruptSnapshot { path, detail });
            }
            raft => raft.map_err(|error| stopped(&error))?,
        };
        let watch = async { Leadership::watch(&raft, lease, retired, peers.clone()) };
        let leadership = tasks.scope(watch).await;
        let is_known = raft.is_initialized().await.map_err(|error| stopped(&error))?;
        // INVARIANT: a joining node that has a vote but no membership yet does not count as the only voter.
        // Tested by `a_member_behind_the_archive_starts_and_votes_only_for_nodes_that_have_it`.
        let others = !raft.voter_ids().eq([node.0]);
        let is_behind = lags_behind(state.last_log_id.map(|id| id.index), committed_below);
        let votes_from = Instant::now()
            + if is_known && others {
                FORGOTTEN_VOTE
            } else {
                Duration::ZERO
            };
        let group = Arc::new(Group {
            name,
            incarnation,
            snapshot_path,
            node,
            reads_format: format_level,
            catalog,
            pages,
            raft,
            tasks,
            log: Arc::new(log),
            log_goes,
            clock,
            leadership,
            read_indexes: ReadIndexes::default(),
            renewals: Renewals::default(),
            promise,
            waits: Default::default(),
            superseded: OnceLock::new(),
            awaited: parking_lot::Mutex::default(),
            refused_for_full_disk: Notify::new(),
            has_led_until_stop: AtomicBool::new(false),
            changing_members: ChangeLock::default(),
            calls: Arc::default(),
            votes_from,
            committed_below,
            awaits_store: AtomicBool::new(is_known && !others && store_check == StoreCheck::Pending),
            listed_peers: parking_lot::Mutex::default(),
            fencing: FencingCheck::new(),
            deep_bases: parking_lot::Mutex::default(),
            written_late: parking_lot::Mutex::default(),
            snapshot_bytes: AtomicU64::new(0),
            made_small: parking_lot::Mutex::default(),
            held_commits: Default::default(),
            deferred: peers.is_some().then(Arc::default),
            peers,
            options,
        });
        if let Some(peers) = &group.peers {
            peers.register(&group.name, Arc::clone(&group) as Arc<dyn Member>);
        }
        if let Some(deferred) = &group.deferred {
            group.retry_deferred(Arc::clone(deferred));
        }
        match (is_known, others) {
            (true, false) if is_behind => {
                group.stop().await;
                return Err(Error::Behind);
            }
            (true, true) if group.peers.is_none() && group.raft.voter_ids().next().is_some() => {
                group.stop().await;
                return Err(Error::OfSeveral);
            }
            (false, _) if group.peers.is_none() => group.initialize(String::new()).await?,
            (false, _) => group.raft.runtime_config().elect(true),
            (true, true) => group.campaign_later(),
            (true, false) if group.awaits_store() => {}
            (true, false) => group.elect_itself().await?,
        }
        Ok(group)
    }

    /// Creates the group with this node as its only voter. This may happen only once per group, so the caller
    /// must ensure that no other node has done it.
    pub async fn initialize(&self, address: String) -> Result<(), Error> {
        self.raft.runtime_config().elect(true);
        let place = Place {
            address,
            role: Role::Voter,
            format_level: self.reads_format,
            has_root_key: self.keys().has_root_key(),
            is_founding: self.listed_peers.lock().len() > 1,
            ..Place::default()
        };
        let members = BTreeMap::from([(self.node.0, place)]);
        let made = self.raft.initialize(members).await;
        made.map_err(|error| Error::Stopped(error.to_string()))
    }

    /// False until this node is in a group, or was made the first member of one.
    pub async fn is_initialized(&self) -> Result<bool, Error> {
        let known = self.raft.is_initialized().await;
        known.map_err(|error| Error::Stopped(error.to_string()))
    }

    /// Enables elections on this node once any vote from before its restart has expired.
    ///
    /// INVARIANT: a node whose log lacks entries that are known to be committed never becomes leader. Raft
    /// ensures that unless a majority of disks was restored from a backup, which would fork the log. Tested
    /// by `a_data_directory_from_a_backup_does_not_start` and
    /// `members_that_were_restored_from_a_backup_elect_no_leader`.
    fn campaign_later(self: &Arc<Group>) {
        let group = Arc::downgrade(self);
        let from = self.votes_from;
        let (wait, below) = (self.raft.wait(None), self.committed_below);
        tokio::spawn(async move {
            tokio::time::sleep_until(from).await;
            let caught_up = wait.metrics(
                |metrics| !lags_behind(metrics.last_log_index, below),
                "what is archived",
            );
            if caught_up.await.is_err() {
                return;
            }
            if let Some(group) = group.upgrade() {
                group.raft.runtime_config().elect(true);
            }
        });
    }

    /// Whether the log still lacks entries that the archive had when the group started.
    pub fn is_behind(&self) -> bool {
        lags_behind(self.metrics().last_log_index, self.committed_below)
    }

    /// Stops this node from campaigning, because it is shutting down. It still votes.
    pub fn stop_campaigning(&self) {
        self.raft.runtime_config().elect(false);
        self.has_led_until_stop.fetch_or(self.serves(), Ordering::Relaxed);
    }

    /// Whether this node was the leader when its shutdown began.
    pub(crate) fn has_led_until_stop(&self) -> bool {
        self.has_led_until_stop.load(Ordering::Relaxed)
    }

    /// Whether this node is the leader and has applied the first entry of its term. It may then start write
    /// transactions, and serve strong reads after [`Group::catch_up`].
    pub fn serves(&self) -> bool {
        self.leadership.serves()
    }

    /// The term in which it [serves](Group::serves).
    pub fn serving_term(&self) -> Option<u64> {
        self.leadership.serving()
    }

    /// Waits until this node does not serve in `term`.
    pub async fn wait_until_term_is_over(&self, term: u64) {
        self.leadership.wait_until_over(term).await;
    }

    /// Waits until [`Group::serves`].
    pub async fn wait_until_serving(&self) -> Result<(), Error> {
        self.leadership.wait_until_serving().await.map_err(Error::Stopped)
    }

    /// Runs `work` while this node [serves](Group::serves), and again whenever it returns. The end of a term drops it.
    /// Returns when the group has stopped.
    pub async fn while_leading<F: Future<Output = ()>>(&self, mut work: impl FnMut() -> F) {
        while self.wait_until_serving().await.is_ok() {
            match self.serving_term() {
                Some(term) => tokio::select! {
                    () = self.wait_until_term_is_over(term) => {}
                    () = work() => {}
                },
                None => tokio::time::sleep(std::time::Duration::from_millis(1)).await,
            }
        }
    }

    /// Waits until the group fails permanently in this process, and returns the cause. Either the group uses
    /// a format that this release cannot read, or Raft has stopped unexpectedly.
    pub async fn failed(&self) -> Error {
        tokio::select! {
            error = self.outgrown() => error,
            why = self.leadership.wait_until_stopped() => Error::Stopped(why),
        }
    }

    /// Stops serving, and makes [`Group::failed`] return `why`.
    pub fn fail(&self, why: &str) {
        self.leadership.end(why);
    }

    /// Subscribes to changes of [`Group::serves`].
    pub fn leadership_changes(&self) -> Changes {
        self.leadership.changes()
    }

    /// The leader of the group, as far as this member knows.
    pub fn leader(&self) -> Option<NodeId> {
        use openraft::async_runtime::watch::WatchReceiver;
        let of_raft = || {
            self.raft
                .server_metrics()
                .borrow_watched()
                .current_leader
                .map(NodeId)
        };
        self.leadership.successor().or_else(of_raft)
    }

    /// Waits until the group has another leader, or none.
    pub fn leader_changed(&self) -> impl Future<Output = ()> + use<> {
        let before = self.leadership.roster().leader;
        self.leadership.until(move |now| now.leader != before)
    }

    /// False while the log's disk is full: proposals are refused.
    pub fn has_disk_space(&self) -> bool {
        self.log.is_writable()
    }

    /// Proposes an entry. If this returns `Ok`, `on_outcome` is called exactly once, by the thread that
    /// applies the entry. That may be the calling thread, before this returns, so do not hold a lock that
    /// `on_outcome` takes.
    pub fn propose(
        &self,
        proposal: Proposal,
        on_outcome: impl FnOnce(Outcome) + Send + 'static,
    ) -> Result<(), NotProposed> {
        if !self.serves() {
            return Err(NotProposed::NotLeader);
        }
        if let Err(why) = self.check_founded()
            && !is_upkeep(&proposal)
        {
            return Err(NotProposed::TooFewVoters(why));
        }
        if !frees_space(&proposal) && self.refuses_for_full_disk() {
            return Err(NotProposed::DiskFull);
        }
        match &self.deferred {
            None => self.send(proposal, |result| on_outcome(outcome(result))),
            Some(deferred) => deferred.propose(proposal, on_outcome, |proposal, on_result| {
                self.send(proposal, on_result)
            }),
        }
    }

    /// Proposals without an outcome.
    #[cfg(any(test, feature = "testing"))]
    pub fn proposals_in_flight(&self) -> usize {
        self.log.proposals().load(Ordering::Relaxed)
    }

    /// Passes a proposal to Raft. If this returns `Ok`, `on_result` is called exactly once, with `None` if
    /// Raft stopped.
    ///
    /// INVARIANT: a proposal that Raft did not accept is refused with the correct reason, because a client
    /// that sees overload retries on this node. Tested by
    /// `a_request_to_a_stopping_raft_is_refused_as_having_no_leader`.
    /// LIMIT: [`Group::raft_has_ended`] does not detect a Raft task that panicked.
    pub(super) fn send(
        &self,
        proposal: Proposal,
        on_result: impl FnOnce(Option<WriteResult>) + Send + 'static,
    ) -> Result<(), NotProposed> {
        if self.raft_has_ended() {
            return Err(NotProposed::NotLeader);
        }
        // Raft drops the callback both for a proposal that it never accepted and for one that it lost. So the
        // caller gets `None` only after this function has dropped its reference too.
        let waiting = Arc::new(parking_lot::Mutex::new(Some(Callback::new(on_result))));
        let (of_raft, proposals) = (Arc::clone(&waiting), Arc::clone(self.log.proposals()));
        proposals.fetch_add(1, Ordering::Relaxed);
        let callback = Callback::new(move |result| {
            proposals.fetch_sub(1, Ordering::Relaxed);
            let answered = result.and_then(|result| Some((of_raft.lock().take()?, result)));
            if let Some((waiting, result)) = answered {
                waiting.complete(result);
            }
        });
        fail::fail_point!("group::propose");
        // Bypass tokio's cooperative budget. Otherwise a task that has used up its budget would see the queue
        // as full. Tested by `a_task_that_never_waits_is_not_refused`.
        let sending = self.raft.client_write_ff(proposal, Some(callback));
        let why = match Box::pin(tokio::task::unconstrained(sending)).now_or_never() {
            Some(Ok(())) => {
                // tokio keeps a message that is sent while the queue closes. Its callback would never run,
                // and the database's next writes would wait forever.
                if self.raft_has_ended() {
                    let unanswered = waiting.lock().take();
                    drop(unanswered);
                }
                return Ok(());
            }
            // The send is waiting for capacity in Raft's queue or, if that is closed, for Raft's task to end.
            None if !self.raft_has_ended() => NotProposed::Overloaded,
            None | Some(Err(_)) => NotProposed::NotLeader,
        };
        if let Some(waiting) = waiting.lock().take() {
            waiting.cancel();
        }
        Err(why)
    }

    /// Like [`Group::propose`], for a request that waits for the outcome. If the node is uncontended, the
    /// calling thread runs Raft's tasks inline, and a sole voter has the outcome when this returns. Under
    /// contention that would make other requests wait for the disk, and would keep Raft from batching
    /// proposals.
    pub fn propose_inline(
        &self,
        proposal: Proposal,
        on_outcome: impl FnOnce(Outcome) + Send + 'static,
    ) -> Result<(), NotProposed> {
        let propose = || self.propose(proposal, on_outcome);
        match contention::is_uncontended() {
            true => self.tasks.run_inline(propose),
            false => propose(),
        }
    }

    /// How often a proposal had to wait until a quorum answered again.
    pub fn deferrals(&self) -> u64 {
        self.deferred.as_ref().map_or(0, |deferred| deferred.returns())
    }

    /// Proposes and waits for the state machine's answer.
    pub async fn write(&self, kind: Kind) -> Result<Option<Version>, Error> {
        self.write_within(None, kind).await
    }

    /// Like [`Group::write`], but holds `change` until the outcome is known, even if the caller stops
    /// waiting.
    pub async fn write_within(&self, change: Option<Change>, kind: Kind) -> Result<Option<Version>, Error> {
        written(self.outcome_of(change, Proposal::new(kind)).await?)
    }

    pub(super) async fn outcome_of(
        &self,
        change: Option<Change>,
        proposal: Proposal,
    ) -> Result<Outcome, Error> {
        let (sender, receiver) = oneshot::channel();
        let on_outcome = move |outcome| {
            drop(change);
            drop(sender.send(outcome));
        };
        self.propose(proposal, on_outcome).map_err(|why| match why {
            NotProposed::NotLeader => Error::NotLeader,
            NotProposed::TooFewVoters(why) => why.into(),
            NotProposed::DiskFull | NotProposed::Overloaded => Error::Stopped(why.to_string()),
        })?;
        Ok(receiver.await.unwrap_or(Outcome::Unknown))
    }

    /// Index of the newest entry that is applied here.
    pub fn applied_index(&self) -> LogIndex {
        LogIndex(self.catalog.applied_index.load(Ordering::Acquire))
    }

    /// Waits until `condition` holds. Checks it whenever an entry is applied.
    pub async fn wait_applied(&self, condition: impl Fn() -> bool) {
        use openraft::async_runtime::watch::WatchReceiver;
        let mut metrics = self.raft.data_metrics();
        while !condition() {
            *self.awaited.lock() = Some(Instant::now());
            if metrics.changed().await.is_err() {
                // Raft stopped: nothing will be applied any more, and the caller's time-out decides.
                std::future::pending::<()>().await;
            }
        }
    }

    /// Like [`Group::wait_applied`], for long waits that clients can start by the thousand.
    ///
    /// INVARIANT: a long wait falls back to polling, so that each commit does not wake all waiters. Tested by
    /// `a_long_waiter_is_not_woken_by_each_commit`.
    pub async fn wait_applied_for_client(&self, condition: impl Fn() -> bool) {
        let (began, checks) = (Instant::now(), AtomicU32::new(0));
        let is_over = || condition() || checks.fetch_add(1, Ordering::Relaxed) >= QUICK_CHECKS;
        self.wait_applied(is_over).await;
        while !condition() {
            tokio::time::sleep((began.elapsed() / 8).min(CHECK_INTERVAL_MAX)).await;
        }
    }

    /// Returns Raft's current metrics.
    pub fn metrics(&self) -> openraft::RaftMetrics<Types> {
        use openraft::async_runtime::watch::WatchReceiver;
        self.raft.metrics().borrow_watched().clone()
    }

    /// Whether Raft's task has ended. The task reports that before it closes its queue.
    fn raft_has_ended(&self) -> bool {
        use openraft::async_runtime::watch::WatchReceiver;
        self.raft.metrics().borrow_watched().running_state.is_err()
    }

    /// Stops the group. In-flight proposals end with an unknown outcome.
    pub async fn stop(&self) {
        self.leadership.end("the node is stopping");
        if let Err(error) = self.raft.shutdown().await {
            tracing::error!(group = %self.name, %error, "Raft did not shut down cleanly");
        }
    }
}

/// Whether a log that ends at index `newest` lacks an entry before index `below`.
pub(super) fn lags_behind(newest: Option<u64>, below: u64) -> bool {
    newest.map_or(0, |index| index + 1) < below
}

/// Whether a small proposal helps to shrink an overlay, a local snapshot, the log or the object store. On a
/// full disk such a proposal may use the log's reserve. Otherwise no space could ever be freed.
fn frees_space(proposal: &Proposal) -> bool {
    (proposal.command.each().iter()).all(|command| match &command.kind {
        Some(Kind::SetObject(set)) => set.kind == <super::Pack as super::Setting>::KIND,
        Some(
            Kind::Materialized(_) | Kind::Unpin(_) | Kind::Drop(_) | Kind::Purged(_) | Kind::Archived(_),
        ) => true,
        // Without heartbeats, a full disk would also end the group's lease, and with it all strong reads.
        Some(Kind::Heartbeat(())) => true,
        // A move that has begun must be able to end, or its database would stay fenced.
        Some(Kind::Move(step)) => !matches!(step.step, Some(MoveStep::Expect(_) | MoveStep::Retry(_))),
        // Drops the chunks of a failed transaction.
        Some(Kind::Pages(part)) => part.pages.is_empty(),
        _ => false,
    })
}

/// The result of a command for [`Group::write`].
pub(super) fn written(outcome: Outcome) -> Result<Option<Version>, Error> {
    match outcome {
        Outcome::Applied(Applied::Done(version)) => Ok(version),
        Outcome::Applied(Applied::Nothing | Applied::Each(_)) => Ok(None),
        Outcome::Applied(Applied::Refused(refused)) => Err(Error::Refused(refused)),
        Outcome::NotLeader => Err(Error::NotLeader),
        Outcome::Unknown => Err(Error::Unknown),
    }
}

fn raft_config(name: &GroupName) -> openraft::Config {
    openraft::Config {
        cluster_name: name.to_string(),
        heartbeat_interval: 100,
        election_timeout_min: 150,
        // openraft's followers keep their vote for as long.
        election_timeout_max: LEASE.as_millis() as u64,
        enable_pre_vote: Some(true),
        // Off until votes from before the restart have expired: see `campaign_later`.
        enable_elect: false,
        snapshot_policy: SnapshotPolicy::Never,
        // `Group::purge` decides.
        max_in_snapshot_log_to_keep: u64::MAX,
        // A restarted leader would campaign at once, without a pre-vote and before `campaign_later` allows
        // it.
        enable_leader_restore: Some(false),
        // A member that was restored from a backup has lost entries that it acknowledged. Without this, only
        // the next leader would resend them. Tested by `a_member_that_was_restored_from_a_backup_catches_up`.
        allow_log_reversion: Some(true),
        ..openraft::Config::default()
    }
}
