//! The handle to a group: start, propose, lead, snapshot, stop.

use super::deferred::{Deferred, outcome};
use super::fencing::FencingCheck;
use super::leadership::{Changes, Leadership};
use super::read_index::ReadIndexes;
use super::{Catalog, Change, ChangeLock, Error, Machine, Options, snapshot_file};
use futures::FutureExt;
use openraft::storage::RaftLogStorage;
use openraft::{Raft, SnapshotPolicy};
use orion_api::admin::Role;
use orion_api::{DatabaseId, GroupName, LogIndex, NodeId, Version};
use orion_core::clock::Clock;
use orion_core::contention;
use orion_core::entry::{Kind, MoveStep, Proposal};
use orion_raft::log::{GroupLog, LocalLog};
use orion_raft::peer::{Member, Network, Peers, Retired};
use orion_raft::raft::{
    Applied, Callback, FORGOTTEN_VOTE, LEASE, Lease, Place, SingleNodeNetwork, Tasks, Types, WriteResult,
};
use orion_storage::overlay::Pages;
use orion_storage::owner::Incarnation;
use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Notify, oneshot, watch};
use tokio::time::Instant;

/// A wait for a client is woken so often by what is applied. Then it looks by the clock: after an eighth of the time that it has waited.
const QUICK_CHECKS: u32 = 16;

/// And that is this at most.
const CHECK_INTERVAL_MAX: Duration = Duration::from_millis(100);

/// What became of a proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Applied, and what the state machine said.
    Applied(Applied),
    /// Certainly not applied: this node did not lead when it was proposed, or no quorum answered it.
    NotLeader,
    /// Nobody knows whether it was or will be applied.
    Unknown,
}

/// Why something was not even proposed: certainly not applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotProposed {
    /// This node does not lead the group, or does not yet serve its term.
    #[error("this node does not lead the group")]
    NotLeader,
    /// The log's disk has no room.
    #[error("the log's disk is full")]
    DiskFull,
    /// Raft has more to do than it can queue.
    #[error("the group has more to do than it can queue")]
    Overloaded,
}

/// What a group is started with.
pub struct Start<L = GroupLog> {
    /// Its name.
    pub name: GroupName,
    /// Which life of its log.
    pub incarnation: Incarnation,
    /// This node.
    pub node: NodeId,
    /// The newest format level that it reads.
    pub format_level: u32,
    /// Its log.
    pub log: L,
    /// Entries before this index are known from elsewhere to be committed.
    pub committed_below: u64,
    /// What it counts promises to the other members by.
    pub clock: Clock,
    /// Where its local snapshot lies.
    pub dir: PathBuf,
    /// Pages of its databases.
    pub pages: Arc<Pages>,
    /// The other nodes, if there can be any.
    pub peers: Option<Arc<Peers>>,
    /// How its log is kept short.
    pub options: Options,
}

/// A running group.
pub struct Group {
    pub name: GroupName,
    /// Which life of its log.
    pub incarnation: Incarnation,
    pub node: NodeId,
    /// The newest format level that this node reads.
    pub reads_format: u32,
    /// Of the archiver, to materializations.
    pub fencing: FencingCheck,
    /// Databases whose bases this node may have written to after their purge, and until when (`materialize/orphans.rs`).
    pub(crate) written_late: parking_lot::Mutex<HashMap<DatabaseId, Instant>>,
    /// Where its local snapshot lies.
    pub(super) snapshot_path: PathBuf,
    pub catalog: Arc<Catalog>,
    pub pages: Arc<Pages>,
    pub(super) raft: Raft<Types, Machine>,
    tasks: Tasks,
    pub(super) log: Arc<dyn LocalLog>,
    /// Up to where the log must go, whoever lacks it.
    pub(super) log_goes: watch::Sender<u64>,
    pub(super) clock: Clock,
    pub(super) leadership: Arc<Leadership>,
    /// None where the group has one member for ever.
    pub(super) peers: Option<Arc<Peers>>,
    /// None without peers: such a group hears from a quorum always.
    deferred: Option<Arc<Deferred>>,
    pub(super) options: Options,
    pub(super) read_indexes: ReadIndexes,
    /// When somebody last had to wait for an entry to be applied.
    pub(super) awaited: parking_lot::Mutex<Option<Instant>>,
    pub(super) calls: Arc<super::contact::Calls>,
    /// Told of each write that is refused because the disk is full.
    pub(super) refused_for_full_disk: Notify,
    has_led_until_stop: AtomicBool,
    /// Held while the membership is changed, or leadership handed over.
    pub(super) changing_members: ChangeLock,
    /// Until then no vote is given, because one that was given before a restart is forgotten.
    pub(super) votes_from: Instant,
    /// See [`Start::committed_below`].
    pub(super) committed_below: u64,
    /// Bytes applied when the newest local snapshot was taken.
    pub(super) snapshot_bytes: AtomicU64,
    /// When one was last made small for another member (`catch_up.rs`).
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
    /// Starts the group on this node. Without peers a group that the log knows nothing of is made, with this node as its only
    /// voter; with peers it is joined, or made by whoever [`Group::initialize`]s it.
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
        // CRASH: the last life may have ended before the name of its snapshot was durable, and this one purges the log up to it.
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
                    "it is gone, and the log begins behind it".to_owned(),
                );
                return Err(Error::CorruptSnapshot { path, detail });
            }
            raft => raft.map_err(|error| stopped(&error))?,
        };
        let watch = async { Leadership::watch(&raft, lease, retired, peers.clone()) };
        let leadership = tasks.scope(watch).await;
        let is_known = raft.is_initialized().await.map_err(|error| stopped(&error))?;
        // INVARIANT: who joins and has a vote but no membership yet is not the only voter. Tested by `who_lacks_what_is_archived_starts_and_votes_only_for_who_has_it`.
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
            awaited: parking_lot::Mutex::default(),
            refused_for_full_disk: Notify::new(),
            has_led_until_stop: AtomicBool::new(false),
            changing_members: ChangeLock::default(),
            calls: Arc::default(),
            votes_from,
            committed_below,
            fencing: FencingCheck::new(),
            written_late: parking_lot::Mutex::default(),
            snapshot_bytes: AtomicU64::new(0),
            made_small: parking_lot::Mutex::default(),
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
            // The only voter need not wait for a leader that cannot be.
            (true, false) => {
                group.raft.runtime_config().elect(true);
                let elected = group.raft.trigger().elect(false).await;
                elected.map_err(|error| stopped(&error))?;
            }
        }
        Ok(group)
    }

    /// Makes the group, with this node as its only voter. Once in the life of a group: whoever calls it must know that nobody
    /// else did.
    pub async fn initialize(&self, address: String) -> Result<(), Error> {
        self.raft.runtime_config().elect(true);
        let place = Place {
            address,
            role: Role::Voter,
            format_level: self.reads_format,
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

    /// Lets this node campaign once no vote that it may have given before its restart counts any more.
    ///
    /// INVARIANT: nobody leads whose log lacks what is known to be committed. Raft sees to that unless a majority of disks was restored from
    /// a backup; then the log would fork. Tested by `a_data_directory_from_a_backup_does_not_start` and
    /// `members_that_were_restored_from_a_backup_elect_nobody`.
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

    /// The log still lacks what the archive had at the start.
    pub fn is_behind(&self) -> bool {
        lags_behind(self.metrics().last_log_index, self.committed_below)
    }

    /// Never asks to lead from now on: it is about to end. It still votes.
    pub fn stop_campaigning(&self) {
        self.raft.runtime_config().elect(false);
        self.has_led_until_stop.fetch_or(self.serves(), Ordering::Relaxed);
    }

    /// It led when it was about to end.
    pub(crate) fn has_led_until_stop(&self) -> bool {
        self.has_led_until_stop.load(Ordering::Relaxed)
    }

    /// True while this node leads and has applied the first entry of its own term: it may begin writers, and answer strong
    /// reads as far as [`Group::catch_up`] says.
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

    /// Waits until the group cannot go on in this process, and says why: it writes what this release cannot read, or Raft ended by
    /// itself, after which it neither leads nor follows.
    pub async fn failed(&self) -> Error {
        tokio::select! {
            error = self.outgrown() => error,
            why = self.leadership.wait_until_stopped() => Error::Stopped(why),
        }
    }

    /// Serves no more, and lets [`Group::failed`] say this.
    pub fn fail(&self, why: &str) {
        self.leadership.end(why);
    }

    /// Tells when [`Group::serves`] changes.
    pub fn leadership_changes(&self) -> Changes {
        self.leadership.changes()
    }

    /// Who leads the group, as far as this member knows.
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

    /// Waits until somebody else leads the group, or nobody does.
    pub fn leader_changed(&self) -> impl Future<Output = ()> + use<> {
        let before = self.leadership.roster().leader;
        self.leadership.until(move |now| now.leader != before)
    }

    /// False while the log's disk is full: proposals are refused.
    pub fn has_disk_space(&self) -> bool {
        self.log.is_writable()
    }

    /// Proposes; `on_outcome` is called once if this answers `Ok`: by whoever applies, perhaps this very thread before this
    /// returns. Hold no lock that it takes.
    pub fn propose(
        &self,
        proposal: Proposal,
        on_outcome: impl FnOnce(Outcome) + Send + 'static,
    ) -> Result<(), NotProposed> {
        if !self.serves() {
            return Err(NotProposed::NotLeader);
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

    /// Hands a proposal to Raft; `on_result` is called once if this answers `Ok`, with none if Raft stopped.
    ///
    /// INVARIANT: what Raft did not take is refused, and for the right reason: a client that hears of overload comes back to this
    /// node. Tested by `what_is_sent_to_a_raft_that_ends_is_refused_as_by_no_leader`.
    /// LIMIT: a task that ends by a panic does not [say so](Group::raft_has_ended).
    pub(super) fn send(
        &self,
        proposal: Proposal,
        on_result: impl FnOnce(Option<WriteResult>) + Send + 'static,
    ) -> Result<(), NotProposed> {
        if self.raft_has_ended() {
            return Err(NotProposed::NotLeader);
        }
        // Raft drops the callback of what it never took, as of what it lost. So who waits hears "none" only when this has let go of it too.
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
        // Out of tokio's budget for one turn of a task: else a queue with room would seem full to whoever did much without
        // ever waiting. Tested by `a_task_that_never_waits_is_not_refused`.
        let sending = self.raft.client_write_ff(proposal, Some(callback));
        let why = match Box::pin(tokio::task::unconstrained(sending)).now_or_never() {
            Some(Ok(())) => {
                // tokio keeps what it is handed while the queue closes, and its callback with it: the database's next writes would wait for ever.
                if self.raft_has_ended() {
                    let unanswered = waiting.lock().take();
                    drop(unanswered);
                }
                return Ok(());
            }
            // It waits for room in Raft's queue; or, where that is closed, for the end of Raft's task.
            None if !self.raft_has_ended() => NotProposed::Overloaded,
            None | Some(Err(_)) => NotProposed::NotLeader,
        };
        if let Some(waiting) = waiting.lock().take() {
            waiting.cancel();
        }
        Err(why)
    }

    /// The same, for a request that waits for the outcome: where nobody else asks anything, its thread runs Raft's tasks, and the
    /// group's only voter has the outcome when this returns. Others would wait for the disk with it, and Raft takes several proposals
    /// at once where it is let.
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

    /// The same as a part of `change`, which lasts until the outcome, whether the caller waits for it or not.
    pub async fn write_within(&self, change: Option<Change>, kind: Kind) -> Result<Option<Version>, Error> {
        let (sender, receiver) = oneshot::channel();
        let on_outcome = move |outcome| {
            drop(change);
            drop(sender.send(outcome));
        };
        self.propose(Proposal::new(kind), on_outcome)
            .map_err(|why| match why {
                NotProposed::NotLeader => Error::NotLeader,
                NotProposed::DiskFull | NotProposed::Overloaded => Error::Stopped(why.to_string()),
            })?;
        match receiver.await.unwrap_or(Outcome::Unknown) {
            Outcome::Applied(Applied::Done(version)) => Ok(version),
            Outcome::Applied(Applied::Nothing) => Ok(None),
            Outcome::Applied(Applied::Refused(refused)) => Err(Error::Refused(refused)),
            Outcome::NotLeader => Err(Error::NotLeader),
            Outcome::Unknown => Err(Error::Unknown),
        }
    }

    /// Index of the newest entry that is applied here.
    pub fn applied_index(&self) -> LogIndex {
        LogIndex(self.catalog.applied_index.load(Ordering::Acquire))
    }

    /// Waits until `condition` holds; looks whenever something was applied.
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

    /// The same for what a client can make long, thousands of times at once.
    ///
    /// INVARIANT: then it looks less often, or each commit of others would wake them all. Tested by `who_waits_for_long_is_not_woken_by_each_commit`.
    pub async fn wait_applied_for_client(&self, condition: impl Fn() -> bool) {
        let (began, checks) = (Instant::now(), AtomicU32::new(0));
        let is_over = || condition() || checks.fetch_add(1, Ordering::Relaxed) >= QUICK_CHECKS;
        self.wait_applied(is_over).await;
        while !condition() {
            tokio::time::sleep((began.elapsed() / 8).min(CHECK_INTERVAL_MAX)).await;
        }
    }

    /// What Raft says of itself.
    pub fn metrics(&self) -> openraft::RaftMetrics<Types> {
        use openraft::async_runtime::watch::WatchReceiver;
        self.raft.metrics().borrow_watched().clone()
    }

    /// Raft's task says so before it closes its queue.
    fn raft_has_ended(&self) -> bool {
        use openraft::async_runtime::watch::WatchReceiver;
        self.raft.metrics().borrow_watched().running_state.is_err()
    }

    /// Ends the group; what was proposed and has no answer gets "unknown".
    pub async fn stop(&self) {
        self.leadership.end("the node stops");
        if let Err(error) = self.raft.shutdown().await {
            tracing::error!(group = %self.name, %error, "Raft did not stop in order");
        }
    }
}

/// Whether a log that ends at index `newest` lacks an entry before index `below`.
pub(super) fn lags_behind(newest: Option<u64>, below: u64) -> bool {
    newest.map_or(0, |index| index + 1) < below
}

/// What lets overlay, local snapshots, log and object store become smaller, in a few bytes: on a full disk it goes into
/// the log's reserve. Refused, it would be missing for ever, and no room would ever come.
fn frees_space(proposal: &Proposal) -> bool {
    match &proposal.command.kind {
        Some(
            Kind::Materialized(_) | Kind::Unpin(_) | Kind::Drop(_) | Kind::Purged(_) | Kind::Archived(_),
        ) => true,
        // A move that has begun must be able to end, or its database would stay fenced.
        Some(Kind::Move(step)) => !matches!(step.step, Some(MoveStep::Expect(_) | MoveStep::Retry(_))),
        // Drops the parts of a transaction that failed.
        Some(Kind::Pages(part)) => part.pages.is_empty(),
        _ => false,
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
        // Until the votes of an earlier life are forgotten: see `campaign_later`.
        enable_elect: false,
        snapshot_policy: SnapshotPolicy::Never,
        // `Group::purge` decides.
        max_in_snapshot_log_to_keep: u64::MAX,
        // A leader that is started again would campaign at once, without a pre-vote and before `campaign_later` lets it.
        enable_leader_restore: Some(false),
        // A member that was restored from a backup has lost entries that it acknowledged. The next leader would send them; this one would
        // count them as there, and send nothing. Tested by `a_member_that_was_restored_from_a_backup_catches_up`.
        allow_log_reversion: Some(true),
        ..openraft::Config::default()
    }
}
